//! Counts this node's unclean exits across restarts.
//!
//! A failing process usually exits before Prometheus scrapes it again. Each run is therefore recorded as
//! failed until it exits cleanly, and the next process reports the count.
use std::sync::Arc;

use anyhow::Result;
use yin_data::directory::DataDirectory;

use crate::serve::node::ExitReason;

/// This run of the node.
pub(crate) struct RunCount {
    directory: Arc<DataDirectory>,
    /// The number of failed runs before.
    failed: u64,
}

impl RunCount {
    /// Tells the metrics how many runs failed, and counts this one as failed for now.
    pub(crate) fn begin(directory: &Arc<DataDirectory>) -> Self {
        let failed = directory.failures().unwrap_or_else(|error| {
            let error = format!("{error:#}");
            tracing::warn!(
                error,
                "could not read this node's failure count; starting from 0"
            );
            None
        });
        let run = Self {
            directory: directory.clone(),
            failed: failed.unwrap_or(0),
        };
        metrics::counter!("yin_node_failures_total").absolute(run.failed);
        run.save(run.failed + 1);
        run
    }

    /// Records how this run ended.
    pub(crate) fn end(self, ended: &Result<ExitReason>) {
        if matches!(ended, Ok(ExitReason::Stopped | ExitReason::Moved)) {
            self.save(self.failed);
        }
    }

    fn save(&self, failed: u64) {
        if let Err(error) = self.directory.save_failures(failed) {
            let error = format!("{error:#}");
            tracing::warn!(error, "could not store this node's failure count");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_without_a_good_end_has_failed() {
        let folder = tempfile::tempdir().unwrap();
        let directory = Arc::new(DataDirectory::lock(folder.path()).unwrap());
        let run = || RunCount::begin(&directory);
        run().end(&Ok(ExitReason::Stopped));
        assert_eq!(run().failed, 0, "this one was killed");
        run().end(&Err(anyhow::anyhow!("the disk fails")));
        run().end(&Ok(ExitReason::Corrupt));
        run().end(&Ok(ExitReason::Moved));
        assert_eq!(run().failed, 3);
    }
}
