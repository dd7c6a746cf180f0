//! Entries that move within a list leave few tombstones, and discarding those changes no view.
use bytes::Bytes;
use model::engine::key::{self, Key as _};
use model::engine::overlay::Changes;
use model::page::gap::list_prefix;
use proptest::prelude::*;
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};
use storage::state::StateStore;
use storage::state::memory::MemoryState;
use storage::state::options::Options;
use storage::state::rocks::RocksState;

use crate::state_differential::{all, options};
use crate::tools::owner;

/// Returns a key of the only list of the kind `tag`. Later positions come first.
fn entry(tag: &[u8], position: u64) -> Vec<u8> {
    let owner: &[u8] = if list_prefix(tag).is_some() {
        &[]
    } else {
        &[0; 8]
    };
    [tag, owner, &(!position).to_be_bytes()].concat()
}

/// Moves the two entries of a list in turn. Returns how many keys a scan then visits, including tombstones.
fn keys_visited(state: &RocksState, tag: &[u8], moves: u64) -> u64 {
    for position in 0..moves + 2 {
        let _concurrent_reader = state.read().unwrap();
        let mut changes = Changes::from([(entry(tag, position), Some(vec![1]))]);
        changes.extend(position.checked_sub(2).map(|old| (entry(tag, old), None)));
        state.commit(changes, Bytes::new()).unwrap();
    }
    // A flush copies all tombstones of the memtable to RocksDB, which can count them.
    state.make_durable().unwrap();
    set_perf_stats(PerfStatsLevel::EnableCount);
    let mut counters = PerfContext::default();
    counters.reset();
    assert_eq!(state.read().unwrap().view.scan(tag, &[]).count(), 2);
    2 + counters.metric(PerfMetric::InternalDeleteSkippedCount)
}

#[test]
fn slow_a_list_costs_at_most_three_times_as_much_after_ten_thousand_moves() {
    let dir = tempfile::tempdir().unwrap();
    let state = RocksState::create(dir.path(), &owner(1), Options::default()).unwrap();
    assert_eq!(
        keys_visited(&state, key::Request::TAG, 10_000),
        10_002,
        "this is not a list"
    );
    for row in key::TABLE
        .iter()
        .filter(|it| list_prefix(&entry(it.tag, 0)).is_some())
    {
        let visited = keys_visited(&state, row.tag, 10_000);
        println!("{}: {visited}", row.name);
        assert!(visited <= 3 * 2, "{}: {visited}", row.name);
    }
    assert!(state.compact_lists().is_none(), "moves need no compaction");
}

fn changes() -> impl Strategy<Value = Changes> {
    let tag = prop_oneof![Just(key::Inbox::TAG), Just(key::Feed::TAG)];
    let key = (tag, 0..24_u64).prop_map(|(tag, position)| entry(tag, position));
    let value = any::<u8>().prop_map(|byte| vec![byte; 16 * usize::from(byte)]);
    prop::collection::btree_map(key, prop::option::of(value), 0..24)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 20, failure_persistence: None, ..ProptestConfig::default() })]

    /// The values are so large that memtables are flushed meanwhile.
    #[test]
    fn slow_discarded_tombstones_change_no_view(steps in prop::collection::vec((changes(), 0..6_usize), 1..60)) {
        let dir = tempfile::tempdir().unwrap();
        let disk = RocksState::create(dir.path(), &owner(1), options()).unwrap();
        let memory = MemoryState::new();
        let mut views = Vec::new();
        for (changes, ended) in steps {
            disk.commit(changes.clone(), Bytes::new()).unwrap();
            memory.commit(changes, Bytes::new()).unwrap();
            views.push((disk.read().unwrap(), memory.read().unwrap()));
            for (one, other) in &views {
                prop_assert_eq!(all(one), all(other));
            }
            views.truncate(ended);
        }
    }
}
