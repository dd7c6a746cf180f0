//! The privacy laws for remixes, checked in random histories with restores.
//!
//! [`commands`] makes the histories, [`reference`] decides naively what is available, and [`readers`] compares every
//! reader with that. Some histories have more remixes than one command reviews, so their reviews lag.
mod commands;
mod readers;
mod reference;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use harness::rng::Rng;
use model::engine::command::{Operation, Reply};
use model::engine::level;
use model::engine::memory::Memory;
use model::federation::change::{self, Kind};
use model::federation::post::{self, Post};
use model::federation::review as posts;
use model::id::{NodeId, UserId, VideoId};
use model::moderation::Subject;
use model::moderation::action::Measure;
use model::privacy::visibility::{self, Context, Role};
use model::privacy::{journal, purge};
use model::time::{AdvanceClock, Timestamp};
use model::video::details::AnnounceTranscriber;
use model::video::job::JobId;
use model::video::remix::review::{self, ReviewRemixes};
use model::video::statistics::DAY_MS;

use self::reference::{Lineage, Reference};
use crate::remix::work;
use crate::world::World;

const STEPS: usize = 50;
const NAMES: [&str; 4] = ["alice", "bob", "carol", "dora"];

/// A video and the id of its publication.
type Known = (VideoId, u64);

struct History {
    seed: u64,
    world: World,
    rng: Rng,
    /// In the order of [`NAMES`].
    users: Vec<UserId>,
    /// Has no videos and no blocks.
    moderator: UserId,
    lineage: Lineage,
    /// Claimed jobs, with their leases.
    running: Vec<(JobId, u64)>,
    /// What other servers were told to create, and not yet to delete.
    peers: BTreeSet<Known>,
    /// The number of the first change that they have not got.
    delivered: u64,
    backup: Option<Backup>,
    /// A restore had only the journal, so some videos stay withdrawn from other servers.
    has_lost_latest: bool,
    /// How often each situation occurred.
    counts: BTreeMap<&'static str, u64>,
}

struct Backup {
    memory: Memory,
    lineage: Lineage,
    peers: BTreeSet<Known>,
}

