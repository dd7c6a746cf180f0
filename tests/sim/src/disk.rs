//! One node's simulated disk: log and state in memory, each with a written and a synced tier. The
//! seed decides how long syncs take, which fail, and when the power is cut during a write.
mod log;
mod state;

use std::sync::{Arc, OnceLock};

use model::engine::view::View;
use model::error::Fault;
use parking_lot::{Mutex, MutexGuard};
use storage::log::memory::{MemoryLog, Syncing};
use storage::metadata::MemoryMetadata;
use storage::state::StateStore;
use storage::state::memory::MemoryState;

pub(crate) use self::log::SimLog;
pub(crate) use self::state::SimState;
use super::invariants::Monitor;
use super::trace::Trace;
use super::wire::{self, LogId};
use harness::rng::Rng;

/// How a disk behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DiskProfile {
    /// Shortest and longest duration of a sync.
    pub(crate) sync_ms: (u64, u64),
    /// `stalls` in a thousand syncs take up to this much longer.
    pub(crate) stall_ms: u64,
    pub(crate) stalls: u64,
}

/// Shared by the log and the state of one process.
#[derive(Clone)]
pub(crate) struct DiskState {
    pub(crate) node: u64,
    pub(crate) watch: Monitor,
    /// Why no process may start on this disk any more.
    pub(crate) corruption: Arc<OnceLock<String>>,
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    rng: Rng,
    disk_profile: DiskProfile,
    /// Number of writes until the power is cut, in the middle of whatever is going on.
    writes_until_power_cut: Option<u64>,
    has_lost_power: bool,
    fails_next_sync: bool,
    sync_delay_ms: u64,
}

/// A node's disk from one start of its process to the next.
#[derive(Clone)]
pub(crate) struct Disk {
    pub(crate) log: SimLog,
    pub(crate) state: SimState,
    pub(crate) metadata: MemoryMetadata,
    pub(crate) disk_state: DiskState,
}

impl DiskState {
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    /// Counts one more write. Fails if the power is gone.
    pub(crate) fn step(&self) -> Result<(), String> {
        let mut inner = self.lock();
        if let Some(left) = inner.writes_until_power_cut {
            inner.writes_until_power_cut = left.checked_sub(1);
            inner.has_lost_power |= inner.writes_until_power_cut.is_none();
        }
        if inner.has_lost_power {
            return Err("simulated power failure".to_owned());
        }
        Ok(())
    }

    pub(crate) fn sync_ms(&self) -> u64 {
        let mut inner = self.lock();
        let DiskProfile {
            sync_ms: (low, high),
            stall_ms,
            stalls,
        } = inner.disk_profile;
        let usual = inner.rng.between(low, high);
        if inner.rng.in_thousand(stalls) {
            return usual + inner.rng.below(stall_ms + 1);
        }
        usual
    }

    /// Draws how many unsynced writes of the log survive a power cut: mostly none or all.
    fn writes_left_by_power_cut(&self) -> usize {
        let rng = &mut self.lock().rng;
        let writes = match rng.below(4) {
            0..=1 => 0,
            2 => rng.below(6),
            _ => 1_000,
        };
        usize::try_from(writes).expect("a thousand")
    }

    /// Draws how many commits of the state survive that were not made durable.
    fn commits_left(&self) -> u64 {
        let rng = &mut self.lock().rng;
        match rng.below(3) {
            0 => 0,
            1 => rng.below(60),
            _ => rng.below(5),
        }
    }

    /// Returns whether this sync fails.
    pub(crate) fn take_failure(&self) -> bool {
        std::mem::take(&mut self.lock().fails_next_sync)
    }

    /// Cuts the power after this many more writes.
    pub(crate) fn cut_power_after(&self, writes: u64) {
        self.lock().writes_until_power_cut = Some(writes);
    }

    pub(crate) fn fail_next_sync(&self) {
        self.lock().fails_next_sync = true;
    }

    /// Makes each sync of the log take this much longer, including one in progress.
    pub(crate) fn delay_syncs(&self, ms: u64) {
        self.lock().sync_delay_ms = ms;
    }

    /// Cancels a planned power cut, a planned sync error and the delay of syncs.
    pub(crate) fn clear_faults(&self) {
        let mut inner = self.lock();
        inner.writes_until_power_cut = None;
        inner.fails_next_sync = false;
        inner.sync_delay_ms = 0;
    }

