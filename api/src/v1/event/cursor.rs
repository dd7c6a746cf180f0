//! The events of a stream, and its position among them.
//!
//! Message ids and the sequence numbers of notifications increase in the order of the log. An event's id contains the
//! last of each that the client has got, so no node needs to store events in order to continue a stream.
use std::fmt;
use std::ops::RangeInclusive;

use api_common::http::error::ApiError;
use model::cluster::timeline::{self, TimelineId};
use model::engine::view::View;
use model::error::Fault;
use model::id::{MessageId, UserId};
use model::social::chat::ChatReader;
use model::social::conversation;
use model::social::notification::{self, Kind};
use serde::Serialize;
use utoipa::ToSchema;

use super::queues::QueueWatch;
use crate::service::call::Call;
use crate::service::call::session::Reader;
use crate::service::listeners::Changes;
use crate::v1::call::write_json;
use crate::v1::message::Message;
use crate::v1::notification::{Notification, Unread};
use crate::v1::scalar::Id;
use crate::v1::video::Video;

/// Maximum number of messages, and of notifications, in one batch.
const BATCH_MAX: usize = 32;
/// The range of the size from which a batch gets no further message or notification. A stalled client keeps its batch in
/// memory, but small batches cost more reads, so the size grows with what the client has accepted.
const BATCH_BYTES: RangeInclusive<usize> = (16 << 10)..=(96 << 10);
/// Read marks have no position. After a gap, a stream repeats those of this many of the latest conversations.
const MARKS_REPEATED: usize = 8;

model::named! {
    pub(in crate::v1) enum EventKind {
        Message = "message": "from or to you, or in one of your groups",
        Notification = "notification": "new, or a group that has grown",
        Unread = "unread": "at the start, and when a count changes",
        Read = "read": "a user has read your messages",
        Video = "video": "its processing has ended, or it is a remix that has become unavailable",
        MessageDeleted = "message_deleted": "only while you are connected, and not for each of many at once",
        Folder = "folder": "a conversation has moved; sent like `message_deleted`",
        MessageChanged = "message_changed": "its reactions have changed; sent like `message_deleted`",
        ConversationChanged = "conversation_changed": "it was muted or cleared, its group has changed, or you are no longer a member; sent like `message_deleted`",
        Queues = "queues": "for staff: a moderation queue has changed in the last seconds",
        Reset = "reset": "events were lost: load your lists again",
        Ping = "ping": "at the start, and after 3 s of silence",
    }
}

/// The data of a server-sent event. Ignore kinds that you do not know.
#[derive(Default, Serialize, ToSchema)]
pub(in crate::v1) struct Event {
    /// Known values: `{EventKind}`.
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    message: Option<Message>,
    /// For `message` and `folder`: the folder of the conversation.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    folder: Option<&'static str>,
    /// For `message_deleted` and `message_changed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    message_id: Option<Id>,
    /// For the events of a conversation with another user: that user.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    user_id: Option<Id>,
    /// For the events of a group, in place of `user_id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    group_id: Option<Id>,
    /// For `read`: the id of the last message that the user has read.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    up_to: Option<Id>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    notification: Option<Notification>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    unread: Option<Unread>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    video: Option<Video>,
}

/// An event's id: `TIMELINE-MESSAGE-SEQUENCE`.
#[derive(Clone, Copy)]
pub(super) struct EventId {
    /// After a restore or a recovery, what the client has got may no longer exist.
    timeline: TimelineId,
    message: MessageId,
    sequence: u64,
}

/// What a stream has sent, and what it has to read next.
pub(super) struct Cursor {
    user: UserId,
    id: EventId,
    /// `None` until the first counts are sent.
    unread: Option<Unread>,
    pub(super) awaits_messages: bool,
    pub(super) awaits_notifications: bool,
    readers: Vec<UserId>,
    lacks_readers: bool,
    deleted: Vec<(UserId, MessageId)>,
    moved: Vec<UserId>,
    reacted: Vec<(UserId, MessageId, UserId)>,
    edited: Vec<UserId>,
    queues: QueueWatch,
    /// The events that the next batch begins with.
    batch: Vec<u8>,
    /// The size of all earlier batches.
    sent_bytes: usize,
}

impl Event {
    fn set_peer(&mut self, peer: UserId) {
        match peer.is_group() {
            true => self.group_id = Some(Id(peer.0)),
            false => self.user_id = Some(Id(peer.0)),
        }
    }
}

impl EventId {
    /// Returns the id after all events in `view`.
    fn head(view: &impl View) -> Result<Self, Fault> {
        Ok(Self {
            timeline: timeline::current(view)?.id,
            message: conversation::head(view)?,
            sequence: notification::head(view)?,
        })
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let (timeline, rest) = text.split_once('-')?;
        let (message, sequence) = rest.split_once('-')?;
        Some(Self {
            timeline: timeline.parse().ok()?,
            message: MessageId(message.parse().ok()?),
            sequence: sequence.parse().ok()?,
        })
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.timeline, self.message, self.sequence)
    }
}