impl History {
    fn run(seed: u64) -> BTreeMap<&'static str, u64> {
        let mut history = Self::new(seed);
        history.populate(seed.is_multiple_of(8));
        for _ in 0..STEPS {
            match history.rng.below(100) {
                0..5 if history.backup.is_some() => history.restore(),
                0..25 if history.backup.is_none() => history.back_up(),
                _ => history.step(),
            }
            history.check();
        }
        history.finish();
        history.counts
    }

    fn new(seed: u64) -> Self {
        let mut world = World::at(1_000);
        world.run("", level::raise(level::LATEST));
        let users = NAMES.map(|it| world.register(it)).to_vec();
        let moderator = world.register("mod");
        let mut history = Self {
            seed,
            world,
            rng: Rng::new(seed),
            users,
            moderator,
            lineage: Lineage::default(),
            running: Vec::new(),
            peers: BTreeSet::new(),
            delivered: 0,
            backup: None,
            has_lost_latest: false,
            counts: BTreeMap::new(),
        };
        history.decide(Subject::User(moderator), Measure::SetRole(Role::Moderator));
        history.operate(history.world.setting("federation.mode", "open"));
        history.operate(history.world.setting("media.release_originals_after", "0d"));
        history.operate(AnnounceTranscriber { node: NodeId(1) });
        for name in NAMES {
            let [federate, ..] = crate::federation::operations(Some(name), 0);
            assert_eq!(history.world.run(name, federate), Reply::Done);
        }
        history
    }

    fn back_up(&mut self) {
        self.world.back_up();
        self.backup = Some(Backup {
            memory: self.world.memory.clone(),
            lineage: self.lineage.clone(),
            peers: self.peers.clone(),
        });
    }

    /// Restores the backup, usually with the latest state at hand. No timeline skips ids here, so each backup serves once.
    fn restore(&mut self) {
        let backup = self.backup.take().unwrap();
        let latest = self.world.memory.clone();
        let later = std::mem::replace(&mut self.lineage, backup.lineage);
        self.running.clear();
        self.delivered = change::bounds(&backup.memory).unwrap().next;
        if self.rng.in_thousand(250) {
            self.count("restores by journal");
            self.has_lost_latest = true;
            self.peers = backup.peers;
            self.world.memory = backup.memory;
            let [known, last] =
                [&self.world.memory, &latest].map(|it| journal::length(it).unwrap());
            let entries = journal::entries(&latest, known + 1..=last).unwrap();
            let changes = journal::repeat(&self.world.memory, &entries).unwrap();
            self.world.memory.commit(changes);
            self.lineage.contents = later.contents;
            self.check_restored(&latest, true);
            return;
        }
        self.count("restores by comparison");
        let reviewed = self.reviewed();
        self.world.restore();
        self.peers
            .retain(|it| self.lineage.videos.contains_key(&it.0));
        self.lineage.repeat_removals(later, &latest);
        self.check_restored(&reviewed, false);
    }

    /// Returns the state after the queued reviews of remixes, which include those that return with their sources.
    fn reviewed(&mut self) -> Memory {
        let before = self.world.memory.clone();
        while review::is_due(&self.world.memory).unwrap() {
            assert!(self.operate(ReviewRemixes { limit: 200 }));
        }
        std::mem::replace(&mut self.world.memory, before)
    }

    /// Checks that nobody plays more than in the `latest` state. The journal alone knows only deletions, takedowns and
    /// suspensions.
    fn check_restored(&self, latest: &Memory, has_only_journal: bool) {
        let restored = &self.world.memory;
        let reference = Reference::new(latest, &self.lineage);
        for &video in self.lineage.videos.keys() {
            if has_only_journal && !reference.has_removed_source(video) {
                continue;
            }
            let users = self.users.iter().copied();
            for viewer in users
                .filter(|it| !reference.is_user_deleted(*it))
                .map(Some)
                .chain([None])
            {
                let plays = |view| {
                    visibility::video(view, viewer, video, Context::Media)
                        .unwrap()
                        .is_some()
                };
                let may_play = !has_only_journal && plays(latest);
                let seed = self.seed;
                assert!(
                    may_play || !plays(restored),
                    "seed {seed}: {viewer:?} plays {video} again"
                );
            }
        }
    }

    /// Checks the laws that hold after every step, for one viewer.
    fn check(&mut self) {
        let seed = self.seed;
        self.deliver();
        let removed = self.lineage.follow_removals(&self.world.memory);
        *self.counts.entry("removed sources").or_default() += removed;
        // A crowd makes the checks slow, and adds little while its reviews are done.
        let is_plain =
            self.lineage.videos.len() > 50 && !review::is_due(&self.world.memory).unwrap();
        if is_plain && self.rng.in_thousand(800) {
            return;
        }
        assert_eq!(self.world.recount().differences, [], "seed {seed}");
        let viewer = self.rng.index(NAMES.len() + 1);
        self.check_readers(&[self.users.get(viewer).copied()]);
    }

    fn check_readers(&mut self, viewers: &[Option<UserId>]) {
        let view = &self.world.memory;
        let reference = Reference::new(view, &self.lineage);
        let readers = readers::Readers {
            seed: self.seed,
            view,
            reference: &reference,
            is_reviewed: !review::is_due(view).unwrap(),
        };
        viewers
            .iter()
            .for_each(|it| readers.check(*it, &self.users));
        readers.check_moderator(self.moderator);
        readers.check_files();
        readers.check_publications();
        if readers.is_reviewed && !posts::is_due(view).unwrap() {
            for (video, _) in &self.peers {
                assert!(
                    reference.may_leave(*video),
                    "seed {}: peers keep {video}",
                    self.seed
                );
            }
        }
        let lags = reference
            .videos()
            .any(|(id, it)| it.access.is_published() && !reference.is_available(id));
        if lags {
            self.count("states in which a review lags");
        }
    }

    /// Ends all that waits. Then no file has a deleted source, and other servers can fetch all that is public.
    fn finish(&mut self) {
        let seed = self.seed;
        for user in self.users.clone() {
            self.decide(Subject::User(user), Measure::ReleaseHold);
        }
        // Reports delay the purge of an account, and then those of its videos. Returns to other servers wait too.
        for _ in 0..3 {
            self.world.now += 10 * DAY_MS;
            let to = Timestamp(self.world.now);
            self.operate(AdvanceClock {
                to,
                is_ordered: true,
            });
            work::settle(&mut self.world);
        }
        self.check();
        let viewers = Vec::from_iter(self.users.iter().copied().map(Some).chain([None]));
        self.check_readers(&viewers);
        let view = &self.world.memory;
        assert_eq!(self.world.recount().differences, [], "seed {seed}");
        assert_eq!(purge::oldest(view).unwrap(), None, "seed {seed}");
        let reference = Reference::new(view, &self.lineage);
        let mut purged = 0;
        for (video, record) in reference.videos() {
            for name in reference.contents(video) {
                let sources = self.lineage.sources_in(&name);
                assert!(
                    !sources.iter().any(|it| reference.is_deleted(*it)),
                    "seed {seed}: {name} stays"
                );
            }
            let is_published = post::current(view, Post::video(video)).unwrap().is_some();
            let may_leave = reference.may_leave(video);
            assert!(
                !self.lineage.videos[&video].awaits_removal,
                "seed {seed}: {video} keeps its source"
            );
            assert!(
                is_published == may_leave || self.has_lost_latest,
                "seed {seed}: {video} has not returned"
            );
            purged += u64::from(record.is_purged_remix());
        }
        *self.counts.entry("purged remixes").or_default() += purged;
    }

    /// Passes the queued changes to other servers.
    fn deliver(&mut self) {
        for entry in change::list(&self.world.memory, self.delivered) {
            let (number, change) = entry.unwrap();
            self.delivered = number + 1;
            match change.kind {
                Kind::Create { post, id, .. } => drop(self.peers.insert((post.video, id))),
                Kind::Delete { post, id, .. } => drop(self.peers.remove(&(post.video, id))),
                _ => {}
            }
        }
    }

    fn decide(&mut self, subject: Subject, measure: Measure) {
        let mut decision = crate::abuse::decision(subject, measure);
        decision.is_operator = true;
        self.operate(decision);
    }

    /// Runs a command without a session, and returns whether it succeeded.
    fn operate(&mut self, operation: impl Into<Operation>) -> bool {
        !matches!(self.world.run("", operation.into()), Reply::Rejected(_))
    }

    fn act(&mut self, user: UserId, operation: impl Into<Operation>) -> Reply {
        let index = self.users.iter().position(|it| *it == user).unwrap();
        self.world.run(NAMES[index], operation.into())
    }

    fn count(&mut self, situation: &'static str) {
        *self.counts.entry(situation).or_default() += 1;
    }
}

