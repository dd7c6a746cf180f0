//! Session leases let a client that stays on one node read its own writes there, without requests to other
//! nodes.
//!
//! The leader tracks in memory which node *holds* each token's session. The holder serves reads in that session
//! locally. If the client moves to another node, its next read there queries the leader, which first revokes
//! the session from the old holder. In this example, node 1 is the leader, and a client moves from node 2 to
//! node 3:
//!
//! ```text
//! client                leader                              nodes
//! reads on node 2       grants the session to node 2        node 2 queries the leader once
//! reads on node 2                                           node 2 responds locally
//! writes on node 3      commits; revokes from node 2        node 2 confirms; the write is acknowledged
//! reads on node 3       grants the session to node 3        node 3 queries once, and reads the write
//! ```
//!
//! All sessions of a node depend on one lease, which the node renews while they are in use. An unreachable node
//! blocks a session from moving only until its lease expires. `docs/decisions/0029-session-leases-let-one-node-serve-tokens-reads.md` describes the
//! full protocol and why it is correct.
//!
//! - [`table`], [`holder`] and [`opening`] make the decisions. They are pure, so a test can explore their
//!   interleavings.
//! - [`leader`] and [`member`] send requests, respond and wait.
//! - [`capacity`] and [`eviction`] keep the tables within their memory.
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use model::account::token::{SessionId, TokenHash};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, mpsc, watch};

use self::capacity::Shortage;
use self::holder::HeldSessions;
use self::member::QueuedSession;
use self::opening::HeardLeaders;
use self::table::LeaseTable;
use crate::options::Limits;
use crate::time::clock::Clock;

mod capacity;
pub(crate) mod eviction;
pub(crate) mod holder;
pub(crate) mod leader;
pub(crate) mod member;
pub(crate) mod opening;
pub(crate) mod table;

/// Names the session of a token: the first 8 bytes of the token's hash.
///
/// Two tokens with the same first bytes would share a session. That is safe: the table would only request
/// more than it has to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct SessionKey(pub(crate) u64);

/// How long responses of the leader are good for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaseTiming {
    /// A node uses a response for this long after it sent the request.
    pub(crate) trust: Duration,
    /// The leader waits for this long after it took the request. It is longer by a third, so that clocks may
    /// run at different speeds.
    pub(crate) wait: Duration,
}

/// What this node knows of leases, as leader and as holder.
pub(crate) struct SessionLeases {
    pub(crate) timing: LeaseTiming,
    sessions_max: usize,
    idle_min: Duration,
    clock: Arc<dyn Clock>,
    state: Mutex<LeaseState>,
    /// The latest term that this node leads or led.
    led: watch::Sender<LedTerm>,

    /// Reads that have to query the leader.
    waiting: mpsc::Sender<QueuedSession>,
    /// A client wants to know how old responses can be.
    is_age_wanted: AtomicBool,
    /// This node is about to stop, and no longer renews its lease.
    is_leaving: AtomicBool,
    /// Wakes [`member::keep`].
    wanted: Notify,
    /// Notified whenever a node has confirmed a revocation.
    confirmed: Notify,
    /// Notified whenever the leader has responded to this node.
    renewed: Notify,
    /// Wakes [`eviction::run`].
    crowded: Notify,
}

struct LeaseState {
    held: HeldSessions,
    heard: HeardLeaders,
    /// The table of the latest term in which this node could open one.
    table: Option<TermTable>,
    shortage: Shortage,
}

struct TermTable {
    term: u64,
    table: LeaseTable,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct LedTerm {
    /// 0 if this node never led.
    term: u64,
    /// No node can use what earlier leaders granted. Until then, no write is acknowledged.
    is_open: bool,
}

impl From<TokenHash> for SessionKey {
    fn from(token: TokenHash) -> Self {
        Self(SessionId::from(token).0)
    }
}

impl SessionKey {
    /// Returns the sessions of these tokens, sorted and without repeats.
    pub(crate) fn sorted(tokens: impl Iterator<Item = TokenHash>) -> Vec<Self> {
        let mut sessions: Vec<Self> = tokens.map(Self::from).collect();
        sessions.sort_unstable();
        sessions.dedup();
        sessions
    }
}

impl LeaseTiming {
    pub(crate) fn new(wait: Duration) -> Self {
        Self {
            trust: wait * 3 / 4,
            wait,
        }
    }

