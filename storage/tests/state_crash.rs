//! Tests which data the state retains after kills and corruption.
use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use model::engine::overlay::Changes;
use rocksdb::{DB, DBRecoveryMode, IteratorMode, WriteOptions};
use storage::state::rocks::RocksState;
use storage::state::{StateOpenError, StateStore};

use crate::children;
use crate::state_differential::options;
use crate::tools::{copy_dir, flip, owner};

/// Returns the changes of commit `number`. Its marker is the number.
pub(crate) fn nth_commit(number: u64) -> (Changes, Bytes) {
    let mut changes = Changes::new();
    let slot = u8::try_from(number % 50).unwrap();
    changes.insert(vec![1, slot], Some(number.to_be_bytes().to_vec()));
    changes.insert(numbered(number), Some(vec![9; 200]));
    if let Some(old) = number.checked_sub(30) {
        changes.insert(numbered(old), None);
    }
    (changes, Bytes::from(number.to_string()))
}

fn numbered(number: u64) -> Vec<u8> {
    [&[2], &number.to_be_bytes()[..]].concat()
}

/// Returns how many commits a state contains. Fails if its contents do not match them.
fn commits_in(state: &impl StateStore) -> u64 {
    let latest = state.read().unwrap();
    let marker = String::from_utf8(latest.marker.to_vec()).unwrap();
    let number: u64 = if marker.is_empty() {
        0
    } else {
        marker.parse().unwrap()
    };
    let mut expected = Changes::new();
    for number in number.saturating_sub(100) + 1..=number {
        expected.extend(nth_commit(number).0);
    }
    expected.retain(|_, value| value.is_some());
    let found: Changes = latest
        .view
        .scan(&[], &[])
        .map(|pair| pair.map(|(key, value)| (key, Some(value))).unwrap())
        .collect();
    assert_eq!(found, expected, "after {number} commits");
    number
}

/// Makes 100 commits durable, then 50 more. After another 50 commits the process aborts.
pub(crate) fn commit_and_leave(dir: &Path) {
    let state = RocksState::create(dir, &owner(1), options_of_one_memtable()).unwrap();
    for number in 1..=200 {
        let (changes, marker) = nth_commit(number);
        state.commit(changes, marker).unwrap();
        if number == 100 || number == 150 {
            state.make_durable().unwrap();
            children::report(newest(dir, "MANIFEST").metadata().unwrap().len());
        }
    }
    std::process::abort();
}

/// With this memtable size, files are written only by `make_durable`.
fn options_of_one_memtable() -> storage::state::options::Options {
    storage::state::options::Options {
        write_buffer_bytes: 8 << 20,
        ..options()
    }
}

/// Returns RocksDB's newest file with `name` in its file name. The newest has the highest number.
pub(crate) fn newest(dir: &Path, name: &str) -> PathBuf {
    let files = fs::read_dir(dir.join("db")).unwrap();
    files
        .map(|file| file.unwrap().path())
        .filter(|path| path.file_name().unwrap().to_str().unwrap().contains(name))
        .max()
        .unwrap()
}

#[test]
fn a_state_that_lost_something_durable_is_distinguished_from_one_that_was_killed() {
    let dir = tempfile::tempdir().unwrap();
    let source = dir.path().join("source");
    let mut child = children::start("commit and leave", &source);
    let mut length = || -> usize { child.hear().unwrap().parse().unwrap() };
    let first = length();
    let second = length();
    assert_eq!(child.hear(), None, "it is gone");
    let mut case = 0;
    let mut open_after = |harm: &dyn Fn(&Path)| {
        case += 1;
        let copy = dir.path().join(format!("case {case}"));
        copy_dir(&source, &copy);
        harm(&copy);
        // If the first opening is rejected, the second one must be rejected, too.
        let opened = [(); 2].map(|()| {
            let opened = RocksState::open(&copy, &owner(1), options_of_one_memtable());
            opened.map(|state| commits_in(&state))
        });
        let [once, again] = opened;
        assert_eq!(once.is_ok(), again.is_ok(), "{again:?}");
        once
    };
    // The commits that were not durable are lost with the process.
    assert_eq!(open_after(&|_: &Path| {}).unwrap(), 150);
    // Durable commits must not be lost. RocksDB opens even with a MANIFEST that is too short.
    for length in [first, first + 1, (first + second) / 2] {
        let opened = open_after(&|copy: &Path| {
            let manifest = newest(copy, "MANIFEST");
            let manifest = fs::File::options().write(true).open(manifest).unwrap();
            manifest.set_len(length as u64).unwrap();
        });
        match opened {
            Err(StateOpenError::Behind { found, durable, .. }) => {
                assert_eq!((found, durable), (100, 150));
            }
            // A late compaction has deleted a table that the shorter MANIFEST names.
            Err(error) if error.to_string().contains(".sst") => {}
            _ => panic!("{length}: {opened:?}"),
        }
    }
    // RocksDB ignores some unknown records that change nothing.
    let places: Vec<_> = (0..second).step_by(7).collect();
    let mut rejected = 0;
    for &at in &places {
        match open_after(&|copy: &Path| flip(&newest(copy, "MANIFEST"), at, 1)) {
            Ok(found) => assert_eq!(found, 150, "{at}"),
            Err(_) => rejected += 1,
        }
    }
    assert!(rejected > places.len() * 9 / 10, "{rejected} of {places:?}");
    let opened = open_after(&|copy: &Path| fs::remove_file(largest_table(copy)).unwrap());
    assert!(opened.is_err(), "{opened:?}");
}

