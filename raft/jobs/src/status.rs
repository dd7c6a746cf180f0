//! The status of a job, which `yin jobs --output json` prints unchanged. It is not persisted across restarts.
use serde::{Deserialize, Serialize};

use crate::job::{Placement, Spec};

/// The status of one job on one node. Times are milliseconds since the Unix epoch, by that node's clock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobStatus {
    pub name: String,
    pub runs_on: Placement,
    /// The feature level that the job requires.
    pub level: u32,
    /// `None` if only events start the job.
    pub interval_ms: Option<u64>,
    pub state: JobState,
    /// Reset by a success, and by the loss of leadership.
    pub consecutive_failures: u32,
    /// Whether the consecutive failures span at least 30 s, which an election or a restart does not explain.
    pub is_failing: bool,
    pub last_success_ms: Option<u64>,
    /// Kept after later successes.
    pub last_error: Option<JobError>,
}

/// What a job is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    Running,
    /// Waiting for the next run or retry.
    Idle,
    /// The job runs on the leader, and this node is not the leader.
    Standby,
    /// The cluster has not reached the job's feature level.
    WaitingForLevel,
}

/// A failed run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobError {
    pub at_ms: u64,
    /// The error and its causes, in one line.
    pub message: String,
}

impl JobStatus {
    pub(crate) fn new(spec: &Spec) -> Self {
        let millis = |it: std::time::Duration| u64::try_from(it.as_millis()).unwrap_or(u64::MAX);
        Self {
            name: spec.name.to_owned(),
            runs_on: spec.placement,
            level: spec.level,
            interval_ms: spec.interval.map(millis),
            state: JobState::Idle,
            consecutive_failures: 0,
            is_failing: false,
            last_success_ms: None,
            last_error: None,
        }
    }

    pub(crate) fn clear_failures(&mut self) {
        self.consecutive_failures = 0;
        self.is_failing = false;
    }
}
