//! Batches the writes queued on the leader into log entries.
//!
//! When the log can accept another entry, all queued writes go into it. Under load an entry therefore carries
//! many commands, while a single write is proposed immediately. A few entries are in flight concurrently, so a
//! batch need not wait for the previous one's sync.
//!
//! An entry costs about ten times as much as one more command in it, so its first write may wait for others: see
//! [`super::group_commit`].
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join;
use model::account::token::TokenHash;
use model::engine::command::{Command, Operation, Reply, RequestId};
use model::engine::level;
use model::time::Timestamp;
use openraft::errors::{ClientWriteError, ForwardToLeader, RaftError};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::codec::SequenceBuilder;
use crate::core::{Core, yield_to_others};
use crate::election;
use crate::interface::Error;
use crate::members::old_builds;
use crate::message::{Write, WriteOutcome};
use crate::options::FAR_IN_FLIGHT_MAX;
use crate::queued::{Missing, MissingReason, OutcomeReceiver, QueuedWrite, queued_write};
use crate::read::session_lease::SessionKey;
use crate::read::session_lease::leader::{begin_revocation, revoke_leases};
use crate::status;
use crate::time::entry_times::EntryMoment;
use crate::types::{CommandBatch, Types};
use crate::write::group_commit::InFlight;

/// Proposes `write` of a client of this node, if this node leads. Waits at most `timeout` for its outcome.
pub(crate) async fn propose(core: &Core, write: Write, timeout: Duration) -> WriteOutcome {
    core.write_origins.note(core.me(), 1);
    let node = core.me();
    let actor = write.actor;
    let deadline = Instant::now() + timeout;
    let receiver = match enqueue(core, write) {
        ControlFlow::Continue(receiver) => receiver,
        ControlFlow::Break(outcome) => return outcome,
    };
    // Other nodes begin to give up the session while the write is committed.
    let session = actor.map(SessionKey::from);
    let revoking = revoke_leases(core, node, session.as_slice(), deadline);
    let (outcome, _) = join(wait_for_outcome(core, receiver, deadline), revoking).await;
    // Revoke again, because a node may have got the session in between, without the write.
    if revoke_leases(core, node, &affected_sessions(actor, &outcome), deadline).await {
        return outcome;
    }
    WriteOutcome::Unknown {
        reason: super::NOT_REVOKED.to_owned(),
    }
}

/// Like [`propose`], for a batch from clients of `node`. The outcomes are in the same order.
///
/// The batch does not wait for a revocation, or an unresponsive holder would delay all users of `node`. A write that
/// needs one gets [`WriteOutcome::Revoking`].
pub(crate) async fn propose_forwarded(
    core: &Arc<Core>,
    node: u64,
    writes: Vec<Write>,
    timeout: Duration,
) -> Vec<WriteOutcome> {
    let deadline = Instant::now() + timeout;
    // All enter the queue before the first outcome is awaited, so that they share an entry.
    let entered = Vec::from_iter(writes.into_iter().map(|it| (it.actor, enqueue(core, it))));
    let accepted = entered.iter().filter(|(_, it)| it.is_continue());
    begin_revocation(
        core,
        node,
        &SessionKey::sorted(accepted.filter_map(|(actor, _)| *actor)),
    );
    let mut outcomes = Vec::with_capacity(entered.len());
    for (actor, entered) in entered {
        let outcome = match entered {
            ControlFlow::Continue(receiver) => wait_for_outcome(core, receiver, deadline).await,
            ControlFlow::Break(outcome) => outcome,
        };
        let sessions = affected_sessions(actor, &outcome);
        outcomes.push(match outcome {
            WriteOutcome::Done { reply, index } if !core.sessions.are_released(node, &sessions) => {
                WriteOutcome::Revoking {
                    reply,
                    index,
                    sessions,
                }
            }
            _ => outcome,
        });
    }
    outcomes
}

/// Returns the sorted sessions that other nodes must give up before `outcome` is acknowledged.
fn affected_sessions(actor: Option<TokenHash>, outcome: &WriteOutcome) -> Vec<SessionKey> {
    let WriteOutcome::Done { reply, .. } = outcome else {
        return Vec::new();
    };
    let mut sessions = Vec::from_iter(actor.map(SessionKey::from));
    // The holder of an ended session must learn of that before its next read.
    if let Reply::SessionsEnded { sessions: ended } = reply {
        sessions.extend(ended.iter().map(|id| SessionKey(id.0)));
        sessions.sort_unstable();
        sessions.dedup();
    }
    sessions
}

