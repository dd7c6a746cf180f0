//! Completes or removes what interrupted tasks have left.
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use tokio::time::{MissedTickBehavior, interval};

use super::{BackupJob, Backups, RETRY_S};
use crate::{create, drill, repair, unrecorded};

/// Removes the working directories of tasks that were killed. They have copies of the state, which erasure must not
/// miss.
pub(super) fn remove_leftovers(data: &Path) -> Result<()> {
    create::remove_leftovers(data)?;
    drill::remove_leftovers(data)?;
    repair::remove_leftovers(data)
}

impl Backups {
    /// Records what this node wrote to a location without a report. Every node does so, because all of them archive
    /// when they stop, and any can make a backup.
    pub(super) async fn record_writes(&self, job: &BackupJob) {
        let mut ticks = interval(Duration::from_secs(RETRY_S));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            // A running round will report its own segments.
            let _round = self.shared.archiving.lock().await;
            if let Err(error) = unrecorded::record(&job.source).await {
                tracing::debug!(%error, "recording earlier writes to the backup location");
            }
        }
    }
}
