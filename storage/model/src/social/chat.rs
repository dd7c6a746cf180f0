//! What a user sees of a conversation with another user or with a group.
//!
//! [`ChatReader::sees`] decides whether a user sees a message. Pages, previews, quotes, unread counts, events, pushes and
//! exports all come from a [`ChatReader`].
use std::collections::BTreeMap;
use std::ops::Range;

use crate::engine::key::{self, Key as _};
use crate::engine::read::{MultiGet, Read};
use crate::engine::record;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{MessageId, UserId};
use crate::page::{Page, SKIPPED_MAX};
use crate::privacy::visibility::{self, UserState, VideoRef, Viewpoint};
use crate::social::message::{self, ConversationId, MessageKind, Reaction};
use crate::social::participation::Participation;
use crate::social::{group, marks};
use crate::time::Timestamp;

/// Up to this many messages are read by single keys, since starting a scan costs more. Most polls find fewer.
const FEW: u64 = 8;
/// The smallest number of messages that a page reads at once after it has skipped one.
const BATCH_AFTER_SKIP: usize = 64;

/// One message, as one user sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChatMessage {
    pub id: MessageId,
    pub from: UserId,
    /// A user or a group.
    pub to: UserId,
    pub text: String,
    pub created: Timestamp,
    pub video: Option<VideoRef>,
    pub kind: MessageKind,
    pub reply_to: Option<MessageId>,
    /// The message `reply_to`, unless it is deleted or hidden. It has no quote and no reactions of its own.
    pub quoted: Option<Box<Self>>,
    /// Without those of hidden users.
    pub reactions: Vec<Reaction>,
}

/// Which part of a conversation is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The latest messages.
    Latest,
    /// The latest messages that have a smaller id. Ids increase within a conversation.
    Before(MessageId),
    /// The earliest messages that have a greater id.
    Since(MessageId),
    /// Created strictly after `time`, oldest first.
    After { time: Timestamp, includes_own: bool },
}

/// One user's conversation with a peer.
#[derive(Clone, Copy)]
pub struct Chat {
    /// A user or a group.
    pub peer: UserId,
    pub id: ConversationId,
    /// `None` if there are no messages.
    pub head: Option<record::Conversation>,
    pub participation: Participation,
    /// The peer is a user who is not hidden, or a group of which this user is a member.
    pub is_open: bool,
}

/// Reads conversations for one user.
pub struct ChatReader<'v, V> {
    view: &'v V,
    user: UserId,
    /// Whether the user sees what these users have sent to groups.
    senders: BTreeMap<UserId, bool>,
}

impl ChatMessage {
    /// Returns a stored message without its quote and its reactions.
    #[must_use]
    pub fn new(to: UserId, message: record::Message) -> Self {
        Self {
            id: message.id,
            from: message.from,
            to,
            text: message.text,
            created: message.created,
            video: message.video,
            kind: message.kind,
            reply_to: None,
            quoted: None,
            reactions: Vec::new(),
        }
    }

    #[must_use]
    pub fn is_deleted(&self) -> bool {
        self.kind == MessageKind::Ordinary && !self.has_content()
    }

    /// Returns whether it has a text or a video.
    #[must_use]
    pub fn has_content(&self) -> bool {
        !self.text.is_empty() || self.video.is_some()
    }

    /// Returns the user or the group in whose conversation `user` finds this message.
    #[must_use]
    pub fn peer(&self, user: UserId) -> UserId {
        if self.to == user { self.from } else { self.to }
    }
}

/// Returns messages between `me` and the user `peer` in ascending time, at most `limit`; `None` if that user is missing
/// or hidden. A group counts as a missing user.
pub fn between(
    view: &impl View,
    me: UserId,
    peer: UserId,
    part: Part,
    limit: usize,
) -> Result<Option<Vec<ChatMessage>>, Fault> {
    let mut reader = ChatReader::new(view, me);
    let Some(chat) = reader.open(peer)?.filter(|_| !peer.is_group()) else {
        return Ok(None);
    };
    Ok(Some(reader.messages(&chat, part, limit)?.items))
}

