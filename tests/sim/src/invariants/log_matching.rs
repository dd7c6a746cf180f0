//! Entries with the same index and term are the same on all nodes. Once a node has applied an
//! entry, every node applies this entry at that index.
use std::collections::BTreeMap;

use crate::ledger::Held;
use crate::wire::LogId;

#[derive(Default)]
pub(super) struct LogMatching {
    /// The hash of every entry that ever was in a log.
    seen: BTreeMap<LogId, u64>,
    /// By index: term and hash of the applied entry.
    applied: BTreeMap<u64, (u64, u64)>,
    /// By node: the last index that it applied.
    applied_by: BTreeMap<u64, u64>,
}

impl LogMatching {
    pub(super) fn on_append(&mut self, node: u64, id: LogId, held: &Held) -> Result<(), String> {
        match self.seen.insert(id, held.stamp) {
            Some(known) if known != held.stamp => Err(format!(
                "entry {id:?} on node {node} differs from that on other nodes"
            )),
            _ => Ok(()),
        }
    }

    /// A node never truncates entries that it has applied. It may only purge them. `first` is the first entry
    /// that goes.
    ///
    /// After a power cut, the log may have another entry there than the state: a quorum had synced the right
    /// one, but not yet this node. The other entry has to go.
    pub(super) fn on_truncate(
        &mut self,
        node: u64,
        from: u64,
        first: Option<&Held>,
    ) -> Result<(), String> {
        let is_applied = |held: &Held| self.applied.get(&from) == Some(&(held.term, held.stamp));
        match self.applied_by.get(&node) {
            Some(applied) if from <= *applied && first.is_none_or(is_applied) => Err(format!(
                "node {node} applied up to {applied}, but truncates its log at {from}"
            )),
            _ => Ok(()),
        }
    }

    /// Returns true if this node is the first to apply this index.
    pub(super) fn on_applied(
        &mut self,
        node: u64,
        index: u64,
        held: &Held,
    ) -> Result<bool, String> {
        self.applied_by.insert(node, index);
        let this = (held.term, held.stamp);
        match self.applied.insert(index, this) {
            None => Ok(true),
            Some(known) if known == this => Ok(false),
            Some(known) => Err(format!(
                "index {index} was applied as term {} and is term {} on node {node}",
                known.0, held.term
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held(term: u64, stamp: u64) -> Held {
        Held {
            term,
            stamp,
            configs: None,
        }
    }

    #[test]
    fn entries_that_differ_are_found() {
        let mut it = LogMatching::default();
        let id = LogId { term: 2, index: 7 };
        assert!(it.on_append(1, id, &held(2, 5)).is_ok());
        assert!(it.on_append(2, id, &held(2, 5)).is_ok());
        assert!(it.on_append(3, id, &held(2, 6)).is_err());
    }

    #[test]
    fn a_committed_entry_that_changes_or_goes_is_found() {
        let mut it = LogMatching::default();
        assert_eq!(it.on_applied(1, 7, &held(2, 5)), Ok(true));
        assert_eq!(it.on_applied(2, 7, &held(2, 5)), Ok(false));
        let right = held(2, 5);
        let other = held(1, 4);
        assert!(it.on_truncate(1, 8, None).is_ok());
        assert!(it.on_truncate(1, 7, Some(&right)).is_err());
        assert!(it.on_truncate(1, 7, Some(&other)).is_ok());
        assert!(it.on_truncate(9, 7, Some(&right)).is_ok());
        assert!(it.on_applied(3, 7, &held(3, 9)).is_err());
    }
}
