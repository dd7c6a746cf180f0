//! Backups, log archiving and point-in-time recovery.
//! See `docs/decisions/0069-backups-are-rocksdb-checkpoints.md`.
//!
//! - Storage: `store` reads and writes the files in a backup location, `encryption` encrypts them, and `catalog`
//!   describes the layout.
//! - Writing: `ownership` decides whether this cluster may write; then `create` takes a backup, `archive` copies the
//!   log, and `retention` deletes. `tasks` combines them and records the results, `job` schedules the tasks inside
//!   a node, and `health` reports the results. `unrecorded` records later what a failed task wrote.
//! - Erasure: `erasure` removes deleted data from the node's own files, `expiry` deletes backups for the deadline, and
//!   `journal` stores the deletions that a restore repeats.
//! - Reading: `plan` chooses a backup and log segments, `new_cluster` builds a new cluster from them, and `restore`
//!   combines the two. `latest` repeats later revocations, and `log_end` notices a truncated log. `drill` is a test
//!   restore. `repair` rebuilds a single node in place, and `rollback` repeats later revocations in an older copy of one.
//!   `upgrade` raises the feature level of an old state for all of them.
//! - Videos: `video_archive` copies new ones between backups, and `scrub` checks both copies. `site_bucket` checks
//!   that the node's bucket is the site's.
mod abandoned;
pub mod archive;
pub mod catalog;
mod catalog_cache;
pub mod config;
pub mod create;
pub mod drill;
pub mod encryption;
pub mod erasure;
pub mod expiry;
pub mod health;
pub mod job;
mod journal;
pub mod latest;
pub mod listing;
mod log_end;
pub mod manifest;
pub mod metric_table;
pub mod new_cluster;
pub mod options;
pub mod ownership;
pub mod peer;
pub mod plan;
pub mod progress;
pub mod repair;
pub mod restore;
pub mod retention;
pub mod rollback;
pub mod scrub;
mod secrets;
pub mod site_bucket;
pub mod source;
pub mod store;
mod stored_file;
pub mod tasks;
mod throttle;
pub mod unrecorded;
mod upgrade;
pub(crate) mod video_archive;
pub(crate) mod videos;
