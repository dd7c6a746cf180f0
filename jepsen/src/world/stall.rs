//! Measures this machine's scheduling delay. An election caused by CPU starvation is not a violation.
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use checkers::availability::timeline::Span;
use parking_lot::Mutex;

use crate::evidence::RunStart;

const TICK: Duration = Duration::from_millis(10);
/// Limit on the recorded stalls, which are rare.
const KEPT_MAX: usize = 10_000;
/// Shorter stalls are normal and not recorded.
const WORTH_KEEPING: Duration = Duration::from_millis(50);

/// The machine is starved in a window of this length if a thread of the harness waited for a CPU during half of it, or
/// if the sleeping thread was late by as much. A machine can be starved without any long stall.
const WINDOW_MS: u64 = 500;

/// A thread that sleeps and measures how late it wakes up.
pub(crate) struct Probe {
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    is_over: AtomicBool,
    /// Nanoseconds since the run began, and the length in milliseconds.
    stalls: Mutex<Vec<(u64, u64)>>,
    starved: Mutex<Vec<Span>>,
}

impl Probe {
    pub(crate) fn start(begun: RunStart) -> Self {
        let shared = Arc::<Shared>::default();
        let its = shared.clone();
        std::thread::spawn(move || {
            let mut from_ms = begun.elapsed_ms();
            let mut waits = cpu_waits_ms();
            let mut woken = Instant::now();
            while !its.is_over.load(Ordering::Relaxed) {
                let mut late = Duration::ZERO;
                while begun.elapsed_ms() < from_ms + WINDOW_MS || woken.elapsed() > WORTH_KEEPING {
                    std::thread::sleep(TICK);
                    let stall = std::mem::replace(&mut woken, Instant::now())
                        .elapsed()
                        .saturating_sub(TICK);
                    its.note(begun, stall);
                    late += stall;
                }
                let window = Span::new(from_ms, begun.elapsed_ms());
                let before = std::mem::replace(&mut waits, cpu_waits_ms());
                let has_waited = before
                    .iter()
                    .any(|(id, ms)| waits.get(id) > Some(&(ms + WINDOW_MS / 2)));
                if has_waited || late > Duration::from_millis(WINDOW_MS / 2) {
                    its.note_starved(window);
                }
                from_ms = window.until_ms;
            }
        });
        Self { shared }
    }

    /// Returns when this machine was starved of CPU time.
    pub(crate) fn starved(&self) -> Vec<Span> {
        self.shared.starved.lock().clone()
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
    fn note_starved(&self, window: Span) {
        let mut starved = self.starved.lock();
        let is_full = starved.len() >= KEPT_MAX;
        match starved.last_mut() {
            Some(last) if is_full || last.until_ms == window.from_ms => {
                last.until_ms = window.until_ms;
            }
            _ => starved.push(window),
        }
    }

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

/// Returns how long each thread of this process has been runnable without running, if the kernel reports it.
fn cpu_waits_ms() -> BTreeMap<OsString, u64> {
    let threads = std::fs::read_dir("/proc/self/task")
        .into_iter()
        .flatten()
        .flatten();
    let waits = threads.filter_map(|thread| {
        let text = std::fs::read_to_string(thread.path().join("schedstat")).ok()?;
        let ns: u64 = text.split(' ').nth(1)?.parse().ok()?;
        Some((thread.file_name(), ns / 1_000_000))
    });
    waits.collect()
}
