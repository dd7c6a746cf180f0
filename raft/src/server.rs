//! Handles incoming requests from peers.
//!
//! A peer's identity comes from its certificate. A vote or append request under another node's id is rejected.
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use openraft::raft::{AppendError, TransferLeaderError, TransferLeaderRequest};
use storage::state::SnapshotInfo;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use transport::network::{
    Error, Handler, HandlerError, HandlerFuture, Handlers, PeerId, Receiver, Service,
};

use crate::codec;
use crate::core::{Core, Raft};
use crate::election::{self, leader_check};
use crate::members::change::Change;
use crate::members::membership;
use crate::members::pacing;
use crate::members::voter_check::{self, Voters};
use crate::message::{
    Appended, NodeInfo, ReadIndex, Revocation, SnapshotHead, SnapshotRest, SnapshotTaken,
    StartAnnouncement, Transfer, Transferred, WireVoteRequest, WireVoteResponse, Write,
    decode_append, service,
};
use crate::read::read_index;
use crate::read::session_lease::{self, SessionKey};
use crate::recovery::lost_entries;
use crate::recovery::stale_copy;
use crate::status;
use crate::store::snapshot::snapshot_of;
use crate::store::snapshot_transfer::{self, ArrivedPart, BrokenTransfer};
use crate::types::{Entry, LogId, Payload, Vote, index_of};
use crate::write::{commit_index, proposer};

/// All services of this crate.
pub(crate) fn handlers(core: &Arc<Core>) -> Handlers {
    let send = |service: Service| -> (Service, Arc<dyn Handler>) {
        let responding = ServiceHandler {
            core: Arc::downgrade(core),
            stopping: core.stopping.clone(),
            service,
        };
        (service, Arc::new(responding))
    };
    let snapshots: Arc<dyn Receiver> = Arc::new(SnapshotHandler {
        core: Arc::downgrade(core),
    });
    Handlers {
        requests: [
            service::VOTE,
            service::PRE_VOTE,
            service::HEARTBEAT,
            service::APPEND,
            service::WRITES,
            service::READ_INDEX,
            service::ADMIN,
            service::ADMIN_IF,
            service::TRANSFER,
            service::PEEK,
            service::START,
            service::VOTERS,
            service::SNAPSHOT_KEPT,
            service::SESSIONS,
            service::REVOKE,
            service::IDLE_SESSIONS,
            service::YIELD,
            service::AWAIT_REVOCATION,
            service::REPORT,
            service::PROBE,
            service::LINK_TEST,
        ]
        .map(send)
        .into(),
        transfers: [(service::SNAPSHOT_REST, snapshots)].into(),
    }
}

/// Responds to one service. It does not keep the replica alive, because the network outlives that.
struct ServiceHandler {
    core: Weak<Core>,
    stopping: watch::Sender<bool>,
    service: Service,
}

impl Handler for ServiceHandler {
    fn handle(&self, from: PeerId, body: Bytes, left: Duration) -> HandlerFuture<'_> {
        Box::pin(async move {
            // `Replica::stop` waits for this receiver, so that no request keeps the stores open.
            let mut stopping = self.stopping.subscribe();
            if *stopping.borrow() {
                return Err(HandlerError("this replica is stopping".to_owned()));
            }
            tokio::select! {
                biased;
                response = self.respond(from, body, left) => return response,
                _ = stopping.changed() => {}
            }
            drop(stopping);
            // A rejection would tell the sender that the request had no effect.
            std::future::pending().await
        })
    }
}

