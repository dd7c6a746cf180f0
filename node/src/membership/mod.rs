//! Cluster membership: bootstrap, admission and rejoining of nodes, their certificates, and quorum recovery.
pub(crate) mod address;
pub(crate) mod admission;
pub(crate) mod bootstrap;
pub(crate) mod certificates;
pub(crate) mod extra_voters;
pub(crate) mod feature_level;
pub(crate) mod init;
pub(crate) mod jobs;
pub(crate) mod join;
pub(crate) mod leadership;
pub(crate) mod observer;
pub(crate) mod reachability;
pub(crate) mod recover;
pub(crate) mod seal;
mod survey;

#[cfg(test)]
mod tests;
