//! Records when this node appended and applied recent entries, for request traces.
//!
//! A trace context does not travel with its write, because many writes share an entry and the entry format is
//! fixed. Instead, each node records the times of all entries, and later reports them to the node that handled
//! a slow or sampled request. This costs a few atomic stores per entry, and nothing per request.
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

/// Entries whose times are kept: some seconds of a busy node, in a quarter of a megabyte.
const ENTRIES: u64 = 4_096;

/// One stage in the processing of an entry on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryStep {
    /// Only at the leader: `wait`, until the oldest write of the entry left the queue, and `propose`, until a
    /// majority had the entry and the leader had applied it. At every node: `sync`, until the entry was on
    /// this disk, and `apply`.
    pub name: &'static str,
    /// How long ago it began.
    pub began_ago: Duration,
    pub took: Duration,
}

/// A moment on an entry's way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EntryMoment {
    Received,
    Synced,
    Applying,
    Applied,
    Queued,
    Proposed,
    Committed,
}

const MOMENTS: usize = 7;
const STEPS: [(&str, EntryMoment, EntryMoment); 4] = [
    ("wait", EntryMoment::Queued, EntryMoment::Proposed),
    ("propose", EntryMoment::Proposed, EntryMoment::Committed),
    ("sync", EntryMoment::Received, EntryMoment::Synced),
    ("apply", EntryMoment::Applying, EntryMoment::Applied),
];

/// The times of the last entries. A newer entry takes the place of the one that is [`ENTRIES`] older.
pub(crate) struct EntryTimes {
    began: Instant,
    slots: Box<[Slot]>,
}

#[derive(Default)]
struct Slot {
    /// The entry whose times these are.
    index: AtomicU64,
    /// One for each [`EntryMoment`], in microseconds. 0: it has not come.
    moments: [AtomicU64; MOMENTS],
}

impl Default for EntryTimes {
    fn default() -> Self {
        Self {
            began: Instant::now(),
            slots: (0..ENTRIES).map(|_| Slot::default()).collect(),
        }
    }
}

impl EntryTimes {
    /// Records that these entries have come to this node, and forgets what stood in their places.
    pub(crate) fn begin(&self, entries: RangeInclusive<u64>) {
        let now = self.micros(Instant::now());
        for index in entries {
            let slot = self.slot(index);
            for moment in &slot.moments {
                moment.store(0, Ordering::Relaxed);
            }
            slot.moments[EntryMoment::Received as usize].store(now, Ordering::Relaxed);
            slot.index.store(index, Ordering::Release);
        }
    }

    /// Records that a moment has come for these entries.
    pub(crate) fn note(&self, entries: RangeInclusive<u64>, moment: EntryMoment) {
        let now = Instant::now();
        for index in entries {
            self.note_at(index, moment, now);
        }
    }

    /// Records when a moment came. Entries that did not begin here, or are too old, are omitted.
    pub(crate) fn note_at(&self, index: u64, moment: EntryMoment, at: Instant) {
        let slot = self.slot(index);
        if slot.index.load(Ordering::Acquire) == index {
            slot.moments[moment as usize].store(self.micros(at), Ordering::Relaxed);
        }
    }

    /// Returns the steps of an entry that have ended. None are left of an old entry.
    pub(crate) fn steps(&self, index: u64) -> Vec<EntryStep> {
        let slot = self.slot(index);
        let is_its = || slot.index.load(Ordering::Acquire) == index;
        if !is_its() {
            return Vec::new();
        }
        let moments = slot.moments.each_ref();
        let moments = moments.map(|moment| moment.load(Ordering::Acquire));
        // Otherwise another entry may have taken the place meanwhile.
        if !is_its() {
            return Vec::new();
        }
        let now = self.micros(Instant::now());
        let steps = STEPS.iter().filter_map(|&(name, from, to)| {
            let from = moments[from as usize];
            let to = moments[to as usize];
            (from > 0 && to > 0).then(|| EntryStep {
                name,
                began_ago: Duration::from_micros(now.saturating_sub(from)),
                took: Duration::from_micros(to.saturating_sub(from)),
            })
        });
        steps.collect()
    }

    fn slot(&self, index: u64) -> &Slot {
        let place = usize::try_from(index % ENTRIES).expect("a few thousand");
        &self.slots[place]
    }

    /// Returns a time as microseconds, which are never 0.
    fn micros(&self, at: Instant) -> u64 {
        let since = at.saturating_duration_since(self.began).as_micros();
        u64::try_from(since).unwrap_or(u64::MAX).saturating_add(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_entry_has_the_steps_that_ended() {
        let times = EntryTimes::default();
        let queued = Instant::now();
        let pass = async || tokio::time::advance(Duration::from_millis(2)).await;
        pass().await;
        let proposed = Instant::now();
        times.begin(7..=8);
        pass().await;
        times.note(7..=8, EntryMoment::Synced);
        times.note_at(8, EntryMoment::Queued, queued);
        times.note_at(8, EntryMoment::Proposed, proposed);
        times.note(7..=8, EntryMoment::Applying);
        pass().await;
        times.note_at(8, EntryMoment::Committed, Instant::now());
        let steps = |index| -> Vec<_> {
            let steps = times.steps(index).into_iter();
            steps
                .map(|it| (it.name, it.began_ago.as_millis(), it.took.as_millis()))
                .collect()
        };
        assert_eq!(steps(7), [("sync", 4, 2)]);
        assert_eq!(
            steps(8),
            [("wait", 6, 2), ("propose", 4, 4), ("sync", 4, 2)]
        );
    }

    #[test]
    fn a_newer_entry_replaces_an_old_one() {
        let times = EntryTimes::default();
        times.begin(1..=1);
        times.note(1..=1, EntryMoment::Synced);
        assert_eq!(times.steps(1).len(), 1);
        times.begin(1 + ENTRIES..=1 + ENTRIES);
        times.note(1..=1, EntryMoment::Applied);
        assert!(times.steps(1).is_empty());
        assert!(times.steps(1 + ENTRIES).is_empty());
    }
}