/// Returns whether `me` may open the conversation with the user `peer`.
pub(crate) fn sees_peer(view: &impl View, me: UserId, peer: UserId) -> Result<bool, Fault> {
    if visibility::user(view, Some(me), peer)?.is_some() {
        return Ok(true);
    }
    Ok(!peer.is_group()
        && view.has(&ConversationId::of(me, peer).head())?
        && Viewpoint::read(view, Some(me), peer)?
            .as_recipient()
            .sees_user(&visibility::standing(view, peer)?))
}

impl Chat {
    /// Returns the number that the next message gets.
    #[must_use]
    pub fn end(&self) -> u64 {
        self.head.map_or(0, |head| head.messages) + 1
    }

    /// Returns the number of the first message with an id above `id`, or [`Self::end`] if there is none or no `id`.
    pub(crate) fn number_after(
        &self,
        view: &impl View,
        id: Option<MessageId>,
    ) -> Result<u64, Fault> {
        id.map_or(Ok(self.end()), |id| self.first_with(view, |it, _| it > id))
    }

    fn first_with(
        &self,
        view: &impl View,
        is_late: impl Fn(MessageId, Timestamp) -> bool,
    ) -> Result<u64, Fault> {
        let Some(head) = self.head else {
            return Ok(self.end());
        };
        message::first_with(view, self.id, head, is_late)
    }

    /// Returns the numbers of the messages in `part` that are in the user's range.
    fn numbers(&self, view: &impl View, part: Part) -> Result<Range<u64>, Fault> {
        let end = self.end();
        let wanted = match part {
            Part::Latest => 1..end,
            Part::Before(id) => 1..self.first_with(view, |it, _| it >= id)?,
            Part::Since(id) => self.number_after(view, Some(id))?..end,
            Part::After { time, .. } => self.first_with(view, |_, created| created > time)?..end,
        };
        let range = self.participation.range();
        Ok(wanted.start.max(range.start)..wanted.end.min(range.end))
    }

    /// Returns the stored messages with these numbers, in order.
    fn read(&self, view: &impl View, numbers: Range<u64>) -> Result<Vec<record::Message>, Fault> {
        let id = self.id;
        let count = numbers.end - numbers.start;
        if count <= FEW {
            let stored = view.read_many(numbers.clone().map(|it| id.message(it)))?;
            let found = numbers.zip(stored);
            let found = found.map(|(number, it)| it.ok_or_else(|| id.missing(number)));
            return found.collect();
        }
        let from = id.message(numbers.start).encode();
        let mut stored = view.list_from::<key::MessageIn>((id.low, id.high), from);
        let found = numbers.map(|number| match stored.next().transpose()? {
            Some((key, message)) if key.number == number => Ok(message),
            _ => Err(id.missing(number)),
        });
        found.collect()
    }
}

impl<'v, V: View> ChatReader<'v, V> {
    pub fn new(view: &'v V, user: UserId) -> Self {
        Self {
            view,
            user,
            senders: BTreeMap::new(),
        }
    }

    /// Returns whether the user sees the message `number`, which is from `sender`, or a reaction of `sender` to it.
    ///
    /// The message must be in the user's range. Between two users, the peer must not be hidden. In a group, the sender
    /// must be active, and neither may block the other.
    pub fn sees(&mut self, chat: &Chat, number: u64, sender: UserId) -> Result<bool, Fault> {
        if !chat.participation.includes(number) {
            return Ok(false);
        }
        match chat.peer.is_group() {
            true => self.sees_in_groups(sender),
            false => Ok(sender == self.user || chat.is_open),
        }
    }