    /// Returns whether the power is cut. Nothing more may come out of this node then.
    pub(crate) fn has_lost_power(&self) -> bool {
        self.lock().has_lost_power
    }

    /// Returns the same settings for the next process.
    fn next_life(&self) -> Self {
        let inner = self.lock();
        Self {
            node: self.node,
            watch: self.watch.clone(),
            corruption: Arc::clone(&self.corruption),
            inner: Arc::new(Mutex::new(Inner {
                rng: inner.rng.clone(),
                disk_profile: inner.disk_profile,
                writes_until_power_cut: None,
                has_lost_power: false,
                fails_next_sync: false,
                sync_delay_ms: 0,
            })),
        }
    }
}

impl Disk {
    pub(crate) fn new(node: u64, watch: Monitor, rng: Rng, disk_profile: DiskProfile) -> Self {
        let disk_state = DiskState {
            node,
            watch,
            corruption: Arc::default(),
            inner: Arc::new(Mutex::new(Inner {
                rng,
                disk_profile,
                writes_until_power_cut: None,
                has_lost_power: false,
                fails_next_sync: false,
                sync_delay_ms: 0,
            })),
        };
        Self::with(
            disk_state,
            MemoryLog::new(Syncing::ByHand),
            MemoryState::new(),
            MemoryMetadata::default(),
            0,
        )
    }

    fn with(
        disk_state: DiskState,
        log: MemoryLog,
        state: MemoryState,
        metadata: MemoryMetadata,
        hash: u64,
    ) -> Self {
        Self {
            log: SimLog::new(log, disk_state.clone()),
            state: SimState::new(state, disk_state.clone(), hash),
            metadata,
            disk_state,
        }
    }

    /// Returns the disk that the next process finds. The old process's handles fail from now on.
    pub(crate) fn reborn(&self, is_power_cut: bool) -> Result<Self, String> {
        let left = is_power_cut.then(|| self.disk_state.writes_left_by_power_cut());
        let log = match left {
            Some(writes) => self.log.memory().power_cut_leaving(writes),
            None => self.log.memory().kill(),
        };
        let commits = self.disk_state.commits_left();
        let state = self.state.memory().crash_leaving(commits);
        let (at, hash) = look(&state)?;
        let node = self.disk_state.node;
        self.disk_state.watch.reborn(node, left, at, hash);
        let disk_state = self.disk_state.next_life();
        Ok(Self::with(
            disk_state,
            log,
            state,
            self.metadata.clone(),
            hash,
        ))
    }

    /// Copies a dead process's disk. The copy gets its own `Monitor`, because nodes on old copies
    /// break the other invariants.
    pub(crate) fn copy(&self) -> Result<Self, String> {
        let log = self.log.memory().kill();
        let state = self.state.memory().crash();
        let (_, hash) = look(&state)?;
        let disk_state = DiskState {
            watch: Monitor::new(Trace::default()),
            corruption: Arc::default(),
            ..self.disk_state.next_life()
        };
        Ok(Self::with(
            disk_state,
            log,
            state,
            self.metadata.copy(),
            hash,
        ))
    }
}

/// Returns up to where a state is applied, and its hash.
fn look(state: &MemoryState) -> Result<(Option<LogId>, u64), String> {
    let reading = state.read().map_err(|fault| fault.to_string())?;
    let at = wire::applied(&reading.marker)?;
    let hash = hash_all(&reading.view).map_err(|fault| fault.to_string())?;
    Ok((at, hash))
}

/// Hashes a state. The order of its pairs does not matter, so each commit can update the hash.
pub(crate) fn hash_all(view: &impl View) -> Result<u64, Fault> {
    let mut hash = 0;
    for pair in view.scan(&[], &[]) {
        let (key, value) = pair?;
        hash ^= hash_pair(&key, &value);
    }
    Ok(hash)
}

fn hash_pair(key: &[u8], value: &[u8]) -> u64 {
    use std::hash::{DefaultHasher, Hasher};
    let mut hasher = DefaultHasher::new();
    hasher.write_usize(key.len());
    hasher.write(key);
    hasher.write(value);
    hasher.finish()
}
