//! Stores the state on disk: one RocksDB with atomic commits, and snapshots as files that RocksDB
//! ingests.
//!
//! ```text
//! <dir>/db          RocksDB: column family "state"; in "default" the owner and the format
//! <dir>/durable     the last commit that was made durable; verified on open
//! <dir>/damaged     corruption that was detected while the state was open
//! <dir>/snapshots   one directory each, and temporary ones
//! ```
use std::fs;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use model::engine::overlay::Changes;
use model::error::Fault;
use rocksdb::checkpoint::Checkpoint;
use rocksdb::{DB, properties};
use tokio::sync::oneshot;

use super::common::fault;
use super::database::{DATABASE, Database};
use super::durable_file::{CommitRecord, DurableFile};
use super::engine::StateEngine;
use super::files::sync_dir;
use super::options::Options;
use super::rocks_view::{self, RocksView};
use super::snapshot_receive::SnapshotReceiver;
use super::snapshot_send::SnapshotChunks;
use super::{
    MarkedView, SnapshotInfo, SnapshotSink, StateOpenError, StateStore, key, scrub, snapshot_build,
    snapshot_install, tombstones,
};
use crate::directory_owner::DirectoryOwner;

/// The state of one node in RocksDB. Clones share it.
///
/// Read views keep the database open. It is closed when the last clone and the last view are dropped.
#[derive(Clone)]
pub struct RocksState {
    engine: Arc<StateEngine>,
}

/// The approximate memory that a state uses now.
#[derive(Clone, Copy, Debug)]
pub struct MemoryUsage {
    pub value_cache_bytes: u64,
    pub block_cache_bytes: u64,
    pub memtables_bytes: u64,
}

impl RocksState {
    /// Creates an empty state. Replaces the remains of an interrupted call.
    ///
    /// # Errors
    /// When `dir` already contains a state, or the disk fails.
    pub fn create(
        dir: &Path,
        owner: &DirectoryOwner,
        options: Options,
    ) -> Result<RocksState, StateOpenError> {
        if DurableFile::is_in(dir)? {
            return Err(Fault(format!("a state already exists in {}", dir.display())).into());
        }
        let db = Database::create(dir, owner, &options)?;
        let record = CommitRecord {
            lineage: owner.incarnation,
            commits: 0,
            marker: Bytes::new(),
        };
        let state = rocks_view::state_of(&db)?;
        db.put_cf(&state, key::RECORD, record.encode())
            .and_then(|()| db.flush_cf(&state))
            .map_err(|error| fault("the state cannot be created", &error))?;
        drop(state);
        let durable = DurableFile::create(dir, record.commit_count())
            .and_then(|durable| match dir.parent() {
                Some(parent) if !parent.as_os_str().is_empty() => {
                    sync_dir(parent).map(|()| durable)
                }
                _ => Ok(durable),
            })
            .map_err(|error| fault("the state cannot be created", &error))?;
        Ok(RocksState::with(dir, owner, options, db, durable, record)?)
    }

    /// Opens a state and checks that it contains all durable commits.
    ///
    /// # Errors
    /// [`StateOpenError`] reports what the operator has to do.
    pub fn open(
        dir: &Path,
        owner: &DirectoryOwner,
        options: Options,
    ) -> Result<RocksState, StateOpenError> {
        Database::check_dir(dir)?;
        let durable = DurableFile::open(dir)?;
        let db = Database::open(dir, owner, &options)?;
        let record = db.undamaged(RocksView::take(&db).and_then(|view| view.record()))?;
        match durable.commits_min(&record) {
            Some(commits_min) if record.commits < commits_min => {
                return Err(StateOpenError::Behind {
                    dir: dir.display().to_string(),
                    found: record.commits,
                    durable: commits_min,
                });
            }
            Some(_) => {}
            None => {
                return Err(StateOpenError::Corrupt {
                    what: "it derives from a different snapshot than the last durable commit"
                        .to_owned(),
                });
            }
        }
        let state = RocksState::with(dir, owner, options, Arc::clone(&db), durable, record);
        db.undamaged(state)
    }

    fn with(
        dir: &Path,
        owner: &DirectoryOwner,
        options: Options,
        db: Arc<Database>,
        durable: DurableFile,
        record: CommitRecord,
    ) -> Result<RocksState, Fault> {
        let engine = StateEngine::new(dir, owner, options, db, durable, record)?;
        Ok(RocksState {
            engine: Arc::new(engine),
        })
    }

