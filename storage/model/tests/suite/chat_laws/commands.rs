//! Chooses commands, predicts whether they succeed, and applies them to the reference.
use model::engine::command::{Operation, Reply};
use model::engine::key;
use model::engine::read::Read as _;
use model::id::{MessageId, UserId};
use model::moderation::Subject;
use model::moderation::action::Measure;
use model::privacy::block::{SetBlock, SetMute};
use model::privacy::deletion::ForceDelete;
use model::privacy::purge::{self, Purge};
use model::social::conversation::MarkRead;
use model::social::group::{AddMember, CreateGroup, RemoveMember, RenameGroup};
use model::social::message::{DeleteMessage, Emoji, MessageKind, React, SendMessage};
use model::social::participation::{ClearConversation, MuteConversation};
use model::social::relation::Follow;

use super::History;
use super::reference::{Group, set};
use crate::moderation::decide;

impl History {
    /// Returns a text that is no part of any other.
    pub(super) fn text(&mut self) -> String {
        self.texts += 1;
        format!("<text {}>", self.texts)
    }

    /// Returns an actor and a command about the conversation of `user` with `peer`.
    pub(super) fn choose(&mut self, user: UserId, peer: UserId) -> (UserId, Operation) {
        let text = self.text();
        let others = self.others(user);
        let other = others[self.rng.index(others.len())];
        let all = self.known.all(user, peer);
        let latest = &all[all.len().saturating_sub(8)..];
        let chosen = match self.rng.below(10) {
            0 => self.rng.choose(&self.known.messages),
            1 => self.rng.choose(&all).copied(),
            _ => self.rng.choose(latest).copied(),
        };
        let message = chosen.map_or(MessageId(1), |it| it.id);
        let author = chosen.map_or(user, |it| it.from);
        let to = chosen.map_or(peer, |it| it.to);
        let is_on = self.rng.in_thousand(600);
        let up_to = is_on.then_some(message);
        let emoji = Emoji::ALL.get(self.rng.index(8)).copied();
        let group = peer;
        let owner = self.known.owner(group);
        let owner = owner.filter(|_| self.rng.in_thousand(850)).unwrap_or(user);
        let pending = purge::pending(&self.world.memory).map(|it| it.unwrap().0);
        let pending = Vec::from_iter(pending);
        if let Some(&id) = self.rng.choose(&pending)
            && self.rng.in_thousand(200)
        {
            let limit = [1, 2, 7, 30][self.rng.index(4)];
            return (user, Purge { id, limit }.into());
        }
        let operation = match self.rng.below(100) {
            0..30 => Operation::from(SendMessage {
                reply_to: self.rng.in_thousand(400).then_some(message),
                keeps_unread: self.rng.in_thousand(300),
                ..SendMessage::text(peer, text)
            }),
            30..42 => React {
                peer,
                message,
                emoji,
            }
            .into(),
            42..47 => return (author, DeleteMessage { to, message }.into()),
            47..51 => MarkRead { peer, up_to }.into(),
            51..57 => ClearConversation { peer, up_to }.into(),
            57..61 => MuteConversation { peer, is_on }.into(),
            61..64 => {
                let count = self.rng.index(4);
                let members = (0..count).map(|_| others[self.rng.index(others.len())]);
                CreateGroup {
                    name: text,
                    members: members.collect(),
                }
                .into()
            }
            64..74 => return (owner, AddMember { group, user: other }.into()),
            74..78 => return (owner, RemoveMember { group, user: other }.into()),
            78..82 => RemoveMember { group, user }.into(),
            82..84 => return (owner, RenameGroup { group, name: text }.into()),
            roll @ 84..98 => return self.restriction(roll, user, other, is_on),
            _ if self.known.deleted.len() < 2 => ForceDelete::Account(other).into(),
            _ => SendMessage::text(peer, text).into(),
        };
        (user, operation)
    }

