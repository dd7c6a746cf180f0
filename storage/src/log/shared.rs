//! State shared between a log's callers and its writer thread: the index, the queue and the fatal error, if
//! any.
use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::SyncCallback;
use super::index::{Location, LogIndex};
use super::segment_file;
use super::segment_pool::SegmentPool;

/// The maximum number of records in one batch.
const BATCH_RECORDS_MAX: usize = 4096;
/// A batch takes no further record when it has this many bytes.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// One record for the writer.
pub(super) struct QueuedRecord {
    pub(super) record: LogRecord,
    pub(super) done: Option<SyncCallback>,
    /// Its share of the limit for unsynced bytes. It is released when the record is synced.
    pub(super) permit: Option<OwnedSemaphorePermit>,
}

pub(super) enum LogRecord {
    Append {
        number: u64,
        entries: Vec<(u64, Bytes)>,
    },
    Vote(Bytes),
    Committed(Bytes),
    Truncate(u64),
    Purge {
        index: u64,
        marker: Bytes,
    },
    /// Begins a segment in a new file. Nothing is stored for it.
    Seal,
}

impl LogRecord {
    fn bytes(&self) -> usize {
        match self {
            LogRecord::Append { entries, .. } => entries.iter().map(|(_, entry)| entry.len()).sum(),
            LogRecord::Vote(bytes) | LogRecord::Committed(bytes) => bytes.len(),
            LogRecord::Truncate(_) | LogRecord::Seal => 0,
            LogRecord::Purge { marker, .. } => marker.len(),
        }
    }
}

/// Why the log accepts no more writes.
#[derive(Clone, Debug)]
pub(super) struct ClosedReason {
    kind: io::ErrorKind,
    reason: String,
}

impl ClosedReason {
    pub(super) fn error(&self) -> io::Error {
        io::Error::new(self.kind, self.reason.clone())
    }
}

/// Callers and the writer thread share this.
pub(super) struct SharedLog {
    pub(super) dir: PathBuf,
    pub(super) pool: SegmentPool,
    pub(super) syncs: AtomicU64,
    /// The files of segments below this one are never reused.
    pub(super) sealed_below: AtomicU64,
    /// The first corruption that a read found.
    pub(super) corruption: OnceLock<String>,
    /// Limits the unsynced bytes. One permit is 1 KiB.
    pub(super) permits: Arc<Semaphore>,
    state: Mutex<IndexAndQueue>,
    work: Condvar,
}

pub(super) struct IndexAndQueue {
    pub(super) index: LogIndex,
    pub(super) files: BTreeMap<u64, Arc<File>>,
    pub(super) appends: u64,
    pub(super) closed: Option<ClosedReason>,
    queue: VecDeque<QueuedRecord>,
    /// True if the queue has a record that must be written soon (any except `Committed`).
    is_urgent: bool,
    is_closing: bool,
}

/// What the writer has written and synced.
#[derive(Debug, Default)]
pub(super) struct SyncedEntries {
    pub(super) entries: Vec<(u64, u64, Location)>,
    /// The oldest segment that is still needed.
    pub(super) base: u64,
}

