//! Detects overload from the time that tasks wait for a thread, and decides which requests to reject.
//!
//! A probe enters the run queue every 100 ms. The shortest of its last three waits is used, because a single long
//! wait indicates only a burst or a paused process.
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use tokio::time::{self, Instant};

use crate::limits::queue::THREADS;

const PROBE_EVERY: Duration = Duration::from_millis(100);
const PROBES: usize = 3;

/// The shortest wait of the last probes, in microseconds. Clones share it. It stays 0 while nothing runs
/// [`OverloadDetector::measure`].
#[derive(Clone, Debug, Default)]
pub struct OverloadDetector(Arc<AtomicU64>);

impl OverloadDetector {
    /// Returns whether to reject a request, given the tolerated wait `wait_max`. Reads are rejected at
    /// twice the wait of writes. Zero: none is.
    pub fn rejects(&self, is_write: bool, wait_max: Duration) -> bool {
        let wait = Duration::from_micros(self.0.load(Ordering::Relaxed));
        let wait_max = if is_write { wait_max } else { 2 * wait_max };
        !wait_max.is_zero() && wait >= wait_max
    }

    /// Measures the waits until the last clone is gone.
    pub fn measure(&self) -> impl Future<Output = ()> + Send + use<> {
        probe(Arc::downgrade(&self.0))
    }
}

async fn probe(shortest_us: Weak<AtomicU64>) {
    let mut waits = [Duration::ZERO; PROBES];
    for number in (0..PROBES).cycle() {
        let due = Instant::now() + PROBE_EVERY;
        time::sleep_until(due).await;
        to_the_end_of_the_queue().await;
        waits[number] = due.elapsed();
        metrics::histogram!("yin_http_queue_wait_seconds", "queue" => THREADS)
            .record(waits[number]);
        let shortest = waits.iter().min().copied().unwrap_or_default();
        let Some(shared) = shortest_us.upgrade() else {
            return;
        };
        let us = u64::try_from(shortest.as_micros()).unwrap_or(u64::MAX);
        shared.store(us, Ordering::Relaxed);
    }
}

/// Waits until the runtime has run all tasks that are ready now. A task that a timer wakes goes to the front,
/// and one that wakes itself to the end.
async fn to_the_end_of_the_queue() {
    let mut was_there = false;
    std::future::poll_fn(|context| {
        if was_there {
            return Poll::Ready(());
        }
        was_there = true;
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use super::*;

    const LONG: Duration = Duration::from_millis(20);

    async fn until(condition: impl Fn() -> bool) {
        let begun = Instant::now();
        while !condition() {
            assert!(begun.elapsed() < Duration::from_secs(60), "in vain");
            tokio::task::yield_now().await;
        }
    }

    /// On a runtime with one thread.
    #[tokio::test]
    async fn writes_are_rejected_while_tasks_wait_and_then_no_more() {
        let waits = OverloadDetector::default();
        let measuring = tokio::spawn(waits.measure());
        assert!(!waits.rejects(true, LONG));
        let is_busy = Arc::new(AtomicBool::new(true));
        let others = (0..4).map(|_| {
            let is_busy = Arc::clone(&is_busy);
            tokio::spawn(async move {
                while is_busy.load(Ordering::Relaxed) {
                    std::thread::sleep(LONG);
                    tokio::task::yield_now().await;
                }
            })
        });
        let others: Vec<_> = others.collect();
        until(|| waits.rejects(true, LONG) && waits.rejects(false, LONG)).await;
        assert!(!waits.rejects(true, Duration::ZERO));
        is_busy.store(false, Ordering::Relaxed);
        for other in others {
            other.await.unwrap();
        }
        until(|| !waits.rejects(true, LONG)).await;
        drop(waits);
        measuring.await.unwrap();
    }

    #[test]
    fn writes_are_rejected_before_reads() {
        let waits = OverloadDetector::default();
        waits.0.store(30_000, Ordering::Relaxed);
        assert!(waits.rejects(true, LONG) && !waits.rejects(false, LONG));
    }
}
