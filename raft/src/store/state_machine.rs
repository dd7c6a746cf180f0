//! The replicated state machine, built on the `StateStore` trait. It applies committed entries in rounds, each
//! in one atomic commit.
//!
//! It knows that entries contain commands, but does not interpret them. Replies and events are sent only after
//! the commit, so a client that is notified of a change can read it.
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use model::engine::apply::apply_all;
use model::engine::command::{Command, Reply};
use model::engine::event::Event;
use model::error::Fault;
use openraft::OptionalSend;
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use storage::state::StateStore;
use tokio::sync::broadcast;

use crate::codec;
use crate::options::{DiskProbe, DiskSpace};
use crate::read::progress::Progress;
use crate::recovery::shutdown::ShutdownGuard;
use crate::store::disk_monitor::DiskMonitor;
use crate::store::snapshot::{Builder, Durability, SnapshotData, SnapshotOf};
use crate::subscriber::Applied;
use crate::time::entry_times::{EntryMoment, EntryTimes};
use crate::types::{
    CommandBatch, Entry, LogId, Payload, Replies, SnapshotMeta, StoredMembership, Types, index_of,
};

/// A round is committed when its commands reach this many bytes.
const ROUND_BYTES: usize = 1 << 20;
/// Rounds with at most this many bytes of commands are applied on the async thread. A few commands take less
/// time than waking a blocking thread, which on an idle node is most of a write.
const INLINE_BYTES: usize = 4 << 10;

/// What this node has applied, for the state machine and the rest of the replica. It outlives restarts of
/// openraft.
pub(crate) struct AppliedState {
    pub(crate) state: Arc<dyn StateStore>,
    pub(crate) durability: Arc<Durability>,
    pub(crate) progress: Progress,
    pub(crate) events: broadcast::Sender<Applied>,
    pub(crate) space: Option<DiskProbe>,
    /// Bytes of all commands that this node has applied since it started.
    pub(crate) applied_bytes: AtomicU64,
    pub(crate) times: Arc<EntryTimes>,
    pub(crate) disk: DiskMonitor,
}

impl AppliedState {
    pub(crate) fn disk_space(&self) -> DiskSpace {
        self.space
            .as_ref()
            .map_or(DiskSpace::Sufficient, |measure| measure())
    }
}

pub(crate) struct StateMachine {
    applied: Arc<AppliedState>,
    meta: SnapshotMeta,
    guard: ShutdownGuard,
}

impl StateMachine {
    /// Continues from what the state has applied.
    pub(crate) fn open(applied: Arc<AppliedState>, guard: ShutdownGuard) -> Result<Self, Fault> {
        let meta = codec::decode_marker(&applied.state.read()?.marker)?;
        applied
            .progress
            .advance(index_of(meta.last_log_id.as_ref()));
        Ok(Self {
            applied,
            meta,
            guard,
        })
    }

    async fn commit(&mut self, round: Round) -> io::Result<()> {
        let Some(last) = round.last else {
            return Ok(());
        };
        let count = u64::try_from(round.batches.len()).unwrap_or(u64::MAX);
        let entries = (last.index() + 1).saturating_sub(count)..=last.index();
        self.applied
            .times
            .note(entries.clone(), EntryMoment::Applying);
        let membership = round
            .membership
            .unwrap_or(self.meta.last_membership.clone());
        let work = Work {
            state: Arc::clone(&self.applied.state),
            disk: self.applied.disk.clone(),
            batches: round.batches,
            marker: codec::encode_marker(Some(last), &membership),
        };
        let done = if round.bytes <= INLINE_BYTES {
            // openraft does not notice a panic of its worker task. On blocking threads, panics are caught
            // anyway.
            catch_unwind(AssertUnwindSafe(|| work.run()))
                .unwrap_or_else(|_| Err(Fault("applying a command panicked".to_owned())))
                .map_err(io::Error::other)?
        } else {
            self.applied.durability.work(move || work.run()).await?
        };
        if done.events.iter().any(Event::needs_sync) {
            let state = Arc::clone(&self.applied.state);
            let sync = move || state.make_durable();
            self.applied.durability.work(sync).await?;
        }
        self.meta = SnapshotMeta {
            last_log_id: Some(last),
            last_membership: membership,
        };
        let bytes = u64::try_from(round.bytes).unwrap_or(u64::MAX);
        self.applied
            .applied_bytes
            .fetch_add(bytes, Ordering::Relaxed);
        self.applied.times.note(entries, EntryMoment::Applied);
        self.applied.progress.advance(last.index());
        self.publish(last.index(), Some(done.events.into()));
        respond(round.responders, done.replies)
    }

    fn publish(&self, index: u64, events: Option<Arc<[Event]>>) {
        // This fails only if there is no subscriber.
        let _ = self.applied.events.send(Applied { index, events });
    }

    fn builder(&self) -> Builder {
        Builder {
            durability: Arc::clone(&self.applied.durability),
            guard: self.guard.clone(),
        }
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.meta.last_log_id, self.meta.last_membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        let mut round = Round::default();
        while let Some((entry, responder)) = entries.try_next().await? {
            round.push(entry.log_id, entry.payload, responder);
            if round.bytes >= ROUND_BYTES {
                self.commit(std::mem::take(&mut round)).await?;
            }
        }
        self.commit(round).await
    }

