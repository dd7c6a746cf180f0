//! Deletion of single messages.
//!
//! A hidden copy stays for a tenth of the erasure deadline, and during a legal hold. Only a report of a recipient reads
//! it, so that a sender cannot prevent one.
use serde::{Deserialize, Serialize};

use super::{ConversationId, MessageKind, find};
use crate::engine::command::Reply;
use crate::engine::event::{ConversationChange, Event};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Message;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};
use crate::id::{MessageId, UserId};
use crate::privacy::erasure;
use crate::social::{conversation, group};

/// One sweep visits at most this many copies.
const SWEPT_MAX: usize = 1_000;

/// The actor deletes a message that the actor has sent, for everybody. Its id and time stay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteMessage {
    pub to: UserId,
    pub message: MessageId,
}

impl DeleteMessage {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        // This works even if the recipient is hidden now, or the actor has left the group.
        let former = delete(tx, tx.actor()?, self.to, self.message)?;
        let former = former.ok_or(Rejection::MessageNotFound)?;
        if !former.is_deleted() {
            let copy = Message {
                text: former.text.clone(),
                video: former.video,
                ..former.stub()
            };
            keep(tx, copy);
        }
        Ok(Reply::Done)
    }
}

/// Removes the content of a message, and returns the message as it was. `None` if `from` has not sent it to `to`.
pub(crate) fn delete(
    tx: &mut Transaction<'_, impl View>,
    from: UserId,
    to: UserId,
    message: MessageId,
) -> Result<Option<Message>, Fault> {
    let found = find(&tx.db, ConversationId::of(from, to), message)?;
    let is_own = |(_, it): &(_, Message)| it.from == from && it.kind == MessageKind::Ordinary;
    let Some((key, former)) = found.filter(is_own) else {
        return Ok(None);
    };
    if !former.is_deleted() {
        tx.db.put(&key, &former.stub());
        if to.is_group() {
            let users = group::uncount(tx, to, key.number)?.members;
            let change = ConversationChange::Deleted { message };
            let peer = to;
            tx.emit(Event::ConversationChanged {
                users,
                peer,
                change,
            });
        } else {
            conversation::uncount_unread(tx, to, from, key.number)?;
        }
        tx.emit(Event::MessageDeleted { message, from, to });
    }
    Ok(Some(former))
}

/// Removes the copies that are due. Under a legal hold, their period starts again.
pub(crate) fn sweep(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    let due = tx.now.0.saturating_sub(erasure::deadline_ms(&tx.db)? / 10);
    let ages = tx.db.list::<key::DeletedAge>((), None).take(SWEPT_MAX);
    let ages = ages.take_while(|entry| entry.as_ref().map_or(true, |(key, ())| key.since.0 < due));
    for (key::DeletedAge { user, message, .. }, ()) in ages.collect::<Result<Vec<_>, _>>()? {
        let copy = tx.db.read(&key::DeletedMessage { user, message })?;
        let copy =
            copy.ok_or_else(|| Fault(format!("the copy of message {message} is missing")))?;
        discard(tx, &copy);
        if tx.db.has(&key::LegalHold { user })? {
            keep(tx, copy);
        }
    }
    Ok(())
}

/// Removes the copy of a deleted message.
pub(crate) fn discard(tx: &mut Transaction<'_, impl View>, copy: &Message) {
    let since = copy.created;
    let user = copy.from;
    let message = copy.id;
    tx.db.delete(&key::DeletedMessage { user, message });
    tx.db.delete(&key::DeletedAge {
        since,
        user,
        message,
    });
}

fn keep(tx: &mut Transaction<'_, impl View>, mut copy: Message) {
    let since = tx.now;
    let user = copy.from;
    let message = copy.id;
    copy.created = since;
    tx.db.put(&key::DeletedMessage { user, message }, &copy);
    tx.db.put(
        &key::DeletedAge {
            since,
            user,
            message,
        },
        &(),
    );
}
