//! Removes deleted and overwritten data from the files of the database.
//!
//! RocksDB's C interface does not report the result of a manual compaction, so each step checks its effect on
//! the files. The state is written by ingestion only, so the write-ahead log never contains any of it.
use std::time::{Duration, Instant};
use std::{fs, thread};

use model::error::Fault;
use rocksdb::{BottommostLevelCompaction, CompactOptions, properties};

use super::common::fault;
use super::database::{Database, STATE};
use super::files::is_there;
use super::options::MANIFEST_BYTES_MAX;
use super::rocks_view;
use crate::directory_owner::DirectoryOwner;

/// How long to wait for readers of old data.
const READERS_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_EVERY: Duration = Duration::from_millis(20);
const ALL: Option<&[u8]> = None;

/// See [`super::rocks::RocksState::scrub`].
pub(super) fn run(db: &Database, owner: &DirectoryOwner) -> Result<(), Fault> {
    let failed = |error: rocksdb::Error| db.fault("the state cannot be compacted", &error);
    wait_for_old_readers(db)?;

    let mut old = db.live_files().map_err(failed)?;
    old.retain(|file| file.column_family_name == STATE);
    let options = compact_options();
    db.compact_range_cf_opt(&rocks_view::state_of(db)?, ALL, ALL, &options);
    for file in old {
        let path = db.path().join(file.name.trim_start_matches('/'));
        let problem = "a file of the state remains: its compaction failed, or a long read uses it";
        wait_until(problem, || Ok(!is_there(&path)?))?;
    }

    // The MANIFEST has the first and last key of every file that ever existed, and a key may contain a user's
    // name. RocksDB starts a new one only when it is full, so a long key fills it. The last step removes that
    // key from the new one.
    let current = || {
        let name = fs::read(db.path().join("CURRENT"));
        name.map_err(|error| fault("the name of the MANIFEST cannot be read", &error))
    };
    let before = current()?;
    db.delete(vec![0; MANIFEST_BYTES_MAX])
        .and_then(|()| db.flush())
        .map_err(failed)?;
    db.compact_range_opt(ALL, ALL, &options);
    db.set_owner(owner)?;
    wait_until("RocksDB did not replace its MANIFEST", || {
        Ok(current()? != before)
    })
}

/// A compaction keeps the values that a RocksDB snapshot can read.
pub(super) fn wait_for_old_readers(db: &Database) -> Result<(), Fault> {
    let failed = |error: rocksdb::Error| db.fault("the state cannot be compacted", &error);
    let sequence = db.latest_sequence_number();
    wait_until("a long read still uses deleted data", || {
        let number = |name: &str| db.property_int_value(name).map_err(failed);
        Ok(number(properties::NUM_SNAPSHOTS.as_str())? == Some(0)
            || number("rocksdb.oldest-snapshot-sequence")? >= Some(sequence))
    })
}

/// An ingested file can enter the last level with its tombstones, so that level is rewritten too.
pub(super) fn compact_options() -> CompactOptions {
    let mut options = CompactOptions::default();
    options.set_exclusive_manual_compaction(false);
    options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
    options
}

fn wait_until(problem: &str, is_done: impl Fn() -> Result<bool, Fault>) -> Result<(), Fault> {
    let begun = Instant::now();
    while !is_done()? {
        if begun.elapsed() >= READERS_TIMEOUT {
            return Err(Fault(problem.to_owned()));
        }
        thread::sleep(POLL_EVERY);
    }
    Ok(())
}
