//! Stores the log on disk in preallocated segment files, which are reused. One thread writes them.
//!
//! A call changes the index in memory and queues a record, in one step under one lock. The writer thread turns
//! the queue into batches. So the order on disk is the order of the calls.
use std::fs;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::create::first_segment;
use super::index::{EntrySlot, EntrySource, Location, LogIndex, check_follow, check_payloads};
use super::lock::DirectoryLock;
use super::read::{read_entries, read_error};
use super::recover::{self, LastIndexes, Recovered};
use super::segment_file::{self, LogSummary};
use super::segment_pool::SegmentPool;
use super::shared::{LogRecord, QueuedRecord, SharedLog};
use super::synced_file::SyncedFile;
use super::writer::LogWriter;
use super::{LogOpenError, LogStatus, LogStore, SyncCallback};
use crate::directory_owner::DirectoryOwner;

/// One permit allows this many unsynced bytes.
const PERMIT_BYTES: usize = 1024;

/// Sizes of files and buffers of the log.
#[derive(Clone, Debug)]
pub struct Options {
    /// Size of a segment file, at least 8 KiB. A larger entry gets a larger file.
    pub segment_bytes: u64,
    /// How many bytes of the newest entries stay in memory.
    pub cache_bytes: usize,
    /// When this many bytes are unsynced, `append` waits.
    pub unsynced_bytes_max: usize,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            segment_bytes: 64 << 20,
            cache_bytes: 8 << 20,
            unsynced_bytes_max: 16 << 20,
        }
    }
}

/// The log of one node on disk. Clones share it. It is closed when the last clone is dropped.
#[derive(Clone)]
pub struct SegmentLog {
    inner: Arc<SegmentLogInner>,
}

