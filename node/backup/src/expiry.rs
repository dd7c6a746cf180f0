//! Deletes the backups that are too old for the erasure deadline. The latest backup always stays.
use std::collections::BTreeSet;

use anyhow::{Context as _, Result, bail, ensure};
use model::cluster::timeline;
use model::privacy::erasure::{Place, ReportErasure, Schedule};
use model::time::{self, Timestamp};
use yin_data::backup_location::{BackupLocation, is_cluster_id};

use crate::catalog::{Catalog, LOG};
use crate::manifest::BackupManifest;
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
    // The report includes the age of related clusters' backups, so that they are checked again before the deadline.
    let relatives_ms = check_relatives(source, location, 7 * schedule.step_ms()).await?;
    let retained = &times[expired..];
    let oldest = retained[0].unwrap_or(schedule.progress.since);
    let oldest = oldest.min(Timestamp(schedule.now.0.saturating_sub(relatives_ms)));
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

/// Checks that no related cluster has a backup in `location` that is `age_max_ms` old or older, complete or not.
/// Returns the age of the oldest one in milliseconds; 0 if there is none.
///
/// A restored cluster inherits `backup.to`, and uses a new folder there. So the folders of this cluster's ancestors,
/// and of all other clusters that were restored from it or from them, have copies of its data.
///
/// # Errors
/// When there is such a backup, which only an operator may delete. Also when the location fails.
pub async fn check_relatives(
    source: &BackupSource,
    location: &BackupLocation,
    age_max_ms: u64,
) -> Result<u64> {
    let view = source.read_local().await?.view;
    let now = time::log_time(&view)?;
    let ancestors = timeline::current(&view)?.ancestors;
    drop(view);
    let mut lineage: BTreeSet<_> = ancestors.into_iter().map(|it| it.cluster_id).collect();
    lineage.remove("");
    lineage.insert(source.cluster_id.clone());

    let root = source.access.open(location)?;
    let mut others = root.names().await?;
    others.retain(|it| is_cluster_id(it) && *it != source.cluster_id);
    let mut oldest_ms = 0;
    for cluster in others {
        let store = root.folder(&cluster);
        let is_ancestor = lineage.contains(&cluster);
        let catalog = match Catalog::load(&store).await {
            // A site of another user may share the directory.
            Err(error) if !is_ancestor && store.directory().is_some() => {
                tracing::debug!(%error, cluster, "ignoring a folder in the backup location");
                continue;
            }
            catalog => catalog?,
        };
        let its_ancestors = catalog.ancestors(&store).await;
        if !is_ancestor && !its_ancestors.iter().any(|it| lineage.contains(it)) {
            continue;
        }
        for name in catalog.backups.iter().chain(&catalog.begun) {
            let age_ms = now.0.saturating_sub(name.written_s * 1_000);
            ensure!(
                age_ms < age_max_ms || !is_ancestor,
                "the cluster from which this one was restored has left old backups: delete the folder {cluster}"
            );
            ensure!(
                age_ms < age_max_ms,
                "a restored copy of this site has left old backups: if it was a test, delete the folder {cluster}. \
                 Otherwise give that cluster its own backup.to first"
            );
            oldest_ms = oldest_ms.max(age_ms);
        }
    }
    Ok(oldest_ms)
}
