//! The commands that create groups, and change their names and members. Each change writes a message without text.
//!
//! Only the owner adds members, and only friends who accept the owner's messages. So groups need no requests.
use serde::{Deserialize, Serialize};

use super::{
    ADDED_BY_ONE_MAX, GROUPS_MAX, Group, MEMBERS_MAX, common, ids_of, named, of_member, post, shown,
};
use crate::account::quota::{self, Daily};
use crate::engine::command::Reply;
use crate::engine::event::{ConversationChange, Event};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::engine::{key, level, slot};
use crate::error::{Error, Fault, Rejection};
use crate::id::{SLOT_BITS, UserId};
use crate::privacy::purge::{self, Part, PurgeId};
use crate::privacy::{erasure, visibility};
use crate::social::message::{self, Content, ConversationId, MessageKind};
use crate::social::participation::{self, Participation};
use crate::social::relation;

/// One sweep queues the purges of at most this many groups.
const SWEPT_MAX: usize = 2_000;

/// The actor creates a group, which counts as a new conversation. The name is already checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateGroup {
    pub name: String,
    /// The other members. The actor and repeated ids are ignored.
    pub members: Vec<UserId>,
}

/// The owner renames a group. The name is already checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenameGroup {
    pub group: UserId,
    pub name: String,
}

/// The owner adds a user, who sees no earlier messages, not even those of an earlier membership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddMember {
    pub group: UserId,
    pub user: UserId,
}

/// The owner removes a member, or the actor leaves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveMember {
    pub group: UserId,
    pub user: UserId,
}

impl CreateGroup {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let owner = tx.active_actor()?;
        check_room(&tx.db, owner)?;
        let number = (UserId::FIRST_GROUP.0 >> SLOT_BITS) + tx.next_sequence();
        let group = UserId(slot::id(number, slot::of_id(owner.0))?);
        if !group.is_group() {
            return Err(Fault("the ids of groups are exhausted".to_owned()).into());
        }
        let mut record = Group {
            name: self.name,
            ..Group::default()
        };
        add(tx, group, &mut record, owner, owner)?;
        for user in self.members {
            if !record.members.contains(&user) {
                check_new_member(&tx.db, owner, user)?;
                add(tx, group, &mut record, owner, user)?;
            }
        }
        quota::spend(tx, owner, Daily::Conversations)?;
        announce(tx, group, &mut record, owner, MessageKind::Created)?;
        Ok(Reply::Recorded { id: group.0 })
    }
}

impl RenameGroup {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let (owner, mut record) = owned(tx, self.group)?;
        // The owner can adopt the name of a hidden author, and so show it again.
        let is_hidden = tx.has_v0_14()
            && shown(&tx.db, owner, self.group)?.is_some_and(|it| it.name != record.name);
        if record.name != self.name || is_hidden {
            record.name = self.name;
            announce(tx, self.group, &mut record, owner, MessageKind::Renamed)?;
        }
        Ok(Reply::Done)
    }
}

impl AddMember {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { group, user } = self;
        let (owner, mut record) = owned(tx, group)?;
        if !record.members.contains(&user) {
            check_new_member(&tx.db, owner, user)?;
            add(tx, group, &mut record, owner, user)?;
            announce(tx, group, &mut record, user, MessageKind::Joined)?;
        }
        Ok(Reply::Done)
    }
}

impl RemoveMember {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { group, user } = self;
        let (record, kind) = if user == tx.actor()? {
            let record = of_member(&tx.db, user, group)?;
            (record.ok_or(Rejection::GroupNotFound)?, MessageKind::Left)
        } else {
            (owned(tx, group)?.1, MessageKind::Removed)
        };
        if record.members.contains(&user) {
            let mut record = remove(tx, group, user)?;
            announce(tx, group, &mut record, user, kind)?;
        }
        Ok(Reply::Done)
    }
}

/// Removes a deleted account from its groups, of which there are at most [`GROUPS_MAX`].
pub(crate) fn leave_all(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    for group in ids_of(&tx.db, user)? {
        let users = remove(tx, group, user)?.members;
        tx.emit(Event::ConversationChanged {
            users,
            peer: group,
            change: ConversationChange::Edited,
        });
    }
    Ok(())
}

/// Makes `user` leave the groups whose only other member is `other`.
pub(crate) fn leave_pairs(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    other: UserId,
) -> Result<(), Fault> {
    let mut groups = common(&tx.db, user, other)?;
    groups.sort();
    for group in groups {
        if named(&tx.db, group)?.members.len() == 2 {
            let mut record = remove(tx, group, user)?;
            announce(tx, group, &mut record, user, MessageKind::Left)?;
        }
    }
    Ok(())
}

