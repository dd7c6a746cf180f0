//! Ordering and durability: one replicated log beneath the state machine. This crate exposes no openraft
//! types and does not interpret commands.
//!
//! Start with [`replica`], the handle that other crates use, and [`interface`], its argument and result
//! types. [`options`] holds a replica's configuration; [`plan`] decides which nodes should vote.
mod codec;
mod config;
mod core;
mod election;
mod gauges;
pub mod interface;
mod leader_breaker;
mod members;
mod message;
pub mod metric_table;
mod network;
pub mod options;
mod queued;
mod read;
mod recovery;
pub mod replica;
mod server;
mod status;
mod store;
pub mod subscriber;
mod time;
mod types;
mod write;

pub use members::{leader_placement, member_survey, plan, role_reason, round_trips};
pub use read::position;
pub use recovery::{quorum_recovery, rebootstrap};
pub use store::disk_monitor;
pub use time::{clock, entry_times, wrong_clock};

#[cfg(test)]
#[path = "../tests/main.rs"]
mod tests;
