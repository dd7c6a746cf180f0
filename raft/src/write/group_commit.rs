//! Decides how long the first write of an entry waits for others.
//!
//! It waits while an earlier entry is in flight, and then until as many writes are queued as were in progress when
//! that entry ended. Clients that each wait for their response therefore share an entry as soon as all are back, and a
//! single client never waits. Independent writes mostly wait for [`GROUP_DELAY`].
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The longest wait. Timers round up by at most 1 ms.
const GROUP_DELAY: Duration = Duration::from_millis(3);
/// A group is expected for this long after the end of an entry.
const EXPECTED_FOR: Duration = Duration::from_millis(9);

/// The entries that are proposed and have no outcome yet. Each future returns its number of writes.
pub(super) struct InFlight<F> {
    entries: FuturesUnordered<F>,
    writes: usize,
    /// When the last entry ended, and how many writes were in flight or queued then.
    last_end: (Instant, usize),
}

impl<F: Future<Output = usize>> InFlight<F> {
    pub(super) fn new() -> Self {
        Self {
            entries: FuturesUnordered::new(),
            writes: 0,
            last_end: (Instant::now(), 0),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn push(&mut self, writes: usize, entry: F) {
        self.writes += writes;
        self.entries.push(entry);
    }

    /// Waits for the end of an entry, forever if there is none. Pass the result to [`Self::note_end`]. Cancel safe.
    pub(super) async fn next(&mut self) -> usize {
        match self.entries.next().await {
            Some(writes) => writes,
            None => std::future::pending().await,
        }
    }

    /// Records that an entry with `writes` has ended, while `waiting` others were queued.
    pub(super) fn note_end(&mut self, writes: usize, waiting: usize) {
        self.last_end = (Instant::now(), self.writes + waiting);
        self.writes -= writes;
    }

    /// Returns when the next entry should begin. Its first write has `waited` so far, `waiting` counts the queued
    /// writes including that one, and `queued` is notified after each further one.
    pub(super) async fn wait_for_group(
        &mut self,
        waited: Duration,
        waiting: impl Fn() -> usize,
        queued: &Notify,
    ) {
        let deadline = Instant::now() + GROUP_DELAY.saturating_sub(waited);
        while Instant::now() < deadline && (self.writes > 0 || waiting() < self.expected()) {
            let is_idle = self.writes == 0;
            tokio::select! {
                biased;
                writes = self.next() => self.note_end(writes, waiting()),
                () = queued.notified(), if is_idle => {}
                () = tokio::time::sleep_until(deadline) => return,
            }
        }
    }

    fn expected(&self) -> usize {
        match self.last_end {
            (ended, writes) if ended.elapsed() < EXPECTED_FOR => writes,
            _ => 0,
        }
    }
}
