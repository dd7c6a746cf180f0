//! The background loops of a node. It keeps its place in the membership, follows the membership plan as
//! leader, and deletes expired data.
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use api::sweeper::{self, Sweeper};
use bytes::Bytes;
use gossip::members::MemberList;
use model::command::{Operation, Reply, RequestId};
use model::id::NodeId;
use model::level;
use model::sweep::Sweep;
use raft::interface::{Proposal, Role, Status};
use raft::plan::{self, Step};
use raft::replica::Replica;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use transport::endpoint::Endpoint;
use transport::network::{Error, Network, PeerId};

use crate::config::settings::ClusterConfig;
use crate::data::bucket::{MonitoredBucket, SWEEP_BLOBS_EVERY};
use crate::data::directory::DataDirectory;
use crate::data::log_and_state::LogAndState;
use crate::membership::admission::{HELLO, HelloRequest, RETIRED, hand_seal_key, is_misplaced};
use crate::membership::observer::Observer;
use crate::random;

/// How often the leader checks the plan.
const PLAN_EVERY: Duration = Duration::from_millis(500);
/// How often a node confirms its membership.
const CONFIRM_EVERY: Duration = Duration::from_secs(30);
/// How often a node looks up its own name, and the addresses in `cluster.join` while it misses the others.
const LOOKUP_EVERY: Duration = Duration::from_secs(5);
/// A node follows its own name to a new address only after this many equal answers in a row. DNS answers may
/// differ for a while.
const MOVED_AFTER: u32 = 3;
/// How often the figures of log and state are read.
const STORAGE_METRICS_EVERY: Duration = Duration::from_secs(10);
/// How often a node checks for its metrics whether it is ready.
const READINESS_EVERY: Duration = Duration::from_secs(5);
/// How often the leader deletes expired data.
const SWEEP_EVERY: Duration = Duration::from_secs(30);
/// Maximum number of records that one sweep removes, so that other writes never wait long for it.
const SWEEP_LIMIT: u32 = 1_000;

/// What the background loops share.
#[derive(Clone)]
pub(crate) struct BackgroundTasks {
    pub(crate) me: NodeId,
    pub(crate) address: SocketAddr,
    pub(crate) replica: Replica,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) directory: Arc<DataDirectory>,
    pub(crate) members: watch::Receiver<Arc<MemberList>>,
    pub(crate) stop: CancellationToken,
    pub(crate) observer: Observer,
    /// Cancelled when this node was retired and has no vote any more.
    pub(crate) retired: CancellationToken,
    /// Why the cluster does not accept this node at its address.
    pub(crate) misplaced: watch::Sender<Option<String>>,
}

