//! Deletes the backups that are too old for the erasure deadline. The latest backup always stays.
use anyhow::{Context as _, Result, bail, ensure};
use model::privacy::erasure::{Place, ReportErasure, Schedule};
use model::time::{self, Timestamp};
use yin_data::backup_location::BackupLocation;

use crate::catalog::{Catalog, LOG};
use crate::manifest::BackupManifest;
use crate::ownership::OwnedLocation;
use crate::retention::Retention;
use crate::source::BackupSource;
use crate::throttle::Throttle;
use crate::{ownership, retention};

/// What [`run`] achieved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expiry {
    Done,
    /// Nothing was deleted, because the latest backup is expired or corrupt itself.
    NeedsBackup,
}

/// Deletes the expired backups in `location`, oldest first, after reading the state in the latest one.
///
/// # Errors
/// When the location fails or forbids deletion, or there is no quorum.
pub(crate) async fn run(
    source: &BackupSource,
    location: &BackupLocation,
    schedule: &Schedule,
    throttle: &Throttle,
) -> Result<Expiry> {
    let owned = ownership::acquire(source, location).await?;
    let store = &owned.store;
    let backups = &owned.catalog.backups;
    let Some(latest) = backups.last().filter(|it| it.timeline == owned.timeline.id) else {
        return Ok(Expiry::NeedsBackup);
    };
    let mut times = Vec::new();
    for name in backups {
        times.push(BackupManifest::read(store, name).await?.clean_before);
    }
    let expired = times.iter().take_while(|it| schedule.is_expired(**it));
    let expired = expired.count();
    if expired == backups.len() {
        return Ok(Expiry::NeedsBackup);
    }
    if expired > 0 {
        // Copies of videos are not read again; `prune` keeps all that a retained backup lists.
        for file in BackupManifest::read(store, latest).await?.files {
            if let Err(error) = store.check(&file, throttle).await {
                let error = format!("{error:#}");
                tracing::warn!(error, "the latest backup is unusable, so older ones stay");
                return Ok(Expiry::NeedsBackup);
            }
        }
    }

    let archive = source.video_archive.lock().await;
    retention::prune(&owned, Retention::Without(expired)).await?;
    drop(archive);
    let left = Catalog::load(store).await?;
    retention::hold_blobs(source, location, &left, false).await?;
    if let Some(name) = left.begun.first() {
        bail!(
            "the incomplete backup {name} may need any file: if it is not running, delete begun/{name}"
        );
    }
    check_ancestors(source, location, &owned, schedule).await?;
    let retained = &times[expired..];
    let oldest = retained[0].unwrap_or(schedule.progress.since);
    let report = ReportErasure {
        place: Place::Backups,
        clean_before: retained
            .iter()
            .flatten()
            .copied()
            .fold(oldest, Timestamp::min),
    };
    source.write(report.into()).await?;
    Ok(Expiry::Done)
}

/// Removes log segments whose writer was killed. No round of archiving may be running.
pub(crate) async fn remove_unfinished(
    source: &BackupSource,
    location: &BackupLocation,
) -> Result<()> {
    let owned = ownership::acquire(source, location).await?;
    let removed = owned.store.folder(LOG).delete_unfinished().await;
    removed.context("deleting incomplete log segments")
}

/// Fails if a cluster from which this one was restored has left old backups. Only an operator may delete them.
async fn check_ancestors(
    source: &BackupSource,
    location: &BackupLocation,
    owned: &OwnedLocation,
    schedule: &Schedule,
) -> Result<()> {
    let now = time::log_time(&source.read_local().await?.view)?;
    let clusters = owned.timeline.ancestors.iter().map(|it| &it.cluster_id);
    for cluster in clusters.filter(|id| !id.is_empty() && **id != source.cluster_id) {
        let catalog = Catalog::load(&source.access.open(location)?.folder(cluster)).await?;
        let mut times = catalog.backups.iter().map(|name| name.written_s * 1_000);
        ensure!(
            times.all(|ms| now.0.saturating_sub(ms) < 7 * schedule.step_ms()),
            "the cluster from which this one was restored has left old backups: delete the folder {cluster}"
        );
    }
    Ok(())
}
