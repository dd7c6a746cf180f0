//! Feed requests by hour and client location. [`counter`] counts them on this node, and [`report`] writes
//! the counts to the replicated log.
pub(crate) mod cities;
pub(crate) mod counter;
pub(crate) mod report;
#[cfg(test)]
pub(crate) mod tiny_mmdb;
