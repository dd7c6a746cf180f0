//! Holds one key of the memtable: its newest value, and older values that read views still need.
//!
//! `ValueVersions::change` keeps the old value if some view could still read it. For the key `k` of the
//! example in `memtable`, before and after commit 4 (`pinned` are the versions that views read):
//!
//! ```text
//! before commit 4   since: 3, deleted   older: [(1, "a"), (2, "b")]
//! pinned = [2]      "a" held for version 1 only: dropped, since no view reads version 1
//!                   "b" held for version 2 only: kept, since a view reads version 2
//!                   "deleted" held for version 3 only: no view reads version 3, so it is not kept
//! after commit 4    since: 4, "d"       older: [(2, "b")]
//! ```
use smallvec::SmallVec;

use super::common::Version;

/// Up to 24 bytes are stored in place, without an allocation. Most keys and values are that short.
pub(super) type ShortBytes = SmallVec<u8, 24>;

pub(super) struct ValueVersions {
    since: Version,
    /// The rest of the key (after its prefix), then the value.
    pair: ShortBytes,
    rest_bytes: u32,
    /// False after a deletion.
    is_there: bool,
    /// Older values that views may still read.
    older: Option<Box<OlderValues>>,
}

/// Older values by the version that wrote them, rising; `None` is a deletion.
#[derive(Default)]
struct OlderValues(Vec<(Version, Option<ShortBytes>)>);

impl ValueVersions {
    pub(super) fn new(rest: &[u8], value: Option<&[u8]>, since: Version) -> Self {
        let stored = value.unwrap_or_default();
        let mut pair = ShortBytes::with_capacity(rest.len() + stored.len());
        pair.extend_from_slice_copy(rest);
        pair.extend_from_slice_copy(stored);
        Self {
            since,
            pair,
            rest_bytes: u32::try_from(rest.len()).expect("keys are far shorter"),
            is_there: value.is_some(),
            older: None,
        }
    }

    pub(super) fn rest(&self) -> &[u8] {
        &self.pair[..self.rest_bytes as usize]
    }

    fn value(&self) -> Option<&[u8]> {
        self.is_there
            .then(|| &self.pair[self.rest_bytes as usize..])
    }

    /// Returns what a view at `version` sees, or `None` if no commit up to it changed the key.
    pub(super) fn at(&self, version: Version) -> Option<Option<&[u8]>> {
        if self.since <= version {
            return Some(self.value());
        }
        let mut older = self.older.as_ref()?.0.iter().rev();
        let (_, value) = older.find(|(since, _)| *since <= version)?;
        Some(value.as_deref())
    }

    /// Returns whether one of the `pinned` versions has a value.
    pub(super) fn is_visible_to(&self, pinned: &[Version]) -> bool {
        pinned.iter().any(|pin| self.at(*pin).flatten().is_some())
    }

    /// Applies the change of a commit. `pinned` are the older versions that views still read.
    pub(super) fn change(&mut self, value: Option<&[u8]>, version: Version, pinned: &[Version]) {
        if let Some(older) = &mut self.older {
            older.forget(self.since, pinned);
            if older.0.is_empty() {
                self.older = None;
            }
        }
        if pinned.last().is_some_and(|pin| *pin >= self.since) {
            let before = (self.since, self.value().map(ShortBytes::from));
            self.older.get_or_insert_default().0.push(before);
        }
        self.since = version;
        self.pair.truncate(self.rest_bytes as usize);
        self.pair.extend_from_slice_copy(value.unwrap_or_default());
        self.is_there = value.is_some();
    }

    /// Returns the memory use outside of the struct.
    pub(super) fn heap_bytes(&self) -> usize {
        let older = self.older.as_ref().map_or(0, |older| older.bytes());
        heap_bytes(&self.pair) + older
    }
}

impl OlderValues {
    /// Drops values that no view can read. The newest one was valid until `until`.
    fn forget(&mut self, mut until: Version, pinned: &[Version]) {
        for place in (0..self.0.len()).rev() {
            let since = self.0[place].0;
            let pin = pinned.get(pinned.partition_point(|pin| *pin < since));
            if pin.is_none_or(|pin| *pin >= until) {
                self.0.remove(place);
            }
            until = since;
        }
    }

    fn bytes(&self) -> usize {
        let values = self.0.iter().filter_map(|(_, value)| value.as_ref());
        size_of::<Self>()
            + self.0.capacity() * size_of::<(Version, Option<ShortBytes>)>()
            + values.map(heap_bytes).sum::<usize>()
    }
}

fn heap_bytes(bytes: &ShortBytes) -> usize {
    if bytes.spilled() { bytes.capacity() } else { 0 }
}
