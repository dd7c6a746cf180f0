//! Fixed rate limits. Unlike those in `api.limits`, they can be below one request per second.
use std::hash::Hash;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use governor::clock::{Clock as _, MonotonicClock};
use governor::middleware::NoOpMiddleware;
use governor::state::keyed::DefaultKeyedStateStore;
use governor::{Quota, RateLimiter};

use crate::http::error::{ApiError, Code};

/// A rate limit per key, on one node.
pub struct SlowLimit<K: Hash + Eq + Clone> {
    name: &'static str,
    counts: RateLimiter<K, DefaultKeyedStateStore<K>, MonotonicClock, NoOpMiddleware<Instant>>,
}

impl<K: Hash + Eq + Clone> SlowLimit<K> {
    /// Allows `burst` requests at once, and then one per `interval`. `yin limits` shows `name`.
    pub fn new(name: &'static str, (burst, interval): (u32, Duration)) -> Self {
        let quota = Quota::with_period(interval).expect("the interval is not zero");
        let quota = quota.allow_burst(NonZeroU32::new(burst).expect("the burst is not zero"));
        let counts = RateLimiter::new(quota, DefaultKeyedStateStore::default(), MonotonicClock);
        Self { name, counts }
    }

    /// Counts a request, or fails with [`Code::RateLimited`].
    pub fn count(&self, key: &K) -> Result<(), ApiError> {
        self.counts.retain_recent();
        self.counts.check_key(key).map_err(|rejected| {
            let wait = rejected.wait_time_from(MonotonicClock.now());
            ApiError::after(Code::RateLimited, wait).by(self.name)
        })
    }
}
