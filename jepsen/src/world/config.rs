//! The configuration of the nodes, with small limits, so that rare code paths run often.

/// The election timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Election {
    /// The production default: 200 to 700 ms.
    Normal,
    /// About half of that. Causes more elections, some due only to CPU starvation.
    Fast,
    /// About four times that, for a busy machine.
    Slow,
    /// The network profile `wan`: 500 to 1,250 ms.
    Wan,
}

impl Election {
    /// Heartbeat, shortest and longest election timeout, in milliseconds.
    pub(crate) fn timing_ms(self) -> (u64, u64, u64) {
        match self {
            Self::Fast => (50, 200, 400),
            Self::Normal => (100, 200, 700),
            Self::Slow => (200, 1_200, 2_400),
            Self::Wan => (250, 500, 1_250),
        }
    }
}

/// Returns the settings for a run with faults.
pub(crate) fn text(election: Election) -> String {
    let (heartbeat, shortest, longest) = election.timing_ms();
    let timing = match election {
        Election::Wan => "[cluster]\nprofile = \"wan\"\n[raft]".into(),
        _ => format!(
            "[raft]\nheartbeat_ms = {heartbeat}\nelection_min_ms = {shortest}\nelection_max_ms = {longest}"
        ),
    };
    format!(
        "{timing}
snapshot_entries = 400
keep_entries = 100
{SMALL}"
    )
}

/// Small stores, and no limits for the few addresses of the clients.
const SMALL: &str = "[storage]
disk_reserve_bytes = 33554432
spool_reserve_bytes = 33554432
log_segment_bytes = 2097152
[api.upload]
covers_parallel_max = 1
[api.limits]
register_per_address = { per_second = 0, burst = 0 }
login_per_address = { per_second = 0, burst = 0 }
upload_per_address = { per_second = 0, burst = 0 }
upload_per_user = { per_second = 0, burst = 0 }
write_per_address = { per_second = 0, burst = 0 }
write_per_user = { per_second = 0, burst = 0 }
";
