//! A replica's configuration: identity, timing and limits, and the network, stores and clocks that it uses.
use std::sync::Arc;
use std::time::Duration;

use model::id::NodeId;
use storage::breaker::BreakerRules;
use storage::log::LogStore;
use storage::metadata::MetadataStore;
use storage::state::StateStore;
use transport::network::Network;

use crate::time::clock::Clock;

/// Measures the disk that holds the log and the state.
pub type DiskProbe = Arc<dyn Fn() -> DiskSpace + Send + Sync>;

/// Which writes the free space allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskSpace {
    Sufficient,
    /// Only the reserve is left. A sole voter spends it on essential operations; other nodes reject all writes.
    Low,
    /// A write could fail, which would stop the node.
    Exhausted,
}

/// The identity, timing and limits of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    pub node: NodeId,
    pub timing: Timing,
    pub limits: Limits,
    pub blocking: Blocking,
    /// The highest feature level that this build knows. Tests lower it to imitate an older build.
    pub level: u32,
}

/// Runs long operations on the state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Blocking {
    /// On threads that may block.
    #[default]
    Threads,
    /// On the calling thread: a simulation has only one, and each run must be the same.
    InPlace,
}

impl Options {
    /// The defaults for nodes that are close to each other.
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            timing: Timing::lan(),
            limits: Limits::default(),
            blocking: Blocking::default(),
            level: model::engine::level::LATEST,
        }
    }
}

/// The memory for each of [`Limits::sessions_max`], in the tables of the leader and of a holder together.
pub const SESSION_BYTES: usize = 210;

/// The default thresholds of the leader's circuit breaker.
pub const BREAKER_RULES: BreakerRules = BreakerRules::new(1_000, 20);

/// On a long line, a write waits at most about this long for the next request or entry that may leave.
const WAIT_MS: u64 = 16;
/// The other end handles so many appends at once.
const IN_FLIGHT_MAX: usize = 64;

/// The maximum round-trip time between two voters that each profile is designed for, in
/// milliseconds.
pub const LAN_ROUND_TRIP_MS: u64 = 80;
pub const WAN_ROUND_TRIP_MS: u64 = 250;

/// The entries and appends that may be in flight to nodes that are further away than the profile assumes, unless
/// [`Limits`] allows more. It equals the limits of `wan`.
pub(crate) const FAR_IN_FLIGHT_MAX: usize = 15;

/// Intervals and timeouts. All nodes of a cluster should have the same. If some differ, the cluster still
/// works, but elections may begin earlier or later (`docs/decisions/0028-all-timeouts-derive-from-one-latency-profile.md`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timing {
    /// How often the leader sends heartbeats. A follower that is further away gets one per round trip.
    pub heartbeat_ms: u64,
    /// A failover takes the sum of both, plus a random time of up to half their difference.
    pub election_min_ms: u64,
    pub election_max_ms: u64,
    /// A wall clock that is further than this from the majority's is reported as wrong.
    pub clock_skew_ms_max: u64,
    /// How often every node checks its disk and polls the status of the voters.
    pub watch_ms: u64,
}

impl Timing {
    /// Derives all timeouts from the longest round trip between two voters. The lower limits are
    /// for a busy machine, which may stall for a few hundred milliseconds.
    ///
    /// | round trip | heartbeats | elections | failover |
    /// |---|---|---|---|
    /// | up to 80 ms | 100 ms | 200 and 700 ms | 1.0 to 1.2 s |
    /// | 250 ms | 250 ms | 500 and 1,250 ms | 1.8 to 2.1 s, plus four round trips |
    pub fn for_round_trip(longest_ms: u64) -> Self {
        Self {
            heartbeat_ms: longest_ms.max(100),
            // A vote takes two round trips.
            election_min_ms: (2 * longest_ms).max(200),
            // Long enough for a heartbeat that is lost twice.
            election_max_ms: (5 * longest_ms).max(700),
            clock_skew_ms_max: 5_000,
            watch_ms: 2_000,
        }
    }

    /// The profile `lan`: nodes in one region.
    pub fn lan() -> Self {
        Self::for_round_trip(LAN_ROUND_TRIP_MS)
    }

    /// The profile `wan`: nodes on several continents.
    pub fn wan() -> Self {
        Self::for_round_trip(WAN_ROUND_TRIP_MS)
    }
}

