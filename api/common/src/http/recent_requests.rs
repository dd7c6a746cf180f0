//! Counts the requests of the last hour by minute, for the operator page.
use std::array;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use model::time::Timestamp;
use serde::{Deserialize, Serialize};

const MINUTE_MS: u64 = 60_000;
/// How many minutes are kept, the current one included.
const MINUTES: usize = 60;

/// Counts this node's completed requests of the last hour. Clones share the counts.
#[derive(Clone, Debug)]
pub struct RecentRequests(Arc<[MinuteSlot; MINUTES]>);

/// The requests of one minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MinuteCount {
    /// Minutes since 1970.
    pub minute: u64,
    pub requests: u64,
    /// Requests that failed with a server error.
    pub failed: u64,
}

#[derive(Debug, Default)]
struct MinuteSlot {
    minute: AtomicU64,
    requests: AtomicU64,
    failed: AtomicU64,
}

impl Default for RecentRequests {
    fn default() -> Self {
        Self(Arc::new(array::from_fn(|_| MinuteSlot::default())))
    }
}

impl RecentRequests {
    /// Counts a request that was served `now`. At the turn of a minute, a few may be missing.
    pub fn count(&self, now: Timestamp, is_failed: bool) {
        let minute = now.0 / MINUTE_MS;
        let slot = self.slot(minute);
        if slot.minute.load(Ordering::Relaxed) != minute {
            slot.minute.store(minute, Ordering::Relaxed);
            slot.requests.store(0, Ordering::Relaxed);
            slot.failed.store(0, Ordering::Relaxed);
        }
        slot.requests.fetch_add(1, Ordering::Relaxed);
        if is_failed {
            slot.failed.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the minutes of the last hour that had requests, oldest first.
    #[must_use]
    pub fn by_minute(&self, now: Timestamp) -> Vec<MinuteCount> {
        let last = now.0 / MINUTE_MS;
        let first = (last + 1).saturating_sub(MINUTES as u64);
        let counts = (first..=last).map(|minute| {
            let slot = self.slot(minute);
            let count = MinuteCount {
                minute: slot.minute.load(Ordering::Relaxed),
                requests: slot.requests.load(Ordering::Relaxed),
                failed: slot.failed.load(Ordering::Relaxed),
            };
            (minute, count)
        });
        let kept = counts.filter(|(minute, count)| count.minute == *minute && count.requests > 0);
        kept.map(|(_, count)| count).collect()
    }

    fn slot(&self, minute: u64) -> &MinuteSlot {
        let place = minute % MINUTES as u64;
        &self.0[usize::try_from(place).expect("less than an hour")]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_hour_is_kept_by_minute() {
        let requests = RecentRequests::default();
        let at = |minute: u64| Timestamp(minute * MINUTE_MS + 59_999);
        assert!(requests.by_minute(at(0)).is_empty());
        let count = |minute, requests, failed| MinuteCount {
            minute,
            requests,
            failed,
        };
        requests.count(at(100), false);
        requests.count(at(100), true);
        requests.count(at(102), false);
        let both = [count(100, 2, 1), count(102, 1, 0)];
        assert_eq!(requests.by_minute(at(102)), both);
        assert_eq!(requests.by_minute(at(159)), both);
        assert_eq!(requests.by_minute(at(160)), both[1..]);
        // This minute takes the place of the first one.
        requests.count(at(160), false);
        assert_eq!(requests.by_minute(at(160)), [both[1], count(160, 1, 0)]);
    }
}
