//! Notices that a running node is an older copy, if it did not see its backup location's history at its start.
use std::time::Duration;

use anyhow::{Result, ensure};
use jobs::{Job, Spec};
use model::cluster::{backup, timeline};
use storage::state::SharedView;
use tokio_util::sync::CancellationToken;
use yin_data::backup_location::BackupLocation;

use super::later::{self, Finding, LaterHistory, OwnHistory};
use super::{UNCOMPARED, Uncompared};
use crate::ownership::verified_index;
use crate::source::BackupSource;

/// Returns the job that cancels `restart` once the node must be rolled back.
pub fn job(source: BackupSource, restart: CancellationToken) -> Box<dyn Job> {
    // The location is compared once. A later write there comes from a cluster that is running.
    let is_compared = CancellationToken::new();
    let has_archived = CancellationToken::new();
    let spec = Spec::every_node("detect-older-copy").every(Duration::from_secs(2));
    spec.run(move || {
        let source = source.clone();
        let restart = restart.clone();
        let is_compared = is_compared.clone();
        let has_archived = has_archived.clone();
        async move {
            if is_compared.is_cancelled() || !is_alone(&source) {
                return Ok(());
            }
            let view = source.read_local().await?.view;
            let Some(location) = backup::location(&view)? else {
                return Ok(());
            };
            let location = BackupLocation::from_argument(&location)?;
            if !later::was_kept_out(&view)? {
                if !has_archived.is_cancelled() && settle(&source, &view, location).await? {
                    has_archived.cancel();
                }
                return Ok(());
            }
            let missed = find_missed(&source, location).await?;
            if let Some(later) = missed {
                later.note(&source.directory)?;
                tracing::warn!("the backup location shows that this node runs on an older copy of its data: restarting");
                restart.cancel();
            }
            is_compared.cancel();
            Ok(())
        }
    })
}

/// Checks that a claim of `location` would not abandon deletions and restrictions that this node must repeat.
///
/// # Errors
/// If it would, or the location fails. The message says what to do.
pub async fn check_claim(source: &BackupSource, location: &BackupLocation) -> Result<()> {
    ensure!(
        !is_alone(source) || find_missed(source, location.clone()).await?.is_none(),
        "this node runs on an older copy of its data, and has not repeated the later deletions, restrictions and \
         revocations: stop it, run `yin rollback --from {location}`, start it, and repeat this command"
    );
    Ok(())
}

/// Returns the last log index that this node had when it began to serve without seeing its backups. A location that has
/// lost them may be a missing mount, so its claim must not supersede what returns with a later end.
pub(crate) fn unchecked_end(source: &BackupSource) -> Result<Option<u64>> {
    let start = source.directory.load::<Uncompared>(UNCOMPARED)?;
    Ok(start
        .and_then(|it| it.first_index)
        .filter(|_| is_alone(source)))
}

/// Forgets the start without a comparison, once the node has continued the history in `location`. Returns false until it
/// has written there.
async fn settle(
    source: &BackupSource,
    view: &SharedView,
    location: BackupLocation,
) -> Result<bool> {
    let Some(start) = source.directory.load::<Uncompared>(UNCOMPARED)? else {
        return Ok(true);
    };
    if verified_index(view, &location)? <= start.index {
        return Ok(false);
    }
    if !later::is_claim_unchecked(&timeline::current(view)?)
        && matches!(find(source, location).await?.0, Finding::Current)
    {
        source.directory.remove(UNCOMPARED)?;
    }
    Ok(true)
}

/// Returns the later history in `location`, if the node would have repeated it had it seen it at its start.
async fn find_missed(
    source: &BackupSource,
    location: BackupLocation,
) -> Result<Option<LaterHistory>> {
    match find(source, location).await? {
        (Finding::Later(later), view) if later.was_missed(&view, &source.directory)? => {
            Ok(Some(later))
        }
        _ => Ok(None),
    }
}

/// Compares `location` with the current state, which it also returns.
async fn find(source: &BackupSource, location: BackupLocation) -> Result<(Finding, SharedView)> {
    let reading = source.read_local().await?;
    let own = OwnHistory {
        cluster_id: &source.cluster_id,
        view: &reading.view,
        log: &source.stores.log,
        applied: reading.position.index,
    };
    Ok((own.find_in(location, &source.access).await?, reading.view))
}

fn is_alone(source: &BackupSource) -> bool {
    source.replica.status().addresses.len() == 1
}