    /// How often a node renews its lease, and finds out how old its responses can be.
    pub(crate) fn pace(self) -> Duration {
        self.wait / 4
    }
}

impl SessionLeases {
    pub(crate) fn new(
        limits: &Limits,
        clock: Arc<dyn Clock>,
        waiting: mpsc::Sender<QueuedSession>,
    ) -> Self {
        let timing = LeaseTiming::new(limits.lease);
        let state = LeaseState {
            held: HeldSessions::new(timing.trust, limits.sessions_max, limits.session_idle_min),
            heard: HeardLeaders::begin(clock.since_boot()),
            table: None,
            shortage: Shortage::default(),
        };
        Self {
            timing,
            sessions_max: limits.sessions_max,
            idle_min: limits.session_idle_min,
            clock,
            state: Mutex::new(state),
            led: watch::Sender::default(),

            waiting,
            is_age_wanted: AtomicBool::default(),
            is_leaving: AtomicBool::default(),
            wanted: Notify::new(),
            confirmed: Notify::new(),
            renewed: Notify::new(),
            crowded: Notify::new(),
        }
    }

    /// Records a message of the leader of `term`. Called before this node acts on the message, so that a later
    /// leader is not told too early a time.
    pub(crate) fn hear(&self, term: u64) {
        let mut state = self.lock();
        state.heard.note(term, self.clock.since_boot());
    }

    /// Records that this node leads in `term`.
    pub(crate) fn lead(&self, term: u64) {
        self.led.send_if_modified(|led| {
            let is_new = term > led.term;
            if is_new {
                *led = LedTerm {
                    term,
                    is_open: false,
                };
            }
            is_new
        });
    }

    /// See [`crate::replica::Replica::lacks_room_for_sessions`].
    pub(crate) fn lacks_room(&self) -> bool {
        self.lock().shortage.is_recent(self.clock.since_boot())
    }

    /// Returns how long ago each of these `sessions` was last read here; `None` if this node does not hold it.
    pub(crate) fn idle_times(&self, sessions: &[SessionKey]) -> Vec<Option<Duration>> {
        let state = self.lock();
        let now = self.clock.since_boot();
        sessions
            .iter()
            .map(|it| state.held.idle_time(*it, now))
            .collect()
    }

    fn lock(&self) -> MutexGuard<'_, LeaseState> {
        self.state.lock()
    }
}

impl LeaseState {
    /// Returns the table, unless this node has told a later leader that it grants nothing any more.
    fn table_of(&mut self, term: u64) -> Option<&mut LeaseTable> {
        let is_over = self.held.term() > term;
        let table = self.table.as_mut().filter(|it| it.term == term && !is_over);
        table.map(|it| &mut it.table)
    }

    /// Counts the reads that had to query the leader because a table of this node was full.
    fn count_misses(&mut self, now: Duration) {
        let as_leader = self.table.as_mut().map_or(0, |it| it.table.take_misses());
        let misses = as_leader + self.held.take_misses();
        if misses > 0 {
            metrics::counter!("yin_raft_session_misses_total").increment(misses);
            self.shortage.record(misses, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::Timing;

    #[test]
    fn after_a_crash_a_lease_delays_the_next_leader_by_at_most_a_heartbeat() {
        let LeaseTiming { trust, wait } = LeaseTiming::new(Limits::default().lease);
        for timing in [Timing::lan(), Timing::wan()] {
            // Voters stay with a silent leader for the longest time, and then wait for the shortest at least.
            let election_ms = timing.election_max_ms + timing.election_min_ms;
            assert!(wait <= Duration::from_millis(election_ms + timing.heartbeat_ms));
        }
        // Clocks whose speeds differ by a tenth are broken.
        assert!(trust.mul_f32(1.1) < wait.mul_f32(0.9));
    }

    #[test]
    fn sessions_are_named_by_the_hash_of_their_token() {
        let token = |first: u8| {
            let mut hash = [0; 32];
            hash[7] = first;
            TokenHash(hash)
        };
        let sorted = SessionKey::sorted([token(9), token(1), token(9)].into_iter());
        assert_eq!(sorted, [SessionKey(1), SessionKey(9)]);
    }
}
