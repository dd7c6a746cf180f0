//! The on-disk state engine: commits, shared read views, flushes and compactions. `rocks` is its public handle.
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;

use bytes::Bytes;
use model::engine::overlay::Changes;
use model::error::Fault;
use parking_lot::{Mutex, RwLock};

use super::MarkedView;
use super::cached_view::CachedView;
use super::common::fault;
use super::database::Database;
use super::durable_file::{CommitRecord, DurableFile};
use super::flush::Flusher;
use super::gap_cache::GapCache;
use super::options::Options;
use super::rocks_view;
use super::snapshot_store::SnapshotStore;
use super::tombstones::Tombstones;
use super::value_cache::ValueCache;
use crate::directory_owner::DirectoryOwner;

const SNAPSHOTS: &str = "snapshots";
/// New views wait for commits of at most this many changes. A node that catches up makes larger ones.
const BLOCKING_CHANGES_MAX: usize = 1024;
/// While the disk accepts no files, a memtable may grow to this many times its size.
const UNWRITTEN_MAX: usize = 4;
const COMPACTION: &str = "state-compact";

/// An open state. All clones of `RocksState` share it.
pub(super) struct StateEngine {
    pub(super) db: Arc<Database>,
    pub(super) owner: DirectoryOwner,
    pub(super) options: Options,
    pub(super) snapshots: SnapshotStore,
    /// Only one snapshot is built at a time.
    pub(super) building: Mutex<()>,
    /// Why the latest snapshot could not be built, and why the latest commits could not be made durable.
    pub(super) snapshot_failure: Mutex<Option<Fault>>,
    pub(super) sync_failure: Mutex<Option<Fault>>,
    /// Lock order: `durable` before `committed`.
    pub(super) durable: Mutex<DurableFile>,
    /// The last commit. Locked during each commit and installation.
    pub(super) committed: Mutex<CommitRecord>,
    pub(super) cache: Arc<ValueCache>,
    pub(super) gaps: Arc<RwLock<GapCache>>,
    pub(super) tombstones: Arc<Mutex<Tombstones>>,
    pub(super) flusher: Arc<Flusher>,
    latest_view: Arc<LatestView>,
    /// Each thread keeps the database open until it ends.
    background: Mutex<Vec<JoinHandle<()>>>,
}

/// The view of the last commit, shared by all readers until the next one.
type LatestView = Mutex<Option<MarkedView>>;

impl StateEngine {
    /// Starts on the open database of the directory `dir`. `record` is its last commit.
    pub(super) fn new(
        dir: &Path,
        owner: &DirectoryOwner,
        options: Options,
        db: Arc<Database>,
        durable: DurableFile,
        record: CommitRecord,
    ) -> Result<Self, Fault> {
        let snapshots = SnapshotStore::open(dir.join(SNAPSHOTS))?;
        let flusher = Flusher::new(&db, snapshots.clone(), record.clone())?;
        Ok(Self {
            db,
            flusher: Arc::new(flusher),
            cache: Arc::new(ValueCache::new(options.value_cache_bytes)),
            gaps: Arc::default(),
            tombstones: Arc::default(),
            owner: owner.clone(),
            options,
            snapshots,
            building: Mutex::new(()),
            snapshot_failure: Mutex::default(),
            sync_failure: Mutex::default(),
            durable: Mutex::new(durable),
            committed: Mutex::new(record),
            latest_view: Arc::default(),
            background: Mutex::default(),
        })
    }

    /// Returns the view of the last commit. The first reader creates it.
    pub(super) fn shared_view(&self) -> MarkedView {
        let mut latest = self.latest_view.lock();
        if let Some(shared) = &*latest {
            return shared.clone();
        }
        let (base, marker) = self.flusher.tree.view();
        let is_caching = self.options.value_cache_bytes > 0;
        let view = CachedView {
            version: is_caching.then(|| base.version()),
            cache: Arc::clone(&self.cache),
            gaps: Arc::clone(&self.gaps),
            base,
        };
        let shared = MarkedView {
            marker,
            view: Arc::new(view),
        };
        *latest = Some(shared.clone());
        shared
    }

    /// Applies `changes`, so that new views see them.
    pub(super) fn apply(&self, changes: &Changes, marker: &Bytes) {
        let tree = &self.flusher.tree;
        self.gaps.write().commit(changes, tree.version() + 1);
        // While the lock is held, no view of the old version can begin, so its values need not be kept.
        // A large commit would block readers for too long: `pinned` keeps the old version instead.
        let mut latest = self.latest_view.lock();
        *latest = None;
        let is_long = changes.len() > BLOCKING_CHANGES_MAX;
        let pinned = is_long.then(|| tree.view());
        let locked = (!is_long).then_some(latest);
        self.cache.commit(changes, tree.version() + 1);
        tree.commit(changes, marker.clone());
        drop(locked);
        if pinned.is_some() {
            self.forget_view();
        }
        drop(pinned);
        self.tombstones.lock().commit(changes, tree);
    }

