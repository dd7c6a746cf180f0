//! The unread messages of each conversation between two users. Imported messages count as read.
//!
//! From level 15, those of conversations that are not accepted have their own keys, so that strangers cannot lengthen
//! the scan for the others. Older ones stay where they are until they change.
use serde::{Deserialize, Serialize};

use super::{CONVERSATIONS_MAX, Folder, folder, is_listed};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::record::{self, Unread};
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};
use crate::id::{MessageId, UserId};
use crate::page::Page;
use crate::page::filter::{Filter, Rule, Subject};
use crate::social::chat::ChatReader;
use crate::social::message::ConversationId;
use crate::social::participation;

/// Maximum number of messages that one [`MarkRead`] reads.
pub const MARK_SCAN_MAX: u64 = 1_000;

/// The actor marks the messages from `peer`, a user or a group, as read. The mark never moves backwards.
///
/// If more than [`MARK_SCAN_MAX`] messages between two users follow `up_to`, the mark advances by at most that many.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkRead {
    pub peer: UserId,
    /// The last message that was read. `None`: all.
    pub up_to: Option<MessageId>,
}

/// Returns the messages from `peer` that `user` has not read.
pub fn unread_from(view: &impl View, user: UserId, peer: UserId) -> Result<Option<Unread>, Fault> {
    match view.read(&key::UnreadFrom { user, peer })? {
        None => view.read(&key::UnreadRequest { user, peer }),
        found => Ok(found),
    }
}

/// Returns the number of unread messages in the conversations that [`super::of_user`] lists, unless they are muted. It counts at most
/// [`CONVERSATIONS_MAX`] of them.
pub fn unread_total(view: &impl View, user: UserId, wanted: Folder) -> Result<u64, Fault> {
    Ok(unread_counts(view, user, wanted)?.iter().sum())
}

/// Returns the terms of [`unread_total`]: one for each conversation that has unread messages.
pub fn unread_counts(view: &impl View, user: UserId, wanted: Folder) -> Result<Vec<u64>, Fault> {
    let filter = Filter::new(Some(user), Rule::Senders(Some(wanted)), 0);
    let apart = (wanted != Folder::Accepted).then(|| {
        let peer = |key: &key::UnreadRequest, _: &Unread| Subject::User(key.peer);
        let listed = filter.scan(view, user, None, peer);
        listed.map(|entry| entry.map(|(key, it)| (0, (key.peer, it.count))))
    });
    let peer = |key: &key::UnreadFrom, _: &Unread| Subject::User(key.peer);
    let others = filter.scan(view, user, None, peer);
    let others = others.map(|entry| entry.map(|(key, it)| (0, (key.peer, it.count))));
    let entries = apart.into_iter().flatten().chain(others);
    let counts = Page::collect(entries, CONVERSATIONS_MAX, |batch| {
        let mut counts = Vec::new();
        for (peer, count) in batch {
            if folder(view, user, peer)? == wanted
                && !participation::of(view, user, peer)?.is_muted
                && is_listed(view, user, peer)?
            {
                counts.push(count);
            }
        }
        Ok(counts)
    })?;
    Ok(counts.items)
}

/// Stores the messages from `peer` that `user` has not read.
pub(crate) fn set_unread(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    peer: UserId,
    mut unread: Option<Unread>,
) -> Result<(), Fault> {
    if tx.has_v0_14() && folder(&tx.db, user, peer)? != Folder::Accepted {
        let key = key::UnreadRequest { user, peer };
        match unread.take() {
            Some(unread) => tx.db.put(&key, &unread),
            None => tx.db.delete(&key),
        }
        if !tx.db.has(&key::UnreadFrom { user, peer })? {
            return Ok(());
        }
    }
    let key = key::UnreadFrom { user, peer };
    match unread {
        Some(unread) => tx.db.put(&key, &unread),
        None => tx.db.delete(&key),
    }
    Ok(())
}

/// Moves the unread messages of a conversation whose folder has changed to the key for that folder.
pub(super) fn follow_folder(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    peer: UserId,
) -> Result<(), Fault> {
    if tx.has_v0_14()
        && let Some(unread) = unread_from(&tx.db, user, peer)?
    {
        tx.db.delete(&key::UnreadRequest { user, peer });
        set_unread(tx, user, peer, Some(unread))?;
    }
    Ok(())
}

