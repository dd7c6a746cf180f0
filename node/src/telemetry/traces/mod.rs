//! Request traces across nodes. `yin trace` shows them, and they can be exported to a collector.
pub(crate) mod cluster;
mod export;
pub(crate) mod tree;
