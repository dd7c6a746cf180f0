//! The warnings about the erasure deadline. They derive from the replicated state, so all nodes report the same.
use std::time::Duration;

use anyhow::Result;
use jobs::{Job, Spec};
use model::cluster::backup::{self, BackupTask};
use model::engine::view::View;
use model::error::Fault;
use model::privacy::erasure::{Place, Schedule};
use model::privacy::purge;
use model::video::replaced;
use model::{cluster, time};
use raft::interface::Consistency;
use raft::replica::Replica;

use crate::settings::ClusterSettings;

const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns what prevents the deadline. A warning begins an eighth of the deadline before it is missed.
pub(crate) async fn warnings(replica: &Replica, settings: &ClusterSettings) -> Result<Vec<String>> {
    let view = replica.read(Consistency::Local, READ_TIMEOUT).await?.view;
    let location = settings.used().backup.location();
    let location = location.map_err(anyhow::Error::msg)?;
    let obstacles = obstacles(&view, location.map(|it| it.to_string()).as_deref())?;
    let warning = |reason| format!("deleted data may outlast erasure.deadline_s, because {reason}");
    Ok(obstacles.into_iter().map(warning).collect())
}

/// Returns the job that updates the metric.
pub(crate) fn metrics_job(replica: Replica, settings: ClusterSettings) -> Box<dyn Job> {
    let spec = Spec::every_node("erasure-metrics").every(Duration::from_secs(10));
    spec.run(move || {
        let replica = replica.clone();
        let settings = settings.clone();
        async move {
            let count = warnings(&replica, &settings).await?.len();
            metrics::gauge!("yin_erasure_warnings").set(count as f64);
            Ok(())
        }
    })
}

fn obstacles(view: &impl View, backup_to: Option<&str>) -> Result<Vec<String>, Fault> {
    let Some(schedule) = Schedule::of(view)? else {
        return Ok(Vec::new());
    };
    let mut obstacles = Vec::new();
    let late_ms = 7 * schedule.step_ms();
    let is_late = |place| Ok::<_, Fault>(schedule.backlog_ms(view, place)? >= late_ms);
    let now = time::log_time(view)?;
    let age_ms = |time: time::Timestamp| now.0.saturating_sub(time.0).min(schedule.age_ms(None));
    for (id, node) in cluster::nodes(view)? {
        if !node.is_retired && is_late(Place::Node(id))? {
            obstacles.push(format!(
                "node {id} has not rewritten its files. If it is down, start it, or retire it and wipe its disk. \
                 Otherwise check that the log is being archived, and run `yin jobs` there"
            ));
        }
    }
    let late_location =
        backup_to.filter(|_| schedule.age_ms(schedule.reported(Place::Backups)) >= late_ms);
    if let Some(location) = late_location {
        let failure = backup::status(view)?.failures.remove(&BackupTask::Prune);
        let advice = "the latest backup is never deleted, so check that new backups succeed";
        let reason = failure.map_or_else(|| advice.to_owned(), |it| it.reason);
        obstacles.push(format!("old backups remain in {location}: {reason}"));
    }
    let archiver = backup::status(view)?.restorable.map(|it| it.node);
    for ((location, node), oldest) in replaced::holds(view)?.0 {
        // yin deletes those itself. Their dates include outages, which do not count toward the deadline.
        let is_current = backup_to == Some(&location) && (node.is_none() || node == archiver);
        if age_ms(oldest) < late_ms || is_current || late_location == Some(&location) {
            continue;
        }
        obstacles.push(match node.filter(|_| backup_to == Some(&location)) {
            Some(node) => format!(
                "node {node} has made backups in {location}, which prevent the removal of deleted files. If that \
                 directory is not shared with the present archiver, delete them on node {node}. In any case, run \
                 `yin backup forget --to {location}`"
            ),
            None => format!(
                "old backups in {location} may contain it, and prevent the removal of deleted files: delete those \
                 backups, then run `yin backup forget --to {location}`"
            ),
        });
    }
    if is_late(Place::Bucket)? {
        obstacles.push(
            "deleted files are still stored: `yin jobs` on the leader shows whether backups keep them or \
             sweep-blobs fails. After a restore, files under the old cluster's id must be deleted manually"
                .to_owned(),
        );
    }
    // What a purge removes stays in backups for three quarters of the deadline.
    let waiting = purge::oldest(view)?.filter(|queued| age_ms(*queued) >= schedule.step_ms());
    obstacles.extend(waiting.map(|_| {
        "a deleted account or video is not purged yet: `yin jobs` shows whether it is under legal hold".to_owned()
    }));
    Ok(obstacles)
}
