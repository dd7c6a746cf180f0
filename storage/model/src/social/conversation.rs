//! A user's list of conversations, and message requests.
mod unread;

use serde::{Deserialize, Serialize};

pub use self::unread::{MARK_SCAN_MAX, MarkRead, unread_counts, unread_from, unread_total};
pub(crate) use self::unread::{
    count_unread, mark_all_read, mark_read_before, set_unread, uncount_unread,
};
use crate::account::user::{self, Profile};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};
use crate::id::{MessageId, SLOT_BITS, UserId};
use crate::page::Page;
use crate::page::filter::{Filter, Rule, Subject};
use crate::privacy::visibility::{self, Viewpoint};
use crate::social::chat::{self, ChatMessage, ChatReader, Part};
use crate::social::group::{self, GroupItem};
use crate::social::message::ConversationId;
use crate::social::participation;

/// Maximum number of conversations that [`unread_total`] and [`messages_since`] read.
pub const CONVERSATIONS_MAX: usize = 200;
/// Maximum number of messages from which [`messages_since`] selects the first.
pub const BACKLOG_MAX: usize = 500;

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
    pub is_muted: bool,
}

/// An entry of a user's inbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InboxItem {
    User(ConversationItem),
    Group(GroupItem),
}

impl InboxItem {
    /// Returns the id of the other user or of the group.
    #[must_use]
    pub fn peer(&self) -> UserId {
        match self {
            Self::User(it) => it.peer.id,
            Self::Group(it) => it.id,
        }
    }

    /// Returns the message by which the inbox is sorted.
    #[must_use]
    pub fn position(&self) -> MessageId {
        match self {
            Self::User(it) => it.last.id,
            Self::Group(it) => it.position,
        }
    }
}

/// Returns where `user` finds the conversation with `peer`.
pub fn folder(view: &impl View, user: UserId, peer: UserId) -> Result<Folder, Fault> {
    Ok(view
        .read(&key::FolderOf { user, peer })?
        .unwrap_or_default())
}

/// Returns up to `limit` conversations of `user` with other users whose last message is older than `before`, most
/// recent first: those in `folder`, or all. It omits those with hidden users, and those that were cleared.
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

/// Like [`of_user`], together with the user's groups. These are always accepted.
pub fn inbox(
    view: &impl View,
    user: UserId,
    folder: Option<Folder>,
    before: Option<MessageId>,
    limit: usize,
) -> Result<Page<InboxItem>, Fault> {
    let Page { items, mut next } = of_user(view, user, folder, before, limit)?;
    let mut items = Vec::from_iter(items.into_iter().map(InboxItem::User));
    if folder.is_none_or(|it| it == Folder::Accepted) {
        let positions = next.map_or(0, |it| it + 1)..before.map_or(u64::MAX, |it| it.0);
        let groups = group::of_user(view, user, &positions)?;
        items.extend(groups.into_iter().map(InboxItem::Group));
    }
    items.sort_by_key(|it| std::cmp::Reverse(it.position()));
    if items.len() > limit {
        items.truncate(limit);
        next = items.last().map(|it| it.position().0);
    }
    Ok(Page { items, next })
}

/// Returns the id up to which `peer` has read the conversation with `user`. `None` if `peer` has read nothing, is
/// hidden, or is a group.
pub fn read_by(view: &impl View, user: UserId, peer: UserId) -> Result<Option<MessageId>, Fault> {
    if peer.is_group()
        || !Viewpoint::read(view, Some(user), peer)?
            .lists_user(&visibility::shown_standing(view, peer)?)
    {
        return Ok(None);
    }
    read_mark(view, peer, user)
}

