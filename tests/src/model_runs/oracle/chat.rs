//! The oracle's rules for groups, replies, reactions, and muted and cleared conversations. It predicts replies; the
//! model's `suite/chat_laws.rs` checks what each reader shows.
use model::account::quota::Daily;
use model::engine::command::{Operation, Reply};
use model::engine::slot;
use model::error::Rejection;
use model::id::{MessageId, UserId};
use model::privacy::purge::{Part, PurgeId};
use model::privacy::visibility::UserState;
use model::social::group::{AddMember, CreateGroup, RemoveMember};
use model::time::Timestamp;

use super::{Expected, Message, Oracle, numbered, set};

/// A tenth of the default erasure deadline.
const EMPTY_MS: u64 = 3 * 24 * 60 * 60 * 1000;

#[derive(Debug, Default)]
pub(in super::super) struct Group {
    name: String,
    /// The message that has announced the name.
    naming: Option<MessageId>,
    /// Those who have left at some time, and whether the group already had this name.
    former: Vec<(UserId, bool)>,
    /// Until its purge is queued.
    empty_since: Option<u64>,
    pub(in super::super) members: Vec<UserId>,
}

impl Oracle {
    /// Returns `None` for other operations.
    pub(super) fn act_on_chat(
        &mut self,
        operation: &Operation,
        actor: &Result<UserId, Rejection>,
        stamp: Timestamp,
    ) -> Option<Expected> {
        let actor = actor.clone();
        Some(match operation {
            Operation::MuteConversation(it) => actor.and_then(|me| {
                self.check_chat(me, it.peer)?;
                set(&mut self.muted_chats, (me, it.peer), it.is_on);
                Ok(Reply::Done)
            }),
            Operation::ClearConversation(it) => actor.and_then(|me| {
                self.check_chat(me, it.peer)?;
                self.clear(me, it.peer, it.up_to);
                Ok(Reply::Done)
            }),
            // The generator only sets reactions.
            Operation::React(it) => actor.and_then(|me| {
                self.check_sender(me, it.peer)?;
                let mut seen = self.seen(me, it.peer).into_iter();
                let is_found = seen.any(|seen| seen.id == it.message && seen.has_content);
                is_found
                    .then_some(Reply::Done)
                    .ok_or(Rejection::MessageNotFound)
            }),
            Operation::CreateGroup(it) => actor.and_then(|me| self.create_group(me, it, stamp)),
            Operation::RenameGroup(it) => actor.and_then(|me| {
                let old = std::mem::replace(&mut self.owned(me, it.group)?.name, it.name.clone());
                if old != it.name || (self.level >= 15 && self.hides_name(me, it.group)) {
                    self.announce_name(me, it.group, stamp);
                }
                Ok(Reply::Done)
            }),
            Operation::AddMember(it) => actor.and_then(|me| self.add_member(me, it, stamp)),
            Operation::RemoveMember(it) => actor.and_then(|me| self.remove_member(me, it, stamp)),
            _ => return None,
        })
    }

    pub(in super::super) fn is_member(&self, user: UserId, group: UserId) -> bool {
        let group = self.groups.get(&group);
        group.is_some_and(|it| it.members.contains(&user))
    }

    pub(super) fn check_chat(&self, me: UserId, peer: UserId) -> Result<(), Rejection> {
        let has_talked = !self.between(me, peer).is_empty() && self.finds(None, peer);
        let is_open = match peer.is_group() {
            true => self.is_member(me, peer),
            false => has_talked || self.finds(Some(me), peer),
        };
        is_open.then_some(()).ok_or(Rejection::UserNotFound)
    }

    /// Returns the messages that `me` sees in the conversation with a user or a group, if it is open.
    pub(in super::super) fn seen(&self, me: UserId, peer: UserId) -> Vec<&Message> {
        let mut all = self.between(me, peer);
        all.retain(|it| it.readers.contains(&me));
        all.retain(|it| !peer.is_group() || self.reach(me, it.from).is_ok());
        all
    }

    /// Checks that `me` may report the message `id` of `from`.
    pub(super) fn check_received(
        &self,
        me: Option<UserId>,
        from: UserId,
        id: MessageId,
        group: Option<UserId>,
    ) -> Result<UserId, Rejection> {
        let me = me.filter(|it| *it != from && self.standing(from).state != UserState::Deleted);
        let is_received = me.is_some_and(|me| {
            let mut all = self.between(me, group.unwrap_or(from)).into_iter();
            let record = group.and_then(|it| self.groups.get(&it));
            let is_naming = record.is_some_and(|it| it.naming == Some(id));
            let blocks = self.relations.blocks.contains(&(me, from));
            let mut former = record.iter().flat_map(|it| &it.former);
            let knows_name = record.is_some_and(|it| it.members.contains(&me))
                || (self.level >= 15 && former.any(|it| it.0 == me && (it.1 || blocks)));
            let may_report = |it: &Message| {
                let has_received = it.readers.contains(&me) || it.earlier_readers.contains(&me);
                (has_received && (it.is_ordinary || is_naming)) || (is_naming && knows_name)
            };
            all.any(|it| it.id == id && it.from == from && may_report(it))
        });
        is_received
            .then_some(from)
            .ok_or(Rejection::MessageNotFound)
    }

