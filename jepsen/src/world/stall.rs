//! Measures this machine's scheduling delay. An election caused by CPU starvation is not a violation.
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::evidence::RunStart;

const TICK: Duration = Duration::from_millis(10);
/// Limit on the recorded stalls, which are rare.
const KEPT_MAX: usize = 10_000;
/// Shorter stalls are normal and not recorded.
const WORTH_KEEPING: Duration = Duration::from_millis(50);

/// A thread that sleeps and measures how late it wakes up.
pub(crate) struct Probe {
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    is_over: AtomicBool,
    /// Nanoseconds since the run began, and the length in milliseconds.
    stalls: Mutex<Vec<(u64, u64)>>,
}

impl Probe {
    pub(crate) fn start(begun: RunStart) -> Self {
        let shared = Arc::<Shared>::default();
        let its = shared.clone();
        std::thread::spawn(move || {
            while !its.is_over.load(Ordering::Relaxed) {
                let before = Instant::now();
                std::thread::sleep(TICK);
                its.note(begun, before.elapsed().saturating_sub(TICK));
            }
        });
        Self { shared }
    }

    /// Returns the longest stall between two moments, in milliseconds.
    pub(crate) fn worst_ms(&self, from_ns: u64, until_ns: u64) -> u64 {
        let stalls = self.shared.stalls.lock();
        let in_range = stalls
            .iter()
            .filter(|(time, _)| (from_ns..=until_ns).contains(time));
        in_range.map(|(_, stall)| *stall).max().unwrap_or(0)
    }
}

impl Shared {
    fn note(&self, begun: RunStart, stall: Duration) {
        if stall < WORTH_KEEPING {
            return;
        }
        let stall_ms = u64::try_from(stall.as_millis()).unwrap_or(u64::MAX);
        let mut stalls = self.stalls.lock();
        if stalls.len() < KEPT_MAX {
            stalls.push((begun.elapsed_ns(), stall_ms));
        }
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Ordering::Relaxed);
    }
}
