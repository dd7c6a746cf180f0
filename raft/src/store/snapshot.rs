//! Builds snapshots, decides which to retain, and ensures that the state is durable before the log is purged.
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use model::error::Fault;
use openraft::storage::{RaftSnapshotBuilder, Snapshot};
use storage::state::{SnapshotInfo, StateStore};
use tokio::time::Instant;

use crate::codec;
use crate::options::Blocking;
use crate::recovery::shutdown::ShutdownGuard;
use crate::types::{LogId, SnapshotMeta, StoredMembership, Types, index_of};

/// The first and the longest pause before a failed snapshot is tried again.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The snapshot that openraft passes around. Its bytes stay in the store.
#[derive(Clone)]
pub(crate) struct SnapshotData {
    pub(crate) durability: Arc<Durability>,
    pub(crate) info: SnapshotInfo,
}

pub(crate) type SnapshotOf = openraft::alias::SnapshotOf<Types, SnapshotData>;

/// Knows up to which index the state survives a power cut. The log may be purged up to there only.
pub(crate) struct Durability {
    pub(crate) state: Arc<dyn StateStore>,
    blocking: Blocking,
    index: AtomicU64,
}

impl Durability {
    pub(crate) fn new(state: Arc<dyn StateStore>, blocking: Blocking) -> Self {
        Self {
            state,
            blocking,
            index: AtomicU64::new(0),
        }
    }

    pub(crate) fn index(&self) -> u64 {
        self.index.load(Ordering::Acquire)
    }

    fn note(&self, index: u64) {
        self.index.fetch_max(index, Ordering::AcqRel);
    }

