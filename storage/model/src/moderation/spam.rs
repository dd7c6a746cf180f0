//! Tools against a wave of spam: the list of new accounts, and one decision for many of them.
use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::action::Measure;
use super::reversal::Prior;
use super::{Subject, Target, bar, enforce, first, named};
use crate::account::registration::UsedInvitation;
use crate::account::user::{self, Profile};
use crate::account::{directory, methods, quota, rename};
use crate::engine::command::Reply;
use crate::engine::key::Key;
use crate::engine::key::{self};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{CommentId, SLOT_BITS};
use crate::id::{UserId, VideoId};
use crate::page::Page;
use crate::privacy::purge::{self, Part, PurgeId};
use crate::privacy::visibility::{self, Access, Audience, Context, Role, UserState, VideoState};
use crate::social::comment::{self, CommentItem};
use crate::time::Timestamp;
use crate::video;

/// The maximum number of users in one [`RemoveSpam`].
pub const USERS_MAX: usize = 500;
/// An account's comments and cases are counted up to this number.
const COUNTED_MAX: usize = 1000;

/// A moderator suspends accounts indefinitely, and queues a purge of [`Part::Spam`] for each. Staff and deleted
/// accounts are skipped. The reason is already validated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveSpam {
    pub users: Vec<UserId>,
    pub reason: String,
}

/// An account with its origin and activity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountItem {
    pub profile: Profile,
    pub registered: Timestamp,
    pub invitation: Option<UsedInvitation>,
    pub comment_count: u64,
    /// What counts against the storage quota, without unfinished uploads.
    pub stored_bytes: u64,
    /// Zero for the viewer's own account.
    pub open_cases: u64,
}

/// Which accounts a list has. The default is all.
#[derive(Clone, Copy, Debug, Default)]
pub struct AccountFilter<'a> {
    /// The id of the invitation that they used.
    pub invitation: Option<u64>,
    /// A part of their name or display name, in any case.
    pub text: &'a str,
    /// Whether `text` may also be a part of the subject of their identity, or one of their former names.
    pub is_for_admin: bool,
    /// Their lowest role.
    pub role: Role,
}

/// What an index knows about a filter: of the members from the number `start` on, only `users` can pass it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortlist {
    pub start: u64,
    pub users: BTreeSet<UserId>,
}

impl Default for Shortlist {
    /// Excludes nobody.
    fn default() -> Self {
        Self {
            start: u64::MAX,
            users: BTreeSet::new(),
        }
    }
}

/// Returns an account for the moderator `viewer`; `None` if it is missing or deleted.
pub fn account(
    view: &impl View,
    viewer: Option<UserId>,
    user: UserId,
) -> Result<Option<AccountItem>, Fault> {
    fn count<K: Key>(view: &impl View, user: UserId) -> Result<u64, Fault> {
        view.list::<K>(user, None)
            .take(COUNTED_MAX)
            .try_fold(0, |count, entry| entry.map(|_| count + 1))
    }
    let Some(profile) = user::profile(view, viewer, user)? else {
        return Ok(None);
    };
    let record = named(view, &key::UserById { user })?;
    Ok(Some(AccountItem {
        // An account that only its domain or its own server hides still awaits a decision.
        profile: Profile {
            standing: record.standing,
            ..profile
        },
        registered: record.registered,
        invitation: view.read(&key::InvitedWith { user })?,
        comment_count: count::<key::CommentBy>(view, user)?,
        stored_bytes: quota::stored_bytes(view, user)?,
        open_cases: count::<key::OpenCaseOf>(view, user)? * u64::from(viewer != Some(user)),
    }))
}

