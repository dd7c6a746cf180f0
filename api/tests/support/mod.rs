//! Nodes that serve HTTP, and a client for them.
pub(crate) mod client;
pub(crate) mod clip;
pub(crate) mod internet;
pub(crate) mod node;
