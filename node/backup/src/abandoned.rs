//! Finds the segments of a history that a quorum recovery has abandoned, among those whose names have no timeline.
use std::slice;

use anyhow::Result;

use crate::archive::Segment;
use crate::catalog::{BackupName, UNNAMED};
use crate::manifest::BackupManifest;
use crate::store::BackupStore;

/// Returns the `segments` that go beyond the `latest` backup, although they were written before it.
///
/// An abandoned history that is longer than the backup has a segment across its index, so usually only that is read.
pub(crate) async fn segments(
    store: &BackupStore,
    latest: &BackupName,
    segments: &[Segment],
) -> Result<Vec<Segment>> {
    let is_beyond = |it: &&Segment| it.timeline == UNNAMED && it.last > latest.index;
    let beyond = Vec::from_iter(segments.iter().filter(is_beyond));
    for across in beyond.iter().filter(|it| it.first <= latest.index) {
        let written_ms = BackupManifest::read(store, latest).await?.written_ms;
        if !older(store, slice::from_ref(across), written_ms)
            .await?
            .is_empty()
        {
            return older(store, &beyond, written_ms).await;
        }
    }
    Ok(Vec::new())
}

/// Returns the `segments` whose commands are all from before `written_ms`.
async fn older(
    store: &BackupStore,
    segments: &[&Segment],
    written_ms: u64,
) -> Result<Vec<Segment>> {
    let mut found = Vec::new();
    for &segment in segments {
        let latest = segment.latest_stamp(store).await?;
        found.extend(
            latest
                .filter(|it| it.0 < written_ms)
                .map(|_| segment.clone()),
        );
    }
    Ok(found)
}