    /// Returns whether the user sees what `sender` has written in groups, including their names.
    pub(crate) fn sees_in_groups(&mut self, sender: UserId) -> Result<bool, Fault> {
        if sender == self.user {
            return Ok(true);
        }
        if let Some(&is_seen) = self.senders.get(&sender) {
            return Ok(is_seen);
        }
        self.prefetch([sender])?;
        Ok(self.senders[&sender])
    }

    /// Returns the conversation with `peer`; `None` unless it [is open](Chat::is_open).
    pub fn open(&self, peer: UserId) -> Result<Option<Chat>, Fault> {
        Ok(Some(self.load(peer)?).filter(|it| it.is_open))
    }

    /// Returns the conversation with `peer`, even if that user is hidden, or this user has left that group.
    pub fn load(&self, peer: UserId) -> Result<Chat, Fault> {
        let mut chat = self.with_visible(&[peer])?.remove(0);
        if !peer.is_group() {
            chat.is_open = sees_peer(self.view, self.user, peer)?;
        }
        Ok(chat)
    }

    /// Returns the conversations of the groups of which the user is a member.
    pub(crate) fn groups(&self) -> Result<Vec<Chat>, Fault> {
        self.with_visible(&group::ids_of(self.view, self.user)?)
    }

    /// Returns the conversations with `peers`, in the same order. The caller checks that no user among them is hidden.
    pub(crate) fn with_visible(&self, peers: &[UserId]) -> Result<Vec<Chat>, Fault> {
        let user = self.user;
        let mut reads = MultiGet::default();
        let heads = reads.add(peers.iter().map(|&it| ConversationId::of(user, it).head()));
        let own = reads.add(
            peers
                .iter()
                .map(|&peer| key::ParticipationOf { user, peer }),
        );
        let mut fetched = reads.fetch(self.view)?;
        let heads = fetched.take(heads)?;
        let own = fetched.take(own)?;
        let rows = peers.iter().zip(heads).zip(own);
        let chats = rows.map(|((&peer, head), own)| {
            let participation = own.unwrap_or_else(|| Participation::absent(peer));
            Chat {
                peer,
                id: ConversationId::of(user, peer),
                head,
                participation,
                is_open: !peer.is_group() || participation.is_member(),
            }
        });
        Ok(chats.collect())
    }

    /// Returns up to `limit` messages of `part`, in ascending time. The page's `next` is a message id, with which the
    /// same direction continues. Only in a group can a page be short before the end.
    pub fn messages(
        &mut self,
        chat: &Chat,
        part: Part,
        limit: usize,
    ) -> Result<Page<ChatMessage>, Fault> {
        let is_backward = matches!(part, Part::Latest | Part::Before(_));
        let omits_own = matches!(part, Part::After { includes_own, .. } if !includes_own);
        let mut rest = chat.numbers(self.view, part)?;
        let mut page = Page::default();
        let mut hidden = 0;
        let mut batch_min = 0;
        while !rest.is_empty() && page.len() < limit && hidden < SKIPPED_MAX {
            let count = (limit - page.len()).max(batch_min) as u64;
            let numbers = match is_backward {
                true => rest.end.saturating_sub(count).max(rest.start)..rest.end,
                false => rest.start..rest.start.saturating_add(count).min(rest.end),
            };
            let mut batch = Vec::from_iter(numbers.clone().zip(chat.read(self.view, numbers)?));
            if is_backward {
                batch.reverse();
            }
            for (number, message) in batch {
                if page.len() == limit {
                    break;
                }
                match is_backward {
                    true => rest.end = number,
                    false => rest.start = number + 1,
                }
                page.next = Some(message.id.0);
                if !self.sees(chat, number, message.from)? {
                    hidden += 1;
                } else if !omits_own || message.from != self.user {
                    page.items.push(self.resolve(chat, number, message)?);
                }
            }
            batch_min = BATCH_AFTER_SKIP;
        }
        page.next = page.next.filter(|_| !rest.is_empty());
        if is_backward {
            page.items.reverse();
        }
        Ok(page)
    }

