//! The interface of the state store: read views, atomic commits and snapshots.
use std::sync::Arc;

use bytes::Bytes;
use model::engine::overlay::Changes;
use model::engine::view::View;
use model::error::Fault;

mod cache_shard;
mod cached_view;
mod common;
mod database;
mod durable_file;
mod engine;
mod files;
mod flush;
mod gap_cache;
mod key;
mod lsm_tree;
mod max_keys;
pub mod memory;
mod memtable;
pub mod options;
pub mod rocks;
mod rocks_view;
pub mod salvage;
mod scrub;
mod snapshot_build;
mod snapshot_format;
mod snapshot_install;
mod snapshot_receive;
mod snapshot_send;
mod snapshot_store;
mod tombstones;
mod value_cache;
mod value_versions;
mod versioned_map;

/// Why a state cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum StateOpenError {
    /// The state is older than what was durable. The log may no longer hold the missing entries.
    #[error("the state in {dir} has lost durable commits (it is at commit {found} of {durable})")]
    Behind {
        dir: String,
        found: u64,
        durable: u64,
    },
    /// Files of the state are corrupt.
    #[error("the state is corrupt: {what}")]
    Corrupt { what: String },
    /// The directory belongs to another node.
    #[error(
        "the state in {dir} belongs to {found}, not to {expected}: point this node at its own data directory"
    )]
    Foreign {
        dir: String,
        found: String,
        expected: String,
    },
    /// There should be a state, but there is none.
    #[error("the state in {dir} is missing: the directory was wiped")]
    Missing { dir: String },
    #[error(transparent)]
    Fault(#[from] Fault),
}

/// A view that can be sent between threads.
pub type SharedView = Arc<dyn View + Send + Sync>;

/// A consistent view, with the marker that was committed with it.
#[derive(Clone)]
pub struct MarkedView {
    pub view: SharedView,
    /// The marker of the last commit in this view; empty before the first commit.
    pub marker: Bytes,
}

/// A complete snapshot on this disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    pub id: String,
    /// The marker of the state from which the snapshot was taken.
    pub marker: Bytes,
    /// Size of its stream in bytes.
    pub bytes: u64,
}

/// Receives the stream of a snapshot.
pub trait SnapshotSink: Send {
    /// Takes the next part of the stream. It may have any size.
    ///
    /// # Errors
    /// When the disk fails or the stream is not a snapshot.
    fn write(&mut self, chunk: &[u8]) -> Result<(), Fault>;

    /// Checks that the whole snapshot arrived intact and makes it durable. It does not install it.
    ///
    /// # Errors
    /// When bytes are missing or corrupt.
    fn finish(self: Box<Self>) -> Result<SnapshotInfo, Fault>;
}

/// The state of one node. All calls block: call them outside async threads when they may take long.
pub trait StateStore: Send + Sync + 'static {
    /// Describes the corruption, if any was found since the state was opened. The node must then
    /// stop serving from this state, which can never be opened again.
    fn corruption(&self) -> Option<String> {
        None
    }

    /// Describes a read that failed in the last minute, if any. Further reads may fail, although
    /// the state may be intact.
    fn rejected(&self) -> Option<String> {
        None
    }

    /// Records corruption that the caller found, for example entries that neither the state nor the
    /// log has.
    fn note_corruption(&self, _what: &str) {}

    /// Returns a view of the last commit.
    fn read(&self) -> Result<MarkedView, Fault>;

    /// Commits `changes` and `marker` together, or neither. A kill or a power cut may undo the newest
    /// commits that were not made durable yet, but never one in the middle. A normal close undoes
    /// nothing.
    ///
    /// # Errors
    /// When the disk fails; the replica must stop.
    fn commit(&self, changes: Changes, marker: Bytes) -> Result<(), Fault>;

    /// Makes all commits so far survive a kill and a power cut. Returns the marker of the last of them.
    fn make_durable(&self) -> Result<Bytes, Fault>;

    /// Writes a durable snapshot of the last commit and keeps it.
    fn build_snapshot(&self) -> Result<SnapshotInfo, Fault> {
        self.build_snapshot_while(&|| true)
    }

    /// Like [`StateStore::build_snapshot`], but can be cancelled. It calls `is_wanted`
    /// repeatedly while it writes. When that returns false, it stops and removes what it wrote.
    ///
    /// # Errors
    /// When the disk fails, or `is_wanted` returned false.
    fn build_snapshot_while(&self, is_wanted: &dyn Fn() -> bool) -> Result<SnapshotInfo, Fault>;

    /// Lists the complete snapshots on this disk, built or received, oldest first. They survive
    /// restarts. Each one stays until [`StateStore::drop_snapshot`]. This crate cannot tell which of
    /// them is the newest state: only the layers above can read the markers.
    fn snapshots(&self) -> Result<Vec<SnapshotInfo>, Fault>;

    /// Drops the snapshot `id`, if it exists. A stream that is being read can still be read to its end.
    fn drop_snapshot(&self, id: &str) -> Result<(), Fault>;

    /// Returns the stream of the snapshot `id` in chunks of at most 1 MiB. The snapshot is kept until
    /// the iterator is dropped.
    ///
    /// # Errors
    /// When there is no such snapshot.
    fn snapshot_chunks(
        &self,
        id: &str,
    ) -> Result<Box<dyn Iterator<Item = Result<Bytes, Fault>> + Send>, Fault>;

    /// Begins to receive a snapshot.
    fn receive_snapshot(&self) -> Result<Box<dyn SnapshotSink>, Fault>;

    /// Replaces the whole state by the snapshot `id`, atomically and durably.
    ///
    /// # Errors
    /// When the disk fails. The state is then the old one.
    fn install_snapshot(&self, id: &str) -> Result<(), Fault>;
}
