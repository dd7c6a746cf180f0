//! Caches values that were read recently, and keys that do not exist. A view gets from the cache
//! exactly what it would read without it.
//!
//! Each commit has a version, and a view reads one version. A cache entry says since which version it
//! is valid. A commit replaces the entries of the keys that it changes, before any view can see its
//! version. Example:
//!
//! ```text
//! k = "a" in the database; the last commit is 5
//! reader R1 (version 5) reads k   not cached: R1 reads "a" from the database and caches it
//! commit 6: k = "b"               the entry becomes "b", valid since 6
//! R1 reads k                      6 is newer than 5: R1 reads "a" from its view, and must not cache it
//! reader R2 (version 6) reads k   cached: "b"
//! commit 7: another key           the entry stays as it is
//! reader R3 (version 7) reads k   cached: "b"
//! ```
//!
//! A reader may cache what it read, unless a later commit changed the key. The cache remembers such
//! commits per group of keys, not per key. So it sometimes rejects a value that is still valid, but
//! never accepts an old one.
//!
//! The cache also holds adjacency lists ([`model::social::adjacency`]): all edges of one object as one value. A
//! commit that changes an edge changes the cached list, too. For a list that is too long, the cache
//! only remembers that it is too long. This is a hint: it stays until the entry is dropped, even if the
//! list becomes shorter.
use std::hash::BuildHasher as _;
use std::sync::atomic::{AtomicUsize, Ordering};

use hashbrown::DefaultHashBuilder;
use model::engine::overlay::Changes;
use model::social::adjacency::{self, EdgeChange, PREFIX_BYTES};
use parking_lot::Mutex;

use super::cache_shard::{CacheLookup, CacheShard};
use super::common::{Version, index_of_hash};

/// With this many shards, readers on different processors seldom wait for the same lock.
const SHARDS: usize = 64;
/// First byte of the cache keys of lists. No key of the model begins with it.
const LIST: u8 = 0xff;

/// The cache key of a list.
pub(super) type ListKey = [u8; 1 + PREFIX_BYTES];

/// Returns the cache key of the list of all keys with `prefix`. `None` if such lists are not cached.
pub(super) fn list_key(prefix: &[u8]) -> Option<ListKey> {
    let (prefix, rest) = adjacency::list_of(prefix)?;
    rest.is_empty().then(|| key_of(prefix))
}

fn key_of(prefix: &[u8; PREFIX_BYTES]) -> ListKey {
    let mut key = [LIST; 1 + PREFIX_BYTES];
    key[1..].copy_from_slice(prefix);
    key
}

/// A cache of limited size in front of the database. It knows which keys belong to a list, but no other
/// meaning of keys.
pub(super) struct ValueCache {
    shards: Vec<Mutex<CacheShard>>,
    hasher: DefaultHashBuilder,
    bytes: AtomicUsize,
}

/// Counters since the cache was created, and its current size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct CacheStats {
    pub(super) hits: u64,
    pub(super) misses: u64,
    pub(super) bytes: usize,
}

impl ValueCache {
    /// Holds about `bytes_max` bytes. Zero switches the cache off.
    pub(super) fn new(bytes_max: usize) -> Self {
        let shard = || Mutex::new(CacheShard::new(bytes_max / SHARDS));
        Self {
            shards: (0..SHARDS).map(|_| shard()).collect(),
            hasher: DefaultHashBuilder::default(),
            bytes: AtomicUsize::new(0),
        }
    }

    /// Returns what a view at `version` would read under `key`, if the cache knows it.
    pub(super) fn get(&self, key: &[u8], version: Version) -> CacheLookup {
        let hash = self.hasher.hash_one(key);
        self.with(hash, |shard| shard.get(hash, key, version))
    }

    /// Offers a value that a view at `version` read.
    pub(super) fn offer(&self, key: &[u8], value: Option<&[u8]>, version: Version) {
        let hash = self.hasher.hash_one(key);
        self.with(hash, |shard| shard.offer(hash, key, value, version));
    }

    /// Applies the changes of the commit `version`. Must run before any view can see that version, and
    /// for one commit at a time.
    pub(super) fn commit(&self, changes: &Changes, version: Version) {
        let mut edges: Vec<EdgeChange<'_>> = Vec::new();
        let mut changes = changes.iter().peekable();
        while let Some((key, value)) = changes.next() {
            let value = value.as_deref();
            let hash = self.hasher.hash_one(key.as_slice());
            self.with(hash, |shard| shard.change(hash, key, value, version));
            let Some((prefix, rest)) = adjacency::list_of(key) else {
                continue;
            };
            edges.push((rest, value));
            // Changes are in key order, so the changes of one list follow each other.
            if changes
                .peek()
                .is_none_or(|(next, _)| !next.starts_with(prefix))
            {
                let key = key_of(prefix);
                let hash = self.hasher.hash_one(key.as_slice());
                self.with(hash, |shard| shard.change_list(hash, &key, &edges, version));
                edges.clear();
            }
        }
    }

    /// Drops all entries. From now on only views at `version` or later can use the cache.
    pub(super) fn clear(&self, version: Version) {
        for shard in &self.shards {
            let mut shard = shard.lock();
            let before = shard.bytes;
            shard.clear(version);
            self.bytes.fetch_sub(before, Ordering::Relaxed);
        }
    }