    /// Returns the message `id` that the user has sent to `peer`, to confirm a write. A retry may come after the user has
    /// cleared it or has been removed from the group, and must not look like a failure. It then gets only its own content.
    pub fn sent(&mut self, peer: UserId, id: MessageId) -> Result<Option<ChatMessage>, Fault> {
        let chat = self.load(peer)?;
        let found = message::find(self.view, chat.id, id)?;
        let Some((key, message)) = found.filter(|(_, it)| it.from == self.user) else {
            return Ok(None);
        };
        match chat.is_open {
            true => self.resolve(&chat, key.number, message).map(Some),
            false => Ok(Some(self.addressed(&chat, message))),
        }
    }

    /// Returns the number and the record of the message `id`, if the user sees it.
    pub fn find(
        &mut self,
        chat: &Chat,
        id: MessageId,
    ) -> Result<Option<(u64, record::Message)>, Fault> {
        let Some((key, message)) = message::find(self.view, chat.id, id)? else {
            return Ok(None);
        };
        let is_seen = self.sees(chat, key.number, message.from)?;
        Ok(is_seen.then_some((key.number, message)))
    }

    /// Returns the last message of each conversation, if the user sees it.
    pub(crate) fn last_of(&mut self, chats: &[Chat]) -> Result<Vec<Option<ChatMessage>>, Fault> {
        // No message has the number 0: it finds nothing.
        let keys = chats.iter().map(|it| it.id.message(it.end() - 1));
        let stored = self.view.read_many(keys)?;
        let last = chats.iter().zip(stored).map(|(chat, message)| {
            let number = chat.end() - 1;
            match message {
                None if number > 0 => Err(chat.id.missing(number)),
                Some(it) if self.sees(chat, number, it.from)? => {
                    self.resolve(chat, number, it).map(Some)
                }
                _ => Ok(None),
            }
        });
        last.collect()
    }

    /// Adds the quote and the reactions that the user sees to the message `number`.
    pub fn resolve(
        &mut self,
        chat: &Chat,
        number: u64,
        mut message: record::Message,
    ) -> Result<ChatMessage, Fault> {
        let reactions = std::mem::take(&mut message.reactions);
        let reply_to = message.reply_to;
        let mut shown = self.addressed(chat, message);
        for reaction in reactions {
            if self.sees(chat, number, reaction.user)? {
                shown.reactions.push(reaction);
            }
        }
        if let Some(number) = reply_to {
            let original = chat.id.read(self.view, number)?;
            shown.reply_to = Some(original.id);
            if original.has_content() && self.sees(chat, number, original.from)? {
                shown.quoted = Some(Box::new(self.addressed(chat, original)));
            }
        }
        Ok(shown)
    }

    /// Reads at once what [`Self::sees`] needs for these distinct senders in groups.
    pub(crate) fn prefetch(
        &mut self,
        senders: impl IntoIterator<Item = UserId>,
    ) -> Result<(), Fault> {
        let is_new = |it: &UserId| !self.senders.contains_key(it);
        let senders = Vec::from_iter(senders.into_iter().filter(is_new));
        if senders.is_empty() {
            return Ok(());
        }
        let keys = senders.iter().map(|&user| key::UserById { user });
        let records = self.view.read_many(keys)?;
        let barriers = marks::barriers(self.view, self.user, &senders)?;
        for ((sender, record), barrier) in senders.into_iter().zip(records).zip(barriers) {
            let is_active = record.is_some_and(|it| it.standing.state == UserState::Active);
            self.senders
                .insert(sender, is_active && !barrier.separates());
        }
        Ok(())
    }

    fn addressed(&self, chat: &Chat, message: record::Message) -> ChatMessage {
        let to = match message.from == chat.peer {
            true => self.user,
            false => chat.peer,
        };
        ChatMessage::new(to, message)
    }
}
