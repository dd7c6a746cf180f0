//! A user's list of conversations, message requests, and unread counts.
//!
//! Imported messages count as read.
use serde::{Deserialize, Serialize};

use crate::account::user::{self, Profile};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::record::Unread;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};
use crate::id::{MessageId, SLOT_BITS, UserId};
use crate::page::Page;
use crate::page::filter::{Filter, Rule, Subject};
use crate::privacy::visibility::{self, Viewpoint};
use crate::social::message::{self, ChatMessage, Part, UserPair};

/// Maximum number of messages that one [`MarkRead`] reads.
pub const MARK_SCAN_MAX: u64 = 1_000;
/// Maximum number of conversations that [`unread_total`] and [`messages_since`] read.
pub const CONVERSATIONS_MAX: usize = 200;
/// Maximum number of messages from which [`messages_since`] selects the first.
pub const BACKLOG_MAX: usize = 500;

/// The actor marks the messages from `peer` as read. The mark never moves backwards.
///
/// If more than [`MARK_SCAN_MAX`] messages follow `up_to`, the mark advances by at most that many.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkRead {
    pub peer: UserId,
    /// The last message that was read. `None`: all.
    pub up_to: Option<MessageId>,
}

crate::named! {
    /// Where a user finds a conversation. The order of variants is a stored format: append only.
    #[derive(Default, Serialize, Deserialize)]
    pub enum Folder {
        /// Only these messages are pushed.
        #[default]
        Accepted = "accepted",
        Requests = "requests": "begun by a user whom you did not follow; replying or following accepts it",
        Declined = "declined",
    }
}

/// The actor accepts or declines the conversation with `peer`, who is not told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResolveMessageRequest {
    pub peer: UserId,
    pub is_accepted: bool,
}

/// A conversation as one of its two users sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConversationItem {
    pub peer: Profile,
    pub last: ChatMessage,
    /// The number of messages from `peer` that are not marked as read.
    pub unread_count: u64,
    pub folder: Folder,
}

/// Returns where `user` finds the conversation with `peer`.
pub fn folder(view: &impl View, user: UserId, peer: UserId) -> Result<Folder, Fault> {
    Ok(view
        .read(&key::FolderOf { user, peer })?
        .unwrap_or_default())
}

/// Returns up to `limit` conversations of `user` whose last message is older than `before`, most
/// recent first: those in `folder`, or all. It omits those with hidden users.
pub fn of_user(
    view: &impl View,
    user: UserId,
    folder: Option<Folder>,
    before: Option<MessageId>,
    limit: usize,
) -> Result<Page<ConversationItem>, Fault> {
    let after = before.map(|last| key::Inbox {
        user,
        last: Newest(last),
    });
    let listed =
        Filter::new(Some(user), Rule::Senders(folder), limit)
            .scan(view, user, after, |_, peer| Subject::User(*peer));
    let peers = listed.map(|entry| entry.map(|(key, peer)| (key.last.0.0, peer)));
    Page::collect(peers, limit, |peers| {
        let mut items = with_peers(view, user, &peers)?;
        items.retain(|it| folder.is_none_or(|folder| it.folder == folder));
        Ok(items)
    })
}

/// Returns the number of unread messages in the conversations that [`of_user`] lists. It counts at most
/// [`CONVERSATIONS_MAX`] of them.
pub fn unread_total(view: &impl View, user: UserId, wanted: Folder) -> Result<u64, Fault> {
    let listed = Filter::new(Some(user), Rule::Senders(Some(wanted)), 0).scan::<key::UnreadFrom>(
        view,
        user,
        None,
        |key, _| Subject::User(key.peer),
    );
    let entries = listed.map(|entry| entry.map(|(key, it)| (0, (key.peer, it.count))));
    let counts = Page::collect(entries, CONVERSATIONS_MAX, |batch| {
        let mut counts = Vec::new();
        for (peer, count) in batch {
            if folder(view, user, peer)? == wanted && is_listed(view, user, peer)? {
                counts.push(count);
            }
        }
        Ok(counts)
    })?;
    Ok(counts.iter().sum())
}