impl BackgroundTasks {
    /// Runs `task` every `period` until the node stops. After a failure it logs a warning and tries again.
    pub(crate) async fn every<F, D>(self, period: Duration, what: &'static str, mut task: F)
    where
        F: FnMut(BackgroundTasks) -> D,
        D: Future<Output = Result<()>>,
    {
        let mut ticks = tokio::time::interval(period);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut is_failing = false;
        loop {
            tokio::select! {
                () = self.stop.cancelled() => return,
                _ = ticks.tick() => {}
            }
            let result = tokio::select! {
                () = self.stop.cancelled() => return,
                result = task(self.clone()) => result,
            };
            match result {
                Ok(()) => is_failing = false,
                // Only the first failure in a row is a warning. Elections and restarts cause short failures.
                Err(error) if !is_failing => {
                    is_failing = true;
                    tracing::warn!(error = format!("{error:#}"), "{what} failed; trying again");
                }
                Err(error) => tracing::debug!(error = format!("{error:#}"), "{what} still fails"),
            }
        }
    }

    /// Makes sure that the membership has this node with its present address.
    pub(crate) async fn keep_address_known(self) {
        let confirmed = Arc::new(Mutex::new(None));
        let what = "telling the cluster where this node lives";
        self.every(PLAN_EVERY, what, move |node| {
            let confirmed = Arc::clone(&confirmed);
            async move {
                let last = *confirmed.lock().unwrap_or_else(PoisonError::into_inner);
                let is_due = last.is_none_or(|last: Instant| last.elapsed() >= CONFIRM_EVERY);
                let status = node.replica.status();
                let is_known = status.addresses.get(&node.me) == Some(&node.address);
                if is_known && !is_due {
                    return Ok(());
                }
                let misplaced = node.misplaced.clone();
                let confirmation = node.confirm_membership(status.role).await;
                // The known address is good enough while there is no leader.
                let why = confirmation.as_ref().err().filter(|_| !is_known);
                misplaced.send_replace(why.map(|error| format!("{error:#}")));
                if confirmation.is_ok() {
                    let now = Some(Instant::now());
                    *confirmed.lock().unwrap_or_else(PoisonError::into_inner) = now;
                }
                if is_known { Ok(()) } else { confirmation }
            }
        })
        .await;
    }

    /// Asks another node to confirm this node's membership and address. A node that was away for long may
    /// have been removed without hearing of it. A leader confirms itself, unless other nodes found its
    /// address wrong.
    async fn confirm_membership(self, role: Role) -> Result<()> {
        let is_leader = role == Role::Leader;
        let is_doubtful = self.misplaced.borrow().as_deref().is_some_and(is_misplaced);
        if is_leader && !is_doubtful {
            return Ok(self.replica.settle(self.me, self.address).await?);
        }
        let request = HelloRequest {
            address: self.address,
            level: level::LATEST,
        };
        let body = Bytes::from(postcard::to_stdvec(&request)?);
        let mut wrong_address = None;
        let mut last = anyhow::anyhow!("no other node is known yet");
        for peer in self.known_peers() {
            match self
                .network
                .request(peer, HELLO, body.clone(), Duration::from_secs(5))
                .await
            {
                Ok(_) => return Ok(()),
                Err(Error::Refused { why, .. }) if why == RETIRED => {
                    self.retired.cancel();
                    anyhow::bail!(why);
                }
                // Perhaps only that node cannot reach this one.
                Err(Error::Refused { why, .. }) if is_misplaced(&why) => wrong_address = Some(why),
                Err(error) => last = error.into(),
            }
        }
        if let Some(why) = wrong_address {
            anyhow::bail!(why);
        }
        if is_leader {
            return Ok(self.replica.settle(self.me, self.address).await?);
        }
        Err(last)
    }

    /// Returns whether a majority of the voters is alive according to gossip.
    fn sees_a_majority(&self) -> bool {
        let voters = self.replica.status().voters;
        let members = self.members.borrow();
        let is_alive =
            |voter: &&NodeId| members.get(&PeerId(voter.0)).is_some_and(|it| it.is_alive);
        2 * voters.iter().filter(is_alive).count() > voters.len()
    }

    /// Looks for the cluster at the configured addresses while no majority is visible. All nodes may have new
    /// addresses. Names are looked up again each time.
    pub(crate) async fn find_cluster(self, gossip: gossip::Gossip, join: Vec<String>) {
        let what = "looking up the addresses in cluster.join";
        self.every(LOOKUP_EVERY, what, move |node| {
            let (gossip, join) = (gossip.clone(), join.clone());
            async move {
                if node.sees_a_majority() {
                    return Ok(());
                }
                let mut looked_up = Ok(());
                for name in &join {
                    match tokio::net::lookup_host(name).await {
                        Ok(addresses) => gossip.add_seeds(addresses.collect()),
                        Err(error) => looked_up = Err(error).with_context(|| name.clone()),
                    }
                }
                looked_up
            }
        })
        .await;
    }

    /// Looks up the name at which other nodes reach this one, if it is a name. Cancels `moved` when the name
    /// leads to this node at a new address.
    pub(crate) async fn follow_own_name(
        self,
        endpoint: Arc<Endpoint>,
        cluster: ClusterConfig,
        moved: CancellationToken,
    ) {
        let own = cluster.advertised();
        let Some(name) = own.name().map(str::to_owned) else {
            return;
        };
        let (old, elsewhere) = (own.address.ip(), Arc::new(AtomicU32::new(0)));
        let is_listened_at = cluster.advertise.is_none();
        let what = "looking up this node's own name";
        self.every(LOOKUP_EVERY, what, move |_| {
            let (name, moved, elsewhere) = (name.clone(), moved.clone(), elsewhere.clone());
            let endpoint = endpoint.clone();
            async move {
                let found = tokio::net::lookup_host(&name).await.context(name.clone())?;
                let found: Vec<SocketAddr> = found.collect();
                let mut new = None;
                for address in found.iter().filter(|it| it.ip() != old) {
                    let is_here = if is_listened_at {
                        can_listen_at(address.ip(), old)
                    } else {
                        endpoint.who_is_at(*address).await == Ok(endpoint.me())
                    };
                    new = new.or(is_here.then_some(*address));
                }
                if new.is_none() || found.iter().any(|it| it.ip() == old) {
                    elsewhere.store(0, Ordering::Relaxed);
                } else if elsewhere.fetch_add(1, Ordering::Relaxed) + 1 == MOVED_AFTER {
                    tracing::warn!(
                        name, %old, ?new,
                        "this node's name leads to another address: starting anew, to take that"
                    );
                    moved.cancel();
                }
                Ok(())
            }
        })
        .await;
    }

    /// Stores the feature level in the data directory, so that an older build refuses to start there.
    pub(crate) async fn store_level(self) {
        let mut noted = 0;
        self.every(PLAN_EVERY, "noting the feature level", move |node| {
            let mut note = || {
                let level = node.replica.level()?;
                if level > noted {
                    node.directory
                        .change_identity(|identity| identity.level = level)?;
                    noted = level;
                }
                Ok(())
            };
            std::future::ready(note())
        })
        .await;
    }

    fn known_peers(&self) -> BTreeSet<PeerId> {
        let mut peers: BTreeSet<PeerId> = self.members.borrow().keys().copied().collect();
        peers.extend(
            self.replica
                .status()
                .addresses
                .keys()
                .map(|id| PeerId(id.0)),
        );
        if let Ok(Some(identity)) = self.directory.identity() {
            peers.extend(identity.peers.iter().map(|(peer, _)| PeerId(*peer)));
        }
        peers.remove(&PeerId(self.me.0));
        peers
    }

    /// Follows the membership plan while this node is the leader.
    pub(crate) async fn follow_plan(self) {
        self.every(PLAN_EVERY, "the membership plan", Self::take_step)
            .await;
    }

    async fn take_step(self) -> Result<()> {
        self.observer.observe();
        let status = self.replica.status();
        if !status.voters.contains(&self.me) && self.observer.retired().await?.contains(&self.me) {
            self.retired.cancel();
        }
        if status.role != Role::Leader {
            return Ok(());
        }
        let standing = self.observer.standing().await?;
        match plan::next(&standing) {
            None => Ok(()),
            Some(Step::Remove(node)) => {
                tracing::info!(peer = node.0, "a node that is gone is no member any more");
                Ok(self.replica.remove(node).await?)
            }
            Some(Step::SetVoters { voters, promoted }) => {
                for node in promoted {
                    hand_seal_key(&*self.network, &self.directory, node).await?;
                }
                tracing::info!(?voters, "changing the voters");
                Ok(self.replica.set_voters(voters).await?)
            }
        }
    }

    /// Removes records that have expired by log time, while this node is the leader.
    pub(crate) async fn sweep_expired(self) {
        self.every(
            SWEEP_EVERY,
            "sweeping what has expired",
            Self::sweep_expired_once,
        )
        .await;
    }

    async fn sweep_expired_once(self) -> Result<()> {
        while self.replica.status().role == Role::Leader {
            let proposal = Proposal {
                request: RequestId(random::bytes()),
                issued: None,
                actor: None,
                operation: Operation::Sweep(Sweep { limit: SWEEP_LIMIT }),
            };
            let written = self
                .replica
                .write(proposal, Duration::from_secs(10))
                .await
                .context("proposing the sweep")?;
            match written.reply {
                Reply::Swept { removed } if removed >= u64::from(SWEEP_LIMIT) => {}
                _ => break,
            }
        }
        Ok(())
    }

    /// Updates the metrics of log and state.
    pub(crate) async fn update_storage_metrics(self, stores: LogAndState) {
        let what = "reporting the figures of log and state";
        self.every(STORAGE_METRICS_EVERY, what, move |_| {
            stores.log.report();
            stores.state.report();
            std::future::ready(Ok(()))
        })
        .await;
    }

    /// Updates the metric that says whether clients may be sent to this node.
    pub(crate) async fn update_readiness(
        self,
        health: api::Health,
        mut draining: watch::Receiver<bool>,
    ) {
        let mut ticks = tokio::time::interval(READINESS_EVERY);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = self.stop.cancelled() => return,
                _ = ticks.tick() => {}
                Ok(()) = draining.changed() => {}
            }
            let readiness = tokio::select! {
                () = self.stop.cancelled() => return,
                readiness = health.check() => readiness,
            };
            metrics::gauge!("yin_ready").set(u8::from(readiness.ready));
        }
    }

    /// Deletes blobs without a video: when this node becomes leader, and then every 10 minutes. Each sweep
    /// also marks the bucket, to detect a cluster that was started from a copy of this one's data.
    pub(crate) async fn sweep_blobs(self, sweeper: Sweeper, bucket: MonitoredBucket) {
        let last = Arc::new(Mutex::new(None));
        self.every(PLAN_EVERY, "sweeping orphaned blobs", move |node| {
            let (sweeper, bucket, last) = (sweeper.clone(), bucket.clone(), last.clone());
            async move {
                let Status { role, term, .. } = node.replica.status();
                let level = node.replica.level()?;
                if role != Role::Leader || level < level::BUCKET_MARKS || !is_due(&last, term) {
                    return Ok(());
                }
                bucket.usable().await;
                let swept = sweeper.sweep().await;
                bucket.set_shared(matches!(swept, Err(sweeper::Error::Shared)));
                let deleted = swept?.deleted;
                if deleted > 0 {
                    tracing::info!(deleted, "deleted orphaned blobs");
                }
                Ok(())
            }
        })
        .await;
    }

    /// Stores the members' addresses whenever they change.
    pub(crate) async fn store_addresses(self) {
        let mut status = self.replica.watch();
        let mut known = std::collections::BTreeMap::new();
        loop {
            let addresses = status.borrow_and_update().addresses.clone();
            if addresses != known {
                if let Err(error) = self.store_peers(&addresses) {
                    tracing::warn!(
                        error = format!("{error:#}"),
                        "storing the members' addresses"
                    );
                }
                known = addresses;
            }
            tokio::select! {
                () = self.stop.cancelled() => return,
                changed = status.changed() => if changed.is_err() { return },
            }
        }
    }

    fn store_peers(
        &self,
        addresses: &std::collections::BTreeMap<NodeId, SocketAddr>,
    ) -> Result<()> {
        let peers = addresses
            .iter()
            .map(|(node, address)| (node.0, address.to_string()));
        let peers = peers.collect();
        self.directory
            .change_identity(|identity| identity.peers = peers)
            .map(drop)
    }
}

/// Returns whether `new` is an address of this machine that other nodes can reach, if they could reach `old`.
fn can_listen_at(new: IpAddr, old: IpAddr) -> bool {
    let is_reached = old.is_loopback() || !new.is_loopback();
    is_reached && UdpSocket::bind((new, 0)).is_ok()
}

/// Returns whether the next sweep of blobs is due in `term`, and notes its start. `last` has the term and
/// time of the last start.
fn is_due(last: &Mutex<Option<(u64, Instant)>>, term: u64) -> bool {
    let mut last = last.lock().unwrap_or_else(PoisonError::into_inner);
    let is_early =
        last.is_some_and(|(its, began)| its == term && began.elapsed() < SWEEP_BLOBS_EVERY);
    if !is_early {
        *last = Some((term, Instant::now()));
    }
    !is_early
}