struct SegmentLogInner {
    shared: Arc<SharedLog>,
    permits_max: u32,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

impl SegmentLog {
    /// Creates an empty log. It replaces the remains of an earlier call that was interrupted.
    ///
    /// # Errors
    /// `AlreadyExists` when `dir` contains a log; a corruption error when it contains the remains
    /// of one; otherwise when the disk fails.
    pub fn create(
        dir: &Path,
        owner: &DirectoryOwner,
        options: Options,
    ) -> Result<SegmentLog, LogOpenError> {
        fs::create_dir_all(dir)?;
        let lock = DirectoryLock::take(dir)?;
        if !segment_file::list_segments(dir)?.is_empty() {
            let what = format!("a log already exists in {}", dir.display());
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, what).into());
        }
        if let Some(synced) = SyncedFile::read(dir)?
            && synced.segment > 0
        {
            return Err(LogOpenError::Corrupt {
                what: format!("its segments up to {} are missing", synced.segment),
            });
        }
        segment_file::remove_prepared(dir)?;
        let synced_file = SyncedFile::create(dir)?;
        let (file, active) = first_segment(dir, owner, options.segment_bytes)?;
        if let Some(parent) = dir.parent().filter(|path| !path.as_os_str().is_empty()) {
            segment_file::sync_dir(parent)?;
        }
        let mut last_indexes = LastIndexes::default();
        last_indexes.begin(active.sequence);
        let recovered = Recovered {
            index: LogIndex::new(options.cache_bytes, None),
            files: [(active.sequence, Arc::new(file))].into(),
            active,
            last_indexes,
            base: active.sequence,
        };
        start(dir, owner, &options, recovered, synced_file, lock)
    }

    /// Opens a log and checks that it is complete.
    ///
    /// # Errors
    /// [`LogOpenError`] reports what the operator has to do. A torn last write that was never
    /// acknowledged is not an error.
    pub fn open(
        dir: &Path,
        owner: &DirectoryOwner,
        options: Options,
    ) -> Result<SegmentLog, LogOpenError> {
        let is_empty = match segment_file::list_segments(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => true,
            listed => listed?.is_empty() && !SyncedFile::is_in(dir)?,
        };
        if is_empty {
            return Err(LogOpenError::Missing {
                dir: dir.display().to_string(),
            });
        }
        let lock = DirectoryLock::take(dir)?;
        if !SyncedFile::is_in(dir)? {
            return Err(LogOpenError::Corrupt {
                what: "the record of the synced position is missing".to_owned(),
            });
        }
        let (synced_file, synced) = SyncedFile::open(dir)?;
        let recovered = recover::recover(dir, owner, synced, options.cache_bytes)?;
        start(dir, owner, &options, recovered, synced_file, lock)
    }

    /// Writes and syncs the queued records and ends the writer. Later calls on other clones fail.
    ///
    /// # Errors
    /// When an earlier write failed and ended the log.
    pub fn close(&self) -> io::Result<()> {
        self.inner.close()
    }

    /// Returns how many syncs this log made since it was opened.
    #[must_use]
    pub fn syncs(&self) -> u64 {
        self.inner.shared.syncs.load(Ordering::Relaxed)
    }

    /// Returns the paths of the segment files, oldest first.
    #[must_use]
    pub fn segments(&self) -> Vec<PathBuf> {
        let state = self.inner.shared.lock();
        let dir = &self.inner.shared.dir;
        let sequences = state.files.keys();
        let paths = sequences.map(|sequence| segment_file::segment_path(dir, *sequence));
        paths.collect()
    }

    /// Begins a segment in a new file, and stops reusing the files of earlier segments. Once the log is
    /// purged beyond its current last entry, no file contains anything that was appended before this call.
    ///
    /// # Errors
    /// When the log is closed or the disk fails. A failed write ends the log, so check the free space first.
    pub async fn seal(&self) -> io::Result<()> {
        self.write_synced(0, |_| LogRecord::Seal).await
    }

    /// Returns whether a segment from before the last [`SegmentLog::seal`] is still on the disk.
    pub fn has_sealed_segments(&self) -> io::Result<bool> {
        let shared = &self.inner.shared;
        let first = shared.sealed_below.load(Ordering::Relaxed);
        let present = segment_file::list_segments(&shared.dir)?;
        Ok(present.iter().any(|sequence| *sequence < first))
    }

    /// Queues the record that `prepare` returns, of about `bytes`, and waits until it is synced.
    async fn write_synced(
        &self,
        bytes: usize,
        prepare: impl FnOnce(&mut LogIndex) -> LogRecord,
    ) -> io::Result<()> {
        let permit = self.permit(bytes).await?;
        let (sender, synced) = oneshot::channel();
        self.inner.shared.enqueue(|state| {
            let done: SyncCallback = Box::new(|result| {
                // If the caller was dropped, `send` fails. The record is stored all the same.
                let _unheard = sender.send(result);
            });
            Ok(Some(QueuedRecord {
                record: prepare(&mut state.index),
                done: Some(done),
                permit: Some(permit),
            }))
        })?;
        synced
            .await
            .unwrap_or_else(|_| Err(self.inner.shared.closed_error()))
    }

    /// Updates the metric of this log's size.
    pub fn report(&self) {
        let state = self.inner.shared.lock();
        let sizes = state.files.values().filter_map(|file| file.metadata().ok());
        let bytes: u64 = sizes.map(|size| size.len()).sum();
        drop(state);
        metrics::gauge!("yin_log_bytes").set(bytes as f64);
    }

    /// Waits until this many more bytes may be unsynced.
    async fn permit(&self, bytes: usize) -> io::Result<tokio::sync::OwnedSemaphorePermit> {
        let count = u32::try_from(bytes.div_ceil(PERMIT_BYTES)).unwrap_or(u32::MAX);
        let count = count.clamp(1, self.inner.permits_max);
        let permits = Arc::clone(&self.inner.shared.permits);
        let permit = permits.acquire_many_owned(count).await;
        permit.map_err(|_| self.inner.shared.closed_error())
    }

    async fn append_now(
        &self,
        entries: Vec<(u64, Bytes)>,
        done: &mut Option<SyncCallback>,
    ) -> io::Result<()> {
        check_payloads(entries.iter().map(|(_, entry)| entry))?;
        let bytes = entries.iter().map(|(_, entry)| entry.len()).sum();
        let permit = self.permit(bytes).await?;
        self.inner.shared.enqueue(|state| {
            check_follow(&state.index, &entries)?;
            state.appends += 1;
            let number = state.appends;
            for (index, entry) in &entries {
                let slot = EntrySlot::Waiting(number);
                state.index.append(*index, slot, Some(entry.clone()));
            }
            Ok(Some(QueuedRecord {
                record: LogRecord::Append { number, entries },
                done: done.take(),
                permit: Some(permit),
            }))
        })
    }
}

impl LogStore for SegmentLog {
    fn corruption(&self) -> Option<String> {
        self.inner.shared.corruption.get().cloned()
    }

    fn status(&self) -> LogStatus {
        self.inner.shared.lock().index.status()
    }

    fn bytes(&self, range: Range<u64>) -> u64 {
        self.inner.shared.lock().index.bytes(range)
    }

