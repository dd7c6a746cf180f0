//! Remembers the [gaps](model::page::gap) of lists, until a commit may have changed them.
//!
//! A stored gap is true from the version in which it was found up to the latest one. A commit removes gaps before any
//! view of its version exists.
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::BuildHasher as _;

use hashbrown::DefaultHashBuilder;
use model::engine::key::KeyBytes;
use model::engine::overlay::Changes;
use model::page::gap::{Gap, Scope, is_dependency, list_prefix};

use super::common::Version;

/// Beyond these limits, the oldest gaps are evicted. A dependency takes about 40 bytes.
const GAPS_MAX: usize = 4_096;
const DEPENDENCIES_MAX: usize = 500_000;
/// A gap is accepted from a view that is behind by at most this many relevant changes.
const HISTORY_MAX: usize = 8_192;

#[derive(Default)]
pub(super) struct GapCache {
    /// By id, which increases.
    gaps: BTreeMap<u64, CachedGap>,
    /// The ids in each list, by scope and first key.
    lists: BTreeMap<KeyBytes, BTreeMap<(Scope, KeyBytes), u64>>,
    /// The hash of each dependency, with the id of its gap. A collision only causes another scan.
    dependents: BTreeSet<(u64, u64)>,
    /// The relevant keys that changed after the version `history_after`.
    history: VecDeque<(Version, KeyBytes)>,
    history_after: Version,
    hasher: DefaultHashBuilder,
}

struct CachedGap {
    list: KeyBytes,
    scope: Scope,
    start: KeyBytes,
    end: KeyBytes,
    since: Version,
    /// Sorted hashes.
    dependencies: Box<[u64]>,
}

impl GapCache {
    /// Returns an empty cache for a state that was replaced at `version`.
    pub(super) fn starting_at(version: Version) -> Self {
        Self {
            history_after: version,
            ..Self::default()
        }
    }

    pub(super) fn any_in(&self, list: &[u8]) -> bool {
        self.lists.contains_key(list)
    }

    pub(super) fn end_of(
        &self,
        version: Version,
        scope: Scope,
        key: &[u8],
        excluded: Option<&[u8]>,
    ) -> Option<KeyBytes> {
        let list = self.lists.get(list_prefix(key)?)?;
        let gap = &self.gaps[list.range(..=(scope, key.into())).next_back()?.1];
        let is_excluded = excluded.is_some_and(|it| self.depends(gap, it));
        (gap.scope == scope && gap.contains(key) && gap.since <= version && !is_excluded)
            .then(|| gap.end.clone())
    }

    /// Stores a gap of the view `since`, unless a later commit may have changed it.
    pub(super) fn insert(
        &mut self,
        since: Version,
        Gap {
            scope,
            start,
            end,
            dependencies,
        }: Gap,
    ) {
        let Some(list) = list_prefix(&start).map(KeyBytes::from) else {
            return;
        };
        let hashes = BTreeSet::from_iter(dependencies.iter().map(|key| self.hash(key)));
        let dependencies = hashes.into_iter().collect();
        let gap = CachedGap {
            list,
            scope,
            start,
            end,
            since,
            dependencies,
        };
        let mut later = self
            .history
            .iter()
            .rev()
            .take_while(|(version, _)| *version > since);
        if since < self.history_after
            || later.any(|(_, key)| gap.contains(key) || self.depends(&gap, key))
        {
            return;
        }
        let position = (scope, gap.start.clone());
        if let Some(&old) = self.lists.get(&gap.list).and_then(|it| it.get(&position)) {
            self.remove(old);
        }
        let id = self.gaps.last_key_value().map_or(0, |(id, _)| id + 1);
        self.lists
            .entry(gap.list.clone())
            .or_default()
            .insert(position, id);
        self.dependents
            .extend(gap.dependencies.iter().map(|hash| (*hash, id)));
        self.gaps.insert(id, gap);
        while (self.gaps.len() > GAPS_MAX || self.dependents.len() > DEPENDENCIES_MAX)
            && let Some(&oldest) = self.gaps.keys().next()
        {
            self.remove(oldest);
        }
    }

    pub(super) fn commit(&mut self, changes: &Changes, version: Version) {
        for (key, value) in changes {
            // Deleting an entry leaves its gap true, so a purge causes no scans.
            let list = list_prefix(key).filter(|_| value.is_some());
            if list.is_none() && !is_dependency(key) {
                continue;
            }
            if self.history.len() == HISTORY_MAX
                && let Some((forgotten, _)) = self.history.pop_front()
            {
                self.history_after = forgotten;
            }
            self.history.push_back((version, KeyBytes::from(&key[..])));
            let in_list = list
                .and_then(|it| self.lists.get(it))
                .into_iter()
                .flat_map(BTreeMap::values);
            let mut stale =
                Vec::from_iter(in_list.copied().filter(|id| self.gaps[id].contains(key)));
            let hash = self.hash(key);
            stale.extend(
                self.dependents
                    .range((hash, 0)..=(hash, u64::MAX))
                    .map(|(_, id)| id),
            );
            stale.into_iter().for_each(|id| self.remove(id));
        }
    }

    fn remove(&mut self, id: u64) {
        let Some(gap) = self.gaps.remove(&id) else {
            return;
        };
        for hash in gap.dependencies {
            self.dependents.remove(&(hash, id));
        }
        if let Some(list) = self.lists.get_mut(&gap.list) {
            list.remove(&(gap.scope, gap.start));
            if list.is_empty() {
                self.lists.remove(&gap.list);
            }
        }
    }

    fn depends(&self, gap: &CachedGap, key: &[u8]) -> bool {
        gap.dependencies.binary_search(&self.hash(key)).is_ok()
    }

    fn hash(&self, key: &[u8]) -> u64 {
        self.hasher.hash_one(key)
    }
}

impl CachedGap {
    fn contains(&self, key: &[u8]) -> bool {
        (&self.start[..]..&self.end[..]).contains(&key)
    }
}
