//! openraft's storage interfaces, implemented on the traits of `storage`: log, state machine and snapshots.
pub mod disk_monitor;
pub(crate) mod log_store;
pub(crate) mod reconcile;
pub(crate) mod snapshot;
pub(crate) mod snapshot_schedule;
pub(crate) mod snapshot_transfer;
pub(crate) mod state_machine;
