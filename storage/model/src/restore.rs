//! Keeps later revocations and restrictions in effect when an earlier moment is restored.
//!
//! The restored state is compared with the *latest* state of the same history, and a rule for each kind of key decides
//! what a difference means. Commands take no part in this, and nothing is stored for it. Deletions, takedowns and
//! suspensions are in the [journal](crate::privacy::journal), which is applied first. Neither is a log command: both
//! run before the first node of the new cluster starts.
mod branch;
mod chat;
mod content;
mod credentials;
mod federation;
mod hold;
mod interactions;
mod own_edits;

use std::collections::BTreeMap;

pub use self::own_edits::keep_own_edits;
use crate::engine::key::{self, Key, KeyPart as _};
use crate::engine::level::{self, RaiseLevel};
use crate::engine::overlay::{Changes, Overlay};
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::id::UserId;
use crate::moderation::restored;
use crate::privacy::visibility::UserState;

/// A comparison in progress.
#[derive(Debug, Default)]
pub struct Comparison {
    /// The number of records that were changed so far, by a description for the operator.
    pub changed: BTreeMap<&'static str, u64>,
    keeps_level: bool,
    rule: usize,
    /// The next key of that rule; empty at its start.
    from: Vec<u8>,
}

/// Runs for each key of one kind that the two states do not both have with the same value.
struct Rule<V> {
    tag: &'static [u8],
    description: &'static str,
    apply: Apply<V>,
}

/// Takes the restored state, the latest state and the key.
type Apply<V> = fn(&mut Transaction<'_, V>, &V, &[u8]) -> Result<(), Error>;

/// Returns a rule for each kind of key that declares [`key::Restore::Rule`], in the order in which they run.
fn rules<V: View>() -> Vec<Rule<V>> {
    macro_rules! rules {
        ($($key:ident => $apply:path, $description:literal;)*) => {
            vec![$(Rule {
                tag: key::$key::TAG,
                description: $description,
                apply: |tx, latest, bytes| $apply(tx, latest, key::$key::decode(bytes)?),
            }),*]
        };
    }
    rules! {
        Session => credentials::session, "ended sessions and tokens";
        AccountOf => credentials::password, "passwords";
        RecoveryOf => copy_for_user, "recovery codes and email addresses";
        MethodsOf => credentials::login_methods, "login methods";
        ExposedTotp => copy_for_user, "exposed authenticator apps";
        RotatedKeys => copy, "key rotations";
        ExportLink => update_existing, "export links";
        IssuedTicket => update_existing, "used tickets";
        PushOf => credentials::subscriptions, "push subscriptions";
        QueuedMail => update_existing, "queued mails";
        Invited => update_existing, "invitations";
        WebhookOf => credentials::webhook, "webhooks";
        Configured => credentials::setting, "stricter settings";
        UserById => content::user, "profiles, roles and privacy settings";
        NameHistoryOf => content::name_history, "changes of user names";
        RegainedOf => content::recovery, "recoveries of accounts";
        BarredName => content::barred_name, "barred user names";
        LimitedReach => content::reach, "reach limits";
        FeedOf => content::personalization, "opt-outs of personalized feeds";
        Follows => content::follow, "ended follows";
        SubscribedTo => interactions::alerts, "ended alerts for new posts";
        NotificationSummary => interactions::notifications, "kinds of notifications that were turned off";
        Requested => content::follow_request, "ended follow requests";
        BarrierOf => content::barrier, "blocks and mutes";
        ParticipationOf => chat::participation, "cleared and muted conversations, and ended memberships of groups";
        GroupById => chat::group, "names and owners of groups";
        VideoById => content::video, "audiences, titles and covers";
        DetailsOf => content::details, "descriptions, captions, and permissions to save and remix";
        CommentOn => content::comment, "edited comments";
        NoteByUrl => content::deleted_note, "deleted remote comments";
        RemoteOf => copy_for_user, "keys, inboxes and suspensions of remote accounts";
        PinnedComment => content::pin, "unpinned comments";
        PinsOf => interactions::pins, "unpinned videos";
        SavedOf => interactions::saved, "withdrawn reposts and bookmarks";
        Favorite => interactions::like, "withdrawn likes";
        CommentLike => interactions::comment_like, "withdrawn likes of comments";
        MessageIn => chat::reactions, "withdrawn reactions";
        FolderOf => chat::folder, "declined message requests";
        IconFile => update_existing, "files of the site's icon";
        IconTag => update_existing, "icons of the site";
        BarOf => restored::bar, "bars of files";
        InForce => restored::action_in_force, "reasons and end times of moderation decisions";
        FederationSite => federation::site, "federation keys";
        MemberOf => federation::member, "handles and opt-outs of federation";
        PublicationOf => federation::publication, "posts at other servers";
        WithdrawnVideo => federation::withdrawal, "withdrawals from other servers";
        KnownHost => federation::host, "known servers";
        FollowActivity => update_existing, "remote follows";
        KeptCopy => hold::copy, "copies kept by legal holds";
        ReplacedOf => hold::file, "replaced files that were deleted, or kept by legal holds";
    }
}

/// The last level that changed the form of a record which a rule copies.
pub const COPIED_RECORDS_LEVEL: u32 = level::V0_13;

impl Comparison {
    /// With `keeps_level`, the level rises only as far as the copied records need, so that the previous release can
    /// run on the result.
    #[must_use]
    pub fn new(keeps_level: bool) -> Self {
        Self {
            keeps_level,
            ..Self::default()
        }
    }

    /// Returns the changes to `restored` for up to `limit` (at least 1) differing keys, or `None` at the end. The
    /// caller commits them before the next step. `latest` must be a later state of the same history.
    ///
    /// All steps together scan each kind of key that has a rule once in both states. They also raise the feature
    /// level to that of `latest`, whose records may need it.
    ///
    /// # Errors
    /// If a state cannot be read, or the two belong to different histories.
    pub fn step<V: View>(
        &mut self,
        restored: &V,
        latest: &V,
        limit: usize,
    ) -> Result<Option<Changes>, Error> {
        self.step_since(None, restored, latest, limit)
    }

    /// Like [`Self::step`], also for two states that have both continued from `base`. `latest` must then have no
    /// account or video that `base` lacks, because `restored` may use the same id for another. It must have the
    /// changes of [`keep_own_edits`].
    pub fn step_since<V: View>(
        &mut self,
        base: Option<&V>,
        restored: &V,
        latest: &V,
        limit: usize,
    ) -> Result<Option<Changes>, Error> {
        let Some(rule) = rules().into_iter().nth(self.rule) else {
            return Ok(None);
        };
        let totals = restored.read(&key::Watermarks {})?.unwrap_or_default();
        let stamp = totals.stamped;
        let to = match self.keeps_level {
            true => level::of(latest)?.min(COPIED_RECORDS_LEVEL),
            false => level::of(latest)?,
        };
        let mut tx = Transaction::new(Overlay::new(restored), totals, stamp, None);
        RaiseLevel { to }.apply(&mut tx)?;
        let keys = differences(
            [base.unwrap_or(restored), latest],
            rule.tag,
            &self.from,
            limit,
        )?;
        for key in &keys {
            if let Some(base) = base
                && !branch::admits(&mut tx, base, latest, key)?
            {
                continue;
            }
            let before = tx.db.get(key)?;
            tx.db.set_savepoint();
            (rule.apply)(&mut tx, latest, key)?;
            if base.is_some() {
                // `latest` has no copies for a legal hold that only `restored` has.
                let now = tx.now;
                crate::privacy::hold::follow_writes(&mut tx, now)?;
            }
            let after = tx.db.get(key)?;
            let is_extension = rule.tag == key::Session::TAG && after.is_some();
            if after != before && !is_extension {
                *self.changed.entry(rule.description).or_default() += 1;
            }
        }
        match keys.last().filter(|_| keys.len() == limit) {
            Some(last) => self.from = [last.as_slice(), &[0]].concat(),
            None => {
                self.rule += 1;
                self.from = Vec::new();
            }
        }
        crate::federation::review::enqueue_site(&mut tx)?;
        crate::video::remix::review::enqueue_site(&mut tx)?;
        Ok(Some(tx.commit(&mut Vec::new()).into_changes()))
    }
}

/// Returns the first `limit` keys with this tag, from `from` on, in which the views differ.
fn differences(
    views: [&impl View; 2],
    tag: &[u8],
    from: &[u8],
    limit: usize,
) -> Result<Vec<Vec<u8>>, Fault> {
    let mut scans = views.map(|view| view.scan(tag, from));
    let mut heads = [scans[0].next().transpose()?, scans[1].next().transpose()?];
    let mut keys = Vec::new();
    while keys.len() < limit
        && let Some(key) = heads.iter().flatten().map(|it| &it.0).min().cloned()
    {
        keys.extend((heads[0] != heads[1]).then(|| key.clone()));
        for (head, scan) in heads.iter_mut().zip(&mut scans) {
            if head.as_ref().is_some_and(|it| it.0 == key) {
                *head = scan.next().transpose()?;
            }
        }
    }
    Ok(keys)
}

/// The rule for a key that takes its latest value, or is absent if the latest state lacks it.
fn copy<V: View>(tx: &mut Transaction<'_, V>, latest: &V, key: impl Key) -> Result<(), Error> {
    match latest.read(&key)? {
        Some(value) => tx.db.put(&key, &value),
        None => tx.db.delete(&key),
    }
    Ok(())
}

/// Like [`copy`], but never adds a key.
fn update_existing<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: impl Key,
) -> Result<(), Error> {
    if tx.db.has(&key)? {
        copy(tx, latest, key)?;
    }
    Ok(())
}

