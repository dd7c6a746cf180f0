//! One shard of the value cache, under one lock: entries, and the last commits per group of keys.
use hashbrown::HashTable;
use model::social::adjacency::{Adjacency, EdgeChange};

use super::common::{Version, index_of_hash};

/// Number of key groups in each shard.
const GROUPS: usize = 256;
/// Memory of an entry beside key and value: slot, place in the table, allocation.
const ENTRY_BYTES: usize = 96;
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
    /// Indexes into `slots`.
    table: HashTable<usize>,
    slots: Vec<Option<CacheEntry>>,
    free: Vec<usize>,
    /// The clock hand: where the next search for an entry to drop begins.
    hand: usize,
    pub(super) bytes: usize,
    bytes_max: usize,
    /// The last commit that changed a key of each group.
    touched: [Version; GROUPS],
    pub(super) hits: u64,
    pub(super) misses: u64,
}

struct CacheEntry {
    hash: u64,
    since: Version,
    /// The key, followed by the value.
    pair: Box<[u8]>,
    key_bytes: usize,
    is_there: bool,
    /// True if used since the clock hand last passed.
    is_used: bool,
}

impl CacheEntry {
    fn new(hash: u64, since: Version, key: &[u8], value: Option<&[u8]>) -> Self {
        let stored = value.unwrap_or_default();
        let mut pair = Vec::with_capacity(key.len() + stored.len());
        pair.extend_from_slice(key);
        pair.extend_from_slice(stored);
        Self {
            hash,
            since,
            pair: pair.into_boxed_slice(),
            key_bytes: key.len(),
            is_there: value.is_some(),
            is_used: false,
        }
    }

    /// Overwrites the old value if the new one has the same length, as with most counters.
    fn take_over(&mut self, value: Option<&[u8]>, since: Version) -> bool {
        let place = &mut self.pair[self.key_bytes..];
        let Some(value) = value.filter(|value| self.is_there && value.len() == place.len()) else {
            return false;
        };
        place.copy_from_slice(value);
        self.since = since;
        true
    }

    fn key(&self) -> &[u8] {
        &self.pair[..self.key_bytes]
    }

    fn value(&self) -> Option<&[u8]> {
        self.is_there.then(|| &self.pair[self.key_bytes..])
    }

    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.pair.len()
    }
}

impl CacheShard {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            table: HashTable::new(),
            slots: Vec::new(),
            free: Vec::new(),
            hand: 0,
            bytes: 0,
            bytes_max,
            touched: [0; GROUPS],
            hits: 0,
            misses: 0,
        }
    }

    pub(super) fn get(&mut self, hash: u64, key: &[u8], version: Version) -> CacheLookup {
        let Some(entry) = self.find(hash, key).filter(|entry| entry.since <= version) else {
            self.misses += 1;
            return CacheLookup::Miss;
        };
        entry.is_used = true;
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
                Some(entry) if entry.since <= version => entry.is_used = true,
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
            new.is_used = entry.is_used;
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
        self.slots.clear();
        self.free.clear();
        self.hand = 0;
        self.bytes = 0;
        self.touched = [version; GROUPS];
    }

    fn find(&mut self, hash: u64, key: &[u8]) -> Option<&mut CacheEntry> {
        let slots = &mut self.slots;
        let is_it = |place: &usize| {
            let entry = slots[*place].as_ref();
            entry.is_some_and(|entry| entry.hash == hash && entry.key() == key)
        };
        let place = *self.table.find(hash, is_it)?;
        self.slots[place].as_mut()
    }

    /// Inserts the entry or replaces the one with the same key, then evicts entries if the shard is too full.
    /// An entry with a new key is not cached if it is larger than `bytes_max / SHARE_OF_VALUE`.
    fn put(&mut self, entry: CacheEntry) {
        if let Some(old) = self.find(entry.hash, entry.key()) {
            let before = old.bytes();
            let after = entry.bytes();
            *old = entry;
            self.bytes = self.bytes - before + after;
        } else {
            if entry.bytes() > self.bytes_max / SHARE_OF_VALUE {
                return;
            }
            let hash = entry.hash;
            let bytes = entry.bytes();
            let place = match self.free.pop() {
                Some(place) => {
                    self.slots[place] = Some(entry);
                    place
                }
                None => {
                    self.slots.push(Some(entry));
                    self.slots.len() - 1
                }
            };
            self.bytes += bytes;
            let slots = &self.slots;
            self.table.insert_unique(hash, place, |place| {
                slots[*place].as_ref().map_or(0, |entry| entry.hash)
            });
        }
        self.make_space();
    }

    /// Drops entries until the rest fits. Recently used ones stay for now.
    fn make_space(&mut self) {
        // The hand passes each entry at most twice: first it clears `is_used`, then it drops the entry.
        for _ in 0..2 * self.slots.len() {
            if self.bytes <= self.bytes_max {
                return;
            }
            let place = self.hand;
            self.hand = (self.hand + 1) % self.slots.len();
            match &mut self.slots[place] {
                Some(entry) if entry.is_used => entry.is_used = false,
                Some(_) => self.drop_entry(place),
                None => {}
            }
        }
    }

    fn drop_entry(&mut self, index: usize) {
        let Some(entry) = self.slots[index].take() else {
            return;
        };
        self.bytes -= entry.bytes();
        if let Ok(found) = self.table.find_entry(entry.hash, |other| *other == index) {
            found.remove();
        }
        self.free.push(index);
    }
}

fn group(hash: u64) -> usize {
    index_of_hash(hash >> 32, GROUPS)
}