    /// Copies the state to the new directory `path`, for backups. [`RocksState::open`] can open it. On
    /// the same file system the copy consists of hard links. Returns a view of what was copied; commits
    /// continue meanwhile.
    pub fn checkpoint(&self, path: &Path) -> Result<MarkedView, Fault> {
        let what = "a checkpoint cannot be created";
        fs::create_dir(path).map_err(|error| fault(what, &error))?;
        self.engine.make_durable()?;
        let (flushed, _pause) = self.engine.flusher.pause();
        let db: &DB = &self.engine.db;
        Checkpoint::new(db)
            .and_then(|checkpoint| checkpoint.create_checkpoint(path.join(DATABASE)))
            .map_err(|error| fault(what, &error))?;
        DurableFile::create(path, flushed.commit_count()).map_err(|error| fault(what, &error))?;
        Ok(MarkedView {
            view: Arc::new(RocksView::take(&self.engine.db)?),
            marker: flushed.marker,
        })
    }

    /// Rewrites all files of the database on a background thread. On success, they contain no key or value
    /// that was deleted or overwritten before this call. Snapshots and checkpoints are not changed. Blocks
    /// for a flush; closing the state cancels the rest.
    ///
    /// # Errors
    /// When the disk fails. The receiver also gets an error if an old view keeps such data.
    pub fn scrub(&self) -> Result<oneshot::Receiver<Result<(), Fault>>, Fault> {
        self.engine.make_durable()?;
        let db = Arc::clone(&self.engine.db);
        let owner = self.engine.owner.clone();
        let (sender, receiver) = oneshot::channel();
        self.engine.start("state-scrub", move || {
            // The caller may have stopped waiting.
            let _unheard = sender.send(scrub::run(&db, &owner));
        });
        Ok(receiver)
    }

    /// Starts to remove the tombstones of lists with many deletions, on a background thread. Returns `None` if there is
    /// no such list. Otherwise it blocks for a flush; closing the state cancels the rest.
    ///
    /// # Errors
    /// As [`RocksState::scrub`]. The next call tries again.
    pub fn compact_lists(&self) -> Option<oneshot::Receiver<Result<(), Fault>>> {
        let db = Arc::clone(&self.engine.db);
        let counts = Arc::clone(&self.engine.tombstones);
        let lists = Some(counts.lock().take_due()).filter(|it| !it.is_empty())?;
        let flushed = self.engine.make_durable();
        let (sender, receiver) = oneshot::channel();
        self.engine.start("state-lists", move || {
            let result = flushed.and_then(|_| tombstones::compact(&db, &lists));
            // The caller may have stopped waiting.
            let _unheard = sender.send(result.inspect_err(|_| counts.lock().restore(lists)));
        });
        Some(receiver)
    }

    /// Changes the owner of the copy of a state in `dir`. The copy must not be open.
    ///
    /// # Errors
    /// As [`RocksState::open`] for the owner `from`.
    pub fn hand_over(
        dir: &Path,
        from: &DirectoryOwner,
        to: &DirectoryOwner,
        options: &Options,
    ) -> Result<(), StateOpenError> {
        Database::check_dir(dir)?;
        let db = Database::open(dir, from, options)?;
        db.set_owner(to)?;
        Ok(())
    }

    /// Counts the compactions after installations that are still in the list.
    #[cfg(test)]
    pub(super) fn compactions(&self) -> usize {
        self.engine.compactions()
    }

    /// Returns the current sizes of the caches and memtables.
    ///
    /// # Errors
    /// [`Fault`] if RocksDB does not report the size of its cache.
    pub fn memory_usage(&self) -> Result<MemoryUsage, Fault> {
        let db = &self.engine.db;
        let blocks = db
            .property_int_value_cf(&rocks_view::state_of(db)?, properties::BLOCK_CACHE_USAGE)
            .map_err(|error| Fault(format!("the block cache cannot be measured: {error}")))?;
        Ok(MemoryUsage {
            value_cache_bytes: self.engine.cache.stats().bytes as u64,
            block_cache_bytes: blocks.unwrap_or(0),
            memtables_bytes: self.engine.flusher.tree.bytes() as u64,
        })
    }

