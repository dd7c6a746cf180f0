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

use crate::codec::{self, SequenceBuilder};
use crate::core::{Core, leader_replaced, yield_to_others};
use crate::message::{Write, WriteOutcome, service};
use crate::queued::{Missing, OutgoingWrite, Why, queued_write};

/// Sends `write` to `leader`, and waits at most `within` for its outcome.
pub(crate) async fn forward(
    core: &Core,
    leader: u64,
    write: Write,
    within: Duration,
) -> WriteOutcome {
    let deadline = Instant::now() + within;
    let (queued, receiver) = queued_write(write);
    let outgoing = OutgoingWrite {
        leader,
        deadline,
        queued,
    };
    if core.outgoing.try_send(outgoing).is_err() {
        // The queue has room for all writes that may be under way, so it must be closed.
        return core.refused("this replica is stopping");
    }
    match receiver.outcome(deadline).await {
        Ok(outcome) => outcome,
        Err(Missing::Untaken(Why::Stopped)) => core.refused("this replica is stopping"),
        Err(Missing::Untaken(Why::Late)) => WriteOutcome::NotLeader { leader: None },
        Err(Missing::Taken(Why::Late)) => WriteOutcome::Unknown {
            why: format!("node {leader} did not respond in time"),
        },
        Err(Missing::Taken(Why::Stopped)) => WriteOutcome::Unknown {
            why: "the replica stopped while waiting for the leader".to_owned(),
        },
    }
}

/// Runs until the replica stops.
pub(crate) async fn run(core: Arc<Core>, mut queue: mpsc::Receiver<OutgoingWrite>) {
    let mut stopping = core.stopping.subscribe();
    let places = Semaphore::new(core.options.limits.requests_in_flight_max.max(1));
    // Bounded by the writes that clients may have under way: each request carries at least one.
    let mut under_way = FuturesUnordered::new();
    let mut next = None;
    loop {
        let begin = async {
            let place = places.acquire().await.expect("it is never closed");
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
    answers: Vec<oneshot::Sender<WriteOutcome>>,
}

/// Puts the waiting writes for one leader into one request, up to the limits of an entry. Also
/// returns the first write for another leader.
fn gather(
    core: &Core,
    first: OutgoingWrite,
    queue: &mut mpsc::Receiver<OutgoingWrite>,
) -> (Option<Request>, Option<OutgoingWrite>) {
    let limits = &core.options.limits;
    let (leader, mut deadline) = (first.leader, first.deadline);
    let mut builder = SequenceBuilder::new();
    let mut answers = Vec::new();
    let mut next = Some(first);
    while let Some(outgoing) = next.take_if(|next| next.leader == leader) {
        if let Some((write, answer)) = outgoing.queued.take() {
            builder.push(&write);
            answers.push(answer);
            deadline = deadline.max(outgoing.deadline);
        }
        let has_room =
            answers.len() < limits.entry_commands_max && builder.len() < limits.entry_bytes_max;
        if has_room {
            next = queue.try_recv().ok();
        }
    }
    let request = (!answers.is_empty()).then(|| Request {
        leader,
        deadline,
        body: builder.finish(),
        answers,
    });
    (request, next)
}

impl Request {
    async fn send(self, core: &Core, place: SemaphorePermit<'_>) {
        let answers = self.answers;
        let mut leadership = core.leadership.subscribe();
        let within = self.deadline.saturating_duration_since(Instant::now());
        let peer = PeerId(self.leader);
        let asking = core
            .network
            .request(peer, service::WRITES, self.body, within);
        let asking = async {
            tokio::select! {
                biased;
                answer = asking => answer,
                () = leader_replaced(&mut leadership, self.leader) => Err(NetworkError::NoAnswer {
                    peer,
                    why: "the leader changed while the write was in progress".to_owned(),
                }),
            }
        };
        tokio::pin!(asking);
        // A slow leader must not block writes for another one. So the place is free again after two
        // heartbeats.
        let answer = match timeout(core.heartbeat() * 2, &mut asking).await {
            Ok(answer) => answer,
            Err(_) => {
                drop(place);
                asking.await
            }
        };
        match outcomes(answer, answers.len()) {
            ControlFlow::Continue(outcomes) => {
                for (waiter, outcome) in answers.into_iter().zip(outcomes) {
                    // Fails if the caller has given up.
                    let _ = waiter.send(outcome);
                }
            }
            ControlFlow::Break(same) => {
                for waiter in answers {
                    let _ = waiter.send(same.clone());
                }
            }
        }
    }
}

/// Returns an outcome for each of `count` writes, or one outcome for all of them.
fn outcomes(
    answer: Result<Bytes, NetworkError>,
    count: usize,
) -> ControlFlow<WriteOutcome, Vec<WriteOutcome>> {
    let unknown = |why: String| ControlFlow::Break(WriteOutcome::Unknown { why });
    match answer {
        Ok(answer) => match codec::decode::<Vec<WriteOutcome>>("outcomes of writes", &answer) {
            Ok(outcomes) if outcomes.len() == count => ControlFlow::Continue(outcomes),
            Ok(outcomes) => unknown(format!(
                "the response to {count} writes contained {} outcomes",
                outcomes.len()
            )),
            Err(error) => unknown(error.to_string()),
        },
        // The request never arrived, or the leader refused it without reading it.
        Err(NetworkError::Unreachable { .. } | NetworkError::Refused { .. }) => {
            ControlFlow::Break(WriteOutcome::NotLeader { leader: None })
        }
        Err(error @ NetworkError::NoAnswer { .. }) => unknown(error.to_string()),
    }
}