/// Returns the id up to which `peer` has read the conversation with `user`. `None` if `peer` has read nothing, or
/// is hidden.
pub fn read_by(view: &impl View, user: UserId, peer: UserId) -> Result<Option<MessageId>, Fault> {
    if !Viewpoint::read(view, Some(user), peer)?
        .lists_user(&visibility::shown_standing(view, peer)?)
    {
        return Ok(None);
    }
    read_mark(view, peer, user)
}

/// Returns the id up to which `user` has read the conversation with `peer`; `None` if `user` has read nothing.
/// It can be the id of one of the user's own messages.
pub fn read_mark(view: &impl View, user: UserId, peer: UserId) -> Result<Option<MessageId>, Fault> {
    let pair = UserPair::of(user, peer);
    let Some(head) = view.read(&pair.head())? else {
        return Ok(None);
    };
    Ok(match view.read(&key::UnreadFrom { user, peer })? {
        Some(unread) => view.read(&pair.message(unread.first - 1))?.map(|it| it.id),
        None => Some(head.last),
    })
}

/// Returns an id that no stored message exceeds, and every later one does.
pub fn head(view: &impl View) -> Result<MessageId, Fault> {
    let count = view.read(&key::Watermarks {})?.unwrap_or_default().messages;
    Ok(MessageId(((count + 1) << SLOT_BITS) - 1))
}

/// Returns the first `limit` messages from and to `user` with ids above `after`, in the order in which they were
/// sent. `None` if more than [`CONVERSATIONS_MAX`] conversations have such messages, or if their first `limit`
/// messages add up to more than [`BACKLOG_MAX`].
pub fn messages_since(
    view: &impl View,
    user: UserId,
    after: MessageId,
    limit: usize,
) -> Result<Option<Vec<ChatMessage>>, Fault> {
    let mut messages = Vec::new();
    for (index, entry) in view.list::<key::Inbox>(user, None).enumerate() {
        let (key, peer) = entry?;
        if key.last.0 <= after {
            break;
        } else if index == CONVERSATIONS_MAX || messages.len() > BACKLOG_MAX {
            return Ok(None);
        } else if is_listed(view, user, peer)? {
            let part = Part::Since(after);
            messages.extend(message::between(view, user, peer, part, limit)?.unwrap_or_default());
        }
    }
    messages.sort_by_key(|it| it.id);
    messages.truncate(limit);
    Ok(Some(messages))
}

/// Returns whether `user` sees the conversation with `peer` in lists and events.
pub fn is_listed(view: &impl View, user: UserId, peer: UserId) -> Result<bool, Fault> {
    let from = Viewpoint::read(view, Some(user), peer)?.as_recipient();
    Ok(from.lists_user(&visibility::standing(view, peer)?))
}

fn with_peers(
    view: &impl View,
    user: UserId,
    peers: &[UserId],
) -> Result<Vec<ConversationItem>, Fault> {
    let mut profiles = user::named_profiles(view, Some(user), peers)?;
    profiles.retain(|it| {
        it.viewpoint(Some(user))
            .as_recipient()
            .lists_user(&it.standing)
    });
    let peers: Vec<_> = profiles.iter().map(|peer| peer.id).collect();
    let last = message::last_of(view, user, &peers)?;
    let unread = view.read_many(peers.iter().map(|&peer| key::UnreadFrom { user, peer }))?;
    let rows = profiles.into_iter().zip(last).zip(unread);
    rows.map(|((peer, last), unread)| {
        let missing = || Fault(format!("users {user} and {} have no message", peer.id));
        Ok(ConversationItem {
            last: UserPair::of(user, peer.id).chat_message(last.ok_or_else(missing)?),
            unread_count: unread.map_or(0, |unread| unread.count),
            folder: folder(view, user, peer.id)?,
            peer,
        })
    })
    .collect()
}

