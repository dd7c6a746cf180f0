//! Traces of requests: where their time went, on all nodes. `yin trace` shows them, and a collector can get
//! them.
pub(crate) mod cluster;
mod export;
pub(crate) mod tree;
