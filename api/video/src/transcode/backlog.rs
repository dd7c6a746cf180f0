//! Measures the cluster's unfinished media jobs, for `yin jobs`, `yin status` and the metrics.
use std::time::Duration;

use jobs::{Job, Spec};
use metrics::gauge;
use model::error::Fault;
use model::id::UserId;
use model::privacy::visibility::VideoState;
use model::video::import::is_import;
use model::video::job::{self, Task};
use model::video::media::Need;
use model::{time, video};
use raft::interface::Consistency;
use raft::replica::Replica;
use serde::{Deserialize, Serialize};
use storage::state::SharedView;

const TIMEOUT: Duration = Duration::from_secs(10);
/// The metrics count at most this many jobs of each task, because they are updated often.
const MEASURED_MAX: usize = 10_000;

/// The unfinished jobs of one task.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Queue {
    pub task: String,
    pub waiting: u64,
    pub running: u64,
    pub oldest_age_s: u64,
}

/// Returns the job that updates the metrics of the backlog.
pub fn metrics_job(replica: Replica) -> Box<dyn Job> {
    let spec = Spec::every_node("media-metrics").every(Duration::from_secs(10));
    spec.run(move || {
        let replica = replica.clone();
        async move {
            let view = replica.read(Consistency::Local, TIMEOUT).await?.view;
            Ok(tokio::task::spawn_blocking(move || measure(&view)).await??)
        }
    })
}

/// Counts up to `limit` jobs of `task`. Blocks.
pub fn queue(view: &SharedView, task: Task, limit: usize) -> Result<Queue, Fault> {
    let now = time::request_time(view)?;
    let mut queue = Queue {
        task: task.name().to_owned(),
        ..Queue::default()
    };
    for entry in job::list(view, task, UserId(0)).take(limit) {
        let (id, job) = entry?;
        match job.valid_lease(now) {
            Some(_) => queue.running += 1,
            None => queue.waiting += 1,
        }
        let age_s = now.0.saturating_sub(job.queued.0) / 1_000;
        // Imports may wait for hours, which is no reason for an alert.
        if age_s > queue.oldest_age_s && !(task == Task::Transcode && is_import(view, id.video)?) {
            queue.oldest_age_s = age_s;
        }
    }
    Ok(queue)
}

/// Returns whether no node transcodes although a video needs that to play everywhere, or to lose its hidden parts.
/// Videos that lack only smaller renditions do not count. Blocks.
pub fn lacks_transcoder(view: &SharedView) -> Result<bool, Fault> {
    if job::has_transcoder(view, time::request_time(view)?)? {
        return Ok(false);
    }
    for task in [Task::Transcode, Task::Backfill] {
        for entry in job::list(view, task, UserId(0)) {
            let record = video::record(view, entry?.0.video)?;
            let media = record
                .filter(|it| it.access.state != VideoState::TakenDown)
                .and_then(|it| it.media);
            let lacks_rendition = media.filter(|it| it.renditions.is_empty());
            if lacks_rendition
                .is_some_and(|it| !matches!(it.original.need, Need::Nothing | Need::Smaller))
            {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn measure(view: &SharedView) -> Result<(), Fault> {
    let transcoders = job::transcoders(view, time::request_time(view)?)?;
    gauge!("yin_media_transcoders").set(transcoders.0.len() as f64);
    for task in Task::ALL {
        let queue = queue(view, task, MEASURED_MAX)?;
        let task = task.name();
        gauge!("yin_media_jobs", "task" => task).set((queue.waiting + queue.running) as f64);
        gauge!("yin_media_job_age_seconds", "task" => task).set(queue.oldest_age_s as f64);
    }
    Ok(())
}
