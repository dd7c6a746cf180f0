//! Gossip tells each node which nodes are alive, along with their addresses, progress and load. It runs
//! chitchat over the cluster's own transport.
//!
//! Gossip provides only hints; the log determines membership.
//!
//! Read [`members`] for what nodes report, then [`Gossip`] for the interface. `chitchat_transport` carries
//! chitchat's messages over the network, and `task` derives the member list from chitchat's state.
pub mod members;

mod chitchat_transport;
mod handle;
mod task;

pub use handle::{Error, Gossip, Options};
