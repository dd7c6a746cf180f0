//! What the leader's table and a holder's table share when they are full. Pure, like both of them.
//!
//! Each evicts the least recently used sessions of a sample. Keys are hashes, so any range of them is a random sample.
use std::collections::BTreeMap;
use std::time::Duration;

use super::SessionKey;

/// A client that was idle for this long has left. Its next read would not be local with any table.
const GONE: Duration = Duration::from_secs(600);
/// A table is too small if it causes this many misses within [`SHORTAGE_WINDOW`].
const SHORTAGE_MISSES: u64 = 100;
const SHORTAGE_WINDOW: Duration = Duration::from_secs(60);
/// How long a shortage is reported.
const SHORTAGE_REPORTED: Duration = Duration::from_secs(20 * 60);

/// Goes round a table.
#[derive(Debug, Default)]
#[cfg_attr(test, derive(Clone, Hash))]
pub(super) struct Cursor(u64);

/// Remembers sessions for which a table had no room, and counts those that are requested again: the *misses*.
///
/// A session may overwrite another, so the count is a lower bound.
#[derive(Debug)]
#[cfg_attr(test, derive(Clone, Hash))]
pub(super) struct Displaced {
    slots: usize,
    /// 0 marks a free slot. Empty until the table is first full.
    fingerprints: Vec<u32>,
    misses: u64,
}

/// Detects that misses are frequent.
#[derive(Debug, Default)]
pub(super) struct Shortage {
    window_until: Duration,
    misses: u64,
    reported_until: Duration,
}

impl Cursor {
    /// Returns the next `count` entries of `table`, each at most once.
    pub(super) fn advance<'a, V>(
        &mut self,
        table: &'a BTreeMap<SessionKey, V>,
        count: usize,
    ) -> Vec<(SessionKey, &'a V)> {
        let from = SessionKey(self.0);
        let entries = table.range(from..).chain(table.range(..from)).take(count);
        let entries = Vec::from_iter(entries.map(|(session, value)| (*session, value)));
        self.0 = entries.last().map_or(0, |(last, _)| last.0.wrapping_add(1));
        entries
    }
}

impl Displaced {
    pub(super) fn new(sessions_max: usize) -> Self {
        Self {
            slots: sessions_max.max(1),
            fingerprints: Vec::new(),
            misses: 0,
        }
    }

    /// Records that `session` was evicted or not admitted, after it had been `idle`.
    pub(super) fn insert(&mut self, session: SessionKey, idle: Duration) {
        if idle < GONE {
            let (slot, fingerprint) = self.locate(session);
            self.fingerprints.resize(self.slots, 0);
            self.fingerprints[slot] = fingerprint;
        }
    }

    /// Records a request for `session`, which is not in the table.
    pub(super) fn on_request(&mut self, session: SessionKey) {
        let (slot, fingerprint) = self.locate(session);
        if self.fingerprints.get(slot) == Some(&fingerprint) {
            self.fingerprints[slot] = 0;
            self.misses += 1;
        }
    }

    pub(super) fn take_misses(&mut self) -> u64 {
        std::mem::take(&mut self.misses)
    }

    fn locate(&self, session: SessionKey) -> (usize, u32) {
        let slot = usize::try_from(session.0 % self.slots as u64).expect("it is below a usize");
        let fingerprint = u32::try_from(session.0 >> 32).expect("32 bits remain");
        (slot, fingerprint | 1)
    }
}

impl Shortage {
    pub(super) fn record(&mut self, misses: u64, now: Duration) {
        if now >= self.window_until {
            self.window_until = now + SHORTAGE_WINDOW;
            self.misses = 0;
        }
        self.misses += misses;
        if self.misses >= SHORTAGE_MISSES {
            self.reported_until = now + SHORTAGE_REPORTED;
        }
    }

    pub(super) fn is_recent(&self, now: Duration) -> bool {
        now < self.reported_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_client_that_soon_returns_is_a_miss() {
        let mut displaced = Displaced::new(8);
        displaced.insert(SessionKey(1), GONE / 2);
        displaced.insert(SessionKey(2), GONE);
        for session in [1, 1, 2, 3] {
            displaced.on_request(SessionKey(session));
        }
        assert_eq!(displaced.take_misses(), 1);
    }

    #[test]
    fn only_frequent_misses_are_a_shortage() {
        let mut shortage = Shortage::default();
        shortage.record(SHORTAGE_MISSES - 1, Duration::ZERO);
        shortage.record(SHORTAGE_MISSES - 1, SHORTAGE_WINDOW);
        assert!(!shortage.is_recent(SHORTAGE_WINDOW));
        shortage.record(1, SHORTAGE_WINDOW);
        assert!(shortage.is_recent(SHORTAGE_REPORTED));
        assert!(!shortage.is_recent(SHORTAGE_WINDOW + SHORTAGE_REPORTED));
    }
}
