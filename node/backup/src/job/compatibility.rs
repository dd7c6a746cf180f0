//! Reports backups that are too old for this release, so that `yin status` warns before one is needed.
use anyhow::Result;
use model::cluster::backup::{self, BackupEvent, BackupFailure, BackupTask};
use model::engine::level;
use tokio::time::sleep;
use yin_data::backup_location::BackupLocation;

use super::{BackupJob, Backups, READ_EVERY, TICK, local_view};
use crate::catalog::{BACKUPS, BackupName};
use crate::manifest::BackupManifest;
use crate::source::BackupSource;

impl Backups {
    /// Checks the location after the start and after each backup of this node, and hourly while it has old backups.
    pub(super) async fn report_old_backups(&self, job: &BackupJob) {
        // Older nodes cannot decode the report, and can still restore those backups.
        while !job
            .source
            .replica
            .level()
            .is_ok_and(|it| it >= level::V0_13)
        {
            sleep(TICK).await;
        }
        let mut retry = TICK;
        loop {
            let pause = match check(&job.source).await {
                Ok(has_old) => has_old.then_some(READ_EVERY),
                Err(error) => {
                    tracing::debug!(%error, "checking whether backups are too old");
                    retry = READ_EVERY.min(2 * retry);
                    Some(retry)
                }
            };
            tokio::select! {
                () = self.shared.made.notified() => {}
                () = sleep(pause.unwrap_or_default()), if pause.is_some() => {}
            }
        }
    }
}

/// Records and returns whether `backup.to`, or else the location of the latest backup, has backups that are too old.
async fn check(source: &BackupSource) -> Result<bool> {
    let view = local_view(&source.replica).await?;
    let Some(location) = backup::location(&view)? else {
        return Ok(false);
    };
    let task = BackupTask::Compatibility;
    let known = backup::status(&view)?.failures.remove(&task);
    drop(view);
    let parsed = BackupLocation::from_argument(&location)?;
    let root = source.access.open(&parsed)?;
    let store = root.folder(&source.cluster_id);
    let mut names: Vec<_> = store.parse_names(BACKUPS, BackupName::parse).await?;
    names.sort_by_key(BackupName::order);
    let mut reason = None;
    let mut unreadable = None;
    for name in &names {
        let manifest = match BackupManifest::read(&store, name).await {
            Ok(manifest) => manifest,
            Err(error) => {
                unreadable = Some(error);
                continue;
            }
        };
        let Some(release) = level::upgraded_by(manifest.level) else {
            break;
        };
        reason = Some(format!(
            "backups in {location} are too old for this release, up to {name}: restoring them needs yin {release}. \
             Keep that release until they expire, or replace them with `yin backup --keep N`"
        ));
    }
    let has_old = reason.is_some();
    if !has_old && let Some(error) = unreadable {
        return Err(error);
    }
    let status = source.replica.status();
    let members: Vec<_> = status.voters.into_iter().chain(status.learners).collect();
    // Each node may have its own directory of that name.
    let is_elsewhere = matches!(parsed, BackupLocation::Directory(_))
        && known.as_ref().is_some_and(|it| {
            it.node != source.me && it.location == location && members.contains(&it.node)
        });
    if !is_elsewhere && reason != known.map(|it| it.reason) {
        let failure = reason.map(|reason| BackupFailure {
            location,
            node: source.me,
            reason,
        });
        source
            .report(vec![BackupEvent::Outcome { task, failure }])
            .await?;
    }
    Ok(has_old)
}
