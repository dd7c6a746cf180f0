//! Removes the tombstones of lists, because every scan steps over them.
//!
//! An entry that moves often, such as a conversation, is written and deleted within one memtable. Its tombstones hide
//! nothing, and are discarded at once. The others are counted, and a list with many is compacted.
//!
//! RocksDB's compact-on-deletion collector has no effect on ingested files (seen with 11.8.1), which is how this engine
//! writes. The counts are kept in memory. What a restart forgets is removed by the next erasure pass.
use std::collections::{BTreeMap, VecDeque};

use model::engine::key::{KeyBytes, tag};
use model::engine::overlay::Changes;
use model::error::Fault;
use model::page::gap::list_prefix;

use super::database::Database;
use super::lsm_tree::{Discard, LsmTree};
use super::{key, rocks_view, scrub};

/// Stepping over this many tombstones costs about as much as a page.
const TOMBSTONES_MAX: u32 = 512;
/// With more lists, all counts are halved, and those that reach zero are dropped.
const LISTS_MAX: usize = 16_384;
/// A list keeps this many tombstones unchecked, so that an occasional deletion causes no read of the database.
const UNCHECKED_MAX: u32 = 2;
/// Further tombstones that views still need are left to the compaction.
const PINNED_MAX: usize = 4_096;
/// A commit retries this many of them, and two for each of its deletions.
const RETRIES_MIN: usize = 4;

#[derive(Default)]
pub(super) struct Tombstones {
    /// The tombstones of each list since it was last compacted.
    counts: BTreeMap<KeyBytes, u32>,
    /// Those that can be discarded when older views have ended.
    pinned: VecDeque<KeyBytes>,
}

impl Tombstones {
    /// Handles the deletions in `changes`, which `tree` has just committed.
    pub(super) fn commit(&mut self, changes: &Changes, tree: &LsmTree) {
        let waiting = self.pinned.len();
        let mut retries = RETRIES_MIN;
        let deleted = changes.iter().filter(|(_, value)| value.is_none());
        for (key, list) in deleted.filter_map(|(key, _)| Some((key, list_prefix(key)?))) {
            let count = self.counts.entry(list.into()).or_default();
            *count = count.saturating_add(1);
            if *count > UNCHECKED_MAX {
                self.discard(key, tree);
                retries += 2;
            }
        }
        for _ in 0..waiting.min(retries) {
            if let Some(key) = self.pinned.pop_front() {
                self.discard(&key, tree);
            }
        }
        if self.counts.len() > LISTS_MAX {
            self.counts.retain(|_, count| {
                *count /= 2;
                *count > 0
            });
        }
    }

    /// Removes the lists that need a compaction, and returns their prefixes in order.
    pub(super) fn take_due(&mut self) -> Vec<KeyBytes> {
        let due = self
            .counts
            .extract_if(.., |_, count| *count >= TOMBSTONES_MAX);
        due.map(|(list, _)| list).collect()
    }

    /// Makes `lists` due again, after a failure.
    pub(super) fn restore(&mut self, lists: Vec<KeyBytes>) {
        self.counts
            .extend(lists.into_iter().map(|list| (list, u32::MAX)));
    }

    fn discard(&mut self, key: &[u8], tree: &LsmTree) {
        match tree.discard_tombstone(key) {
            Ok(Discard::Done) => {
                if let Some(count) = list_prefix(key).and_then(|it| self.counts.get_mut(it)) {
                    *count = count.saturating_sub(1);
                }
            }
            Ok(Discard::Pinned) if self.pinned.len() < PINNED_MAX => {
                self.pinned.push_back(key.into());
            }
            Ok(Discard::Pinned | Discard::Impossible) => {}
            // The database has recorded the error for the node's status.
            Err(error) => tracing::debug!(%error, "could not check a tombstone; keeping it"),
        }
    }
}

/// Rewrites the files that contain the sorted `lists`. Lists of one kind share files, so they are compacted together.
pub(super) fn compact(db: &Database, lists: &[KeyBytes]) -> Result<(), Fault> {
    scrub::wait_for_old_readers(db)?;
    for kind in lists.chunk_by(|one, next| tag::of(one) == tag::of(next)) {
        let end = key::scan_bounds(&kind[kind.len() - 1], &[]).map(|(_, end)| end);
        db.compact_range_cf_opt(
            &rocks_view::state_of(db)?,
            Some(&kind[0]),
            end,
            &scrub::compact_options(),
        );
    }
    Ok(())
}