/// The size and concurrency limits of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum number of writes queued on the leader; further ones are rejected.
    pub waiting_writes_max: usize,
    /// The concurrency limit for writes of this node's clients; further ones are rejected.
    pub writes_max: usize,
    /// Commands in one log entry.
    pub entry_commands_max: usize,
    /// Encoded bytes in one log entry, unless a single command is larger.
    pub entry_bytes_max: usize,
    /// Entries that are proposed and not yet applied. More of them cost more syncs and CPU time;
    /// fewer leave the log idle between two batches. Nodes that are far apart need more.
    pub entries_in_flight_max: usize,
    /// The maximum number of appends in flight to one follower, and of write batches in flight to
    /// the leader. More mean smaller batches and more CPU time; fewer mean higher write latency.
    pub requests_in_flight_max: usize,
    /// A snapshot is due after this many applied entries.
    pub snapshot_entries: u64,
    /// A snapshot is due after this many bytes of applied entries.
    pub snapshot_bytes: u64,
    /// A peer that would have to apply this many bytes of entries after the latest snapshot gets a
    /// new one, unless that costs more than it saves.
    pub stale_bytes: u64,
    /// Entries kept behind the snapshot, so that followers catch up from the log.
    pub keep_entries: u64,
    /// Encoded bytes of entries in one append, unless a single entry is larger.
    pub append_bytes_max: usize,
    /// A snapshot transfer that makes no progress for this long is aborted.
    pub transfer_stall: Duration,
    /// Batches of events that wait for a slow listener before it misses some.
    pub events_waiting_max: usize,
    /// How long a leader waits for a node that may still serve a client's session. It must be the
    /// same on all nodes, because a leader also waits for the leases that its predecessor granted.
    pub lease: Duration,
    /// The sessions that this node holds, and those of all nodes that it tracks as the leader. Nodes may differ.
    pub sessions_max: usize,
    /// A session that was used more recently is not evicted. If more are active than fit, new ones are therefore not
    /// admitted: evicting them in turn would make nearly every read query the leader.
    pub session_idle_min: Duration,
}

impl Limits {
    /// The defaults for a maximum round-trip time of `longest_ms`. They allow enough requests in
    /// flight that a new write need not wait for an earlier response.
    pub fn for_round_trip(longest_ms: u64) -> Self {
        let near = Self::default();
        if longest_ms <= LAN_ROUND_TRIP_MS {
            return near;
        }
        let in_flight = usize::try_from(longest_ms / WAIT_MS).unwrap_or(usize::MAX);
        Self {
            entries_in_flight_max: in_flight.clamp(near.entries_in_flight_max, IN_FLIGHT_MAX),
            requests_in_flight_max: in_flight.clamp(near.requests_in_flight_max, IN_FLIGHT_MAX),
            ..near
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            waiting_writes_max: 8_192,
            writes_max: 16_384,
            entry_commands_max: 512,
            entry_bytes_max: 256 << 10,
            entries_in_flight_max: 3,
            requests_in_flight_max: 2,
            snapshot_entries: 1_000_000,
            snapshot_bytes: 256 << 20,
            stale_bytes: 1 << 20,
            keep_entries: 20_000,
            append_bytes_max: 1 << 20,
            transfer_stall: Duration::from_secs(30),
            events_waiting_max: 1_024,
            // Shorter than any election after a crash, so that the next leader need not wait.
            lease: Duration::from_secs(1),
            sessions_max: 250_000,
            session_idle_min: Duration::from_secs(10),
        }
    }
}

/// The network, stores and clocks that a replica uses.
#[derive(Clone)]
pub struct Parts {
    pub network: Arc<dyn Network>,
    pub log: Arc<dyn LogStore>,
    pub state: Arc<dyn StateStore>,
    pub clock: Arc<dyn Clock>,
    /// Stores this node's starts, which reveal an older copy of it.
    pub metadata: Arc<dyn MetadataStore>,
    /// A random number that names this start of the node.
    pub start: u64,
    /// `None`: disk space is not checked.
    pub space: Option<DiskProbe>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_allow_for_the_round_trip() {
        for longest_ms in [1, LAN_ROUND_TRIP_MS, WAN_ROUND_TRIP_MS, 600] {
            let timing = Timing::for_round_trip(longest_ms);
            assert!(timing.heartbeat_ms >= longest_ms, "{timing:?}");
            assert!(timing.election_min_ms >= 2 * longest_ms, "{timing:?}");
            assert!(timing.election_max_ms >= 5 * longest_ms);
            // Leaders also wait for leases of nodes with another profile.
            assert_eq!(
                Limits::for_round_trip(longest_ms).lease,
                Limits::default().lease
            );
        }
        assert_eq!(Timing::for_round_trip(1), Timing::lan());
        assert_eq!(Limits::for_round_trip(1), Limits::default());
        let far = Limits::for_round_trip(WAN_ROUND_TRIP_MS);
        assert_eq!(
            (far.requests_in_flight_max, far.entries_in_flight_max),
            (FAR_IN_FLIGHT_MAX, FAR_IN_FLIGHT_MAX)
        );
    }
}