    /// Makes the state durable up to `index`.
    ///
    /// # Errors
    /// When the disk fails, or the state has not been applied as far.
    pub(crate) async fn ensure(self: &Arc<Self>, index: u64) -> io::Result<()> {
        if self.index() >= index {
            return Ok(());
        }
        let this = Arc::clone(self);
        let durable = self.work(move || this.make()).await?;
        if durable >= index {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "cannot purge the log up to {index}: the state is durable only up to {durable}"
        )))
    }

    /// Does long work on the state, on a thread where blocking does not delay heartbeats.
    pub(crate) async fn work<T, W>(&self, work: W) -> io::Result<T>
    where
        T: Send + 'static,
        W: FnOnce() -> Result<T, Fault> + Send + 'static,
    {
        let done = match self.blocking {
            Blocking::Threads => tokio::task::spawn_blocking(work).await,
            Blocking::InPlace => Ok(work()),
        };
        match done {
            Ok(result) => result.map_err(io::Error::other),
            Err(error) => Err(io::Error::other(format!(
                "a state operation was aborted: {error}"
            ))),
        }
    }

    /// Repeats `work` until it succeeds; `what` names it in log messages. A full disk or too many open files
    /// are temporary. It ends when data is corrupt, or when openraft is closed.
    ///
    /// # Errors
    /// The last one, when trying again makes no sense.
    pub(crate) async fn repeat<T, F>(
        &self,
        guard: &ShutdownGuard,
        what: &str,
        mut work: impl FnMut() -> F,
    ) -> io::Result<T>
    where
        F: Future<Output = io::Result<T>>,
    {
        let mut pause = PAUSE_MIN;
        loop {
            let error = match work().await {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            if guard.is_shutting_down() || self.state.corruption().is_some() {
                return Err(error);
            }
            let retry_in_ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
            tracing::warn!(%error, retry_in_ms, "{what} failed; retrying");
            metrics::counter!("yin_raft_snapshot_failures_total").increment(1);
            tokio::select! {
                biased;
                () = guard.shutdown_begun() => return Err(error),
                () = tokio::time::sleep(pause) => pause = (2 * pause).min(PAUSE_MAX),
            }
        }
    }

    /// Returns the current snapshot, see [`Durability::furthest`].
    pub(crate) async fn current(self: &Arc<Self>) -> io::Result<Option<SnapshotOf>> {
        let this = Arc::clone(self);
        let furthest = self.work(move || this.furthest()).await?;
        let current = furthest.map(|held| snapshot_of(self, held.info));
        Ok(current.transpose()?)
    }

    /// Returns all snapshots on this disk, the last begun last.
    fn held(&self) -> Result<Vec<LocalSnapshot>, Fault> {
        let held = self.state.snapshots()?.into_iter().map(|info| {
            let reach = codec::decode_marker(&info.marker)?.last_log_id;
            Ok(LocalSnapshot { info, reach })
        });
        held.collect()
    }

    /// Returns whether the snapshot `id` is on this disk.
    pub(crate) fn holds(&self, id: &str) -> bool {
        let held = self.state.snapshots();
        // If the store cannot tell, it may be there.
        held.map_or(true, |held| held.iter().any(|info| info.id == id))
    }

    /// Returns the current snapshot: the one that reaches furthest. One that was long in progress may arrive
    /// after a newer one was built, and the log behind the newer one is gone by then.
    fn furthest(&self) -> Result<Option<LocalSnapshot>, Fault> {
        Ok(self.held()?.into_iter().max_by_key(|held| held.reach))
    }

    /// Removes the snapshots that are not needed any more.
    pub(crate) fn tidy(&self) -> Result<(), Fault> {
        let held = self.held()?;
        for old in superfluous(&held, self.applied()?) {
            self.state.drop_snapshot(&old.info.id)?;
        }
        Ok(())
    }

    /// Builds a snapshot of all that is applied. Stops early when `is_wanted` returns false.
    fn build(&self, is_wanted: &dyn Fn() -> bool) -> Result<SnapshotInfo, Fault> {
        // The log behind a snapshot is purged, so all that the snapshot holds has to survive a
        // power cut in the state as well.
        self.make()?;
        let info = self.state.build_snapshot_while(is_wanted)?;
        self.tidy()?;
        Ok(info)
    }

    /// Makes all that is applied durable; returns its index.
    fn make(&self) -> Result<u64, Fault> {
        let marker = self.state.make_durable()?;
        let durable = codec::marker_index(&marker)?;
        // A received snapshot is durable even before it is installed: the next start installs it before it
        // looks at the log.
        let held = self.furthest()?.and_then(|held| held.reach);
        let durable = durable.max(index_of(held.as_ref()));
        self.note(durable);
        Ok(durable)
    }

    pub(crate) fn note_corruption(&self, what: &str) {
        self.state.note_corruption(what);
    }

    /// Returns the last applied entry's id.
    pub(crate) fn applied(&self) -> Result<Option<LogId>, Fault> {
        Ok(codec::decode_marker(&self.state.read()?.marker)?.last_log_id)
    }

    /// Returns the membership, as far as the log is applied.
    pub(crate) fn membership(&self) -> Result<StoredMembership, Fault> {
        Ok(codec::decode_marker(&self.state.read()?.marker)?.last_membership)
    }

    /// Takes a snapshot that reaches to `applied`, unless there is one.
    pub(crate) fn cover(&self, applied: LogId) -> Result<(), Fault> {
        let held = self.furthest()?.and_then(|held| held.reach);
        if held >= Some(applied) {
            return Ok(());
        }
        self.build(&|| true).map(drop)
    }

    /// Replaces the state by `snapshot`.
    pub(crate) fn install(&self, snapshot: &SnapshotData) -> Result<SnapshotMeta, Fault> {
        if Arc::ptr_eq(&self.state, &snapshot.durability.state) {
            self.state.install_snapshot(&snapshot.info.id)?;
        } else {
            // From another store: only openraft's test suite does that, as it has no network.
            let mut sink = self.state.receive_snapshot()?;
            for chunk in snapshot
                .durability
                .state
                .snapshot_chunks(&snapshot.info.id)?
            {
                sink.write(&chunk?)?;
            }
            self.state.install_snapshot(&sink.finish()?.id)?;
        }
        let meta = codec::decode_marker(&self.state.read()?.marker)?;
        self.note(index_of(meta.last_log_id.as_ref()));
        self.tidy()?;
        Ok(meta)
    }
}

