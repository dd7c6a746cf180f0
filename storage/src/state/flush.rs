//! Flushes a full memtable to one sorted file (SST), which RocksDB ingests atomically.
//!
//! For example, a memtable reaches 64 MiB and becomes immutable. A background thread writes its newest values
//! to `changes.sst`, together with the record of its last commit, and RocksDB ingests the file. If the disk is
//! full, the memtable stays in memory, and the thread retries after 0.1 s, 0.2 s, … 5 s. A crash before
//! ingestion loses the memtable, but its commits are still in the Raft log and are replayed at the next start.
//! `lsm_tree` explains how views of older commits remain correct.
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use model::error::Fault;
use parking_lot::{Condvar, Mutex, MutexGuard};
use rocksdb::{IngestExternalFileOptions, SstFileWriter, WaitForCompactOptions, properties};

use super::common::{Version, fault};
use super::database::Database;
use super::durable_file::CommitRecord;
use super::lsm_tree::{ImmutableMemtable, LsmTree};
use super::max_keys::MaxKeys;
use super::memtable::Memtable;
use super::rocks_view::{self, FreezableView, RocksView};
use super::snapshot_store::SnapshotStore;
use super::{key, options};

const PURPOSE: &str = "buffer";
/// The first and the longest pause before a failed write is tried again.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The file is synced in such steps, so that syncs of the Raft log wait less.
const SYNC_BYTES: u64 = 4 << 20;

/// Moves commits from the memtables to the database below them.
pub(super) struct Flusher {
    pub(super) tree: LsmTree,
    db: Arc<Database>,
    /// Has the directory for temporary files.
    snapshots: SnapshotStore,
    /// Held while the database changes.
    ingestion: Mutex<()>,
    retry: Mutex<Retry>,
    closed: Condvar,
}

/// The retries of a memtable that could not be written.
#[derive(Default)]
struct Retry {
    /// Why the last flush failed, if it did.
    failure: Option<Fault>,
    is_closing: bool,
}

impl Flusher {
    pub(super) fn new(
        db: &Arc<Database>,
        snapshots: SnapshotStore,
        flushed: CommitRecord,
    ) -> Result<Self, Fault> {
        let max_keys = MaxKeys::of(&RocksView::take(db)?)?;
        Ok(Self {
            tree: LsmTree::new(FreezableView::new(db)?, max_keys, flushed),
            db: Arc::clone(db),
            snapshots,
            ingestion: Mutex::default(),
            retry: Mutex::default(),
            closed: Condvar::new(),
        })
    }

    /// Writes the immutable memtable to the database, if there is one. After a failure it stays in
    /// memory.
    pub(super) fn flush(&self) -> Result<(), Fault> {
        let _ingestion = self.ingestion.lock();
        let Some(immutable) = self.tree.immutable() else {
            return Ok(());
        };
        self.db.check()?;
        self.wait_for_compaction()?;
        let dir = self.snapshots.create_temporary(PURPOSE)?;
        let path = dir.join("changes.sst");
        let max_keys = write_file(&path, &immutable)?;
        let next = FreezableView::new(&self.db)?;
        self.tree.flush(&immutable, next, || {
            take_files(&self.db, vec![path])?;
            Ok(max_keys)
        })?;
        remove(&dir);
        Ok(())
    }

    /// Like [`Flusher::flush`], but fails at once while another thread retries a failed flush.
    pub(super) fn flush_or_fail_fast(&self) -> Result<(), Fault> {
        self.failure().map_or_else(|| self.flush(), Err)
    }

    /// Repeats [`Flusher::flush`] until it succeeds, the state is closed, or corruption is found.
    pub(super) fn flush_with_retries(&self) -> Result<(), Fault> {
        let mut pause = PAUSE_MIN;
        loop {
            let flushed = self.flush();
            let mut retry = self.retry.lock();
            retry.failure = flushed.as_ref().err().cloned();
            let Err(error) = &flushed else {
                return flushed;
            };
            if retry.is_closing || self.db.corruption().is_some() {
                return flushed;
            }
            tracing::warn!(%error, "could not flush a memtable; keeping it in memory and retrying");
            self.closed.wait_for(&mut retry, pause);
            pause = (2 * pause).min(PAUSE_MAX);
        }
    }

