//! The memtable: changes that are committed, but not in the database yet.
//!
//! A key is split after 9 bytes: a prefix (a tag and one id) and a suffix. A hash table finds the
//! prefix. Under it are the few keys that share it, in order. RocksDB's own memtable keeps all keys in
//! one order. Each lookup in it caused a dozen CPU cache misses, which was a fifth of the cost of
//! a like. See `docs/decisions/0013-state-has-its-own-memtable.md`.
//!
//! Each commit has a version, and a read view sees one version. A new value hides the old one. The old
//! one is kept while some view still needs it:
//!
//! ```text
//! commit 1: k = "a"    stored: "a" since 1
//!                      reader R1 starts at version 1
//! commit 2: k = "b"    stored: "b" since 2, and "a" since 1 for R1
//!                      reader R2 starts at version 2
//! commit 3: delete k   stored: "deleted" since 3, "b" for R2, "a" for R1
//!                      reader R3 starts at version 3
//!                      R1 reads "a", R2 reads "b", R3 finds no k; then R1 and R3 end
//! commit 4: k = "d"    stored: "d" since 4, and "b" for R2
//! ```
//!
//! Old values are removed only when their key changes again.
use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher as _;
use std::sync::atomic::{AtomicUsize, Ordering};

use hashbrown::hash_table::Entry;
use hashbrown::{DefaultHashBuilder, HashTable};
use model::engine::overlay::{Change, Changes};
use parking_lot::Mutex;

use super::common::{Version, index_of_hash};
use super::options::PREFIX_BYTES;
use super::value_versions::{ShortBytes, ValueVersions};

/// This many that readers seldom wait for the same lock.
const SHARDS: usize = 64;
/// A scan copies at most this many changes under one lock.
const PAGE: usize = 64;
/// With more keys than this under one prefix, a tree holds them.
const FEW: usize = 16;

/// One thread commits at a time; others may read meanwhile.
pub(super) struct Memtable {
    shards: Vec<Mutex<HashTable<PrefixGroup>>>,
    /// The prefixes of all groups. Only new groups and scans over several groups lock this.
    prefixes: Mutex<BTreeSet<KeyPrefix>>,
    hasher: DefaultHashBuilder,
    bytes: AtomicUsize,
}

/// The first 9 bytes of a key, or a shorter whole key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct KeyPrefix {
    bytes: [u8; PREFIX_BYTES],
    length: u8,
}

/// All keys with one prefix.
struct PrefixGroup {
    prefix: KeyPrefix,
    keys: SortedKeys,
}

/// Ordered by the rest of the keys.
enum SortedKeys {
    /// The usual case.
    One(ValueVersions),
    Few(Vec<ValueVersions>),
    Many(BTreeMap<ShortBytes, ValueVersions>),
}

impl Memtable {
    pub(super) fn new() -> Self {
        Self {
            shards: (0..SHARDS).map(|_| Mutex::default()).collect(),
            prefixes: Mutex::default(),
            hasher: DefaultHashBuilder::default(),
            bytes: AtomicUsize::new(0),
        }
    }

