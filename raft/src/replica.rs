//! The handle to this node's replica: writes, reads, membership and status.
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use model::account::token::TokenHash;
use model::engine::command::{Operation, Reply};
use model::id::NodeId;
use parking_lot::Mutex;
use storage::breaker::CircuitBreaker;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use transport::network::Handlers;

use crate::core::{Core, Running};
use crate::election::{self, leader_check};
use crate::gauges;
use crate::interface::{Consistency, Error, MembershipId, Proposal, Reading, Status, Written};
use crate::leader_breaker;
use crate::leader_breaker::RequestOrigin;
use crate::members::change::Change;
use crate::members::health;
use crate::members::member_survey::{self, Survey};
use crate::members::membership;
use crate::message::Admin;
use crate::options::{Options, Parts};
use crate::read;
use crate::read::position::{Invalid, Position};
use crate::read::read_index;
use crate::read::session_lease;
use crate::recovery::stale_copy;
use crate::recovery::stale_copy::Starts;
use crate::recovery::supervisor;
use crate::server;
use crate::status;
use crate::store::disk_monitor::{self, DiskMonitor};
use crate::store::snapshot_schedule;
use crate::subscriber::Subscriber;
use crate::time::entry_times::EntryStep;
use crate::write;
use crate::write::batcher;
use crate::write::proposer;

/// The handle on this node's replica. Clones share it; when the last is dropped, it stops.
///
/// Its methods return boxed futures, so that openraft is compiled only here, and not in each crate that awaits them.
#[derive(Clone)]
pub struct Replica {
    shared: Arc<SharedReplica>,
    requester: RequestOrigin,
}

/// The replica and the tasks that run it.
struct SharedReplica {
    core: Arc<Core>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
}

impl Drop for SharedReplica {
    fn drop(&mut self) {
        self.core.stopping.send_replace(true);
    }
}

