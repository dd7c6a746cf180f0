//! Compacts the lists from which many keys were deleted, because every scan steps over their tombstones.
//!
//! RocksDB's compact-on-deletion collector has no effect on ingested files (seen with 11.8.1), which is how this engine
//! writes. The counts are kept in memory. What a restart forgets is removed by the next erasure pass.
use std::collections::BTreeMap;

use model::engine::key::{KeyBytes, tag};
use model::engine::overlay::Changes;
use model::error::Fault;
use model::page::gap::list_prefix;

use super::database::Database;
use super::{key, rocks_view, scrub};

/// Stepping over this many tombstones costs about as much as a page.
const TOMBSTONES_MAX: u32 = 512;
/// With more lists, all counts are halved, and those that reach zero are dropped.
const LISTS_MAX: usize = 16_384;

/// The deletions from each list since it was last compacted.
#[derive(Default)]
pub(super) struct Tombstones(BTreeMap<KeyBytes, u32>);

impl Tombstones {
    pub(super) fn commit(&mut self, changes: &Changes) {
        let deleted = changes.iter().filter(|(_, value)| value.is_none());
        for list in deleted.filter_map(|(key, _)| list_prefix(key)) {
            let count = self.0.entry(list.into()).or_default();
            *count = count.saturating_add(1);
        }
        if self.0.len() > LISTS_MAX {
            self.0.retain(|_, count| {
                *count /= 2;
                *count > 0
            });
        }
    }

    /// Removes the lists that need a compaction, and returns their prefixes in order.
    pub(super) fn take_due(&mut self) -> Vec<KeyBytes> {
        let due = self.0.extract_if(.., |_, count| *count >= TOMBSTONES_MAX);
        due.map(|(list, _)| list).collect()
    }

    /// Makes `lists` due again, after a failure.
    pub(super) fn restore(&mut self, lists: Vec<KeyBytes>) {
        self.0
            .extend(lists.into_iter().map(|list| (list, u32::MAX)));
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
