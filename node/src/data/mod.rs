//! A node's storage: its data directory, log and state, the bucket, and the cluster settings that it
//! applies.
pub(crate) mod bucket;
pub(crate) mod cluster_settings;
pub(crate) mod directory;
pub(crate) mod disk_space;
pub(crate) mod log_and_state;
pub(crate) mod open_files;
pub(crate) mod permissions;
