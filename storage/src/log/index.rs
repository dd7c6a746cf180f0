//! The log's in-memory index: the location of each entry, and a cache of the newest entries.
use std::collections::VecDeque;
use std::io;
use std::ops::Range;

use bytes::Bytes;

use super::LogStatus;
use super::frame::PAYLOAD_BYTES_MAX;

/// Where an entry's frame is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Location {
    pub(super) segment: u64,
    pub(super) offset: u64,
    pub(super) payload_bytes: u32,
}

/// Whether an entry is written. `Waiting` has the number of its append call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EntrySlot {
    Waiting(u64),
    Written(Location),
}

/// Where to read an entry.
#[derive(Clone, Debug)]
pub(super) enum EntrySource {
    Cached(Bytes),
    OnDisk(Location),
}

/// Calls and recovery change this by the same rules.
#[derive(Debug)]
pub(super) struct LogIndex {
    /// The log index of `slots[0]`.
    first: u64,
    slots: VecDeque<EntrySlot>,
    /// The index that the next entry must have. `None` before the first entry: any.
    next: Option<u64>,
    /// The newest entries, with the last one at the back.
    cache: VecDeque<Bytes>,
    cache_bytes: usize,
    cache_bytes_max: usize,
    pub(super) purged: Option<(u64, Bytes)>,
    pub(super) vote: Option<Bytes>,
    pub(super) committed: Option<Bytes>,
}

impl LogIndex {
    pub(super) fn new(cache_bytes_max: usize, next: Option<u64>) -> LogIndex {
        LogIndex {
            first: 0,
            slots: VecDeque::new(),
            next,
            cache: VecDeque::new(),
            cache_bytes: 0,
            cache_bytes_max,
            purged: None,
            vote: None,
            committed: None,
        }
    }

    pub(super) fn cache_bytes_max(&self) -> usize {
        self.cache_bytes_max
    }

    pub(super) fn status(&self) -> LogStatus {
        let range = self.range();
        LogStatus {
            first: (!range.is_empty()).then_some(range.start),
            last: range.end.checked_sub(1).filter(|_| !range.is_empty()),
            purged: self.purged.as_ref().map(|(_, marker)| marker.clone()),
            vote: self.vote.clone(),
            committed: self.committed.clone(),
        }
    }

    pub(super) fn range(&self) -> Range<u64> {
        self.first..self.first + self.slots.len() as u64
    }

    /// Returns the total size of the current entries in `range`.
    pub(super) fn bytes(&self, range: Range<u64>) -> u64 {
        let skip = range.start.saturating_sub(self.first);
        let count = range.end.saturating_sub(self.first).saturating_sub(skip);
        let uncached = self.slots.len() - self.cache.len();
        let slots = self.slots.iter().enumerate();
        let bytes = slots
            .skip(usize::try_from(skip).unwrap_or(usize::MAX))
            .take(usize::try_from(count).unwrap_or(usize::MAX))
            .map(|(at, slot)| match slot {
                EntrySlot::Written(location) => u64::from(location.payload_bytes),
                // Unwritten entries are always cached.
                EntrySlot::Waiting(_) => self.cache[at - uncached].len() as u64,
            });
        bytes.sum()
    }

    pub(super) fn next(&self) -> Option<u64> {
        self.next
    }

