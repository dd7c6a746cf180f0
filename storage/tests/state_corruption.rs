//! Tests flipped bits in an open state, unreadable files, and transient write failures.
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use model::error::Fault;
use storage::state::options::Options;
use storage::state::rocks::RocksState;
use storage::state::{StateOpenError, StateStore as _};

use crate::state_crash::{newest, nth_commit};
use crate::state_differential::options;
use crate::tools::{TIMEOUT, owner, try_flip};

/// Without caches, every read goes to the files.
fn without_caches() -> Options {
    Options {
        block_cache_bytes: 0,
        value_cache_bytes: 0,
        ..options()
    }
}

fn commit(state: &RocksState, numbers: std::ops::Range<u64>) -> Result<(), Fault> {
    numbers.into_iter().try_for_each(|number| {
        let (changes, marker) = nth_commit(number);
        state.commit(changes, marker)
    })
}

fn read_all(state: &RocksState) -> Result<usize, Fault> {
    let latest = state.read()?;
    let pairs: Result<Vec<_>, Fault> = latest.view.scan(&[], &[]).collect();
    pairs.map(|pairs| pairs.len())
}

/// Flips a bit in the largest table of an open state. The tables of `RocksState::create` are smaller, and
/// RocksDB rewrites them soon after that, so the newest table may be one that no read of the state needs.
/// Returns `None` if the table was just removed.
fn corrupt(dir: &Path) -> Option<PathBuf> {
    let length = |path: &PathBuf| path.metadata().map_or(0, |metadata| metadata.len());
    let files = fs::read_dir(dir.join("db")).unwrap();
    let files = files.map(|file| file.unwrap().path());
    let tables = files.filter(|path| path.extension().is_some_and(|extension| extension == "sst"));
    let largest = tables.max_by_key(length)?;
    try_flip(&largest, 50, 1).ok().map(|()| largest)
}

/// Corrupts the state until `is_met`. A merge may have read a table before the bit flipped. Then it replaces
/// the table by a good one, which is corrupted next.
fn corrupt_until(dir: &Path, mut is_met: impl FnMut() -> bool) {
    let begun = Instant::now();
    let mut corrupted = corrupt(dir);
    while !is_met() {
        assert!(begun.elapsed() < TIMEOUT, "not noticed: {corrupted:?}");
        if !corrupted.as_ref().is_some_and(|table| table.exists()) {
            corrupted = corrupt(dir);
        }
    }
}

/// Checks that all calls fail now, and that the next opening fails, too.
fn assert_unusable(state: RocksState, dir: &Path) {
    assert!(state.read().is_err());
    assert!(commit(&state, 9_000..9_001).is_err());
    assert!(state.make_durable().is_err());
    drop(state);
    let opened = RocksState::open(dir, &owner(1), options());
    assert!(matches!(opened.err(), Some(StateOpenError::Corrupt { .. })));
}

/// RocksDB merges files on its own threads and reports errors there only on request.
#[test]
fn a_flipped_bit_is_detected_by_compaction() {
    let dir = tempfile::tempdir().unwrap();
    // All commits fit in the memtable, so there is one file.
    let options = Options {
        write_buffer_bytes: 8 << 20,
        ..without_caches()
    };
    let state = RocksState::create(dir.path(), &owner(1), options).unwrap();
    commit(&state, 1..100).unwrap();
    state.make_durable().unwrap();
    let mut number = 100;
    corrupt_until(dir.path(), || {
        // Each call adds a file until RocksDB merges them. After that fails, these calls fail, too.
        let _ = commit(&state, number..number + 10).and_then(|()| state.make_durable());
        number += 10;
        state.corruption().is_some()
    });
    assert_unusable(state, dir.path());
}

/// Replaces one file of each kind by a link to itself, which cannot be opened.
#[test]
fn a_file_that_cannot_be_read_is_not_corrupt() {
    let dir = tempfile::tempdir().unwrap();
    let state = RocksState::create(dir.path(), &owner(1), options()).unwrap();
    commit(&state, 1..100).unwrap();
    state.build_snapshot().unwrap();
    let whole = read_all(&state).unwrap();
    drop(state);
    let snapshot = fs::read_dir(dir.path().join("snapshots")).unwrap().next();
    let snapshot = snapshot.unwrap().unwrap().path();
    for kind in 0..6 {
        // Looked up in each round, since an opening that fails late creates files with other names.
        let file = match kind {
            0 => dir.path().join("durable"),
            1 => dir.path().join("db/CURRENT"),
            2 => newest(dir.path(), "MANIFEST"),
            3 => newest(dir.path(), ".sst"),
            4 => snapshot.join("manifest"),
            _ => snapshot.join("000000.sst"),
        };
        let aside = dir.path().join("aside");
        fs::rename(&file, &aside).unwrap();
        std::os::unix::fs::symlink(&file, &file).unwrap();
        let error = match RocksState::open(dir.path(), &owner(1), options()) {
            Err(StateOpenError::Fault(fault)) => fault.to_string(),
            Err(other) => panic!("{}: {other}", file.display()),
            Ok(_) => panic!("{} was not missed", file.display()),
        };
        let name = file.file_name().unwrap().to_str().unwrap();
        assert!(error.contains(name), "{name} is not named: {error}");
        fs::rename(&aside, &file).unwrap();
    }
    let state = RocksState::open(dir.path(), &owner(1), options()).unwrap();
    assert_eq!(read_all(&state).unwrap(), whole);
    assert_eq!(state.snapshots().unwrap().len(), 1);
}

/// While the disk accepts no files, commits continue in memory. Later all of them are written.
#[test]
fn a_memtable_that_cannot_be_written_is_written_later() {
    let dir = tempfile::tempdir().unwrap();
    let state = RocksState::create(dir.path(), &owner(1), options()).unwrap();
    let snapshots = dir.path().join("snapshots");
    let aside = dir.path().join("aside");
    // The state creates its files in this directory.
    fs::rename(&snapshots, &aside).unwrap();
    let begun = Instant::now();
    let mut number = 1;
    while commit(&state, number..number + 1).is_ok() {
        number += 1;
        assert!(begun.elapsed() < TIMEOUT, "memory has no bound");
    }
    // A commit has about 200 bytes, and one memtable holds 64 KiB.
    assert!(number > 600, "only {number} commits went on");
    assert_eq!(
        state.corruption(),
        None,
        "a disk that is full is not damaged"
    );
    fs::rename(&aside, &snapshots).unwrap();
    while commit(&state, number..number + 1).is_err() {
        assert!(begun.elapsed() < 2 * TIMEOUT, "it is not tried again");
        std::thread::sleep(Duration::from_millis(20));
    }
    drop(state);
    let state = RocksState::open(dir.path(), &owner(1), options()).unwrap();
    assert!(read_all(&state).unwrap() > 30);
}
