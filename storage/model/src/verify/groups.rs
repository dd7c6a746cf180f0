//! Checks groups, the lists of each user's groups, and the ranges of messages that users may read.
use std::collections::BTreeSet;

use super::Audit;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Message;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{SLOT_BITS, UserId};
use crate::privacy::purge::{Part, PurgeId};
use crate::privacy::visibility::UserState;
use crate::social::group::{GROUPS_MAX, Group, MEMBERS_MAX, Recent};
use crate::social::message::{ConversationId, MessageKind};
use crate::social::participation::Participation;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    // These are few, since each key lasts a tenth of the erasure deadline.
    let mut waiting = BTreeSet::new();
    for entry in audit.view.list((), None) {
        let (key @ key::EmptyGroup { group, .. }, ()) = entry?;
        let is_first = waiting.insert(group);
        let claim = "a group without members, with one such key";
        audit.expect_that(&key, &key::GroupById { group }, claim, move |it| {
            is_first && it.members.is_empty()
        })?;
    }
    for entry in audit.view.list((), None) {
        let (key, record): (key::GroupById, Group) = entry?;
        group(audit, &key, &record)?;
        if record.members.is_empty() && !waiting.contains(&key.group) {
            purged(audit, key.group, &record)?;
        }
    }
    for entry in audit.view.list((), None) {
        let (key @ key::ReportedInGroup { message }, place) = entry?;
        let stored = ConversationId::of_group(place.group).message(place.number);
        audit.expect_that(&key, &stored, "this message", move |it| it.id == message)?;
    }
    for entry in audit.view.list((), None) {
        let (key, ended) = entry?;
        earlier_membership(audit, &key, ended)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::GroupsOf { user }, groups) = entry?;
        let is_valid = is_set(&groups, GROUPS_MAX) && !groups.is_empty();
        audit.compare(
            || format!("user {user} has a valid list of groups"),
            &is_valid,
            &true,
        );
        for group in groups {
            let claim = "a group with this member";
            audit.expect_that(&key, &key::GroupById { group }, claim, move |it| {
                it.members.contains(&user)
            })?;
        }
    }
    for entry in audit.view.list((), None) {
        let (key, own) = entry?;
        participation(audit, &key, own)?;
    }
    Ok(())
}

/// Checks that `user`, who has sent a message in a group or has reacted to it, was a member then, and that the user's
/// range agrees with an announcement. After the purge of an account, only its messages without content remain.
pub(super) fn check_participant<V: View>(
    audit: &mut Audit<'_, V>,
    key: &key::MessageIn,
    message: &Message,
    user: UserId,
) -> Result<(), Fault> {
    let key::MessageIn { low, number, .. } = *key;
    let own = key::ParticipationOf { user, peer: low };
    if !message.has_content() && !audit.view.has(&own)? {
        return audit.expect_that(key, &key::UserById { user }, "a deleted user", |it| {
            it.standing.state == UserState::Deleted
        });
    }
    let kind = message.kind;
    let claim = "a membership that agrees with this message";
    audit.expect_that(key, &own, claim, move |it| match kind {
        MessageKind::Joined => number <= it.joined,
        MessageKind::Left | MessageKind::Removed => number < it.joined || number == it.range().end,
        _ => number < it.range().end,
    })
}

