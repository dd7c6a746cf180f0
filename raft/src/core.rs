//! State shared by all components of a replica.
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use model::cluster;
use model::engine::command::RequestId;
use model::engine::level;
use model::error::Fault;
use model::time::{self, Timestamp};
use parking_lot::{Mutex, RwLock};
use storage::log::LogStore;
use storage::state::SharedView;
use tokio::sync::{Notify, Semaphore, broadcast, mpsc, watch};
use tokio::time::Instant;
use transport::network::{Network, PeerId};

use crate::codec;
use crate::election::timer::ElectionTimer;
use crate::interface::{Error, Reading, Status};
use crate::leader_breaker::LeaderBreaker;
use crate::members::member_survey::{LearnerReports, Survey};
use crate::members::pacing::Pacing;
use crate::members::voter_check::VoterCheck;
use crate::message::WriteOutcome;
use crate::options::{Options, Parts};
use crate::queued::{OutgoingWrite, QueuedRead, QueuedWrite};
use crate::read::freshness::Proofs;
use crate::read::position::{Position, PositionCache};
use crate::read::progress::Progress;
use crate::read::session_lease::SessionLeases;
use crate::read::session_lease::member::QueuedSession;
use crate::recovery::lost_entries::VerifiedTerm;
use crate::recovery::stale_copy::Starts;
use crate::store::disk_monitor::DiskMonitor;
use crate::store::snapshot::Durability;
use crate::store::snapshot_transfer::{IncomingSnapshots, OutgoingSnapshots};
use crate::store::state_machine::{AppliedState, StateMachine};
use crate::time::clock::Clock;
use crate::time::stamp::Stamps;
use crate::types::{LogId, Types, Vote};
use crate::write::origins::WriteOrigins;

pub(crate) type Raft = openraft::Raft<Types, StateMachine>;

/// The term and the leader that this node knows of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub(crate) term: u64,
    pub(crate) leader: Option<u64>,
}

/// When this node last accepted something from a leader; at first, when it started.
pub(crate) struct LeaderContact {
    began: Instant,
    after_ms: AtomicU64,
}

/// Whether openraft runs.
pub(crate) enum Running {
    Raft(Raft),
    Restarting,
    /// Why it will not run again in this process.
    Stopped(String),
}

/// The epoch and key of session positions.
#[derive(Clone, Copy)]
pub(crate) struct Seal {
    pub(crate) epoch: u32,
    pub(crate) key: [u8; 32],
}

pub(crate) struct Core {
    pub(crate) options: Options,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) log: Arc<dyn LogStore>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) stamps: Stamps,
    pub(crate) starts: Starts,
    pub(crate) verified_term: VerifiedTerm,
    pub(crate) candidates: VoterCheck,
    pub(crate) incoming_snapshots: IncomingSnapshots,
    pub(crate) outgoing_snapshots: Arc<OutgoingSnapshots>,
    pub(crate) applied: Arc<AppliedState>,
    pub(crate) running: RwLock<Running>,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) status: watch::Sender<Status>,
    /// True once this node has applied everything that was committed before it started.
    pub(crate) is_recovered: watch::Sender<bool>,
    /// The cache of [`crate::members::old_builds::is_upgraded`]: a level never falls.
    pub(crate) is_upgraded: AtomicBool,
    pub(crate) leader_contact: LeaderContact,
    /// When this node first asked for a read index since it last got one.
    pub(crate) unanswered_since: Mutex<Option<Instant>>,
    pub(crate) leader_breaker: LeaderBreaker,
    pub(crate) election_timer: Mutex<ElectionTimer>,
    /// False while this node leaves elections to voters with more disk space.
    pub(crate) is_eligible: AtomicBool,
    /// The term whose leader this node finds slow, or 0.
    pub(crate) slow_term: AtomicU64,
    /// Notified whenever the current leader reports that it has no quorum.
    pub(crate) leader_lost_quorum: Notify,
    pub(crate) is_disk_low: AtomicBool,
    /// The highest index that a leader had committed when this node rejected its entries for lack of space.
    pub(crate) missed_commit: AtomicU64,
    /// At the leader: so many voters are low on disk space that no write could be committed.
    pub(crate) is_quorum_low: AtomicBool,
    /// Limits the writes of clients that are in progress.
    pub(crate) write_permits: Semaphore,
    pub(crate) proposals: mpsc::Sender<QueuedWrite>,
    /// Notified after each write that enters `proposals`.
    pub(crate) proposal_queued: Notify,
    pub(crate) outgoing: mpsc::Sender<OutgoingWrite>,
    pub(crate) write_origins: WriteOrigins,
    pub(crate) reads: mpsc::Sender<QueuedRead>,
    pub(crate) sessions: SessionLeases,
    /// How old this node's state can be.
    pub(crate) proofs: Proofs,
    pub(crate) stopping: watch::Sender<bool>,
    pub(crate) position_cache: PositionCache,
    /// Numbers the commands that this node itself proposes. It starts at the uptime in nanoseconds, so a
    /// leader that restarts in the same term repeats no number.
    pub(crate) own_requests: AtomicU64,
    /// The random number that identifies this start of the node.
    start: u64,
    /// The members' responses to the latest check.
    pub(crate) survey: Mutex<Arc<Survey>>,
    pub(crate) learner_reports: LearnerReports,
    pub(crate) pacing: Pacing,
    /// The latest entry of writes that this node has committed as the leader.
    pub(crate) last_committed: Mutex<Option<LogId>>,
    seal: Mutex<Option<Seal>>,
}