impl Replica {
    /// Opens the replica on its stores and starts it. Serve the handlers on the network first,
    /// together with those of other crates: without them this node cannot respond to its peers.
    ///
    /// # Errors
    /// [`Error::Stopped`] when the options contradict themselves or the stores cannot be read.
    pub fn start(
        options: Options,
        parts: Parts,
    ) -> BoxFuture<'static, Result<(Self, Handlers), Error>> {
        Box::pin(Self::open(options, parts))
    }

    async fn open(options: Options, parts: Parts) -> Result<(Self, Handlers), Error> {
        let stopped = |reason: String| Error::Stopped { reason };
        if parts.network.me().0 != options.node.0 {
            let reason = format!(
                "this is node {}, but the network's certificate belongs to node {}",
                options.node,
                parts.network.me()
            );
            return Err(stopped(reason));
        }
        let (proposals, proposed) = mpsc::channel(options.limits.waiting_writes_max.max(1));
        let (outgoing, forwarded) = mpsc::channel(options.limits.writes_max.max(1));
        let (reads, reading) = mpsc::channel(read_index::WAITING_MAX);
        let (sessions, requested) = mpsc::channel(session_lease::member::WAITING_MAX);
        let starts = Starts::begin(Arc::clone(&parts.metadata), parts.start)
            .map_err(|fault| stopped(format!("could not record this start: {fault}")))?;
        let core = Core::new(options, parts, starts, proposals, outgoing, reads, sessions);
        let core = Arc::new(core);
        status::check_disk(&core);
        let (raft, shutdown) = supervisor::open(&core).await.map_err(stopped)?;
        core.set_running(Running::Raft(raft.clone()));
        let handlers = server::handlers(&core);
        let tasks = vec![
            tokio::spawn(supervisor::recover(Arc::clone(&core), raft.clone())),
            tokio::spawn(supervisor::supervise(Arc::clone(&core), raft, shutdown)),
            tokio::spawn(proposer::run(Arc::clone(&core), proposed)),
            tokio::spawn(batcher::run(Arc::clone(&core), forwarded)),
            tokio::spawn(read_index::run(Arc::clone(&core), reading)),
            tokio::spawn(session_lease::leader::run(Arc::clone(&core))),
            tokio::spawn(session_lease::member::run(Arc::clone(&core), requested)),
            tokio::spawn(session_lease::member::keep(Arc::clone(&core))),
            tokio::spawn(core.until_stopped(session_lease::eviction::run(Arc::clone(&core)))),
            tokio::spawn(health::run(Arc::clone(&core))),
            tokio::spawn(core.until_stopped(member_survey::watch_learners(Arc::clone(&core)))),
            tokio::spawn(snapshot_schedule::run(Arc::clone(&core))),
            tokio::spawn(core.until_stopped(stale_copy::notify_all(Arc::clone(&core)))),
            tokio::spawn(core.until_stopped(election::run(Arc::clone(&core)))),
            tokio::spawn(core.until_stopped(leader_check::run(Arc::clone(&core)))),
            tokio::spawn(core.until_stopped(disk_monitor::log_stalls(core.applied.disk.clone()))),
        ];
        let tasks = Mutex::new(tasks);
        let shared = Arc::new(SharedReplica { core, tasks });
        let requester = RequestOrigin::Node;
        Ok((Self { shared, requester }, handlers))
    }

    /// Returns a handle for the requests of clients. Those that need the leader fail immediately
    /// while it is too slow or missing: see [`Replica::breaker`].
    #[must_use]
    pub fn for_clients(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
            requester: RequestOrigin::Client,
        }
    }

    /// Returns a handle whose requests always wait for the leader, as those of this node itself do. For health
    /// checks: a breaker must not decide whether clients are sent here.
    #[must_use]
    pub fn for_node(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
            requester: RequestOrigin::Node,
        }
    }

    /// Returns the circuit breaker between this node's clients and the leader.
    pub fn breaker(&self) -> &CircuitBreaker {
        let core = &self.shared.core;
        core.leader_breaker.of(core.leader())
    }

    /// Makes this node the first voter of a new cluster. Does nothing if that was done before.
    ///
    /// # Errors
    /// [`Error::Stopped`]; [`Error::Unavailable`] when this node did not become leader in time.
    pub fn bootstrap(&self, address: SocketAddr) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(membership::bootstrap(&self.shared.core, address))
    }

    /// Applies a change: here if this node leads, otherwise in one hop at the leader. Retries with
    /// the same request id until `timeout` expires. Returns once this node has applied
    /// the change, so that a later read here sees it.
    ///
    /// A rejection is a [`Reply`], not an error.
    ///
    /// # Errors
    /// [`Error::Unavailable`] when certainly nothing was changed, [`Error::Unknown`] when that is not
    /// certain, [`Error::Stopped`].
    pub fn write(
        &self,
        proposal: Proposal,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Written, Error>> {
        Box::pin(async move {
            let core = &self.shared.core;
            let writing = write::write(core, proposal, timeout);
            leader_breaker::call(core, self.requester, writing).await
        })
    }

    /// Like [`Replica::write`], for an operation of the node itself: it has no actor, and gets a new request
    /// id.
    ///
    /// # Errors
    /// As [`Replica::write`].
    pub fn propose(
        &self,
        operation: Operation,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Reply, Error>> {
        Box::pin(async move {
            let core = &self.shared.core;
            // A leader of the previous release cannot check a level that it does not know.
            let obstacle = || proposer::level_obstacle(core, operation.level());
            if obstacle().is_some() {
                self.read(Consistency::Session(None), timeout).await?;
                obstacle().map_or(Ok(()), |reason| Err(core.unavailable(reason)))?;
            }
            let proposal = Proposal {
                request: core.next_request(),
                issued: None,
                actor: None,
                operation,
            };
            Ok(self.write(proposal, timeout).await?.reply)
        })
    }

    /// Returns a view that is as fresh as `consistency` requests, or an error; never an older view.
    ///
    /// # Errors
    /// [`Error::Unavailable`] when there is none within `timeout`, [`Error::FuturePosition`],
    /// [`Error::Stopped`].
    pub fn read(
        &self,
        consistency: Consistency,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Reading, Error>> {
        Box::pin(read::read(
            &self.shared.core,
            self.requester,
            consistency,
            timeout,
        ))
    }

    /// Returns whether this node has asked for a leader in vain, and has heard from none for an election timeout.
    #[must_use]
    pub fn lacks_leader(&self) -> bool {
        read_index::lacks_leader(&self.shared.core)
    }

    /// Returns the timeout for a read that its caller can do without: `timeout`, or zero while this node knows that it
    /// has no leader.
    #[must_use]
    pub fn optional_wait(&self, timeout: Duration) -> Duration {
        if self.lacks_leader() {
            return Duration::ZERO;
        }
        timeout
    }

    /// As [`Replica::read`] with [`Consistency::Token`], but without waiting. Returns `None` when this node
    /// has to query the leader first, as it does for tokens that do not exist.
    ///
    /// # Errors
    /// [`Error::Stopped`].
    pub fn read_at_once(&self, token: TokenHash) -> Result<Option<Reading>, Error> {
        session_lease::member::read_at_once(&self.shared.core, token)
    }

    /// Returns whether many reads of the last 20 minutes queried the leader only because this node had reached
    /// `Limits::sessions_max`.
    #[must_use]
    pub fn lacks_room_for_sessions(&self) -> bool {
        self.shared.core.sessions.lacks_room()
    }

    /// Returns the staleness bound of a response that is sent now from a view with this
    /// [`Reading::complete_until`]; `None` if it is unknown.
    ///
    /// If the bound is not fresh, the node queries the leader for a new one in the background, for
    /// later responses.
    pub fn age(&self, complete_until: Option<Duration>) -> Option<Duration> {
        let core = &self.shared.core;
        let age = complete_until.map(|until| core.clock.since_boot().saturating_sub(until));
        if age.is_none_or(|age| age > core.sessions.timing.pace()) {
            core.sessions.want_age();
        }
        age
    }

    /// Encodes a position for clients; `None` until the cluster's identity has reached this node.
    pub fn encode_position(&self, position: Position) -> Option<String> {
        match self.shared.core.seal() {
            Ok(seal) => {
                seal.map(|seal| self.shared.core.position_cache.encode(position, &seal.key))
            }
            Err(error) => {
                tracing::warn!(%error, "could not read the session position key");
                None
            }
        }
    }

    /// Reads a position that a client sent.
    ///
    /// # Errors
    /// [`Invalid`] reports why the text is not valid.
    pub fn decode_position(&self, text: &str) -> Result<Position, Invalid> {
        match self.shared.core.seal() {
            Ok(Some(seal)) => self
                .shared
                .core
                .position_cache
                .decode(text, &seal.key, seal.epoch),
            Ok(None) => Err(Invalid::NotReady),
            Err(error) => {
                tracing::warn!(%error, "could not read the session position key");
                Err(Invalid::NotReady)
            }
        }
    }

    /// Returns the current status of this replica.
    pub fn status(&self) -> Status {
        status::now(&self.shared.core)
    }

    /// Returns the monitor of the disk that holds the log and the state.
    pub fn disk(&self) -> &DiskMonitor {
        &self.shared.core.applied.disk
    }

    /// Updates this replica's gauges in the metrics.
    pub fn report(&self) {
        gauges::update(&self.shared.core);
    }

    /// Returns a receiver for status changes. Roles and leaders are published immediately, and
    /// indexes every 50 ms.
    pub fn watch(&self) -> watch::Receiver<Status> {
        self.shared.core.status.subscribe()
    }

    /// Returns a stream of this node's changes, for maintaining derived data.
    #[must_use]
    pub fn subscribe(&self) -> Subscriber {
        Subscriber::new(&self.shared.core)
    }

    /// Returns the raw commits, in which consecutive snapshots are not merged into one rebuild.
    #[cfg(test)]
    pub(crate) fn commits(&self) -> tokio::sync::broadcast::Receiver<crate::subscriber::Applied> {
        self.shared.core.applied.events.subscribe()
    }

    /// Adds a node that replicates and does not vote. Returns once that is committed; [`Status::replicated`]
    /// shows its progress. Works on any node, like all membership changes.
    ///
    /// # Errors
    /// [`Error::Unavailable`] (also when another membership change does not end in time), [`Error::Unknown`],
    /// [`Error::Stopped`].
    pub fn add_learner(
        &self,
        node: NodeId,
        address: SocketAddr,
    ) -> BoxFuture<'_, Result<(), Error>> {
        let node = node.0;
        self.change(Admin::AddLearner { node, address }.into())
    }

    /// Makes exactly `voters` the voters, by joint consensus. They must be members already. Former voters
    /// become learners.
    ///
    /// # Errors
    /// As [`Replica::add_learner`]; also when the membership is not the one that this was `planned_from`.
    pub fn set_voters(
        &self,
        voters: BTreeSet<NodeId>,
        planned_from: MembershipId,
    ) -> BoxFuture<'_, Result<(), Error>> {
        let voters = voters.into_iter().map(|node| node.0).collect();
        self.change(Admin::SetVoters { voters }.planned(planned_from))
    }

    /// Removes a voter or learner from the cluster's membership.
    ///
    /// # Errors
    /// As [`Replica::set_voters`].
    pub fn remove(
        &self,
        node: NodeId,
        planned_from: MembershipId,
    ) -> BoxFuture<'_, Result<(), Error>> {
        let is_voter = self.status().voters.contains(&node);
        self.change(Change::remove(node.0, is_voter, planned_from))
    }

    /// Sets the address of a member.
    ///
    /// # Errors
    /// As [`Replica::set_voters`].
    pub fn set_address(
        &self,
        node: NodeId,
        address: SocketAddr,
        planned_from: MembershipId,
    ) -> BoxFuture<'_, Result<(), Error>> {
        let node = node.0;
        self.change(Admin::SetAddress { node, address }.planned(planned_from))
    }

    /// Makes `node` a member with this `address`. Does nothing if it is one already.
    ///
    /// # Errors
    /// As [`Replica::add_learner`]; also when another request changes its address, or removes it, first.
    pub fn settle(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, Result<(), Error>> {
        let known = self.status().addresses.get(&node).copied();
        if known == Some(address) {
            return Box::pin(async { Ok(()) });
        }
        self.change(Change::settle(node.0, known, address))
    }

    /// Hands leadership to `to`, or to the voter that has replicated most. Returns when another node leads.
    ///
    /// # Errors
    /// As [`Replica::add_learner`].
    pub fn transfer_leader(&self, to: Option<NodeId>) -> BoxFuture<'_, Result<(), Error>> {
        let to = to.map(|node| node.0);
        self.change(Admin::TransferLeader { to }.into())
    }

    /// Prepares a planned stop. Call it after the last client request, and after any transfer of leadership.
    ///
    /// The leader waits up to `Limits::lease` for a stopped node that held sessions, or that led before it. So this
    /// node stops renewing its lease, and returns only when nobody would wait for it any more. Until then it yields
    /// its leases on request.
    pub fn yield_leases(&self) -> BoxFuture<'_, ()> {
        Box::pin(session_lease::member::leave(&self.shared.core))
    }

    /// Moves the cluster's time to the clocks of a majority of voters, even beyond the 7 days by which it
    /// follows them on its own. Does nothing when they are behind it.
    ///
    /// # Errors
    /// As [`Replica::add_learner`].
    pub fn accept_clocks(&self) -> BoxFuture<'_, Result<(), Error>> {
        self.change(Admin::AcceptClocks.into())
    }

    /// Returns the index of the last log entry that this node has applied.
    #[must_use]
    pub fn applied(&self) -> u64 {
        self.shared.core.applied.progress.applied()
    }

    /// Returns the cluster's feature level, as far as this node has applied the log.
    pub fn level(&self) -> Result<u32, Error> {
        self.shared.core.level()
    }

    /// Returns the members' latest status reports, which are at most a few seconds old.
    pub fn survey(&self) -> Arc<Survey> {
        Arc::clone(&self.shared.core.survey.lock())
    }

    /// Returns when this node logged and applied the entry at `index`, if that was in the last seconds.
    pub fn entry_steps(&self, index: u64) -> Vec<EntryStep> {
        self.shared.core.applied.times.steps(index)
    }

    /// Returns how many writes reached this leader since the last call, by the node that got them from a
    /// client.
    pub fn take_write_origins(&self) -> BTreeMap<NodeId, u64> {
        self.shared.core.write_origins.take()
    }

    /// Takes a snapshot of what this node has applied, so that the log behind it can be purged.
    ///
    /// # Errors
    /// [`Error::Stopped`], [`Error::Unavailable`].
    pub fn snapshot_now(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(snapshot_schedule::take_now(&self.shared.core))
    }

    /// Starts to purge the log up to and including `index`, but not beyond the latest snapshot. A leader
    /// delays this while it sends those entries to a follower.
    ///
    /// # Errors
    /// [`Error::Stopped`], [`Error::Unavailable`].
    pub fn purge_log(&self, index: u64) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let core = &self.shared.core;
            let triggered = core.raft()?.trigger().purge_log(index).await;
            triggered.map_err(|fatal| core.unavailable(fatal.to_string()))
        })
    }

    /// Stops the replica, and waits until no part of it runs any more, so that the stores may be
    /// closed. Call [`Replica::transfer_leader`] first to avoid an election.
    pub fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.shared.core.stopping.send_replace(true);
            let tasks = std::mem::take(&mut *self.shared.tasks.lock());
            for task in tasks {
                if let Err(error) = task.await {
                    tracing::error!(%error, "a replica task failed");
                }
            }
            self.shared.core.stopping.closed().await;
        })
    }

    fn change(&self, change: Change) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(membership::change(&self.shared.core, change))
    }
}
