//! This machine's clocks, behind a trait so that tests can replace them.
use std::time::Duration;

use model::time::Timestamp;

/// The two clocks of one machine.
pub trait Clock: Send + Sync + 'static {
    /// Returns the time of day. It may be wrong, and it may jump forward or back.
    fn now(&self) -> Timestamp;
    /// Returns the monotonic time since boot, including suspend.
    fn since_boot(&self) -> Duration;
}

#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn now(&self) -> Timestamp {
        let since_epoch = std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .unwrap_or_default();
        Timestamp(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
    }

    fn since_boot(&self) -> Duration {
        let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
        // Neither part is ever negative.
        let seconds = time.tv_sec.unsigned_abs();
        let nanos = time.tv_nsec.unsigned_abs();
        Duration::from_secs(seconds) + Duration::from_nanos(nanos)
    }
}