/// A snapshot on this disk, and the last entry in it.
struct LocalSnapshot {
    info: SnapshotInfo,
    reach: Option<LogId>,
}

/// Returns the snapshots that are not needed when the state has reached `applied`. Two are needed: the one
/// that reaches furthest, and the last one beyond `applied`, which may be about to be installed. In `held`,
/// the last begun comes last.
fn superfluous(
    held: &[LocalSnapshot],
    applied: Option<LogId>,
) -> impl Iterator<Item = &LocalSnapshot> {
    let numbered = || held.iter().enumerate();
    let furthest = numbered().max_by_key(|(_, held)| held.reach);
    let coming = numbered().rfind(|(_, held)| held.reach > applied);
    let needed = [furthest, coming].map(|needed| needed.map(|(number, _)| number));
    numbered()
        .filter(move |(number, _)| !needed.contains(&Some(*number)))
        .map(|(_, held)| held)
}

/// Converts the snapshot `info` of this disk for openraft.
pub(crate) fn snapshot_of(
    durability: &Arc<Durability>,
    info: SnapshotInfo,
) -> Result<SnapshotOf, codec::Malformed> {
    Ok(Snapshot {
        meta: codec::decode_marker(&info.marker)?,
        snapshot: SnapshotData {
            durability: Arc::clone(durability),
            info,
        },
    })
}

/// Takes snapshots of the applied state, off the async threads.
pub(crate) struct Builder {
    pub(crate) durability: Arc<Durability>,
    pub(crate) guard: ShutdownGuard,
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = SnapshotData;

    /// Tries again until it succeeds, because openraft ends when this fails.
    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf> {
        let what = "building a snapshot";
        self.durability
            .repeat(&self.guard, what, || self.build())
            .await
    }
}

impl Builder {
    async fn build(&self) -> io::Result<SnapshotOf> {
        let durability = Arc::clone(&self.durability);
        let guard = self.guard.clone();
        let build = move || {
            // The supervisor waits for this build when it closes openraft, so the build has to stop early.
            let is_wanted = || !guard.is_shutting_down();
            durability.build(&is_wanted)
        };
        let start = Instant::now();
        let info = self.durability.work(build).await?;
        let elapsed_ms = u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
        metrics::counter!("yin_raft_snapshots_built_total").increment(1);
        tracing::info!(
            snapshot = info.id,
            bytes = info.bytes,
            elapsed_ms,
            "snapshot built"
        );
        Ok(snapshot_of(&self.durability, info)?)
    }
}

/// Installs a snapshot that was received in full before this process began, but not installed.
///
/// openraft would install it at its start too, but keep entries that were never committed and differ from the
/// snapshot's. [`crate::store::reconcile`] cuts them off in between.
pub(crate) async fn finish_interrupted(durability: &Arc<Durability>) -> io::Result<()> {
    let this = Arc::clone(durability);
    let install = move || {
        let Some(LocalSnapshot { info, reach }) = this.furthest()? else {
            return Ok(());
        };
        if reach <= this.applied()? {
            return this.tidy();
        }
        tracing::info!(
            snapshot = info.id,
            "installing a previously received snapshot"
        );
        let id = info.id.clone();
        let durability = Arc::clone(&this);
        match this.install(&SnapshotData { durability, info }) {
            // The snapshot was corrupt. The next step checks whether the log still has its entries.
            Err(error) if !this.holds(&id) => {
                tracing::error!(%error, "a previously received snapshot is missing");
                Ok(())
            }
            installed => installed.map(drop),
        }
    };
    durability.work(install).await
}
