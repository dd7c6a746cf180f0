//! Compares each reader of messages with the reference. Equality shows that none leaks a message, and none loses one.
use std::cmp::Reverse;

use model::engine::command::Reply;
use model::engine::key;
use model::engine::read::Read as _;
use model::engine::record::Record as _;
use model::error::Rejection;
use model::id::{MessageId, UserId};
use model::social::chat::{self, ChatMessage, ChatReader, Part};
use model::social::conversation::{self, Folder, InboxItem};
use model::social::group::{self, RECENT_MAX, UNREAD_MAX};
use model::social::message::MessageKind;
use model::social::{participation, push, relation};
use model::time::Timestamp;

use super::History;
use super::reference::Message;

/// A push looks at this many of the latest messages between two users.
const PUSH_WINDOW: usize = 8;

/// What an inbox shows of one conversation.
#[derive(Debug, PartialEq)]
struct Row {
    peer: UserId,
    position: MessageId,
    last: Option<ChatMessage>,
    unread_count: u64,
    is_muted: bool,
}

impl From<InboxItem> for Row {
    fn from(item: InboxItem) -> Self {
        let peer = item.peer();
        let position = item.position();
        let (last, unread_count, is_muted) = match item {
            InboxItem::User(it) => (Some(it.last), it.unread_count, it.is_muted),
            InboxItem::Group(it) => (it.last, it.unread_count, it.is_muted),
        };
        Self {
            peer,
            position,
            last,
            unread_count,
            is_muted,
        }
    }
}

impl History {
    /// Checks the readers of one conversation.
    pub(super) fn check_chat(&mut self, user: UserId, peer: UserId) {
        self.check_pages(user, peer);
        self.check_push(user, peer);
        self.check_report(user, peer);
        if peer.is_group() {
            self.check_details(user, peer);
        }
    }

    /// Checks the readers of all conversations of a user.
    pub(super) fn check_lists(&mut self, user: UserId) {
        self.check_inbox(user);
        self.check_events(user);
        self.check_friends(user);
        self.check_names(user);
    }

    fn check_names(&mut self, user: UserId) {
        let view = &self.world.memory;
        for (id, listed) in group::all_of(view, user).unwrap() {
            let expected = self.known.name(user, id);
            assert_eq!(listed.name, expected);
            assert_eq!(group::shown(view, user, id).unwrap(), Some(listed));
            self.cases
                .count("hidden name", expected != self.known.groups[&id].name);
        }
        for item in conversation::inbox(view, user, None, None, 100).unwrap() {
            if let InboxItem::Group(it) = item {
                assert_eq!(it.name, self.known.name(user, it.id));
            }
        }
    }

    /// Returns what `user` sees of a conversation; `None` if it cannot be opened.
    pub(super) fn expected(&self, user: UserId, peer: UserId) -> Option<Vec<ChatMessage>> {
        let visible = self.known.visible(user, peer).into_iter();
        let shown = visible.map(|it| self.known.show(user, it));
        self.known.is_open(user, peer).then(|| shown.collect())
    }

    /// Reads `part` to its end, in pages of `limit` messages.
    pub(super) fn read(
        &self,
        user: UserId,
        peer: UserId,
        mut part: Part,
        limit: usize,
    ) -> Option<Vec<ChatMessage>> {
        let mut reader = ChatReader::new(&self.world.memory, user);
        let chat = reader.open(peer).unwrap()?;
        let mut all = Vec::new();
        loop {
            let page = reader.messages(&chat, part, limit).unwrap();
            assert!(page.len() == limit || (page.len() < limit && page.next.is_none()));
            let next = page.next.map(MessageId);
            let is_backward = matches!(part, Part::Latest | Part::Before(_));
            let at = if is_backward { 0 } else { all.len() };
            all.splice(at..at, page.items);
            part = match next {
                None => return Some(all),
                Some(id) if is_backward => Part::Before(id),
                Some(id) => Part::Since(id),
            };
        }
    }