fn group<V: View>(
    audit: &mut Audit<'_, V>,
    key: &key::GroupById,
    record: &Group,
) -> Result<(), Fault> {
    let group = key.group;
    let what = |name: &'static str| move || format!("group {group} {name}");
    let is_valid = group.is_group() && is_set(&record.members, MEMBERS_MAX);
    audit.compare(what("has a valid id and members"), &is_valid, &true);
    let sequence = group.0.saturating_sub(UserId::FIRST_GROUP.0) >> SLOT_BITS;
    audit.seen.sequence = audit.seen.sequence.max(sequence);
    for &user in &record.members {
        let own = key::ParticipationOf { user, peer: group };
        audit.expect_that(key, &own, "a membership", |it| it.is_member())?;
        let claim = "a list with this group";
        audit.expect_that(key, &key::GroupsOf { user }, claim, move |it| {
            it.contains(&group)
        })?;
        let claim = "a user who is not deleted";
        audit.expect_that(key, &key::UserById { user }, claim, |it| {
            it.standing.state != UserState::Deleted
        })?;
    }

    let conversation = ConversationId::of_group(group);
    audit.expect_that(key, &conversation.head(), "its conversation", |_| true)?;
    let mut recent = Recent::default();
    for entry in audit.view.list::<key::MessageIn>((group, group), None) {
        let (_, message) = entry?;
        recent.push(message.from, message.has_content());
    }
    audit.compare(what("recent messages"), &record.recent, &recent);
    if let Some(number) = record.naming {
        let claim = "a message that has named the group";
        audit.expect_that(key, &conversation.message(number), claim, |it| {
            matches!(it.kind, MessageKind::Created | MessageKind::Renamed)
        })?;
    }
    Ok(())
}

/// Checks that an empty group has no name and no texts, unless its purge is unfinished.
fn purged<V: View>(audit: &mut Audit<'_, V>, group: UserId, record: &Group) -> Result<(), Fault> {
    if audit
        .view
        .has(&PurgeId::of_user(Part::Group, group).key())?
    {
        return Ok(());
    }
    let mut is_purged = record.name.is_empty();
    for entry in audit.view.list::<key::MessageIn>((group, group), None) {
        is_purged &= !entry?.1.has_content();
    }
    audit.compare(|| format!("group {group} is purged"), &is_purged, &true);
    Ok(())
}

fn earlier_membership<V: View>(
    audit: &mut Audit<'_, V>,
    key: &key::EarlierMembership,
    ended: Participation,
) -> Result<(), Fault> {
    let key::EarlierMembership { user, group, last } = *key;
    let is_valid = ended.last == Some(last) && (1..=last).contains(&ended.joined);
    let what = || format!("user {user} has a valid earlier range in group {group}");
    audit.compare(what, &is_valid, &true);
    let own = key::ParticipationOf { user, peer: group };
    if audit.view.has(&own)? {
        return audit.expect_that(key, &own, "a later membership", move |it| it.joined > last);
    }
    // The purge of an account removes the latest membership first.
    audit.expect_that(key, &key::UserById { user }, "a deleted user", |it| {
        it.standing.state == UserState::Deleted
    })
}

fn participation<V: View>(
    audit: &mut Audit<'_, V>,
    key: &key::ParticipationOf,
    own: Participation,
) -> Result<(), Fault> {
    let key::ParticipationOf { user, peer } = *key;
    audit.expect_that(key, &key::UserById { user }, "a user", |_| true)?;
    let head = audit.view.read(&ConversationId::of(user, peer).head())?;
    let count = head.map_or(0, |it| it.messages);
    let is_stored = |number| number <= count;
    if let Some(owner) = own.added_by {
        let claim = "the user who has added a current member";
        audit.expect_that(key, &key::UserById { user: owner }, claim, move |_| {
            own.is_member()
        })?;
    }
    let is_of_its_kind = if peer.is_group() {
        let claim = "a group that has this user as a member exactly while the range is open";
        audit.expect_that(key, &key::GroupById { group: peer }, claim, move |it| {
            it.members.contains(&user) == own.is_member()
        })?;
        (1..=own.first).contains(&own.joined)
            && is_stored(own.read)
            && own.last.is_none_or(is_stored)
    } else {
        audit.expect_that(key, &key::UserById { user: peer }, "a user", |_| true)?;
        (own.joined, own.read, own.last) == (0, 0, None) && own != Participation::default()
    };
    let is_valid = is_of_its_kind && own.first <= count + 1;
    let what = || format!("user {user} has a valid range of the messages of {peer}");
    audit.compare(what, &is_valid, &true);
    Ok(())
}

/// Returns whether `ids` has at most `limit` elements, and none of them twice.
fn is_set(ids: &[UserId], limit: usize) -> bool {
    ids.len() <= limit && BTreeSet::from_iter(ids).len() == ids.len()
}