    /// Returns the approximate memory use.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Applies the changes of a commit. `pinned` are the older versions that views still read, in
    /// rising order. No view of another version may begin meanwhile.
    pub(super) fn put(&self, changes: &Changes, version: Version, pinned: &[Version]) {
        // Wraps around, since some changes free memory.
        let mut bytes = 0_usize;
        for (key, value) in changes {
            let (prefix, rest) = KeyPrefix::split(key);
            let hash = self.hash(prefix);
            let mut shard = self.shard(hash).lock();
            let group = shard.entry(
                hash,
                |group| group.prefix == prefix,
                |group| self.hash(group.prefix),
            );
            let value = value.as_deref();
            let more = match group {
                Entry::Occupied(group) => group.into_mut().keys.put(rest, value, version, pinned),
                Entry::Vacant(place) => {
                    let versions = ValueVersions::new(rest, value, version);
                    let more =
                        size_of::<PrefixGroup>() + size_of::<KeyPrefix>() + versions.heap_bytes();
                    let keys = SortedKeys::One(versions);
                    place.insert(PrefixGroup { prefix, keys });
                    self.prefixes.lock().insert(prefix);
                    more
                }
            };
            bytes = bytes.wrapping_add(more);
        }
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Removes the tombstone of `key`, which no older layer may have. Returns false, and keeps it, while one of the
    /// `pinned` versions has a value.
    pub(super) fn discard(&self, key: &[u8], pinned: &[Version]) -> bool {
        let (prefix, rest) = KeyPrefix::split(key);
        let hash = self.hash(prefix);
        let mut shard = self.shard(hash).lock();
        let Ok(mut group) = shard.find_entry(hash, |group| group.prefix == prefix) else {
            return true;
        };
        let mut bytes = match group.get().keys.get(rest) {
            None => return true,
            Some(versions) if versions.is_visible_to(pinned) => return false,
            Some(versions) => versions.heap_bytes(),
        };
        match &mut group.get_mut().keys {
            SortedKeys::Few(keys) if keys.len() > 1 => {
                keys.retain(|it| it.rest() != rest);
                bytes += size_of::<ValueVersions>();
            }
            SortedKeys::Many(keys) if keys.len() > 1 => {
                keys.remove(rest);
                bytes += size_of::<ValueVersions>();
            }
            _ => {
                group.remove();
                self.prefixes.lock().remove(&prefix);
                bytes += size_of::<PrefixGroup>() + size_of::<KeyPrefix>();
            }
        }
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        true
    }

    /// Returns what a view at `version` sees, or `None` if no commit up to it changed `key`.
    pub(super) fn get(&self, key: &[u8], version: Version) -> Option<Option<Vec<u8>>> {
        let (prefix, rest) = KeyPrefix::split(key);
        let hash = self.hash(prefix);
        let shard = self.shard(hash).lock();
        let group = shard.find(hash, |group| group.prefix == prefix)?;
        let value = group.keys.get(rest)?.at(version)?;
        Some(value.map(<[u8]>::to_vec))
    }

    /// Returns whether some commit changed a key with the same prefix.
    pub(super) fn has_group_of(&self, key: &[u8]) -> bool {
        let (prefix, _) = KeyPrefix::split(key);
        let hash = self.hash(prefix);
        let shard = self.shard(hash).lock();
        shard.find(hash, |group| group.prefix == prefix).is_some()
    }

    /// Returns the changes from `begin` up to, but not including, `end`, as a view at `version` sees
    /// them. `is_one_group` says that they share one prefix, which is faster.
    pub(super) fn scan(
        &self,
        begin: Vec<u8>,
        end: Vec<u8>,
        is_one_group: bool,
        version: Version,
    ) -> impl Iterator<Item = Change> {
        let mut page = Vec::new().into_iter();
        let mut next = Some(begin);
        std::iter::from_fn(move || {
            loop {
                if let Some(change) = page.next() {
                    return Some(change);
                }
                let begin = next.take()?;
                let (changes, more) = self.page(&begin, &end, version);
                page = changes.into_iter();
                next = more.or_else(|| {
                    let after = self.key_after(KeyPrefix::split(&begin).0);
                    after.filter(|key| !is_one_group && *key < end)
                });
            }
        })
    }

    /// Returns changes of one group, and the next key if there are more.
    fn page(&self, begin: &[u8], end: &[u8], version: Version) -> (Vec<Change>, Option<Vec<u8>>) {
        let (prefix, rest) = KeyPrefix::split(begin);
        let hash = self.hash(prefix);
        let shard = self.shard(hash).lock();
        let Some(group) = shard.find(hash, |group| group.prefix == prefix) else {
            return (Vec::new(), None);
        };
        let mut page = Vec::with_capacity(group.keys.count().min(PAGE));
        for versions in group.keys.from(rest) {
            let key = prefix.key(versions.rest());
            if key.as_slice() >= end {
                break;
            }
            if page.len() == PAGE {
                return (page, Some(key));
            }
            if let Some(value) = versions.at(version) {
                page.push((key, value.map(<[u8]>::to_vec)));
            }
        }
        (page, None)
    }

    /// Returns a key that is at most the first key of the next group.
    fn key_after(&self, prefix: KeyPrefix) -> Option<Vec<u8>> {
        use std::ops::Bound::{Excluded, Unbounded};
        let prefixes = self.prefixes.lock();
        let next = prefixes.range((Excluded(prefix), Unbounded)).next()?;
        Some(next.key(&[]))
    }

    fn hash(&self, prefix: KeyPrefix) -> u64 {
        self.hasher.hash_one(prefix.bytes)
    }

    fn shard(&self, hash: u64) -> &Mutex<HashTable<PrefixGroup>> {
        // The table uses the low bits as position and the highest bits as tag.
        &self.shards[index_of_hash(hash >> 24, SHARDS)]
    }
}

impl KeyPrefix {
    fn split(key: &[u8]) -> (Self, &[u8]) {
        let (prefix, rest) = key.split_at(key.len().min(PREFIX_BYTES));
        let mut bytes = [0; PREFIX_BYTES];
        bytes[..prefix.len()].copy_from_slice(prefix);
        let length = u8::try_from(prefix.len()).expect("nine at most");
        (Self { bytes, length }, rest)
    }

