//! Chat between two users.
pub(crate) mod deletion;

use serde::{Deserialize, Serialize};

pub use self::deletion::DeleteMessage;
use crate::account::quota::{self, Daily};
use crate::cluster;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Key, Newest};
use crate::engine::read::Read;
use crate::engine::record;
use crate::engine::slot;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{MessageId, UserId, VideoId};
use crate::privacy::visibility::{self, Context, MessagesFrom, VideoRef, Viewpoint};
use crate::social::conversation::{self, Folder};
use crate::social::relation;
use crate::time::Timestamp;

/// The actor sends a message. The text is already checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SendMessage {
    pub to: UserId,
    pub text: String,
    /// A video that the actor may see; the text may then be empty. The recipient sees it only if the visibility rule
    /// allows it. The message contains the link of an unlisted video.
    #[serde(skip)]
    pub video: Option<VideoId>,
    /// Leaves the actor's read mark unchanged. Otherwise, from level 14, sending marks the conversation as read.
    #[serde(skip)]
    pub keeps_unread: bool,
}

/// One message of a conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChatMessage {
    pub id: MessageId,
    pub from: UserId,
    pub to: UserId,
    pub text: String,
    pub created: Timestamp,
    pub video: Option<VideoRef>,
}

impl ChatMessage {
    #[must_use]
    pub fn is_deleted(&self) -> bool {
        self.text.is_empty() && self.video.is_none()
    }
}

/// Which part of a conversation is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The latest messages of both users.
    Latest,
    /// The latest messages of both users that have a smaller id. Ids increase within a conversation.
    Before(MessageId),
    /// The earliest messages of both users that have a greater id.
    Since(MessageId),
    /// Created strictly after `time`, oldest first.
    After { time: Timestamp, includes_own: bool },
}

/// Up to this many messages are read by single keys, since starting a scan costs more. Most polls
/// find fewer.
const FEW: u64 = 8;

/// Returns messages between `me` and `peer` in ascending time, at most `limit`; `None` if the
/// peer is missing or hidden.
pub fn between(
    view: &impl View,
    me: UserId,
    peer: UserId,
    part: Part,
    limit: usize,
) -> Result<Option<Vec<ChatMessage>>, Fault> {
    if !is_readable(view, me, peer)? {
        return Ok(None);
    }
    let pair = UserPair::of(me, peer);
    let Some(head) = view.read(&pair.head())? else {
        return Ok(Some(Vec::new()));
    };
    let ending_at = |last: u64| {
        let skipped = last.saturating_sub(u64::try_from(limit).unwrap_or(u64::MAX));
        (skipped + 1, last, true)
    };
    let (first, last, includes_own) = match part {
        Part::Latest => ending_at(head.messages),
        Part::Before(id) => ending_at(first_with(view, pair, head, |it, _| it >= id)? - 1),
        Part::Since(id) => {
            let first = first_with(view, pair, head, |it, _| it > id)?;
            (first, head.messages, true)
        }
        Part::After { time, includes_own } => {
            let first = first_with(view, pair, head, |_, created| created > time)?;
            (first, head.messages, includes_own)
        }
    };
    if first > last {
        return Ok(Some(Vec::new()));
    }
    let is_wanted = |message: &ChatMessage| includes_own || message.from != me;
    if last - first < FEW {
        let numbers = first..=last;
        let stored = view.read_many(numbers.clone().map(|number| pair.message(number)))?;
        let few = numbers.zip(stored).map(|(number, message)| {
            let message = message.ok_or_else(|| pair.missing(number))?;
            Ok(pair.chat_message(message))
        });
        let few = few.collect::<Result<Vec<_>, _>>()?.into_iter();
        return Ok(Some(few.filter(is_wanted).take(limit).collect()));
    }
    let from = pair.message(first).encode();
    let stored = view.list_from::<key::MessageIn>((pair.low, pair.high), from);
    let wanted = stored
        .take(usize::try_from(last - first + 1).unwrap_or(usize::MAX))
        .map(|entry| entry.map(|(_, message)| pair.chat_message(message)))
        .filter(|entry| entry.as_ref().map_or(true, is_wanted))
        .take(limit);
    wanted.collect::<Result<Vec<_>, _>>().map(Some)
}

