//! Limits the pushes of one category to one user over time, with the generic cell rate algorithm.
//!
//! The limit is in the leader's memory, because only the leader knows what was still unread and therefore pushed.
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// A push must fit both: a burst, and then one in each interval.
const RATES: [(u32, Duration); 2] = [(3, Duration::from_mins(10)), (12, Duration::from_hours(1))];
/// Maximum number of remembered keys, which need about 200 bytes each.
const KEYS_MAX: usize = 100_000;

/// `K` is a user and a category.
pub(super) struct Limit<K> {
    used: BTreeMap<K, Usage>,
    /// The keys by [`Usage::end`]. A full table forgets the first, so it keeps the users who get the most.
    by_end: BTreeSet<(Instant, K)>,
}

#[derive(Clone, Copy)]
struct Usage {
    /// For each of [`RATES`]: when its whole burst is available again.
    rested: [Instant; 2],
    /// The user's latest read notification at the last push.
    last_read: u64,
}

impl Usage {
    fn end(self) -> Instant {
        self.rested[0].max(self.rested[1])
    }
}

impl<K: Copy + Ord> Limit<K> {
    pub(super) fn new() -> Self {
        Self {
            used: BTreeMap::new(),
            by_end: BTreeSet::new(),
        }
    }

    /// Returns whether a push is allowed, and if so counts it. `last_read` is the id of the user's latest read
    /// notification: the first push after it has risen is free.
    pub(super) fn admits(&mut self, key: K, last_read: u64, now: Instant) -> bool {
        let mut usage = self.used.get(&key).copied().unwrap_or(Usage {
            rested: [now; 2],
            last_read,
        });
        let old_end = usage.end();
        if last_read <= usage.last_read {
            for (rested, (burst, interval)) in usage.rested.iter_mut().zip(RATES) {
                *rested = now.max(*rested) + interval;
                if *rested > now + burst * interval {
                    return false;
                }
            }
        }
        usage.last_read = last_read;
        self.by_end.remove(&(old_end, key));
        self.by_end.insert((usage.end(), key));
        self.used.insert(key, usage);
        self.forget(now);
        true
    }

    fn forget(&mut self, now: Instant) {
        while let Some(&(end, key)) = self.by_end.first()
            && (end <= now || self.used.len() > KEYS_MAX)
        {
            self.by_end.pop_first();
            self.used.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_flood_slows_down_to_one_push_an_hour() {
        let mut limit = Limit::new();
        let start = Instant::now();
        let at = |minute| start + Duration::from_mins(minute);
        let pushed = Vec::from_iter((0..300).filter(|it| limit.admits(1, 0, at(*it))));
        let expected = [
            0, 1, 2, 10, 20, 30, 40, 50, 60, 70, 80, 90, 100, 120, 180, 240,
        ];
        assert_eq!(pushed, expected);
        assert!(limit.admits(2, 0, at(24 * 60)));
        assert_eq!((limit.used.len(), limit.by_end.len()), (1, 1));
    }

    #[test]
    fn each_reading_allows_one_more_push() {
        let mut limit = Limit::new();
        let now = Instant::now();
        let admitted = [0, 0, 0, 0, 7, 7, 9].map(|last_read| limit.admits(1, last_read, now));
        assert_eq!(admitted, [true, true, true, false, true, false, true]);
    }

    #[test]
    fn a_full_table_keeps_the_user_with_a_flood() {
        let mut limit = Limit::new();
        let now = Instant::now();
        for key in [0, 0].into_iter().chain(0..=KEYS_MAX) {
            assert!(limit.admits(key, 0, now));
        }
        assert_eq!(limit.used.len(), KEYS_MAX);
        assert!(!limit.admits(0, 0, now));
    }
}
