//! Chat messages: how they are stored and sent. [`crate::social::chat`] reads them for a user.
pub(crate) mod deletion;
mod reaction;

use serde::{Deserialize, Serialize};

pub use self::deletion::DeleteMessage;
pub use self::reaction::{Emoji, React, Reaction};
use crate::account::quota::{self, Daily};
use crate::cluster;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::record;
use crate::engine::slot;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{MessageId, UserId, VideoId};
use crate::privacy::visibility::{self, Context, MessagesFrom, VideoRef};
use crate::social::chat::ChatReader;
use crate::social::conversation::{self, Folder};
use crate::social::{group, participation, relation};
use crate::time::Timestamp;

/// The actor sends a message. The text is already checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SendMessage {
    /// A user, or a group of which the actor is a member.
    pub to: UserId,
    pub text: String,
    /// A video that the actor may see; the text may then be empty. The recipient sees it only if the visibility rule
    /// allows it. The message contains the link of an unlisted video.
    #[serde(skip)]
    pub video: Option<VideoId>,
    /// Leaves the actor's read mark unchanged. Otherwise, from level 14, sending marks the conversation as read.
    #[serde(skip)]
    pub keeps_unread: bool,
    /// A message of this conversation that the actor sees. It may have been deleted.
    #[serde(skip)]
    pub reply_to: Option<MessageId>,
}

crate::named! {
    /// Whether a user has written a message, or it records a change of a group. The order of variants is a stored format:
    /// append only.
    #[derive(Default, Serialize, Deserialize)]
    pub enum MessageKind {
        #[default]
        Ordinary = "ordinary": "the default",
        Created = "created": "its sender has created the group",
        Renamed = "renamed": "its sender has renamed the group",
        Joined = "joined": "its sender was added",
        Left = "left": "its sender has left",
        Removed = "removed": "its sender was removed",
    }
}

/// What a new message contains.
#[derive(Default)]
pub(crate) struct Content {
    pub(crate) kind: MessageKind,
    pub(crate) text: String,
    pub(crate) video: Option<VideoRef>,
    /// The number of the quoted message.
    pub(crate) reply_to: Option<u64>,
}

/// Returns the heads of the conversations between `user` and `peers`, in the same order.
pub(crate) fn heads_of(
    view: &impl View,
    user: UserId,
    peers: &[UserId],
) -> Result<Vec<Option<record::Conversation>>, Fault> {
    view.read_many(
        peers
            .iter()
            .map(|&peer| ConversationId::of(user, peer).head()),
    )
}

/// The first parts of a conversation's keys: two users, the smaller id first, or a group's id twice.
#[derive(Clone, Copy)]
pub struct ConversationId {
    pub low: UserId,
    pub high: UserId,
}

impl ConversationId {
    /// Returns the conversation of `user` with `peer`, which is a user or a group.
    #[must_use]
    pub fn of(user: UserId, peer: UserId) -> Self {
        if peer.is_group() {
            return Self::of_group(peer);
        }
        Self {
            low: user.min(peer),
            high: user.max(peer),
        }
    }

