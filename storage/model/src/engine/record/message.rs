//! The records of a conversation.
use serde::{Deserialize, Serialize};

use crate::id::{MessageId, UserId};
use crate::privacy::visibility::VideoRef;
use crate::social::message::{MessageKind, Reaction};
use crate::time::Timestamp;

/// The summary of a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conversation {
    /// The number of the last message, and so the count of messages.
    pub messages: u64,
    pub last: MessageId,
    pub last_created: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    pub id: MessageId,
    pub from: UserId,
    pub text: String,
    pub created: Timestamp,
    /// A shared video. This field came with version 2.
    pub video: Option<VideoRef>,
    /// This field and the following ones came with version 3.
    pub kind: MessageKind,
    /// The number of the message that this one quotes, in the same conversation.
    pub reply_to: Option<u64>,
    /// At most one for each user, oldest first.
    pub reactions: Vec<Reaction>,
}

impl Message {
    /// Returns a message that has only a text.
    #[must_use]
    pub fn new(id: MessageId, from: UserId, text: String, created: Timestamp) -> Self {
        Self {
            id,
            from,
            text,
            created,
            video: None,
            kind: MessageKind::Ordinary,
            reply_to: None,
            reactions: Vec::new(),
        }
    }

    #[must_use]
    pub fn is_deleted(&self) -> bool {
        self.kind == MessageKind::Ordinary && !self.has_content()
    }

    /// Returns whether it has a text or a video. Only such a message can be unread, be quoted or have reactions.
    #[must_use]
    pub fn has_content(&self) -> bool {
        !self.text.is_empty() || self.video.is_some()
    }

    /// Returns what remains of the message after its deletion.
    #[must_use]
    pub fn stub(&self) -> Self {
        Self {
            kind: self.kind,
            ..Self::new(self.id, self.from, String::new(), self.created)
        }
    }
}
