//! Remembers what this node has written to a backup location, until the cluster's state records it.
//!
//! [`ownership`](crate::ownership) recognizes an unrecorded segment or backup by comparing it with the log. That
//! fails once the log is purged, for example during a long outage of the location. So a node notes the file in its data
//! directory before it writes it, and later records it through the log, which needs no access to the location.
use std::collections::BTreeMap;

use anyhow::Result;
use bytes::Bytes;
use model::cluster::backup::{self, BackupEvent};
use storage::state::SharedView;
use yin_data::directory::DataDirectory;

use crate::archive::Segment;
use crate::source::BackupSource;
use crate::store::BackupStore;

const FILE: &str = "unrecorded.json";

/// Maps the digest of a segment's last entry to that entry's index, and the id of a backup to `None`.
type Notes = BTreeMap<u64, Option<u64>>;

/// Notes a backup whose id could not be committed.
pub(crate) fn note_backup(source: &BackupSource, id: u64) {
    change(&source.directory, |notes| {
        notes.insert(id, None);
    });
}

/// Notes a segment that no reported restore point covers.
pub(crate) fn note_segment(source: &BackupSource, segment: &Segment) {
    change(&source.directory, |notes| {
        notes.insert(segment.digests.1, Some(segment.last));
    });
}

/// Notes a segment, and writes it.
///
/// # Errors
/// When the store fails. The note remains unless the segment is known to be missing, so that a location that rejects
/// every write does not fill the state with records.
pub(crate) async fn write_segment(
    source: &BackupSource,
    store: &BackupStore,
    segment: &Segment,
    bytes: Bytes,
) -> Result<()> {
    note_segment(source, segment);
    let path = segment.path();
    let written = store.write_whole(&path, bytes).await;
    if written.is_err() && matches!(store.open_file(&path).await, Ok(None)) {
        change(&source.directory, |notes| {
            notes.remove(&segment.digests.1);
        });
    }
    written
}

/// Returns whether the state or this node's notes have the id of a backup, or the digest of a segment's last entry.
pub(crate) fn is_own(source: &BackupSource, view: &SharedView, id: u64) -> Result<bool> {
    Ok(backup::is_own(view, id)? || load(&source.directory).contains_key(&id))
}

/// Records the noted files that the state does not cover yet, and deletes the notes. Normally a reported restore
/// point covers them all, and nothing is written to the log.
///
/// # Errors
/// When the state cannot be read, or there is no quorum. The notes then remain.
pub async fn record(source: &BackupSource) -> Result<()> {
    let noted = load(&source.directory);
    if noted.is_empty() {
        return Ok(());
    }
    let restorable = backup::status(&source.read_local().await?.view)?.restorable;
    let archived = restorable.map_or(0, |point| point.index);
    let events: Vec<_> = noted
        .iter()
        .filter(|(_, last)| last.is_none_or(|last| last > archived))
        .map(|(id, _)| BackupEvent::Started { id: *id })
        .collect();
    if !events.is_empty() {
        source.report(events).await?;
    }
    change(&source.directory, |notes| {
        notes.retain(|id, _| !noted.contains_key(id));
    });
    Ok(())
}

/// Returns the notes. Backups must continue on a faulty disk, so a file that cannot be read counts as empty.
fn load(directory: &DataDirectory) -> Notes {
    directory.load(FILE).map_or_else(
        |error| {
            tracing::debug!(error = format!("{error:#}"), "ignoring {FILE}");
            Notes::new()
        },
        Option::unwrap_or_default,
    )
}

/// Changes the notes. Backups must continue on a full disk, so a failure is only logged.
fn change(directory: &DataDirectory, change: impl FnOnce(&mut Notes)) {
    let _changing = directory.lock_changes();
    let mut notes = load(directory);
    change(&mut notes);
    let saved = match notes.is_empty() {
        true => directory.remove(FILE),
        false => directory.save(FILE, &notes),
    };
    if let Err(error) = saved {
        tracing::warn!(
            error = format!("{error:#}"),
            "the notes about the latest writes to the backup location were not saved"
        );
    }
}
