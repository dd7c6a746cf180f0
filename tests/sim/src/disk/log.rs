//! The log on a simulated disk.
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use storage::log::memory::MemoryLog;
use storage::log::{LogStatus, LogStore, SyncCallback};

use super::DiskState;
use crate::ledger::Held;
use crate::trace::stamp;
use crate::wire;

/// Clones share it.
#[derive(Clone)]
pub(crate) struct SimLog {
    memory: MemoryLog,
    disk_state: DiskState,
    is_syncing: Arc<AtomicBool>,
}

impl SimLog {
    pub(super) fn new(memory: MemoryLog, disk_state: DiskState) -> Self {
        Self {
            memory,
            disk_state,
            is_syncing: Arc::default(),
        }
    }

    pub(super) fn memory(&self) -> &MemoryLog {
        &self.memory
    }

    /// Counts one more write. Fails if the power is gone or the log has failed. A rejected write is
    /// not on the disk, and no later sync puts it there.
    fn step(&self) -> io::Result<()> {
        self.memory.check()?;
        self.disk_state.step().map_err(|reason| {
            self.memory.fail(&reason);
            io::Error::other(reason)
        })
    }

    /// Starts a sync that ends a little later. It covers everything that is written until then.
    fn sync_soon(&self) {
        if self.is_syncing.swap(true, Ordering::Relaxed) {
            return;
        }
        let this = self.clone();
        tokio::spawn(async move {
            let takes = Duration::from_millis(this.disk_state.sync_ms());
            if !takes.is_zero() {
                tokio::time::sleep(takes).await;
            }
            let from_ms = crate::clock::now_ms();
            while crate::clock::now_ms() - from_ms < this.disk_state.lock().sync_delay_ms {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            this.is_syncing.store(false, Ordering::Relaxed);
            this.sync_now();
        });
    }

    fn sync_now(&self) {
        if self.step().is_err() {
            return;
        }
        if self.disk_state.take_failure() {
            self.memory.fail("simulated EIO during a sync");
            return;
        }
        self.disk_state.watch.synced(self.disk_state.node);
        self.memory.sync();
    }
}

fn invalid(reason: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

impl LogStore for SimLog {
    fn status(&self) -> LogStatus {
        self.memory.status()
    }

    fn bytes(&self, range: Range<u64>) -> u64 {
        self.memory.bytes(range)
    }

    fn append(
        &self,
        entries: Vec<(u64, Bytes)>,
        done: SyncCallback,
    ) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            self.step()?;
            let mut seen = Vec::new();
            for (index, bytes) in &entries {
                let entry = wire::entry(bytes).map_err(invalid)?;
                let held = Held {
                    term: entry.id.term,
                    stamp: stamp(bytes),
                    configs: entry.configs,
                };
                if entry.id.index != *index {
                    return Err(invalid(format!("{:?} is appended at {index}", entry.id)));
                }
                seen.push((entry.id, held));
            }
            self.memory.append(entries, done).await?;
            for (id, held) in seen {
                self.disk_state
                    .watch
                    .appended(self.disk_state.node, id, held);
            }
            self.sync_soon();
            Ok(())
        })
    }

    fn save_vote(&self, vote: Bytes) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            self.step()?;
            let decoded = wire::vote(&vote).map_err(invalid)?;
            self.disk_state
                .watch
                .vote_written(self.disk_state.node, decoded);
            self.sync_soon();
            self.memory.save_vote(vote).await
        })
    }

    fn save_committed(&self, committed: Bytes) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            self.step()?;
            self.memory.save_committed(committed).await?;
            self.disk_state
                .watch
                .committed_written(self.disk_state.node);
            Ok(())
        })
    }

    fn truncate_from(&self, index: u64) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            self.step()?;
            self.memory.truncate_from(index).await?;
            self.disk_state.watch.truncated(self.disk_state.node, index);
            Ok(())
        })
    }

    fn purge_to(&self, index: u64, marker: Bytes) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            self.step()?;
            self.memory.purge_to(index, marker).await?;
            self.disk_state.watch.purged(self.disk_state.node, index);
            Ok(())
        })
    }

    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<(u64, Bytes)>> {
        self.memory.read(range, bytes_max)
    }
}
