//! The cache's index, with S3-FIFO eviction (Yang et al., SOSP 2023).
//!
//! A new entry waits in a probation queue, which gets a tenth of the space. It moves to the main queue only if it
//! was used twice, so a scan cannot displace popular entries. Insertion is not a use: slices are inserted before
//! their first use by warming and read-ahead, and after it by an ordinary miss.
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::Hash;
use std::ops::RangeBounds;

/// The probation queue gets one part in this many.
pub(super) const PROBATION_SHARE: u64 = 10;
/// An entry survives at most this many passes through the main queue without a use.
const USES_MAX: u8 = 3;
/// The uses of at least this many absent keys are remembered.
const GHOSTS_MIN: usize = 64;

pub(super) struct Index<K, V> {
    entries: BTreeMap<K, Entry<V>>,
    probation: Queue<K>,
    main: Queue<K>,
    /// The uses of absent keys, and their positions in `ghost_order`.
    ghosts: HashMap<K, (u8, u64)>,
    ghost_order: VecDeque<(K, u64)>,
    next_position: u64,
}

struct Entry<V> {
    value: V,
    bytes: u64,
    uses: u8,
    is_main: bool,
    position: u64,
}

struct Queue<K> {
    /// By position, oldest first.
    keys: BTreeMap<u64, K>,
    bytes: u64,
}