    fn key(&self, rest: &[u8]) -> Vec<u8> {
        [&self.bytes[..usize::from(self.length)], rest].concat()
    }
}

impl SortedKeys {
    /// Returns the added bytes. Wraps around if memory is freed.
    fn put(
        &mut self,
        rest: &[u8],
        value: Option<&[u8]>,
        version: Version,
        pinned: &[Version],
    ) -> usize {
        if let Some(versions) = self.get_mut(rest) {
            let before = versions.heap_bytes();
            versions.change(value, version, pinned);
            return versions.heap_bytes().wrapping_sub(before);
        }
        let versions = ValueVersions::new(rest, value, version);
        let bytes = size_of::<ValueVersions>() + versions.heap_bytes();
        self.add(versions);
        bytes
    }

    fn add(&mut self, versions: ValueVersions) {
        match self {
            Self::One(_) => {
                let Self::One(one) = std::mem::replace(self, Self::Few(Vec::new())) else {
                    unreachable!("it was one")
                };
                let mut both = vec![one, versions];
                both.sort_unstable_by(|one, other| one.rest().cmp(other.rest()));
                *self = Self::Few(both);
            }
            Self::Few(keys) if keys.len() == FEW => {
                let keys = std::mem::take(keys).into_iter().chain([versions]);
                let keys = keys.map(|versions| (ShortBytes::from(versions.rest()), versions));
                *self = Self::Many(keys.collect());
            }
            Self::Few(keys) => {
                let place = keys.partition_point(|other| other.rest() < versions.rest());
                keys.insert(place, versions);
            }
            Self::Many(keys) => {
                keys.insert(ShortBytes::from(versions.rest()), versions);
            }
        }
    }

    fn count(&self) -> usize {
        match self {
            Self::One(_) => 1,
            Self::Few(keys) => keys.len(),
            Self::Many(keys) => keys.len(),
        }
    }

    fn get(&self, rest: &[u8]) -> Option<&ValueVersions> {
        match self {
            Self::One(versions) => Some(versions).filter(|versions| versions.rest() == rest),
            Self::Few(keys) => {
                let place = keys.binary_search_by(|other| other.rest().cmp(rest));
                Some(&keys[place.ok()?])
            }
            Self::Many(keys) => keys.get(rest),
        }
    }

    fn get_mut(&mut self, rest: &[u8]) -> Option<&mut ValueVersions> {
        match self {
            Self::One(versions) => Some(versions).filter(|versions| versions.rest() == rest),
            Self::Few(keys) => {
                let place = keys.binary_search_by(|other| other.rest().cmp(rest));
                Some(&mut keys[place.ok()?])
            }
            Self::Many(keys) => keys.get_mut(rest),
        }
    }

