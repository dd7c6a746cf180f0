//! In random histories, every reader gives a user exactly the messages in that user's range, without hidden or deleted
//! texts. Restores widen nothing, and purges leave nothing.
mod commands;
mod readers;
mod reference;

use std::collections::BTreeMap;

use harness::rng::Rng;
use model::account::login::Proof;
use model::account::user::Login;
use model::engine::command::{Operation, Reply};
use model::engine::key;
use model::engine::level;
use model::engine::read::Read as _;
use model::engine::sweep::Sweep;
use model::id::{MessageId, UserId};
use model::moderation::Subject;
use model::moderation::action::Measure;
use model::privacy::purge::{self, Purge};
use model::social::chat::Part;
use model::social::group::{CreateGroup, RECENT_MAX};
use model::social::message::SendMessage;
use model::social::relation::Follow;

use self::reference::{Message, NEUTRAL_NAME, Reference};
use crate::moderation::decide;
use crate::world::{World, token};

const NAMES: [&str; 4] = ["alice", "bob", "carol", "dora"];
const STEPS: usize = 90;
/// One history in this many has a run of more than [`RECENT_MAX`] messages.
const LONG_EVERY: u64 = 6;
/// Longer than the copy of a deleted message or an empty group is kept, and much shorter than a session.
const COPY_MS: u64 = 4 * 24 * 60 * 60 * 1000;

/// How often each interesting case has occurred.
#[derive(Debug, Default)]
struct Cases(BTreeMap<&'static str, u64>);

struct History {
    rng: Rng,
    world: World,
    users: [UserId; NAMES.len()],
    known: Reference,
    backup: Option<Reference>,
    texts: u64,
    cases: Cases,
}

/// Names the history in which a check fails.
struct Seed(u64);

impl Drop for Seed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("this is history {}", self.0);
        }
    }
}

impl Cases {
    fn count(&mut self, case: &'static str, has_occurred: bool) {
        *self.0.entry(case).or_default() += u64::from(has_occurred);
    }
}

impl History {
    /// Begins with friends, and a group of three of them.
    fn new(seed: u64, cases: Cases) -> Self {
        let mut world = World::at(1_000);
        world.run("", level::raise(level::LATEST));
        let users = NAMES.map(|name| world.register(name));
        let mut history = Self {
            rng: Rng::new(seed),
            world,
            users,
            known: Reference::default(),
            backup: None,
            texts: 0,
            cases,
        };
        for actor in users {
            for user in history.others(actor) {
                history.run(actor, Follow { user }.into());
            }
        }
        let name = history.text();
        let members = users[1..3].to_vec();
        history.run(users[0], CreateGroup { name, members }.into());
        history
    }

    fn play(mut self, is_long: bool) -> Cases {
        let long_step = is_long.then(|| self.rng.index(STEPS / 2));
        for step in 0..STEPS {
            if long_step == Some(step) {
                self.send_many();
            }
            match self.rng.below(100) {
                0..8 if self.backup.is_none() => {
                    self.world.back_up();
                    self.backup = Some(self.known.clone());
                }
                0..3 => self.restore(),
                3..6 => self.sweep(),
                _ => self.step(),
            }
        }
        self.restore();
        self.sweep();
        self.finish_purges();
        self.check_everything();
        assert_eq!(self.world.recount().differences, []);
        self.cases
    }

    fn step(&mut self) {
        let living = self.living();
        let user = living[self.rng.index(living.len())];
        let mut peers = self.peers(user);
        match self.rng.below(10) {
            0 => {}
            1..4 => peers.truncate(2),
            _ if peers.iter().any(|it| self.known.is_member(user, *it)) => {
                peers.retain(|it| self.known.is_member(user, *it));
            }
            _ => {}
        }
        let peer = peers[self.rng.index(peers.len())];
        let (actor, operation) = self.choose(user, peer);
        if !self.run(actor, operation) {
            return;
        }
        let living = self.living();
        let reader = living[self.rng.index(living.len())];
        self.check_chat(reader, if reader == peer { user } else { peer });
        if self.rng.in_thousand(400) {
            self.check_lists(reader);
        }
    }

    /// Queues the purges of empty groups, if there are any. That takes days.
    fn sweep(&mut self) {
        let mut empty = self.world.memory.list::<key::EmptyGroup>((), None);
        let has_empty = empty.next().is_some();
        drop(empty);
        if has_empty {
            self.world.now += COPY_MS;
            self.world.run("", Sweep { limit: 0 }.into());
        }
    }

    /// One member, or all in turn, send more messages than the group's record remembers.
    fn send_many(&mut self) {
        let mut groups = self.known.groups.keys();
        let owned = groups.find_map(|it| Some((self.known.owner(*it)?, *it)));
        let Some((owner, group)) = owned else {
            return;
        };
        let mut senders = self.known.groups[&group].users();
        senders.retain(|it| self.known.is_active(*it));
        if self.rng.in_thousand(500) {
            senders = vec![owner];
        }
        for index in 0..RECENT_MAX + self.rng.index(4) {
            let text = self.text();
            let sender = senders[index % senders.len()];
            assert!(self.run(sender, SendMessage::text(group, text).into()));
        }
        self.cases.count("long run", true);
        for user in self.living() {
            self.check_lists(user);
        }
    }

