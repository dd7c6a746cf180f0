//! How much availability each kind of fault may cost. A test compares this table with `docs/reference/availability.md`.
use serde::{Deserialize, Serialize};

/// Added to each time budget of a cluster with long election timeouts, as in the network profile `wan`.
const WAN_EXTRA_MS: u64 = 2_000;
/// While a fault lengthens links, a gap may last this many of their round trips. A failover under load takes up to 21.
pub(super) const GAP_ROUND_TRIPS: u64 = 24;

/// Faults that share a budget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// No fault, or one that clients should not notice, such as a wrong clock.
    #[default]
    Minor,
    /// The bucket fails, which exempts video.
    Bucket,
    /// A process ends, and starts again.
    Crash,
    Pause,
    Partition,
    /// Links delay, lose or reorder packets.
    Lossy,
    /// A disk, a link or a process is very slow.
    Grey,
    /// The leader dies during a grey fault.
    GreyCrash,
    Overload,
}

/// The limits for one service of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// The longest gap while the fault is active.
    pub gap_ms: u64,
    /// The longest gap after it has ended.
    pub recovery_ms: u64,
    /// The share of probes that may fail once `gap_ms` has passed.
    pub failed_percent: u64,
}

impl FaultKind {
    /// Returns the budget. `is_wan` says that the cluster has long election timeouts.
    pub fn budget(self, is_wan: bool) -> Budget {
        let (gap_s, recovery_s, failed_percent) = match self {
            Self::Minor => (2, 2, 5),
            Self::Bucket => (2, 10, 5),
            Self::Crash => (4, 10, 5),
            Self::Pause => (4, 5, 5),
            Self::Partition => (4, 2, 5),
            Self::Lossy => (5, 5, 25),
            Self::Grey => (5, 5, 5),
            Self::GreyCrash => (6, 10, 5),
            Self::Overload => (10, 5, 100),
        };
        let extra_ms = if is_wan { WAN_EXTRA_MS } else { 0 };
        Budget {
            gap_ms: gap_s * 1_000 + extra_ms,
            recovery_ms: recovery_s * 1_000 + extra_ms,
            failed_percent,
        }
    }
}