/// Returns the id up to which `user` has read the conversation with `peer`; `None` if `user` has read nothing.
/// It can be the id of one of the user's own messages.
pub fn read_mark(view: &impl View, user: UserId, peer: UserId) -> Result<Option<MessageId>, Fault> {
    let pair = ConversationId::of(user, peer);
    if peer.is_group() {
        let own = participation::of(view, user, peer)?;
        let read = own.includes(own.read).then(|| pair.read(view, own.read));
        return Ok(read.transpose()?.map(|it| it.id));
    }
    let Some(head) = view.read(&pair.head())? else {
        return Ok(None);
    };
    Ok(match unread_from(view, user, peer)? {
        Some(unread) => view.read(&pair.message(unread.first - 1))?.map(|it| it.id),
        None => Some(head.last),
    })
}

/// Returns an id that no stored message exceeds, and every later one does.
pub fn head(view: &impl View) -> Result<MessageId, Fault> {
    let count = view.read(&key::Watermarks {})?.unwrap_or_default().messages;
    Ok(MessageId(((count + 1) << SLOT_BITS) - 1))
}

/// Returns the first `limit` messages that `user` sees with ids above `after`, in the order in which they were
/// sent. `None` if more than [`CONVERSATIONS_MAX`] conversations with users have such messages, if the first `limit`
/// messages of each conversation add up to more than [`BACKLOG_MAX`], or if a group has too many hidden ones.
pub fn messages_since(
    view: &impl View,
    user: UserId,
    after: MessageId,
    limit: usize,
) -> Result<Option<Vec<ChatMessage>>, Fault> {
    let mut reader = ChatReader::new(view, user);
    let mut chats = reader.groups()?;
    chats.retain(|it| it.head.is_some_and(|head| head.last > after));
    for (index, entry) in view.list::<key::Inbox>(user, None).enumerate() {
        let (key, peer) = entry?;
        if key.last.0 <= after {
            break;
        } else if index == CONVERSATIONS_MAX {
            return Ok(None);
        } else if is_listed(view, user, peer)? {
            chats.extend(reader.with_visible(&[peer])?);
        }
    }
    let mut messages = Vec::new();
    for chat in &chats {
        if messages.len() > BACKLOG_MAX {
            return Ok(None);
        }
        let page = reader.messages(chat, Part::Since(after), limit)?;
        if page.len() < limit && page.next.is_some() {
            return Ok(None);
        }
        messages.extend(page);
    }
    messages.sort_by_key(|it| it.id);
    messages.truncate(limit);
    Ok(Some(messages))
}

/// Returns whether `user` sees the conversation with `peer` in lists and events.
pub fn is_listed(view: &impl View, user: UserId, peer: UserId) -> Result<bool, Fault> {
    if peer.is_group() {
        return Ok(participation::of(view, user, peer)?.is_member());
    }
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
    let mut reader = ChatReader::new(view, user);
    let chats = reader.with_visible(&peers)?;
    let last = reader.last_of(&chats)?;
    let mut items = Vec::new();
    for ((peer, chat), last) in profiles.into_iter().zip(chats).zip(last) {
        if let Some(last) = last {
            items.push(ConversationItem {
                last,
                unread_count: unread_from(view, user, peer.id)?.map_or(0, |it| it.count),
                folder: folder(view, user, peer.id)?,
                is_muted: chat.participation.is_muted,
                peer,
            });
        }
    }
    Ok(items)
}

/// Moves the conversation of `user` with `peer` to the folder `new`.
pub(crate) fn move_to(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    peer: UserId,
    new: Folder,
) -> Result<(), Fault> {
    if tx.has_v0_10() && folder(&tx.db, user, peer)? != new {
        match new {
            Folder::Accepted => tx.db.delete(&key::FolderOf { user, peer }),
            Folder::Requests | Folder::Declined => tx.db.put(&key::FolderOf { user, peer }, &new),
        }
        unread::follow_folder(tx, user, peer)?;
        tx.emit(Event::FolderChanged { user, peer });
    }
    Ok(())
}

impl ResolveMessageRequest {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        let peer = self.peer;
        if !chat::sees_peer(&tx.db, user, peer)?
            || !tx.db.has(&ConversationId::of(user, peer).head())?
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
