//! Clocks: the local clocks, the leader's timestamps, clock skew warnings and the timing of log entries.
pub mod clock;
pub mod entry_times;
pub(crate) mod stamp;
pub mod wrong_clock;
