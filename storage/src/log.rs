//! The interface of the Raft log. Entries, votes and markers are durable before they are acknowledged.
use std::io;
use std::ops::Range;

use bytes::Bytes;
use futures_util::future::BoxFuture;

mod create;
mod frame;
mod index;
mod lock;
pub mod memory;
mod read;
mod recover;
pub mod salvage;
pub mod segment;
mod segment_file;
mod segment_pool;
mod shared;
mod synced_file;
mod writer;

/// Called exactly once, after the sync or its failure. Callbacks run in the order of the calls.
pub type SyncCallback = Box<dyn FnOnce(io::Result<()>) + Send>;

/// What a log contains. Entries, vote and markers are opaque bytes here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogStatus {
    /// Index of the first entry.
    pub first: Option<u64>,
    /// Index of the last entry.
    pub last: Option<u64>,
    /// The marker of the last purge.
    pub purged: Option<Bytes>,
    pub vote: Option<Bytes>,
    /// The marker of the last committed entry. It may be outdated.
    pub committed: Option<Bytes>,
}

/// Why a log cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum LogOpenError {
    /// Synced bytes are missing or changed. The node must not vote with the rest.
    #[error("the log is corrupt: {what}")]
    Corrupt { what: String },
    /// The directory belongs to another node.
    #[error(
        "the log in {dir} belongs to {found}, not to {expected}: point this node at its own data directory"
    )]
    Foreign {
        dir: String,
        found: String,
        expected: String,
    },
    /// There should be a log, but there is none.
    #[error("the log in {dir} is missing: the directory was wiped")]
    Missing { dir: String },
    #[error("the log cannot be read: {0}")]
    Io(#[from] io::Error),
}

/// The log of one node. Clones share it. Calls take effect one after another.
pub trait LogStore: Send + Sync + 'static {
    /// Describes the corruption, if a read has found any since the log was opened.
    fn corruption(&self) -> Option<String> {
        None
    }

    /// Returns the current contents, including unsynced entries.
    fn status(&self) -> LogStatus;

    /// Returns the total size of the current entries in `range`.
    fn bytes(&self, range: Range<u64>) -> u64;

    /// Appends contiguous entries. They are readable when this returns; `done` is called when they are
    /// synced. Waits while too much is unsynced.
    fn append(
        &self,
        entries: Vec<(u64, Bytes)>,
        done: SyncCallback,
    ) -> BoxFuture<'_, io::Result<()>>;

    /// Replaces the vote. Returns when it is synced.
    fn save_vote(&self, vote: Bytes) -> BoxFuture<'_, io::Result<()>>;

    /// Records what is committed, without a sync of its own.
    fn save_committed(&self, committed: Bytes) -> BoxFuture<'_, io::Result<()>>;

    /// Removes all entries from `index` on.
    fn truncate_from(&self, index: u64) -> BoxFuture<'_, io::Result<()>>;

    /// Removes all entries up to and including `index`, and stores `marker`.
    fn purge_to(&self, index: u64, marker: Bytes) -> BoxFuture<'_, io::Result<()>>;

    /// Returns the entries in `range`, oldest first, up to about `bytes_max`, but at least one. Stops
    /// at the first missing index.
    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<(u64, Bytes)>>;
}