impl ServiceHandler {
    async fn respond(
        &self,
        from: PeerId,
        body: Bytes,
        left: Duration,
    ) -> Result<Bytes, HandlerError> {
        let core = there(&self.core)?;
        match self.service {
            service::VOTE | service::PRE_VOTE => self.vote(&core, from, &body).await,
            service::HEARTBEAT | service::APPEND => self.append(&core, from, &body).await,
            service::WRITES => {
                let writes: Vec<Write> = codec::decode_sequence(self.service.name, &body)?;
                core.write_origins.note(from.0, writes.len());
                // The rest is for the way back: an outcome that arrives too late counts as unknown.
                let timeout = left.mul_f32(0.9);
                let is_paced = pacing::is_learner(&core, from.0);
                let _unpaced = is_paced.then(|| core.pacing.begin_write(from.0));
                let outcomes = proposer::propose_forwarded(&core, from.0, writes, timeout).await;
                Ok(commit_index::encode_response(&core, from.0, &outcomes))
            }
            service::READ_INDEX => {
                // A read at a known position need not wait for the quorum below.
                core.pacing.require(from.0, core.applied.progress.applied());
                let raft = running(&core)?;
                match read_index::respond_as_leader(&core, &raft).await {
                    Some(response) => {
                        if let ReadIndex::At(index) = response {
                            core.pacing.require(from.0, index);
                        }
                        Ok(codec::encode(&response))
                    }
                    None => Err(HandlerError("this replica is stopping".to_owned())),
                }
            }
            service::ADMIN | service::ADMIN_IF => {
                let change = Change::decode(self.service, &body)?;
                let outcome = membership::change_as_leader(&core, change, left).await;
                Ok(codec::encode(&outcome))
            }
            service::TRANSFER => self.transfer(&core, from, &body).await,
            service::PEEK | service::REPORT => self.report(&core, from, &body),
            service::START => self.start(&core, from, &body, left).await,
            service::PROBE | service::LINK_TEST => {
                let raft = running(&core)?;
                let probe = codec::decode(self.service.name, &body)?;
                if let leader_check::Probe::Replace(_) = probe {
                    voter_check::check(&core, &raft, from).await?;
                }
                let response = leader_check::respond(&core, &raft, from.0, &probe).await;
                Ok(codec::encode(&response))
            }
            service::VOTERS => Ok(codec::encode(&Voters::known(&core, &running(&core)?))),
            service::SNAPSHOT_KEPT => {
                let id: String = codec::decode(self.service.name, &body)?;
                Ok(codec::encode(&core.incoming_snapshots.kept_bytes(&id)))
            }
            _ => self.session_lease(&core, from, &body, left).await,
        }
    }

    fn report(&self, core: &Core, from: PeerId, body: &[u8]) -> Result<Bytes, HandlerError> {
        // A node without a report is neither promoted nor chosen as the next leader.
        check_disk_responds(core)?;
        if self.service == service::REPORT {
            let report = codec::decode(self.service.name, body)?;
            core.learner_reports.insert(from.0, Some(report));
        }
        status::check_disk(core);
        Ok(codec::encode(&NodeInfo {
            now: core.clock.now(),
            is_disk_low: core.is_disk_low(),
            level: core.options.level,
        }))
    }

    async fn start(
        &self,
        core: &Core,
        from: PeerId,
        body: &[u8],
        left: Duration,
    ) -> Result<Bytes, HandlerError> {
        let reported: StartAnnouncement = codec::decode(self.service.name, body)?;
        if let Err(error) = check_disk_responds(core) {
            // A node of 0.13 repeats its announcement after a timeout, but not after a rejection.
            tokio::time::sleep(left * 2).await;
            return Err(error);
        }
        core.pacing.on_start(from.0);
        // This syncs a small file. `spawn_blocking` would keep the stores open after this replica has stopped.
        let hear = || stale_copy::hear(core, from, &reported);
        Ok(codec::encode(&match Handle::current().runtime_flavor() {
            RuntimeFlavor::MultiThread => tokio::task::block_in_place(hear),
            _ => hear(),
        }))
    }

    async fn session_lease(
        &self,
        core: &Arc<Core>,
        from: PeerId,
        body: &[u8],
        left: Duration,
    ) -> Result<Bytes, HandlerError> {
        match self.service {
            service::SESSIONS => {
                let sessions: Vec<SessionKey> = codec::decode(self.service.name, body)?;
                let response = session_lease::leader::respond(core, from.0, &sessions, left).await;
                Ok(codec::encode(&response))
            }
            service::REVOKE => {
                let revocation: Revocation = codec::decode(self.service.name, body)?;
                let revoked = session_lease::member::revoke(core, &revocation);
                let revoked = revoked.map_err(|error| HandlerError(error.to_string()))?;
                Ok(codec::encode(&revoked))
            }
            service::IDLE_SESSIONS => {
                let sessions: Vec<SessionKey> = codec::decode(self.service.name, body)?;
                Ok(codec::encode(&core.sessions.idle_times(&sessions)))
            }
            service::YIELD => {
                let term: u64 = codec::decode(self.service.name, body)?;
                let yielded = session_lease::member::yield_leases(core, term).await;
                let stopping = || HandlerError("this replica is stopping".to_owned());
                Ok(codec::encode(&yielded.ok_or_else(stopping)?))
            }
            service::AWAIT_REVOCATION => {
                let sessions: Vec<SessionKey> = codec::decode(self.service.name, body)?;
                let revoked = session_lease::leader::revoke_leases(
                    core,
                    from.0,
                    &sessions,
                    Instant::now() + left,
                );
                Ok(codec::encode(&revoked.await))
            }
            other => Err(HandlerError(format!("no such service: {}", other.name))),
        }
    }

