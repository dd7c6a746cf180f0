//! What a legal hold keeps of each kind of key.
//!
//! By default, it keeps the whole earlier value of every key that is in a user's export, for the user or the author of
//! the video in its first part. A kind needs a case here only if it has secrets, changes without its user losing
//! anything, is much larger than the command that changes it, or names its user elsewhere.
use super::{Change, Keeper};
use crate::account::Recovery;
use crate::account::methods::{LoginMethods, Totp, TotpSecret};
use crate::engine::key::{self, Export, Key as _, Newest, Row};
use crate::engine::record::{Comment, Message, Record, SessionOrigin, Video};
use crate::engine::view::View;
use crate::error::Fault;
use crate::federation::member::Member;
use crate::federation::note::RemoteNote;
use crate::moderation::action::Appeal;
use crate::privacy::block::Barrier;
use crate::social::group::Group;
use crate::social::message::ConversationId;
use crate::social::notification::Summary;
use crate::social::participation::Participation;
use crate::social::push::Subscriptions;
use crate::video::details::Details;
use crate::video::viewing::{Batch, Preferences};

/// The stored form of the value to keep, if anything was lost.
type Selected = Result<Option<Vec<u8>>, Fault>;

pub(super) enum Rule<V> {
    Ignored,
    /// The first part of the key names the owner.
    Owned(fn(&Change<'_>) -> Selected),
    /// The function finds the owners.
    Shared(fn(&mut Keeper<'_, V>, &Change<'_>) -> Result<(), Fault>),
}

/// Returns the rule for a kind of key. Changing it for an existing kind needs a new feature level.
pub(super) fn of<V: View>(row: &Row) -> Rule<V> {
    match row.tag {
        // Counters, and what the actions of other users change.
        key::VideoCount::TAG
        | key::StatisticsOf::TAG
        | key::StoredBy::TAG
        | key::UsedToday::TAG
        | key::UnreadFrom::TAG
        | key::UnreadRequest::TAG
        | key::UnreadNotification::TAG
        | key::ReadNotification::TAG
        // Indexes of records that are kept.
        | key::Inbox::TAG
        | key::CommentBy::TAG
        // Only the purge of the user's own account removes a text from these, and it waits for the hold.
        | key::CaseById::TAG
        | key::ReportById::TAG
        | key::ActionById::TAG => Rule::Ignored,

        key::RecoveryOf::TAG => Rule::Owned(|it| part(it, addresses)),
        key::MethodsOf::TAG => Rule::Owned(|it| part(it, login_methods)),
        key::BarrierOf::TAG => Rule::Owned(|it| part(it, own_barrier)),
        key::ParticipationOf::TAG => Rule::Owned(|it| part(it, participation)),
        key::NotificationSummary::TAG => Rule::Owned(|it| part(it, disabled_notifications)),
        key::MemberOf::TAG => Rule::Owned(|it| part(it, federation_choices)),
        key::VideoById::TAG => Rule::Owned(video),
        key::DetailsOf::TAG => Rule::Owned(details),
        key::FeedOf::TAG => Rule::Owned(preferences),
        key::SeenBy::TAG => Rule::Owned(seen),
        key::PushOf::TAG => Rule::Owned(subscriptions),
        key::RemoteOf::TAG => Rule::Owned(whole),

        key::CommentOn::TAG => Rule::Shared(comment),
        key::NoteOf::TAG => Rule::Shared(note),
        key::MessageIn::TAG => Rule::Shared(message),
        key::GroupById::TAG => Rule::Shared(group_name),
        key::SessionStart::TAG => Rule::Shared(session),
        key::ViewBatch::TAG => Rule::Shared(views),
        key::AppealOf::TAG => Rule::Shared(appeal),

        _ if matches!(row.export, Export::File(_)) => Rule::Owned(whole),
        _ => Rule::Ignored,
    }
}

#[allow(clippy::unnecessary_wraps, reason = "the signature of all rules")]
fn whole(change: &Change<'_>) -> Selected {
    Ok(Some(change.old.clone()))
}

/// Keeps the part of the old value that `select` returns, unless the new value has the same.
fn part<T: Record + PartialEq>(change: &Change<'_>, select: fn(T) -> Option<T>) -> Selected {
    let (old, new) = change.decode()?;
    let new = new.and_then(select);
    let lost = select(old).filter(|it| Some(it) != new.as_ref());
    Ok(lost.map(|it| it.encode()))
}

fn unless_default<T: Default + PartialEq>(value: T) -> Option<T> {
    (value != T::default()).then_some(value)
}

fn addresses(record: Recovery) -> Option<Recovery> {
    unless_default(Recovery {
        email: record.email,
        pending_email: record.pending_email,
        ..Recovery::default()
    })
}

fn login_methods(mut record: LoginMethods) -> Option<LoginMethods> {
    record.pending_totp = None;
    record.totp = record.totp.map(|_| Totp {
        secret: TotpSecret(Default::default()),
        step: 0,
    });
    for passkey in &mut record.passkeys {
        passkey.credential.clear();
        passkey.last_used = None;
    }
    unless_default(record)
}

fn own_barrier(record: Barrier) -> Option<Barrier> {
    unless_default(Barrier {
        blocks: record.blocks,
        mutes: record.mutes,
        ..Barrier::default()
    })
}

fn participation(record: Participation) -> Option<Participation> {
    unless_default(Participation { read: 0, ..record })
}

fn disabled_notifications(record: Summary) -> Option<Summary> {
    unless_default(Summary {
        disabled: record.disabled,
        ..Summary::default()
    })
}

fn federation_choices(record: Member) -> Option<Member> {
    unless_default(Member {
        handle: record.handle,
        is_on: record.is_on,
        since: record.since,
        search: record.search,
        ..Member::default()
    })
}

/// The renditions are omitted if they stay, because each edit of the title would copy them again.
fn video(change: &Change<'_>) -> Selected {
    let (mut old, new) = change.decode::<Video>()?;
    if let Some(mut new) = new {
        // The authors of its sources change this.
        new.access.is_source_unavailable = old.access.is_source_unavailable;
        if old == new {
            return Ok(None);
        }
        old.media.take_if(|it| new.media.as_ref() == Some(it));
    }
    Ok(Some(old.encode()))
}

/// The description is blank if it stays, because each change of a switch would copy it again.
fn details(change: &Change<'_>) -> Selected {
    let (mut old, new) = change.decode::<Details>()?;
    let mut new = new.unwrap_or_default();
    new.is_transcribed = old.is_transcribed;
    if old == new {
        return Ok(None);
    }
    if old.description == new.description {
        old.description.clear();
    }
    Ok(Some(old.encode()))
}

/// Of the dismissed videos, it keeps those that have left the list.
fn preferences(change: &Change<'_>) -> Selected {
    let (mut old, new) = change.decode::<Preferences>()?;
    let mut new = new.unwrap_or_default();
    let mut staying = std::mem::take(&mut new.dismissed);
    staying.sort_unstable();
    old.dismissed
        .retain(|it| staying.binary_search(it).is_err());
    Ok((old != new).then(|| old.encode()))
}

/// Keeps the videos that have left the list.
fn seen(change: &Change<'_>) -> Selected {
    let (mut old, new) = change.decode::<crate::video::recall::Seen>()?;
    let mut staying = new.unwrap_or_default().0;
    staying.sort_unstable();
    old.0.retain(|it| staying.binary_search(it).is_err());
    Ok((!old.0.is_empty()).then(|| old.encode()))
}

/// Keeps the subscriptions that have ended, without their keys.
fn subscriptions(change: &Change<'_>) -> Selected {
    let (mut old, new) = change.decode::<Subscriptions>()?;
    let staying = new.unwrap_or_default().0;
    old.0.retain(|it| !staying.contains(it));
    for (_, subscription) in &mut old.0 {
        subscription.public_key.clear();
        subscription.auth_secret = Default::default();
    }
    Ok(unless_default(old).map(|it| it.encode()))
}

/// A comment is kept for its author, and for the user who deletes it together with a thread or under an own video.
fn comment(keeper: &mut Keeper<'_, impl View>, change: &Change<'_>) -> Result<(), Fault> {
    let (mut old, new) = change.decode::<Comment>()?;
    if new.is_some_and(|it| it.text == old.text) {
        return Ok(());
    }
    old.reply_count = 0;
    old.like_count = 0;
    let other = keeper.actor.filter(|it| *it != old.author);
    keeper.keep(other.into_iter().chain([old.author]), change, &old)
}

fn note(keeper: &mut Keeper<'_, impl View>, change: &Change<'_>) -> Result<(), Fault> {
    match change.decode::<RemoteNote>()? {
        (old, None) => keeper.keep([old.author], change, &old),
        (_, Some(_)) => Ok(()),
    }
}

/// A message is kept for its sender, and a reaction for the user who chose it.
fn message(keeper: &mut Keeper<'_, impl View>, change: &Change<'_>) -> Result<(), Fault> {
    let (old, new) = change.decode::<Message>()?;
    let new = new.unwrap_or_else(|| old.stub());
    if (&old.text, old.video) != (&new.text, new.video) {
        keeper.keep([old.from], change, &old)?;
    }
    for reaction in old
        .reactions
        .iter()
        .filter(|it| !new.reactions.contains(it))
    {
        let copy = Message {
            reactions: vec![*reaction],
            ..old.stub()
        };
        keeper.keep([reaction.user], change, &copy)?;
    }
    Ok(())
}

/// A name is kept for the members, and for the user who chose it. The group's messages record who joined and left.
fn group_name(keeper: &mut Keeper<'_, impl View>, change: &Change<'_>) -> Result<(), Fault> {
    let (old, new) = change.decode::<Group>()?;
    if old.name.is_empty() || new.is_some_and(|it| it.name == old.name) {
        return Ok(());
    }
    let conversation = ConversationId::of_group(key::GroupById::decode(change.key)?.group);
    let mut users = old.members;
    if let Some(number) = old.naming {
        let naming = keeper.earlier.read(&conversation.message(number))?;
        users.extend(naming.map(|it| it.from).filter(|it| !users.contains(it)));
    }
    let copy = Group {
        name: old.name,
        naming: old.naming,
        ..Group::default()
    };
    keeper.keep(users, change, &copy)
}

fn session(keeper: &mut Keeper<'_, impl View>, change: &Change<'_>) -> Result<(), Fault> {
    let token = key::SessionStart::decode(change.key)?.token;
    let session = keeper.earlier.read(&key::Session { token })?;
    let (old, _) = change.decode::<SessionOrigin>()?;
    keeper.keep(session.map(|it| it.user), change, &old)
}

/// Clearing a history only hides it. Its views are lost when their batch expires.
fn views(keeper: &mut Keeper<'_, impl View>, change: &Change<'_>) -> Result<(), Fault> {
    let (Batch { created, groups }, _) = change.decode()?;
    for group in groups {
        let user = group.user;
        let groups = vec![group];
        keeper.keep([user], change, &Batch { created, groups })?;
    }
    Ok(())
}

/// A second appeal against an action replaces the first.
fn appeal(keeper: &mut Keeper<'_, impl View>, change: &Change<'_>) -> Result<(), Fault> {
    let (old, new) = change.decode::<Appeal>()?;
    if new.is_some_and(|it| it.text == old.text) {
        return Ok(());
    }
    let action = Newest(key::AppealOf::decode(change.key)?.action);
    let action = keeper.earlier.read(&key::ActionById { action })?;
    keeper.keep(action.map(|it| it.target.user), change, &old)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::memory::Memory;

    #[test]
    fn every_exported_key_names_its_owner_or_has_a_case() {
        for row in key::TABLE {
            if let Rule::<Memory>::Owned(_) = of(row) {
                let first = row.parts.first().map(|(_, kind)| *kind);
                assert!(matches!(first, Some("UserId" | "VideoId")), "{}", row.name);
            }
        }
    }
}
