//! Tests of the HTTP APIs. The replicas are real; disk, network and bucket are in memory.
#![allow(
    clippy::unwrap_used,
    reason = "a test that cannot continue has failed; helpers are not #[test] functions"
)]
mod contract;
mod support;
mod v1;
