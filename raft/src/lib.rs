//! Order and durability: one replicated log under the state machine. No openraft type leaves this
//! crate, and it does not look into commands.
//!
//! Start with [`replica`], the handle that the crates above use, and [`interface`], the types that go
//! through it. [`options`] holds what a replica is started with; [`plan`] decides which nodes should vote.
mod candidates;
pub mod clock;
mod cluster_upkeep;
mod codec;
mod config;
mod core;
pub mod entry_times;
mod freshness;
mod gauges;
mod health;
mod heartbeat;
pub mod interface;
mod leader_breaker;
pub mod leader_placement;
mod log_store;
mod lost_entries;
pub mod member_survey;
mod membership;
mod message;
pub mod metric_table;
mod network;
pub mod options;
mod pacer;
pub mod plan;
pub mod position;
mod progress;
mod proposer;
pub mod quorum_recovery;
mod read;
mod read_index;
mod reconcile;
pub mod refounding;
pub mod replica;
pub mod role_reason;
pub mod round_trips;
mod server;
mod session_lease;
mod shutdown;
mod snapshot;
mod snapshot_schedule;
mod snapshot_transfer;
mod spread;
mod stamp;
mod starts;
mod state_machine;
mod status;
mod supervisor;
mod types;
mod uncancelled;
mod waiting;
mod write;
mod write_batcher;
mod write_origins;
pub mod wrong_clock;

#[cfg(test)]
#[path = "../tests/main.rs"]
mod tests;
