//! Holds the committed state as an LSM tree: the active memtable, the immutable one, and the database.
//! Read views merge all three.
//!
//! Commits go into the active memtable. When it is full, it becomes the immutable one and changes no
//! more. Then it is written to the database as one file (see `flush`). Each view keeps the memtables
//! that it started with.
//!
//! A flush must not change what older views see. Example, with `x = 1` in the database:
//!
//! ```text
//! commit 5: y = 1      goes into the active memtable A
//!                      reader R1 starts at version 5: it looks into A, then into the database
//! commit 6: x = 2      goes into A, which is now full: A becomes immutable, B is the active one
//!                      reader R2 starts at version 6: it looks into B, then A, then the database
//! A is flushed         R1 is older than the last commit in A, so R1 needs the old database:
//!                      a RocksDB snapshot is taken for it first. Then the database has x = 2, y = 1
//! R1 reads x           A has no x for version 5, so the snapshot returns 1
//! R2 reads x           A has it: 2
//! ```
//!
//! Without R1 no snapshot is needed: R2 reads the same from A and from the new database.
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use model::engine::overlay::{Changes, merge};
use model::engine::view::{Pair, View};
use model::error::Fault;
use parking_lot::{Mutex, MutexGuard};

use super::common::Version;
use super::durable_file::CommitRecord;
use super::key;
use super::max_keys::MaxKeys;
use super::memtable::Memtable;
use super::options::PREFIX_BYTES;
use super::rocks_view::FreezableView;

/// One thread at a time changes this; all threads may read it.
pub(super) struct LsmTree {
    current: Mutex<Current>,
    pins: Arc<ReadPins>,
}

/// What the next view will read.
struct Current {
    version: Version,
    marker: Bytes,
    sources: ReadSources,
    /// The last commit in the database.
    flushed: CommitRecord,
}

/// What a view reads, from the newest to the oldest.
#[derive(Clone)]
struct ReadSources {
    active: Arc<Memtable>,
    immutable: Option<Arc<ImmutableMemtable>>,
    database: Arc<FreezableView>,
    /// The greatest keys in `database`.
    max_keys: Arc<MaxKeys>,
}

/// A full memtable, which no longer changes, and the last commit in it.
pub(super) struct ImmutableMemtable {
    pub(super) memtable: Arc<Memtable>,
    pub(super) record: CommitRecord,
    version: Version,
}

/// The result of [`LsmTree::discard_tombstone`].
pub(super) enum Discard {
    Done,
    /// A view still reads the deleted value.
    Pinned,
    /// Only a compaction can remove it, or the key exists again.
    Impossible,
}

impl LsmTree {
    /// Starts with a database that contains all commits up to `flushed`.
    pub(super) fn new(database: FreezableView, max_keys: MaxKeys, flushed: CommitRecord) -> Self {
        let current = Current {
            version: 0,
            marker: flushed.marker.clone(),
            sources: ReadSources::over(Arc::new(database), max_keys),
            flushed,
        };
        Self {
            current: Mutex::new(current),
            pins: Arc::default(),
        }
    }

    pub(super) fn version(&self) -> Version {
        self.current.lock().version
    }

    /// Returns a view of the last commit, and its marker.
    pub(super) fn view(&self) -> (MergedView, Bytes) {
        let current = self.current.lock();
        let view = MergedView {
            sources: current.sources.clone(),
            pin: ReadPin::new(&self.pins, current.version),
        };
        (view, current.marker.clone())
    }

    /// Applies `changes` as the next version. No new view may begin meanwhile, unless another view of
    /// the current version exists until the end of the call.
    pub(super) fn commit(&self, changes: &Changes, marker: Bytes) {
        let (active, before) = {
            let current = self.current.lock();
            (Arc::clone(&current.sources.active), current.version)
        };
        active.put(changes, before + 1, &self.pins.versions());
        let mut current = self.current.lock();
        current.version = before + 1;
        current.marker = marker;
    }