fn enqueue(core: &Core, write: Write) -> ControlFlow<WriteOutcome, OutcomeReceiver> {
    check(core, write.operation.is_essential())?;
    check_upgraded(core, &write.operation)?;
    check_level(core, write.operation.level())?;
    let (queued, receiver) = queued_write(write);
    match core.proposals.try_send(queued) {
        Ok(()) => {
            core.proposal_queued.notify_one();
            ControlFlow::Continue(receiver)
        }
        Err(mpsc::error::TrySendError::Full(_)) => {
            metrics::counter!("yin_raft_writes_rejected_total", "reason" => "queue").increment(1);
            ControlFlow::Break(core.rejected("the leader's write queue is full"))
        }
        Err(mpsc::error::TrySendError::Closed(_)) => {
            ControlFlow::Break(core.rejected("this replica is stopping"))
        }
    }
}

/// Waits for the outcome of a queued write. If there is none in time, the proposer may or may not have taken
/// the write: [`Missing`] tells the two apart.
async fn wait_for_outcome(
    core: &Core,
    receiver: OutcomeReceiver,
    deadline: Instant,
) -> WriteOutcome {
    let missing = match receiver.outcome(deadline).await {
        Ok(outcome) => return outcome,
        Err(missing) => missing,
    };
    let unknown = |reason: &str| WriteOutcome::Unknown {
        reason: reason.to_owned(),
    };
    match missing {
        Missing::Untaken(MissingReason::Stopped) => core.rejected("this replica is stopping"),
        Missing::Untaken(MissingReason::Late) => {
            core.rejected("the write timed out in the leader's queue")
        }
        Missing::Taken(MissingReason::Stopped) => {
            unknown("the replica stopped while waiting for a quorum")
        }
        Missing::Taken(MissingReason::Late) => unknown("timed out waiting for a quorum"),
    }
}

/// Rejects a write if this node does not lead, or disk space is lacking.
fn check(core: &Core, is_essential: bool) -> ControlFlow<WriteOutcome> {
    let leader = core.leader().leader;
    if leader != Some(core.me()) {
        return ControlFlow::Break(WriteOutcome::NotLeader { leader });
    }
    let is_quorum_low = core.is_quorum_low.load(Ordering::Relaxed);
    // A sole voter's own, more recent measurement overrides that of the quorum.
    let is_allowed = is_essential || !core.is_disk_low();
    if (core.is_disk_low() || is_quorum_low) && is_allowed && core.may_use_reserve() {
        return ControlFlow::Continue(());
    }
    if core.is_disk_low() {
        return ControlFlow::Break(core.rejected("the disk is nearly full on the leader"));
    }
    if is_quorum_low {
        let reason = "the disk is nearly full on a majority of the voters";
        return ControlFlow::Break(core.rejected(reason));
    }
    ControlFlow::Continue(())
}

/// Keeps commands out of the log until this build serves at the cluster's level. The sender retries meanwhile.
fn check_upgraded(core: &Core, operation: &Operation) -> ControlFlow<WriteOutcome> {
    let is_first = matches!(
        operation,
        Operation::Bootstrap(_) | Operation::RaiseLevel(_)
    );
    if is_first || old_builds::is_upgraded(core) {
        return ControlFlow::Continue(());
    }
    ControlFlow::Break(WriteOutcome::NotLeader { leader: None })
}

/// Keeps a command out of the log while some members may not know it.
fn check_level(core: &Core, needed: u32) -> ControlFlow<WriteOutcome> {
    match level_obstacle(core, needed) {
        Some(reason) => ControlFlow::Break(core.rejected(&reason)),
        None => ControlFlow::Continue(()),
    }
}

/// Returns why this node does not know the cluster to be at the level `needed`.
pub(crate) fn level_obstacle(core: &Core, needed: u32) -> Option<String> {
    if needed == level::UNSET {
        return None;
    }
    match core.level() {
        Ok(level) if level >= needed => None,
        Ok(level) => Some(format!(
            "this operation requires feature level {needed}, but the cluster is at level \
             {level}: `yin status` shows which nodes must be upgraded"
        )),
        Err(error) => Some(error.to_string()),
    }
}