/// Ends the range of the member `user` at the group's last message.
/// Returns the group's new record.
pub(crate) fn remove(
    tx: &mut Transaction<'_, impl View>,
    group: UserId,
    user: UserId,
) -> Result<Group, Fault> {
    let mut record = named(&tx.db, group)?;
    record.members.retain(|it| *it != user);
    tx.db.put(&key::GroupById { group }, &record);
    let mut groups = ids_of(&tx.db, user)?;
    groups.retain(|it| *it != group);
    if groups.is_empty() {
        tx.db.delete(&key::GroupsOf { user });
    } else {
        tx.db.put(&key::GroupsOf { user }, &groups);
    }
    let ended = Participation {
        last: Some(message_count(&tx.db, group)?),
        added_by: None,
        ..participation::of(&tx.db, user, group)?
    };
    participation::store(tx, user, group, ended);
    if record.members.is_empty() {
        let since = tx.now;
        tx.db.put(&key::EmptyGroup { since, group }, &());
    }
    Ok(record)
}

/// Queues the purges of groups that have been empty for a tenth of the erasure deadline. Without that wait, an owner
/// could remove the members and leave before they can report a message.
pub(crate) fn sweep(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    let due = tx.now.0.saturating_sub(erasure::deadline_ms(&tx.db)? / 10);
    let empty = tx.db.list::<key::EmptyGroup>((), None).take(SWEPT_MAX);
    let empty =
        empty.take_while(|entry| entry.as_ref().map_or(true, |(key, ())| key.since.0 < due));
    for (key, ()) in empty.collect::<Result<Vec<_>, _>>()? {
        tx.db.delete(&key);
        purge::enqueue(tx, PurgeId::of_user(Part::Group, key.group))?;
    }
    Ok(())
}

/// Makes `user` a member from the next message on. The caller stores `record`.
fn add(
    tx: &mut Transaction<'_, impl View>,
    group: UserId,
    record: &mut Group,
    owner: UserId,
    user: UserId,
) -> Result<(), Error> {
    if record.members.len() >= MEMBERS_MAX {
        return Err(Rejection::GroupFull.into());
    }
    let mut groups = ids_of(&tx.db, user)?;
    record.members.push(user);
    groups.push(group);
    tx.db.put(&key::GroupsOf { user }, &groups);
    let first = message_count(&tx.db, group)? + 1;
    let old = participation::of(&tx.db, user, group)?;
    participation::keep_earlier(tx, user, group, old, old.last.unwrap_or(0));
    let own = Participation {
        first,
        joined: first,
        // Otherwise the owner could unmute a member by removing and adding them.
        is_muted: old.is_muted,
        added_by: tx.has_v0_14().then_some(owner),
        ..Participation::default()
    };
    tx.db.put(&key::ParticipationOf { user, peer: group }, &own);
    Ok(())
}

/// Returns the actor and the group's record, if the actor owns it.
fn owned(tx: &Transaction<'_, impl View>, group: UserId) -> Result<(UserId, Group), Error> {
    let user = tx.active_actor()?;
    let record = of_member(&tx.db, user, group)?.ok_or(Rejection::GroupNotFound)?;
    if record.owner(&tx.db)? != Some(user) {
        return Err(Rejection::NotTheOwner.into());
    }
    Ok((user, record))
}

/// Checks that `owner` may add `user` to a group.
///
/// # Errors
/// The rejection that the command would get because of this user.
pub fn check_new_member(view: &impl View, owner: UserId, user: UserId) -> Result<(), Error> {
    visibility::reachable_user(view, owner, user)?;
    if !relation::are_friends(view, owner, user)? {
        return Err(Rejection::FriendsOnly.into());
    }
    message::check_recipient(view, owner, user)?;
    check_room(view, user)?;
    check_share(view, owner, user)
}

/// Checks that `owner` has not used up their share of the groups of `user`. Groups that `owner` has left count too.
fn check_share(view: &impl View, owner: UserId, user: UserId) -> Result<(), Error> {
    let groups = ids_of(view, user)?;
    if groups.len() < ADDED_BY_ONE_MAX || level::of(view)? < level::V0_14 {
        return Ok(());
    }
    let mut added = 0;
    for group in groups {
        let own = participation::of(view, user, group)?;
        let added_by = match own.added_by {
            // The first members were added by the creator.
            None if own.joined == 1 => Some(ConversationId::of_group(group).read(view, 1)?.from),
            stored => stored,
        };
        added += usize::from(added_by == Some(owner));
    }
    if added >= ADDED_BY_ONE_MAX {
        return Err(Rejection::TooManyGroups.into());
    }
    Ok(())
}

fn check_room(view: &impl View, user: UserId) -> Result<(), Error> {
    if ids_of(view, user)?.len() >= GROUPS_MAX {
        return Err(Rejection::TooManyGroups.into());
    }
    Ok(())
}

fn announce(
    tx: &mut Transaction<'_, impl View>,
    group: UserId,
    record: &mut Group,
    from: UserId,
    kind: MessageKind,
) -> Result<(), Fault> {
    let content = Content {
        kind,
        ..Content::default()
    };
    post(tx, group, record, from, content).map(drop)
}

fn message_count(view: &impl View, group: UserId) -> Result<u64, Fault> {
    let head = view.read(&ConversationId::of_group(group).head())?;
    Ok(head.map_or(0, |it| it.messages))
}
