//! The metrics that this crate records.
use metrics::{Unit, counter, describe_counter, describe_gauge};

/// Describes the metrics, and lets the counters begin at zero.
pub fn describe() {
    describe_gauge!(
        "yin_backup_time_seconds",
        Unit::Seconds,
        "Unix time at which the latest complete backup was made, by any node; 0 if there is none"
    );
    describe_gauge!(
        "yin_backup_restorable_time_seconds",
        Unit::Seconds,
        "Unix time of the latest moment that can be restored from backup.to; 0 if there is none"
    );
    describe_gauge!(
        "yin_backup_warnings",
        Unit::Count,
        "Warnings about backups in yin status; the same on all nodes"
    );
    describe_counter!(
        "yin_backup_failures_total",
        Unit::Count,
        "Backups, test restores and log archiving runs that failed on this node. yin status gives the reason"
    );
    counter!("yin_backup_failures_total").absolute(0);
}
