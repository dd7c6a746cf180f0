//! Background jobs: the [`Job`] trait, the [`Runner`] that schedules jobs and tracks their status, and the
//! jobs that both the node and the simulator run ([`sweeps`], [`media`], [`purge`]).
pub mod federation;
pub mod freshness;
mod job;
pub mod media;
pub mod metric_table;
pub mod name_index;
pub mod purge;
pub mod rotation;
mod runner;
pub mod schedule;
mod status;
pub mod sweeps;
pub mod views;

pub use crate::job::{Job, Placement, Progress, Spec};
pub use crate::runner::{ClusterState, Runner};
pub use crate::status::{JobError, JobState, JobStatus};
