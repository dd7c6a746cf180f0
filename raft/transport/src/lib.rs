//! A node's QUIC endpoint: it authenticates peers and carries bytes between nodes. It is independent of Raft,
//! gossip and commands.
//!
//! Read [`network`] first: other crates use this trait, also in simulations. Then read [`identity`]
//! (certificates), [`access`] (which certificates are accepted), [`endpoint`] (the implementation with quinn),
//! [`join`] (the protocol for peers without a certificate), [`relay`] (paths around broken links) and
//! [`memory`] (the in-memory implementation).
pub mod access;
pub mod activity;
pub mod address;
pub mod endpoint;
pub mod frame;
pub mod identity;
pub mod issuer;
pub mod join;
pub mod memory;
pub mod metric_table;
pub mod network;
pub mod order;
pub mod proof;
pub mod relay;
pub mod rpc;
pub mod socket;
pub mod tls;
pub mod token;

mod close_codes;
mod congestion;
mod connection;
mod connection_pool;
mod counters;
mod dialler;
mod incoming;
mod join_server;
mod quic_socket;
mod serve;
mod shared_stream;
mod transfer;
mod writer;

pub use congestion::CongestionControl;
pub use dialler::NoNode;
