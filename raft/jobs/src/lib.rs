//! Background jobs: the [`Job`] trait, the [`Runner`] that schedules jobs and tracks their status, and the
//! jobs that need only a replica. Every other job is beside its feature.
pub mod alerts;
pub mod approvals;
pub mod freshness;
mod job;
pub mod purge;
pub mod ranking;
pub mod remixes;
pub mod rotation;
mod runner;
pub mod schedule;
mod status;
mod step;
pub mod sweeps;

pub use crate::job::{Job, Placement, Progress, Spec};
pub use crate::runner::{ClusterState, Runner};
pub use crate::status::{JobError, JobState, JobStatus};
