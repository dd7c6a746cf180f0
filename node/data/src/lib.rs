//! A node's storage: its data directory, log and state, the bucket, and the disk space and open files that they use.
pub mod backup_location;
pub mod bucket;
pub mod config;
pub mod directory;
pub mod disk_space;
pub mod log_and_state;
pub mod media_cache;
pub mod open_files;
pub mod permissions;
pub mod random;
pub mod secrets;
