//! Decides when to build a snapshot: after a given number of entries or bytes, or when a peer would otherwise
//! have too much log to replay. The next snapshot is deferred while a peer is still receiving the previous one.
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use crate::core::Core;
use crate::interface::{Error, Status};
use crate::status;

const EVERY: Duration = Duration::from_secs(1);
/// How long a requested snapshot may take.
const NOW_TIMEOUT: Duration = Duration::from_secs(600);
/// How often the request is repeated, in case another snapshot was being taken.
const AGAIN: Duration = Duration::from_millis(200);
/// A peer applies one byte of entries in the time in which this many bytes of a snapshot are built, sent and
/// installed. An estimate: a like of 76 bytes takes 24 µs; 367 MB took 20 s at most, which gives 6. In doubt
/// a new one is taken, because it serves the next peer as well.
const BYTES_PER_APPLIED: u64 = 16;
/// While a peer gets the latest snapshot, the next one is due only after this many times as much. That is up to
/// 1 GiB of log, and 128 MB of memory for the places of its entries.
const LATE_TIMES: u64 = 4;

/// Has snapshots taken when they are due, until the replica stops.
pub(crate) async fn run(core: Arc<Core>) {
    let mut stopping = core.stopping.subscribe();
    let mut every = tokio::time::interval(EVERY);
    every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    // What was applied when the last snapshot was requested. Bytes count from this start, so earlier ones are
    // below zero.
    let mut index = 0;
    let mut bytes = 0_u64.wrapping_sub(behind(&core));
    loop {
        tokio::select! {
            biased;
            _ = stopping.wait_for(|is_stopping| *is_stopping) => return,
            _ = every.tick() => {}
        }
        let status = status::now(&core);
        let limits = &core.options.limits;
        let applied_bytes = core.applied.applied_bytes.load(Ordering::Relaxed);
        let since = status
            .applied_index
            .saturating_sub(status.snapshot_index.max(index));
        let times = if is_needed(&core, &status) {
            LATE_TIMES
        } else {
            1
        };
        let since_bytes = applied_bytes.wrapping_sub(bytes);
        let is_due = since >= limits.snapshot_entries.saturating_mul(times)
            || (since > 0 && since_bytes >= limits.snapshot_bytes.saturating_mul(times));
        if is_due && let Ok(raft) = core.raft() {
            index = status.applied_index;
            bytes = applied_bytes;
            if let Err(error) = raft.trigger().snapshot().await {
                tracing::warn!(%error, "could not build a snapshot");
            }
        }
    }
}

/// Returns whether a peer still needs the latest snapshot, or the log behind it.
fn is_needed(core: &Core, status: &Status) -> bool {
    let keep = core.options.limits.keep_entries;
    let enough = status.last_log_index.saturating_sub(keep);
    let outgoing = &core.outgoing_snapshots;
    // On a full disk, the log has to make space.
    !core.is_disk_low() && outgoing.is_needed(&status.replicated, enough)
}

/// Returns the bytes of all entries that were applied since the last snapshot.
fn behind(core: &Core) -> u64 {
    let status = status::now(core);
    core.log
        .bytes(status.snapshot_index + 1..status.applied_index + 1)
}

/// Makes a new node start from a snapshot, if that is cheaper than applying the whole log.
pub(crate) async fn before_newcomer(core: &Core) {
    // openraft sends the log as long as it has the first entry. The others stay, for followers that lag.
    if status::now(core).purged_index == 0
        && renew(core, 0, 0).await
        && let Ok(raft) = core.raft()
        && let Err(error) = raft.trigger().purge_log(1).await
    {
        tracing::warn!(%error, "could not purge the log; a new node will apply all of it");
    }
}

/// Takes a new snapshot if a peer would have more to apply after the latest one than a new one costs. Returns
/// true when there is a newer one now. The latest one has `bytes` bytes and ends at entry `reach`, 0 when
/// there is none.
pub(crate) async fn renew(core: &Core, reach: u64, bytes: u64) -> bool {
    let behind = core.log.bytes(reach + 1..u64::MAX);
    let is_stale = behind >= core.options.limits.stale_bytes
        && behind.saturating_mul(BYTES_PER_APPLIED) >= bytes;
    if !is_stale || core.is_disk_low() || is_needed(core, &status::now(core)) {
        return false;
    }
    tracing::info!(behind, "a peer needs a snapshot; building a new one");
    match take_now(core).await {
        Ok(()) => true,
        Err(error) => {
            tracing::warn!(%error, "could not build a new snapshot; sending the peer an old one");
            false
        }
    }
}

/// Takes a snapshot that holds at least what is applied now.
///
/// # Errors
/// As [`crate::replica::Replica::snapshot_now`].
pub(crate) async fn take_now(core: &Core) -> Result<(), Error> {
    let deadline = Instant::now() + NOW_TIMEOUT;
    let target = core.applied.progress.applied();
    loop {
        let raft = core.raft()?;
        if status::now(core).snapshot_index >= target {
            return Ok(());
        }
        if core.is_disk_low() {
            return Err(core.unavailable("snapshots are not built while the disk is nearly full"));
        }
        raft.trigger()
            .snapshot()
            .await
            .map_err(|fatal| core.unavailable(fatal.to_string()))?;
        let mut status = core.status.subscribe();
        let taken = status.wait_for(|status| status.snapshot_index >= target);
        let again = deadline.min(Instant::now() + AGAIN);
        if matches!(tokio::time::timeout_at(again, taken).await, Ok(Ok(_))) {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(core.unavailable("timed out building the snapshot"));
        }
    }
}