impl Cursor {
    /// Begins after the event id `after`, or at the present. `view` must have all that was committed before the
    /// request. An id that does not belong to this history causes a `reset`.
    pub(super) fn begin(
        view: &impl View,
        user: UserId,
        after: Option<EventId>,
    ) -> Result<Self, Fault> {
        let head = EventId::head(view)?;
        let known = after.filter(|it| {
            it.timeline == head.timeline
                && it.message <= head.message
                && it.sequence <= head.sequence
        });
        let mut cursor = Self {
            user,
            id: known.unwrap_or(head),
            unread: None,
            awaits_messages: true,
            awaits_notifications: true,
            readers: Vec::new(),
            lacks_readers: known.is_some(),
            deleted: Vec::new(),
            moved: Vec::new(),
            reacted: Vec::new(),
            edited: Vec::new(),
            queues: QueueWatch::begin(view, user, known.is_some())?,
            batch: Vec::new(),
            sent_bytes: 0,
        };
        let is_lost = after.is_some() && known.is_none();
        cursor.push(
            if is_lost {
                EventKind::Reset
            } else {
                EventKind::Ping
            },
            |_| {},
        );
        Ok(cursor)
    }

    /// Makes the next batch cover `changes`.
    pub(super) fn note(&mut self, changes: Changes) {
        self.awaits_messages |= changes.messages;
        self.awaits_notifications |= changes.notifications;
        self.lacks_readers |= changes.lacks_readers;
        self.readers.extend(changes.readers);
        self.deleted.extend(changes.deleted);
        self.moved.extend(changes.moved);
        self.reacted.extend(changes.reacted);
        self.edited.extend(changes.edited);
    }

    /// Makes the next batch check the unread counts that could have decreased.
    pub(super) fn recount(&mut self) {
        let unread = self.unread.unwrap_or_default();
        self.awaits_messages |= unread.messages > 0;
        self.awaits_notifications |= unread.notifications > 0 || unread.follow_requests.is_some();
    }

    /// Returns the next events, encoded. Without `may_scan`, notifications wait. With `may_ping`, the batch is not
    /// empty.
    pub(super) fn next(
        &mut self,
        call: &Call,
        reader: &Reader,
        may_scan: bool,
        may_ping: bool,
    ) -> Result<Vec<u8>, ApiError> {
        let view = &reader.view;
        let user = self.user;
        let mut unread = self.unread.unwrap_or_default();
        if self.awaits_messages {
            self.messages(call, reader)?;
            if self.awaits_messages {
                // The rest waits until the backlog is sent.
                return Ok(self.take_batch());
            }
            unread.count_messages(view, user)?;
        }
        if self.awaits_notifications && may_scan {
            self.notifications(call, reader)?;
            unread.count_notifications(view, user)?;
        }
        self.read_marks(view)?;
        self.changed_messages(call, reader)?;
        self.changed_conversations(view)?;
        if self.queues.has_changed(view, user)? {
            self.push(EventKind::Queues, |_| {});
        }
        if self.unread.replace(unread) != Some(unread) {
            self.push(EventKind::Unread, |it| it.unread = Some(unread));
        }
        if self.batch.is_empty() && may_ping {
            self.push(EventKind::Ping, |_| {});
        }
        Ok(self.take_batch())
    }

    fn is_batch_full(&self) -> bool {
        let limit = (self.sent_bytes / 4).clamp(*BATCH_BYTES.start(), *BATCH_BYTES.end());
        self.batch.len() >= limit
    }

    fn take_batch(&mut self) -> Vec<u8> {
        self.sent_bytes = self.sent_bytes.saturating_add(self.batch.len());
        std::mem::take(&mut self.batch)
    }

    fn messages(&mut self, call: &Call, reader: &Reader) -> Result<(), ApiError> {
        let view = &reader.view;
        let user = self.user;
        let found = conversation::messages_since(view, user, self.id.message, BATCH_MAX)?;
        if found.is_none() {
            self.id = EventId::head(view)?;
            self.push(EventKind::Reset, |_| {});
        }
        let messages = found.unwrap_or_default();
        self.awaits_messages = messages.len() == BATCH_MAX;
        for message in messages {
            if self.is_batch_full() {
                self.awaits_messages = true;
                break;
            }
            self.id.message = message.id;
            let peer = message.peer(user);
            let folder = Some(conversation::folder(view, user, peer)?.name());
            let message = Some(Message::of(call, reader, message)?);
            self.push(EventKind::Message, |it| {
                it.message = message;
                it.set_peer(peer);
                it.folder = folder;
            });
        }
        if !self.awaits_messages {
            // Hidden messages are skipped for good.
            self.id.message = conversation::head(view)?;
        }
        Ok(())
    }