    /// Updates the metrics of RocksDB and of the value cache.
    pub fn report(&self) {
        let cached = self.engine.cache.stats();
        metrics::counter!("yin_state_cache_hits_total").absolute(cached.hits);
        metrics::counter!("yin_state_cache_misses_total").absolute(cached.misses);
        metrics::gauge!("yin_state_cache_bytes").set(cached.bytes as f64);
        let buffered = self.engine.flusher.tree.bytes();
        metrics::gauge!("yin_state_write_buffer_bytes").set(buffered as f64);
        let db = &self.engine.db;
        let Ok(state) = rocks_view::state_of(db) else {
            return;
        };
        let files = properties::num_files_at_level(0);
        let gauges = [
            ("yin_state_level_0_files", &*files),
            ("yin_state_block_cache_bytes", properties::BLOCK_CACHE_USAGE),
            ("yin_state_live_bytes", properties::ESTIMATE_LIVE_DATA_SIZE),
            ("yin_state_file_bytes", properties::TOTAL_SST_FILES_SIZE),
            (
                "yin_state_compaction_bytes",
                properties::ESTIMATE_PENDING_COMPACTION_BYTES,
            ),
            ("yin_state_snapshots", properties::NUM_SNAPSHOTS),
        ];
        for (name, property) in gauges {
            if let Ok(Some(value)) = db.property_int_value_cf(&state, property) {
                metrics::gauge!(name).set(value as f64);
            }
        }
    }
}

impl RocksState {
    /// Returns the disk error after which the state writes no more files until it is opened again, if there was one.
    #[must_use]
    pub fn halt(&self) -> Option<String> {
        self.engine.db.halt().map(str::to_owned)
    }

    /// Returns why the latest flush or snapshot failed, until one succeeds.
    #[must_use]
    pub fn write_failure(&self) -> Option<String> {
        let engine = &*self.engine;
        let failure = engine.flusher.failure();
        let failure = failure.or_else(|| engine.sync_failure.lock().clone());
        let failure = failure.or_else(|| engine.snapshot_failure.lock().clone());
        self.halt().or(failure.map(|it| it.0))
    }
}

impl StateStore for RocksState {
    fn corruption(&self) -> Option<String> {
        self.engine.db.corruption().map(str::to_owned)
    }

    fn rejected(&self) -> Option<String> {
        self.engine.db.recent_read_error()
    }

    fn note_corruption(&self, what: &str) {
        self.engine.db.record_corruption(what.to_owned());
    }

    fn read(&self) -> Result<MarkedView, Fault> {
        self.engine.db.check()?;
        Ok(self.engine.shared_view())
    }

    fn commit(&self, changes: Changes, marker: Bytes) -> Result<(), Fault> {
        key::check(&changes)?;
        let engine = &*self.engine;
        engine.db.check()?;
        let mut committed = engine.committed.lock();
        let record = CommitRecord {
            lineage: committed.lineage,
            commits: committed.commits + 1,
            marker,
        };
        engine.apply(&changes, &record.marker);
        *committed = record;
        engine.make_space(&committed)
    }

    fn make_durable(&self) -> Result<Bytes, Fault> {
        self.engine.make_durable()
    }

    fn build_snapshot_while(&self, is_wanted: &dyn Fn() -> bool) -> Result<SnapshotInfo, Fault> {
        let engine = &*self.engine;
        let _one = engine.building.lock();
        engine.make_durable()?;
        let view = RocksView::take(&engine.db)?;
        let was_wanted = std::cell::Cell::new(true);
        let ask = || {
            was_wanted.set(is_wanted());
            was_wanted.get()
        };
        let built = snapshot_build::build(engine, &view, &ask);
        let failure = built.as_ref().err().filter(|_| was_wanted.get());
        *engine.snapshot_failure.lock() = failure.cloned();
        built
    }

    fn snapshots(&self) -> Result<Vec<SnapshotInfo>, Fault> {
        Ok(self.engine.snapshots.list())
    }

    fn drop_snapshot(&self, id: &str) -> Result<(), Fault> {
        self.engine.snapshots.remove(id);
        Ok(())
    }

    fn snapshot_chunks(
        &self,
        id: &str,
    ) -> Result<Box<dyn Iterator<Item = Result<Bytes, Fault>> + Send>, Fault> {
        let chunks = SnapshotChunks::of(self.engine.snapshots.find(id)?)?;
        Ok(Box::new(chunks))
    }

    fn receive_snapshot(&self) -> Result<Box<dyn SnapshotSink>, Fault> {
        let receiver = SnapshotReceiver::new(&self.engine.snapshots)?;
        Ok(Box::new(receiver))
    }

    fn install_snapshot(&self, id: &str) -> Result<(), Fault> {
        snapshot_install::install(&self.engine, id)
    }
}
