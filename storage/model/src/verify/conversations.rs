//! Checks conversations: no gaps between messages, increasing times, matching heads, inboxes and
//! unread counts.
use std::collections::BTreeSet;

use super::Audit;
use super::cursor::Cursor;
use crate::engine::key::{self, Key as _, Newest};
use crate::engine::read::Read;
use crate::engine::record::{Conversation, Message, Unread};
use crate::engine::slot;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;
use crate::social::message::{ConversationId, MessageKind};
use crate::social::participation;

pub(super) fn recount<'v, V: View>(audit: &mut Audit<'v, V>) -> Result<(), Fault> {
    let view = audit.view;
    let mut messages = Cursor::new(view, |key: &key::MessageIn| (key.low, key.high));
    for entry in view.list((), None) {
        let (key, head): (key::ConversationOf, Conversation) = entry?;
        let key::ConversationOf { low, high } = key;
        if low.is_group() {
            let group = key::GroupById { group: low };
            audit.expect_that(&key, &group, "a group", move |_| low == high)?;
        } else {
            for (user, peer) in [(low, high), (high, low)] {
                let last = Newest(head.last);
                audit.expect(&key, &key::Inbox { user, last }, peer)?;
            }
        }
        let mut last: Option<(u64, Message)> = None;
        messages.of(&(low, high), audit, |audit, key, message| {
            audit.report.messages += 1;
            audit.seen.messages += 1;
            check_order(audit, &key, last.as_ref(), &message);
            check_content(audit, &key, &message)?;
            last = Some((key.number, message));
            Ok(())
        })?;
        let recounted = last.map(|(number, message)| Conversation {
            messages: number,
            last: message.id,
            last_created: message.created,
        });
        audit.compare(|| key::describe(&key.encode()), &Some(head), &recounted);
    }
    messages.finish(audit)?;
    for entry in view.list((), None) {
        let (key @ key::FolderOf { user, peer }, _) = entry?;
        audit.expect_that(
            &key,
            &ConversationId::of(user, peer).head(),
            "a conversation",
            |_| true,
        )?;
    }
    deleted_messages(audit)?;
    unread_counts(audit)
}

fn deleted_messages<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::DeletedMessage { user, message }, copy) = entry?;
        let since = copy.created;
        audit.expect(
            &key,
            &key::DeletedAge {
                since,
                user,
                message,
            },
            (),
        )?;
    }
    for entry in audit.view.list((), None) {
        let (
            key @ key::DeletedAge {
                since,
                user,
                message,
            },
            (),
        ) = entry?;
        let is_copy = move |it: &Message| (it.created, it.from, it.id) == (since, user, message);
        audit.expect_that(
            &key,
            &key::DeletedMessage { user, message },
            "its copy",
            is_copy,
        )?;
    }
    Ok(())
}

fn unread_counts<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key::UnreadFrom { user, peer }, unread) = entry?;
        unread_count(audit, user, peer, unread)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::UnreadRequest { user, peer }, unread) = entry?;
        let folder = key::FolderOf { user, peer };
        audit.expect_that(&key, &folder, "a folder", |_| true)?;
        let what = || format!("user {user} has two counts of unread messages from {peer}");
        audit.compare(
            what,
            &audit.view.has(&key::UnreadFrom { user, peer })?,
            &false,
        );
        unread_count(audit, user, peer, unread)?;
    }
    Ok(())
}

fn unread_count<V: View>(
    audit: &mut Audit<'_, V>,
    user: UserId,
    peer: UserId,
    unread: Unread,
) -> Result<(), Fault> {
    let is_in_range = participation::of(audit.view, user, peer)?.includes(unread.first);
    let what = || format!("user {user} may read the unread messages from {peer}");
    audit.compare(what, &(is_in_range && !peer.is_group()), &true);
    let first = ConversationId::of(user, peer).message(unread.first);
    let mut count = 0;
    for entry in audit
        .view
        .list_from::<key::MessageIn>((first.low, first.high), first.encode())
    {
        let (_, message) = entry?;
        count += u64::from(message.from == peer && !message.is_deleted());
    }
    let what = || format!("user {user} unread messages from {peer}");
    // A count of zero is not stored.
    audit.compare(what, &Some(unread.count), &(count > 0).then_some(count));
    Ok(())
}

fn check_order<V: View>(
    audit: &mut Audit<'_, V>,
    key: &key::MessageIn,
    before: Option<&(u64, Message)>,
    message: &Message,
) {
    let what = |name: &'static str| {
        let key::MessageIn { low, high, number } = *key;
        move || format!("message {number} of {low} and {high} {name}")
    };
    let expected = before.map_or(0, |(number, _)| *number) + 1;
    audit.compare(what("number"), &key.number, &expected);
    // There is no index by id, but the id's slot must match.
    let slot = slot::of_pair(key.low, key.high);
    audit.compare(what("id slot"), &slot::of_id(message.id.0), &slot);
    let is_later =
        before.is_none_or(|(_, before)| before.created < message.created && before.id < message.id);
    audit.compare(what("is later than the previous one"), &is_later, &true);
}

/// Checks a message's sender, its quote and its reactions.
fn check_content<V: View>(
    audit: &mut Audit<'_, V>,
    key: &key::MessageIn,
    message: &Message,
) -> Result<(), Fault> {
    let key::MessageIn { low, high, number } = *key;
    let what = |name: &'static str| move || format!("message {number} of {low} and {high} {name}");
    let reacting = BTreeSet::from_iter(message.reactions.iter().map(|it| it.user));
    let is_unique = reacting.len() == message.reactions.len();
    audit.compare(what("has one reaction for each user"), &is_unique, &true);
    let is_earlier = message.reply_to.is_none_or(|it| (1..number).contains(&it));
    audit.compare(what("quotes an earlier message"), &is_earlier, &true);
    let is_valid = match message.kind {
        MessageKind::Ordinary => message.has_content() || *message == message.stub(),
        _ => low.is_group() && *message == message.stub(),
    };
    audit.compare(what("has only the parts of its kind"), &is_valid, &true);
    for user in reacting.into_iter().chain([message.from]) {
        if low.is_group() {
            super::groups::check_participant(audit, key, message, user)?;
        } else {
            let is_between = user == low || user == high;
            audit.compare(what("is from a participant"), &is_between, &true);
        }
    }
    Ok(())
}