/// Returns whether `me` may open the conversation with `peer`.
pub(crate) fn is_readable(view: &impl View, me: UserId, peer: UserId) -> Result<bool, Fault> {
    if visibility::user(view, Some(me), peer)?.is_some() {
        return Ok(true);
    }
    Ok(view.has(&UserPair::of(me, peer).head())?
        && Viewpoint::read(view, Some(me), peer)?
            .as_recipient()
            .sees_user(&visibility::standing(view, peer)?))
}

/// Returns the heads of the conversations between `user` and `peers`, in the same order.
pub(crate) fn heads_of(
    view: &impl View,
    user: UserId,
    peers: &[UserId],
) -> Result<Vec<Option<record::Conversation>>, Fault> {
    view.read_many(peers.iter().map(|&peer| UserPair::of(user, peer).head()))
}

/// Returns the last messages between `user` and `peers`, in the same order.
pub(crate) fn last_of(
    view: &impl View,
    user: UserId,
    peers: &[UserId],
) -> Result<Vec<Option<record::Message>>, Fault> {
    let pairs: Vec<_> = peers.iter().map(|&peer| UserPair::of(user, peer)).collect();
    let heads = heads_of(view, user, peers)?;
    // No message has the number 0: it finds nothing.
    let numbers = heads
        .iter()
        .map(|head| head.map_or(0, |head| head.messages));
    view.read_many(
        pairs
            .iter()
            .zip(numbers)
            .map(|(pair, number)| pair.message(number)),
    )
}

/// Two users, the smaller id first.
#[derive(Clone, Copy)]
pub(crate) struct UserPair {
    low: UserId,
    high: UserId,
}

impl UserPair {
    pub(crate) fn of(one: UserId, other: UserId) -> Self {
        Self {
            low: one.min(other),
            high: one.max(other),
        }
    }

    pub(crate) fn head(self) -> key::ConversationOf {
        key::ConversationOf {
            low: self.low,
            high: self.high,
        }
    }

    pub(crate) fn message(self, number: u64) -> key::MessageIn {
        key::MessageIn {
            low: self.low,
            high: self.high,
            number,
        }
    }

    fn missing(self, number: u64) -> Fault {
        Fault(format!(
            "message {number} of {} and {} is missing",
            self.low, self.high
        ))
    }

    pub(crate) fn chat_message(self, message: record::Message) -> ChatMessage {
        let record::Message {
            id,
            from,
            text,
            created,
            video,
        } = message;
        let to = if from == self.low {
            self.high
        } else {
            self.low
        };
        ChatMessage {
            id,
            from,
            to,
            text,
            created,
            video,
        }
    }
}

/// Returns the number of the first message whose id and time satisfy `is_late`, or the number after the last
/// message. `is_late` must hold for all later messages, too.
///
/// Ids and times increase with the numbers. So the search steps back from the end, in steps that double,
/// and then halves the last step. A poll that finds nothing new reads only the head.
pub(crate) fn first_with(
    view: &impl View,
    pair: UserPair,
    head: record::Conversation,
    is_late: impl Fn(MessageId, Timestamp) -> bool,
) -> Result<u64, Fault> {
    let is_after = |number: u64| -> Result<bool, Fault> {
        let message = view.read(&pair.message(number))?;
        let message = message.ok_or_else(|| pair.missing(number))?;
        Ok(is_late(message.id, message.created))
    };
    if !is_late(head.last, head.last_created) {
        return Ok(head.messages + 1);
    }
    // Always: `after` is late, and `not_after` is not (or is 0, before the first).
    let mut not_after = 0;
    let mut after = head.messages;
    let mut stride = 1;
    while after > stride {
        let number = after - stride;
        if !is_after(number)? {
            not_after = number;
            break;
        }
        after = number;
        stride *= 2;
    }
    while after - not_after > 1 {
        let middle = not_after + (after - not_after) / 2;
        if is_after(middle)? {
            after = middle;
        } else {
            not_after = middle;
        }
    }
    Ok(after)
}

/// Returns the message `id` between two users, with its key.
pub(crate) fn find(
    view: &impl View,
    pair: UserPair,
    id: MessageId,
) -> Result<Option<(key::MessageIn, record::Message)>, Fault> {
    let Some(head) = view.read(&pair.head())? else {
        return Ok(None);
    };
    let key = pair.message(first_with(view, pair, head, |other, _| other >= id)?);
    Ok(view
        .read(&key)?
        .filter(|it| it.id == id)
        .map(|it| (key, it)))
}

