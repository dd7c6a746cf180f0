//! Reactions to messages. They are part of the message's record, change no count, and are not pushed.
//!
//! Only the members at the time of a message see it, so it has at most [`group::MEMBERS_MAX`] reactions.
use serde::{Deserialize, Serialize};

use super::{ConversationId, find, sender};
use crate::engine::command::Reply;
use crate::engine::event::{ConversationChange, Event};
use crate::engine::record::Message;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{MessageId, UserId};
use crate::social::chat::ChatReader;
use crate::social::group;

crate::named! {
    /// The order of variants is a stored format: append only.
    #[derive(Serialize, Deserialize)]
    pub enum Emoji {
        Heart = "❤️",
        Laughter = "😂",
        Surprise = "😮",
        Sadness = "😢",
        ThumbsUp = "👍",
        Thanks = "🙏",
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reaction {
    pub user: UserId,
    pub emoji: Emoji,
}

/// The actor sets or removes their one reaction to a message in the conversation with `peer`, a user or a group.
///
/// Setting one needs the right to send. Removing one works even if the message is hidden now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct React {
    pub peer: UserId,
    pub message: MessageId,
    pub emoji: Option<Emoji>,
}

impl React {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = match self.emoji {
            Some(_) => sender(tx, self.peer)?,
            None => tx.actor()?,
        };
        let (number, mut message) = self.target(&tx.db, user)?;
        let old = message.reactions.iter().find(|it| it.user == user);
        if old.map(|it| it.emoji) == self.emoji {
            return Ok(Reply::Done);
        }
        message.reactions.retain(|it| it.user != user);
        let new = self.emoji.map(|emoji| Reaction { user, emoji });
        message.reactions.extend(new);
        let key = ConversationId::of(user, self.peer).message(number);
        tx.db.put(&key, &message);
        self.announce(tx, user)?;
        Ok(Reply::Done)
    }

    /// Returns the message and its number, if `user` may change their reaction to it.
    fn target(&self, view: &impl View, user: UserId) -> Result<(u64, Message), Error> {
        if self.emoji.is_none()
            && let Some((key, message)) =
                find(view, ConversationId::of(user, self.peer), self.message)?
            && message.reactions.iter().any(|it| it.user == user)
        {
            return Ok((key.number, message));
        }
        let mut reader = ChatReader::new(view, user);
        let chat = reader.open(self.peer)?.ok_or(Rejection::UserNotFound)?;
        let found = reader.find(&chat, self.message)?;
        let found = found.filter(|(_, it)| self.emoji.is_none() || it.has_content());
        Ok(found.ok_or(Rejection::MessageNotFound)?)
    }

    fn announce(&self, tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
        let peer = self.peer;
        let message = self.message;
        let change = ConversationChange::Reacted { message, user };
        let sides = match peer.is_group() {
            true => vec![(group::named(&tx.db, peer)?.members, peer)],
            false => vec![(vec![user], peer), (vec![peer], user)],
        };
        for (users, peer) in sides {
            tx.emit(Event::ConversationChanged {
                users,
                peer,
                change,
            });
        }
        Ok(())
    }
}
