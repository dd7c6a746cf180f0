//! The write path: executes a write on this node, or forwards it to the leader in one hop. If the outcome is
//! unknown, it retries with the same request id.
//!
//! Retries are safe because the state machine deduplicates by request id. The caller gets "not applied" only if
//! no attempt can have reached the log.
pub(crate) mod batcher;
pub(crate) mod commit_index;
mod group_commit;
pub(crate) mod origins;
pub(crate) mod proposer;

use std::time::Duration;

use model::engine::command::Reply;
use model::error::Rejection;
use model::time::Timestamp;
use tokio::sync::watch;
use tokio::time::Instant;
use transport::network::PeerId;

use crate::codec;
use crate::core::{Core, Leadership, leader_replaced};
use crate::interface::{Error, Proposal, Written};
use crate::message::{Write, WriteOutcome, service};
use crate::read::position::Position;
use crate::read::session_lease::SessionKey;

/// The first pause between two attempts; it doubles up to the heartbeat interval.
const PAUSE_MIN: Duration = Duration::from_millis(5);

const NOT_REVOKED: &str =
    "the write is committed, but another node may still return older data to this client";

/// # Errors
/// As [`crate::replica::Replica::write`].
pub(crate) async fn write(
    core: &Core,
    proposal: Proposal,
    timeout: Duration,
) -> Result<Written, Error> {
    let begun = Instant::now();
    let deadline = begun + timeout;
    if core.is_disk_low() {
        // Space may have been freed since the last periodic check.
        crate::status::check_disk(core);
    }
    // This node too must log and apply the write before it can respond.
    if core.is_disk_low() && !(proposal.operation.is_essential() && core.may_use_reserve()) {
        metrics::counter!("yin_raft_writes_rejected_total", "reason" => "disk").increment(1);
        return Err(core.unavailable("the disk of this node is nearly full: free some space"));
    }
    if core.applied.disk.stall().is_some() {
        metrics::counter!("yin_raft_writes_rejected_total", "reason" => "disk").increment(1);
        return Err(core.unavailable("the disk of this node does not respond: use another node"));
    }
    let Ok(_permit) = core.write_permits.try_acquire() else {
        metrics::counter!("yin_raft_writes_rejected_total", "reason" => "concurrency").increment(1);
        return Err(core.unavailable("too many writes are in progress on this node"));
    };
    let issued = match proposal.issued {
        Some(issued) => issued,
        None => issue(core)?,
    };
    let mut retried = RetriedWrite {
        core,
        write: Write {
            request: proposal.request,
            issued,
            actor: proposal.actor,
            operation: proposal.operation,
        },
        deadline,
        leadership: core.leadership.subscribe(),
        pause: PAUSE_MIN,
        doubt: None,
    };
    let (mut reply, mut index) = retried.until_done().await?;
    let mut responded_after = begun.elapsed();
    reach(core, index, deadline).await?;
    if proposal.issued.is_none() && reply == Reply::Rejected(Rejection::RequestExpired) {
        // Certainly not done: this node was far behind the log when it set the time of issue, and is not any
        // more.
        retried.write.issued = issue(core)?;
        (reply, index) = retried.until_done().await?;
        responded_after = begun.elapsed();
        reach(core, index, deadline).await?;
    }
    let seal = core.seal().map_err(|error| Error::Unknown {
        reason: format!("the write is committed, but this node has failed: {error}"),
    })?;
    let epoch = seal.map_or(0, |seal| seal.epoch);
    Ok(Written {
        reply,
        position: Position { epoch, index },
        responded_after,
    })
}

/// Waits until this node has applied the entry at `index`.
async fn reach(core: &Core, index: u64, deadline: Instant) -> Result<(), Error> {
    if core.applied.progress.reach(index, deadline).await {
        return Ok(());
    }
    Err(Error::Unknown {
        reason: "the write is committed, but this node did not apply it in time".to_owned(),
    })
}

/// Returns the time of issue for a new request: request time as this node knows it, which no wall clock
/// moves. The wall clock is used only before the first command.
fn issue(core: &Core) -> Result<Timestamp, Error> {
    let known = core.request_time()?;
    Ok(if known == Timestamp(0) {
        core.clock.now()
    } else {
        known
    })
}

/// One write and all attempts at it.
struct RetriedWrite<'a> {
    core: &'a Core,
    write: Write,
    deadline: Instant,
    leadership: watch::Receiver<Leadership>,
    pause: Duration,
    /// Why an earlier attempt may have been done after all.
    doubt: Option<String>,
}