    /// Returns a block, a suspension or a legal hold, or a command that reverses one.
    fn restriction(
        &self,
        roll: u64,
        user: UserId,
        other: UserId,
        is_on: bool,
    ) -> (UserId, Operation) {
        let operation = match roll {
            84..87 => SetBlock {
                user: other,
                is_on: true,
            }
            .into(),
            87..89 => match self.known.blocks.first() {
                Some(&(actor, user)) => return (actor, SetBlock { user, is_on: false }.into()),
                None => SetMute { user: other, is_on }.into(),
            },
            89..92 => Follow { user: other }.into(),
            92..95 => match self.known.suspended.first() {
                Some(&it) if !self.known.deleted.contains(&it) => {
                    decide(Subject::User(it), Measure::Unsuspend)
                }
                _ if self.known.is_active(other) => {
                    decide(Subject::User(other), Measure::Suspend(None))
                }
                _ => Follow { user: other }.into(),
            },
            95..97 => decide(Subject::User(other), Measure::LegalHold),
            _ => decide(Subject::User(other), Measure::ReleaseHold),
        };
        (user, operation)
    }

    /// Runs a command in the model and in the reference. Returns whether it succeeded.
    pub(super) fn run(&mut self, user: UserId, operation: Operation) -> bool {
        if self.known.deleted.contains(&user) {
            return false;
        }
        let expected = self.allows(user, &operation);
        let reply = self.world.run(self.name(user), operation.clone());
        let succeeded = !matches!(reply, Reply::Rejected(_));
        assert!(
            expected.is_none_or(|it| it == succeeded),
            "{user}: {operation:?} gave {reply:?}"
        );
        if succeeded {
            self.record(user, operation, &reply);
        }
        succeeded
    }

    /// Returns whether a command must succeed; `None` unless it is about chat.
    fn allows(&self, user: UserId, operation: &Operation) -> Option<bool> {
        let known = &self.known;
        let seen = |peer, id| {
            let found = known.find(user, peer, id);
            found.filter(|it| known.is_open(user, peer) && known.sees(user, it))
        };
        let follows = |follower, followee| {
            let follow = key::Follows { follower, followee };
            self.world.memory.has(&follow).unwrap()
        };
        let may_add = |it| known.may_send(user, it) && follows(user, it) && follows(it, user);
        let owns = |group| known.owner(group) == Some(user);
        Some(match operation {
            Operation::SendMessage(it) => {
                let may_quote =
                    |id| seen(it.to, id).is_some_and(|it| it.kind == MessageKind::Ordinary);
                known.may_send(user, it.to) && it.reply_to.is_none_or(may_quote)
            }
            Operation::React(it) if it.emoji.is_some() => {
                let has_text = seen(it.peer, it.message).is_some_and(|it| it.has_text());
                known.may_send(user, it.peer) && has_text
            }
            Operation::React(it) => {
                let found = known.find(user, it.peer, it.message);
                let mut reactions = found.iter().flat_map(|it| &it.reactions);
                let has_reacted = reactions.any(|it| it.user == user);
                if has_reacted && found.is_some_and(|it| self.may_be_purged(it)) {
                    return None;
                }
                has_reacted || seen(it.peer, it.message).is_some()
            }
            Operation::DeleteMessage(it) => {
                let found = known.find(user, it.to, it.message);
                found.is_some_and(|it| it.from == user && it.kind == MessageKind::Ordinary)
            }
            Operation::MarkRead(it) => known.is_open(user, it.peer),
            Operation::ClearConversation(it) => known.is_open(user, it.peer),
            Operation::MuteConversation(it) => known.is_open(user, it.peer),
            Operation::CreateGroup(it) => {
                known.is_active(user) && it.members.iter().all(|it| may_add(*it))
            }
            Operation::RenameGroup(it) => owns(it.group),
            Operation::AddMember(it) => {
                owns(it.group) && (known.is_member(it.user, it.group) || may_add(it.user))
            }
            Operation::RemoveMember(it) if it.user == user => known.is_member(user, it.group),
            Operation::RemoveMember(it) => owns(it.group),
            _ => return None,
        })
    }

