//! Backups, log archiving and point-in-time recovery.
//!
//! - Storage: `store` reads and writes the files in a backup location, `encryption` encrypts them, and `catalog`
//!   describes the layout.
//! - Writing: `ownership` decides whether this cluster may write; then `create` takes a backup, `archive` copies the
//!   log, and `retention` deletes. `tasks` combines them and records the results, `job` schedules the tasks inside
//!   a node, and `health` reports the results.
//! - Erasure: `expiry` deletes backups for the deadline, and `journal` stores the deletions that a restore repeats.
//! - Reading: `plan` chooses a backup and log segments, `new_cluster` builds a new cluster from them, and `restore`
//!   combines the two. `latest` repeats later revocations. `drill` is a test restore.
//!   `repair` rebuilds a single node in place.
//! - Videos: `video_archive` copies new ones between backups, and `scrub` checks both copies.
pub(crate) mod archive;
pub(crate) mod catalog;
pub(crate) mod create;
pub(crate) mod drill;
pub(crate) mod encryption;
mod expiry;
pub(crate) mod health;
#[cfg(test)]
mod history_test;
pub(crate) mod job;
mod journal;
pub(crate) mod latest;
pub(crate) mod listing;
pub(crate) mod manifest;
pub(crate) mod new_cluster;
pub(crate) mod ownership;
pub(crate) mod peer;
pub(crate) mod plan;
pub(crate) mod repair;
pub(crate) mod restore;
pub(crate) mod retention;
pub(crate) mod scrub;
pub(crate) mod source;
pub(crate) mod store;
mod stored_file;
mod tasks;
mod throttle;
pub(crate) mod video_archive;
pub(crate) mod videos;