/// Runs the histories with these numbers, and returns how often each situation occurred.
fn assert_laws_hold(numbers: Range<u64>) -> BTreeMap<&'static str, u64> {
    let first = harness::tier::seed() << 20;
    let mut counts = BTreeMap::new();
    for (situation, count) in numbers.flat_map(|it| History::run(first + it)) {
        *counts.entry(situation).or_default() += count;
    }
    counts
}

/// The 2,000 histories are four tests, so that they run in parallel.
fn assert_laws_hold_in_quarter(quarter: u64) {
    let counts = assert_laws_hold(quarter * 500..(quarter + 1) * 500);
    println!("{counts:?}");
    assert!(counts.len() == 9 && counts.values().all(|it| *it >= 25));
}

#[test]
fn slow_the_laws_hold() {
    assert_laws_hold(0..8);
}

#[test]
#[ignore = "long: 500 of 2,000 histories"]
fn the_laws_hold_in_2000_histories_1() {
    assert_laws_hold_in_quarter(0);
}

#[test]
#[ignore = "long: 500 of 2,000 histories"]
fn the_laws_hold_in_2000_histories_2() {
    assert_laws_hold_in_quarter(1);
}

#[test]
#[ignore = "long: 500 of 2,000 histories"]
fn the_laws_hold_in_2000_histories_3() {
    assert_laws_hold_in_quarter(2);
}

#[test]
#[ignore = "long: 500 of 2,000 histories"]
fn the_laws_hold_in_2000_histories_4() {
    assert_laws_hold_in_quarter(3);
}