    fn check_pages(&mut self, user: UserId, peer: UserId) {
        let all = self.known.all(user, peer);
        let chosen = self.rng.choose(&all);
        let id = chosen.map_or(MessageId(0), |it| it.id);
        let time = chosen.map_or(Timestamp(0), |it| it.created);
        let includes_own = self.rng.in_thousand(500);
        let limit = 1 + self.rng.index(all.len() + 1);
        let after = Part::After { time, includes_own };
        let parts = [Part::Latest, Part::Before(id), Part::Since(id), after];
        let part = parts[self.rng.index(parts.len())];
        let is_in_part = |it: &ChatMessage| match part {
            Part::Latest => true,
            Part::Before(_) => it.id < id,
            Part::Since(_) => it.id > id,
            Part::After { .. } => it.created > time && (includes_own || it.from != user),
        };
        let expected = self.expected(user, peer);
        let mut expected = expected.map(|it| Vec::from_iter(it.into_iter().filter(is_in_part)));
        // A cursor does not omit the user's own messages.
        let size = if part == after && !includes_own {
            usize::MAX
        } else {
            limit
        };
        assert_eq!(self.read(user, peer, part, size), expected, "{part:?}");

        for shown in expected.iter().flatten() {
            let stored = self.known.find(user, peer, shown.id).unwrap();
            let hides_quote = shown.reply_to.is_some() && shown.quoted.is_none();
            let hides_reaction = shown.reactions.len() < stored.reactions.len();
            self.cases.count("quote", shown.quoted.is_some());
            self.cases.count("hidden quote", hides_quote);
            self.cases.count("reaction", !shown.reactions.is_empty());
            self.cases.count("hidden reaction", hides_reaction);
            self.cases.count("deleted message", shown.is_deleted());
        }
        for message in all.iter().filter(|_| expected.is_some()) {
            let is_in_range = message.readers.contains(&user);
            let is_hidden = is_in_range && !self.known.sees(user, message);
            self.cases.count("outside the range", !is_in_range);
            self.cases.count("hidden sender", is_hidden);
        }

        if let Some(messages) = &mut expected {
            if matches!(part, Part::Latest | Part::Before(_)) {
                messages.drain(..messages.len().saturating_sub(limit));
            }
            messages.truncate(limit);
        }
        let seen = chat::between(&self.world.memory, user, peer, part, limit).unwrap();
        assert_eq!(seen, expected.filter(|_| !peer.is_group()), "{part:?}");
    }

    pub(super) fn check_details(&self, user: UserId, id: UserId) {
        let seen = group::get(&self.world.memory, user, id).unwrap();
        let seen = seen.map(|it| {
            let users = it.members.iter().map(|it| it.id).collect();
            (it.name, it.owner, users)
        });
        let group = self.known.groups.get(&id);
        let group = group.filter(|it| it.member(user).is_some());
        let expected = group.map(|it| {
            (
                self.known.name(user, id).to_owned(),
                self.known.owner(id),
                it.users(),
            )
        });
        assert_eq!(seen, expected);
    }

    fn row(&self, user: UserId, peer: UserId) -> Option<Row> {
        let known = &self.known;
        let all = known.all(user, peer);
        let member = known.groups.get(&peer).and_then(|it| it.member(user));
        let (window, count_max) = match member {
            Some(_) => (RECENT_MAX, UNREAD_MAX),
            None => (usize::MAX, u64::MAX),
        };
        let runs = latest_runs(&all, window);
        let (early, recent) = all.split_at(all.len() - runs.concat().len());
        let is_readable = |it: &&&Message| it.readers.contains(&user);
        let last = recent.iter().rfind(|it| known.sees(user, it));
        let may_have_more = early.iter().any(|it| is_readable(&it));
        let stays = member.is_some_and(|it| !it.has_cleared || may_have_more);
        if !known.is_listed(user, peer) || (last.is_none() && !stays) {
            return None;
        }
        let position = last.or(all.iter().find(is_readable)).or(all.last());
        let counted = runs.iter().flat_map(|run| run.iter().rev().take(window));
        let unread = counted.filter(|it| known.is_unread(user, it));
        Some(Row {
            peer,
            position: position.unwrap().id,
            last: last.map(|it| known.show(user, it)),
            unread_count: (unread.count() as u64).min(count_max),
            is_muted: known.muted_chats.contains(&(user, peer)),
        })
    }