    pub(super) fn stats(&self) -> CacheStats {
        let mut stats = CacheStats {
            bytes: self.bytes.load(Ordering::Relaxed),
            ..CacheStats::default()
        };
        for shard in &self.shards {
            let shard = shard.lock();
            stats.hits += shard.hits;
            stats.misses += shard.misses;
        }
        stats
    }

    /// Runs `work` on the shard of `hash` and updates the total size.
    fn with<T>(&self, hash: u64, work: impl FnOnce(&mut CacheShard) -> T) -> T {
        // The hash table of the shard uses the low bits for the position and the highest bits as a tag.
        let mut shard = self.shards[index_of_hash(hash >> 24, SHARDS)].lock();
        let before = shard.bytes;
        let result = work(&mut shard);
        let after = shard.bytes;
        drop(shard);
        if after > before {
            self.bytes.fetch_add(after - before, Ordering::Relaxed);
        } else if after < before {
            self.bytes.fetch_sub(before - after, Ordering::Relaxed);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(pairs: &[(&[u8], Option<&[u8]>)]) -> Changes {
        pairs
            .iter()
            .map(|(key, value)| (key.to_vec(), value.map(<[u8]>::to_vec)))
            .collect()
    }

    fn known(cache: &ValueCache, key: &[u8], version: Version) -> Option<Option<Vec<u8>>> {
        match cache.get(key, version) {
            CacheLookup::Hit(value) | CacheLookup::HitToCheck(value) => Some(value),
            CacheLookup::Miss => None,
        }
    }

    #[test]
    fn cached_values_respect_view_versions() {
        let cache = ValueCache::new(1 << 20);
        cache.offer(b"a", Some(b"old"), 5);
        cache.offer(b"b", None, 5);
        assert_eq!(known(&cache, b"a", 9), Some(Some(b"old".to_vec())));
        assert_eq!(known(&cache, b"b", 9), Some(None));

        cache.commit(&changes(&[(b"a", Some(b"new"))]), 10);
        assert_eq!(known(&cache, b"a", 9), None);
        assert_eq!(known(&cache, b"a", 10), Some(Some(b"new".to_vec())));
    }

    #[test]
    fn a_reader_that_a_commit_overtook_puts_nothing_in() {
        let cache = ValueCache::new(1 << 20);
        cache.commit(&changes(&[(b"a", None)]), 10);
        cache.offer(b"a", Some(b"old"), 9);
        assert_eq!(known(&cache, b"a", 10), None);
        cache.offer(b"a", None, 10);
        assert_eq!(known(&cache, b"a", 11), Some(None));
    }

    fn list_of(edges: &[(&[u8], &[u8])]) -> Vec<u8> {
        let edges: Vec<_> = edges
            .iter()
            .map(|&(rest, value)| (rest, Some(value)))
            .collect();
        let list = adjacency::Adjacency::default().changed(&edges);
        list.expect("few and short").into_bytes()
    }

    #[test]
    fn a_commit_changes_the_list_that_is_there() {
        let cache = ValueCache::new(1 << 20);
        let prefix = [&[adjacency::KINDS[0]], [7; 8].as_slice()].concat();
        let edge = |rest: &[u8]| [prefix.as_slice(), rest].concat();
        let list = list_key(&prefix).expect("such lists are kept");
        let before = list_of(&[(b"a", b"1"), (b"c", b"3")]);
        cache.offer(&list, Some(&before), 5);

        let new = changes(&[(&edge(b"a"), None), (&edge(b"b"), Some(b"2"))]);
        cache.commit(&new, 10);
        let after = list_of(&[(b"b", b"2"), (b"c", b"3")]);
        assert_eq!(known(&cache, &list, 9), None);
        assert_eq!(known(&cache, &list, 10), Some(Some(after)));
    }

    #[test]
    fn after_a_snapshot_views_of_before_find_and_put_in_nothing() {
        let cache = ValueCache::new(1 << 20);
        cache.offer(b"a", Some(b"old"), 5);
        cache.clear(20);
        cache.offer(b"a", Some(b"old"), 19);
        assert_eq!(known(&cache, b"a", 20), None);
        cache.offer(b"a", Some(b"new"), 20);
        assert_eq!(known(&cache, b"a", 19), None);
        assert_eq!(known(&cache, b"a", 21), Some(Some(b"new".to_vec())));
    }

    #[test]
    fn the_bound_is_kept_and_what_is_used_stays() {
        let bytes_max = 1 << 20;
        let cache = ValueCache::new(bytes_max);
        let value = [7; 200];
        for number in 0..50_000_u32 {
            cache.offer(&number.to_be_bytes(), Some(&value), 1);
            assert_eq!(
                known(&cache, &0_u32.to_be_bytes(), 1),
                Some(Some(value.to_vec()))
            );
        }
        let stats = cache.stats();
        let counted: usize = cache.shards.iter().map(|shard| shard.lock().bytes).sum();
        assert_eq!(stats.bytes, counted);
        assert!((bytes_max / 2..=bytes_max).contains(&counted), "{counted}");
        assert_eq!((stats.hits, stats.misses), (50_000, 0));
        cache.clear(2);
        assert_eq!(cache.stats().bytes, 0);
    }

    #[test]
    fn oversized_values_and_a_disabled_cache_store_nothing() {
        let cache = ValueCache::new(1 << 20);
        cache.offer(b"a", Some(&[0; 1 << 20]), 1);
        assert_eq!(known(&cache, b"a", 1), None);
        let none = ValueCache::new(0);
        none.offer(b"a", None, 1);
        assert_eq!((known(&none, b"a", 1), none.stats().bytes), (None, 0));
    }
}