    /// Defers a snapshot while the disk is nearly full, because it would use up the rest.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        let is_low = self.applied.disk_space() != DiskSpace::Sufficient;
        if is_low && !force {
            tracing::warn!("snapshot deferred: the disk is nearly full");
            return None;
        }
        Some(self.builder())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.builder()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> io::Result<()> {
        let durability = &self.applied.durability;
        let id = snapshot.info.id.clone();
        // A failure leaves the old state in place, so this is tried again, unless the snapshot was corrupt.
        let install = || async {
            let this = Arc::clone(durability);
            let snapshot = snapshot.clone();
            let installed = durability.work(move || this.install(&snapshot)).await;
            match installed {
                Err(error) if !durability.holds(&id) => Ok(Err(error)),
                installed => installed.map(Ok),
            }
        };
        let what = "installing a snapshot";
        let installed = durability.repeat(&self.guard, what, install).await??;
        if installed != *meta {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!(
                    "snapshot {id} contains {installed:?}, but its metadata specifies {meta:?}"
                ),
            ));
        }
        self.meta = installed;
        let index = index_of(self.meta.last_log_id.as_ref());
        tracing::info!(snapshot = id, index, "snapshot installed");
        metrics::counter!("yin_raft_snapshots_installed_total").increment(1);
        self.applied.progress.advance(index);
        self.publish(index, None);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf>> {
        self.applied.durability.current().await
    }
}

/// Entries that are applied in one commit.
#[derive(Default)]
struct Round {
    last: Option<LogId>,
    /// The newest membership among them.
    membership: Option<StoredMembership>,
    /// One element per entry; `None` for an entry without commands.
    batches: Vec<Option<CommandBatch>>,
    responders: Vec<Option<ApplyResponder<Types>>>,
    bytes: usize,
}

impl Round {
    fn push(&mut self, id: LogId, payload: Payload, responder: Option<ApplyResponder<Types>>) {
        self.last = Some(id);
        self.responders.push(responder);
        self.batches.push(match payload {
            Payload::Blank => None,
            Payload::Normal(batch) => {
                self.bytes += batch.0.len();
                Some(batch)
            }
            Payload::Membership(membership) => {
                self.membership = Some(StoredMembership::new(Some(id), membership));
                None
            }
        });
    }
}

/// The part of a round that may block.
struct Work {
    disk: DiskMonitor,
    state: Arc<dyn StateStore>,
    batches: Vec<Option<CommandBatch>>,
    marker: Bytes,
}

struct AppliedRound {
    /// One element per entry.
    replies: Vec<Replies>,
    events: Vec<Event>,
}

impl Work {
    /// # Errors
    /// When this node cannot access its state or decode a command. It must stop then, since other replicas
    /// may well succeed.
    fn run(self) -> Result<AppliedRound, Fault> {
        let mut counts = Vec::with_capacity(self.batches.len());
        let mut commands: Vec<Command> = Vec::new();
        for batch in &self.batches {
            let before = commands.len();
            if let Some(batch) = batch {
                commands.append(&mut codec::decode_batch(batch)?);
            }
            counts.push(commands.len() - before);
        }
        if commands.is_empty() {
            self.state
                .commit(model::engine::overlay::Changes::new(), self.marker)?;
            let replies = counts.iter().map(|_| Replies::default()).collect();
            return Ok(AppliedRound {
                replies,
                events: Vec::new(),
            });
        }
        let applied = apply_all(&self.state.read()?.view, commands)?;
        let _operation = self.disk.begin_write();
        self.state.commit(applied.changes, self.marker)?;
        Ok(AppliedRound {
            replies: share_out(applied.replies, &counts)?,
            events: applied.events,
        })
    }
}

/// Applies entries to a state that no replica runs on. They must follow the last one that it has.
///
/// # Errors
/// As for a running replica: when this machine cannot access the state or decode a command.
pub(crate) fn replay(state: &Arc<dyn StateStore>, entries: Vec<Entry>) -> Result<(), Fault> {
    let before = codec::decode_marker(&state.read()?.marker)?;
    let mut round = Round::default();
    for entry in entries {
        round.push(entry.log_id, entry.payload, None);
    }
    let Some(last) = round.last else {
        return Ok(());
    };
    let membership = round.membership.unwrap_or(before.last_membership);
    let work = Work {
        state: Arc::clone(state),
        disk: DiskMonitor::default(),
        batches: round.batches,
        marker: codec::encode_marker(Some(last), &membership),
    };
    work.run().map(drop)
}

/// Returns the replies to each entry's own commands.
fn share_out(replies: Vec<Reply>, counts: &[usize]) -> Result<Vec<Replies>, Fault> {
    if replies.len() != counts.iter().sum::<usize>() {
        return Err(Fault(
            "the model did not return exactly one reply per command".to_owned(),
        ));
    }
    let mut replies = replies.into_iter();
    Ok(counts
        .iter()
        .map(|count| Replies(replies.by_ref().take(*count).collect()))
        .collect())
}

fn respond(
    responders: Vec<Option<ApplyResponder<Types>>>,
    replies: Vec<Replies>,
) -> io::Result<()> {
    for (responder, replies) in responders.into_iter().zip(replies) {
        if let Some(responder) = responder {
            responder.send(replies);
        }
    }
    Ok(())
}
