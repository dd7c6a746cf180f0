//! Obtains read indexes. A read index is the log index that a read must wait for in order to see everything
//! committed before the read began.
//!
//! Reads are batched into rounds, with one request to the leader per round. A read that arrives during a round
//! joins the next one, because the leader may have chosen the index before that read began. Rounds overlap only
//! if the leader is far away ([`crate::read::pacer`]). An example with two readers on node 2:
//!
//! ```text
//! node 1 (leader)                       node 2
//! entry 40 is committed
//!                                       reader A arrives: round 1 queries node 1
//! node 1 records index 40 for round 1
//! entry 41 is committed                 reader B arrives: it waits for round 2
//! a quorum confirms node 1 as leader    round 1 returns 40: A reads once node 2 has applied 40
//!                                       round 2 queries node 1
//! node 1 records 41, a quorum confirms  round 2 returns 41: B reads once node 2 has applied 41
//! ```
//!
//! A sees entry 40, and may also see entry 41 if node 2 has already applied it. B always sees entry 41.
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::LinearizerOption;
use openraft::errors::{LinearizableReadError, RaftError};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use transport::network::PeerId;

use crate::codec;
use crate::core::{Core, Raft};
use crate::election;
use crate::interface::Error;
use crate::members::pacing;
use crate::message::{ReadIndex, service};
use crate::queued::QueuedRead;
use crate::read::pacer::Pacer;

/// Reads that may wait for the next round; more are rejected.
pub(crate) const WAITING_MAX: usize = 16_384;
/// Rounds in progress at once while the leader is near.
const ROUNDS_AT_ONCE: usize = 1;

/// Returns an index that covers everything that was committed before this call.
///
/// # Errors
/// [`Error::Unavailable`] when no leader with a quorum responded by `deadline`.
pub(crate) async fn fetch(core: &Core, deadline: Instant) -> Result<u64, Error> {
    let mut leadership = core.leadership.subscribe();
    loop {
        leadership.mark_unchanged();
        core.raft()?;
        let (waiting, response) = oneshot::channel();
        core.reads
            .try_send(waiting)
            .map_err(|_| core.unavailable("too many reads are waiting for the leader"))?;
        match tokio::time::timeout_at(deadline, response).await {
            Ok(Ok(Some(index))) => return Ok(index),
            Ok(Ok(None)) => {}
            Ok(Err(_)) => return Err(core.unavailable("this replica is stopping")),
            Err(_) => return Err(no_quorum(core)),
        }
        // A new leader is asked at once, the same one after half a heartbeat.
        let pause = deadline.min(Instant::now() + core.heartbeat() / 2);
        if pause == deadline {
            return Err(no_quorum(core));
        }
        let _ = tokio::time::timeout_at(pause, leadership.changed()).await;
    }
}

/// Returns whether this node knows that no leader with a quorum is within reach: none has responded to its requests,
/// and none has sent a heartbeat for an election timeout. Either a response or a heartbeat ends this at once.
///
/// The leader receives no heartbeats, so it knows only once its requests have outlasted the timeout of [`confirm`].
pub(crate) fn lacks_leader(core: &Core) -> bool {
    let Some(since) = *core.unanswered_since.lock() else {
        return false;
    };
    let leader = core.leader().leader;
    let slack = leader.map_or(Duration::ZERO, |it| core.slack(it));
    let silence_max = core.election() / 2 + pacing::heartbeat_interval(core, core.me()) + slack;
    let response_max = if leader == Some(core.me()) {
        core.raft()
            .map_or(core.election() / 2, |raft| confirm_timeout(core, &raft))
    } else {
        slack
    };
    since.elapsed() > core.heartbeat() * 2 + response_max
        && core.leader_contact.last().elapsed() > silence_max
}

fn no_quorum(core: &Core) -> Error {
    core.unavailable("no leader with a quorum responded in time")
}

