//! The checks of `--upgrade-from` and `--backup`.
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use checkers::verdict::Verdict;
use harness::process::run_within;
use harness::wait::{self, TIMEOUT};

use super::{LAST_READS_MAX, converge};
use crate::target::Target;
use crate::workload::Load;
use crate::world::{World, admin, text};

/// In the bucket, so that its faults affect backups too.
const LOCATION: &str = "s3://yin/backups";
/// The time limit for archiving the rest of the log, and again for the restore.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(180);

/// Checks that every node has reached the feature level of the new binary.
pub(super) async fn check_upgrade(world: &World) -> Result<Verdict> {
    if let Some(node) = world.nodes().iter().find(|it| it.is_old()) {
        let reason = format!(
            "other faults prevented the upgrade of {}: raise --seconds",
            node.name
        );
        return Ok(Verdict::Unknown { reason });
    }
    let version = admin::version(&world.options.yin).await?;
    let is_current = |it: admin::Status| version.contains(&format!("feature level {})", it.level));
    let raised = wait::within(TIMEOUT, || async {
        let mut statuses = world.statuses().await.into_iter();
        statuses
            .all(|(_, it)| it.is_some_and(is_current))
            .then_some(())
    });
    raised
        .await
        .with_context(|| format!("not all nodes reached the level of {version}"))?;
    Ok(Verdict::Valid)
}

/// Makes the first backup, and has the log archived as often as possible.
pub(super) async fn start_backups(world: &World) -> Result<()> {
    world
        .administer(&["config", "set", "backup.log_every_s", "10"])
        .await?;
    world
        .administer(&["config", "set", "backup.to", LOCATION])
        .await
}

/// Restores the backup as a new cluster, and adds final reads from it to the histories. Their checkers then find any
/// acknowledged write that the backup lacks.
pub(super) async fn check_restore(world: &World, load: &Load) -> Result<Verdict> {
    let statuses = || async { world.statuses().await.into_iter().filter_map(|(_, it)| it) };
    let index = statuses().await.map(|it| it.applied_index).max();
    let index = index.context("no node responds")?;
    let archived = wait::within(BACKUP_TIMEOUT, || async {
        statuses()
            .await
            .filter_map(|it| it.restorable)
            .find(|it| it.index >= index)
    });
    archived
        .await
        .with_context(|| format!("log entry {index} was not archived"))?;
    let node = world.add_node().await?;
    let mut restore = harness::cluster::command(&world.options.yin);
    restore.args(["restore", "--from", LOCATION, "--data", text(&node.data)]);
    restore.args([
        "--s3-endpoint",
        &format!("http://{}", world.s3.address),
        "--s3-path-style",
    ]);
    run_within(BACKUP_TIMEOUT, restore).await?;
    node.make_standalone();
    node.start(world)?;
    node.ready(TIMEOUT).await?;
    let target = Target::new(vec![("restored".into(), node.url())])?;
    let is_read = load.read_restored(&target, LAST_READS_MAX).await;
    ensure!(is_read, "the restored cluster did not respond to all reads");
    Ok(converge::recount(&node)
        .await
        .and(converge::blobs(&node).await))
}
