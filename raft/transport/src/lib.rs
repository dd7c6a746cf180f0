//! The QUIC endpoint of a node: it knows which node a peer is, and carries bytes between nodes. It knows
//! nothing of Raft, gossip or commands.
//!
//! Read [`network`] first: the other packages use this trait, in simulations too. Then [`identity`]
//! (certificates), [`access`] (which are still accepted), [`endpoint`] (the network over quinn), [`join`]
//! (the only protocol for peers without a certificate), [`memory`] (a network without sockets).
pub mod access;
pub mod endpoint;
pub mod frame;
pub mod identity;
pub mod join;
pub mod memory;
pub mod metric_table;
pub mod network;
pub mod order;
pub mod proof;
pub mod tls;
pub mod token;

mod close_codes;
mod congestion;
mod connection;
mod connection_pool;
mod counters;
mod incoming;
mod join_server;
mod serve;
mod shared_stream;
mod transfer;
mod writer;
