//! One shard of the value cache, under one lock: entries, and the last commits per group of keys.
use hashbrown::HashTable;
use model::social::adjacency::{Adjacency, EdgeChange};

use super::common::{Version, index_of_hash};

/// Number of key groups in each shard.
const GROUPS: usize = 256;
/// Memory of an entry beside its own bytes: the allocator's rounding, and buckets. Under constant eviction, the table
/// has between two and five buckets per entry.
const OVERHEAD_BYTES: usize = 74;
/// The step of the clock hand. It is odd, so the hand visits every bucket. With a step of 1, the buckets ahead of the
/// hand would be much fuller than the others, and lookups there would be slow.
const HAND_STEP: usize = 0x9e37_79b9;
/// One value may take at most this fraction of the shard.
const SHARE_OF_VALUE: usize = 8;
/// In builds with debug assertions, one hit in this many is compared with the database.
const CHECK_EVERY: u64 = 256;

/// The response of the cache.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum CacheLookup {
    /// The cached value; `None` if the key does not exist.
    Hit(Option<Vec<u8>>),
    /// The same, but the caller must compare it with the database.
    HitToCheck(Option<Vec<u8>>),
    Miss,
}

pub(super) struct CacheShard {
    table: HashTable<CacheEntry>,
    /// The clock hand: the bucket at which the last search for an entry to drop ended.
    hand: usize,
    pub(super) bytes: usize,
    bytes_max: usize,
    /// The last commit that changed a key of each group.
    touched: [Version; GROUPS],
    pub(super) hits: u64,
    pub(super) misses: u64,
}

/// A header, the key and the value in one allocation. The time of a lookup is mostly that of its CPU cache misses, and
/// this way it follows only one pointer from a small bucket.
struct CacheEntry(Box<[u8]>);

impl CacheEntry {
    // The offsets of the fields. The value follows the key.
    const HASH: usize = 0;
    const SINCE: usize = 8;
    const KEY_BYTES: usize = 16;
    const IS_THERE: usize = 20;
    const IS_USED: usize = 21;
    const KEY: usize = 22;

    fn new(hash: u64, since: Version, key: &[u8], value: Option<&[u8]>) -> Self {
        let key_bytes = u32::try_from(key.len()).expect("a key fits into a log entry");
        let stored = value.unwrap_or_default();
        let mut bytes = Vec::with_capacity(Self::KEY + key.len() + stored.len());
        bytes.extend_from_slice(&hash.to_ne_bytes());
        bytes.extend_from_slice(&since.to_ne_bytes());
        bytes.extend_from_slice(&key_bytes.to_ne_bytes());
        bytes.extend_from_slice(&[value.is_some().into(), false.into()]);
        bytes.extend_from_slice(key);
        bytes.extend_from_slice(stored);
        Self(bytes.into_boxed_slice())
    }

    /// Overwrites the old value if the new one has the same length, as with most counters.
    fn take_over(&mut self, value: Option<&[u8]>, since: Version) -> bool {
        let old_bytes = self.value().map(<[u8]>::len);
        let Some(value) = value.filter(|value| old_bytes == Some(value.len())) else {
            return false;
        };
        let start = self.key_end();
        self.0[start..].copy_from_slice(value);
        self.0[Self::SINCE..Self::KEY_BYTES].copy_from_slice(&since.to_ne_bytes());
        true
    }

    fn hash(&self) -> u64 {
        u64::from_ne_bytes(self.field(Self::HASH))
    }

    fn since(&self) -> Version {
        Version::from_ne_bytes(self.field(Self::SINCE))
    }

    /// Returns whether it was used since the clock hand last passed.
    fn is_used(&self) -> bool {
        self.0[Self::IS_USED] != 0
    }

    fn set_used(&mut self, is_used: bool) {
        self.0[Self::IS_USED] = is_used.into();
    }

    fn key(&self) -> &[u8] {
        &self.0[Self::KEY..self.key_end()]
    }

    fn value(&self) -> Option<&[u8]> {
        (self.0[Self::IS_THERE] != 0).then(|| &self.0[self.key_end()..])
    }

    fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.0.len()
    }

    fn key_end(&self) -> usize {
        Self::KEY + u32::from_ne_bytes(self.field(Self::KEY_BYTES)) as usize
    }

    fn field<const N: usize>(&self, offset: usize) -> [u8; N] {
        *self.0[offset..].first_chunk().expect("it is in the header")
    }
}