    async fn vote(
        &self,
        core: &Arc<Core>,
        from: PeerId,
        body: &[u8],
    ) -> Result<Bytes, HandlerError> {
        let request: WireVoteRequest = codec::decode(self.service.name, body)?;
        check_sender(from, request.vote.node())?;
        let raft = running(core)?;
        voter_check::check(core, &raft, from).await?;
        stale_copy::before_voting(core, from).await?;
        let request = request.into_request(core.vote()?);
        let given = match self.service {
            service::PRE_VOTE => Ok(election::respond(core, &raft, &request)),
            _ => raft.vote(request).await,
        };
        let given = given.map_err(|fatal| HandlerError(fatal.to_string()))?;
        Ok(codec::encode(&WireVoteResponse::from(given)))
    }

    async fn append(
        &self,
        core: &Arc<Core>,
        from: PeerId,
        body: &Bytes,
    ) -> Result<Bytes, HandlerError> {
        let append = decode_append(body)?;
        check_sender(from, append.leader)?;
        let term = append.request.vote.leader_id.term;
        if core.election_timer.lock().is_fenced(term) {
            return Err(HandlerError("this leader is being replaced".to_owned()));
        }
        if !append.request.entries.is_empty() {
            check_disk_responds(core)?;
        }
        core.sessions.hear(term);
        if core.is_disk_low() && has_new_commands(core, &append.request.entries)? {
            // Entries that are not acknowledged do not count. Heartbeats, a new leader's first entry and
            // membership changes still pass: they are small, and reads need them.
            core.miss_commit(index_of(append.request.leader_commit.as_ref()));
            return Err(HandlerError("the disk is nearly full".to_owned()));
        }
        let raft = running(core)?;
        voter_check::check(core, &raft, from).await?;
        stale_copy::before_following(core, from).await?;
        let has_all = lost_entries::check_append(core, &append.request)?;
        // Before openraft, which may be waiting for the disk.
        core.election_timer.lock().on_leader(append.request.vote);
        let appended = raft.append_entries(append.request).await;
        let appended = appended.map_err(|error| HandlerError(error.to_string()))?;
        match &appended {
            Ok(_) => {
                if has_all {
                    core.verified_term.note(term);
                }
                core.leader_contact.note();
            }
            // This node lacks an entry, as one that was away does. But if the leader knows that it had the
            // entry, the whole machine was set back without a new start. The leader's
            // response to the starts shows that.
            Err(AppendError::Conflict { .. }) => {
                stale_copy::announce(core, from)
                    .await
                    .map_err(HandlerError)?;
            }
            Err(AppendError::HigherVote(_)) => {}
        }
        Ok(codec::encode(&Appended::from(appended)))
    }

    async fn transfer(
        &self,
        core: &Arc<Core>,
        from: PeerId,
        body: &[u8],
    ) -> Result<Bytes, HandlerError> {
        let transfer: Transfer = codec::decode(self.service.name, body)?;
        check_sender(from, transfer.from.node())?;
        let request = TransferLeaderRequest::new(
            Vote::from(transfer.from),
            transfer.to,
            transfer.last.map(LogId::from),
        );
        let raft = running(core)?;
        voter_check::check(core, &raft, from).await?;
        stale_copy::before_following(core, from).await?;
        let transferred = raft
            .handle_transfer_leader(request)
            .await
            .map_err(|fatal| HandlerError(fatal.to_string()))?;
        Ok(codec::encode(&match transferred {
            Ok(()) => Transferred::Done,
            Err(TransferLeaderError::VoteChanged { expected, actual }) => {
                Transferred::VoteChanged {
                    expected: expected.into(),
                    actual: actual.into(),
                }
            }
            Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
                Transferred::NotFlushed {
                    expected: expected.map(Into::into),
                    actual: actual.map(Into::into),
                }
            }
        }))
    }
}

fn there(core: &Weak<Core>) -> Result<Arc<Core>, HandlerError> {
    core.upgrade()
        .ok_or_else(|| HandlerError("this replica has stopped".to_owned()))
}

fn check_disk_responds(core: &Core) -> Result<(), HandlerError> {
    match core.applied.disk.stall() {
        Some(_) => Err(HandlerError("the disk does not respond".to_owned())),
        None => Ok(()),
    }
}

fn running(core: &Core) -> Result<Raft, HandlerError> {
    core.raft().map_err(|error| HandlerError(error.to_string()))
}

