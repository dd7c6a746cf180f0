//! Groups: conversations of up to [`MEMBERS_MAX`] users.
//!
//! A group is a peer. Its id is a [`UserId`] without a user record, and its messages are stored once, in the keys of a
//! conversation. A message writes nothing for each member: the inbox and the unread counts are computed when they are
//! read, from the user's groups. Blocks, suspensions and deletions therefore rewrite no counts.
mod membership;
mod recent;

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

pub use self::membership::{AddMember, CreateGroup, RemoveMember, RenameGroup, check_new_member};
pub(crate) use self::membership::{leave_all, leave_pairs, remove, sweep};
pub use self::recent::{RECENT_MAX, Recent, Run};
use crate::account::user::{self, Profile};
use crate::engine::event::{ConversationChange, Event};
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::engine::{key, level, record};
use crate::error::Fault;
use crate::id::{MessageId, UserId};
use crate::privacy::block;
use crate::privacy::visibility::{self, UserState};
use crate::social::chat::{Chat, ChatMessage, ChatReader};
use crate::social::message::{self, Content, ConversationId, MessageKind};
use crate::social::participation;

/// Maximum number of members of a group, including its owner.
pub const MEMBERS_MAX: usize = 32;
/// Maximum number of groups of one user. Each inbox and each total of unread messages reads all of them.
pub const GROUPS_MAX: usize = 100;
/// Maximum number of a user's groups to which one other user has added them, from level 15 on.
pub const ADDED_BY_ONE_MAX: usize = 40;
/// The highest unread count of a group.
pub const UNREAD_MAX: u64 = 99;
/// Replaces a name that a moderator has taken down, or whose author is hidden from the reader.
const NEUTRAL_NAME: &str = "Group";

/// A group. The record stays after the last member has left, and a purge then blanks its name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// Members get it through [`shown`], because it is hidden like the other texts of its author.
    pub name: String,
    /// In the order in which they joined.
    pub members: Vec<UserId>,
    /// Earlier messages are neither counted as unread nor shown in the inbox.
    pub recent: Recent,
    /// The number of the message that announced the name. `None` if a moderator has reset the name, or a restore has
    /// kept it without that message.
    pub naming: Option<u64>,
}

/// A group as one of its members sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDetails {
    pub name: String,
    /// The earliest member whose account is active.
    pub owner: Option<UserId>,
    /// All members in the order in which they joined, since each of them reads the messages. Those who are hidden from
    /// the viewer have only their names.
    pub members: Vec<Profile>,
}

/// A group in the inbox of one of its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupItem {
    pub id: UserId,
    pub name: String,
    pub member_count: usize,
    /// The latest of the recent messages that the member sees.
    pub last: Option<ChatMessage>,
    /// The id of `last`, or else that of the first message in the member's range. So hidden messages never move
    /// a group up.
    pub position: MessageId,
    /// At most [`UNREAD_MAX`].
    pub unread_count: u64,
    pub is_muted: bool,
}

/// Returns the group `id`, if `viewer` is a member.
pub fn get(view: &impl View, viewer: UserId, id: UserId) -> Result<Option<GroupDetails>, Fault> {
    let Some(record) = shown(view, viewer, id)? else {
        return Ok(None);
    };
    let mut members = user::named_profiles(view, Some(viewer), &record.members)?;
    for member in members.iter_mut().filter(|it| !it.is_listed(Some(viewer))) {
        member.reduce_to_name();
    }
    Ok(Some(GroupDetails {
        owner: record.owner(view)?,
        name: record.name,
        members,
    }))
}

/// Returns the record of the group `id` with the name that `user` sees, if `user` is a member.
pub fn shown(view: &impl View, user: UserId, id: UserId) -> Result<Option<Group>, Fault> {
    let mut reader = ChatReader::new(view, user);
    let record = of_member(view, user, id)?;
    record
        .map(|it| it.shown_by(&mut reader, view, id))
        .transpose()
}

/// Returns the groups of `user` like [`shown`], with their ids. The one that the user has joined last comes first.
pub fn all_of(view: &impl View, user: UserId) -> Result<Vec<(UserId, Group)>, Fault> {
    let mut reader = ChatReader::new(view, user);
    let ids = ids_of(view, user)?.into_iter().rev();
    ids.map(|id| Ok((id, named(view, id)?.shown_by(&mut reader, view, id)?)))
        .collect()
}

/// Returns the record of the group `id`, if `user` may report its current name.
///
/// Each member may. From level 15 on, so may a former member who has left after it was chosen, or who blocks its
/// author: a block can end the membership, and must prevent no report.
pub fn of_reporter(view: &impl View, user: UserId, id: UserId) -> Result<Option<Group>, Fault> {
    let own = participation::of(view, user, id)?;
    if own.joined == 0 || own.is_member() || level::of(view)? < level::V0_14 {
        return of_member(view, user, id);
    }
    let record = named(view, id)?;
    let Some((number, message)) = record.naming.zip(record.naming_message(view, id)?) else {
        return Ok(None);
    };
    let may_report = number < own.range().end || block::between(view, user, message.from)?.blocks;
    Ok(may_report.then_some(record))
}