impl SendMessage {
    /// Returns the command for a message that has only a text.
    #[must_use]
    pub fn text(to: UserId, text: String) -> Self {
        Self {
            to,
            text,
            video: None,
            keeps_unread: false,
        }
    }

    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Some(id) = self.video else {
            return self.send(tx, None);
        };
        let record = tx.visible_video(tx.active_actor()?, id, Context::Interaction)?;
        let link = Some(record.access.link).filter(|link| *link != 0);
        self.send(tx, Some(VideoRef { id, link }))
    }

    /// Returns the sender, if the recipient accepts this message and the sender would accept a reply.
    fn sender(&self, tx: &Transaction<'_, impl View>) -> Result<UserId, Error> {
        let from = tx.active_actor()?;
        let to = self.to;
        if from == to {
            return Err(Rejection::CannotMessageSelf.into());
        }
        let setting = tx.reachable_user(from, to)?.0.privacy.messages_from;
        if !accepts(&tx.db, to, setting, from)? {
            return Err(Rejection::MessagesRestricted.into());
        }
        if cluster::chat_friends_only(&tx.db)? && !relation::are_friends(&tx.db, from, to)? {
            return Err(Rejection::FriendsOnly.into());
        }
        if tx.has_v0_13() && !tx.is_import() {
            let setting = visibility::standing(&tx.db, from)?.privacy.messages_from;
            if !accepts(&tx.db, from, setting, to)? {
                return Err(Rejection::OwnMessagesRestricted.into());
            }
        }
        Ok(from)
    }

    fn send(self, tx: &mut Transaction<'_, impl View>, video: Option<VideoRef>) -> RuleResult {
        let from = self.sender(tx)?;
        let Self { to, text, .. } = self;
        let pair = UserPair::of(from, to);
        let head = tx.db.read(&pair.head())?;
        admit(tx, from, to, head.is_none())?;
        if tx.has_v0_13() && !tx.is_import() && !self.keeps_unread {
            conversation::mark_all_read(tx, from, to)?;
        }
        let watermark = head.map_or(0, |head| head.last_created.0.saturating_add(1));
        let created = Timestamp(tx.stamp.0.max(watermark));
        let number = head.map_or(0, |head| head.messages) + 1;
        let slot = slot::of_pair(from, to);
        let id = MessageId(tx.next_id(|totals| &mut totals.messages, slot)?);
        for (user, peer) in [(from, to), (to, from)] {
            if let Some(head) = head {
                tx.db.delete(&key::Inbox {
                    user,
                    last: Newest(head.last),
                });
            }
            tx.db.put(
                &key::Inbox {
                    user,
                    last: Newest(id),
                },
                &peer,
            );
        }
        tx.db.put(
            &pair.message(number),
            &record::Message {
                id,
                from,
                text,
                created,
                video,
            },
        );
        let head = record::Conversation {
            messages: number,
            last: id,
            last_created: created,
        };
        tx.db.put(&pair.head(), &head);
        conversation::count_unread(tx, to, from, number)?;
        tx.emit(Event::MessagePosted {
            message: id,
            from,
            to,
        });
        Ok(Reply::Sent {
            message: id,
            created,
        })
    }
}

/// Returns whether `user`, who has this `setting`, accepts messages from `sender`.
fn accepts(
    view: &impl View,
    user: UserId,
    setting: MessagesFrom,
    sender: UserId,
) -> Result<bool, Fault> {
    match setting {
        MessagesFrom::Everyone => Ok(true),
        MessagesFrom::Following => view.has(&key::Follows {
            follower: user,
            followee: sender,
        }),
        MessagesFrom::Nobody => Ok(false),
    }
}

/// Counts a message against its sender's quotas, and sets the folder of the conversation for both users.
fn admit(
    tx: &mut Transaction<'_, impl View>,
    from: UserId,
    to: UserId,
    is_first: bool,
) -> Result<(), Error> {
    if is_first {
        quota::spend(tx, from, Daily::Conversations)?;
    }
    let follow = key::Follows {
        follower: to,
        followee: from,
    };
    if !tx.db.has(&follow)? {
        let is_exempt = tx.has_v0_13()
            && !is_first
            && conversation::folder(&tx.db, to, from)? == Folder::Accepted;
        if !is_exempt {
            quota::spend_as_new(tx, from, "")?;
        }
        if is_first && !tx.is_import() {
            conversation::move_to(tx, to, from, Folder::Requests)?;
        }
    }
    Ok(conversation::move_to(tx, from, to, Folder::Accepted)?)
}