    fn record(&mut self, user: UserId, operation: Operation, reply: &Reply) {
        let known = &mut self.known;
        match (operation, reply) {
            (Operation::SendMessage(it), &Reply::Sent { message, created }) => {
                if !it.keeps_unread {
                    known.mark_read(user, it.to, None);
                }
                let message = known.append(user, it.to, message, created);
                message.text = it.text;
                message.reply_to = it.reply_to;
            }
            (Operation::React(it), _) => known.message_mut(it.message).react(user, it.emoji),
            (Operation::DeleteMessage(it), _) => {
                // Deleting what a purge has removed leaves no entry in the journal.
                let found = known.find(user, it.to, it.message).unwrap().clone();
                let is_kept = self.world.memory.has(&key::DeletedMessage {
                    user,
                    message: it.message,
                });
                if !self.may_be_purged(&found) || is_kept.unwrap() {
                    self.known.message_mut(it.message).delete();
                }
            }
            (Operation::MarkRead(it), _) => known.mark_read(user, it.peer, it.up_to),
            (Operation::ClearConversation(it), _) => known.clear(user, it.peer, it.up_to),
            (Operation::MuteConversation(it), _) => {
                set(&mut known.muted_chats, (user, it.peer), it.is_on);
            }
            (Operation::CreateGroup(it), &Reply::Recorded { id }) => {
                let group = UserId(id);
                let record = Group {
                    name: it.name,
                    ..Group::default()
                };
                assert!(known.groups.insert(group, record).is_none());
                for member in [user].into_iter().chain(it.members) {
                    self.join(member, group);
                }
                self.announce(user, group, MessageKind::Created);
            }
            (Operation::RenameGroup(it), _) => {
                known.groups.get_mut(&it.group).unwrap().name = it.name;
                self.announce(user, it.group, MessageKind::Renamed);
            }
            (Operation::AddMember(it), _) if !known.is_member(it.user, it.group) => {
                let has_left = known.groups[&it.group].ever.contains(&it.user);
                self.cases.count("rejoining", has_left);
                self.join(it.user, it.group);
                self.announce(it.user, it.group, MessageKind::Joined);
            }
            (Operation::RemoveMember(it), _) if known.is_member(it.user, it.group) => {
                let kind = match it.user == user {
                    true => MessageKind::Left,
                    false => MessageKind::Removed,
                };
                self.depart(it.user, it.group, kind);
            }
            (other, _) => self.record_restriction(user, &other),
        }
    }

    fn record_restriction(&mut self, user: UserId, operation: &Operation) {
        let known = &mut self.known;
        match operation {
            Operation::SetBlock(it) => {
                set(&mut known.blocks, (user, it.user), it.is_on);
                let pairs = [[user, it.user], [it.user, user]].map(Vec::from);
                let is_left = |id: &UserId| it.is_on && pairs.contains(&known.groups[id].users());
                for group in Vec::from_iter(known.groups.keys().copied().filter(is_left)) {
                    self.cases.count("departure by a block", true);
                    self.depart(user, group, MessageKind::Left);
                }
            }
            Operation::SetMute(it) => set(&mut known.muted_users, (user, it.user), it.is_on),
            Operation::ForceDelete(ForceDelete::Account(it)) => known.delete_account(*it),
            Operation::Decide(it) => {
                if let Some(Subject::User(target)) = it.subject
                    && matches!(it.measure, Measure::Suspend(_) | Measure::Unsuspend)
                {
                    let is_on = it.measure != Measure::Unsuspend;
                    set(&mut known.suspended, target, is_on);
                }
            }
            Operation::Purge(it) => {
                let is_group = it.id.owner.is_group();
                self.cases.count("step of a group's purge", is_group);
            }
            _ => {}
        }
    }

    fn join(&mut self, user: UserId, group: UserId) {
        if !self.known.is_member(user, group) {
            self.known.join(user, group, self.head(group).last);
        }
    }

    fn depart(&mut self, user: UserId, id: UserId, kind: MessageKind) {
        let group = self.known.groups.get_mut(&id).unwrap();
        group.members.retain(|it| it.user != user);
        group.departed.insert(user);
        self.announce(user, id, kind);
    }

    fn announce(&mut self, user: UserId, group: UserId, kind: MessageKind) {
        if matches!(kind, MessageKind::Created | MessageKind::Renamed) {
            self.known.groups.get_mut(&group).unwrap().named_by = Some(user);
        }
        let head = self.head(group);
        self.known
            .append(user, group, head.last, head.last_created)
            .kind = kind;
    }

    /// No reply has the id and the time of a message that announces a change.
    fn head(&self, group: UserId) -> model::engine::record::Conversation {
        let head = key::ConversationOf {
            low: group,
            high: group,
        };
        self.world.memory.read(&head).unwrap().unwrap()
    }
}
