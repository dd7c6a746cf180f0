//! Gives uploads more time while they share a slow line, as long as the store responds.
//!
//! A request's usual limit assumes that it has the line to itself. Its progress cannot be seen, because buffers take
//! megabytes at once. So a late upload asks the store something small, and fails at its usual limit only if that gets no
//! response either.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::config::BucketConfig;

/// A line may be this many times slower than `upload_bytes_per_s_min`.
const SLOWDOWN_MAX: u32 = 4;

/// The bytes of all uploads of this process, because its buckets share the line.
static IN_FLIGHT: AtomicU64 = AtomicU64::new(0);

/// The line to one store. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Line {
    config: Arc<BucketConfig>,
    /// When the store last responded to a probe.
    heard: Arc<Mutex<Option<Instant>>>,
}

/// Counts its bytes as in flight until it is dropped.
pub(super) struct InFlight(u64);

impl InFlight {
    pub(super) fn new(bytes: u64) -> Self {
        IN_FLIGHT.fetch_add(bytes, Ordering::Relaxed);
        Self(bytes)
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        IN_FLIGHT.fetch_sub(self.0, Ordering::Relaxed);
    }
}

impl Line {
    pub(super) fn new(config: &BucketConfig) -> Self {
        Self {
            config: Arc::new(config.clone()),
            heard: Arc::default(),
        }
    }

    /// Waits until a request that sends `bytes` is overdue: after `usual`, and whatever the line adds to that.
    pub(super) async fn overdue(&self, usual: Duration, bytes: u64) {
        let began = Instant::now();
        sleep(usual).await;
        let mut allowance = Duration::ZERO;
        while bytes > 0 && self.is_heard_within(self.config.attempt_timeout + self.interval()) {
            allowance = allowance.max(self.allowance());
            if began.elapsed() >= usual + allowance {
                return;
            }
            sleep(self.interval() / 4).await;
        }
    }

    /// Calls `probe` for as long as an attempt that sends `bytes` is late. It returns whether the store has responded.
    pub(super) async fn watch<F: Future<Output = bool>>(
        &self,
        bytes: u64,
        probe: impl Fn() -> F,
    ) -> ! {
        // The breaker has the earliest limit.
        let mut next = Instant::now() + self.config.sending(bytes) + self.interval();
        loop {
            sleep_until(next).await;
            next = Instant::now() + self.interval();
            let is_needed = bytes > 0 && self.allowance() > self.config.attempt_timeout;
            if is_needed
                && !self.is_heard_within(self.interval() / 2)
                && timeout(self.config.attempt_timeout, probe()).await == Ok(true)
            {
                *self.heard.lock() = Some(Instant::now());
            }
        }
    }

    fn allowance(&self) -> Duration {
        SLOWDOWN_MAX * self.config.sending(IN_FLIGHT.load(Ordering::Relaxed))
    }

    fn interval(&self) -> Duration {
        self.config.attempt_timeout / 4
    }

    fn is_heard_within(&self, time: Duration) -> bool {
        self.heard.lock().is_some_and(|it| it.elapsed() <= time)
    }
}
