//! The status of this node's background jobs: `yin jobs`, and the warnings in `yin status`.
use api_common::calendar::time;
use axum::Json;
use jobs::JobStatus;

use crate::admin::context::ReadyNode;

pub(crate) async fn list(ReadyNode(admin): ReadyNode) -> Json<Vec<JobStatus>> {
    Json(admin.jobs.statuses())
}

/// Returns one warning for each job that keeps failing.
pub(crate) fn warnings(statuses: &[JobStatus]) -> impl Iterator<Item = String> {
    statuses.iter().filter_map(|job| {
        let error = job.last_error.as_ref().filter(|_| job.is_failing)?;
        let success = job.last_success_ms.map_or("none since startup".to_owned(), time);
        Some(format!(
            "background job {} has failed {} times in a row (last success: {success}): {}. See `yin jobs`",
            job.name, job.consecutive_failures, error.message
        ))
    })
}

#[cfg(test)]
mod tests {
    use jobs::{JobError, JobState, Placement};

    use super::*;

    #[test]
    fn only_lasting_failures_are_warnings() {
        let job = |is_failing| JobStatus {
            name: "sweep".to_owned(),
            runs_on: Placement::Leader,
            level: 0,
            interval_ms: None,
            state: JobState::Idle,
            consecutive_failures: 7,
            is_failing,
            last_success_ms: Some(60_400),
            last_error: Some(JobError {
                at_ms: 99_000,
                message: "no quorum".to_owned(),
            }),
        };
        assert_eq!(
            warnings(&[job(false), job(true)]).collect::<Vec<_>>(),
            [
                "background job sweep has failed 7 times in a row (last success: 1970-01-01T00:01:00Z): no \
              quorum. See `yin jobs`"
            ]
        );
    }
}
