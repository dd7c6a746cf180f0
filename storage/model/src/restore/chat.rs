//! The rules for conversations and groups. Each user keeps the narrower of the two ranges of messages.
use super::{has_user, revise};
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::id::UserId;
use crate::social::chat::ChatReader;
use crate::social::conversation::{self, Folder};
use crate::social::group;
use crate::social::message::{ConversationId, MessageKind};
use crate::social::participation::{self, Participation};

pub(super) fn participation<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::ParticipationOf,
) -> Result<(), Error> {
    let key::ParticipationOf { user, peer } = key;
    let exists = match peer.is_group() {
        true => tx.db.has(&key)?,
        false => tx.db.has(&key::UserById { user: peer })?,
    };
    let Some(new) = latest.read(&key)?.filter(|_| exists) else {
        return Ok(());
    };
    if !has_user(tx, latest, user)? {
        return Ok(());
    }
    let Participation {
        first,
        last,
        is_muted,
        joined,
        read: _,
        added_by: _,
    } = new;
    let chat = ChatReader::new(&tx.db, user).load(peer)?;
    let old = chat.participation;
    // A later beginning would hide the messages that are sent after the restore.
    let first = first.min(chat.end()).min(old.range().end);
    participation::clear(tx, user, &chat, first)?;

    let mut own = participation::of(&tx.db, user, peer)?;
    own.is_muted |= is_muted;
    if joined != old.joined {
        // The user has joined again, which is not a clearing: the group stays in the inbox.
        own.joined = own.first;
        participation::keep_earlier(tx, user, peer, old, own.first - 1);
    }
    participation::store(tx, user, peer, own);
    if old.is_member() && last.is_some() {
        group::remove(tx, peer, user)?;
    }
    Ok(())
}

/// Removes the reactions that were withdrawn, and takes the latest emoji of the others.
pub(super) fn reactions<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::MessageIn,
) -> Result<(), Error> {
    // A deletion removes all reactions, and the operator may be undoing it.
    let new = latest.read(&key)?.filter(|it| it.has_content());
    let Some((mut message, new)) = tx.db.read(&key)?.zip(new) else {
        return Ok(());
    };
    for old in std::mem::take(&mut message.reactions) {
        message
            .reactions
            .extend(match has_user(tx, latest, old.user)? {
                true => new.reactions.iter().find(|it| it.user == old.user).copied(),
                false => Some(old),
            });
    }
    tx.db.put(&key, &message);
    Ok(())
}

pub(super) fn folder<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::FolderOf,
) -> Result<(), Error> {
    let key::FolderOf { user, peer } = key;
    if latest.read(&key)? == Some(Folder::Declined)
        && tx.db.has(&ConversationId::of(user, peer).head())?
        && has_user(tx, latest, user)?
    {
        conversation::move_to(tx, user, peer, Folder::Declined)?;
    }
    Ok(())
}

/// Takes a changed name, and the latest order of the members, which decides who the owner is.
pub(super) fn group<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::GroupById,
) -> Result<(), Error> {
    repeat_departures(tx, latest, key.group)?;
    if let (Some(mut record), Some(new)) = (tx.db.read(&key)?, latest.read(&key)?)
        && !record.name.is_empty()
    {
        // A purge blanks the name, and the operator may be undoing the deletions that caused it.
        let is_renamed = !new.name.is_empty() && new.name != record.name;
        let naming = new.naming_message(latest, key.group)?;
        if is_renamed && revise(&mut record.name, new.name) {
            record.lose_naming(&tx.db, naming.map(|it| it.from))?;
        }
        // Those whose deletion is undone are not among the latest members, and keep their places.
        let old = record.members.clone();
        let mut in_order = new.members.iter().filter(|it| old.contains(it));
        for place in record
            .members
            .iter_mut()
            .filter(|it| new.members.contains(it))
        {
            *place = *in_order.next().expect("both lists have these members");
        }
        tx.db.put(&key, &record);
    }
    Ok(())
}

/// Removes the members whose deletion is undone, if they had left or had been removed before it. Their participations
/// may be purged, so this reads the group's later messages.
fn repeat_departures<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    id: UserId,
) -> Result<(), Fault> {
    let record = tx.db.read(&key::GroupById { group: id })?;
    for user in record.unwrap_or_default().members {
        if has_user(tx, latest, user)? {
            continue;
        }
        let chat = ChatReader::new(&tx.db, user).load(id)?;
        let from = chat.id.message(chat.end()).encode();
        let mut has_departed = false;
        for entry in latest.list_from::<key::MessageIn>((id, id), from) {
            let (_, message) = entry?;
            if message.from == user {
                has_departed = matches!(message.kind, MessageKind::Left | MessageKind::Removed);
            }
        }
        if has_departed {
            group::remove(tx, id, user)?;
        }
    }
    Ok(())
}
