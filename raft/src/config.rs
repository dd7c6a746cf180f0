//! Builds openraft's configuration from this crate's options.
use openraft::{Config, SnapshotPolicy};

use crate::options::Options;

/// openraft's own election timeout and leader lease, at least. [`crate::election`] acts long before it.
const LAST_RESORT_MS: u64 = 60_000;
/// Longer than any snapshot takes: `Limits::transfer_stall` ends a transfer that makes no progress.
const SNAPSHOT_TIMEOUT_MS: u64 = 600_000;
/// Entries in one append; the log store's reader limits the bytes.
const APPEND_ENTRIES_MAX: u64 = 1_024;
/// Entries are purged in groups, because each purge costs a write.
const PURGE_BATCH: u64 = 256;
const CHANNEL: u64 = 4_096;
/// Applies and snapshots in progress between the core and the state machine.
const MACHINE_CHANNEL: u64 = 256;

/// # Errors
/// When the timing contradicts itself; written for the operator.
pub(crate) fn config(options: &Options) -> Result<Config, String> {
    let timing = &options.timing;
    let last_resort_ms = LAST_RESORT_MS.max(4 * timing.election_max_ms);
    Config {
        cluster_name: "yin".to_owned(),
        heartbeat_interval: timing.heartbeat_ms,
        election_timeout_min: last_resort_ms + timing.election_min_ms,
        election_timeout_max: last_resort_ms + timing.election_max_ms,
        // Without it, a node that comes back raises the term and deposes a good leader.
        enable_pre_vote: Some(true),
        // A restarted leader would skip the pre-vote, and could depose its successor.
        enable_leader_restore: Some(false),
        allow_log_reversion: None,
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: options.limits.keep_entries,
        purge_batch_size: PURGE_BATCH.min(options.limits.keep_entries.max(1)),
        max_payload_entries: APPEND_ENTRIES_MAX,
        install_snapshot_timeout: SNAPSHOT_TIMEOUT_MS,
        api_channel_size: Some(CHANNEL),
        notification_channel_size: Some(CHANNEL),
        state_machine_channel_size: Some(MACHINE_CHANNEL),
        heartbeat_min_interval: Some(0),
        backoff: Some(format!("{}ms", 2 * timing.heartbeat_ms)),
        ..Config::default()
    }
    .validate()
    .map_err(|error| error.to_string())
}