/// Runs until the replica stops.
pub(crate) async fn run(core: Arc<Core>, mut queue: mpsc::Receiver<QueuedWrite>) {
    let mut stopping = core.stopping.subscribe();
    let mut in_flight = InFlight::new();
    // The first write of a new leader that has not compared clocks yet. Others wait in the queue.
    let mut held: Option<QueuedWrite> = None;
    loop {
        let has_capacity = in_flight.len() < core.options.limits.entries_in_flight_max
            || (in_flight.len() < FAR_IN_FLIGHT_MAX && is_quorum_far(&core));
        let first = tokio::select! {
            biased;
            _ = stopping.wait_for(|is_stopping| *is_stopping) => return,
            writes = in_flight.next() => {
                in_flight.note_end(writes, queue.len());
                continue;
            }
            () = core.stamps.opened(core.heartbeat()), if held.is_some() => held.take(),
            first = queue.recv(), if has_capacity && held.is_none() => first,
        };
        let Some(first) = first else { return };
        let waiting = || 1 + queue.len();
        in_flight
            .wait_for_group(first.waited(), waiting, &core.proposal_queued)
            .await;
        yield_to_others().await;
        match stamp(&core) {
            Ok(Some(stamp)) => {
                if let Some(entry) = gather(&core, stamp, first, &mut queue) {
                    let writes = entry.responses.len();
                    let proposed = entry.propose(&core);
                    in_flight.push(writes, proposed.map(move |()| writes));
                }
            }
            Ok(None) => held = Some(first),
            // A caller that gave up has already returned the same error.
            Err(no) => {
                if let Some((_, response)) = first.take() {
                    drop(response.send(no));
                }
            }
        }
    }
}

/// Returns whether every majority includes a voter that is further away than the network profile assumes.
fn is_quorum_far(core: &Core) -> bool {
    let voters = core.status.borrow().voters.clone();
    2 * voters.iter().filter(|it| core.is_far(it.0)).count() >= voters.len().max(1)
}

/// Proposes a command of the leader itself, ahead of all waiting writes.
pub(crate) async fn command(
    core: &Core,
    operation: Operation,
    stamp: Timestamp,
    issued: Timestamp,
) -> WriteOutcome {
    if let ControlFlow::Break(no) = check(core, operation.is_essential()) {
        return no;
    }
    let Ok(raft) = core.raft() else {
        return WriteOutcome::NotLeader { leader: None };
    };
    let mut builder = SequenceBuilder::new();
    builder.push(&Command {
        request: own_request(core),
        issued,
        stamp,
        actor: None,
        operation,
    });
    let batch = CommandBatch(builder.finish());
    let unknown = |reason: &str| WriteOutcome::Unknown {
        reason: reason.to_owned(),
    };
    match tokio::time::timeout(core.election() * 4, raft.client_write(batch)).await {
        Ok(Ok(written)) => match written.data.0.into_iter().next() {
            Some(reply) => WriteOutcome::Done {
                reply,
                index: written.log_id.index(),
            },
            None => unknown("the write was committed without a reply"),
        },
        Ok(Err(error)) => not_written(error),
        Err(_) => unknown("timed out waiting for a quorum"),
    }
}

/// Returns a new request id. A term has only one leader, which numbers its commands. The ids of clients are
/// 16 random bytes, and do not start like a small number.
fn own_request(core: &Core) -> RequestId {
    let number = core.own_requests.fetch_add(1, Ordering::Relaxed);
    let term = core.leader().term.to_be_bytes();
    let number = number.to_be_bytes();
    let mut request = [0; 16];
    request[..8].copy_from_slice(&term);
    request[8..].copy_from_slice(&number);
    RequestId(request)
}

/// The commands of one entry, and where their outcomes go.
struct NextEntry {
    batch: CommandBatch,
    responses: Vec<oneshot::Sender<WriteOutcome>>,
    /// How long the oldest of them was in the queue.
    waited: Duration,
}

/// Returns one stamp for a whole entry, since the log gives the order of its commands. Returns `None` until
/// this leader has compared clocks, and has applied what was committed before it started.
fn stamp(core: &Core) -> Result<Option<Timestamp>, WriteOutcome> {
    let leadership = core.leader();
    if leadership.leader != Some(core.me()) {
        let leader = leadership.leader;
        return Err(WriteOutcome::NotLeader { leader });
    }
    if !*core.is_recovered.borrow() {
        return Ok(None);
    }
    let stamp = core
        .stamps
        .stamp(leadership.term, &*core.clock, || core.log_time());
    stamp.map_err(|error| core.rejected(&error.to_string()))
}