    /// Removes the tombstone of `key` from the active memtable if it hides nothing. Every view reads the same as
    /// before. No commit and no switch of the memtable may run meanwhile.
    pub(super) fn discard_tombstone(&self, key: &[u8]) -> Result<Discard, Fault> {
        let sources = self.current.lock().sources.clone();
        if sources.active.get(key, Version::MAX) != Some(None) {
            return Ok(Discard::Impossible);
        }
        let immutable = sources.immutable.as_ref();
        let hidden = match immutable.and_then(|it| it.memtable.get(key, Version::MAX)) {
            Some(value) => value,
            None if sources.max_keys.are_below(key) => None,
            None => sources.database.get(key)?,
        };
        Ok(match hidden {
            Some(_) => Discard::Impossible,
            None if sources.active.discard(key, &self.pins.versions()) => Discard::Done,
            None => Discard::Pinned,
        })
    }

    /// Returns the approximate memory use of both memtables.
    pub(super) fn bytes(&self) -> usize {
        let sources = self.current.lock().sources.clone();
        let immutable = sources.immutable.map_or(0, |full| full.memtable.bytes());
        sources.active.bytes() + immutable
    }

    pub(super) fn active_bytes(&self) -> usize {
        self.current.lock().sources.active.bytes()
    }

    /// Returns the memtable that is to be written to the database.
    pub(super) fn immutable(&self) -> Option<Arc<ImmutableMemtable>> {
        self.current.lock().sources.immutable.clone()
    }

    /// Makes the active memtable the immutable one, unless the database already has `record`, the last
    /// commit. Returns false if the previous immutable one is not written yet. No commit may run
    /// meanwhile.
    pub(super) fn switch_memtable(&self, record: &CommitRecord) -> bool {
        let mut current = self.current.lock();
        if current.sources.immutable.is_some() {
            return false;
        }
        if current.flushed != *record {
            let new = Arc::new(Memtable::new());
            let memtable = std::mem::replace(&mut current.sources.active, new);
            current.sources.immutable = Some(Arc::new(ImmutableMemtable {
                memtable,
                record: record.clone(),
                version: current.version,
            }));
        }
        true
    }

    pub(super) fn flushed(&self) -> CommitRecord {
        self.current.lock().flushed.clone()
    }

    /// Calls `ingest`, which writes the immutable memtable to the database and returns its greatest
    /// keys. Later views use `next`.
    ///
    /// Views of the memtable's last commit or a later one read the same as before. For the few older
    /// views, a RocksDB snapshot keeps the old contents.
    pub(super) fn flush(
        &self,
        immutable: &ImmutableMemtable,
        next: FreezableView,
        ingest: impl FnOnce() -> Result<MaxKeys, Fault>,
    ) -> Result<(), Fault> {
        let must_freeze = self.pins.any_before(immutable.version);
        let (mut current, added) = self.ingest(must_freeze, next, ingest)?;
        current.sources.max_keys = Arc::new(current.sources.max_keys.with(&added));
        let old = current.sources.immutable.take();
        current.flushed = immutable.record.clone();
        drop(current);
        drop(old);
        Ok(())
    }

    /// Calls `ingest`, which replaces the database by a state that ends with `flushed`. Both memtables
    /// are dropped.
    pub(super) fn replace(
        &self,
        flushed: CommitRecord,
        next: FreezableView,
        ingest: impl FnOnce() -> Result<MaxKeys, Fault>,
    ) -> Result<(), Fault> {
        let (mut current, max_keys) = self.ingest(true, next, ingest)?;
        let sources = ReadSources::over(Arc::clone(&current.sources.database), max_keys);
        let old = std::mem::replace(&mut current.sources, sources);
        current.version += 1;
        current.marker = flushed.marker.clone();
        current.flushed = flushed;
        drop(current);
        drop(old);
        Ok(())
    }

