//! The election timer of one voter.
//!
//! After `election_max_ms` without progress, a voter supports other candidates. After `election_min_ms` more, and a
//! random delay, it stands itself. The first time doubles with each term that produces no leader, so an election
//! eventually has the time that its disks and links need.
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use tokio::time::Instant;

use crate::options::Timing;
use crate::types::Vote;

/// With the profile `lan`, the longest timeout is 26 s.
const DOUBLINGS_MAX: u32 = 5;

pub(crate) struct ElectionTimer {
    timing: Timing,
    random: DefaultHasher,
    /// The latest synced vote.
    vote: Option<Vote>,
    leader: Option<Vote>,
    /// When a leader or an election last made progress.
    progress: Option<Instant>,
    /// The time since then, counted in ticks, so that a process does not blame the leader for its own pause.
    waited: Duration,
    /// What remains to wait after the timeout.
    delay: Duration,
    /// Terms since a leader was last active.
    rounds: u32,
    /// A pre-vote is in progress, and nothing has made it unnecessary.
    is_polling: bool,
    /// This node has let another candidate go first. It does so only once, because that one may be unable to win.
    has_deferred: bool,
    /// The term whose leader is ignored, and until when.
    fence: Option<(u64, Instant)>,
    /// The longest delay of a recent tick.
    stall: Duration,
}

impl ElectionTimer {
    /// `seed` must differ between nodes.
    pub(crate) fn new(timing: Timing, seed: u64) -> Self {
        let mut random = DefaultHasher::new();
        seed.hash(&mut random);
        let mut timer = Self {
            timing,
            random,
            vote: None,
            leader: None,
            progress: None,
            waited: Duration::MAX,
            delay: Duration::ZERO,
            rounds: 0,
            is_polling: false,
            has_deferred: false,
            fence: None,
            stall: Duration::ZERO,
        };
        timer.draw_delay();
        timer
    }

    /// Returns the vote of the latest leader that sent a request, even if this node has not stored it.
    pub(crate) fn leader(&self) -> Option<Vote> {
        self.leader
    }

    /// Records a request from the leader with this `vote`.
    pub(crate) fn on_leader(&mut self, vote: Vote) {
        if self
            .vote
            .iter()
            .chain(&self.leader)
            .all(|known| vote >= *known)
        {
            self.leader = Some(vote);
            self.rounds = 0;
            self.restart();
        }
    }

    /// Records that a quorum acknowledged this leader `age` ago.
    pub(crate) fn on_quorum(&mut self, age: Duration) {
        self.rounds = 0;
        self.progress = self.progress.max(Instant::now().checked_sub(age));
    }

    /// Records the `synced` vote. The timer does not run while a later one `is_syncing`.
    pub(crate) fn on_vote(&mut self, synced: Vote, is_syncing: bool) {
        let is_new = self.vote.replace(synced).is_some_and(|old| old != synced);
        if is_new && !synced.committed {
            self.rounds += 1;
        }
        if is_new || is_syncing {
            self.restart();
        }
    }

    /// Returns whether there was progress within the timeout, which is extended by `slack`.
    pub(crate) fn is_active(&self, slack: Duration) -> bool {
        self.progress
            .is_some_and(|it| it.elapsed() < self.timeout() + slack)
    }

    /// Advances the timer by `tick`, and returns whether it has expired.
    pub(crate) fn tick(&mut self, tick: Duration, slack: Duration) -> bool {
        self.waited = self.waited.saturating_add(tick);
        if self.waited > self.timeout() + slack {
            self.delay = self.delay.saturating_sub(tick);
        }
        self.delay.is_zero()
    }

    /// Records that this process woke up `late` for a tick. Earlier delays halve every eleven ticks.
    pub(crate) fn on_wakeup(&mut self, late: Duration) {
        self.stall = late.min(self.timeout()).max(self.stall * 15 / 16);
    }

    /// Returns how long this process has recently had to wait for a CPU.
    pub(crate) fn stall(&self) -> Duration {
        self.stall
    }

    /// Makes the timer expire at its next tick.
    pub(crate) fn expire(&mut self) {
        self.waited = Duration::MAX;
        self.delay = Duration::ZERO;
    }

    /// Lets another candidate go first. If both are in their pre-votes, the one that `has_priority` continues.
    pub(crate) fn defer(&mut self, has_priority: bool) {
        if !self.has_deferred && (has_priority || !self.is_polling) {
            self.has_deferred = true;
            self.is_polling = false;
            self.draw_delay();
        }
    }

    pub(crate) fn begin_pre_vote(&mut self) {
        self.is_polling = true;
    }

    /// Returns whether the vote should begin. A lost pre-vote changes no term, so it causes no backoff.
    pub(crate) fn end_pre_vote(&mut self, is_won: bool) -> bool {
        if !std::mem::take(&mut self.is_polling) {
            return false;
        }
        if is_won {
            self.restart();
        } else {
            self.draw_delay();
            self.delay /= 2;
        }
        is_won
    }

    /// Treats the leader of `term` as missing for `duration`. Otherwise its entries would keep changing the logs that
    /// an election compares.
    pub(crate) fn fence(&mut self, term: u64, duration: Duration) {
        self.fence = Some((term, Instant::now() + duration));
        if self.vote.is_some_and(|vote| vote.leader_id.term <= term) {
            self.progress = None;
            self.waited = Duration::MAX;
        }
    }

    /// Returns whether requests from the leader of `term` must be rejected.
    pub(crate) fn is_fenced(&self, term: u64) -> bool {
        // After the election, openraft's response tells the old leader the new term.
        self.vote.is_some_and(|vote| vote.leader_id.term <= term)
            && self
                .fence
                .is_some_and(|(fenced, until)| fenced == term && Instant::now() < until)
    }

    fn timeout(&self) -> Duration {
        let doublings = self.rounds.saturating_sub(1).min(DOUBLINGS_MAX);
        Duration::from_millis(self.timing.election_max_ms) * (1 << doublings)
    }

    fn restart(&mut self) {
        self.progress = Some(Instant::now());
        self.waited = Duration::ZERO;
        self.is_polling = false;
        self.has_deferred = false;
        self.draw_delay();
    }

    fn draw_delay(&mut self) {
        let Timing {
            election_min_ms: min,
            election_max_ms: max,
            ..
        } = self.timing;
        self.random.write_u8(0);
        let random_ms = self.random.finish() % (max.saturating_sub(min) / 2 + 1);
        self.delay = Duration::from_millis(min + random_ms);
    }
}