/// Like [`copy`], for a key whose first part is a user, if [both states have that account](has_user).
fn copy_for_user<V: View, K: Key>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: K,
) -> Result<(), Error> {
    let user = UserId::read(&mut &key.bytes()[K::TAG.len()..]).expect("the key begins with an id");
    if has_user(tx, latest, user)? {
        copy(tx, latest, key)?;
    }
    Ok(())
}

/// Returns whether both states have the account. What a deletion has removed is no choice to repeat, because the
/// operator may be undoing that deletion.
fn has_user<V: View>(tx: &Transaction<'_, V>, latest: &V, user: UserId) -> Result<bool, Fault> {
    let key = key::UserById { user };
    let mut records = [tx.db.read(&key)?, latest.read(&key)?].into_iter();
    Ok(records.all(|it| it.is_some_and(|it| it.standing.state != UserState::Deleted)))
}

/// Takes the latest text if the author has removed or changed a part of the restored one. Returns whether it did.
pub(crate) fn revise(restored: &mut String, latest: String) -> bool {
    let is_revised = !latest.contains(restored.as_str());
    if is_revised {
        *restored = latest;
    }
    is_revised
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::memory::Memory;

    #[test]
    fn the_rules_are_those_that_the_key_table_declares() {
        let rules = rules::<Memory>();
        for row in key::TABLE {
            let has_rule = rules.iter().any(|it| it.tag == row.tag);
            assert_eq!(has_rule, row.restore == key::Restore::Rule, "{}", row.name);
        }
    }
}
