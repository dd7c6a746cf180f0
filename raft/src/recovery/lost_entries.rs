//! Detects a leader that lacks entries which this node has applied. In Raft, this happens only if a majority of
//! the voters that stored these entries has lost them.
//!
//! This node cannot follow such a leader. Instead, it rejoins as a new learner, and its old data,
//! including those entries, is preserved.
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use openraft::raft::AppendEntriesRequest;
use transport::network::HandlerError;

use crate::codec;
use crate::core::Core;
use crate::types::{LogId, Types};

/// The latest term in which the leader is known to have everything that this node has applied.
#[derive(Default)]
pub(crate) struct VerifiedTerm(AtomicU64);

impl VerifiedTerm {
    /// Records that the leader of `term` has everything that this node has applied.
    pub(crate) fn note(&self, term: u64) {
        self.0.fetch_max(term, Ordering::Relaxed);
    }
}

/// Checks whether the sender of an append has everything that this node has applied. Returns true if that is
/// certain once openraft accepts the append.
///
/// # Errors
/// When it lacks something. This node's data then counts as corrupt.
pub(crate) fn check_append(
    core: &Core,
    request: &AppendEntriesRequest<Types>,
) -> Result<bool, HandlerError> {
    let term = request.vote.leader_id.term;
    if core.verified_term.0.load(Ordering::Relaxed) >= term {
        return Ok(true);
    }
    let Some(applied) = applied(core)? else {
        return Ok(true);
    };
    // If two logs have the same entry, all entries before it are the same too. So one comparison is enough,
    // at the last entry that both can have.
    let last = request.entries.last().map(|entry| entry.log_id);
    let last = last.or(request.prev_log_id);
    let entries = request.entries.iter().map(|entry| entry.log_id);
    let reported = [request.prev_log_id, request.leader_commit];
    let reported = reported.into_iter().flatten().chain(entries);
    let shared = reported.filter(|id| id.index() <= applied.index());
    if let Some(theirs) = shared.max_by_key(|id| id.index()) {
        let ours = match theirs.index() == applied.index() {
            true => Some(applied),
            false => {
                id_at(core, theirs.index()).map_err(|error| HandlerError(error.to_string()))?
            }
        };
        // A leader of an earlier term may rightly lack applied entries. openraft rejects its append.
        if term > applied.committed_leader_id().term && ours.is_some_and(|ours| ours != theirs) {
            return Err(has_lost(core, applied));
        }
    }
    Ok(last.is_some_and(|last| last.index() >= applied.index()))
}

/// Checks whether a snapshot up to `last` can hold everything that this node has applied.
///
/// # Errors
/// As [`check_append`].
pub(crate) fn check_snapshot(core: &Core, last: Option<LogId>) -> Result<(), HandlerError> {
    let Some((last, applied)) = last.zip(applied(core)?) else {
        return Ok(());
    };
    // In one log, terms never fall.
    let is_other = last.index() < applied.index()
        && last.committed_leader_id().term > applied.committed_leader_id().term;
    if is_other {
        return Err(has_lost(core, applied));
    }
    Ok(())
}

fn applied(core: &Core) -> Result<Option<LogId>, HandlerError> {
    let applied = core.applied.durability.applied();
    applied.map_err(|fault| HandlerError(fault.to_string()))
}

/// Returns the id of this node's entry at `index`; `None` when the log no longer holds it.
pub(crate) fn id_at(core: &Core, index: u64) -> io::Result<Option<LogId>> {
    let entries = core.log.read(index..index + 1, 1)?;
    let entry = entries.first().map(|(_, bytes)| codec::decode_entry(bytes));
    Ok(entry.transpose()?.map(|entry| entry.log_id))
}

fn has_lost(core: &Core, applied: LogId) -> HandlerError {
    let reason = format!(
        "the cluster has lost acknowledged entries: this node has them up to entry {}, but the \
         leader has different entries at those indexes. A majority of the voters must have been \
         started from older copies of their data",
        applied.index()
    );
    core.applied.durability.note_corruption(&reason);
    HandlerError(reason)
}
