//! Failure handling: restarting openraft, detecting stale or lost data, and disaster recovery.
pub(crate) mod lost_entries;
pub mod quorum_recovery;
pub mod rebootstrap;
pub(crate) mod shutdown;
pub(crate) mod stale_copy;
pub(crate) mod supervisor;
