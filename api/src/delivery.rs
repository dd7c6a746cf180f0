//! Sends videos and covers to players, from the node's disk cache or from the bucket.
//!
//! A file is handled in slices. `player` streams one response. It takes each slice from `cache`, or else from
//! `fetch`, which requests it once for all viewers, from the `zone` or the bucket. Callers authorise a request first;
//! nothing here decides who may see a file.
pub(crate) mod cache;
mod eviction;
pub(crate) mod fetch;
mod hot;
pub(crate) mod maintenance;
pub(crate) mod outage;
pub(crate) mod player;
pub(crate) mod playlist;
pub(crate) mod range;
pub(crate) mod slice;
mod slice_file;
pub(crate) mod slice_server;
pub(crate) mod url;
pub(crate) mod zone;

#[cfg(test)]
mod tests;
