//! Restarts the node when a disk error has halted its state, once the disk works again.
//!
//! Until then the node serves from memory, and the log has every write. A restart on a disk that still fails would
//! only end that.
use std::io::{ErrorKind, Write as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use jobs::{Job, Spec};
use storage::state::rocks::RocksState;
use tokio_util::sync::CancellationToken;
use yin_data::directory::DataDirectory;

/// An empty file in the data directory, whose time is that of the last such restart.
const RESTARTED: &str = "reopened";
/// An error that the test write does not show causes one restart in this time.
const RESTART_EVERY: Duration = Duration::from_mins(10);
const TEST_BYTES: usize = 1 << 20;

/// Returns the job that cancels `restart`.
pub(crate) fn job(
    state: Arc<RocksState>,
    directory: Arc<DataDirectory>,
    restart: CancellationToken,
) -> Box<dyn Job> {
    let spec = Spec::every_node("reopen-state").every(Duration::from_secs(1));
    spec.run(move || {
        let halt = state.halt().filter(|_| !restart.is_cancelled());
        let directory = directory.clone();
        let restart = restart.clone();
        async move {
            if let Some(error) = halt {
                tokio::task::spawn_blocking(move || prepare(directory.path(), &directory.state()))
                    .await??;
                tracing::warn!(
                    error,
                    "a disk error has halted the state; restarting to reopen it"
                );
                restart.cancel();
            }
            Ok(())
        }
    })
}

/// Checks that a restart is worth trying, and records it.
fn prepare(data: &Path, state: &Path) -> Result<()> {
    let marker = data.join(RESTARTED);
    match std::fs::metadata(&marker) {
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        metadata => {
            let is_recent = metadata?
                .modified()?
                .elapsed()
                .is_ok_and(|it| it < RESTART_EVERY);
            ensure!(
                !is_recent,
                "the disk error has returned; the node restarts at most every 10 minutes"
            );
        }
    }
    let written = tempfile::tempfile_in(state).and_then(|mut file| {
        file.write_all(&vec![1; TEST_BYTES])?;
        file.sync_all()
    });
    written.context("the node restarts when its disk accepts writes again")?;
    let file = std::fs::File::create(marker)?;
    Ok(file.set_modified(std::time::SystemTime::now())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_needs_a_working_disk_and_is_not_repeated_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        assert!(prepare(data, &data.join("missing")).is_err());
        prepare(data, data).unwrap();
        assert!(prepare(data, data).is_err());
        let marker = std::fs::File::create(data.join(RESTARTED)).unwrap();
        marker
            .set_modified(std::time::SystemTime::now() - RESTART_EVERY)
            .unwrap();
        prepare(data, data).unwrap();
    }
}
