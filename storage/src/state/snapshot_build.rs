//! Builds a snapshot: sorted files that replace the whole state when RocksDB ingests them.
//!
//! Each file first deletes the range of keys that it covers, and the ranges cover all keys. So one
//! atomic ingestion of all files removes all older data.
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use model::error::Fault;
use rocksdb::{IteratorMode, SstFileWriter, properties};
use sha2::{Digest as _, Sha256};

use super::common::{fault, snapshot_cancelled};
use super::durable_file::{CommitRecord, Lineage};
use super::engine::StateEngine;
use super::rocks_view::{self, RocksView};
use super::snapshot_format::{FileChecksum, Manifest, file_name};
use super::{SnapshotInfo, key, options};

const READAHEAD_BYTES: usize = 2 << 20;
const COPY_BYTES: usize = 1 << 20;

/// After this many pairs (a fraction of a millisecond) the build calls `is_wanted`.
const REQUEST_EVERY: usize = 256;

/// Writes the contents of `view` as a new snapshot. Stops when `is_wanted` returns false.
pub(super) fn build(
    engine: &StateEngine,
    view: &RocksView,
    is_wanted: &dyn Fn() -> bool,
) -> Result<SnapshotInfo, Fault> {
    let unfinished = engine.snapshots.begin()?;
    let record = view.record()?;
    let first = CommitRecord {
        lineage: lineage_after(&engine.owner.incarnation, &record),
        commits: 0,
        marker: record.marker,
    };
    let files = write_files(engine, view, &first, unfinished.path(), is_wanted)?;
    let manifest = Manifest::new(first.lineage, &first.marker, files);
    unfinished.finish(manifest, false)
}

/// Returns the name of the history after this snapshot, in which commits count from 0 on every node.
/// Only equal contents have equal names.
fn lineage_after(incarnation: &[u8; 16], record: &CommitRecord) -> Lineage {
    let mut hash = Sha256::new();
    hash.update(incarnation);
    hash.update(record.encode());
    let hash: [u8; 32] = hash.finalize().into();
    *hash.first_chunk().expect("a hash is longer")
}

fn write_files(
    engine: &StateEngine,
    view: &RocksView,
    first: &CommitRecord,
    dir: &Path,
    is_wanted: &dyn Fn() -> bool,
) -> Result<Vec<FileChecksum>, Fault> {
    let options = options::of_snapshot_files()?;
    let bytes_aim = file_bytes_aim(engine)?;
    let mut files = Vec::new();
    let mut begin = key::RECORD.to_vec();
    let mut writer = begin_file(&options, dir, files.len())?;
    put(&mut writer, key::RECORD, &first.encode())?;
    for (number, pair) in all_pairs(view).enumerate() {
        if number % REQUEST_EVERY == 0 && !is_wanted() {
            return Err(snapshot_cancelled());
        }
        let (key, value) = pair.map_err(|error| view.fault("the state cannot be read", &error))?;
        if writer.file_size() >= bytes_aim {
            end_file(writer, &begin, &key)?;
            files.push(sync_file(&dir.join(file_name(files.len())))?);
            begin = key.to_vec();
            writer = begin_file(&options, dir, files.len())?;
        }
        put(&mut writer, &key, &value)?;
    }
    end_file(writer, &begin, key::END)?;
    files.push(sync_file(&dir.join(file_name(files.len())))?);
    Ok(files)
}

/// Even a large state gets few files: see [`options::SNAPSHOT_FILES`].
fn file_bytes_aim(engine: &StateEngine) -> Result<u64, Fault> {
    let state = rocks_view::state_of(&engine.db)?;
    let live = engine
        .db
        .property_int_value_cf(&state, properties::ESTIMATE_LIVE_DATA_SIZE)
        .map_err(|error| fault("the size of the state cannot be determined", &error))?
        .unwrap_or(0);
    let share = live / options::SNAPSHOT_FILES;
    Ok(share.max(engine.options.snapshot_file_bytes))
}

fn all_pairs(view: &RocksView) -> rocksdb::DBIteratorWithThreadMode<'_, rocksdb::DB> {
    let mut options = view.options();
    options.set_total_order_seek(true);
    options.set_iterate_upper_bound(key::END);
    options.fill_cache(false);
    options.set_readahead_size(READAHEAD_BYTES);
    let mode = IteratorMode::From(key::FIRST, rocksdb::Direction::Forward);
    let state = &view.borrow_dependent().state;
    view.borrow_owner().iterator_cf_opt(state, options, mode)
}

fn begin_file<'a>(
    options: &'a rocksdb::Options,
    dir: &Path,
    number: usize,
) -> Result<SstFileWriter<'a>, Fault> {
    let writer = SstFileWriter::create(options);
    writer
        .open(dir.join(file_name(number)))
        .map_err(|error| fault("the snapshot cannot be written", &error))?;
    Ok(writer)
}

fn put(writer: &mut SstFileWriter<'_>, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    writer
        .put(key, value)
        .map_err(|error| fault("the snapshot cannot be written", &error))
}

fn end_file(mut writer: SstFileWriter<'_>, begin: &[u8], end: &[u8]) -> Result<(), Fault> {
    writer
        .delete_range(begin, end)
        .and_then(|()| writer.finish())
        .map_err(|error| fault("the snapshot cannot be written", &error))
}

fn sync_file(path: &Path) -> Result<FileChecksum, Fault> {
    let synced = || {
        let file = File::open(path)?;
        file.sync_all()?;
        checksum_of(file)
    };
    synced().map_err(|error: io::Error| fault("the snapshot cannot be synced", &error))
}

/// Returns size and checksum of a file.
pub(super) fn checksum_of(mut file: File) -> io::Result<FileChecksum> {
    let mut buffer = vec![0; COPY_BYTES];
    let mut checksum = FileChecksum::default();
    loop {
        let bytes = file.read(&mut buffer)?;
        if bytes == 0 {
            return Ok(checksum);
        }
        checksum.bytes += bytes as u64;
        checksum.crc32c = crc32c::crc32c_append(checksum.crc32c, &buffer[..bytes]);
    }
}
