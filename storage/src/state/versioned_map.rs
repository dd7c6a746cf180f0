//! An ordered map in memory that keeps old versions while a view reads them. The in-memory state uses
//! it where the real one uses RocksDB snapshots.
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use model::engine::overlay::Changes;
use model::engine::view::{Pair, View};
use model::error::Fault;
use parking_lot::Mutex;

use super::common::Version;
use super::key;

/// A scan copies at most this many pairs while it holds the lock.
const PAGE: usize = 64;

/// The values of one key with the version that wrote each, in rising order; `None` is a deletion.
type History = Vec<(Version, Option<Arc<[u8]>>)>;

#[derive(Debug, Default)]
pub(super) struct VersionedMap {
    map: BTreeMap<Vec<u8>, History>,
    pub(super) now: Version,
    /// This version is always kept, even without a view.
    pub(super) durable: Version,
    /// The number of views of each version.
    views: BTreeMap<Version, usize>,
}

impl VersionedMap {
    /// Applies `changes` as the next version.
    pub(super) fn commit(&mut self, changes: Changes) {
        self.now += 1;
        let now = self.now;
        let oldest = self.oldest();
        for (key, value) in changes {
            let history = self.map.entry(key).or_default();
            history.push((now, value.map(Into::into)));
            forget(history, oldest);
        }
    }

    /// Creates a next version that contains only `pairs`.
    pub(super) fn replace(&mut self, pairs: Vec<Pair>) {
        let mut changes: Changes = self.map.keys().map(|key| (key.clone(), None)).collect();
        let pairs = pairs.into_iter();
        changes.extend(pairs.map(|(key, value)| (key, Some(value))));
        self.commit(changes);
    }

    /// Returns all pairs of `version`.
    pub(super) fn pairs(&self, version: Version) -> Vec<Pair> {
        let pairs = self.map.iter();
        pairs
            .filter_map(|(key, history)| Some((key.clone(), at(history, version)?.to_vec())))
            .collect()
    }

    fn oldest(&self) -> Version {
        let viewed = self.views.first_key_value().map(|(version, _)| *version);
        viewed.unwrap_or(self.now).min(self.durable)
    }
}

/// Drops the values that no version from `oldest` on can see.
fn forget(history: &mut History, oldest: Version) {
    let seen = history.partition_point(|(version, _)| *version <= oldest);
    history.drain(..seen.saturating_sub(1));
}

fn at(history: &History, version: Version) -> Option<&Arc<[u8]>> {
    let seen = history.partition_point(|(written, _)| *written <= version);
    history.get(seen.checked_sub(1)?)?.1.as_ref()
}

/// A read view of the map at one version.
pub(super) struct VersionedMapView {
    versions: Arc<Mutex<VersionedMap>>,
    version: Version,
}

impl VersionedMapView {
    /// Returns a view of the current version.
    pub(super) fn now(versions: &Arc<Mutex<VersionedMap>>) -> VersionedMapView {
        let mut locked = versions.lock();
        let version = locked.now;
        *locked.views.entry(version).or_default() += 1;
        drop(locked);
        VersionedMapView {
            versions: Arc::clone(versions),
            version,
        }
    }

    fn page(&self, from: Bound<&[u8]>, end: &[u8]) -> Vec<Pair> {
        let versions = self.versions.lock();
        let range = versions.map.range::<[u8], _>((from, Bound::Excluded(end)));
        range
            .filter_map(|(key, history)| Some((key.clone(), at(history, self.version)?.to_vec())))
            .take(PAGE)
            .collect()
    }
}

impl Drop for VersionedMapView {
    fn drop(&mut self) {
        let mut versions = self.versions.lock();
        if let Some(viewers) = versions.views.get_mut(&self.version) {
            *viewers -= 1;
            if *viewers == 0 {
                versions.views.remove(&self.version);
            }
        }
    }
}

impl View for VersionedMapView {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        let versions = self.versions.lock();
        let history = versions.map.get(key);
        Ok(history
            .and_then(|history| at(history, self.version))
            .map(|value| value.to_vec()))
    }

    fn scan<'a>(
        &'a self,
        prefix: &[u8],
        from: &[u8],
    ) -> Box<dyn Iterator<Item = Result<Pair, Fault>> + 'a> {
        let Some((begin, end)) = key::scan_bounds(prefix, from) else {
            return Box::new(std::iter::empty());
        };
        let mut page = self.page(Bound::Included(&begin), &end).into_iter();
        let mut last: Option<Vec<u8>> = None;
        Box::new(std::iter::from_fn(move || {
            let next = page.next().or_else(|| {
                page = self
                    .page(Bound::Excluded(last.as_deref()?), &end)
                    .into_iter();
                page.next()
            });
            last = next.as_ref().map(|(key, _)| key.clone());
            next.map(Ok)
        }))
    }
}
