//! Runs openraft's own test suite on the adapters.
use std::sync::Arc;

use openraft::testing::log::{StoreBuilder, Suite};
use storage::directory_owner::DirectoryOwner;
use storage::log::LogStore;
use storage::log::memory::{MemoryLog, Syncing};
use storage::log::segment::SegmentLog;
use storage::state::StateStore;
use storage::state::memory::MemoryState;
use storage::state::rocks::RocksState;
use tempfile::TempDir;
use tokio::sync::broadcast;

use crate::options::Blocking;
use crate::recovery::shutdown;
use crate::store::log_store::Log;
use crate::store::snapshot::Durability;
use crate::store::state_machine::{AppliedState, StateMachine};
use crate::types::Types;

/// The adapters on `log` and `state`.
fn adapters(log: Arc<dyn LogStore>, state: Arc<dyn StateStore>) -> (Log, StateMachine) {
    let (guard, _) = shutdown::channel();
    let applied = Arc::new(AppliedState {
        durability: Arc::new(Durability::new(Arc::clone(&state), Blocking::Threads)),
        state,
        progress: Default::default(),
        events: broadcast::Sender::new(1),
        space: None,
        disk: Default::default(),
        applied_bytes: Default::default(),
        times: Arc::default(),
    });
    let machine = StateMachine::open(applied, guard.clone()).unwrap();
    // The suite purges entries that no state has applied.
    let log = Log::new(
        log,
        None,
        Arc::default(),
        Default::default(),
        1 << 20,
        guard,
    );
    (log, machine)
}

struct Memory;

impl StoreBuilder<Types, Log, StateMachine> for Memory {
    async fn build(&self) -> Result<((), Log, StateMachine), openraft::StorageError<Types>> {
        let log = Arc::new(MemoryLog::new(Syncing::AtOnce));
        let (log, machine) = adapters(log, Arc::new(MemoryState::new()));
        Ok(((), log, machine))
    }
}

#[tokio::test]
async fn openrafts_suite_passes_in_memory() {
    Suite::test_all(Memory).await.unwrap();
}

struct Disk;

impl StoreBuilder<Types, Log, StateMachine, TempDir> for Disk {
    async fn build(&self) -> Result<(TempDir, Log, StateMachine), openraft::StorageError<Types>> {
        let dir = tempfile::tempdir().unwrap();
        let owner = DirectoryOwner {
            cluster_id: "0123456789abcdef0123456789abcdef".to_owned(),
            node: 1,
            incarnation: [1; 16],
        };
        let options = storage::log::segment::Options {
            segment_bytes: 64 << 10,
            ..storage::log::segment::Options::default()
        };
        let log = SegmentLog::create(&dir.path().join("log"), &owner, options).unwrap();
        let options = storage::state::options::Options::default();
        let state = RocksState::create(&dir.path().join("state"), &owner, options).unwrap();
        let (log, machine) = adapters(Arc::new(log), Arc::new(state));
        Ok((dir, log, machine))
    }
}

#[tokio::test]
async fn openrafts_suite_passes_on_disk() {
    Suite::test_all(Disk).await.unwrap();
}