    fn restore(&mut self) {
        let Some(mut restored) = self.backup.take() else {
            return;
        };
        let undoes_deletions = self.rng.in_thousand(400);
        let before = self.everything();
        let stored = self.world.memory.list::<key::MessageIn>((), None);
        let stored = stored.map(|it| it.unwrap().1);
        let intact = Vec::from_iter(stored.filter(|it| it.has_content()).map(|it| it.id));
        self.world.restore_with(undoes_deletions);
        let old = restored.clone();
        restored.withdraw_reactions(&self.known, &intact);
        restored.restore(&self.known, undoes_deletions);
        let latest = std::mem::replace(&mut self.known, restored);
        self.count_restore(&old, &latest);
        for (id, group) in &mut self.known.groups {
            // A purge may have blanked the latest name.
            let stored = self.world.memory.read(&key::GroupById { group: *id });
            let name = stored.unwrap().unwrap().name;
            if latest.groups[id].members.is_empty() && name == old.groups[id].name {
                group.name = name;
                group.named_by = old.groups[id].named_by;
            }
        }
        for &user in latest.deleted.difference(&self.known.deleted.clone()) {
            self.log_in(user);
        }
        let after = self.check_everything();
        if !undoes_deletions {
            for seen in &after {
                assert!(before.contains(seen), "the restore reveals {seen:?}");
            }
        }
        self.check_delivery();
    }

    fn count_restore(&mut self, old: &Reference, latest: &Reference) {
        self.cases.count("restore", true);
        for (id, group) in &old.groups {
            for member in &group.members {
                let user = member.user;
                let new = latest.groups[id].member(user);
                let has_departed = latest.groups[id].departed.contains(&user);
                let is_back = latest.deleted.contains(&user) && !self.known.deleted.contains(&user);
                let has_rejoined = new.is_some_and(|it| it.since != member.since);
                self.cases.count("restore after a departure", has_departed);
                self.cases.count("restore after rejoining", has_rejoined);
                self.cases.count(
                    "restore after clearing",
                    new.is_some_and(|it| it.has_cleared && !member.has_cleared),
                );
                self.cases
                    .count("undeleted member", is_back && !has_departed);
                self.cases
                    .count("undeleted former member", is_back && has_departed);
            }
        }
    }

    /// A restore has ended the sessions of an account whose deletion it undid. A suspended user cannot log in.
    fn log_in(&mut self, user: UserId) {
        if self.known.suspended.contains(&user) {
            let actor = self.living()[0];
            assert!(self.run(actor, decide(Subject::User(user), Measure::Unsuspend)));
        }
        let login = Login {
            user,
            verified_hash: "$h".to_owned(),
            rehashed: None,
            token: token(self.name(user)),
            user_agent: String::new(),
            proof: Proof::Password,
            code: None,
        };
        if model::account::token::user(&self.world.memory, login.token)
            .unwrap()
            .is_none()
        {
            assert_eq!(self.world.run("", login.into()), Reply::LoggedIn { user });
        }
    }

    /// Checks that the next message of each conversation arrives.
    fn check_delivery(&mut self) {
        for user in self.living() {
            for peer in self.peers(user) {
                let is_turn = self.known.owner(peer) == Some(user) || peer < user;
                if !is_turn || self.known.all(user, peer).is_empty() || self.rng.in_thousand(300) {
                    continue;
                }
                let text = self.text();
                if self.run(user, SendMessage::text(peer, text).into()) {
                    for reader in self.known.messages.last().unwrap().readers.clone() {
                        let peer = if reader == peer { user } else { peer };
                        let last = self.known.messages.last().unwrap();
                        let since = Part::Since(MessageId(last.id.0 - 1));
                        let is_open = self.known.is_open(reader, peer);
                        let expected = is_open && self.known.sees(reader, last);
                        let seen = self.read(reader, peer, since, 2).unwrap_or_default();
                        assert_eq!(seen.len(), usize::from(expected), "{last:?}");
                    }
                }
            }
        }
    }

    /// Returns who sees which message with which text, according to the model.
    fn everything(&self) -> Vec<(UserId, MessageId, String)> {
        let mut all = Vec::new();
        for user in self.living() {
            for peer in self.peers(user) {
                let seen = self.read(user, peer, Part::Latest, usize::MAX);
                assert_eq!(seen, self.expected(user, peer), "{user} with {peer}");
                all.extend(seen.into_iter().flatten().map(|it| (user, it.id, it.text)));
            }
        }
        all
    }

    fn check_everything(&mut self) -> Vec<(UserId, MessageId, String)> {
        for user in self.living() {
            self.check_lists(user);
            for group in Vec::from_iter(self.known.groups.keys().copied()) {
                self.check_details(user, group);
            }
        }
        self.everything()
    }