/// Counts message `number`, which `peer` has just sent, as unread for `user`.
pub(crate) fn count_unread(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    peer: UserId,
    number: u64,
) -> Result<(), Fault> {
    let key = key::UnreadFrom { user, peer };
    let unread = match tx.db.read(&key)? {
        // The count must include every message after the mark, even an imported one.
        Some(Unread { first, count }) => Unread {
            first,
            count: count + 1,
        },
        None if tx.is_import() => return Ok(()),
        None => Unread {
            first: number,
            count: 1,
        },
    };
    tx.db.put(&key, &unread);
    Ok(())
}

/// Removes message `number`, which `peer` has just deleted, from the unread ones of `user`.
pub(crate) fn uncount_unread(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    peer: UserId,
    number: u64,
) -> Result<(), Fault> {
    let key = key::UnreadFrom { user, peer };
    match tx.db.read(&key)?.filter(|it| it.first <= number) {
        Some(Unread { first, count }) if count > 1 => tx.db.put(
            &key,
            &Unread {
                first,
                count: count - 1,
            },
        ),
        Some(_) => tx.db.delete(&key),
        None => {}
    }
    Ok(())
}

/// Marks all messages from `peer` as read by `user`.
pub(crate) fn mark_all_read(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    peer: UserId,
) -> Result<(), Fault> {
    let key = key::UnreadFrom { user, peer };
    if tx.db.has(&key)? {
        tx.db.delete(&key);
        tx.emit(Event::MessagesRead { user, peer });
    }
    Ok(())
}

/// Moves the conversation of `user` with `peer` to the folder `new`.
pub(crate) fn move_to(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    peer: UserId,
    new: Folder,
) -> Result<(), Fault> {
    if folder(&tx.db, user, peer)? != new {
        match new {
            Folder::Accepted => tx.db.delete(&key::FolderOf { user, peer }),
            Folder::Requests | Folder::Declined => tx.db.put(&key::FolderOf { user, peer }, &new),
        }
        tx.emit(Event::FolderChanged { user, peer });
    }
    Ok(())
}

impl ResolveMessageRequest {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        let peer = self.peer;
        if !message::is_readable(&tx.db, user, peer)?
            || !tx.db.has(&UserPair::of(user, peer).head())?
        {
            return Err(Rejection::UserNotFound.into());
        }
        move_to(
            tx,
            user,
            peer,
            if self.is_accepted {
                Folder::Accepted
            } else {
                Folder::Declined
            },
        )?;
        Ok(Reply::Done)
    }
}

impl MarkRead {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        let peer = self.peer;
        if !message::is_readable(&tx.db, user, peer)? {
            return Err(Rejection::UserNotFound.into());
        }
        let key = key::UnreadFrom { user, peer };
        let pair = UserPair::of(user, peer);
        let (Some(unread), Some(head)) = (tx.db.read(&key)?, tx.db.read(&pair.head())?) else {
            return Ok(Reply::Done);
        };
        let end = head.messages + 1;
        let mut first = match self.up_to {
            Some(last) => message::first_with(&tx.db, pair, head, |id, _| id > last)?,
            None => end,
        };
        if first <= unread.first {
            return Ok(Reply::Done);
        }
        let from_peer = |numbers: std::ops::Range<u64>| {
            let messages = tx.db.read_many(numbers.map(|it| pair.message(it)))?;
            let sent = messages
                .iter()
                .flatten()
                .filter(|it| it.from == peer && !it.is_deleted());
            Ok::<_, Fault>(sent.count() as u64)
        };
        let count = if end - first <= MARK_SCAN_MAX {
            from_peer(first..end)?
        } else {
            first = first.min(unread.first + MARK_SCAN_MAX);
            unread.count.saturating_sub(from_peer(unread.first..first)?)
        };

        if count == 0 {
            tx.db.delete(&key);
        } else {
            tx.db.put(&key, &Unread { first, count });
        }
        tx.emit(Event::MessagesRead { user, peer });
        Ok(Reply::Done)
    }
}