    pub(crate) fn of_group(group: UserId) -> Self {
        Self {
            low: group,
            high: group,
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

    /// Returns a message that must exist.
    pub(crate) fn read(self, view: &impl View, number: u64) -> Result<record::Message, Fault> {
        let message = view.read(&self.message(number))?;
        message.ok_or_else(|| self.missing(number))
    }

    pub(crate) fn missing(self, number: u64) -> Fault {
        Fault(format!(
            "message {number} of {} and {} is missing",
            self.low, self.high
        ))
    }
}

/// Returns the number of the first message whose id and time satisfy `is_late`, or the number after the last
/// message. `is_late` must hold for all later messages, too.
///
/// Ids and times increase with the numbers. So the search steps back from the end, in steps that double,
/// and then halves the last step. A poll that finds nothing new reads only the head.
pub(crate) fn first_with(
    view: &impl View,
    pair: ConversationId,
    head: record::Conversation,
    is_late: impl Fn(MessageId, Timestamp) -> bool,
) -> Result<u64, Fault> {
    let is_after = |number: u64| -> Result<bool, Fault> {
        let message = pair.read(view, number)?;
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

/// Returns the message `id` of a conversation, with its key.
pub(crate) fn find(
    view: &impl View,
    pair: ConversationId,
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
            reply_to: None,
        }
    }

    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let to = self.to;
        let video = self.video.map(|id| shared(tx, id)).transpose()?;
        let from = sender(tx, to)?;
        let reply_to = self.reply_to.map(|id| quoted(&tx.db, from, to, id));
        let content = Content {
            kind: MessageKind::Ordinary,
            text: self.text,
            video,
            reply_to: reply_to.transpose()?,
        };
        let marks_read = tx.has_v0_13() && !tx.is_import() && !self.keeps_unread;
        let head = match to.is_group() {
            true => send_to_group(tx, from, to, content, marks_read)?,
            false => send_to_user(tx, from, to, content, marks_read)?,
        };
        Ok(Reply::Sent {
            message: head.last,
            created: head.last_created,
        })
    }
}

/// Stores a message after `head`, the conversation's current head, and returns the new head.
pub(crate) fn append(
    tx: &mut Transaction<'_, impl View>,
    pair: ConversationId,
    head: Option<record::Conversation>,
    from: UserId,
    content: Content,
) -> Result<record::Conversation, Fault> {
    let watermark = head.map_or(0, |head| head.last_created.0.saturating_add(1));
    let created = Timestamp(tx.stamp.0.max(watermark));
    let number = head.map_or(0, |head| head.messages) + 1;
    let slot = slot::of_pair(pair.low, pair.high);
    let id = MessageId(tx.next_id(|totals| &mut totals.messages, slot)?);
    let message = record::Message {
        video: content.video,
        kind: content.kind,
        reply_to: content.reply_to,
        ..record::Message::new(id, from, content.text, created)
    };
    tx.db.put(&pair.message(number), &message);
    let head = record::Conversation {
        messages: number,
        last: id,
        last_created: created,
    };
    tx.db.put(&pair.head(), &head);
    Ok(head)
}

/// Returns the actor, if the actor may send to `to`. A user must accept the message, and the actor must accept a reply.
fn sender(tx: &Transaction<'_, impl View>, to: UserId) -> Result<UserId, Error> {
    let from = tx.active_actor()?;
    if to.is_group() {
        let is_member = participation::of(&tx.db, from, to)?.is_member();
        return Ok(is_member.then_some(from).ok_or(Rejection::UserNotFound)?);
    }
    if from == to {
        return Err(Rejection::CannotMessageSelf.into());
    }
    check_recipient(&tx.db, from, to)?;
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

/// Checks that the user `to` accepts messages from `from`.
pub(crate) fn check_recipient(view: &impl View, from: UserId, to: UserId) -> Result<(), Error> {
    let setting = visibility::reachable_user(view, from, to)?
        .0
        .privacy
        .messages_from;
    if !accepts(view, to, setting, from)? {
        return Err(Rejection::MessagesRestricted.into());
    }
    Ok(())
}

/// Returns the reference to a video that the actor shares.
fn shared(tx: &Transaction<'_, impl View>, id: VideoId) -> Result<VideoRef, Error> {
    let record = tx.visible_video(tx.active_actor()?, id, Context::Interaction)?;
    let link = Some(record.access.link).filter(|link| *link != 0);
    Ok(VideoRef { id, link })
}

/// Returns the number of the message `id`, if `from` may reply to it.
fn quoted(view: &impl View, from: UserId, to: UserId, id: MessageId) -> Result<u64, Error> {
    let mut reader = ChatReader::new(view, from);
    let chat = reader.load(to)?;
    let found = reader.find(&chat, id)?;
    let found = found.filter(|(_, it)| it.kind == MessageKind::Ordinary);
    Ok(found.ok_or(Rejection::MessageNotFound)?.0)
}

fn send_to_group(
    tx: &mut Transaction<'_, impl View>,
    from: UserId,
    to: UserId,
    content: Content,
    marks_read: bool,
) -> Result<record::Conversation, Fault> {
    let mut record = group::named(&tx.db, to)?;
    let head = group::post(tx, to, &mut record, from, content)?;
    if marks_read {
        participation::mark_read(tx, from, to, head.messages)?;
    }
    Ok(head)
}

fn send_to_user(
    tx: &mut Transaction<'_, impl View>,
    from: UserId,
    to: UserId,
    content: Content,
    marks_read: bool,
) -> Result<record::Conversation, Error> {
    let pair = ConversationId::of(from, to);
    let previous = tx.db.read(&pair.head())?;
    admit(tx, from, to, previous.is_none())?;
    if marks_read {
        conversation::mark_all_read(tx, from, to)?;
    }
    let head = append(tx, pair, previous, from, content)?;
    for (user, peer) in [(from, to), (to, from)] {
        if let Some(previous) = previous {
            let last = Newest(previous.last);
            tx.db.delete(&key::Inbox { user, last });
        }
        let last = Newest(head.last);
        tx.db.put(&key::Inbox { user, last }, &peer);
    }
    conversation::count_unread(tx, to, from, head.messages)?;
    let message = head.last;
    tx.emit(Event::MessagePosted { message, from, to });
    Ok(head)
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