    fn append(
        &self,
        entries: Vec<(u64, Bytes)>,
        done: SyncCallback,
    ) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let mut done = Some(done);
            let result = self.append_now(entries, &mut done).await;
            if let (Err(error), Some(done)) = (&result, done) {
                done(Err(io::Error::new(error.kind(), error.to_string())));
            }
            result
        })
    }

    fn save_vote(&self, vote: Bytes) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            check_payloads([&vote])?;
            self.write_synced(vote.len(), |index| {
                index.vote = Some(vote.clone());
                LogRecord::Vote(vote)
            })
            .await
        })
    }

    fn save_committed(&self, committed: Bytes) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            check_payloads([&committed])?;
            self.inner.shared.enqueue(|state| {
                state.index.committed = Some(committed.clone());
                Ok(Some(QueuedRecord {
                    record: LogRecord::Committed(committed),
                    done: None,
                    permit: None,
                }))
            })
        })
    }

    fn truncate_from(&self, index: u64) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let permit = self.permit(0).await?;
            self.inner.shared.enqueue(|state| {
                let purged = state.index.purged.as_ref().map(|(purged, _)| *purged);
                if purged.is_some_and(|purged| index <= purged) {
                    return Err(io::Error::new(
                        io::ErrorKind::InvalidInput,
                        format!("entry {index} is purged and cannot be truncated"),
                    ));
                }
                if state.index.next().is_none_or(|next| index >= next) {
                    return Ok(None);
                }
                state.index.truncate_from(index);
                Ok(Some(QueuedRecord {
                    record: LogRecord::Truncate(index),
                    done: None,
                    permit: Some(permit),
                }))
            })
        })
    }

    fn purge_to(&self, index: u64, marker: Bytes) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            check_payloads([&marker])?;
            let permit = self.permit(marker.len()).await?;
            self.inner.shared.enqueue(|state| {
                let is_new = state.index.purge_to(index, marker.clone());
                Ok(is_new.then_some(QueuedRecord {
                    record: LogRecord::Purge { index, marker },
                    done: None,
                    permit: Some(permit),
                }))
            })
        })
    }

    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<(u64, Bytes)>> {
        let (found, files) = {
            let state = self.inner.shared.lock();
            let found = state.index.find(range.clone(), bytes_max);
            // While this call holds the file, the segment cannot be reused.
            let mut files = Vec::new();
            for entry in &found {
                let EntrySource::OnDisk(location) = entry else {
                    break;
                };
                if files
                    .last()
                    .is_none_or(|(last, _)| *last != location.segment)
                {
                    let file = Arc::clone(&state.files[&location.segment]);
                    files.push((location.segment, file));
                }
            }
            (found, files)
        };
        let mut entries = Vec::with_capacity(found.len());
        let on_disk = found.iter().map_while(|entry| match entry {
            EntrySource::OnDisk(location) => Some(*location),
            EntrySource::Cached(_) => None,
        });
        let on_disk: Vec<Location> = on_disk.collect();
        let segments = on_disk.chunk_by(|one, other| one.segment == other.segment);
        for (locations, (segment, file)) in segments.zip(&files) {
            read_entries(file, locations, range.start, &mut entries)
                .map_err(|error| read_error(&self.inner.shared, *segment, &error))?;
        }
        for entry in found {
            if let EntrySource::Cached(entry) = entry {
                entries.push((range.start + entries.len() as u64, entry));
            }
        }
        Ok(entries)
    }
}

fn start(
    dir: &Path,
    owner: &DirectoryOwner,
    options: &Options,
    recovered: Recovered,
    mut synced_file: SyncedFile,
    lock: DirectoryLock,
) -> Result<SegmentLog, LogOpenError> {
    let Recovered {
        index,
        files,
        active,
        last_indexes,
        base,
    } = recovered;
    synced_file.write(active.position())?;
    let summary = LogSummary {
        base,
        next: index.next(),
        purged: index.purged.clone().map(|(at, marker)| (at, marker.into())),
        vote: index.vote.clone().map(Into::into),
        committed: index.committed.clone().map(Into::into),
    };
    let file = Arc::clone(&files[&active.sequence]);
    let permits_max = options.unsynced_bytes_max / PERMIT_BYTES;
    let permits_max = u32::try_from(permits_max)
        .unwrap_or(u32::MAX / 8)
        .clamp(1, u32::MAX / 8);
    let pool = SegmentPool::new(dir.to_owned(), options.segment_bytes);
    let shared = Arc::new(SharedLog::new(
        dir.to_owned(),
        pool,
        permits_max as usize,
        index,
        files,
    ));
    let writer = LogWriter {
        shared: Arc::clone(&shared),
        owner: owner.clone(),
        file,
        active,
        synced_file,
        last_indexes,
        summary,
        buffer: Vec::new(),
    };
    let preparer = Arc::clone(&shared);
    let inner = SegmentLogInner {
        shared,
        permits_max,
        threads: Mutex::new(Vec::new()),
    };
    // The directory stays locked while a thread may write there.
    let lock = Arc::new(lock);
    let writers_lock = Arc::clone(&lock);
    inner.spawn("log-writer", move || {
        writer.run();
        drop(writers_lock);
    })?;
    inner.spawn("log-spare", move || {
        preparer.pool.run();
        drop(lock);
    })?;
    Ok(SegmentLog {
        inner: Arc::new(inner),
    })
}

impl SegmentLogInner {
    fn spawn(&self, name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        let thread = std::thread::Builder::new().name(name.to_owned());
        let thread = thread.spawn(work)?;
        self.threads.lock().push(thread);
        Ok(())
    }

    fn close(&self) -> io::Result<()> {
        let failed = self.shared.begin_close();
        let threads = std::mem::take(&mut *self.threads.lock());
        let this = std::thread::current().id();
        // The writer is joined first, since it may wait for the other thread.
        for thread in threads {
            // A callback may hold the last clone. Then this is the writer thread, which cannot join
            // itself.
            if thread.thread().id() != this && thread.join().is_err() {
                tracing::error!("a log thread panicked");
            }
            self.shared.pool.stop();
        }
        failed
    }
}

impl Drop for SegmentLogInner {
    fn drop(&mut self) {
        if let Err(error) = self.close() {
            tracing::debug!(%error, "the log had already stopped when it was closed");
        }
    }
}
