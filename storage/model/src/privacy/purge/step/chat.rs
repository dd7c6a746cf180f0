//! The stages that remove messages. Their rows stay as stubs, because a conversation's numbers have no gaps.
use super::{Ended, Step};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Message;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;
use crate::social::conversation::{self, Folder};
use crate::social::message::ConversationId;
use crate::social::{group, participation};

impl<V: View> Step<'_, '_, V> {
    /// Removes what `user` has sent to other users.
    pub(super) fn messages(&mut self, user: UserId) -> Ended {
        while self.budget > 0 {
            let from = self.pending.position.from.clone();
            let next = self.tx.db.list_from::<key::Inbox>(user, from).next();
            let Some((inbox, peer)) = next.transpose()? else {
                return Ok(true);
            };
            let pair = ConversationId::of(user, peer);
            let last = self.referenced(&pair.head())?.messages;
            for (user, peer) in [(user, peer), (peer, user)] {
                conversation::set_unread(self.tx, user, peer, None)?;
                conversation::move_to(self.tx, user, peer, Folder::Accepted)?;
            }
            if self.remove_user(pair, last, user)? {
                self.continue_after(&inbox);
            }
        }
        Ok(false)
    }

    /// Removes what `user` has sent to groups, and the user's participations.
    pub(super) fn participations(&mut self, user: UserId) -> Ended {
        while self.budget > 0 {
            let from = self.pending.position.from.clone();
            let listed = self
                .tx
                .db
                .list_from::<key::ParticipationOf>(user, from)
                .next();
            let Some((key, own)) = listed.transpose()? else {
                return Ok(true);
            };
            // Only groups have an end, and the deletion has left all of them.
            let last = own.last.unwrap_or(0);
            let earliest = participation::earlier_from(&self.tx.db, user, key.peer, 0)?;
            let before = earliest.unwrap_or(own).joined.saturating_sub(1);
            self.pending.position.messages = self.pending.position.messages.max(before);
            if self.remove_user(ConversationId::of(user, key.peer), last, user)? {
                self.budget = self.budget.saturating_sub(1);
                self.tx.db.delete(&key);
                self.continue_after(&key);
            }
        }
        Ok(false)
    }

    /// Removes the messages of an empty group, except those of users under legal hold.
    pub(super) fn group_messages(&mut self, id: UserId) -> Ended {
        let conversation = ConversationId::of_group(id);
        let last = self.referenced(&conversation.head())?.messages;
        self.each_message(conversation, last, |step, key, message| {
            let user = message.from;
            if message.has_content() && step.tx.db.has(&key::LegalHold { user })? {
                step.pending.skipped = Some(user);
                return Ok(());
            }
            step.remove_content(&key, &message)
        })
    }

    pub(super) fn group_name(&mut self, id: UserId) -> Ended {
        if self.pending.skipped.is_none() {
            let mut record = group::named(&self.tx.db, id)?;
            record.name.clear();
            self.tx.db.put(&key::GroupById { group: id }, &record);
        }
        Ok(true)
    }

    /// Removes the messages and reactions of `user` up to the number `last`.
    fn remove_user(&mut self, conversation: ConversationId, last: u64, user: UserId) -> Ended {
        self.each_message(conversation, last, |step, key, mut message| {
            if message.from == user {
                return step.remove_content(&key, &message);
            }
            if message.reactions.iter().any(|it| it.user == user) {
                message.reactions.retain(|it| it.user != user);
                step.tx.db.put(&key, &message);
            }
            Ok(())
        })
    }

    fn remove_content(&mut self, key: &key::MessageIn, message: &Message) -> Result<(), Fault> {
        self.tx.db.put(key, &message.stub());
        if key.low.is_group() && message.has_content() {
            group::uncount(self.tx, key.low, key.number)?;
        }
        Ok(())
    }

    /// Visits the messages up to the number `last` from the stored position on, as far as the budget allows.
    fn each_message(
        &mut self,
        conversation: ConversationId,
        last: u64,
        mut visit: impl FnMut(&mut Self, key::MessageIn, Message) -> Result<(), Fault>,
    ) -> Ended {
        for number in (self.pending.position.messages + 1..=last).take(self.budget) {
            let key = conversation.message(number);
            let message = self.referenced(&key)?;
            visit(self, key, message)?;
            self.budget -= 1;
            self.pending.position.messages = number;
        }
        Ok(self.pending.position.messages >= last)
    }
}
