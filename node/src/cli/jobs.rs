//! `yin jobs`: lists the background jobs of one node, and the cluster's backlog of media jobs.
use anyhow::Result;
use api_common::calendar::time;
use clap::Args;
use jobs::{JobState, JobStatus, Placement};

use crate::admin::media::Backlog;
use crate::cli::client::{self, AdminArgs};
use crate::cli::output::{self, Output, table};

#[derive(Debug, Args)]
pub(crate) struct JobsArgs {
    #[command(flatten)]
    admin: AdminArgs,
    /// Shows only the cluster's media jobs and purges. JSON output includes them only with this flag.
    #[arg(long)]
    backlog: bool,
    /// Repeats the failed media jobs of this video.
    #[arg(long, value_name = "VIDEO", conflicts_with = "backlog")]
    retry: Option<u64>,
}

pub(crate) async fn run(
    JobsArgs {
        admin,
        backlog,
        retry,
    }: &JobsArgs,
) -> Result<()> {
    if let Some(video) = retry {
        let jobs: u64 = client::post(&admin.data, "/jobs/retry", video).await?;
        return output::print(admin, &jobs, |jobs| {
            format!("jobs queued for video {video}: {jobs}")
        });
    }
    if !backlog {
        let jobs: Vec<JobStatus> = client::get(&admin.data, "/jobs").await?;
        output::print(admin, &jobs, |jobs| text(jobs) + "\n")?;
        if admin.output == Output::Json {
            return Ok(());
        }
    }
    let backlog: Backlog = client::recount(&admin.data, "/jobs/backlog").await?;
    output::print(admin, &backlog, backlog_text)
}

fn backlog_text(backlog: &Backlog) -> String {
    let header = ["media jobs", "waiting", "running", "oldest (s)"].map(str::to_owned);
    let rows = backlog.queues.iter().map(|it| {
        let [waiting, running, age] =
            [it.waiting, it.running, it.oldest_age_s].map(|n| n.to_string());
        [it.task.clone(), waiting, running, age]
    });
    let nodes: Vec<_> = backlog.transcoders.iter().map(u64::to_string).collect();
    let nodes = if nodes.is_empty() {
        "none, so videos are published as uploaded, unless they are withheld".to_owned()
    } else {
        nodes.join(", ")
    };
    let mut lines = vec![
        table(std::iter::once(header).chain(rows)),
        format!("transcoding nodes: {nodes}"),
        match backlog.uncleaned_videos {
            0 => "all videos are cleaned".to_owned(),
            count => format!(
                "videos not yet cleaned: {count}, beginning with {:?}",
                backlog.uncleaned_ids
            ),
        },
        format!(
            "replaced files that are still stored: {}",
            backlog.replaced_blobs
        ),
    ];
    lines.extend(backlog.holds.iter().map(|hold| match hold.oldest_ms {
        0 => format!(
            "  all are kept until you run `yin backup forget --to {}`",
            hold.location
        ),
        oldest => format!(
            "  those replaced after {} are kept for the backups in {}",
            time(oldest),
            hold.location
        ),
    }));
    lines.extend(backlog.failures.iter().map(|it| {
        format!(
            "FAILED {} (repeat with `yin jobs --retry {}`): {}",
            it.task, it.video, it.reason
        )
    }));
    lines.extend(backlog.purges.iter().map(|it| {
        format!(
            "unfinished purges ({}): {}, of which {} wait for a legal hold; the oldest is {} s old",
            it.part, it.unfinished, it.held, it.oldest_age_s
        )
    }));
    if backlog.purges.is_empty() {
        lines.push("all deleted videos and accounts are purged".to_owned());
    }
    lines.join("\n")
}

fn text(jobs: &[JobStatus]) -> String {
    let header = [
        "job",
        "runs on",
        "state",
        "failures",
        "last success",
        "last error",
    ];
    let rows = jobs.iter().map(|job| {
        let runs_on = match job.runs_on {
            Placement::EveryNode => "every node",
            Placement::Leader => "leader",
        };
        let state = match job.state {
            _ if job.is_failing => "FAILING".to_owned(),
            JobState::Running => "running".to_owned(),
            JobState::Idle => "idle".to_owned(),
            JobState::Standby => "standby".to_owned(),
            JobState::WaitingForLevel => format!("needs feature level {}", job.level),
        };
        let error = job.last_error.as_ref();
        [
            job.name.clone(),
            runs_on.to_owned(),
            state,
            job.consecutive_failures.to_string(),
            job.last_success_ms.map_or("-".to_owned(), time),
            error.map_or("-".to_owned(), |it| {
                format!("{} {}", time(it.at_ms), it.message)
            }),
        ]
    });
    table(std::iter::once(header.map(str::to_owned)).chain(rows))
}