    fn finish_purges(&mut self) {
        let is_held = |it: &Message| self.world.memory.has(&key::LegalHold { user: it.from });
        let held = self
            .known
            .messages
            .iter()
            .filter(|it| it.has_text() && is_held(it).unwrap());
        let stored = self.stored();
        let held = Vec::from_iter(held.filter(|it| stored.contains(&it.text)).cloned());
        self.purge();
        let stored = self.stored();
        for message in &held {
            self.cases.count("held text", self.may_be_purged(message));
            assert!(
                stored.contains(&message.text),
                "despite a hold: {message:?}"
            );
        }
        for user in self.users {
            if self.world.memory.has(&key::LegalHold { user }).unwrap() {
                let release = decide(Subject::User(user), Measure::ReleaseHold);
                assert!(matches!(
                    self.world.run("", release),
                    Reply::Recorded { .. }
                ));
            }
        }
        self.purge();
        assert_eq!(purge::pending(&self.world.memory).count(), 0);
        self.world.now += COPY_MS;
        self.world.run("", Sweep { limit: 0 }.into());

        let stored = self.stored();
        for message in self.known.messages.iter().filter(|it| !it.text.is_empty()) {
            let is_purged = self.may_be_purged(message);
            self.cases.count("purged text", is_purged);
            if is_purged || message.is_deleted {
                assert!(!stored.contains(&message.text), "{message:?}");
            }
        }
        for group in self.known.groups.values() {
            self.cases.count("purged group", group.members.is_empty());
            if group.name != NEUTRAL_NAME {
                assert_eq!(stored.contains(&group.name), !group.members.is_empty());
            }
        }
        for entry in self.world.memory.list::<key::MessageIn>((), None) {
            let (key, message) = entry.unwrap();
            let group = self.known.groups.get(&key.low);
            for reaction in message.reactions {
                assert!(!self.known.deleted.contains(&reaction.user), "{key:?}");
                assert!(group.is_none_or(|it| !it.members.is_empty()), "{key:?}");
            }
        }
    }

    /// Runs purges until all that remain wait for a legal hold.
    fn purge(&mut self) {
        for _ in 0..10_000 {
            let view = &self.world.memory;
            let mut all = purge::pending(view).map(Result::unwrap);
            let ready = all.find(|(id, it)| purge::hold(view, *id, it).unwrap().is_none());
            drop(all);
            let Some((id, _)) = ready else {
                return;
            };
            let limit = [3, 20, 200][self.rng.index(3)];
            assert_eq!(
                self.world.run("", Operation::from(Purge { id, limit })),
                Reply::Done
            );
        }
        panic!("a purge makes no progress");
    }

    /// Returns whether the sender is deleted, or the group is empty.
    fn may_be_purged(&self, message: &Message) -> bool {
        let group = self.known.groups.get(&message.to);
        self.known.deleted.contains(&message.from) || group.is_some_and(|it| it.members.is_empty())
    }

    /// Returns all values as one text.
    fn stored(&self) -> String {
        let pairs = self.world.memory.pairs();
        pairs.map(|(_, it)| String::from_utf8_lossy(it)).collect()
    }

    fn name(&self, user: UserId) -> &'static str {
        NAMES[self.users.iter().position(|it| *it == user).unwrap()]
    }

    fn living(&self) -> Vec<UserId> {
        let users = self.users.into_iter();
        users
            .filter(|it| !self.known.deleted.contains(it))
            .collect()
    }

    fn others(&self, user: UserId) -> Vec<UserId> {
        self.users.into_iter().filter(|it| *it != user).collect()
    }

    /// Returns the other users, and all groups.
    fn peers(&self, user: UserId) -> Vec<UserId> {
        let mut peers = self.others(user);
        peers.extend(self.known.groups.keys());
        peers
    }
}

fn play(histories: u64) -> Cases {
    let first = harness::tier::seed() << 20;
    let mut cases = Cases::default();
    for seed in first..first + histories {
        let _seed = Seed(seed);
        cases = History::new(seed, cases).play(seed.is_multiple_of(LONG_EVERY));
    }
    println!("{cases:#?}");
    cases
}

#[test]
fn slow_readers_keep_to_their_ranges() {
    let cases = play(54);
    let common = [
        "quote",
        "hidden quote",
        "reaction",
        "outside the range",
        "hidden sender",
        "hidden name",
        "departure by a block",
        "push",
        "cleared group",
        "report after leaving",
        "restore after a departure",
        "restore after clearing",
        "long run",
        "purged text",
        "purged group",
    ];
    for case in common {
        assert!(cases.0[case] > 0, "{case} never occurred");
    }
}

#[test]
#[ignore = "long: 2,000 histories"]
fn readers_keep_to_their_ranges_in_many_histories() {
    for (case, count) in play(2_000).0 {
        assert!(count >= 10, "{case} occurred only {count} times");
    }
}