impl<K: Copy + Ord + Hash, V> Index<K, V> {
    pub(super) fn new() -> Self {
        let queue = || Queue {
            keys: BTreeMap::new(),
            bytes: 0,
        };
        Self {
            entries: BTreeMap::new(),
            probation: queue(),
            main: queue(),
            ghosts: HashMap::new(),
            ghost_order: VecDeque::new(),
            next_position: 0,
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.probation.bytes + self.main.bytes
    }

    pub(super) fn get(&mut self, key: &K) -> Option<&mut V> {
        self.entries.get_mut(key).map(|entry| &mut entry.value)
    }

    pub(super) fn range(&self, keys: impl RangeBounds<K>) -> impl Iterator<Item = (&K, &V)> {
        let entries = self.entries.range(keys);
        entries.map(|(key, entry)| (key, &entry.value))
    }

    /// Counts a use of `key`, even if it is absent.
    pub(super) fn touch(&mut self, key: K) {
        let uses = match (self.entries.get_mut(&key), self.ghosts.get_mut(&key)) {
            (Some(Entry { uses, .. }), _) | (None, Some((uses, _))) => uses,
            (None, None) => return self.add_ghost(key, 1),
        };
        *uses = USES_MAX.min(*uses + 1);
    }

    /// Inserts an entry, and returns the value that it replaces. `is_main` skips probation.
    pub(super) fn insert(&mut self, key: K, value: V, bytes: u64, is_main: bool) -> Option<V> {
        let replaced = self.remove(&key);
        let entry = Entry {
            value,
            bytes,
            uses: self.ghosts.remove(&key).map_or(0, |(uses, _)| uses),
            is_main,
            position: 0,
        };
        self.push(key, entry);
        replaced
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        self.take(key).map(|entry| entry.value)
    }

    /// Evicts one entry if more than `limit` bytes are used.
    pub(super) fn evict(&mut self, limit: u64) -> Option<(K, V)> {
        // Each pass evicts an entry or consumes at least one of its uses.
        while self.bytes() > limit {
            let is_main = self.probation.bytes <= limit / PROBATION_SHARE;
            let key = *self.queue(is_main).keys.first_key_value()?.1;
            let mut entry = self.take(&key)?;
            let needed = if is_main { 1 } else { 2 };
            if entry.uses < needed {
                if entry.uses > 0 {
                    self.add_ghost(key, entry.uses);
                }
                return Some((key, entry.value));
            }
            entry.uses -= 1;
            entry.is_main = true;
            self.push(key, entry);
        }
        None
    }

    fn push(&mut self, key: K, mut entry: Entry<V>) {
        self.next_position += 1;
        entry.position = self.next_position;
        let queue = self.queue(entry.is_main);
        queue.keys.insert(entry.position, key);
        queue.bytes += entry.bytes;
        self.entries.insert(key, entry);
    }

    fn take(&mut self, key: &K) -> Option<Entry<V>> {
        let entry = self.entries.remove(key)?;
        let queue = self.queue(entry.is_main);
        queue.keys.remove(&entry.position);
        queue.bytes -= entry.bytes;
        Some(entry)
    }

    fn queue(&mut self, is_main: bool) -> &mut Queue<K> {
        if is_main {
            &mut self.main
        } else {
            &mut self.probation
        }
    }

    fn add_ghost(&mut self, key: K, uses: u8) {
        self.next_position += 1;
        self.ghosts.insert(key, (uses, self.next_position));
        self.ghost_order.push_back((key, self.next_position));
        // A miss adds a key twice: at its use, and at its eviction.
        while self.ghost_order.len() > GHOSTS_MIN.max(2 * self.entries.len())
            && let Some((key, position)) = self.ghost_order.pop_front()
        {
            if self.ghosts.get(&key).is_some_and(|it| it.1 == position) {
                self.ghosts.remove(&key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use harness::rng::Rng;

    use super::*;

    const VIDEOS: u64 = 200;
    /// A tenth of the catalogue, in slices.
    const LIMIT: u64 = 110;

    type Slice = (u64, u64);

    /// Returns the 1 to 10 slices of a video. Video 0 is the most popular one.
    fn slices(video: u64) -> impl Iterator<Item = Slice> {
        (0..=(video * 7 + 4) % 10).map(move |index| (video, index))
    }

    fn zipf_trace(seed: u64) -> Vec<Slice> {
        let urn = (0..VIDEOS).flat_map(|video| (0..10_000 / (video + 1)).map(move |_| video));
        let urn: Vec<u64> = urn.collect();
        let mut rng = Rng::new(seed);
        let plays = (0..5_000).map(|_| urn[rng.index(urn.len())]);
        plays.flat_map(slices).collect()
    }

    fn hits(index: &mut Index<Slice, ()>, trace: impl IntoIterator<Item = Slice>) -> usize {
        let is_hit = |slice: &Slice| {
            index.touch(*slice);
            let is_hit = index.get(slice).is_some();
            if !is_hit {
                while index.evict(LIMIT - 1).is_some() {}
                index.insert(*slice, (), 1, false);
            }
            assert!(index.bytes() <= LIMIT && index.ghosts.len() as u64 <= 2 * LIMIT);
            is_hit
        };
        trace.into_iter().filter(is_hit).count()
    }

    fn lru_hits(trace: &[Slice]) -> usize {
        let mut order = VecDeque::new();
        let is_hit = |slice: &&Slice| {
            let found = order.iter().position(|it| it == *slice);
            found.and_then(|found| order.remove(found));
            order.push_front(**slice);
            order.truncate(usize::try_from(LIMIT).unwrap());
            found.is_some()
        };
        trace.iter().filter(is_hit).count()
    }

    #[test]
    fn the_hit_ratio_beats_lru_and_a_scan_leaves_popular_videos() {
        for seed in 0..3 {
            let trace = zipf_trace(seed);
            let mut index = Index::new();
            let own = hits(&mut index, trace.clone());
            let lru = lru_hits(&trace);
            println!("of {} slices: {own} hits, LRU {lru}", trace.len());
            assert!(own > lru);
            hits(&mut index, (0..VIDEOS).flat_map(slices));
            let popular: Vec<Slice> = (0..5).flat_map(slices).collect();
            assert_eq!(hits(&mut index, popular.clone()), popular.len());
            while index.evict(0).is_some() {}
            assert_eq!((index.bytes(), index.entries.len()), (0, 0));
        }
    }
}
