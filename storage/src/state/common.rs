//! Helpers shared by the state's modules. This module imports none of them, to avoid import cycles.
use std::fmt::Display;

use model::error::Fault;

/// Counts commits from 1 on. It never goes back, not even when a snapshot is installed.
pub(super) type Version = u64;

/// Returns a fault that reports what failed, and why.
pub(super) fn fault(what: &str, error: &dyn Display) -> Fault {
    Fault(format!("{what}: {error}"))
}

/// Returns the fault of a snapshot whose build was cancelled.
pub(super) fn snapshot_cancelled() -> Fault {
    Fault("the snapshot is no longer needed".to_owned())
}

/// Returns an index below `count` for a hash.
pub(super) fn index_of_hash(hash: u64, count: usize) -> usize {
    usize::try_from(hash % count as u64).expect("less than a small constant")
}