/// Returns the record of a group that another record names: a missing one is a fault.
pub fn named(view: &impl View, group: UserId) -> Result<Group, Fault> {
    let record = view.read(&key::GroupById { group })?;
    record.ok_or_else(|| Fault(format!("group {group} is referenced but not stored")))
}

/// Returns the number of unread messages in the groups of `user` that are not muted.
pub fn unread_total(view: &impl View, user: UserId) -> Result<u64, Fault> {
    let mut reader = ChatReader::new(view, user);
    let mut total = 0;
    for chat in reader.groups()? {
        if !chat.participation.is_muted && first_unread(&chat) < chat.end() {
            total += named(view, chat.peer)?.unread_count(&mut reader, user, &chat)?;
        }
    }
    Ok(total)
}

/// Returns the record of the group `id`, if `user` is a member.
fn of_member(view: &impl View, user: UserId, id: UserId) -> Result<Option<Group>, Fault> {
    let record = view.read(&key::GroupById { group: id })?;
    Ok(record.filter(|it| it.members.contains(&user)))
}

/// Returns the groups of which `user` is a member, in the order in which the user joined them.
pub(crate) fn ids_of(view: &impl View, user: UserId) -> Result<Vec<UserId>, Fault> {
    Ok(view.read(&key::GroupsOf { user })?.unwrap_or_default())
}

/// Returns the groups of which both users are members.
pub(crate) fn common(view: &impl View, one: UserId, other: UserId) -> Result<Vec<UserId>, Fault> {
    let others = ids_of(view, other)?;
    let mut groups = ids_of(view, one)?;
    groups.retain(|it| others.contains(it));
    Ok(groups)
}

/// Returns the groups in the inbox of `user` whose [`GroupItem::position`] is among `positions`, in no particular order.
/// A group that was cleared is omitted until it has another message that the user sees, or hidden ones that
/// are no longer [`Recent`].
pub(crate) fn of_user(
    view: &impl View,
    user: UserId,
    positions: &Range<u64>,
) -> Result<Vec<GroupItem>, Fault> {
    let mut reader = ChatReader::new(view, user);
    let mut items = Vec::new();
    for chat in reader.groups()? {
        if chat.head.is_none_or(|head| head.last.0 < positions.start) {
            continue;
        }
        let record = named(view, chat.peer)?;
        let own = chat.participation;
        let last = record.last_seen(&mut reader, &chat)?;
        let is_all_recent = own.first + record.recent.message_count() >= chat.end();
        if last.is_none() && own.first > own.joined && is_all_recent {
            continue;
        }
        // After a restore, the range may begin with the next message.
        let number = last.unwrap_or(own.first.min(chat.end() - 1));
        let message = chat.id.read(view, number)?;
        if !positions.contains(&message.id.0) {
            continue;
        }
        items.push(GroupItem {
            id: chat.peer,
            position: message.id,
            last: match last {
                Some(_) => Some(reader.resolve(&chat, number, message)?),
                None => None,
            },
            unread_count: record.unread_count(&mut reader, user, &chat)?,
            is_muted: own.is_muted,
            member_count: record.members.len(),
            name: record.shown_by(&mut reader, view, chat.peer)?.name,
        });
    }
    Ok(items)
}

/// Returns the numbers and senders of the unread messages that `user` sees and has not answered: the last one of each
/// recent run, latest first.
pub(crate) fn unanswered(
    view: &impl View,
    user: UserId,
    chat: &Chat,
) -> Result<Vec<(u64, UserId)>, Fault> {
    let mut reader = ChatReader::new(view, user);
    let record = named(view, chat.peer)?;
    let unread = record.recent.since(first_unread(chat), chat.end());
    let mut found = Vec::new();
    for (last, run) in unread.take_while(|(_, it)| it.from != user) {
        if run.content != 0 && reader.sees(chat, last, run.from)? {
            found.push((last - u64::from(run.content.trailing_zeros()), run.from));
        }
    }
    Ok(found)
}

/// Appends a message, stores `record`, and tells the members. Returns the conversation's new head.
pub(crate) fn post(
    tx: &mut Transaction<'_, impl View>,
    group: UserId,
    record: &mut Group,
    from: UserId,
    content: Content,
) -> Result<record::Conversation, Fault> {
    let has_content = content.kind == MessageKind::Ordinary;
    let names_group = matches!(content.kind, MessageKind::Created | MessageKind::Renamed);
    let conversation = ConversationId::of_group(group);
    let previous = tx.db.read(&conversation.head())?;
    let head = message::append(tx, conversation, previous, from, content)?;
    if names_group {
        record.naming = Some(head.messages);
    }
    record.recent.push(from, has_content);
    tx.db.put(&key::GroupById { group }, record);
    let message = head.last;
    tx.emit(Event::ConversationChanged {
        users: record.members.clone(),
        peer: group,
        change: match has_content {
            true => ConversationChange::Posted { message, from },
            false => ConversationChange::Edited,
        },
    });
    Ok(head)
}

