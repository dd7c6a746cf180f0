//! A rate limit for each key, on one node. All rate limits of yin are of this type.
//!
//! governor does the counting, with the generic cell rate algorithm: it stores for each key the time at which the key
//! has its full burst again. It cannot express a cost above the burst, or a refund. Both only move that time, so this
//! module shares the store with governor.
use std::hash::Hash;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use governor::clock::{Clock, MonotonicClock, Reference as _};
use governor::middleware::StateInformationMiddleware;
use governor::nanos::Nanos;
use governor::state::StateStore;
use governor::state::keyed::{DashMapStateStore, ShrinkableKeyedStateStore as _};
use governor::{Quota, RateLimiter};
use parking_lot::Mutex;

use crate::http::error::{ApiError, Code};

/// How often a limit forgets the keys that have their full burst again. Otherwise its memory would grow with every
/// client that ever came.
const FORGET_EVERY: Duration = Duration::from_secs(30);

/// Allows each key a burst of units, and then one unit per interval.
pub struct KeyedLimit<K: Hash + Eq + Clone, C: Clock = MonotonicClock> {
    name: &'static str,
    quota: Quota,
    limiter: RateLimiter<K, SharedStore<K>, C, StateInformationMiddleware>,
    store: SharedStore<K>,
    /// The times in `store` count from here.
    start: C::Instant,
    forgot: Mutex<Nanos>,
}

#[derive(Clone)]
struct SharedStore<K>(Arc<DashMapStateStore<K>>);

impl<K: Hash + Eq + Clone> KeyedLimit<K> {
    /// Allows `burst` units at once, and then one per `interval`. Neither may be zero. `yin limits` shows `name`.
    pub fn new(name: &'static str, rate: (u32, Duration)) -> Self {
        Self::with_clock(name, rate, MonotonicClock)
    }
}

impl<K: Hash + Eq + Clone, C: Clock> KeyedLimit<K, C> {
    fn with_clock(name: &'static str, (burst, interval): (u32, Duration), clock: C) -> Self {
        let quota = Quota::with_period(interval).expect("the interval is not zero");
        let quota = quota.allow_burst(NonZeroU32::new(burst).expect("the burst is not zero"));
        let store = SharedStore(Arc::default());
        let limiter = RateLimiter::new(quota, store.clone(), clock);
        Self {
            name,
            quota,
            start: limiter.clock().now(),
            limiter,
            store,
            forgot: Mutex::default(),
        }
    }

    /// Counts a request.
    ///
    /// # Errors
    /// [`Code::RateLimited`], with the time to wait, if `key` has no unit left.
    pub fn count(&self, key: &K) -> Result<(), ApiError> {
        match self.take(key, 1, 1) {
            Ok(_) => Ok(()),
            Err(wait) => Err(ApiError::after(Code::RateLimited, wait).by(self.name)),
        }
    }

    /// Takes `units` from `key`, provided that it has `required` of them left, or its full burst. The others may put
    /// the key in debt. Returns the number of units left.
    ///
    /// # Errors
    /// The time until the key has the required units. Nothing is taken then.
    pub(super) fn take(&self, key: &K, units: u32, required: u32) -> Result<u32, Duration> {
        self.forget();
        let required = required.min(units).min(self.quota.burst_size().get());
        if let Some(required) = NonZeroU32::new(required) {
            let checked = self.limiter.check_key_n(key, required);
            let checked = checked.expect("the required units are at most the burst");
            let now = || self.limiter.clock().now();
            let state = checked.map_err(|rejected| rejected.wait_time_from(now()))?;
            if required.get() == units {
                return Ok(state.remaining_burst_capacity());
            }
        }
        let excess = self.quota.replenish_interval() * (units - required);
        Ok(self.adjust(key, |until_full| until_full + excess))
    }

