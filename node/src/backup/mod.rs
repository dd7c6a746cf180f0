//! Backups of a running cluster, and the new clusters that begin with them.
//!
//! `job` runs inside each node: it makes backups when an operator or the schedule asks, and keeps the log in
//! between. `restore` is a command of its own, which needs no running node. The format is in `manifest`.
pub(crate) mod archive;
pub(crate) mod cli;
pub(crate) mod client;
pub(crate) mod drill;
pub(crate) mod founder;
pub(crate) mod job;
pub(crate) mod listing;
pub(crate) mod make;
pub(crate) mod manifest;
pub(crate) mod options;
pub(crate) mod pace;
pub(crate) mod place;
pub(crate) mod restore;
pub(crate) mod retention;
pub(crate) mod safety;
pub(crate) mod store;
pub(crate) mod stored_file;
mod videos;
