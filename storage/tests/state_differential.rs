//! Compares the state on disk with the one in memory, and tests the latter's crashes.
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use model::engine::overlay::Changes;
use model::engine::view::Pair;
use proptest::prelude::*;
use storage::state::memory::MemoryState;
use storage::state::options::Options;
use storage::state::rocks::RocksState;
use storage::state::{MarkedView, StateOpenError, StateStore};

use crate::tools::owner;

pub(crate) fn options() -> Options {
    Options {
        block_cache_bytes: 1 << 20,
        // So small that the cache drops entries.
        value_cache_bytes: 256 << 10,
        // So small that files are written often.
        write_buffer_bytes: 64 << 10,
        snapshot_file_bytes: 16 << 10,
        open_files_max: 64,
    }
}

/// Returns everything that a view shows.
pub(crate) fn all(latest: &MarkedView) -> (Bytes, Vec<Pair>) {
    let pairs = latest.view.scan(&[], &[]);
    (latest.marker.clone(), pairs.map(Result::unwrap).collect())
}

/// Keys with common prefixes, shorter and longer than those of the filters.
fn key() -> impl Strategy<Value = Vec<u8>> {
    let part = prop_oneof![Just(1_u8), Just(2), Just(0xfe), Just(0xff)];
    (1..4_u8, prop::collection::vec(part, 0..13)).prop_map(|(tag, mut parts)| {
        let mut key = vec![if tag == 3 { 0xfe } else { tag }];
        key.append(&mut parts);
        key
    })
}

fn changes() -> impl Strategy<Value = Changes> {
    let value = prop::option::weighted(0.8, prop::collection::vec(any::<u8>(), 0..400));
    prop::collection::btree_map(key(), value, 0..40)
}

#[derive(Clone, Debug)]
enum Call {
    Commit(Changes),
    /// Keeps the current view and compares it at the end.
    KeepView,
    Get(Vec<Vec<u8>>),
    /// The key, the length of the prefix, whether to start at the key, how many pairs to take.
    Scan(Vec<u8>, usize, bool, usize),
    Snapshot,
    Durable,
    Reopen,
}

fn call() -> impl Strategy<Value = Call> {
    prop_oneof![
        6 => changes().prop_map(Call::Commit),
        1 => Just(Call::KeepView),
        2 => prop::collection::vec(key(), 0..8).prop_map(Call::Get),
        6 => (key(), 0..14_usize, any::<bool>(), 1..100_usize)
            .prop_map(|(key, length, is_from, take)| Call::Scan(key, length, is_from, take)),
        1 => Just(Call::Snapshot),
        1 => Just(Call::Durable),
        1 => Just(Call::Reopen),
    ]
}

