//! Queued writes and reads.
//!
//! Either the queue's task claims a write, or its caller cancels it at the deadline, but never both. A caller
//! that cancels first therefore knows that the write was not applied.
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::message::{Write, WriteOutcome};

/// A write in a queue.
pub(crate) struct QueuedWrite {
    write: Write,
    since: Instant,
    claim: Arc<Claim>,
    response: oneshot::Sender<WriteOutcome>,
}

/// A write on its way to a leader.
pub(crate) struct OutgoingWrite {
    pub(crate) leader: u64,
    pub(crate) deadline: Instant,
    pub(crate) queued: QueuedWrite,
}

/// A read that waits for the next round of [`crate::read::read_index`]. It gets the index to wait for, or `None`
/// when the round failed.
pub(crate) type QueuedRead = oneshot::Sender<Option<u64>>;

/// Receives the outcome of a [`QueuedWrite`]: its caller's half.
pub(crate) struct OutcomeReceiver {
    claim: Arc<Claim>,
    outcome: oneshot::Receiver<WriteOutcome>,
}

/// Why there is no outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Missing {
    /// The write was never taken from the queue, and never will be.
    Untaken(MissingReason),
    /// The write was taken, so it may or may not be done.
    Taken(MissingReason),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MissingReason {
    /// The time was up.
    Late,
    /// The queue is closed.
    Stopped,
}

/// Which side came first.
#[derive(Debug, Default)]
struct Claim(AtomicU8);

const FREE: u8 = 0;
const TAKEN: u8 = 1;
const GIVEN_UP: u8 = 2;

impl Claim {
    fn win(&self, by: u8) -> bool {
        self.0
            .compare_exchange(FREE, by, Ordering::AcqRel, Ordering::Acquire)
            .is_ok()
    }
}

/// Creates both halves of a waiting write.
pub(crate) fn queued_write(write: Write) -> (QueuedWrite, OutcomeReceiver) {
    let claim = Arc::new(Claim::default());
    let (response, outcome) = oneshot::channel();
    let receiver = OutcomeReceiver {
        claim: Arc::clone(&claim),
        outcome,
    };
    let queued = QueuedWrite {
        write,
        since: Instant::now(),
        claim,
        response,
    };
    (queued, receiver)
}

impl QueuedWrite {
    /// Returns how long it has been in the queue.
    pub(crate) fn waited(&self) -> Duration {
        self.since.elapsed()
    }

    /// Returns the write and the sender for its outcome; `None` if the caller has given up. From
    /// here on, the write may be done.
    pub(crate) fn take(self) -> Option<(Write, oneshot::Sender<WriteOutcome>)> {
        let is_wanted = !self.response.is_closed() && self.claim.win(TAKEN);
        is_wanted.then_some((self.write, self.response))
    }
}

impl OutcomeReceiver {
    /// Waits for the outcome, until `deadline` at the latest.
    pub(crate) async fn outcome(self, deadline: Instant) -> Result<WriteOutcome, Missing> {
        let reason = match timeout_at(deadline, self.outcome).await {
            Ok(Ok(outcome)) => return Ok(outcome),
            Ok(Err(_)) => MissingReason::Stopped,
            Err(_) => MissingReason::Late,
        };
        Err(if self.claim.win(GIVEN_UP) {
            Missing::Untaken(reason)
        } else {
            Missing::Taken(reason)
        })
    }
}