    /// Returns the locked current state. Its database is `next` if old views keep the previous one.
    fn ingest(
        &self,
        must_freeze: bool,
        next: FreezableView,
        ingest: impl FnOnce() -> Result<MaxKeys, Fault>,
    ) -> Result<(MutexGuard<'_, Current>, MaxKeys), Fault> {
        let database = Arc::clone(&self.current.lock().sources.database);
        if must_freeze {
            database.freeze()?;
        }
        let ingested = ingest();
        let mut current = self.current.lock();
        // Also after a failure, which leaves the database unchanged.
        if must_freeze {
            current.sources.database = Arc::new(next);
        }
        ingested.map(|max_keys| (current, max_keys))
    }
}

impl ReadSources {
    /// Puts an empty memtable over the database.
    fn over(database: Arc<FreezableView>, max_keys: MaxKeys) -> Self {
        Self {
            active: Arc::new(Memtable::new()),
            immutable: None,
            database,
            max_keys: Arc::new(max_keys),
        }
    }

    fn memtables(&self) -> impl DoubleEndedIterator<Item = &Memtable> {
        let immutable = self.immutable.iter().map(|full| &full.memtable);
        [&self.active]
            .into_iter()
            .chain(immutable)
            .map(|memtable| &**memtable)
    }
}

/// A view of one version of the state.
pub(super) struct MergedView {
    sources: ReadSources,
    pin: ReadPin,
}

impl MergedView {
    pub(super) fn version(&self) -> Version {
        self.pin.version
    }

    fn changed(&self, key: &[u8]) -> Option<Option<Vec<u8>>> {
        let mut memtables = self.sources.memtables();
        memtables.find_map(|memtable| memtable.get(key, self.pin.version))
    }
}

impl View for MergedView {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        match self.changed(key) {
            Some(value) => Ok(value),
            None if self.sources.max_keys.are_below(key) => Ok(None),
            None => self.sources.database.get(key),
        }
    }

    fn scan<'a>(
        &'a self,
        prefix: &[u8],
        from: &[u8],
    ) -> Box<dyn Iterator<Item = Result<Pair, Fault>> + 'a> {
        let Some((begin, end)) = key::scan_bounds(prefix, from) else {
            return Box::new(std::iter::empty());
        };
        let is_one_group = prefix.len() >= PREFIX_BYTES;
        let stored = self.sources.database.scan(prefix, from);
        // Most lists have no changes in the memtables.
        let memtables = self.sources.memtables().rev();
        let memtables = memtables.filter(|memtable| !is_one_group || memtable.has_group_of(prefix));
        memtables.fold(stored, |stored, memtable| {
            let version = self.pin.version;
            let changes = memtable.scan(begin.clone(), end.clone(), is_one_group, version);
            Box::new(merge(stored, changes))
        })
    }

    fn get_many(&self, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        let mut values: Vec<_> = keys.iter().map(|key| self.changed(key)).collect();
        let unchanged = keys.iter().zip(&values);
        let unchanged: Vec<_> = unchanged
            .filter(|(_, value)| value.is_none())
            .map(|(key, _)| key.clone())
            .collect();
        if !unchanged.is_empty() {
            let stored = self.sources.database.get_many(&unchanged)?;
            let places = values.iter_mut().filter(|value| value.is_none());
            places
                .zip(stored)
                .for_each(|(place, value)| *place = Some(value));
        }
        Ok(values.into_iter().map(Option::flatten).collect())
    }
}

/// Counts the views of each version.
#[derive(Default)]
struct ReadPins {
    counts: Mutex<BTreeMap<Version, usize>>,
}

impl ReadPins {
    fn any_before(&self, version: Version) -> bool {
        let counts = self.counts.lock();
        counts.keys().next().is_some_and(|first| *first < version)
    }

    /// Returns the versions that views read, in rising order.
    fn versions(&self) -> Vec<Version> {
        self.counts.lock().keys().copied().collect()
    }
}

/// Keeps a version readable until this is dropped.
struct ReadPin {
    pins: Arc<ReadPins>,
    version: Version,
}

impl ReadPin {
    fn new(pins: &Arc<ReadPins>, version: Version) -> Self {
        *pins.counts.lock().entry(version).or_default() += 1;
        Self {
            pins: Arc::clone(pins),
            version,
        }
    }
}

