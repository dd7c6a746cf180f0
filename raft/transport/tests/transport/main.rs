//! Tests of the transport over real QUIC on loopback, with hostile peers, and of the network in
//! memory.
#![allow(
    clippy::unwrap_used,
    reason = "helpers and handlers outside of test functions may fail the test too"
)]
mod failures;
mod identity;
mod join;
mod links;
mod memory;
mod messages;
mod nat;
mod relay;
mod requests;
mod rotation;
mod rpc;
mod support;
mod transfers;
mod unauthenticated;