impl LeaderContact {
    pub(crate) fn begin() -> Self {
        Self {
            began: Instant::now(),
            after_ms: AtomicU64::new(0),
        }
    }

    pub(crate) fn note(&self) {
        let after_ms = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.after_ms.store(after_ms, Ordering::Relaxed);
    }

    pub(crate) fn last(&self) -> Instant {
        self.began + Duration::from_millis(self.after_ms.load(Ordering::Relaxed))
    }
}

impl Core {
    pub(crate) fn new(
        options: Options,
        parts: Parts,
        starts: Starts,
        proposals: mpsc::Sender<QueuedWrite>,
        outgoing: mpsc::Sender<OutgoingWrite>,
        reads: mpsc::Sender<QueuedRead>,
        sessions: mpsc::Sender<QueuedSession>,
    ) -> Self {
        let applied = AppliedState {
            durability: Arc::new(Durability::new(Arc::clone(&parts.state), options.blocking)),
            state: parts.state,
            progress: Progress::default(),
            events: broadcast::Sender::new(options.limits.events_waiting_max.max(1)),
            space: parts.space,
            applied_bytes: AtomicU64::new(0),
            times: Arc::default(),
            disk: DiskMonitor::default(),
        };
        let started = parts.clock.since_boot().as_nanos();
        let sessions = SessionLeases::new(&options.limits, Arc::clone(&parts.clock), sessions);
        Self {
            write_permits: Semaphore::new(options.limits.writes_max.min(Semaphore::MAX_PERMITS)),
            election_timer: Mutex::new(ElectionTimer::new(options.timing.clone(), parts.start)),
            is_eligible: AtomicBool::new(true),
            slow_term: AtomicU64::new(0),
            leader_lost_quorum: Notify::new(),
            options,
            network: parts.network,
            log: parts.log,
            clock: parts.clock,
            stamps: Stamps::default(),
            starts,
            verified_term: VerifiedTerm::default(),
            candidates: VoterCheck::default(),
            incoming_snapshots: IncomingSnapshots::default(),
            outgoing_snapshots: Arc::default(),
            applied: Arc::new(applied),
            running: RwLock::new(Running::Restarting),
            leadership: watch::Sender::default(),
            status: watch::Sender::new(Status::before_start()),
            is_recovered: watch::Sender::default(),
            is_upgraded: AtomicBool::default(),
            leader_contact: LeaderContact::begin(),
            unanswered_since: Mutex::default(),
            leader_breaker: LeaderBreaker::new(),
            is_disk_low: AtomicBool::default(),
            missed_commit: AtomicU64::default(),
            is_quorum_low: AtomicBool::default(),
            proposals,
            proposal_queued: Notify::new(),
            outgoing,
            write_origins: WriteOrigins::default(),
            reads,
            sessions,
            proofs: Proofs::default(),
            stopping: watch::Sender::default(),
            position_cache: PositionCache::default(),
            start: parts.start,
            own_requests: AtomicU64::new(u64::try_from(started).unwrap_or(0)),
            survey: Mutex::default(),
            learner_reports: LearnerReports::default(),
            pacing: Pacing::default(),
            last_committed: Mutex::default(),
            seal: Mutex::default(),
        }
    }

