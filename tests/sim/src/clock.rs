//! Simulated time: a counter that only the driver advances. All nodes' wall clocks derive from it.
//!
//! It is static, because the process's clock uses it too (`src/bin/sim`). A process can therefore perform
//! only one run.
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use model::time::Timestamp;
use raft::clock::Clock;

static NOW_MS: AtomicU64 = AtomicU64::new(0);

/// Time by which [`skip_ms`] has moved all clocks forward.
static SKIPPED_MS: AtomicI64 = AtomicI64::new(0);

/// Some day in 2027.
const EPOCH_MS: i64 = 1_800_000_000_000;

/// Milliseconds since the run began.
pub fn now_ms() -> u64 {
    NOW_MS.load(Ordering::Relaxed)
}

pub(crate) fn set_ms(now: u64) {
    NOW_MS.store(now, Ordering::Relaxed);
}

/// Moves all clocks forward by `ms` at once.
pub(crate) fn skip_ms(ms: i64) {
    SKIPPED_MS.fetch_add(ms, Ordering::Relaxed);
}

/// A node's wall clock: it may be wrong, and it may run too fast or too slow.
#[derive(Debug, Default)]
pub(crate) struct WallClock {
    ahead_ms: AtomicI64,
    /// Milliseconds that it gains in 1,000 s.
    drift: AtomicI64,
}

impl WallClock {
    /// Moves the clock forward; negative: back.
    pub(crate) fn jump(&self, ms: i64) {
        self.ahead_ms.fetch_add(ms, Ordering::Relaxed);
    }

    pub(crate) fn drift(&self, ms_in_1000_s: i64) {
        self.drift.store(ms_in_1000_s, Ordering::Relaxed);
    }

    /// Stops the clock.
    pub(crate) fn stop(&self) {
        let ran = i64::try_from(now_ms()).unwrap_or(i64::MAX / 2);
        // The drift below also subtracts the time that has already run. This adds it back.
        self.ahead_ms.fetch_add(ran, Ordering::Relaxed);
        self.drift(-1_000_000);
    }

    /// Sets the clock right, as a time server would.
    pub(crate) fn correct(&self) {
        self.ahead_ms.store(0, Ordering::Relaxed);
        self.drift.store(0, Ordering::Relaxed);
    }
}

impl Clock for WallClock {
    fn now(&self) -> Timestamp {
        let ran = i64::try_from(now_ms()).unwrap_or(i64::MAX / 2);
        let gained = ran / 1_000 * self.drift.load(Ordering::Relaxed) / 1_000;
        let skipped = SKIPPED_MS.load(Ordering::Relaxed);
        let now = EPOCH_MS + skipped + ran + gained + self.ahead_ms.load(Ordering::Relaxed);
        Timestamp(u64::try_from(now).unwrap_or(0))
    }

    fn since_boot(&self) -> Duration {
        let skipped = u64::try_from(SKIPPED_MS.load(Ordering::Relaxed)).unwrap_or(0);
        Duration::from_millis(now_ms() + skipped)
    }
}