    pub(super) fn forget_view(&self) {
        forget(&self.latest_view);
    }

    /// If the active memtable is full, a background thread writes it to the database. If the previous
    /// one is not written yet, this commit waits for it. `last` is the last commit.
    ///
    /// While the disk accepts no files, commits continue in memory up to a limit, since a full disk or
    /// a lack of file handles may pass.
    pub(super) fn make_space(&self, last: &CommitRecord) -> Result<(), Fault> {
        let flusher = &self.flusher;
        let bytes = self.flusher.tree.active_bytes();
        if bytes < self.options.write_buffer_bytes {
            return Ok(());
        }
        if !flusher.tree.switch_memtable(last) {
            match flusher.flush_or_fail_fast() {
                Ok(()) => flusher.tree.switch_memtable(last),
                Err(error) => {
                    let is_bearable = bytes < UNWRITTEN_MAX * self.options.write_buffer_bytes;
                    self.db.check()?;
                    return if is_bearable { Ok(()) } else { Err(error) };
                }
            };
        }
        let flusher = Arc::clone(flusher);
        let latest_view = Arc::clone(&self.latest_view);
        self.start("state-write", move || {
            if flusher.flush_with_retries().is_ok() {
                forget(&latest_view);
            }
        });
        Ok(())
    }

    pub(super) fn make_durable(&self) -> Result<Bytes, Fault> {
        let synced = self.sync();
        *self.sync_failure.lock() = synced.as_ref().err().cloned();
        synced
    }

    fn sync(&self) -> Result<Bytes, Fault> {
        self.db.check()?;
        let mut durable = self.durable.lock();
        let record = self.flush_all()?;
        durable
            .set(record.commit_count())
            .map_err(|error| fault("the durable commit cannot be recorded", &error))?;
        Ok(record.marker)
    }

    /// Writes all commits so far to the database and returns the last one. Commits may run meanwhile.
    fn flush_all(&self) -> Result<CommitRecord, Fault> {
        loop {
            self.flusher.flush()?;
            let committed = self.committed.lock();
            if self.flusher.tree.switch_memtable(&committed) {
                let record = committed.clone();
                drop(committed);
                self.flusher.flush()?;
                self.forget_view();
                return Ok(record);
            }
            // Another memtable became full in the meantime.
        }
    }

    /// Removes the data that an installed snapshot replaced, in the background.
    pub(super) fn compact_later(&self) {
        let db = Arc::clone(&self.db);
        self.start(COMPACTION, move || {
            if let Ok(state) = rocks_view::state_of(&db) {
                let mut options = rocksdb::CompactOptions::default();
                options.set_exclusive_manual_compaction(false);
                let all = None::<&[u8]>;
                db.compact_range_cf_opt(&state, all, all, &options);
            }
        });
    }

    /// Counts the compactions after installations that are still in the list.
    #[cfg(test)]
    pub(super) fn compactions(&self) -> usize {
        let background = self.background.lock();
        let names = background.iter().map(|thread| thread.thread().name());
        names.filter(|name| *name == Some(COMPACTION)).count()
    }

    /// Runs `work` on a new thread. If that fails, the next call for such work makes up for it.
    pub(super) fn start(&self, name: &str, work: impl FnOnce() + Send + 'static) {
        let started = std::thread::Builder::new()
            .name(name.to_owned())
            .spawn(work);
        let mut background = self.background.lock();
        background.retain(|thread| !thread.is_finished());
        match started {
            Ok(thread) => background.push(thread),
            Err(error) => tracing::warn!(%error, name, "a thread could not be started"),
        }
    }
}

impl Drop for StateEngine {
    fn drop(&mut self) {
        self.flusher.close();
        if self.db.corruption().is_none()
            && let Err(error) = self.flush_all()
        {
            tracing::error!(%error, "could not flush on shutdown; the last commits will be replayed at the next start");
        }
        let background = std::mem::take(&mut *self.background.lock());
        if !background.is_empty() {
            self.db.cancel_all_background_work(false);
        }
        for thread in background {
            if thread.join().is_err() {
                tracing::error!("a state thread panicked");
            }
        }
    }
}

/// Drops the shared view, so that the next reader takes a new one. Needed after each change, and after
/// each flush, since the old view keeps the memtable in memory.
fn forget(latest_view: &LatestView) {
    let old = latest_view.lock().take();
    drop(old);
}
