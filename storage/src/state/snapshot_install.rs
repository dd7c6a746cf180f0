//! Atomically replaces the whole state with a snapshot.
//!
//! A crash before ingestion leaves the old state, and a crash after it leaves the new one. During installation,
//! the file `durable` accepts both.
use std::fs::{self, File};

use bytes::Bytes;
use model::error::Fault;

use super::common::fault;
use super::durable_file::CommitRecord;
use super::engine::StateEngine;
use super::flush;
use super::gap_cache::GapCache;
use super::snapshot_build::checksum_of;
use super::snapshot_format::file_name;
use super::snapshot_store::StoredSnapshot;

const PURPOSE: &str = "install";

pub(super) fn install(engine: &StateEngine, id: &str) -> Result<(), Fault> {
    let snapshot = engine.snapshots.find(id)?;
    if !snapshot.take_checked() {
        verify(engine, &snapshot)?;
    }
    let mut durable = engine.durable.lock();
    let mut committed = engine.committed.lock();
    let was_empty = committed.marker.is_empty();
    let record = CommitRecord {
        lineage: snapshot.manifest.lineage,
        commits: 0,
        marker: Bytes::copy_from_slice(&snapshot.manifest.marker),
    };
    let failed = |error| fault("the durable commit cannot be recorded", &error);
    durable.allow(record.commit_count()).map_err(failed)?;
    // From now on only views of the new state can use the cache.
    engine.cache.clear(engine.flusher.tree.version() + 1);
    *engine.gaps.write() = GapCache::starting_at(engine.flusher.tree.version() + 1);
    engine
        .flusher
        .replace(record.clone(), || ingest(engine, &snapshot))?;
    // This must come first. Otherwise the next write would store the old record in the new state.
    *committed = record.clone();
    engine.forget_view();
    drop(committed);
    durable.set(record.commit_count()).map_err(failed)?;
    drop(durable);
    // On an empty state nothing was replaced, so there is nothing to compact.
    if !was_empty {
        engine.compact_later();
    }
    Ok(())
}

/// Checks the files again after they were on the disk for a while. A corrupt snapshot is dropped.
fn verify(engine: &StateEngine, snapshot: &StoredSnapshot) -> Result<(), Fault> {
    let dir = &snapshot.path;
    for (number, expected) in snapshot.manifest.files.iter().enumerate() {
        let found = File::open(dir.join(file_name(number)))
            .and_then(checksum_of)
            .map_err(|error| fault("the snapshot cannot be read", &error))?;
        if found != *expected {
            let what = format!("file {number} of snapshot {} is corrupt", snapshot.info.id);
            engine.snapshots.remove(&snapshot.info.id);
            return Err(Fault(what));
        }
    }
    Ok(())
}

/// Lets RocksDB take over hard links to the files. The snapshot keeps its own names, since it may still
/// be sent.
fn ingest(engine: &StateEngine, snapshot: &StoredSnapshot) -> Result<(), Fault> {
    let links = engine.snapshots.create_temporary(PURPOSE)?;
    let dir = &snapshot.path;
    let mut paths = Vec::new();
    for number in 0..snapshot.manifest.files.len() {
        let name = file_name(number);
        let path = links.join(&name);
        fs::hard_link(dir.join(&name), &path)
            .map_err(|error| fault("the snapshot cannot be linked", &error))?;
        paths.push(path);
    }
    flush::take_files(&engine.db, paths)?;
    flush::remove(&links);
    Ok(())
}

#[cfg(test)]
mod tests {
    use model::engine::overlay::Changes;

    use super::*;
    use crate::directory_owner::DirectoryOwner;
    use crate::state::StateStore as _;
    use crate::state::options::Options;
    use crate::state::rocks::RocksState;

    #[test]
    fn only_what_is_replaced_is_compacted() {
        let dir = tempfile::tempdir().unwrap();
        let owner = DirectoryOwner {
            cluster_id: "test".to_owned(),
            node: 1,
            incarnation: [1; 16],
        };
        let make = |name: &str| {
            RocksState::create(&dir.path().join(name), &owner, Options::default()).unwrap()
        };
        let source = make("source");
        let newcomer = make("newcomer");
        let changes = Changes::from([(vec![1], Some(vec![2]))]);
        source.commit(changes, Bytes::from_static(b"one")).unwrap();
        let built = source.build_snapshot().unwrap();
        let mut sink = newcomer.receive_snapshot().unwrap();
        for chunk in source.snapshot_chunks(&built.id).unwrap() {
            sink.write(&chunk.unwrap()).unwrap();
        }
        sink.finish().unwrap();
        newcomer.install_snapshot(&built.id).unwrap();
        assert_eq!(newcomer.compactions(), 0);
        newcomer.install_snapshot(&built.id).unwrap();
        assert_eq!(newcomer.compactions(), 1);
    }
}
