//! Sends videos and covers to players, from the node's disk cache or from the bucket.
//!
//! A file is handled in slices. `player` streams one response. It takes each slice from `cache`, or else from
//! `fetch`, which requests it once for all viewers, from the `zone` or the bucket. Callers authorise a request first;
//! nothing here decides who may see a file.
pub mod cache;
mod eviction;
pub mod faults;
pub mod fetch;
pub mod generation;
mod hot;
pub mod maintenance;
pub mod outage;
pub mod player;
pub mod playlist;
pub mod range;
pub mod slice;
mod slice_file;
pub mod slice_server;
mod uploaded;
pub mod url;
mod warming;
pub mod zone;

#[cfg(test)]
mod tests;
