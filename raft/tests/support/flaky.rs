//! A state store with transient commit failures: the last failure is an error, and the one before
//! it a panic. Its snapshots can be slowed down to imitate a large state.
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use model::engine::overlay::Changes;
use model::error::Fault;
use parking_lot::Mutex;
use storage::state::memory::MemoryState;
use storage::state::{MarkedView, SnapshotInfo, SnapshotSink, StateStore};

pub(crate) struct FlakyState {
    pub(crate) inner: Arc<MemoryState>,
    pub(crate) failures: Arc<AtomicU64>,
    pub(crate) builds: Arc<Builds>,
}

/// How long a slow snapshot takes if it is not called off.
pub(crate) const SLOW_BUILD: Duration = Duration::from_secs(20);

/// Lets a test control the building of snapshots, and watch it.
#[derive(Default)]
pub(crate) struct Builds {
    pub(crate) are_slow: AtomicBool,
    pub(crate) is_one_under_way: AtomicBool,
    /// This many of the next operations on snapshots fail.
    pub(crate) failures: AtomicU64,
    /// The corruption that the state reports.
    pub(crate) corruption: Mutex<Option<String>>,
}

impl Builds {
    fn reject(&self) -> Result<(), Fault> {
        let left = |left: u64| left.checked_sub(1);
        let failures = &self.failures;
        match failures.try_update(Ordering::Relaxed, Ordering::Relaxed, left) {
            Ok(_) => Err(Fault("too many open files".to_owned())),
            Err(_) => Ok(()),
        }
    }

    fn build(&self, is_wanted: &dyn Fn() -> bool) {
        let end = Instant::now() + SLOW_BUILD;
        self.is_one_under_way.store(true, Ordering::Relaxed);
        while self.are_slow.load(Ordering::Relaxed) && is_wanted() && Instant::now() < end {
            std::thread::yield_now();
        }
        self.is_one_under_way.store(false, Ordering::Relaxed);
    }
}

impl StateStore for FlakyState {
    fn corruption(&self) -> Option<String> {
        self.builds.corruption.lock().clone()
    }
    fn note_corruption(&self, what: &str) {
        let mut corruption = self.builds.corruption.lock();
        corruption.get_or_insert_with(|| what.to_owned());
    }
    fn read(&self) -> Result<MarkedView, Fault> {
        self.inner.read()
    }
    fn commit(&self, changes: Changes, marker: Bytes) -> Result<(), Fault> {
        let left = |left: u64| left.checked_sub(1);
        match self
            .failures
            .try_update(Ordering::Relaxed, Ordering::Relaxed, left)
        {
            Ok(left) if left % 2 == 0 => panic!("a bad moment, on purpose"),
            Ok(_) => Err(Fault("a bad moment".to_owned())),
            Err(_) => self.inner.commit(changes, marker),
        }
    }
    fn make_durable(&self) -> Result<Bytes, Fault> {
        self.inner.make_durable()
    }
    fn build_snapshot_while(&self, is_wanted: &dyn Fn() -> bool) -> Result<SnapshotInfo, Fault> {
        self.builds.reject()?;
        self.builds.build(is_wanted);
        self.inner.build_snapshot_while(is_wanted)
    }
    fn snapshots(&self) -> Result<Vec<SnapshotInfo>, Fault> {
        self.inner.snapshots()
    }
    fn drop_snapshot(&self, id: &str) -> Result<(), Fault> {
        self.inner.drop_snapshot(id)
    }
    fn snapshot_chunks(
        &self,
        id: &str,
    ) -> Result<Box<dyn Iterator<Item = Result<Bytes, Fault>> + Send>, Fault> {
        self.builds.reject()?;
        self.inner.snapshot_chunks(id)
    }
    fn receive_snapshot(&self) -> Result<Box<dyn SnapshotSink>, Fault> {
        self.inner.receive_snapshot()
    }
    fn install_snapshot(&self, id: &str) -> Result<(), Fault> {
        self.builds.reject()?;
        self.inner.install_snapshot(id)
    }
}