impl CacheShard {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            table: HashTable::new(),
            hand: 0,
            bytes: 0,
            bytes_max,
            touched: [0; GROUPS],
            hits: 0,
            misses: 0,
        }
    }

    pub(super) fn get(&mut self, hash: u64, key: &[u8], version: Version) -> CacheLookup {
        let Some(entry) = self
            .find(hash, key)
            .filter(|entry| entry.since() <= version)
        else {
            self.misses += 1;
            return CacheLookup::Miss;
        };
        entry.set_used(true);
        let value = entry.value().map(<[u8]>::to_vec);
        self.hits += 1;
        if cfg!(debug_assertions) && self.hits.is_multiple_of(CHECK_EVERY) {
            CacheLookup::HitToCheck(value)
        } else {
            CacheLookup::Hit(value)
        }
    }

    pub(super) fn offer(&mut self, hash: u64, key: &[u8], value: Option<&[u8]>, version: Version) {
        // No later commit changed a key of this group, so the value is valid since then.
        let since = self.touched[group(hash)];
        if since <= version {
            match self.find(hash, key) {
                Some(entry) if entry.since() <= version => entry.set_used(true),
                _ => self.put(CacheEntry::new(hash, since, key, value)),
            }
        }
    }

    /// Applies the change of the commit `version`.
    pub(super) fn change(&mut self, hash: u64, key: &[u8], value: Option<&[u8]>, version: Version) {
        self.touched[group(hash)] = version;
        let Some(entry) = self.find(hash, key) else {
            return;
        };
        if !entry.take_over(value, version) {
            let mut new = CacheEntry::new(hash, version, key, value);
            new.set_used(entry.is_used());
            self.put(new);
        }
    }

    /// Like [`CacheShard::change`], for a list in which `edges` changed.
    pub(super) fn change_list(
        &mut self,
        hash: u64,
        key: &[u8],
        edges: &[EdgeChange<'_>],
        version: Version,
    ) {
        let packed = self.find(hash, key).and_then(|entry| entry.value());
        let list = packed.and_then(|packed| Adjacency::from_bytes(packed.to_vec()).changed(edges));
        let packed = list.map(Adjacency::into_bytes);
        self.change(hash, key, packed.as_deref(), version);
    }

    pub(super) fn clear(&mut self, version: Version) {
        self.table.clear();
        self.hand = 0;
        self.bytes = 0;
        self.touched = [version; GROUPS];
    }

    fn find(&mut self, hash: u64, key: &[u8]) -> Option<&mut CacheEntry> {
        self.table.find_mut(hash, |entry| entry.key() == key)
    }

    /// Inserts the entry or replaces the one with the same key, then evicts entries if the shard is too full.
    /// An entry with a new key is not cached if it is larger than `bytes_max / SHARE_OF_VALUE`.
    fn put(&mut self, entry: CacheEntry) {
        if let Some(old) = self.find(entry.hash(), entry.key()) {
            let before = old.bytes();
            let after = entry.bytes();
            *old = entry;
            self.bytes = self.bytes - before + after;
        } else {
            if entry.bytes() > self.bytes_max / SHARE_OF_VALUE {
                return;
            }
            self.bytes += entry.bytes();
            self.table
                .insert_unique(entry.hash(), entry, CacheEntry::hash);
        }
        self.make_space();
    }

    /// Drops entries until the rest fits. Recently used ones stay for now.
    fn make_space(&mut self) {
        // A power of two.
        let buckets = self.table.num_buckets();
        // The hand passes each entry at most twice: first it clears `is_used`, then it drops the entry.
        for _ in 0..2 * buckets {
            if self.bytes <= self.bytes_max {
                return;
            }
            self.hand = self.hand.wrapping_add(HAND_STEP) & (buckets - 1);
            let Ok(mut bucket) = self.table.get_bucket_entry(self.hand) else {
                continue;
            };
            if bucket.get().is_used() {
                bucket.get_mut().set_used(false);
            } else {
                let (entry, _) = bucket.remove();
                self.bytes -= entry.bytes();
            }
        }
    }
}

fn group(hash: u64) -> usize {
    index_of_hash(hash >> 32, GROUPS)
}
