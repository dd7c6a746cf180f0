//! Whole clusters in one process, with a network, disks and clocks that a test can break.
pub(crate) mod clock;
pub(crate) mod cluster;
pub(crate) mod commands;
pub(crate) mod flaky;
pub(crate) mod standing;
pub(crate) mod wait;
