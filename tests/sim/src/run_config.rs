//! Derives a run's parameters from its seed: node count, timing, network and disk behaviour, and fault
//! frequency. Limits are small, so that rare code paths run often.
use std::time::Duration;

use api_common::options::{PasswordOptions, Rate, RateLimits};
use harness::rng::Rng;
use model::engine::level::{LATEST, PREVIOUS};
use model::id::NodeId;
use raft::options::{Blocking, Limits, Options, Timing};

use super::disk::DiskProfile;
use super::network::{Cut, Link};

/// Room for sessions. A leader evicts from a full table, and so does a holder with less room than the leader.
const SMALL_TABLES: [usize; 3] = [1, 2, 4];

/// Which faults a run may have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Profile {
    /// All faults, mixed by the seed.
    #[default]
    Mixed,
    /// No faults: many bugs need none.
    Calm,
    /// Killed processes, power cuts and failing syncs.
    Crashes,
    /// Cut and slow links, and paused nodes.
    Partitions,
    /// Wall clocks that jump, stop and disagree, while leaders change.
    Clocks,
    /// Nodes that start on older copies of their disks, with clock faults as above.
    Copies,
    /// Machines that are wiped, replaced, retired, restarted and moved to other addresses. The
    /// membership plan chooses the voters.
    Machines,
    /// Crashes and partitions, while unreliable servers follow the site.
    Federation,
    /// One of the [scenarios](crate::scenario), chosen by the seed.
    Availability,
}

impl Profile {
    /// Returns the profile with this name on the command line.
    pub fn of(name: &str) -> Option<Self> {
        Some(match name {
            "mixed" => Self::Mixed,
            "calm" => Self::Calm,
            "crashes" => Self::Crashes,
            "partitions" => Self::Partitions,
            "clocks" => Self::Clocks,
            "copies" => Self::Copies,
            "machines" => Self::Machines,
            "federation" => Self::Federation,
            "availability" => Self::Availability,
            _ => return None,
        })
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Mixed => "mixed",
            Self::Calm => "calm",
            Self::Crashes => "crashes",
            Self::Partitions => "partitions",
            Self::Clocks => "clocks",
            Self::Copies => "copies",
            Self::Machines => "machines",
            Self::Federation => "federation",
            Self::Availability => "availability",
        }
    }
}

/// The properties of a run.
#[derive(Clone, Debug)]
pub(crate) struct RunConfig {
    pub(crate) nodes: u64,
    /// Number of voters at the start.
    pub(crate) voters: u64,
    pub(crate) clients: usize,
    pub(crate) timing: Timing,
    pub(crate) limits: Limits,
    pub(crate) usual: Link,
    pub(crate) disk_profile: DiskProfile,
    /// Time between two faults.
    pub(crate) fault_every_ms: (u64, u64),
    /// Duration of a fault.
    pub(crate) fault_lasts_ms: (u64, u64),
    /// Pause between two operations of one client.
    pub(crate) think_ms: (u64, u64),
    pub(crate) write_timeout_ms: u64,
    pub(crate) read_timeout_ms: u64,
    /// If true, members come and go in this run; otherwise nodes may lose their disks. Never both,
    /// because a membership change may depend on the lost disk.
    pub(crate) is_resized: bool,
    /// Number of nodes that begin with the previous release. Their next start upgrades
    /// them.
    pub(crate) older: u64,
    /// The membership plan chooses the voters.
    pub(crate) is_planned: bool,
    /// `None`: all sessions fit.
    pub(crate) small_tables: Option<SmallTables>,
}

/// Limits under which nodes evict sessions.
#[derive(Clone, Debug)]
pub(crate) struct SmallTables {
    /// The nodes take these in turn.
    sessions_max: [usize; 3],
    idle_min: Duration,
}

