//! Opens and closes this node's log and state. They are created once; after that, a missing store is an
//! error.
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use jobs::{Job, Spec};
use raft::replica::Replica;
use storage::log::segment::SegmentLog;
use storage::log::{LogOpenError, LogStore as _};
use storage::state::rocks::RocksState;
use storage::state::{StateOpenError, StateStore as _};

use crate::config::StorageConfig;
use crate::directory::{DataDirectory, StoredIdentity, is_there};
use crate::open_files::OpenFiles;

/// This node's log and state.
#[derive(Clone)]
pub struct LogAndState {
    pub log: Arc<SegmentLog>,
    pub state: Arc<RocksState>,
}

impl LogAndState {
    /// Returns what was found corrupt since the stores were opened.
    pub fn corruption(&self) -> Option<String> {
        self.state.corruption().or_else(|| self.log.corruption())
    }

    /// Returns the job that updates the metrics of both stores.
    pub fn metrics_job(self) -> Box<dyn Job> {
        let spec = Spec::every_node("storage-metrics").every(Duration::from_secs(10));
        spec.run(move || {
            self.log.report();
            self.state.report();
            std::future::ready(Ok(()))
        })
    }

    /// Returns the job that removes the tombstones of lists. It works for at most a tenth of the time.
    pub fn compaction_job(self, replica: Replica) -> Box<dyn Job> {
        let spec = Spec::every_node("compact-lists").every(Duration::from_secs(5));
        spec.run(move || {
            let state = self.state.clone();
            let has_space = !replica.status().is_disk_low;
            async move {
                let began = Instant::now();
                if has_space
                    && let Some(done) =
                        tokio::task::spawn_blocking(move || state.compact_lists()).await?
                {
                    done.await.context("compacting lists")??;
                    tokio::time::sleep(began.elapsed() * 9).await;
                }
                Ok(())
            }
        })
    }

    /// Writes both to the disk and closes them. Errors only go to the log, because the node ends anyway.
    pub async fn close(self) {
        let Self { log, state } = self;
        let closed = tokio::task::spawn_blocking(move || {
            // Then the next start, perhaps with another version, has no entries to apply again.
            if state.corruption().is_none()
                && let Err(error) = state.make_durable()
            {
                tracing::error!(%error, "could not flush the state; the next start replays the log");
            }
            drop(state);
            log.close()
        });
        match closed.await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::error!(%error, "closing the log"),
            Err(error) => tracing::error!(%error, "closing the stores"),
        }
    }
}

/// The result of opening the stores.
pub enum OpenResult {
    Ready(LogAndState),
    /// Durable data is missing or changed. This node must not vote under its id again.
    Corrupt(String),
}

/// Opens log and state, or creates them for a new node.
///
/// # Errors
/// When they belong to another node, were wiped, or the disk fails.
pub fn open(
    config: &StorageConfig,
    files: OpenFiles,
    directory: &DataDirectory,
    identity: &mut StoredIdentity,
) -> Result<OpenResult> {
    let owner = identity.owner()?;
    let log_options = storage::log::segment::Options {
        segment_bytes: config.segment_bytes(),
        ..Default::default()
    };
    let state_options = storage::state::options::Options {
        block_cache_bytes: config.memory.block_cache_bytes,
        value_cache_bytes: config.memory.value_cache_bytes,
        write_buffer_bytes: config.memory.memtable_bytes,
        open_files_max: files.state,
        ..Default::default()
    };
    if !identity.is_established {
        // Any data here comes from an interrupted first start. Nothing of it was acknowledged,
        // because the node takes part only later.
        for leftover in [directory.log(), directory.state()] {
            if is_there(&leftover)? {
                std::fs::remove_dir_all(&leftover)
                    .with_context(|| format!("removing {}", leftover.display()))?;
            }
        }
        let log = SegmentLog::create(&directory.log(), &owner, log_options)
            .context("creating the log")?;
        let state = RocksState::create(&directory.state(), &owner, state_options)
            .context("creating the state")?;
        identity.is_established = true;
        directory.save_identity(identity)?;
        return Ok(OpenResult::Ready(LogAndState {
            log: Arc::new(log),
            state: Arc::new(state),
        }));
    }
    let log = match SegmentLog::open(&directory.log(), &owner, log_options) {
        Ok(log) => log,
        Err(LogOpenError::Corrupt { what }) => return Ok(OpenResult::Corrupt(what)),
        // The system's error names no path.
        Err(error @ LogOpenError::Io(_)) => {
            return Err(error).context(format!("opening {}", directory.log().display()));
        }
        Err(error) => return Err(error.into()),
    };
    let state = match RocksState::open(&directory.state(), &owner, state_options) {
        Ok(state) => state,
        Err(error @ (StateOpenError::Corrupt { .. } | StateOpenError::Behind { .. })) => {
            return Ok(OpenResult::Corrupt(error.to_string()));
        }
        Err(error) => return Err(error.into()),
    };
    Ok(OpenResult::Ready(LogAndState {
        log: Arc::new(log),
        state: Arc::new(state),
    }))
}