    /// Returns a new request id: this start's random number, the node's id and a counter.
    pub(crate) fn next_request(&self) -> RequestId {
        let number = self.own_requests.fetch_add(1, Ordering::Relaxed);
        let prefix = u128::from(self.start) << 64 | u128::from(self.me() & 0xffff) << 48;
        RequestId((prefix | u128::from(number & 0xffff_ffff_ffff)).to_be_bytes())
    }

    pub(crate) fn me(&self) -> u64 {
        self.options.node.0
    }

    pub(crate) fn heartbeat(&self) -> Duration {
        Duration::from_millis(self.options.timing.heartbeat_ms)
    }

    /// Returns how long an election may take when all goes well.
    pub(crate) fn election(&self) -> Duration {
        Duration::from_millis(2 * self.options.timing.election_max_ms)
    }

    /// Returns the time to add to timeouts for `node`, if it is further away than the network profile assumes.
    pub(crate) fn slack(&self, node: u64) -> Duration {
        let round_trip = self.network.round_trip(PeerId(node)).unwrap_or_default();
        round_trip.saturating_sub(self.heartbeat()) * 3
    }

    /// Returns whether `node` is further away than the network profile assumes.
    pub(crate) fn is_far(&self, node: u64) -> bool {
        node != self.me() && !self.slack(node).is_zero()
    }

    /// Returns the timeout of a small request to `node` that does not wait for its disk.
    pub(crate) fn request_timeout(&self, node: u64) -> Duration {
        let usual = Duration::from_millis(self.options.timing.election_max_ms / 2);
        usual.max(self.heartbeat() * 3) + self.slack(node)
    }

    /// Runs `task` until the replica stops.
    pub(crate) fn until_stopped<F: Future>(&self, task: F) -> impl Future<Output = ()> + use<F> {
        let mut stopping = self.stopping.subscribe();
        async move {
            tokio::select! {
                biased;
                _ = stopping.wait_for(|is_stopping| *is_stopping) => {}
                _ = task => {}
            }
        }
    }

    pub(crate) fn raft(&self) -> Result<Raft, Error> {
        let running = self.running.read();
        match &*running {
            Running::Raft(raft) => Ok(raft.clone()),
            Running::Restarting => Err(self.unavailable("this replica is restarting")),
            Running::Stopped(reason) => Err(Error::Stopped {
                reason: reason.clone(),
            }),
        }
    }

    pub(crate) fn set_running(&self, running: Running) {
        *self.running.write() = running;
    }

    pub(crate) fn stopped(&self) -> Option<String> {
        match &*self.running.read() {
            Running::Stopped(reason) => Some(reason.clone()),
            Running::Raft(_) | Running::Restarting => None,
        }
    }

    /// Describes the corruption on this node's disk, if there is any.
    pub(crate) fn corruption(&self) -> Option<String> {
        let corruption = self
            .applied
            .state
            .corruption()
            .or_else(|| self.log.corruption());
        corruption.map(|what| format!("its data is corrupt: {what}"))
    }

    pub(crate) fn leader(&self) -> Leadership {
        *self.leadership.borrow()
    }

    /// Returns this node's latest vote, which may not be synced yet.
    pub(crate) fn vote(&self) -> Result<Vote, codec::Malformed> {
        let stored = self.log.status().vote;
        stored.map_or(Ok(Vote::new(0, self.me())), |it| codec::decode_vote(&it))
    }

    pub(crate) fn is_disk_low(&self) -> bool {
        self.is_disk_low.load(Ordering::Relaxed)
    }

    /// Records that this node has no space for the entries of a leader that has committed up to `index`.
    pub(crate) fn miss_commit(&self, index: u64) {
        self.missed_commit.fetch_max(index, Ordering::Relaxed);
    }

    /// Returns whether essential writes may use the disk reserve, because no other voter could take them.
    pub(crate) fn may_use_reserve(&self) -> bool {
        let is_sole_voter = self
            .status
            .borrow()
            .voters
            .iter()
            .all(|voter| voter.0 == self.me());
        is_sole_voter && self.applied.disk_space() != crate::options::DiskSpace::Exhausted
    }

