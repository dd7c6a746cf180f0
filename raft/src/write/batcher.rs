//! Forwards this node's writes to the leader. All writes that are pending when a request can be sent share that
//! request, just as they share an entry on the leader. A single write is sent immediately.
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc, oneshot};
use tokio::time::{Instant, timeout};
use transport::network::{Error as NetworkError, PeerId};

use crate::codec::SequenceBuilder;
use crate::core::{Core, leader_replaced, yield_to_others};
use crate::message::{Write, WriteOutcome, service};
use crate::queued::{Missing, MissingReason, OutgoingWrite, queued_write};
use crate::types::LogId;
use crate::write::commit_index;

/// Sends `write` to `leader`, and waits at most `timeout` for its outcome.
pub(crate) async fn forward(
    core: &Core,
    leader: u64,
    write: Write,
    timeout: Duration,
) -> WriteOutcome {
    let deadline = Instant::now() + timeout;
    let (queued, receiver) = queued_write(write);
    let outgoing = OutgoingWrite {
        leader,
        deadline,
        queued,
    };
    if core.outgoing.try_send(outgoing).is_err() {
        // The queue has space for all writes that may be in progress, so it must be closed.
        return core.rejected("this replica is stopping");
    }
    match receiver.outcome(deadline).await {
        Ok(outcome) => outcome,
        Err(Missing::Untaken(MissingReason::Stopped)) => core.rejected("this replica is stopping"),
        Err(Missing::Untaken(MissingReason::Late)) => WriteOutcome::NotLeader { leader: None },
        Err(Missing::Taken(MissingReason::Late)) => WriteOutcome::Unknown {
            reason: format!("node {leader} did not respond in time"),
        },
        Err(Missing::Taken(MissingReason::Stopped)) => WriteOutcome::Unknown {
            reason: "the replica stopped while waiting for the leader".to_owned(),
        },
    }
}

/// Runs until the replica stops.
pub(crate) async fn run(core: Arc<Core>, mut queue: mpsc::Receiver<OutgoingWrite>) {
    let mut stopping = core.stopping.subscribe();
    let write_permits = Semaphore::new(core.options.limits.requests_in_flight_max.max(1));
    // Bounded by the writes that clients may have in progress: each request carries at least one.
    let mut under_way = FuturesUnordered::new();
    let mut next = None;
    loop {
        let begin = async {
            let place = write_permits.acquire().await.expect("it is never closed");
            if next.is_none() {
                next = queue.recv().await;
            }
            place
        };
        let place = tokio::select! {
            biased;
            _ = stopping.wait_for(|is_stopping| *is_stopping) => return,
            Some(()) = under_way.next(), if !under_way.is_empty() => continue,
            place = begin => place,
        };
        let Some(first) = next.take() else { return };
        yield_to_others().await;
        let (request, other) = gather(&core, first, &mut queue);
        next = other;
        if let Some(request) = request {
            under_way.push(request.send(&core, place));
        }
    }
}

/// Writes for one leader, and where their outcomes go.
struct Request {
    leader: u64,
    /// When the last caller gives up.
    deadline: Instant,
    body: Bytes,
    responses: Vec<oneshot::Sender<WriteOutcome>>,
}

/// Puts the waiting writes for one leader into one request, up to the limits of an entry. Also
/// returns the first write for another leader.
fn gather(
    core: &Core,
    first: OutgoingWrite,
    queue: &mut mpsc::Receiver<OutgoingWrite>,
) -> (Option<Request>, Option<OutgoingWrite>) {
    let limits = &core.options.limits;
    let leader = first.leader;
    let mut deadline = first.deadline;
    let mut builder = SequenceBuilder::new();
    let mut responses = Vec::new();
    let mut next = Some(first);
    while let Some(outgoing) = next.take_if(|next| next.leader == leader) {
        if let Some((write, response)) = outgoing.queued.take() {
            builder.push(&write);
            responses.push(response);
            deadline = deadline.max(outgoing.deadline);
        }
        let has_capacity =
            responses.len() < limits.entry_commands_max && builder.len() < limits.entry_bytes_max;
        if has_capacity {
            next = queue.try_recv().ok();
        }
    }
    let request = (!responses.is_empty()).then(|| Request {
        leader,
        deadline,
        body: builder.finish(),
        responses,
    });
    (request, next)
}

impl Request {
    async fn send(self, core: &Core, place: SemaphorePermit<'_>) {
        let responses = self.responses;
        let mut leadership = core.leadership.subscribe();
        let time_limit = self.deadline.saturating_duration_since(Instant::now());
        let peer = PeerId(self.leader);
        let pending = core
            .network
            .request(peer, service::WRITES, self.body, time_limit);
        let pending = async {
            tokio::select! {
                biased;
                response = pending => response,
                () = leader_replaced(&mut leadership, self.leader) => Err(NetworkError::NoResponse {
                    peer,
                    reason: "the leader changed while the write was in progress".to_owned(),
                }),
            }
        };
        tokio::pin!(pending);
        // A slow leader must not block writes for another one. So the place is free again after two
        // heartbeats.
        let response = timeout(core.heartbeat() * 2, &mut pending).await;
        drop(place);
        let response = match response {
            Ok(response) => response,
            Err(_) => pending.await,
        };
        match outcomes(response, responses.len()) {
            ControlFlow::Continue((outcomes, committed)) => {
                for (waiter, outcome) in responses.into_iter().zip(outcomes) {
                    // Fails if the caller has given up.
                    let _ = waiter.send(outcome);
                }
                if let Some(committed) = committed {
                    commit_index::learn(core, self.leader, committed).await;
                }
            }
            ControlFlow::Break(same) => {
                for waiter in responses {
                    let _ = waiter.send(same.clone());
                }
            }
        }
    }
}

/// Returns an outcome for each of `count` writes with the leader's commit, or one outcome for all of them.
fn outcomes(
    response: Result<Bytes, NetworkError>,
    count: usize,
) -> ControlFlow<WriteOutcome, (Vec<WriteOutcome>, Option<LogId>)> {
    let unknown = |reason: String| ControlFlow::Break(WriteOutcome::Unknown { reason });
    match response {
        Ok(response) => match commit_index::decode_response(&response) {
            Ok((outcomes, committed)) if outcomes.len() == count => {
                ControlFlow::Continue((outcomes, committed))
            }
            Ok((outcomes, _)) => unknown(format!(
                "the response to {count} writes contained {} outcomes",
                outcomes.len()
            )),
            Err(error) => unknown(error.to_string()),
        },
        // The request never arrived, or the leader rejected it without reading it.
        Err(NetworkError::Unreachable { .. } | NetworkError::Rejected { .. }) => {
            ControlFlow::Break(WriteOutcome::NotLeader { leader: None })
        }
        Err(error @ NetworkError::NoResponse { .. }) => unknown(error.to_string()),
    }
}