    /// Returns why a flush is being retried, if one is.
    pub(super) fn failure(&self) -> Option<Fault> {
        self.retry.lock().failure.clone()
    }

    /// Ends the retries of [`Flusher::flush_with_retries`].
    pub(super) fn close(&self) {
        self.retry.lock().is_closing = true;
        self.closed.notify_all();
    }

    /// Replaces the database and both memtables by the state that `ingest` writes.
    pub(super) fn replace(
        &self,
        record: CommitRecord,
        ingest: impl FnOnce() -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let _ingestion = self.ingestion.lock();
        let next = FreezableView::new(&self.db)?;
        self.tree.replace(record, next, || {
            ingest()?;
            // This must not fail, since the state is already replaced. Unknown keys only cost more
            // reads.
            let max_keys = RocksView::take(&self.db).and_then(|view| MaxKeys::of(&view));
            Ok(max_keys.unwrap_or_else(|error| {
                tracing::warn!(%error, "could not determine the greatest keys of the new state");
                MaxKeys::unknown()
            }))
        })
    }

    /// Returns the last commit in the database, which does not change while the guard is held.
    pub(super) fn pause(&self) -> (CommitRecord, MutexGuard<'_, ()>) {
        let ingestion = self.ingestion.lock();
        (self.tree.flushed(), ingestion)
    }

    /// Waits for a compaction if level 0 has too many files. RocksDB would ingest more, but each read
    /// looks into all of them.
    fn wait_for_compaction(&self) -> Result<(), Fault> {
        let state = rocks_view::state_of(&self.db)?;
        let files = self
            .db
            .property_int_value_cf(&state, properties::num_files_at_level(0))
            .map_err(|error| fault("could not determine the number of files", &error))?;
        if files.unwrap_or(0) >= options::LEVEL_0_FILES_MAX {
            self.db
                .wait_for_compact(&WaitForCompactOptions::default())
                .map_err(|error| self.db.fault("could not compact files", &error))?;
        }
        Ok(())
    }
}

/// Lets RocksDB take over the files, all or none. They must be on its file system.
pub(super) fn take_files(db: &Database, paths: Vec<PathBuf>) -> Result<(), Fault> {
    let mut options = IngestExternalFileOptions::default();
    options.set_move_files(true);
    options.set_snapshot_consistency(true);
    options.set_allow_global_seqno(true);
    options.set_allow_blocking_flush(true);
    let state = rocks_view::state_of(db)?;
    db.ingest_external_file_cf_opts(&state, &options, paths)
        .map_err(|error| db.fault("the database could not ingest the files", &error))
}

pub(super) fn remove(dir: &Path) {
    if let Err(error) = fs::remove_dir_all(dir) {
        tracing::warn!(%error, "could not remove a temporary directory");
    }
}

/// Returns the greatest keys in the memtable.
fn write_file(path: &Path, immutable: &ImmutableMemtable) -> Result<MaxKeys, Fault> {
    let options = options::of_memtable_file()?;
    let mut writer = SstFileWriter::create(&options);
    let failed = |error: rocksdb::Error| fault("the memtable cannot be written", &error);
    writer.open(path).map_err(failed)?;
    writer
        .put(key::RECORD, immutable.record.encode())
        .map_err(failed)?;
    let mut max_keys = MaxKeys::default();
    let mut synced = 0;
    for (key, value) in all(&immutable.memtable) {
        max_keys.add(&key);
        match value {
            Some(value) => writer.put(key, value),
            None => writer.delete(key),
        }
        .map_err(failed)?;
        if writer.file_size() >= synced + SYNC_BYTES {
            synced = writer.file_size();
            sync(path).map_err(|error| fault("the memtable's file cannot be synced", &error))?;
        }
    }
    writer.finish().map_err(failed)?;
    Ok(max_keys)
}

/// Returns the newest change of every key.
fn all(memtable: &Memtable) -> impl Iterator<Item = model::engine::overlay::Change> {
    memtable.scan(key::FIRST.to_vec(), key::END.to_vec(), false, Version::MAX)
}

fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_data()
}