/// Returns the accounts that pass `filter`: the members, newest first, and then the remote ones, oldest first.
/// The sort key is the number of the account.
pub fn accounts(
    view: &impl View,
    viewer: Option<UserId>,
    filter: AccountFilter<'_>,
    Shortlist { start, mut users }: Shortlist,
    after: Option<u64>,
    limit: usize,
) -> Result<Page<AccountItem>, Fault> {
    let last = after.map(|number| UserId(number.saturating_mul(1 << SLOT_BITS)));
    let (end, first_remote) = match last.filter(|it| it.is_remote()) {
        Some(last) => (0, (last.0 >> SLOT_BITS) + 1),
        None => (
            after.unwrap_or(u64::MAX),
            UserId::FIRST_REMOTE.0 >> SLOT_BITS,
        ),
    };
    let invitation = filter.invitation;
    let owner = rename::owner(view, filter.text)?.filter(|_| filter.is_for_admin);
    let candidates: Box<dyn Iterator<Item = _>> = if filter.role == Role::User {
        users.extend(owner.filter(|it| !it.is_remote()));
        let older = directory::before(view, end.min(start))?;
        let remote = directory::from(view, first_remote).take_while(|_| invitation.is_none());
        Box::new(records(view, users, start..end).chain(older).chain(remote))
    } else {
        let staff = first(view.list::<key::Staff>((), None), usize::MAX)?;
        let staff = BTreeSet::from_iter(staff.iter().map(|(key, ())| key.user));
        Box::new(records(view, staff, 0..end))
    };
    let text = user::fold_name(filter.text);
    Page::collect(candidates, limit, |users| {
        let mut items = Vec::new();
        for (user, record) in users {
            let mut names = vec![record.name, record.display_name];
            if filter.is_for_admin && !text.is_empty() {
                names.extend(methods::of(view, user)?.identity.map(|it| it.subject));
            }
            if record.standing.role >= filter.role
                && (owner == Some(user)
                    || names.iter().any(|it| user::fold_name(it).contains(&text)))
                && (invitation.is_none()
                    || view.read(&key::InvitedWith { user })?.map(|it| it.id) == invitation)
            {
                items.extend(account(view, viewer, user)?);
            }
        }
        Ok(items)
    })
}

/// Like [`directory::before`], for those `users` whose numbers are in `numbers`. An index may name newer ones than
/// `view` has.
fn records(
    view: &impl View,
    users: BTreeSet<UserId>,
    numbers: Range<u64>,
) -> impl Iterator<Item = Result<directory::Entry, Fault>> {
    let users = users.into_iter().rev();
    let users = users.filter(move |it| numbers.contains(&(it.0 >> SLOT_BITS)));
    users.filter_map(|user| {
        let record = view.read(&key::UserById { user }).transpose()?;
        Some(record.map(|it| (user.0 >> SLOT_BITS, (user, it))))
    })
}

/// Returns the comments of `author` under the videos that the moderator `viewer` may see, oldest first.
pub fn comments(
    view: &impl View,
    viewer: Option<UserId>,
    author: &Profile,
    after: Option<CommentId>,
    limit: usize,
) -> Result<Page<(VideoId, CommentItem)>, Fault> {
    let after = after.map(|comment| key::CommentBy {
        author: author.id,
        comment,
    });
    let entries = view
        .list(author.id, after.as_ref())
        .map(|entry| entry.map(|(key, video)| (key.comment.0, (video, key.comment))));
    Page::collect(entries, limit, |batch| {
        let mut items = Vec::new();
        for (video, id) in batch {
            if visibility::video(view, viewer, video, Context::Direct)?.is_some() {
                items.push((
                    video,
                    CommentItem::new(id, author.clone(), comment::referenced(view, video, id)?),
                ));
            }
        }
        Ok(items)
    })
}

/// Takes down a video of a spam account, unless only its author can see it. It gets no bar, since it may be stolen.
pub(crate) fn take_down(tx: &mut Transaction<'_, impl View>, video: VideoId) -> Result<(), Fault> {
    let mut record = named(&tx.db, &key::VideoById { video })?;
    if record.access.audience == Audience::Private || record.access.state == VideoState::TakenDown {
        return Ok(());
    }
    let access = Access {
        state: VideoState::TakenDown,
        ..record.access
    };
    let user = record.author;
    let subject = Subject::Video(video);
    let reason = "The account was suspended for spam.".to_owned();
    let action = enforce::automated(
        Target { user, subject },
        Measure::TakeDown,
        reason,
        tx.stamp,
    );
    let prior = Prior::capture(&tx.db, &action)?;
    video::set_access(tx, video, &mut record, access)?;
    bar::change(tx, video, false)?;
    let id = enforce::record(tx, &action)?;
    prior.store(tx, id);
    Ok(())
}

impl RemoveSpam {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        tx.actor_with(Role::Moderator)?;
        for user in self.users.into_iter().take(USERS_MAX) {
            let standing = tx.db.read(&key::UserById { user })?.map(|it| it.standing);
            let Some(standing) =
                standing.filter(|it| it.role == Role::User && it.state != UserState::Deleted)
            else {
                continue;
            };
            if standing.state == UserState::Active
                || enforce::suspension_end(&tx.db, user)?.is_some()
            {
                enforce::suspend_unseen(tx, user, standing, &self.reason)?;
            }
            purge::enqueue(tx, PurgeId::of_user(Part::Spam, user))?;
        }
        Ok(Reply::Done)
    }
}