    fn from<'a>(&'a self, rest: &[u8]) -> Box<dyn Iterator<Item = &'a ValueVersions> + 'a> {
        match self {
            Self::One(versions) => Box::new(
                Some(versions)
                    .filter(|versions| versions.rest() >= rest)
                    .into_iter(),
            ),
            Self::Few(keys) => {
                let place = keys.partition_point(|other| other.rest() < rest);
                Box::new(keys[place..].iter())
            }
            Self::Many(keys) => {
                let keys = keys.range(ShortBytes::from(rest)..);
                Box::new(keys.map(|(_, versions)| versions))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Only a few keys, so that changes often hit the same one. One prefix has many keys.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        let long = (0..4_u8, 0..60_u8).prop_map(|(id, rest)| {
            let prefix = [&[5], [0; 7].as_slice(), &[id]].concat();
            [prefix, vec![0; usize::from(rest % 2) * 30], vec![rest]].concat()
        });
        let short = prop::collection::vec(0..3_u8, 1..10);
        prop_oneof![3 => long, 1 => short]
    }

    fn changes() -> impl Strategy<Value = Changes> {
        let value = prop::option::weighted(0.7, prop::collection::vec(any::<u8>(), 0..40));
        prop::collection::btree_map(key(), value, 0..30)
    }

    #[derive(Clone, Debug)]
    enum Call {
        Put(Changes),
        /// Starts a view at the current version.
        Pin,
        Unpin(usize),
        Scan(Vec<u8>, Vec<u8>),
    }

    fn call() -> impl Strategy<Value = Call> {
        prop_oneof![
            6 => changes().prop_map(Call::Put),
            2 => Just(Call::Pin),
            1 => (0..4_usize).prop_map(Call::Unpin),
            3 => (key(), key()).prop_map(|(begin, end)| Call::Scan(begin, end)),
        ]
    }

    fn compare(
        memtable: &Memtable,
        begin: &[u8],
        end: &[u8],
        version: Version,
        expected: &Changes,
    ) {
        let found = memtable.scan(begin.to_vec(), end.to_vec(), false, version);
        let expected: Vec<_> = expected
            .iter()
            .filter(|(key, _)| begin <= key.as_slice() && key.as_slice() < end)
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        assert_eq!(found.collect::<Vec<_>>(), expected, "at {version}");
        for (key, value) in expected {
            assert_eq!(memtable.get(&key, version), Some(value));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn slow_a_view_sees_all_changes_up_to_its_version(
            calls in prop::collection::vec(call(), 1..60),
        ) {
            let memtable = Memtable::new();
            // All changes so far, and a copy for each version with a reader.
            let mut now = Changes::new();
            let mut version = 0;
            let mut pinned: BTreeMap<Version, Changes> = BTreeMap::new();
            for call in calls {
                match call {
                    Call::Put(changes) => {
                        let seen: Vec<_> = pinned.keys().copied().collect();
                        version += 1;
                        memtable.put(&changes, version, &seen);
                        now.extend(changes);
                    }
                    Call::Pin => {
                        pinned.insert(version, now.clone());
                    }
                    Call::Unpin(place) => {
                        let left = pinned.keys().nth(place).copied();
                        left.and_then(|version| pinned.remove(&version));
                    }
                    Call::Scan(begin, end) => compare(&memtable, &begin, &end, version, &now),
                }
                for (version, expected) in &pinned {
                    compare(&memtable, &[], &[0xff], *version, expected);
                }
            }
        }
    }

    #[test]
    fn one_group_is_scanned_without_the_next_one() {
        let memtable = Memtable::new();
        let edge = |id: u8, rest: u8| vec![5, 0, 0, 0, 0, 0, 0, 0, id, rest];
        // More than one page, so that the scan needs a second one.
        let keys = (0..200).map(|rest| edge(1, rest));
        let changes: Changes = keys.chain([edge(2, 0)]).map(|key| (key, None)).collect();
        memtable.put(&changes, 1, &[0]);
        let scan = |is_one_group| {
            let found = memtable.scan(edge(1, 50), edge(9, 0), is_one_group, 1);
            found.count()
        };
        assert_eq!((scan(true), scan(false)), (150, 151));
    }

    #[test]
    fn values_that_no_view_can_see_are_dropped() {
        let memtable = Memtable::new();
        let put = |version: Version, pinned: &[Version]| {
            let changes = Changes::from([(vec![1], Some(vec![0; 1000]))]);
            memtable.put(&changes, version, pinned);
        };
        for version in 1..100 {
            put(version, &[]);
        }
        assert!(memtable.bytes() < 2000, "{}", memtable.bytes());
        // One reader stays at version 99; the others end again.
        for version in 100..200 {
            put(version, &[99, version - 1]);
        }
        assert!(memtable.get(&[1], 99).is_some());
        assert_eq!(memtable.get(&[1], 50), None);
        assert!(memtable.bytes() < 5000, "{}", memtable.bytes());
        put(200, &[]);
        put(201, &[]);
        assert!(memtable.bytes() < 2000, "{}", memtable.bytes());
    }
}
