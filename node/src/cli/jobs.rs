//! `yin jobs`: lists the background jobs of one node.
use anyhow::Result;
use jobs::{JobState, JobStatus, Placement};

use crate::admin::jobs::time;
use crate::cli::client::{self, AdminArgs};
use crate::cli::output::{self, table};

pub(crate) async fn run(args: &AdminArgs) -> Result<()> {
    let jobs: Vec<JobStatus> = client::get(&args.data, "/jobs").await?;
    output::print(args, &jobs, |jobs| text(jobs))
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
