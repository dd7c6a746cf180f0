//! Prepares the stores before openraft starts: syncs the log, and reconciles it with the state.
//!
//! The state can be ahead of the log. An entry is applied as soon as a quorum has synced it, and this node may
//! not be part of that quorum. If the process is then killed, the state retains the entry, but the log loses
//! its unwritten tail. openraft treats such a state as an installed snapshot: it requires that the log has no
//! conflicting entry at that index, purges the log up to that index, and needs a snapshot that covers it. This
//! module therefore truncates conflicting entries and builds that snapshot.
use std::io;
use std::sync::Arc;

use storage::log::LogStore;

use crate::codec;
use crate::store::snapshot::Durability;
use crate::types::{LogId, index_of};

/// Has the disk confirm what the log holds, before openraft tells other nodes about it.
///
/// After a failed sync, or a kill before the sync, a log still shows its last entries. openraft would repeat
/// a vote and acknowledge entries that it finds there, without a new write.
pub(crate) async fn confirm(log: &dyn LogStore) -> io::Result<()> {
    match log.status().vote {
        // The log keeps all writes in order: once this one is on the disk, all earlier ones are too.
        Some(vote) => log.save_vote(vote).await,
        None => Ok(()),
    }
}

/// Cuts off log entries that differ from those that the state has applied. Takes a snapshot if the state is
/// ahead of the log.
pub(crate) async fn reconcile(durability: &Arc<Durability>, log: &dyn LogStore) -> io::Result<()> {
    let this = Arc::clone(durability);
    let applied = durability.work(move || this.applied()).await?;
    check_no_gap(durability, log, index_of(applied.as_ref()))?;
    let Some(applied) = applied else {
        return Ok(());
    };
    cut_off_others(log, applied).await?;
    if last_index(log)? >= applied.index() {
        return Ok(());
    }
    tracing::info!(
        index = applied.index(),
        "the state is ahead of the log; replacing the log with a snapshot"
    );
    let this = Arc::clone(durability);
    durability.work(move || this.cover(applied)).await
}

/// Fails if entries are missing between the end of the state and the start of the log. A snapshot that had
/// them was corrupt, or the state is an old one.
fn check_no_gap(durability: &Durability, log: &dyn LogStore, applied: u64) -> io::Result<()> {
    let purged = purged(log)?;
    if purged <= applied {
        return Ok(());
    }
    let what =
        format!("the state ends at entry {applied}, but the log begins after entry {purged}");
    durability.note_corruption(&what);
    Err(io::Error::new(io::ErrorKind::InvalidData, what))
}

fn purged(log: &dyn LogStore) -> io::Result<u64> {
    match log.status().purged {
        Some(marker) => Ok(codec::decode_log_id(&marker)?.index()),
        None => Ok(0),
    }
}

/// Returns the index at which the log ends, purged entries included.
pub(crate) fn last_index(log: &dyn LogStore) -> io::Result<u64> {
    Ok(log.status().last.unwrap_or(0).max(purged(log)?))
}

async fn cut_off_others(log: &dyn LogStore, applied: LogId) -> io::Result<()> {
    let index = applied.index();
    let status = log.status();
    let is_there = status.first.is_some_and(|first| first <= index)
        && status.last.is_some_and(|last| last >= index);
    if !is_there {
        return Ok(());
    }
    let entries = log.read(index..index + 1, 1)?;
    let Some((_, bytes)) = entries.first() else {
        return Ok(());
    };
    if codec::decode_entry(bytes)?.log_id != applied {
        tracing::warn!(
            index,
            "the log conflicts with the applied state; truncating it"
        );
        log.truncate_from(index).await?;
    }
    Ok(())
}