    /// Fails if this cannot be the next index.
    pub(super) fn check_next(&self, index: u64) -> io::Result<()> {
        match self.next {
            Some(next) if next != index => Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("entry {index} is not contiguous: the next index of the log is {next}"),
            )),
            _ => Ok(()),
        }
    }

    /// Adds the next entry. `entry`, if given, stays in memory.
    pub(super) fn append(&mut self, index: u64, slot: EntrySlot, entry: Option<Bytes>) {
        if self.slots.is_empty() {
            self.first = index;
        }
        self.slots.push_back(slot);
        self.next = Some(index + 1);
        if let Some(entry) = entry {
            self.cache_bytes += entry.len();
            self.cache.push_back(entry);
        }
    }

    /// Records the place of an entry, unless it was truncated or purged meanwhile.
    pub(super) fn written(&mut self, index: u64, append: u64, location: Location) {
        let Some(at) = index.checked_sub(self.first) else {
            return;
        };
        let slot = usize::try_from(at)
            .ok()
            .and_then(|at| self.slots.get_mut(at));
        if let Some(slot) = slot.filter(|slot| **slot == EntrySlot::Waiting(append)) {
            *slot = EntrySlot::Written(location);
        }
    }

    /// Drops the oldest cached entries that are on disk, until the rest fits.
    pub(super) fn shrink_cache(&mut self) {
        while self.cache_bytes > self.cache_bytes_max {
            let oldest = self.slots.len() - self.cache.len();
            if !matches!(self.slots.get(oldest), Some(EntrySlot::Written(_))) {
                return;
            }
            self.drop_oldest_cached();
        }
    }

    /// Removes all entries from `index` on.
    pub(super) fn truncate_from(&mut self, index: u64) {
        let keep = usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX);
        while self.slots.len() > keep {
            self.slots.pop_back();
            if let Some(entry) = self.cache.pop_back() {
                self.cache_bytes -= entry.len();
            }
        }
        if self.next.is_some_and(|next| index < next) {
            self.next = Some(index);
        }
    }

    /// Removes all entries up to and including `index`. False if that was done before.
    pub(super) fn purge_to(&mut self, index: u64, marker: Bytes) -> bool {
        if self.purged.as_ref().is_some_and(|(done, _)| index <= *done) {
            return false;
        }
        while !self.slots.is_empty() && self.first <= index {
            if self.cache.len() == self.slots.len() {
                self.drop_oldest_cached();
            }
            self.slots.pop_front();
            self.first += 1;
        }
        if self.next.is_none_or(|next| next <= index) {
            self.next = Some(index + 1);
        }
        self.purged = Some((index, marker));
        true
    }

    /// Finds the start of `range`, up to `bytes_max`, but at least one entry.
    pub(super) fn find(&self, range: Range<u64>, bytes_max: usize) -> Vec<EntrySource> {
        let present = self.range();
        if !present.contains(&range.start) {
            return Vec::new();
        }
        let skip = usize::try_from(range.start - self.first).unwrap_or(usize::MAX);
        let count = usize::try_from(range.end.min(present.end).saturating_sub(range.start))
            .unwrap_or(usize::MAX);
        let uncached = self.slots.len() - self.cache.len();
        let mut found = Vec::new();
        let mut bytes = 0;
        for (at, slot) in self.slots.iter().enumerate().skip(skip).take(count) {
            let cached = at.checked_sub(uncached).map(|at| &self.cache[at]);
            let entry = match (cached, slot) {
                (Some(entry), _) => EntrySource::Cached(entry.clone()),
                (None, EntrySlot::Written(location)) => EntrySource::OnDisk(*location),
                (None, EntrySlot::Waiting(_)) => unreachable!("what is not written yet is cached"),
            };
            bytes += match &entry {
                EntrySource::Cached(entry) => entry.len(),
                EntrySource::OnDisk(location) => location.payload_bytes as usize,
            };
            if bytes > bytes_max && !found.is_empty() {
                break;
            }
            found.push(entry);
        }
        found
    }

    fn drop_oldest_cached(&mut self) {
        if let Some(entry) = self.cache.pop_front() {
            self.cache_bytes -= entry.len();
        }
    }
}

/// Checks that the entries follow the last one of the log, without gaps.
pub(super) fn check_follow(index: &LogIndex, entries: &[(u64, Bytes)]) -> io::Result<()> {
    let Some((first, _)) = entries.first() else {
        return Ok(());
    };
    index.check_next(*first)?;
    let mut entries = (*first..).zip(entries);
    match entries.find(|(next, (index, _))| next != index) {
        None => Ok(()),
        Some((_, (index, _))) => Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            format!("entry {index} does not follow the previous entry"),
        )),
    }
}

/// Checks that each payload fits in a log record.
pub(super) fn check_payloads<'a>(payloads: impl IntoIterator<Item = &'a Bytes>) -> io::Result<()> {
    let largest = payloads.into_iter().map(Bytes::len).max().unwrap_or(0);
    if largest + size_of::<u64>() <= PAYLOAD_BYTES_MAX {
        return Ok(());
    }
    Err(io::Error::new(
        io::ErrorKind::InvalidInput,
        format!("{largest} bytes exceed the size limit of a log record"),
    ))
}
