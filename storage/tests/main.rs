//! Tests of the storage on its real engines. They are one binary, since each binary links RocksDB.
#![allow(
    clippy::unwrap_used,
    reason = "a test fails by panicking; the lint's own exception covers test functions only"
)]

mod children;
mod erasure;
mod log_calls;
mod log_corruption;
mod log_crash;
mod log_differential;
mod state_cache;
mod state_corruption;
mod state_crash;
mod state_differential;
mod state_lists;
mod state_snapshot;
mod tools;