    fn check_inbox(&mut self, user: UserId) {
        let view = &self.world.memory;
        let peers = self.peers(user);
        let mut rows = Vec::from_iter(peers.iter().filter_map(|it| self.row(user, *it)));
        rows.sort_by_key(|it| Reverse(it.position));
        for row in &rows {
            let is_unread = row.unread_count > 0;
            self.cases
                .count("muted and unread", row.is_muted && is_unread);
            self.cases.count("no preview", row.last.is_none());
            self.cases
                .count("full count", row.unread_count == UNREAD_MAX);
        }
        for peer in peers {
            let is_cleared = rows.iter().all(|it| it.peer != peer);
            let is_member = self.known.is_member(user, peer);
            self.cases.count("cleared group", is_member && is_cleared);
        }

        let total = |is_group: bool| -> u64 {
            let counted = rows.iter().filter(|it| it.peer.is_group() == is_group);
            counted
                .filter(|it| !it.is_muted)
                .map(|it| it.unread_count)
                .sum()
        };
        let in_folders = Folder::ALL.map(|it| conversation::unread_total(view, user, it).unwrap());
        assert_eq!(in_folders.iter().sum::<u64>(), total(false));
        assert_eq!(group::unread_total(view, user).unwrap(), total(true));

        let folder = Folder::ALL.get(self.rng.index(8)).copied();
        let folder_of = |peer| conversation::folder(view, user, peer).unwrap();
        rows.retain(|row| folder.is_none_or(|it| it == folder_of(row.peer)));
        let limit = 1 + self.rng.index(4);
        let mut seen = Vec::new();
        let mut before = None;
        loop {
            let page = conversation::inbox(view, user, folder, before, limit).unwrap();
            assert!(page.len() <= limit && seen.len() <= rows.len());
            before = page.next.map(MessageId);
            seen.extend(page.items.into_iter().map(Row::from));
            if before.is_none() {
                break;
            }
        }
        assert_eq!(seen, rows, "{folder:?} in pages of {limit}");
    }

    fn check_events(&mut self, user: UserId) {
        let known = &self.known;
        let chosen = self.rng.choose(&known.messages);
        let after = chosen.map_or(MessageId(0), |it| it.id);
        let limit = 1 + self.rng.index(12);
        let peers = self.peers(user).into_iter();
        let listed = peers.filter(|it| known.is_listed(user, *it));
        let mut all = Vec::from_iter(listed.flat_map(|it| known.visible(user, it)));
        all.sort_by_key(|it| it.id);
        let later = all.iter().filter(|it| it.id > after).take(limit);
        let expected = later.map(|it| known.show(user, it)).collect();
        let seen = conversation::messages_since(&self.world.memory, user, after, limit);
        assert_eq!(seen.unwrap(), Some(expected));
    }

    fn check_friends(&mut self, user: UserId) {
        let friends = relation::friends(&self.world.memory, user, user, 9).unwrap();
        for friend in friends.unwrap() {
            let peer = friend.profile.id;
            assert!(self.known.is_listed(user, peer));
            let last = self.known.visible(user, peer).pop();
            let is_cleared = last.is_none() && !self.known.all(user, peer).is_empty();
            self.cases.count("cleared friend", is_cleared);
            assert_eq!(friend.message, last.map(|it| self.known.show(user, it)));
        }
    }

    /// The queue's entry for a message yields that message or a later one, and only one that may be pushed.
    fn check_push(&mut self, user: UserId, peer: UserId) {
        let known = &self.known;
        let all = known.all(user, peer);
        let Some(queued) = all.iter().rev().nth(self.rng.index(3)) else {
            return;
        };
        let is_wanted = known.is_open(user, peer)
            && !known.muted_chats.contains(&(user, peer))
            && conversation::folder(&self.world.memory, user, peer) != Ok(Folder::Declined);
        let may_push = |it: &Message| {
            is_wanted
                && known.is_unread(user, it)
                && !known.are_separated(user, it.from)
                && !known.muted_users.contains(&(user, it.from))
        };
        let mut latest: Vec<&&Message> = Vec::new();
        if peer.is_group() {
            let runs = latest_runs(&all, RECENT_MAX).into_iter();
            latest.extend(runs.flat_map(|run| run.iter().rev().take(RECENT_MAX)));
        } else {
            latest.extend(all.iter().rev().take(PUSH_WINDOW));
        }
        let mut unanswered = latest.into_iter().take_while(|it| it.from != user);
        let expected = unanswered.find(|it| it.id >= queued.id && may_push(it));
        let expected = expected.map(|it| (it.from, known.show(user, it)));
        let seen = push::unread_message(&self.world.memory, user, peer, queued.id).unwrap();
        let seen = seen.map(|(sender, message)| (sender.id, message));
        self.cases.count("push", seen.is_some());
        if seen.is_some() || may_push(queued) {
            assert_eq!(seen, expected, "{queued:?}");
        }
    }

