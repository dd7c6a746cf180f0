//! Tests of the storage on its real engines. They are one binary, since each binary links RocksDB.
#![allow(
    clippy::unwrap_used,
    reason = "a test fails by panicking; the lint's own exception covers test functions only"
)]

mod children;
mod erasure;
mod log_calls;
mod log_crash;
mod log_damage;
mod log_twin;
mod state_cache;
mod state_crash;
mod state_damage;
mod state_snapshot;
mod state_twin;
mod tools;
