//! Runs with a fixed configuration and fault schedule, for situations that random runs reach only by chance.
//!
//! The seed still chooses latencies and the clients' requests. The schedule repeats until the situation is reached, so
//! a script does not depend on those choices. A run that never reaches it has the verdict `unknown`.
use super::faults::Kind;
use super::invariants::Coverage;
use super::run_config::RunConfig;

/// A situation, and the faults that cause it.
#[derive(Debug)]
pub struct Script {
    pub name: &'static str,
    /// Each fault and its node. They are two seconds apart, and last one second.
    pub(crate) faults: &'static [(Kind, u64)],
    pub(crate) is_reached: fn(&Coverage) -> bool,
}

pub const SCRIPTS: &[Script] = &[
    Script {
        name: "power-cut-loses-unsynced-writes",
        faults: &[(Kind::CutAtWrite, 1), (Kind::PowerCutAll, 1)],
        is_reached: |it| it.faults >= 2 && it.lost_writes > 0,
    },
    Script {
        name: "failed-sync-stops-the-node",
        faults: &[(Kind::SyncError, 1)],
        // The driver cuts the power of a node whose replica has stopped.
        is_reached: |it| it.power_cuts > 0,
    },
    Script {
        name: "lagging-node-installs-a-snapshot",
        faults: &[(Kind::Kill, 3)],
        is_reached: |it| it.kills > 0 && it.snapshots_installed > 0,
    },
    Script {
        name: "node-starts-on-an-old-copy",
        faults: &[(Kind::Kill, 3), (Kind::OldCopy, 3)],
        is_reached: |it| it.copies > 0,
    },
];

/// Sets what the scripts depend on: three voters, busy clients, a short log, and syncs that take time.
pub(crate) fn configure(config: &mut RunConfig) {
    config.nodes = 3;
    config.voters = 3;
    config.older = 0;
    config.clients = 5;
    config.think_ms = (0, 20);
    config.fault_every_ms = (2_000, 2_000);
    config.fault_lasts_ms = (1_000, 1_000);
    config.limits.snapshot_entries = 20;
    config.limits.keep_entries = 0;
    config.disk_profile.sync_ms = (2, 6);
    config.is_resized = false;
    config.small_tables = None;
}