    /// Returns whether `message` has given its group its name. A restore may keep a later name without one.
    fn is_naming(&self, message: &Message) -> bool {
        let is_naming =
            |it: &&Message| matches!(it.kind, MessageKind::Created | MessageKind::Renamed);
        let all = self.known.all(message.from, message.to);
        let record = group::named(&self.world.memory, message.to).unwrap();
        all.into_iter()
            .rfind(is_naming)
            .is_some_and(|it| it.id == message.id)
            && record.naming.is_some()
    }

    /// Returns whether `user` was in the group while it had the name of `naming`, or was in it and blocks that author.
    fn knows_name(&self, user: UserId, naming: &Message) -> bool {
        let blocks = self.known.blocks.contains(&(user, naming.from));
        let own = participation::of(&self.world.memory, user, naming.to).unwrap();
        // A restore repeats a departure without its message, so the reference does not have its position.
        let all = self.known.all(user, naming.to);
        let was_member = all
            .iter()
            .take(
                own.last
                    .map_or(usize::MAX, |it| it.try_into().expect("a small number")),
            )
            .any(|it| it.id == naming.id);
        self.known.groups[&naming.to].ever.contains(&user) && (was_member || blocks)
    }

    /// Tries a report, and checks the text that moderators would get.
    fn check_report(&mut self, user: UserId, peer: UserId) {
        let all = self.known.all(user, peer);
        let Some(message) = self.rng.choose(&all).map(|it| Message::clone(it)) else {
            return;
        };
        let group = peer.is_group().then_some(peer);
        let report = crate::chat::report(message.from, message.id, group);
        let command = self.world.command(Some(self.name(user)), report);
        let outcome = model::engine::apply::apply(&self.world.memory, command).unwrap();
        let from = message.from;
        let was_reader = message.earlier_readers.contains(&user);
        let has_received = message.readers.contains(&user) || was_reader;
        let may_report = match message.kind {
            MessageKind::Ordinary => has_received,
            _ => self.is_naming(&message) && (has_received || self.knows_name(user, &message)),
        };
        self.cases.count("report after rejoining", was_reader);
        if from == user || !may_report || self.known.deleted.contains(&from) {
            assert_eq!(outcome.reply, Reply::Rejected(Rejection::MessageNotFound));
            return;
        }
        let Reply::Recorded { id: case } = outcome.reply else {
            panic!("{message:?} cannot be reported: {:?}", outcome.reply);
        };
        let copy = key::Key::encode(&key::CopiedText { user: from, case });
        let copy = String::decode(outcome.changes[&copy].as_ref().unwrap()).unwrap();
        let group = self.known.groups.get(&peer);
        let has_left = group.is_some_and(|it| it.member(user).is_none());
        self.cases.count("report after leaving", has_left);
        if group.is_some_and(|it| it.members.is_empty()) {
            return;
        }
        let kept = key::DeletedMessage {
            user: from,
            message: message.id,
        };
        let is_gone = message.is_deleted && !self.world.memory.has(&kept).unwrap();
        let text = if is_gone { "" } else { &message.text };
        match group.filter(|_| message.kind != MessageKind::Ordinary) {
            Some(group) => assert_eq!(copy, group.name),
            None => assert_eq!(copy, text),
        }
    }
}

/// Returns up to `count` runs of consecutive messages of one sender, latest first.
fn latest_runs<'a, 'm>(all: &'a [&'m Message], count: usize) -> Vec<&'a [&'m Message]> {
    let runs = all.chunk_by(|one, other| one.from == other.from);
    runs.rev().take(count).collect()
}