    /// Returns the error for "certainly nothing was done, a retry may succeed".
    pub(crate) fn unavailable(&self, reason: impl Into<String>) -> Error {
        Error::Unavailable {
            reason: reason.into(),
            retry_after: self.heartbeat() * 2,
        }
    }

    /// Like [`Core::unavailable`], as the outcome of a write.
    pub(crate) fn rejected(&self, reason: &str) -> WriteOutcome {
        let retry_after = self.heartbeat() * 2;
        WriteOutcome::Rejected {
            reason: reason.to_owned(),
            retry_after_ms: u64::try_from(retry_after.as_millis()).unwrap_or(u64::MAX),
        }
    }

    /// Returns the feature level, as far as this node has applied the log.
    pub(crate) fn level(&self) -> Result<u32, Error> {
        self.look_up(level::of)
    }

    /// Returns log time, as far as this node has applied the log.
    pub(crate) fn log_time(&self) -> Result<Timestamp, Error> {
        self.look_up(time::log_time)
    }

    /// Returns request time, as far as this node has applied the log.
    pub(crate) fn request_time(&self) -> Result<Timestamp, Error> {
        self.look_up(time::request_time)
    }

    /// Returns the stamp for a command of this leader itself.
    pub(crate) fn stamp_at_once(&self) -> Result<Timestamp, Error> {
        let term = self.leader().term;
        self.stamps
            .stamp_at_once(term, &*self.clock, || self.log_time())
    }

    fn look_up<T>(
        &self,
        request: impl FnOnce(&SharedView) -> Result<T, Fault>,
    ) -> Result<T, Error> {
        let response = self.applied.state.read().and_then(|it| request(&it.view));
        response.map_err(|fault| Error::Stopped {
            reason: fault.to_string(),
        })
    }

    /// Returns a view of what this node has applied.
    pub(crate) fn reading(&self) -> Result<Reading, Error> {
        let fault = |reason: String| Error::Stopped { reason };
        let reading = self
            .applied
            .state
            .read()
            .map_err(|fault_| fault(fault_.to_string()))?;
        let index =
            codec::marker_index(&reading.marker).map_err(|error| fault(error.to_string()))?;
        let epoch = self.seal_of(&reading.view)?.map_or(0, |seal| seal.epoch);
        Ok(Reading {
            view: reading.view,
            position: Position { epoch, index },
            complete_until: self.proofs.complete_until(index),
            is_stalled: self.is_disk_low() && index < self.missed_commit.load(Ordering::Relaxed),
        })
    }

    /// Returns the key and epoch of positions, once this node has applied the cluster's identity.
    pub(crate) fn seal(&self) -> Result<Option<Seal>, Error> {
        match self.known_seal() {
            Some(seal) => Ok(Some(seal)),
            None => self.reading().map(|_| self.known_seal()),
        }
    }

    fn known_seal(&self) -> Option<Seal> {
        *self.seal.lock()
    }

    fn seal_of(&self, view: &SharedView) -> Result<Option<Seal>, Error> {
        if let Some(seal) = self.known_seal() {
            return Ok(Some(seal));
        }
        let identity = cluster::identity(view).map_err(|fault| Error::Stopped {
            reason: fault.to_string(),
        })?;
        let seal = identity.map(|identity| Seal {
            epoch: identity.epoch,
            key: identity.position_key,
        });
        // The seal stays valid: restoring a cluster with another epoch starts its nodes again.
        if seal.is_some() {
            *self.seal.lock() = seal;
        }
        Ok(seal)
    }
}

/// Waits until this node knows that another node than `leader` leads. While no leader is known, the response
/// may still arrive.
pub(crate) async fn leader_replaced(leadership: &mut watch::Receiver<Leadership>, leader: u64) {
    let is_other = |now: &Leadership| now.leader.is_some_and(|now| now != leader);
    if leadership.wait_for(is_other).await.is_err() {
        // The replica is gone; the attempt itself returns that error.
        std::future::pending::<()>().await;
    }
}

/// Lets all other tasks run that are ready, so that their writes can share the next entry or request. If
/// there are none, this takes no time.
pub(crate) async fn yield_to_others() {
    tokio::task::yield_now().await;
}
