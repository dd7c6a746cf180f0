//! What a node stores: the files of its data directory on this machine, and the videos in the bucket.
pub(crate) mod bucket;
pub(crate) mod cluster_settings;
pub(crate) mod directory;
pub(crate) mod disk_space;
pub(crate) mod log_and_state;
pub(crate) mod open_files;
pub(crate) mod permissions;
