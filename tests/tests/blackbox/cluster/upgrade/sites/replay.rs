//! Applies a stored log in this process, and compares states byte for byte.
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use model::engine::{key, level};
use raft::rebootstrap::{Replay, ReplayTarget, last_index};
use storage::log::LogStore as _;
use storage::log::segment::{Options, SegmentLog};
use storage::state::StateStore;
use storage::state::memory::MemoryState;

use super::site::unpack;
use crate::durability::verify::{open_state, owner};

pub(super) type Pairs = BTreeSet<(Vec<u8>, Vec<u8>)>;

/// Checks that a fixture has data of this level, and that its log leads from nothing to its state.
pub(super) fn check(fixture: &str, level: u32) {
    let dir = unpack(fixture);
    let data = dir.path().join("data");
    let stored = open_state(&data);
    let view = stored.read().expect("readable").view;
    assert_eq!(level::of(&view).expect("readable"), level);

    let replayed = Arc::new(MemoryState::new());
    advance(replayed.clone(), &data, applied(&stored));
    let stored = pairs(&stored);
    assert!(stored.len() > 100, "{} pairs", stored.len());
    assert_eq!(differences(&stored, &pairs(&*replayed)), [""; 0]);
}

/// Applies the log of the stopped node in `data` to `state`, up to `index`.
pub(super) fn advance(state: Arc<dyn StateStore>, data: &Path, index: u64) {
    let log = SegmentLog::open(&data.join("log"), &owner(data), Options::default());
    let log = log.expect("the node is stopped");
    let mut replay = Replay::new(state, ReplayTarget::End).expect("readable");
    let entries = log.read(replay.index() + 1..index + 1, usize::MAX);
    replay.apply(entries.expect("readable")).expect("applied");
    assert_eq!(replay.index(), index);
}

/// Returns the index of the last entry that `state` contains.
pub(super) fn applied(state: &impl StateStore) -> u64 {
    last_index(&state.read().expect("readable").marker).expect("a marker")
}

pub(super) fn pairs(state: &impl StateStore) -> Pairs {
    let view = state.read().expect("readable").view;
    let all = key::TABLE.iter().flat_map(|row| view.scan(row.tag, &[]));
    all.map(|it| it.expect("readable"))
        .map(|(key, value)| (key.to_vec(), value.to_vec()))
        .collect()
}

/// Describes the keys whose values differ.
pub(super) fn differences(one: &Pairs, other: &Pairs) -> Vec<String> {
    let different = one.symmetric_difference(other);
    different.map(|(key, _)| key::describe(key)).collect()
}
