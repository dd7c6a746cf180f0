//! A bounded table keyed by client address, which evicts the least recently seen clients.
use std::collections::HashMap;
use std::net::IpAddr;

use tokio::time::Instant;

/// When it is full, it forgets the half that was not used for the longest time. So an attacker with many
/// addresses costs no memory, and a new entry costs little on average.
pub(crate) struct RecentTable<V> {
    entries_max: usize,
    entries: HashMap<IpAddr, RecentEntry<V>>,
}

struct RecentEntry<V> {
    used: Instant,
    value: V,
}

impl<V: Default> RecentTable<V> {
    pub(crate) fn new(entries_max: usize) -> Self {
        Self {
            entries_max: entries_max.max(1),
            entries: HashMap::new(),
        }
    }

    /// Returns the entry of an address, and makes an empty one if need be.
    pub(crate) fn entry(&mut self, address: IpAddr, now: Instant) -> &mut V {
        if self.entries.len() >= self.entries_max && !self.entries.contains_key(&address) {
            self.make_space();
        }
        let new = || RecentEntry {
            used: now,
            value: V::default(),
        };
        let entry = self.entries.entry(address).or_insert_with(new);
        entry.used = now;
        &mut entry.value
    }

    pub(crate) fn get(&self, address: IpAddr) -> Option<&V> {
        self.entries.get(&address).map(|entry| &entry.value)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.entries.values().map(|entry| &entry.value)
    }

    fn make_space(&mut self) {
        let mut times: Vec<Instant> = self.entries.values().map(|entry| entry.used).collect();
        let middle = times.len() / 2;
        let (_, &mut middle, _) = times.select_nth_unstable(middle);
        self.entries.retain(|_, entry| entry.used > middle);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_full_table_keeps_the_latest_half() {
        let begun = Instant::now();
        let after = |seconds: u8| begun + Duration::from_secs(seconds.into());
        let address = |last: u8| IpAddr::from([10, 0, 0, last]);
        let mut table = RecentTable::<u8>::new(10);
        for number in 0..10 {
            *table.entry(address(number), after(number)) = number;
        }
        // Used again, so it is not old.
        table.entry(address(0), after(10));
        table.entry(address(10), after(11));
        let kept = (0..=10).filter(|number| table.get(address(*number)).is_some());
        assert_eq!(kept.collect::<Vec<_>>(), [0, 7, 8, 9, 10]);
        assert_eq!(table.get(address(0)), Some(&0));
        assert_eq!(table.get(address(8)), Some(&8));
    }

    #[test]
    fn a_table_never_grows_beyond_its_size() {
        let now = Instant::now();
        let mut table = RecentTable::<()>::new(16);
        for number in 0..1_000_u32 {
            table.entry(IpAddr::from(number.to_be_bytes()), now);
            assert!(table.values().count() <= 16);
        }
    }
}