/// Runs rounds until the replica stops.
pub(crate) async fn run(core: Arc<Core>, mut queue: mpsc::Receiver<QueuedRead>) {
    let mut stopping = core.stopping.subscribe();
    let mut pacer = Pacer::new(ROUNDS_AT_ONCE);
    let mut under_way = FuturesUnordered::new();
    let mut waiting = Vec::new();
    loop {
        let turn = pacer.turn(under_way.len());
        let gathering = async {
            turn.await;
            queue.recv_many(&mut waiting, WAITING_MAX).await
        };
        tokio::select! {
            biased;
            _ = stopping.wait_for(|is_stopping| *is_stopping) => return,
            Some(()) = under_way.next(), if !under_way.is_empty() => continue,
            count = gathering => if count == 0 { return },
        }
        pacer.note();
        under_way.push(share(&core, std::mem::take(&mut waiting)));
    }
}

/// Runs one round for all these reads.
async fn share(core: &Core, reads: Vec<QueuedRead>) {
    metrics::counter!("yin_raft_barrier_rounds_total").increment(1);
    let requested = core.clock.since_boot();
    core.unanswered_since
        .lock()
        .get_or_insert_with(Instant::now);
    let index = round(core).await;
    if let Some(index) = index {
        *core.unanswered_since.lock() = None;
        let applied = core.applied.progress.applied();
        core.proofs.note(requested, index, applied);
    }
    for reader in reads {
        // Fails if the reader has given up.
        let _ = reader.send(index);
    }
}

/// Queries the leader once. Returns `None` when there is none, it changed meanwhile or it gave no
/// index.
async fn round(core: &Core) -> Option<u64> {
    let mut leadership = core.leadership.subscribe();
    let leader = leadership.borrow_and_update().leader?;
    let pending = async {
        if leader == core.me() {
            return respond_as_leader(core, &core.raft().ok()?).await;
        }
        let request = core.network.request(
            PeerId(leader),
            service::READ_INDEX,
            codec::encode(&()),
            core.election() + core.slack(leader),
        );
        match request.await {
            Ok(response) => codec::decode("a read index", &response).ok(),
            Err(error) => {
                tracing::debug!(%error, leader, "the leader did not respond to a read index request");
                None
            }
        }
    };
    let response = tokio::select! {
        response = pending => response?,
        // The old leader may not reach a quorum any more.
        _ = leadership.changed() => return None,
    };
    match response {
        ReadIndex::At(index) => Some(index),
        ReadIndex::NotLeader { .. } | ReadIndex::NoQuorum => None,
    }
}

/// An index that covers everything that was committed before, and the term of the leader that gave it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConfirmedIndex {
    pub(crate) term: u64,
    pub(crate) index: u64,
}

/// Responds at the leader, once a quorum has confirmed that it still leads.
pub(crate) async fn respond_as_leader(core: &Core, raft: &Raft) -> Option<ReadIndex> {
    match confirm(core, raft, true).await {
        Ok(confirmed) => Some(ReadIndex::At(confirmed.index)),
        Err(no) => no,
    }
}

/// As [`respond_as_leader`], for the leader itself. Unless the read `is_urgent`, it causes no heartbeat, and
/// waits for the next periodic one.
///
/// # Errors
/// The response for nodes that asked; `None` when openraft has stopped.
pub(crate) async fn confirm(
    core: &Core,
    raft: &Raft,
    is_urgent: bool,
) -> Result<ConfirmedIndex, Option<ReadIndex>> {
    // No earlier acknowledgement counts: a follower that restarts forgets the lease it gave.
    let option = LinearizerOption::new(Some(Duration::ZERO), is_urgent);
    let option = option.with_wait_timeout(confirm_timeout(core, raft));
    match raft.get_read_linearizer(option).await {
        Ok(linearizer) => {
            let id = linearizer.read_log_id();
            Ok(ConfirmedIndex {
                term: id.committed_leader_id().term,
                index: id.index(),
            })
        }
        Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
            Err(Some(ReadIndex::NotLeader {
                leader: forward.leader_id,
            }))
        }
        Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
            Err(Some(ReadIndex::NoQuorum))
        }
        Err(RaftError::Fatal(error)) => {
            tracing::debug!(%error, "could not obtain a read index");
            Err(None)
        }
    }
}

/// How long the leader waits for a quorum to confirm it.
fn confirm_timeout(core: &Core, raft: &Raft) -> Duration {
    core.election() / 2 + election::slack(core, raft)
}

/// How long a read at a session position waits for this node to catch up. Then the node asks the
/// leader whether the position exists at all.
pub(crate) fn time_limit(core: &Core) -> Duration {
    core.heartbeat() * 2
}
