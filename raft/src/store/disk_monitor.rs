//! Measures unfinished disk operations. A histogram of finished ones cannot show a disk that hangs.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// The disk is *stalled* while an operation has been unfinished for this long.
pub const STALL_AFTER: Duration = Duration::from_secs(5);

/// The operations in progress on one node's disk. Clones share them.
#[derive(Clone, Default)]
pub struct DiskMonitor(Arc<Mutex<Operations>>);

#[derive(Default)]
struct Operations {
    count: u64,
    /// The start of each unfinished operation, by its number.
    unfinished: BTreeMap<u64, Instant>,
    last_sync: Duration,
}

/// An operation, which ends when this is dropped.
#[must_use]
pub struct DiskOperation {
    monitor: DiskMonitor,
    number: u64,
    is_sync: bool,
}

impl DiskMonitor {
    /// Begins an operation that waits until its data is durable.
    pub fn begin_sync(&self) -> DiskOperation {
        self.begin(true)
    }

    /// Begins a buffered write, whose duration says nothing about the disk unless it hangs.
    pub(crate) fn begin_write(&self) -> DiskOperation {
        self.begin(false)
    }

    /// Returns the age of the oldest unfinished operation, if that is at least [`STALL_AFTER`].
    pub fn stall(&self) -> Option<Duration> {
        Some(self.age()).filter(|age| *age >= STALL_AFTER)
    }

    /// Completes when the disk is stalled, which may be never.
    pub async fn stalled(&self) {
        while self.stall().is_none() {
            sleep(STALL_AFTER.saturating_sub(self.age())).await;
        }
    }

    /// Returns the age of the oldest unfinished operation; zero if there is none.
    pub(crate) fn age(&self) -> Duration {
        let oldest = self.0.lock().unfinished.values().next().copied();
        oldest.map_or(Duration::ZERO, |began| began.elapsed())
    }

    /// Estimates the duration of the next sync.
    pub(crate) fn latency(&self) -> Duration {
        let age = self.age();
        age.max(self.0.lock().last_sync)
    }

    fn begin(&self, is_sync: bool) -> DiskOperation {
        let mut operations = self.0.lock();
        operations.count += 1;
        let number = operations.count;
        operations.unfinished.insert(number, Instant::now());
        DiskOperation {
            monitor: self.clone(),
            number,
            is_sync,
        }
    }
}

impl Drop for DiskOperation {
    fn drop(&mut self) {
        let mut operations = self.monitor.0.lock();
        if let Some(began) = operations.unfinished.remove(&self.number)
            && self.is_sync
        {
            operations.last_sync = began.elapsed();
        }
    }
}

/// Logs the start and the end of each stall. Never returns.
pub(crate) async fn log_stalls(disk: DiskMonitor) {
    loop {
        disk.stalled().await;
        tracing::warn!(
            "the disk does not respond; this node rejects writes and uploads. Check `sudo dmesg`"
        );
        while disk.stall().is_some() {
            sleep(STALL_AFTER / 10).await;
        }
        tracing::info!("the disk responds again");
    }
}
