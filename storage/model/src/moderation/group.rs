//! Reports of messages in groups, and of the names of groups.
//!
//! A name is reported through the message that announced it, so the case is about the user who chose it. The copied text
//! of a case is always that user's own. Moderators get the group's name separately, because the reporter may have chosen it.
use serde::{Deserialize, Serialize};

use super::Subject;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{MessageId, UserId};
use crate::social::group;
use crate::social::message::{self, ConversationId, MessageKind};

/// Where a reported message is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMessage {
    pub group: UserId,
    pub number: u64,
}

/// The group of a reported message, as moderators see it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedGroup {
    pub id: UserId,
    /// The current name; empty once the group is purged.
    pub name: String,
    /// The report is about a name of the group, and not about a text.
    pub is_name: bool,
}

/// Returns the group of `subject`, if that is a reported message in one.
pub(crate) fn of(view: &impl View, subject: Subject) -> Result<Option<ReportedGroup>, Fault> {
    let Subject::Message(_, message) = subject else {
        return Ok(None);
    };
    let Some(place) = view.read(&key::ReportedInGroup { message })? else {
        return Ok(None);
    };
    Ok(Some(ReportedGroup {
        id: place.group,
        name: group::named(view, place.group)?.name,
        is_name: place.is_name(view)?,
    }))
}

/// Records that `message`, which has just been reported, is in `group`.
pub(super) fn record(
    tx: &mut Transaction<'_, impl View>,
    group: UserId,
    message: MessageId,
) -> Result<(), Fault> {
    if let Some((stored, _)) = message::find(&tx.db, ConversationId::of_group(group), message)? {
        let number = stored.number;
        tx.db.put(
            &key::ReportedInGroup { message },
            &GroupMessage { group, number },
        );
    }
    Ok(())
}

/// Deletes a reported message of `from` in a group, or resets the name that `from` has given it. Either may be gone
/// already.
pub(super) fn take_down(
    tx: &mut Transaction<'_, impl View>,
    from: UserId,
    message: MessageId,
) -> Result<(), Error> {
    let place = tx.db.read(&key::ReportedInGroup { message })?;
    let place = place.ok_or(Rejection::ActionNotApplicable)?;
    if place.is_name(&tx.db)? {
        group::reset_name(tx, place.group, from)?;
    } else {
        message::deletion::delete(tx, from, place.group, message)?;
    }
    Ok(())
}

impl GroupMessage {
    fn is_name(self, view: &impl View) -> Result<bool, Fault> {
        let message = ConversationId::of_group(self.group).read(view, self.number)?;
        Ok(message.kind != MessageKind::Ordinary)
    }
}