impl Drop for ReadPin {
    fn drop(&mut self) {
        let mut counts = self.pins.counts.lock();
        if let Some(count) = counts.get_mut(&self.version) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&self.version);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory_owner::DirectoryOwner;
    use crate::state::database::Database;
    use crate::state::options::Options;
    use crate::state::rocks_view;

    fn record(commits: u64) -> CommitRecord {
        CommitRecord {
            lineage: [0; 16],
            commits,
            marker: Bytes::from(commits.to_string()),
        }
    }

    fn database(dir: &std::path::Path) -> Arc<Database> {
        let owner = DirectoryOwner {
            cluster_id: "test".to_owned(),
            node: 1,
            incarnation: [1; 16],
        };
        Database::create(dir, &owner, &Options::default()).unwrap()
    }

    /// Writes the only key of a memtable into the database.
    fn write(db: &Database, immutable: &ImmutableMemtable) -> Result<MaxKeys, Fault> {
        let mut changes = immutable
            .memtable
            .scan(vec![1], vec![2], false, Version::MAX);
        let (key, newest) = changes.next().expect("one key is in it");
        let mut max_keys = MaxKeys::default();
        max_keys.add(&key);
        let newest = newest.expect("it is never deleted");
        db.put_cf(&rocks_view::state_of(db)?, key, newest).unwrap();
        Ok(max_keys)
    }

    #[test]
    fn an_older_view_does_not_see_a_flush() {
        let dir = tempfile::tempdir().unwrap();
        let db = database(dir.path());
        let database = FreezableView::new(&db).unwrap();
        let tree = LsmTree::new(database, MaxKeys::default(), record(0));
        let mut views = Vec::new();
        for number in 1..5 {
            let changes = Changes::from([(vec![1], Some(vec![number]))]);
            tree.commit(&changes, Bytes::new());
            assert!(tree.switch_memtable(&record(number.into())));
            let immutable = tree.immutable().unwrap();
            let next = FreezableView::new(&db).unwrap();
            let ingest = || write(&db, &immutable);
            tree.flush(&immutable, next, ingest).unwrap();
            views.push(tree.view().0);
            for (number, view) in (1..).zip(&views) {
                assert_eq!(view.get(&[1]).unwrap(), Some(vec![number]));
            }
        }
    }

    /// Commits, flushes and failed flushes take turns.
    #[test]
    fn views_stay_the_same_through_commits_and_flushes() {
        let dir = tempfile::tempdir().unwrap();
        let db = database(dir.path());
        let database = FreezableView::new(&db).unwrap();
        let tree = LsmTree::new(database, MaxKeys::default(), record(0));
        let mut views: Vec<(Option<Vec<u8>>, MergedView)> = Vec::new();
        for number in 1..60_u64 {
            let value = number.to_string().into_bytes();
            let changes = Changes::from([(vec![1], Some(value.clone()))]);
            tree.commit(&changes, record(number).marker);
            if number % 5 == 0 {
                views.push((Some(value.clone()), tree.view().0));
            }
            if number % 3 == 0 {
                let is_free = tree.immutable().is_none();
                assert_eq!(tree.switch_memtable(&record(number)), is_free);
            }
            let Some(immutable) = tree.immutable().filter(|_| number % 4 == 0) else {
                continue;
            };
            let ingest = || {
                if number % 8 == 0 {
                    return Err(Fault("on purpose".to_owned()));
                }
                write(&db, &immutable)
            };
            let next = FreezableView::new(&db).unwrap();
            let flushed = tree.flush(&immutable, next, ingest);
            assert_eq!(flushed.is_err(), number % 8 == 0);
            assert_eq!(tree.view().0.get(&[1]).unwrap(), Some(value));
            for (expected, view) in &views {
                assert_eq!(view.get(&[1]).unwrap(), *expected, "at {number}");
            }
            // Now and then there is no old view, so that no RocksDB snapshot is needed.
            if number % 16 == 4 {
                views.clear();
            }
        }
    }
}