fn make(state: &impl StateStore, call: &Call, number: usize) -> String {
    match call {
        Call::Commit(changes) => {
            let marker = Bytes::from(format!("{number}"));
            state.commit(changes.clone(), marker).unwrap();
            String::new()
        }
        Call::Get(keys) => {
            let view = state.read().unwrap().view;
            let many = view.get_many(keys).unwrap();
            for (key, value) in keys.iter().zip(&many) {
                assert_eq!(view.get(key).unwrap(), *value);
            }
            format!("{many:?}")
        }
        Call::Scan(key, length, is_from, take) => {
            let view = state.read().unwrap().view;
            let prefix = &key[..key.len().min(*length)];
            let from = if *is_from { key.as_slice() } else { &[] };
            let pairs: Vec<_> = view
                .scan(prefix, from)
                .take(*take)
                .map(Result::unwrap)
                .collect();
            format!("{pairs:?}")
        }
        Call::Snapshot => {
            // After this, all data comes from ingested files.
            let built = state.build_snapshot().unwrap();
            state.install_snapshot(&built.id).unwrap();
            format!("{:?}", built.marker)
        }
        Call::Durable => format!("{:?}", state.make_durable().unwrap()),
        Call::KeepView | Call::Reopen => String::new(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn slow_disk_and_memory_show_the_same(calls in prop::collection::vec(call(), 1..40)) {
        let dir = tempfile::tempdir().unwrap();
        let mut disk = RocksState::create(dir.path(), &owner(1), options()).unwrap();
        let mut memory = MemoryState::new();
        let mut views = Vec::new();
        for (number, call) in calls.iter().enumerate() {
            match call {
                Call::KeepView => views.push((disk.read().unwrap(), memory.read().unwrap())),
                Call::Reopen => {
                    for (one, other) in views.drain(..) {
                        prop_assert_eq!(all(&one), all(&other));
                    }
                    drop(disk);
                    disk = RocksState::open(dir.path(), &owner(1), options()).unwrap();
                    memory = memory.reopen();
                }
                _ => prop_assert_eq!(make(&disk, call, number), make(&memory, call, number)),
            }
        }
        for (one, other) in views {
            prop_assert_eq!(all(&one), all(&other));
        }
        prop_assert_eq!(all(&disk.read().unwrap()), all(&memory.read().unwrap()));
    }
}

/// The filters know prefixes of nine bytes. Scans with a shorter one must find all keys, in files and
/// in memory.
#[test]
fn scans_find_all_whatever_the_length_of_the_prefix() {
    let dir = tempfile::tempdir().unwrap();
    let state = RocksState::create(dir.path(), &owner(1), options()).unwrap();
    let mut expected = BTreeMap::new();
    for round in 0..6_u8 {
        let mut changes = Changes::new();
        for number in 0..400_u32 {
            let mut key = vec![5 + round % 2];
            key.extend_from_slice(&u64::from(number % 40).to_be_bytes());
            key.extend_from_slice(&[round]);
            key.extend_from_slice(&number.to_be_bytes());
            key.truncate(4 + (number as usize + usize::from(round)) % 11);
            changes.insert(key, Some(vec![round; 300]));
        }
        expected.extend(changes.clone());
        state.commit(changes, Bytes::new()).unwrap();
    }
    let view = state.read().unwrap().view;
    let prefixes = expected
        .keys()
        .flat_map(|key| (0..=key.len()).map(|length| &key[..length]));
    for prefix in BTreeSet::from_iter(prefixes) {
        let found: Vec<_> = view.scan(prefix, &[]).map(|pair| pair.unwrap().0).collect();
        let wanted = expected.keys().filter(|key| key.starts_with(prefix));
        assert!(found.iter().eq(wanted), "{prefix:02x?}");
    }
}

#[test]
fn keys_of_the_store_are_rejected_and_never_shown() {
    let dir = tempfile::tempdir().unwrap();
    let disk = RocksState::create(dir.path(), &owner(1), options()).unwrap();
    let memory = MemoryState::new();
    for state in [&disk as &dyn StateStore, &memory] {
        for key in [vec![], vec![0], vec![0, 1], vec![0xff], vec![0xff, 1]] {
            let changes = Changes::from([(key.clone(), Some(vec![1]))]);
            assert!(state.commit(changes, Bytes::new()).is_err(), "{key:?}");
            let view = state.read().unwrap().view;
            assert_eq!(view.get(&key).unwrap(), None);
            assert_eq!(view.get_many(&[key, vec![1]]).unwrap(), [None, None]);
        }
        assert_eq!(state.read().unwrap().view.scan(&[], &[]).count(), 0);
        assert!(state.read().unwrap().marker.is_empty());
    }
}

#[test]
fn the_directory_has_one_owner() {
    let dir = tempfile::tempdir().unwrap();
    let missing = RocksState::open(dir.path(), &owner(1), options());
    assert!(matches!(
        missing.err(),
        Some(StateOpenError::Missing { .. })
    ));
    let state = RocksState::create(dir.path(), &owner(1), options()).unwrap();
    state
        .commit(
            Changes::from([(vec![1], Some(vec![2]))]),
            Bytes::from_static(b"m"),
        )
        .unwrap();
    let view = state.read().unwrap();
    drop(state);
    assert!(
        RocksState::open(dir.path(), &owner(1), options()).is_err(),
        "the view keeps it open"
    );
    assert_eq!(view.view.get(&[1]).unwrap(), Some(vec![2]));
    drop(view);
    let foreign = RocksState::open(dir.path(), &owner(2), options());
    assert!(matches!(
        foreign.err(),
        Some(StateOpenError::Foreign { .. })
    ));
    assert!(RocksState::create(dir.path(), &owner(1), options()).is_err());
    let state = RocksState::open(dir.path(), &owner(1), options()).unwrap();
    assert_eq!(state.read().unwrap().marker, "m");
    state.report();
}

#[test]
fn a_checkpoint_is_a_state() {
    let dir = tempfile::tempdir().unwrap();
    let state = RocksState::create(&dir.path().join("live"), &owner(1), options()).unwrap();
    let put = |value| Changes::from([(vec![1], Some(vec![value]))]);
    state.commit(put(1), Bytes::from_static(b"one")).unwrap();
    let path = dir.path().join("copy");
    let copied = state.checkpoint(&path).unwrap();
    state.commit(put(2), Bytes::from_static(b"two")).unwrap();
    state.make_durable().unwrap();
    assert_eq!(copied.marker, "one");
    assert_eq!(copied.view.get(&[1]).unwrap(), Some(vec![1]));
    let hand_over = |from| RocksState::hand_over(&path, &owner(from), &owner(2), &options());
    assert!(matches!(hand_over(3), Err(StateOpenError::Foreign { .. })));
    hand_over(1).unwrap();
    let copy = RocksState::open(&path, &owner(2), options()).unwrap();
    let latest = copy.read().unwrap();
    assert_eq!(latest.marker, "one");
    assert_eq!(latest.view.get(&[1]).unwrap(), Some(vec![1]));
    assert_eq!(state.read().unwrap().marker, "two");
}

#[test]
fn the_memory_state_separates_durable_commits() {
    let state = MemoryState::new();
    let put = |value| Changes::from([(vec![1], Some(vec![value]))]);
    state.commit(put(1), Bytes::from_static(b"one")).unwrap();
    assert_eq!(state.make_durable().unwrap(), "one");
    for value in 2..10 {
        state
            .commit(put(value), Bytes::from(format!("{value}")))
            .unwrap();
    }
    let reopened = state.reopen();
    assert_eq!(reopened.read().unwrap().marker, "9");
    assert!(state.commit(put(3), Bytes::new()).is_err());
    for (commits, marker, value) in [(0, "one", 1), (1, "2", 2), (5, "6", 6), (99, "9", 9)] {
        let latest = state.crash_leaving(commits).read().unwrap();
        assert_eq!(latest.marker, marker);
        assert_eq!(latest.view.get(&[1]).unwrap(), Some(vec![value]));
    }
    let left = state.crash();
    let latest = left.read().unwrap();
    assert_eq!(latest.marker, "one");
    assert_eq!(latest.view.get(&[1]).unwrap(), Some(vec![1]));
}