impl SharedLog {
    pub(super) fn new(
        dir: PathBuf,
        pool: SegmentPool,
        permits: usize,
        index: LogIndex,
        files: BTreeMap<u64, Arc<File>>,
    ) -> SharedLog {
        SharedLog {
            dir,
            pool,
            syncs: AtomicU64::new(0),
            sealed_below: AtomicU64::new(0),
            corruption: OnceLock::new(),
            permits: Arc::new(Semaphore::new(permits)),
            state: Mutex::new(IndexAndQueue {
                index,
                files,
                appends: 0,
                closed: None,
                queue: VecDeque::new(),
                is_urgent: false,
                is_closing: false,
            }),
            work: Condvar::new(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, IndexAndQueue> {
        self.state.lock()
    }

    /// Changes the index and queues the matching record, under one lock.
    pub(super) fn enqueue(
        &self,
        prepare: impl FnOnce(&mut IndexAndQueue) -> io::Result<Option<QueuedRecord>>,
    ) -> io::Result<()> {
        let mut state = self.lock();
        if let Some(reason) = &state.closed {
            return Err(reason.error());
        }
        let Some(queued) = prepare(&mut state)? else {
            return Ok(());
        };
        if matches!(queued.record, LogRecord::Committed(_)) {
            let last = state.queue.back_mut();
            match last.filter(|last| matches!(last.record, LogRecord::Committed(_))) {
                Some(last) => *last = queued,
                None => state.queue.push_back(queued),
            }
            return Ok(());
        }
        state.queue.push_back(queued);
        let was_urgent = std::mem::replace(&mut state.is_urgent, true);
        drop(state);
        if !was_urgent {
            self.work.notify_one();
        }
        Ok(())
    }

    /// Waits for work and returns up to one batch of it. Returns `None` after the end of the log.
    pub(super) fn next_records(&self) -> Option<Vec<QueuedRecord>> {
        self.wait_for_work();
        // Lets other threads run first, since they may queue more records. Even a small batch costs
        // a page and a sync. If no other thread is ready, this takes no time.
        std::thread::yield_now();
        let mut state = self.lock();
        let mut records = Vec::with_capacity(state.queue.len().min(BATCH_RECORDS_MAX));
        let mut bytes = 0;
        while records.len() < BATCH_RECORDS_MAX && bytes < BATCH_BYTES_MAX {
            let Some(queued) = state.queue.pop_front() else {
                break;
            };
            bytes += queued.record.bytes();
            records.push(queued);
        }
        if state.queue.is_empty() {
            state.is_urgent = false;
        }
        (!records.is_empty() || !state.is_closing).then_some(records)
    }

    fn wait_for_work(&self) {
        let has_none = |state: &mut IndexAndQueue| !state.is_urgent && !state.is_closing;
        self.work.wait_while(&mut self.lock(), has_none);
    }

    /// Updates the index, releases purged segments, and calls the callbacks in order.
    pub(super) fn complete(&self, records: Vec<QueuedRecord>, synced: SyncedEntries) {
        let released = {
            let mut state = self.lock();
            for (index, append, location) in synced.entries {
                state.index.written(index, append, location);
            }
            state.index.shrink_cache();
            let needed = state.files.split_off(&synced.base);
            std::mem::replace(&mut state.files, needed)
        };
        for (sequence, file) in released {
            // If a reader still holds the file, it can read on, and the segment is not reused.
            let path = segment_file::segment_path(&self.dir, sequence);
            let is_reusable = sequence >= self.sealed_below.load(Ordering::Relaxed);
            let file = Arc::into_inner(file).filter(|_| is_reusable);
            if let Err(error) = self.pool.recycle(&path, file) {
                tracing::warn!(%error, segment = sequence, "could not release a purged log segment");
            }
        }
        for queued in records {
            drop(queued.permit);
            if let Some(done) = queued.done {
                done(Ok(()));
            }
        }
    }

    /// Ends the log for good. All queued and later records fail.
    pub(super) fn fail(&self, error: &io::Error, records: Vec<QueuedRecord>) {
        tracing::error!(%error, "could not write the log; it accepts no further writes");
        let reason = ClosedReason {
            kind: error.kind(),
            reason: format!("the log cannot be written: {error}"),
        };
        self.finish(reason, records);
    }

    /// Begins to close the log. The writer finishes the queue; later records fail.
    pub(super) fn begin_close(&self) -> io::Result<()> {
        let mut state = self.lock();
        let failed = state.closed.clone().filter(|_| !state.is_closing);
        state.is_closing = true;
        state.closed.get_or_insert_with(|| ClosedReason {
            kind: io::ErrorKind::BrokenPipe,
            reason: "the log is closed".to_owned(),
        });
        drop(state);
        self.permits.close();
        self.work.notify_one();
        failed.map_or(Ok(()), |reason| Err(reason.error()))
    }

    pub(super) fn closed_error(&self) -> io::Error {
        let state = self.lock();
        state.closed.as_ref().map_or_else(
            || io::Error::other("the log accepts no further writes"),
            ClosedReason::error,
        )
    }

    fn finish(&self, reason: ClosedReason, mut records: Vec<QueuedRecord>) {
        let waiting = {
            let mut state = self.lock();
            state.closed = Some(reason.clone());
            std::mem::take(&mut state.queue)
        };
        self.permits.close();
        records.extend(waiting);
        for queued in records {
            if let Some(done) = queued.done {
                done(Err(reason.error()));
            }
        }
    }
}