impl RunConfig {
    pub(crate) fn of(seed: u64) -> Self {
        let mut rng = Rng::for_purpose(seed, "shape");
        let nodes = match rng.below(20) {
            0..=11 => 3,
            12..=16 => 5,
            17..=18 => 4,
            _ => 7,
        };
        let heartbeat_ms = rng.between(30, 100);
        let election_min_ms = heartbeat_ms * rng.between(3, 5);
        Self {
            nodes,
            voters: nodes,
            clients: usize::try_from(rng.between(3, 7)).expect("a handful"),
            timing: Timing {
                heartbeat_ms,
                election_min_ms,
                election_max_ms: election_min_ms * 2,
                clock_skew_ms_max: 2_000,
                watch_ms: rng.between(500, 2_000),
            },
            limits: Limits {
                // Elections are short in these runs, so leases are too.
                lease: Duration::from_millis(election_min_ms * 2),
                ..limits(&mut rng)
            },
            usual: Link {
                cut: Cut::No,
                delay_ms: rng.between(0, 4),
                jitter_ms: rng.between(0, 8),
                losses: rng.below(3) * rng.below(30),
                breaks: rng.below(2) * rng.below(8),
            },
            disk_profile: DiskProfile {
                sync_ms: (0, rng.between(0, 6)),
                stall_ms: rng.between(50, 400),
                stalls: rng.below(2) * rng.below(10),
            },
            fault_every_ms: (100, rng.between(400, 2_500)),
            fault_lasts_ms: (50, rng.between(300, 3_000)),
            think_ms: (0, rng.between(4, 60)),
            write_timeout_ms: rng.between(500, 3_000),
            read_timeout_ms: rng.between(500, 2_000),
            is_resized: rng.below(2) == 0,
            older: older(seed, nodes),
            is_planned: false,
            small_tables: small_tables(seed),
        }
    }

    /// Returns this shape for a run with the membership plan, which wants three voters.
    pub(crate) fn planned(self) -> Self {
        Self {
            voters: 3,
            older: 0,
            is_planned: true,
            ..self
        }
    }

    /// Returns this shape for a run with federation, which needs the latest build. Other clients are less busy.
    pub(crate) fn federated(self) -> Self {
        Self {
            older: 0,
            think_ms: (100, 500),
            ..self
        }
    }

    /// Returns the highest feature level that a node's build knows in its `life`-th process.
    pub(crate) fn level(&self, node: u64, life: u64) -> u32 {
        if node <= self.older && life == 1 {
            PREVIOUS
        } else {
            LATEST
        }
    }

    pub(crate) fn replica(&self, node: u64, life: u64) -> Options {
        let mut limits = self.limits.clone();
        if let Some(small) = &self.small_tables {
            let turn = usize::try_from(node).expect("a handful") % small.sessions_max.len();
            limits.sessions_max = small.sessions_max[turn];
            limits.session_idle_min = small.idle_min;
        }
        Options {
            level: self.level(node, life),
            timing: self.timing.clone(),
            limits,
            blocking: Blocking::InPlace,
            ..Options::new(NodeId(node))
        }
    }

    /// Returns HTTP settings with cheap password hashes and without rate limits.
    pub(crate) fn api(&self) -> api_common::options::Options {
        let free = Rate {
            per_second: 0,
            burst: 1,
        };
        api_common::options::Options {
            public_url: Some("http://yin.test".to_owned()),
            write_timeout_ms: self.write_timeout_ms,
            read_timeout_ms: self.read_timeout_ms,
            password: PasswordOptions {
                memory_kib: 8,
                passes: 1,
                ..PasswordOptions::default()
            },
            limits: RateLimits {
                register_per_address: free,
                list_per_address: free,
                login_per_address: free,
                upload_per_address: free,
                upload_per_user: free,
                write_per_address: free,
                write_per_user: free,
                ..RateLimits::default()
            },
            ..api_common::options::Options::default()
        }
    }
}

/// Returns the number of nodes with an older build. Only one run in four has any.
fn older(seed: u64, nodes: u64) -> u64 {
    let mut rng = Rng::for_purpose(seed, "builds");
    match rng.below(4) {
        0 => rng.between(1, nodes),
        _ => 0,
    }
}

/// Returns small tables of sessions for one run in three.
fn small_tables(seed: u64) -> Option<SmallTables> {
    let mut rng = Rng::for_purpose(seed, "sessions");
    let mut sessions_max = SMALL_TABLES;
    rng.shuffle(&mut sessions_max);
    // Clients pause for milliseconds, and for one lease at most.
    let idle_min = Duration::from_millis(rng.between(10, 100));
    (rng.below(3) == 0).then_some(SmallTables {
        sessions_max,
        idle_min,
    })
}

fn limits(rng: &mut Rng) -> Limits {
    let is_short = rng.below(3) > 0;
    Limits {
        entry_commands_max: usize::try_from(rng.between(1, 16)).expect("a handful"),
        entries_in_flight_max: usize::try_from(rng.between(1, 6)).expect("a handful"),
        snapshot_entries: if is_short {
            rng.between(20, 100)
        } else {
            rng.between(100, 1_000)
        },
        keep_entries: rng.between(0, 40),
        stale_bytes: rng.between(0, 4_000),
        append_bytes_max: usize::try_from(rng.between(200, 8_000)).expect("some thousand"),
        transfer_stall: Duration::from_millis(rng.between(300, 2_000)),
        ..Limits::default()
    }
}