impl RetriedWrite<'_> {
    async fn until_done(&mut self) -> Result<(Reply, u64), Error> {
        loop {
            let mut reason = "no leader is known";
            let leader = self.leadership.borrow_and_update().leader;
            if let Some(leader) = leader {
                match self.attempt(leader).await {
                    WriteOutcome::Done { reply, index } => {
                        return outcome_of(reply, index, self.doubt.is_some());
                    }
                    WriteOutcome::Revoking {
                        reply,
                        index,
                        sessions,
                    } => {
                        if self.await_revocation(leader, &sessions).await {
                            return outcome_of(reply, index, self.doubt.is_some());
                        }
                        self.doubt = Some(NOT_REVOKED.to_owned());
                    }
                    WriteOutcome::NotLeader { .. } => reason = "no leader accepted the request",
                    WriteOutcome::Unknown { reason } => {
                        self.doubt.get_or_insert(reason);
                    }
                    WriteOutcome::Rejected {
                        reason,
                        retry_after_ms,
                    } if self.doubt.is_none() => {
                        return Err(Error::Unavailable {
                            reason,
                            retry_after: Duration::from_millis(retry_after_ms),
                        });
                    }
                    WriteOutcome::Rejected { .. } => reason = "the leader rejected the write",
                }
            } else if let Some(reason) = self.core.stopped() {
                return Err(self.give_up(Error::Stopped { reason }));
            }
            if !self.wait().await {
                return Err(self.give_up(self.core.unavailable(reason)));
            }
        }
    }

    async fn attempt(&mut self, leader: u64) -> WriteOutcome {
        let timeout = self.deadline.saturating_duration_since(Instant::now());
        let mut leadership = self.leadership.clone();
        let attempt = async {
            if leader == self.core.me() {
                proposer::propose(self.core, self.write.clone(), timeout).await
            } else {
                batcher::forward(self.core, leader, self.write.clone(), timeout).await
            }
        };
        tokio::select! {
            biased;
            outcome = attempt => outcome,
            () = leader_replaced(&mut leadership, leader) => WriteOutcome::Unknown {
                reason: "the leader changed while the write was in progress".to_owned(),
            },
        }
    }

    /// Returns whether `leader` confirms that other nodes have given up `sessions`. The request bypasses the batcher.
    async fn await_revocation(&self, leader: u64, sessions: &[SessionKey]) -> bool {
        let timeout = self.deadline.saturating_duration_since(Instant::now());
        let service = service::AWAIT_REVOCATION;
        let mut leadership = self.leadership.clone();
        let request =
            self.core
                .network
                .request(PeerId(leader), service, codec::encode(&sessions), timeout);
        tokio::select! {
            biased;
            response = request => response.is_ok_and(|it| matches!(codec::decode(service.name, &it), Ok(true))),
            () = leader_replaced(&mut leadership, leader) => false,
        }
    }

    /// Waits for a new leader, or for a short pause. Returns false when the time is up.
    async fn wait(&mut self) -> bool {
        if Instant::now() >= self.deadline {
            return false;
        }
        let until = self.deadline.min(Instant::now() + self.pause);
        self.pause = (self.pause * 2).min(self.core.heartbeat());
        if tokio::time::timeout_at(until, self.leadership.changed())
            .await
            .is_ok()
        {
            // A new leader accepts writes after one round trip.
            self.pause = PAUSE_MIN;
        }
        Instant::now() < self.deadline
    }

    /// Returns `certain`, or "unknown" if an earlier attempt may have been done.
    fn give_up(&self, certain: Error) -> Error {
        match &self.doubt {
            Some(reason) => Error::Unknown {
                reason: reason.clone(),
            },
            None => certain,
        }
    }
}

/// Returns the log's response. "Expired" says nothing about earlier attempts: if one of them may have been done
/// (`is_in_doubt`), the outcome is unknown.
fn outcome_of(reply: Reply, index: u64, is_in_doubt: bool) -> Result<(Reply, u64), Error> {
    if is_in_doubt && reply == Reply::Rejected(Rejection::RequestExpired) {
        let reason = "the retry arrived after the deduplication window".to_owned();
        return Err(Error::Unknown { reason });
    }
    Ok((reply, index))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeat_that_is_too_late_has_an_unknown_outcome() {
        let late = || Reply::Rejected(Rejection::RequestExpired);
        assert!(matches!(
            outcome_of(late(), 7, true),
            Err(Error::Unknown { .. })
        ));
        // A first attempt gets the log's response, and so does a repeat with any other response.
        assert!(matches!(outcome_of(late(), 7, false), Ok((reply, 7)) if reply == late()));
        let other = Reply::Rejected(Rejection::VideoNotFound);
        assert!(matches!(outcome_of(other.clone(), 8, true), Ok((reply, 8)) if reply == other));
        assert!(matches!(
            outcome_of(Reply::Done, 9, true),
            Ok((Reply::Done, 9))
        ));
    }
}