/// Records that the message `number` has lost its content. Returns the group's record.
pub(crate) fn uncount(
    tx: &mut Transaction<'_, impl View>,
    group: UserId,
    number: u64,
) -> Result<Group, Fault> {
    let mut record = named(&tx.db, group)?;
    let head = tx.db.read(&ConversationId::of_group(group).head())?;
    let later = head.map_or(0, |it| it.messages).saturating_sub(number);
    record.recent.remove_content(later);
    tx.db.put(&key::GroupById { group }, &record);
    Ok(record)
}

/// Replaces the name of a group with a neutral one, if `user` has chosen it. So renaming does not evade a moderator.
pub(crate) fn reset_name(
    tx: &mut Transaction<'_, impl View>,
    group: UserId,
    user: UserId,
) -> Result<(), Fault> {
    let mut record = named(&tx.db, group)?;
    let naming = record.naming_message(&tx.db, group)?;
    // An empty name was purged.
    if naming.is_some_and(|it| it.from == user) && !record.name.is_empty() {
        record.name = NEUTRAL_NAME.to_owned();
        record.naming = None;
        tx.db.put(&key::GroupById { group }, &record);
        tx.emit(Event::ConversationChanged {
            users: record.members,
            peer: group,
            change: ConversationChange::Edited,
        });
    }
    Ok(())
}

fn first_unread(chat: &Chat) -> u64 {
    chat.participation.first.max(chat.participation.read + 1)
}

impl Group {
    /// Returns the message that announced the name of this group, which has the id `id`.
    pub fn naming_message(
        &self,
        view: &impl View,
        id: UserId,
    ) -> Result<Option<record::Message>, Fault> {
        let read = |number| ConversationId::of_group(id).read(view, number);
        self.naming.map(read).transpose()
    }

    /// Forgets which message has announced the name, because a restore has taken the name of `author` without it. No
    /// reader could then hide the name, so it becomes neutral if `author` is hidden from a member.
    pub(crate) fn lose_naming(
        &mut self,
        view: &impl View,
        author: Option<UserId>,
    ) -> Result<(), Fault> {
        self.naming = None;
        let Some(author) = author else {
            return Ok(());
        };
        for &member in &self.members {
            if !ChatReader::new(view, member).sees_in_groups(author)? {
                NEUTRAL_NAME.clone_into(&mut self.name);
            }
        }
        Ok(())
    }

    /// Makes the name neutral if its author is hidden from the reader's user.
    fn shown_by<V: View>(
        mut self,
        reader: &mut ChatReader<'_, V>,
        view: &V,
        id: UserId,
    ) -> Result<Self, Fault> {
        if let Some(naming) = self.naming_message(view, id)?
            && !reader.sees_in_groups(naming.from)?
        {
            NEUTRAL_NAME.clone_into(&mut self.name);
        }
        Ok(self)
    }

    /// Returns the earliest member whose account is active. So neither a departure nor a suspension leaves a group
    /// without an owner.
    fn owner(&self, view: &impl View) -> Result<Option<UserId>, Fault> {
        for &member in &self.members {
            if visibility::standing(view, member)?.state == UserState::Active {
                return Ok(Some(member));
            }
        }
        Ok(None)
    }

    /// Returns the number of the latest recent message that the reader's user sees.
    fn last_seen(
        &self,
        reader: &mut ChatReader<'_, impl View>,
        chat: &Chat,
    ) -> Result<Option<u64>, Fault> {
        for (number, run) in self.recent.since(chat.participation.first, chat.end()) {
            if reader.sees(chat, number, run.from)? {
                return Ok(Some(number));
            }
        }
        Ok(None)
    }

    fn unread_count(
        &self,
        reader: &mut ChatReader<'_, impl View>,
        user: UserId,
        chat: &Chat,
    ) -> Result<u64, Fault> {
        // All unread messages are in the range, so only their senders can hide them.
        let first = first_unread(chat);
        let mut counts = BTreeMap::new();
        for (_, run) in self.recent.since(first, chat.end()) {
            if run.content != 0 && run.from != user {
                *counts.entry(run.from).or_insert(0) += u64::from(run.content.count_ones());
            }
        }
        reader.prefetch(counts.keys().copied())?;
        let mut count = 0;
        for (sender, sent) in counts {
            if reader.sees(chat, first, sender)? {
                count += sent;
            }
        }
        Ok(count.min(UNREAD_MAX))
    }
}