    /// Appends a message for those who are in the conversation now.
    pub(super) fn append_message(
        &mut self,
        from: UserId,
        to: UserId,
        stamp: Timestamp,
    ) -> &mut Message {
        let first = if to.is_group() { to } else { from };
        let id = MessageId(numbered(self.messages.len() + 1, slot::of_pair(first, to)));
        let last = self.between(from, to).last().map(|last| last.created.0 + 1);
        let group = self.groups.get(&to);
        self.messages.push(Message {
            id,
            from,
            to,
            text: String::new(),
            created: Timestamp(stamp.0.max(last.unwrap_or(0))),
            is_unread: true,
            is_ordinary: true,
            has_content: true,
            readers: group.map_or(vec![from, to], |it| it.members.clone()),
            earlier_readers: Vec::new(),
        });
        self.messages.last_mut().expect("it was just added")
    }

    /// Removes `user` from one group, or from all.
    pub(super) fn leave(&mut self, user: UserId, only: Option<UserId>) {
        let now = self.site.now;
        for (&id, group) in &mut self.groups {
            if only.is_none_or(|it| it == id) && group.members.contains(&user) {
                set(&mut group.members, user, false);
                group.former.push((user, true));
                group.empty_since = group.members.is_empty().then_some(now);
            }
        }
    }

    /// Applies a block by `me` to the groups.
    pub(super) fn leave_pairs(&mut self, me: UserId, other: UserId, stamp: Timestamp) {
        for id in Vec::from_iter(self.groups.keys().copied()) {
            let members = &self.groups[&id].members;
            if self.level >= 15 && (*members == [me, other] || *members == [other, me]) {
                self.leave(me, Some(id));
                self.announce(me, id, stamp);
            }
        }
    }

    pub(super) fn queue_empty_groups(&mut self, now: u64) {
        for (&id, group) in &mut self.groups {
            if group
                .empty_since
                .take_if(|since| *since + EMPTY_MS < now)
                .is_some()
            {
                self.purges.insert(PurgeId::of_user(Part::Group, id));
            }
        }
    }

    fn announce_name(&mut self, from: UserId, id: UserId, stamp: Timestamp) {
        self.announce(from, id, stamp);
        let naming = self.messages.last().map(|it| it.id);
        let group = self.groups.get_mut(&id).expect("it has a message");
        group.naming = naming;
        group.former.iter_mut().for_each(|it| it.1 = false);
    }

    fn hides_name(&self, me: UserId, id: UserId) -> bool {
        let naming = self.groups[&id].naming;
        let mut messages = self.messages.iter();
        messages.any(|it| Some(it.id) == naming && self.reach(me, it.from).is_err())
    }

    fn announce(&mut self, from: UserId, group: UserId, stamp: Timestamp) {
        let message = self.append_message(from, group, stamp);
        message.is_ordinary = false;
        message.has_content = false;
    }

    fn clear(&mut self, me: UserId, peer: UserId, up_to: Option<MessageId>) {
        let ids = Vec::from_iter(self.between(me, peer).iter().map(|it| it.id));
        for message in self.messages.iter_mut().filter(|it| ids.contains(&it.id)) {
            if up_to.is_none_or(|last| message.id <= last) {
                set(&mut message.readers, me, false);
                message.is_unread &= message.to != me;
            }
        }
    }

    fn owned(&mut self, me: UserId, id: UserId) -> Result<&mut Group, Rejection> {
        self.active(me)?;
        if !self.is_member(me, id) {
            return Err(Rejection::GroupNotFound);
        }
        let mut members = self.groups[&id].members.iter();
        let is_owner = members.find(|it| self.active(**it).is_ok()) == Some(&me);
        let group = self.groups.get_mut(&id).filter(|_| is_owner);
        group.ok_or(Rejection::NotTheOwner)
    }

    fn check_new_member(&self, me: UserId, user: UserId) -> Result<(), Rejection> {
        self.reach(me, user)?;
        if !self.are_friends(me, user) {
            return Err(Rejection::FriendsOnly);
        }
        let is_accepted = self.accepts(user, me);
        is_accepted
            .then_some(())
            .ok_or(Rejection::MessagesRestricted)
    }

    fn create_group(&mut self, me: UserId, it: &CreateGroup, stamp: Timestamp) -> Expected {
        let mut members = vec![self.active(me)?];
        for &user in it.members.iter().filter(|it| **it != me) {
            self.check_new_member(me, user)?;
            set(&mut members, user, true);
        }
        self.spend(me, Daily::Conversations, None)?;
        let id = UserId::FIRST_GROUP.0 + ((self.sequence + 1) << 10 | slot::of_id(me.0));
        let name = it.name.clone();
        self.groups.insert(
            UserId(id),
            Group {
                name,
                members,
                ..Group::default()
            },
        );
        self.announce_name(me, UserId(id), stamp);
        Ok(Reply::Recorded { id })
    }

    fn add_member(&mut self, me: UserId, it: &AddMember, stamp: Timestamp) -> Expected {
        if !self.owned(me, it.group)?.members.contains(&it.user) {
            self.check_new_member(me, it.user)?;
            for message in &mut self.messages {
                if message.to == it.group && message.readers.contains(&it.user) {
                    set(&mut message.readers, it.user, false);
                    message.earlier_readers.push(it.user);
                }
            }
            self.owned(me, it.group)?.members.push(it.user);
            self.announce(it.user, it.group, stamp);
        }
        Ok(Reply::Done)
    }

    fn remove_member(&mut self, me: UserId, it: &RemoveMember, stamp: Timestamp) -> Expected {
        if it.user != me {
            self.owned(me, it.group)?;
        } else if !self.is_member(me, it.group) {
            return Err(Rejection::GroupNotFound);
        }
        if self.is_member(it.user, it.group) {
            self.leave(it.user, Some(it.group));
            self.announce(it.user, it.group, stamp);
        }
        Ok(Reply::Done)
    }
}
