//! Reads this process's CPU time, and waits until the process is idle.
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// Returns the CPU time of all threads of this process.
#[must_use]
pub fn process_time() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    let seconds = u64::try_from(time.tv_sec).unwrap_or_default();
    let nanos = u32::try_from(time.tv_nsec).unwrap_or_default();
    Duration::new(seconds, nanos)
}

/// Waits until flushes and compactions are done. That is the case when the process has used next to
/// no CPU time for a second. Gives up after ten minutes.
pub fn settle() {
    const LOOKS_MAX: usize = 6_000;
    const LOOK_EVERY: Duration = Duration::from_millis(100);
    const QUIET: Duration = Duration::from_millis(2);
    let mut quiet = 0;
    let mut last = process_time();
    for _ in 0..LOOKS_MAX {
        if quiet == 10 {
            return;
        }
        std::thread::sleep(LOOK_EVERY);
        let now = process_time();
        quiet = if now - last < QUIET { quiet + 1 } else { 0 };
        last = now;
    }
    eprintln!(
        "still not idle after ten minutes: the next measurements include earlier background work"
    );
}
