//! The cluster's media jobs: `yin jobs --backlog`, `yin backup forget`, and their warning in `yin status`.
use std::time::Duration;

use anyhow::Result;
use api_video::transcode::backlog::{Queue, lacks_transcoder, queue};
use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use gossip::members::{MemberList, MemberView};
use model::engine::command::Reply;
use model::engine::key;
use model::engine::read::Read as _;
use model::error::Fault;
use model::id::VideoId;
use model::video::job::{self, Task};
use model::video::ladder::{self, QueueJobs};
use model::video::replaced::{self, HoldBlobs};
use model::{time, video};
use raft::interface::Consistency;
use raft::replica::Replica;
use serde::{Deserialize, Serialize};
use storage::state::SharedView;

use crate::admin::context::{ReadyNode, failure, unavailable};
use crate::admin::deletion::{self, Purges};

const TIMEOUT: Duration = Duration::from_secs(10);

/// The media work of the whole cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Backlog {
    /// The ids of the nodes that transcode.
    pub(crate) transcoders: Vec<u64>,
    pub(crate) queues: Vec<Queue>,
    /// The first 100 failed jobs.
    pub(crate) failures: Vec<Failure>,
    /// Videos that may still contain private metadata.
    pub(crate) uncleaned_videos: u64,
    /// The ids of the first ten. Those that cannot be cleaned remain here.
    pub(crate) uncleaned_ids: Vec<u64>,
    /// Replaced blobs that are not swept yet.
    pub(crate) replaced_blobs: u64,
    /// The backup locations that keep replaced blobs in the bucket.
    pub(crate) holds: Vec<Hold>,
    /// The unfinished purges of deleted videos and accounts.
    pub(crate) purges: Vec<Purges>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) video: u64,
    pub(crate) task: String,
    pub(crate) reason: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Hold {
    pub(crate) location: String,
    /// The time of its oldest backup; 0 if unknown.
    pub(crate) oldest_ms: u64,
}

pub(crate) async fn backlog(ReadyNode(admin): ReadyNode) -> Result<Json<Backlog>, Response> {
    query(&admin.replica, count)
        .await
        .map(Json)
        .map_err(unavailable)
}

/// Warns while videos need a conversion that no node can do, unless the operator has turned it off on all running nodes.
pub(crate) async fn warning(replica: &Replica, members: &MemberList) -> Result<Option<String>> {
    let is_unable = |it: &&MemberView| it.is_alive && !it.report.transcoding_problem.is_empty();
    let Some(member) = members.values().find(is_unable) else {
        return Ok(None);
    };
    let is_lacking = query(replica, lacks_transcoder).await?;
    Ok(is_lacking.then(|| {
        format!(
            "videos need a conversion that no node can do: some do not play on every device, and those with trimmed \
             parts stay unpublished unless their uploaders agree to publish those parts. Node {} cannot use ffmpeg: \
             {}. Or add a node that transcodes, or start yin with `--media-jobs-max 0` to run without conversions",
            member.peer, member.report.transcoding_problem
        )
    }))
}

/// Queues the failed jobs of a video again, and returns their number.
pub(crate) async fn retry(
    ReadyNode(admin): ReadyNode,
    Json(video): Json<VideoId>,
) -> Result<Json<u64>, Response> {
    let command = QueueJobs {
        video,
        repeats_failed: true,
    };
    let reason = match admin
        .replica
        .propose(command.into(), TIMEOUT)
        .await
        .map_err(unavailable)?
    {
        Reply::Swept {
            removed: jobs @ 1..,
        } => {
            tracing::warn!(target: "audit", video = video.0, "an operator repeated failed media jobs");
            return Ok(Json(jobs));
        }
        Reply::Rejected(rejection) => rejection.to_string(),
        _ => format!("video {video} has no failed job: `yin jobs` lists those that do"),
    };
    Err(failure(StatusCode::CONFLICT, reason))
}

/// Removes the hold of a backup location.
pub(crate) async fn forget(
    ReadyNode(admin): ReadyNode,
    Json(location): Json<String>,
) -> Result<Json<()>, Response> {
    let holds = query(&admin.replica, replaced::holds)
        .await
        .map_err(unavailable)?;
    if holds.0.keys().all(|(known, _)| *known != location) {
        let reason =
            format!("{location} holds no replaced files: `yin jobs` lists the locations that do");
        return Err(failure(StatusCode::CONFLICT, reason));
    }
    let hold = HoldBlobs {
        location: location.clone(),
        node: None,
        oldest: None,
    };
    let reply = admin
        .replica
        .propose(hold.into(), TIMEOUT)
        .await
        .map_err(unavailable)?;
    if let Reply::Rejected(rejection) = reply {
        return Err(failure(StatusCode::CONFLICT, rejection.to_string()));
    }
    tracing::warn!(target: "audit", location, "an operator released the replaced files of a backup location");
    Ok(Json(()))
}

/// Runs a query that may scan many records.
async fn query<T: Send + 'static>(
    replica: &Replica,
    query: fn(&SharedView) -> Result<T, Fault>,
) -> Result<T> {
    let view = replica.read(Consistency::Local, TIMEOUT).await?.view;
    Ok(tokio::task::spawn_blocking(move || query(&view)).await??)
}

fn count(view: &SharedView) -> Result<Backlog, Fault> {
    let transcoders = job::transcoders(view, time::request_time(view)?)?.0;
    let queues = Task::ALL
        .into_iter()
        .map(|task| queue(view, task, usize::MAX));
    let mut uncleaned_videos = 0;
    let mut uncleaned_ids = Vec::new();
    for entry in video::media::uncleaned(view)? {
        let id = entry?;
        uncleaned_videos += 1;
        uncleaned_ids.extend((uncleaned_videos <= 10).then_some(id.0));
    }
    let replaced = view
        .list::<key::ReplacedBlob>((), None)
        .map(|it| it.map(|_| 1_u64));
    let holds = replaced::holds(view)?.0.into_iter();
    let failures = ladder::failures(view).take(100).map(|entry| {
        entry.map(|(key, reason)| Failure {
            video: key.video.0,
            task: key.task.name().to_owned(),
            reason,
        })
    });
    Ok(Backlog {
        failures: failures.collect::<Result<_, _>>()?,
        transcoders: transcoders.into_keys().map(|node| node.0).collect(),
        queues: queues.collect::<Result<_, _>>()?,
        uncleaned_videos,
        uncleaned_ids,
        purges: deletion::purges(view)?,
        replaced_blobs: replaced.sum::<Result<_, _>>()?,
        holds: holds
            .map(|((location, _), oldest)| Hold {
                location,
                oldest_ms: oldest.0,
            })
            .collect(),
    })
}