    /// Cancels the debt of `key`, and leaves it at least `units`, or its full burst.
    pub(super) fn refund(&self, key: &K, units: u32) {
        let used_max = self.quota.burst_size().get().saturating_sub(units);
        let until_full_max = self.quota.replenish_interval() * used_max;
        self.adjust(key, |until_full| until_full.min(until_full_max));
    }

    /// Changes the time until `key` has its full burst again. Returns the number of units left.
    fn adjust(&self, key: &K, change: impl Fn(Duration) -> Duration) -> u32 {
        let now = self.elapsed();
        let Ok(until_full) = self.store.measure_and_replace(key, |full_at| {
            let until_full = change(full_at.unwrap_or(now).saturating_sub(now).into());
            Ok::<_, std::convert::Infallible>((until_full, now + until_full))
        });
        let unused = self.quota.burst_size_replenished_in();
        let unused = unused.saturating_sub(until_full);
        let left = unused.as_nanos() / self.quota.replenish_interval().as_nanos();
        u32::try_from(left).expect("at most the burst is left")
    }

    fn forget(&self) {
        // If the lock is taken, another request is doing this already.
        let Some(mut forgot) = self.forgot.try_lock() else {
            return;
        };
        let now = self.elapsed();
        if Duration::from(now.saturating_sub(*forgot)) >= FORGET_EVERY {
            *forgot = now;
            self.store.0.retain_recent(now);
        }
    }

    fn elapsed(&self) -> Nanos {
        self.limiter.clock().now().duration_since(self.start)
    }
}

impl<K: Hash + Eq + Clone> StateStore for SharedStore<K> {
    type Key = K;

    fn measure_and_replace<T, F, E>(&self, key: &K, decide: F) -> Result<T, E>
    where
        F: Fn(Option<Nanos>) -> Result<(T, Nanos), E>,
    {
        self.0.measure_and_replace(key, decide)
    }
}

#[cfg(test)]
mod tests {
    use governor::clock::FakeRelativeClock;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn four_then_one_a_second() -> (KeyedLimit<u8, FakeRelativeClock>, FakeRelativeClock) {
        let clock = FakeRelativeClock::default();
        let limit = KeyedLimit::with_clock("test", (4, SECOND), clock.clone());
        (limit, clock)
    }

    #[test]
    fn a_cost_above_the_burst_passes_once_and_counts_in_full() {
        let (limit, clock) = four_then_one_a_second();
        assert_eq!(limit.take(&0, 1, 1), Ok(3));
        assert_eq!(limit.take(&0, 10, 2), Ok(0));
        assert_eq!(limit.take(&0, 10, 2), Err(9 * SECOND));
        clock.advance(7 * SECOND);
        assert_eq!(limit.take(&0, 1, 1), Err(SECOND));
        clock.advance(SECOND);
        assert_eq!(limit.take(&0, 1, 1), Ok(0));
        assert_eq!(limit.take(&0, 5, 0), Ok(0));
        assert_eq!(limit.take(&0, 1, 1), Err(6 * SECOND));
        assert_eq!(limit.take(&1, 2, 0), Ok(2));
    }

    #[test]
    fn a_refund_cancels_the_debt_and_never_takes_anything() {
        let (limit, _) = four_then_one_a_second();
        assert_eq!(limit.take(&0, 100, 0), Ok(0));
        limit.refund(&0, 2);
        assert_eq!(limit.take(&0, 1, 1), Ok(1));
        limit.refund(&0, 50);
        limit.refund(&0, 2);
        assert_eq!(limit.take(&0, 1, 1), Ok(3));
    }

    #[test]
    fn keys_are_forgotten_unless_they_lack_units() {
        let (limit, clock) = four_then_one_a_second();
        assert_eq!(limit.take(&0, 1, 1), Ok(3));
        assert_eq!(limit.take(&1, 100, 1), Ok(0));
        clock.advance(FORGET_EVERY);
        assert_eq!(limit.take(&1, 1, 1), Err(67 * SECOND));
        assert_eq!(limit.store.0.len(), 1);
    }
}
