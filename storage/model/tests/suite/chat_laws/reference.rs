//! A naive chat. It has no numbers, ranges, marks or counts: each message lists who may read it, and who has not yet.
use std::collections::{BTreeMap, BTreeSet};

use model::id::{MessageId, UserId};
use model::social::chat::ChatMessage;
use model::social::message::{Emoji, MessageKind, Reaction};
use model::time::Timestamp;

pub(super) const NEUTRAL_NAME: &str = "Group";

/// A user, and another user or a group.
type Edge = (UserId, UserId);

#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) id: MessageId,
    pub(super) created: Timestamp,
    pub(super) from: UserId,
    pub(super) to: UserId,
    pub(super) kind: MessageKind,
    /// Unique in the history. It stays here after a deletion.
    pub(super) text: String,
    pub(super) is_deleted: bool,
    pub(super) reply_to: Option<MessageId>,
    pub(super) reactions: Vec<Reaction>,
    pub(super) readers: BTreeSet<UserId>,
    pub(super) unread: BTreeSet<UserId>,
    /// Those who could read it until they joined the group again. They can still report it.
    pub(super) earlier_readers: BTreeSet<UserId>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Member {
    pub(super) user: UserId,
    /// The message that announced this membership.
    pub(super) since: MessageId,
    pub(super) has_cleared: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Group {
    pub(super) name: String,
    /// `None` if a restore has kept the name without its message.
    pub(super) named_by: Option<UserId>,
    pub(super) members: Vec<Member>,
    /// Everybody who is or was a member.
    pub(super) ever: BTreeSet<UserId>,
    /// Those who left or were removed, and have not joined again.
    pub(super) departed: BTreeSet<UserId>,
    /// How often each user has joined.
    pub(super) joins: BTreeMap<UserId, u64>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Reference {
    /// Oldest first.
    pub(super) messages: Vec<Message>,
    pub(super) groups: BTreeMap<UserId, Group>,
    pub(super) blocks: BTreeSet<Edge>,
    pub(super) muted_users: BTreeSet<Edge>,
    pub(super) muted_chats: BTreeSet<Edge>,
    pub(super) suspended: BTreeSet<UserId>,
    pub(super) deleted: BTreeSet<UserId>,
}

pub(super) fn set<T: Ord>(all: &mut BTreeSet<T>, element: T, is_on: bool) {
    if is_on {
        all.insert(element);
    } else {
        all.remove(&element);
    }
}

impl Message {
    pub(super) fn has_text(&self) -> bool {
        self.kind == MessageKind::Ordinary && !self.is_deleted
    }

    fn is_in(&self, user: UserId, peer: UserId) -> bool {
        if peer.is_group() {
            return self.to == peer;
        }
        [(user, peer), (peer, user)].contains(&(self.from, self.to))
    }

    pub(super) fn delete(&mut self) {
        self.is_deleted = true;
        self.reply_to = None;
        self.reactions.clear();
    }

    pub(super) fn react(&mut self, user: UserId, emoji: Option<Emoji>) {
        let new = emoji.map(|emoji| Reaction { user, emoji });
        if new.is_none_or(|it| !self.reactions.contains(&it)) {
            self.reactions.retain(|it| it.user != user);
            self.reactions.extend(new);
        }
    }

    fn plain(&self) -> ChatMessage {
        let text = self.has_text().then(|| self.text.clone());
        ChatMessage {
            id: self.id,
            from: self.from,
            to: self.to,
            text: text.unwrap_or_default(),
            created: self.created,
            video: None,
            kind: self.kind,
            reply_to: None,
            quoted: None,
            reactions: Vec::new(),
        }
    }
}

impl Group {
    pub(super) fn users(&self) -> Vec<UserId> {
        self.members.iter().map(|it| it.user).collect()
    }

    pub(super) fn member(&self, user: UserId) -> Option<&Member> {
        self.members.iter().find(|it| it.user == user)
    }
}

impl Reference {
    pub(super) fn is_active(&self, user: UserId) -> bool {
        !self.suspended.contains(&user) && !self.deleted.contains(&user)
    }

    pub(super) fn are_separated(&self, one: UserId, other: UserId) -> bool {
        self.blocks.contains(&(one, other)) || self.blocks.contains(&(other, one))
    }

    pub(super) fn is_member(&self, user: UserId, group: UserId) -> bool {
        let group = self.groups.get(&group);
        group.is_some_and(|it| it.member(user).is_some())
    }

    pub(super) fn owner(&self, group: UserId) -> Option<UserId> {
        let users = self.groups.get(&group)?.users();
        users.into_iter().find(|it| self.is_active(*it))
    }

    /// Returns whether `user` can open the conversation. A block cannot take away what a user has received.
    pub(super) fn is_open(&self, user: UserId, peer: UserId) -> bool {
        if peer.is_group() {
            return self.is_member(user, peer);
        }
        let is_blocked = self.blocks.contains(&(peer, user));
        self.is_active(peer) && (!is_blocked || !self.all(user, peer).is_empty())
    }

    /// Returns whether the inbox, the totals and the events include the conversation.
    pub(super) fn is_listed(&self, user: UserId, peer: UserId) -> bool {
        self.is_open(user, peer) && !self.blocks.contains(&(user, peer))
    }

    pub(super) fn may_send(&self, user: UserId, peer: UserId) -> bool {
        self.is_active(user) && self.is_open(user, peer) && !self.are_separated(user, peer)
    }

    pub(super) fn all(&self, user: UserId, peer: UserId) -> Vec<&Message> {
        let all = self.messages.iter();
        all.filter(|it| it.is_in(user, peer)).collect()
    }

    pub(super) fn find(&self, user: UserId, peer: UserId, id: MessageId) -> Option<&Message> {
        let mut all = self.messages.iter();
        all.find(|it| it.id == id && it.is_in(user, peer))
    }

    pub(super) fn message_mut(&mut self, id: MessageId) -> &mut Message {
        self.messages.iter_mut().find(|it| it.id == id).unwrap()
    }

    /// Returns whether `user`, who has opened its conversation, sees `message`.
    pub(super) fn sees(&self, user: UserId, message: &Message) -> bool {
        message.readers.contains(&user) && self.sees_author(user, message, message.from)
    }

    fn sees_author(&self, user: UserId, message: &Message, author: UserId) -> bool {
        !message.to.is_group() || self.sees_in_groups(user, author)
    }

    fn sees_in_groups(&self, user: UserId, author: UserId) -> bool {
        author == user || (self.is_active(author) && !self.are_separated(user, author))
    }

    /// Returns the name of a group as its member `user` sees it.
    pub(super) fn name(&self, user: UserId, group: UserId) -> &str {
        let group = &self.groups[&group];
        match group
            .named_by
            .is_none_or(|it| self.sees_in_groups(user, it))
        {
            true => &group.name,
            false => NEUTRAL_NAME,
        }
    }

    pub(super) fn visible(&self, user: UserId, peer: UserId) -> Vec<&Message> {
        let mut all = self.all(user, peer);
        all.retain(|it| self.sees(user, it));
        all
    }

    pub(super) fn is_unread(&self, user: UserId, message: &Message) -> bool {
        message.has_text() && message.unread.contains(&user) && self.sees(user, message)
    }

    /// Returns a message that `user` sees, as every reader must give it.
    pub(super) fn show(&self, user: UserId, message: &Message) -> ChatMessage {
        let original = message.reply_to.map(|id| {
            let mut all = self.messages.iter();
            all.find(|it| it.id == id).unwrap()
        });
        let quoted = original.filter(|it| it.has_text() && self.sees(user, it));
        let mut reactions = message.reactions.clone();
        reactions.retain(|it| self.sees_author(user, message, it.user));
        ChatMessage {
            reply_to: message.reply_to,
            quoted: quoted.map(|it| Box::new(it.plain())),
            reactions,
            ..message.plain()
        }
    }

    /// Appends an ordinary message without a text, for those who are in the conversation now.
    pub(super) fn append(
        &mut self,
        from: UserId,
        to: UserId,
        id: MessageId,
        created: Timestamp,
    ) -> &mut Message {
        let readers = self.groups.get(&to).map_or(vec![from, to], Group::users);
        let unread = readers.iter().copied().filter(|it| *it != from).collect();
        self.messages.push(Message {
            id,
            created,
            from,
            to,
            kind: MessageKind::Ordinary,
            text: String::new(),
            is_deleted: false,
            reply_to: None,
            reactions: Vec::new(),
            readers: readers.into_iter().collect(),
            unread,
            earlier_readers: BTreeSet::new(),
        });
        self.messages.last_mut().unwrap()
    }

    fn up_to(
        &mut self,
        user: UserId,
        peer: UserId,
        last: Option<MessageId>,
    ) -> impl Iterator<Item = &mut Message> {
        let all = self.messages.iter_mut();
        all.filter(move |it| it.is_in(user, peer) && last.is_none_or(|last| it.id <= last))
    }

    pub(super) fn mark_read(&mut self, user: UserId, peer: UserId, last: Option<MessageId>) {
        for message in self.up_to(user, peer, last) {
            message.unread.remove(&user);
        }
    }

    pub(super) fn clear(&mut self, user: UserId, peer: UserId, last: Option<MessageId>) {
        let mut has_cleared = false;
        for message in self.up_to(user, peer, last) {
            has_cleared |= message.readers.remove(&user);
        }
        let group = self.groups.get_mut(&peer);
        let members = group.into_iter().flat_map(|it| &mut it.members);
        for member in members.filter(|it| it.user == user) {
            member.has_cleared |= has_cleared;
        }
    }

    pub(super) fn join(&mut self, user: UserId, id: UserId, since: MessageId) {
        for message in self.up_to(user, id, None) {
            if message.readers.remove(&user) {
                message.earlier_readers.insert(user);
            }
        }
        let group = self.groups.get_mut(&id).unwrap();
        group.members.push(Member {
            user,
            since,
            has_cleared: false,
        });
        group.ever.insert(user);
        *group.joins.entry(user).or_default() += 1;
        group.departed.remove(&user);
    }

    pub(super) fn delete_account(&mut self, user: UserId) {
        self.deleted.insert(user);
        for group in self.groups.values_mut() {
            group.members.retain(|it| it.user != user);
        }
    }

    /// Turns a backup into the result of its restore. An account whose deletion is undone returns with its own choices
    /// of that time, but not to a group from which it had departed.
    pub(super) fn restore(&mut self, latest: &Self, undoes_deletions: bool) {
        let lives = |user: &UserId| !latest.deleted.contains(user);
        let both_live = |edge: &&Edge| lives(&edge.0) && lives(&edge.1);
        self.suspended.clone_from(&latest.suspended);
        self.blocks.extend(latest.blocks.iter().filter(both_live));
        self.muted_users
            .extend(latest.muted_users.iter().filter(both_live));
        for &(user, peer) in latest.muted_chats.iter().filter(|it| lives(&it.0)) {
            let group = self.groups.get(&peer);
            if !peer.is_group() || group.is_some_and(|it| it.ever.contains(&user)) {
                self.muted_chats.insert((user, peer));
            }
        }
        for message in &mut self.messages {
            let Some(old) = self.groups.get(&message.to) else {
                continue;
            };
            let new = &latest.groups[&message.to];
            let has_rejoined = |user: &&UserId| old.joins.get(user) != new.joins.get(user);
            let rejoined = message.readers.iter().filter(has_rejoined);
            message
                .earlier_readers
                .extend(rejoined.copied().filter(lives));
        }
        for (index, new) in latest.messages[..self.messages.len()].iter().enumerate() {
            let old = &mut self.messages[index];
            if new.is_deleted && !undoes_deletions {
                old.delete();
            }
            let lost = old.readers.difference(&new.readers).copied();
            for user in Vec::from_iter(lost.filter(lives)) {
                let peer = if new.to == user { new.from } else { new.to };
                self.clear(user, peer, Some(new.id));
            }
        }
        for (id, group) in &mut self.groups {
            group.restore(&latest.groups[id]);
        }
        if !undoes_deletions {
            for &user in &latest.deleted {
                self.delete_account(user);
            }
        }
        for id in Vec::from_iter(self.groups.keys().copied()) {
            self.restore_name(id, &latest.groups[&id]);
        }
    }

    /// Keeps only the reactions that `latest` has too, with their latest emoji. `intact` are its messages that are
    /// neither deleted nor purged; the others have lost their reactions for that reason.
    pub(super) fn withdraw_reactions(&mut self, latest: &Self, intact: &[MessageId]) {
        let pairs = self.messages.iter_mut().zip(&latest.messages);
        for (old, new) in pairs.filter(|(old, _)| intact.contains(&old.id)) {
            let kept = old.reactions.iter().filter_map(|reaction| {
                if latest.deleted.contains(&reaction.user) {
                    return Some(reaction);
                }
                new.reactions.iter().find(|it| it.user == reaction.user)
            });
            old.reactions = kept.copied().collect();
        }
    }

    fn restore_name(&mut self, id: UserId, latest: &Group) {
        let group = &self.groups[&id];
        if group.name == latest.name {
            return;
        }
        let is_seen = |user| {
            latest
                .named_by
                .is_none_or(|it| self.sees_in_groups(user, it))
        };
        let name = match group.users().into_iter().all(is_seen) {
            true => &latest.name,
            false => NEUTRAL_NAME,
        };
        let group = self.groups.get_mut(&id).unwrap();
        name.clone_into(&mut group.name);
        group.named_by = None;
    }
}

impl Group {
    fn restore(&mut self, latest: &Self) {
        for user in self.users() {
            if latest.departed.contains(&user) {
                self.members.retain(|it| it.user != user);
                self.departed.insert(user);
            }
        }
        let old = self.clone();
        let mut in_order = latest.members.iter().filter_map(|new| {
            let old = old.member(new.user)?;
            let has_cleared = old.has_cleared && old.since == new.since;
            Some(Member {
                has_cleared,
                ..*old
            })
        });
        for place in &mut self.members {
            if latest.member(place.user).is_some() {
                *place = in_order.next().unwrap();
            }
        }
    }
}
