//! Tracks this replica's applied index, and the callers that wait for a later one.
//!
//! A new index wakes only the callers that it satisfies. A plain watch channel would wake all of them.
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The applied index and its waiters.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    applied: AtomicU64,
    waiting: Mutex<IndexWaiters>,
}

#[derive(Debug, Default)]
struct IndexWaiters {
    /// Sorted by the index that they need, then by the order in which they came.
    waiters: BTreeMap<(u64, u64), oneshot::Sender<()>>,
    tickets: u64,
}

impl Progress {
    pub(crate) fn applied(&self) -> u64 {
        self.applied.load(Ordering::Acquire)
    }

    /// Records that everything up to `index` is applied and visible to any view that is read from now
    /// on. Wakes the callers that waited for it.
    pub(crate) fn advance(&self, index: u64) {
        let reached = {
            let mut waiting = self.lock();
            self.applied.store(index, Ordering::Release);
            let later = waiting.waiters.split_off(&(index.saturating_add(1), 0));
            std::mem::replace(&mut waiting.waiters, later)
        };
        for waiter in reached.into_values() {
            // Fails if the caller has given up.
            let _ = waiter.send(());
        }
    }

    /// Waits until `index` is applied. Returns false if that did not happen by `deadline`.
    pub(crate) async fn reach(&self, index: u64, deadline: Instant) -> bool {
        if self.applied() >= index {
            return true;
        }
        let (reached, ticket) = {
            let mut waiting = self.lock();
            // Checked again under the lock, so that an advance in between is not missed.
            if self.applied() >= index {
                return true;
            }
            let (sender, reached) = oneshot::channel();
            waiting.tickets += 1;
            let ticket = (index, waiting.tickets);
            waiting.waiters.insert(ticket, sender);
            (reached, ticket)
        };
        let _forget = WaiterGuard {
            progress: self,
            ticket,
        };
        matches!(tokio::time::timeout_at(deadline, reached).await, Ok(Ok(())))
    }

    fn lock(&self) -> MutexGuard<'_, IndexWaiters> {
        self.waiting.lock()
    }
}

/// Removes a waiter when it stops waiting, for whatever reason.
struct WaiterGuard<'a> {
    progress: &'a Progress,
    ticket: (u64, u64),
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        self.progress.lock().waiters.remove(&self.ticket);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_who_is_reached_is_woken_and_nobody_is_forgotten() {
        let progress = Progress::default();
        progress.advance(3);
        let soon = Instant::now() + Duration::from_millis(10);
        assert!(progress.reach(3, soon).await);
        assert!(!progress.reach(4, soon).await);
        assert!(progress.lock().waiters.is_empty(), "it gave up and left");
        let late = Instant::now() + Duration::from_secs(10);
        let advancing = async {
            tokio::task::yield_now().await;
            assert_eq!(progress.lock().waiters.len(), 2);
            progress.advance(5);
            assert_eq!(progress.lock().waiters.len(), 1);
            progress.advance(9);
        };
        let (near, far, ()) =
            tokio::join!(progress.reach(5, late), progress.reach(7, late), advancing);
        assert!(near && far);
        assert!(progress.lock().waiters.is_empty());
    }
}