/// Puts the waiting writes into one entry, up to its limits.
fn gather(
    core: &Core,
    stamp: Timestamp,
    first: QueuedWrite,
    queue: &mut mpsc::Receiver<QueuedWrite>,
) -> Option<NextEntry> {
    let limits = &core.options.limits;
    // It has waited longest of all.
    let waited = first.waited();
    let mut builder = SequenceBuilder::new();
    let mut responses = Vec::new();
    let mut next = Some(first);
    while let Some(queued) = next {
        // `None` if the caller has given up, here or at the node that forwarded the write.
        if let Some((write, response)) = queued.take() {
            let Write {
                request,
                issued,
                actor,
                operation,
            } = write;
            builder.push(&Command {
                request,
                issued,
                stamp,
                actor,
                operation,
            });
            responses.push(response);
        }
        let has_capacity =
            responses.len() < limits.entry_commands_max && builder.len() < limits.entry_bytes_max;
        next = if has_capacity {
            queue.try_recv().ok()
        } else {
            None
        };
    }
    if responses.is_empty() {
        return None;
    }
    metrics::histogram!("yin_raft_entry_commands").record(as_f64(responses.len()));
    metrics::histogram!("yin_raft_write_wait_seconds").record(waited);
    Some(NextEntry {
        batch: CommandBatch(builder.finish()),
        responses,
        waited,
    })
}

#[expect(
    clippy::cast_precision_loss,
    reason = "a count of at most a few thousand, for a graph"
)]
fn as_f64(count: usize) -> f64 {
    count as f64
}

impl NextEntry {
    async fn propose(self, core: &Core) {
        let raft = match core.raft() {
            // Without a quorum, the write stays out of the log, so that its outcome is certain.
            Ok(raft) if election::is_active(core, &raft) => raft,
            Err(Error::Stopped { reason }) => return self.respond_to_all(&core.rejected(&reason)),
            _ => return self.respond_to_all(&WriteOutcome::NotLeader { leader: None }),
        };
        status::check_disk(core);
        // Each write was checked when it was queued, and some may be essential.
        if let ControlFlow::Break(no) = check(core, true) {
            return self.respond_to_all(&no);
        }
        let begun = Instant::now();
        match raft.client_write(self.batch.clone()).await {
            Ok(written) => {
                metrics::histogram!("yin_raft_commit_seconds").record(begun.elapsed());
                let id = written.log_id;
                let mut last_committed = core.last_committed.lock();
                *last_committed = (*last_committed).max(Some(id));
                drop(last_committed);
                let queued = begun.checked_sub(self.waited).unwrap_or(begun);
                let times = &core.applied.times;
                times.note_at(id.index(), EntryMoment::Queued, queued);
                times.note_at(id.index(), EntryMoment::Proposed, begun);
                times.note_at(id.index(), EntryMoment::Committed, Instant::now());
                // Before the writes are acknowledged, the leases of earlier leaders must be over.
                core.sessions.lead(id.committed_leader_id().term);
                self.respond_to_each(id.index(), written.data.0);
            }
            Err(error) => {
                metrics::counter!("yin_raft_proposals_failed_total").increment(1);
                self.respond_to_all(&not_written(error));
            }
        }
    }

    fn respond_to_each(self, index: u64, replies: Vec<Reply>) {
        for (response, reply) in self.responses.into_iter().zip(replies) {
            // Fails if the caller has given up.
            let _ = response.send(WriteOutcome::Done { reply, index });
        }
    }

    fn respond_to_all(self, outcome: &WriteOutcome) {
        for response in self.responses {
            let _ = response.send(outcome.clone());
        }
    }
}

fn not_written(error: RaftError<Types, ClientWriteError<Types>>) -> WriteOutcome {
    match error {
        // Rejected before it reached the log.
        RaftError::APIError(ClientWriteError::ForwardToLeader(ForwardToLeader {
            leader_id,
            ..
        })) => WriteOutcome::NotLeader { leader: leader_id },
        RaftError::APIError(error) => WriteOutcome::Unknown {
            reason: error.to_string(),
        },
        RaftError::Fatal(fatal) => WriteOutcome::Unknown {
            reason: fatal.to_string(),
        },
    }
}