/// Returns whether `entries` has a command that is not in this node's log. A new leader also sends entries that a
/// follower already has, while it searches for the end of the follower's log.
fn has_new_commands(core: &Core, entries: &[Entry]) -> Result<bool, HandlerError> {
    let is_command = |entry: &&Entry| matches!(entry.payload, Payload::Normal(_));
    let Some(last) = entries.iter().rfind(is_command) else {
        return Ok(false);
    };
    let ours = lost_entries::id_at(core, last.log_id.index());
    Ok(ours.map_err(|error| HandlerError(error.to_string()))? != Some(last.log_id))
}

fn check_sender(from: PeerId, name: u64) -> Result<(), HandlerError> {
    if from.0 == name {
        return Ok(());
    }
    tracing::warn!(
        peer = from.0,
        name,
        "a peer sent a request under another node's id"
    );
    Err(HandlerError(format!(
        "node {from} sent a request as node {name}"
    )))
}

/// Receives snapshots, one at a time.
struct SnapshotHandler {
    core: Weak<Core>,
}

impl Receiver for SnapshotHandler {
    fn receive(
        &self,
        from: PeerId,
        head: Bytes,
        chunks: mpsc::Receiver<Result<Bytes, Error>>,
    ) -> HandlerFuture<'_> {
        Box::pin(self.install(from, head, chunks))
    }
}

impl SnapshotHandler {
    async fn install(
        &self,
        from: PeerId,
        head: Bytes,
        chunks: mpsc::Receiver<Result<Bytes, Error>>,
    ) -> Result<Bytes, HandlerError> {
        let rest: SnapshotRest<'_> = codec::decode(service::SNAPSHOT_REST.name, &head)?;
        let announced: &SnapshotHead<'_> = &rest.head;
        check_sender(from, announced.vote.node())?;
        let core = there(&self.core)?;
        if core.is_disk_low() {
            // A snapshot has only committed entries, and is sent to a node that lacks some.
            core.miss_commit(core.applied.progress.applied() + 1);
            return Err(HandlerError("the disk is nearly full".to_owned()));
        }
        let _permit = core
            .incoming_snapshots
            .permits
            .try_acquire()
            .map_err(|_| HandlerError("another snapshot is being received".to_owned()))?;
        let vote = Vote::from(announced.vote);
        core.sessions.hear(vote.leader_id.term);
        let raft = running(&core)?;
        voter_check::check(&core, &raft, from).await?;
        stale_copy::before_following(&core, from).await?;
        let marker = head.slice_ref(announced.marker.0);
        lost_entries::check_snapshot(&core, codec::decode_marker(&marker)?.last_log_id)?;
        tracing::info!(
            from = from.0,
            bytes = announced.bytes,
            skipped = rest.skipped,
            "receiving a snapshot"
        );
        let announced = (marker, announced.bytes);
        let info = store(&core, rest.id, rest.skipped, announced, chunks).await?;
        let snapshot = snapshot_of(&core.applied.durability, info)?;
        let taken = raft
            .install_full_snapshot(vote, snapshot)
            .await
            .map_err(|fatal| HandlerError(fatal.to_string()))?;
        Ok(codec::encode(&SnapshotTaken {
            vote: taken.vote.into(),
        }))
    }
}

/// Writes an incoming snapshot to the disk, without its first `skipped` bytes, which are there already. If the
/// transfer is interrupted, what has arrived is kept.
async fn store(
    core: &Core,
    id: String,
    skipped: u64,
    announced: (Bytes, u64),
    chunks: mpsc::Receiver<Result<Bytes, Error>>,
) -> Result<SnapshotInfo, HandlerError> {
    let durability = &core.applied.durability;
    if core.incoming_snapshots.kept_bytes(&id) > skipped {
        // The last part of a broken transfer was still being written when the sender asked.
        let reason = "more of this snapshot has already been received: request the offset again";
        return Err(HandlerError(reason.to_owned()));
    }
    let arrived = match core.incoming_snapshots.take(&id, skipped) {
        Some(arrived) => arrived,
        None if skipped > 0 => {
            let reason = "the partial snapshot was discarded: send it from the beginning";
            return Err(HandlerError(reason.to_owned()));
        }
        None => ArrivedPart::nothing(durability)
            .await
            .map_err(|error| HandlerError(error.to_string()))?,
    };
    let stored = snapshot_transfer::receive(durability, arrived, announced, chunks).await;
    stored.map_err(|BrokenTransfer { reason, arrived }| {
        if let Some(arrived) = arrived {
            core.incoming_snapshots.keep(id, arrived);
        }
        HandlerError(reason)
    })
}