/// Returns a table with durable commits. The newest table may have none: RocksDB compacts the small first table
/// in the background, and the process may end before the MANIFEST names the result.
fn largest_table(dir: &Path) -> PathBuf {
    let files = fs::read_dir(dir.join("db")).unwrap();
    files
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "sst"))
        .max_by_key(|path| path.metadata().unwrap().len())
        .unwrap()
}

#[test]
fn a_stale_corrupt_or_missing_durable_file_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let state = RocksState::create(dir.path(), &owner(1), options()).unwrap();
    for number in 1..=2000 {
        let (changes, marker) = nth_commit(number);
        state.commit(changes, marker).unwrap();
    }
    let built = state.build_snapshot().unwrap();
    let durable = dir.path().join("durable");
    let before = fs::read(&durable).unwrap();
    state.install_snapshot(&built.id).unwrap();
    drop(state);
    // Now the state and the file `durable` are from different times.
    let after = fs::read(&durable).unwrap();
    fs::write(&durable, before).unwrap();
    let opened = RocksState::open(dir.path(), &owner(1), options());
    assert!(matches!(opened.err(), Some(StateOpenError::Corrupt { .. })));
    fs::write(&durable, after).unwrap();
    let whole = fs::read(&durable).unwrap();
    for at in 0..whole.len() {
        flip(&durable, at, 4);
        let opened = RocksState::open(dir.path(), &owner(1), options());
        assert!(matches!(opened.err(), Some(StateOpenError::Corrupt { .. })));
        fs::write(&durable, &whole).unwrap();
    }
    fs::remove_file(&durable).unwrap();
    let opened = RocksState::open(dir.path(), &owner(1), options());
    assert!(matches!(opened.err(), Some(StateOpenError::Corrupt { .. })));
}

#[test]
fn an_interrupted_creation_can_be_repeated() {
    let dir = tempfile::tempdir().unwrap();
    drop(RocksState::create(dir.path(), &owner(1), options()).unwrap());
    fs::remove_file(dir.path().join("durable")).unwrap();
    let state = RocksState::create(dir.path(), &owner(1), options()).unwrap();
    assert_eq!(commits_in(&state), 0);
}

/// Shows what the bundled RocksDB does with a corrupt log in each mode. This is why the log is our own.
#[test]
fn recovery_modes_of_rocksdb_are_as_we_think() {
    let dir = tempfile::tempdir().unwrap();
    let source = dir.path().join("source");
    let mut options = rocksdb::Options::default();
    options.create_if_missing(true);
    let db = DB::open(&options, source.join("db")).unwrap();
    let mut synced = WriteOptions::default();
    synced.set_sync(true);
    for number in 0..300_u32 {
        db.put_opt(number.to_be_bytes(), [7; 100], &synced).unwrap();
    }
    // A copy of the open files has the same contents as after a kill.
    let killed = dir.path().join("killed");
    copy_dir(&source, &killed);
    drop(db);
    let length = fs::read(newest(&killed, ".log")).unwrap().len();
    let mut case = 0;
    let mut count_after = |mode, at| -> Option<usize> {
        case += 1;
        let copy = dir.path().join(format!("case {case}"));
        copy_dir(&killed, &copy);
        flip(&newest(&copy, ".log"), at, 0x10);
        let mut options = rocksdb::Options::default();
        options.set_wal_recovery_mode(mode);
        let db = DB::open(&options, copy.join("db")).ok()?;
        Some(
            db.iterator(IteratorMode::Start)
                .filter_map(Result::ok)
                .count(),
        )
    };
    let middle = length / 2;
    let last = length - 20;
    let point_in_time = count_after(DBRecoveryMode::PointInTime, middle).unwrap();
    assert!(
        (100..200).contains(&point_in_time),
        "half of it is silently gone"
    );
    assert_eq!(count_after(DBRecoveryMode::PointInTime, last), Some(299));
    let tolerate = DBRecoveryMode::TolerateCorruptedTailRecords;
    assert_eq!(count_after(tolerate, middle), None);
    let absolute = DBRecoveryMode::AbsoluteConsistency;
    assert_eq!(count_after(absolute, middle), None);
    assert_eq!(
        count_after(absolute, last),
        None,
        "a power cut would stop the node"
    );
}