    /// Announces deletions and reactions. Hidden users and hidden messages cause no events.
    fn changed_messages(&mut self, call: &Call, reader: &Reader) -> Result<(), ApiError> {
        let view = &reader.view;
        let mut chats = ChatReader::new(view, self.user);
        for (peer, id) in std::mem::take(&mut self.deleted) {
            let chat = chats.load(peer)?;
            if conversation::is_listed(view, self.user, peer)? && chats.find(&chat, id)?.is_some() {
                self.push(EventKind::MessageDeleted, |it| {
                    it.set_peer(peer);
                    it.message_id = Some(Id(id.0));
                });
            }
        }
        for (peer, id, actor) in std::mem::take(&mut self.reacted) {
            let chat = chats.load(peer)?;
            if conversation::is_listed(view, self.user, peer)?
                && let Some((number, stored)) = chats.find(&chat, id)?
                && chats.sees(&chat, number, actor)?
            {
                let message = Message::of(call, reader, chats.resolve(&chat, number, stored)?)?;
                self.push(EventKind::MessageChanged, |it| {
                    it.set_peer(peer);
                    it.message_id = Some(Id(id.0));
                    it.message = Some(message);
                });
            }
        }
        Ok(())
    }

    fn changed_conversations(&mut self, view: &impl View) -> Result<(), Fault> {
        for peer in std::mem::take(&mut self.moved) {
            if conversation::is_listed(view, self.user, peer)? {
                let folder = conversation::folder(view, self.user, peer)?.name();
                self.push(EventKind::Folder, |it| {
                    it.set_peer(peer);
                    it.folder = Some(folder);
                });
            }
        }
        for peer in std::mem::take(&mut self.edited) {
            // A removed member must get this last event.
            if peer.is_group() || conversation::is_listed(view, self.user, peer)? {
                self.push(EventKind::ConversationChanged, |it| it.set_peer(peer));
            }
        }
        Ok(())
    }

    fn notifications(&mut self, call: &Call, reader: &Reader) -> Result<(), ApiError> {
        let view = &reader.view;
        let user = self.user;
        let settings = notification::settings(view, user)?;
        if settings.trimmed > self.id.sequence {
            // Messages are still complete, and continue where they were.
            self.id.sequence = notification::head(view)?;
            self.push(EventKind::Reset, |_| {});
        }
        let items = notification::changed_since(view, user, self.id.sequence, BATCH_MAX)?;
        self.awaits_notifications = items.len() == BATCH_MAX;
        for (index, item) in items.into_iter().enumerate() {
            // The first always fits, so that messages cannot delay notifications for ever.
            if index > 0 && self.is_batch_full() {
                self.awaits_notifications = true;
                break;
            }
            if let Some(video) = item.video.clone().filter(|_| item.kind == Kind::Upload) {
                let video = Video::of(call, reader, video)?;
                self.push(EventKind::Video, |it| it.video = Some(video));
            }
            self.id.sequence = item.sequence;
            if settings.wants(item.kind) {
                let notification = Notification::of(call, reader, item)?;
                self.push(EventKind::Notification, |it| {
                    it.notification = Some(notification);
                });
            }
        }
        if !self.awaits_notifications {
            self.id.sequence = notification::head(view)?;
        }
        Ok(())
    }

    fn read_marks(&mut self, view: &impl View) -> Result<(), Fault> {
        let mut peers = std::mem::take(&mut self.readers);
        if std::mem::take(&mut self.lacks_readers) {
            let latest = conversation::of_user(view, self.user, None, None, MARKS_REPEATED)?;
            peers.extend(latest.iter().map(|it| it.peer.id));
        }
        for peer in peers {
            if let Some(last) = conversation::read_by(view, self.user, peer)? {
                let mark = (Some(Id(peer.0)), Some(Id(last.0)));
                self.push(EventKind::Read, |it| (it.user_id, it.up_to) = mark);
            }
        }
        Ok(())
    }

    /// Appends an event with the current id. The id comes last, so that a client that gets only a part of the event
    /// does not resume after it.
    fn push(&mut self, kind: EventKind, fill: impl FnOnce(&mut Event)) {
        let kind = kind.name();
        let mut event = Event {
            kind,
            ..Event::default()
        };
        fill(&mut event);
        self.batch.extend(format!("event: {kind}\ndata: ").bytes());
        write_json(&event, &mut self.batch);
        self.batch.extend(format!("\nid: {}\n\n", self.id).bytes());
    }
}