/// Counts message `number`, which `peer` has just sent, as unread for `user`.
pub(crate) fn count_unread(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    peer: UserId,
    number: u64,
) -> Result<(), Fault> {
    let unread = match unread_from(&tx.db, user, peer)? {
        // The count must include every message after the mark, even an imported one.
        Some(Unread { first, count }) => Unread {
            first,
            count: count + 1,
        },
        None if tx.is_import() || !tx.has(level::UNREAD_COUNTS) => return Ok(()),
        None => Unread {
            first: number,
            count: 1,
        },
    };
    set_unread(tx, user, peer, Some(unread))
}

/// Removes message `number`, which `peer` has just deleted, from the unread ones of `user`.
pub(crate) fn uncount_unread(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    peer: UserId,
    number: u64,
) -> Result<(), Fault> {
    let unread = unread_from(&tx.db, user, peer)?;
    let Some(Unread { first, count }) = unread.filter(|it| it.first <= number) else {
        return Ok(());
    };
    let rest = (count > 1).then(|| Unread {
        first,
        count: count - 1,
    });
    set_unread(tx, user, peer, rest)
}

/// Marks all messages from `peer` as read by `user`.
pub(crate) fn mark_all_read(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    peer: UserId,
) -> Result<(), Fault> {
    if unread_from(&tx.db, user, peer)?.is_some() {
        set_unread(tx, user, peer, None)?;
        tx.emit(Event::MessagesRead { user, peer });
    }
    Ok(())
}

/// Marks the messages from the user `peer` before the number `first` as read, and also those that have more than
/// [`MARK_SCAN_MAX`] messages after them.
pub(crate) fn mark_read_before(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    peer: UserId,
    head: record::Conversation,
    first: u64,
) -> Result<(), Fault> {
    let unread = unread_from(&tx.db, user, peer)?;
    if unread.is_some_and(|it| it.first < first) {
        let end = head.messages + 1;
        let first = first.max(end.saturating_sub(MARK_SCAN_MAX));
        let count = count_from(&tx.db, user, peer, first..end)?;
        move_mark(tx, user, peer, Unread { first, count })?;
    }
    Ok(())
}

/// Returns how many of the messages with these numbers are from `peer`, and are not deleted.
fn count_from(
    view: &impl View,
    user: UserId,
    peer: UserId,
    numbers: std::ops::Range<u64>,
) -> Result<u64, Fault> {
    let pair = ConversationId::of(user, peer);
    let messages = view.read_many(numbers.map(|it| pair.message(it)))?;
    let is_counted = |it: &&record::Message| it.from == peer && !it.is_deleted();
    Ok(messages.iter().flatten().filter(is_counted).count() as u64)
}

fn move_mark(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    peer: UserId,
    rest: Unread,
) -> Result<(), Fault> {
    set_unread(tx, user, peer, (rest.count > 0).then_some(rest))?;
    tx.emit(Event::MessagesRead { user, peer });
    Ok(())
}

impl MarkRead {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        let peer = self.peer;
        let chat = ChatReader::new(&tx.db, user).open(peer)?;
        let chat = chat.ok_or(Rejection::UserNotFound)?;
        let mut first = chat.number_after(&tx.db, self.up_to)?;
        if peer.is_group() {
            participation::mark_read(tx, user, peer, first - 1)?;
            return Ok(Reply::Done);
        }
        let unread = unread_from(&tx.db, user, peer)?;
        let Some(unread) = unread.filter(|it| it.first < first) else {
            return Ok(Reply::Done);
        };
        let end = chat.end();
        let count = if end - first <= MARK_SCAN_MAX {
            count_from(&tx.db, user, peer, first..end)?
        } else {
            first = first.min(unread.first + MARK_SCAN_MAX);
            let read = count_from(&tx.db, user, peer, unread.first..first)?;
            unread.count.saturating_sub(read)
        };
        move_mark(tx, user, peer, Unread { first, count })?;
        Ok(Reply::Done)
    }
}
