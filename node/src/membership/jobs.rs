//! The jobs that maintain cluster membership: this node's address, its view of the other nodes and, on the
//! leader, the membership plan. `node/wiring.rs` lists all jobs.
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures_util::future::BoxFuture;
use gossip::members::MemberList;
use jobs::{Job, Progress, Spec};
use model::engine::level;
use model::id::NodeId;
use raft::interface::{Error as ReplicaError, Role};
use raft::plan::{self, Standing, Step};
use raft::replica::Replica;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use transport::address::outbound_only;
use transport::network::{Error, Network, PeerId};
use transport::socket;
use yin_data::directory::DataDirectory;

use crate::membership::admission::{HELLO, HelloRequest, RETIRED, is_misplaced};
use crate::membership::observer::Observer;
use crate::membership::reachability::Reachability;
use crate::membership::seal::SealExchange;

/// How often the membership is checked for changes.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// How often a node confirms its membership.
const CONFIRM_EVERY: Duration = Duration::from_secs(30);
/// How often an outbound-only node has its address checked again.
const RECHECK_EVERY: Duration = Duration::from_secs(5);
/// How often a node resolves the names in `cluster.join` while it sees no majority.
const LOOKUP_EVERY: Duration = Duration::from_secs(5);

/// What the membership jobs share.
#[derive(Clone)]
pub(crate) struct Membership {
    pub(crate) me: NodeId,
    pub(crate) address: SocketAddr,
    pub(crate) replica: Replica,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) directory: Arc<DataDirectory>,
    pub(crate) members: watch::Receiver<Arc<MemberList>>,
    pub(crate) observer: Observer,
    pub(crate) reachability: Reachability,
    /// Cancelled when this node has been retired and is no longer a voter.
    pub(crate) retired: CancellationToken,
    /// Why the cluster rejects this node's address.
    pub(crate) misplaced: watch::Sender<Option<String>>,
}

impl Membership {
    /// Tracks which members are silent, and detects this node's own retirement.
    pub(crate) fn watch_members(self) -> Box<dyn Job> {
        let spec = Spec::every_node("watch-members").every(CHECK_EVERY);
        spec.run(move || {
            let node = self.clone();
            async move {
                node.observer.observe();
                let is_voter = node.replica.status().voters.contains(&node.me);
                if !is_voter && node.observer.retired().await?.contains(&node.me) {
                    node.retired.cancel();
                }
                Ok(())
            }
        })
    }

    /// Executes the membership plan, one step per run.
    pub(crate) fn follow_plan(self, seal: SealExchange) -> Box<dyn Job> {
        let spec = Spec::leader("membership-plan").every(CHECK_EVERY);
        spec.run(move || self.clone().take_step(seal.clone()))
    }

    async fn take_step(self, seal: SealExchange) -> Result<()> {
        let standing = self.observer.standing().await?;
        let Some(step) = plan::next(&standing) else {
            return Ok(());
        };
        match self.execute(step, &standing, &seal).await {
            Err(error)
                if error
                    .downcast_ref()
                    .is_some_and(ReplicaError::is_stale_plan) =>
            {
                tracing::info!("the membership has changed: planning again");
                Ok(())
            }
            result => result,
        }
    }

    async fn execute(&self, step: Step, standing: &Standing, seal: &SealExchange) -> Result<()> {
        let planned_from = standing.membership;
        match step {
            Step::Remove(node) => {
                tracing::info!(
                    peer = node.0,
                    "removing a lost or retired node from the membership"
                );
                Ok(self.replica.remove(node, planned_from).await?)
            }
            Step::SetVoters { voters, promoted } => {
                for node in &promoted {
                    let address = standing.addresses[node];
                    if !self.reachability.is_dialable(*node, address).await {
                        tracing::warn!(peer = node.0, %address, "not promoting a learner that a voter cannot dial");
                        return Ok(self
                            .replica
                            .set_address(*node, outbound_only(address), planned_from)
                            .await?);
                    }
                }
                // The dials may have taken seconds, and only a node that will vote should get the key.
                if self.replica.status().membership != planned_from {
                    return Ok(());
                }
                for node in promoted {
                    seal.send_current(node)
                        .await
                        .context("sending the seal key")?;
                }
                tracing::info!(?voters, "changing the voters");
                Ok(self.replica.set_voters(voters, planned_from).await?)
            }
        }
    }

    /// Resolves the names in `cluster.join` while no majority is visible, because all nodes may have new
    /// addresses.
    pub(crate) fn find_cluster(self, gossip: gossip::Gossip, join: Vec<String>) -> Box<dyn Job> {
        let spec = Spec::every_node("find-cluster").every(LOOKUP_EVERY);
        spec.run(move || {
            let names = (!self.sees_a_majority()).then(|| join.clone());
            let gossip = gossip.clone();
            async move {
                let mut result = Ok(());
                for name in names.unwrap_or_default() {
                    match socket::resolve(&name).await {
                        Ok(addresses) => gossip.add_seeds(addresses),
                        Err(error) => {
                            result =
                                Err(error).context(format!("resolving {name} in cluster.join"));
                        }
                    }
                }
                result
            }
        })
    }

    /// Asks another node to confirm this node's membership and address. A node that was away for long may
    /// have been removed without hearing of it. A leader confirms itself, unless other nodes found its
    /// address wrong.
    async fn confirm_membership(&self, role: Role) -> Result<()> {
        let is_leader = role == Role::Leader;
        let is_doubtful = self.misplaced.borrow().as_deref().is_some_and(is_misplaced);
        if is_leader && !is_doubtful {
            return Ok(self.replica.settle(self.me, self.address).await?);
        }
        let request = HelloRequest {
            address: self.address,
            level: level::LATEST,
        };
        let mut wrong_address = None;
        let mut last = anyhow::anyhow!("no other node is known yet");
        for peer in self.known_peers() {
            let response = HELLO.call(&*self.network, peer, &request, Duration::from_secs(5));
            match response.await {
                Ok(()) => return Ok(()),
                Err(Error::Rejected { reason, .. }) if reason == RETIRED => {
                    self.retired.cancel();
                    anyhow::bail!(reason);
                }
                // Perhaps only that node cannot reach this one.
                Err(Error::Rejected { reason, .. }) if is_misplaced(&reason) => {
                    wrong_address = Some(reason);
                }
                Err(error) => last = error.into(),
            }
        }
        if let Some(reason) = wrong_address {
            anyhow::bail!(reason);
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

    /// Returns the other nodes, voters first.
    fn known_peers(&self) -> Vec<PeerId> {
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
        let voters = self.replica.status().voters;
        let mut peers = Vec::from_iter(peers);
        peers.sort_by_key(|peer| !voters.contains(&NodeId(peer.0)));
        peers
    }
}

/// Keeps this node's current address in the membership.
pub(crate) struct ConfirmAddress {
    node: Membership,
    confirmed_at: Option<Instant>,
}

impl ConfirmAddress {
    pub(crate) fn job(node: Membership) -> Box<dyn Job> {
        Box::new(Self {
            node,
            confirmed_at: None,
        })
    }
}

impl Job for ConfirmAddress {
    fn spec(&self) -> Spec {
        Spec::every_node("confirm-address").every(CHECK_EVERY)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let node = &self.node;
            let status = node.replica.status();
            let is_outbound_only = status.is_outbound_only(node.me);
            let interval = if is_outbound_only {
                RECHECK_EVERY
            } else {
                CONFIRM_EVERY
            };
            let is_due = self.confirmed_at.is_none_or(|at| at.elapsed() >= interval);
            let is_known =
                is_outbound_only || status.addresses.get(&node.me) == Some(&node.address);
            if is_known && !is_due {
                return Ok(Progress::Done);
            }
            let confirmation = node.confirm_membership(status.role).await;
            if confirmation.is_ok() {
                self.confirmed_at = Some(Instant::now());
            }
            // An address that the membership already has stays valid while there is no leader.
            let error = confirmation.err().filter(|_| !is_known);
            node.misplaced
                .send_replace(error.as_ref().map(|error| format!("{error:#}")));
            error.map_or(Ok(Progress::Done), Err)
        })
    }
}

/// Stores the members' addresses in the data directory whenever they change.
pub(crate) struct StoreAddresses {
    node: Membership,
    latest: BTreeMap<NodeId, SocketAddr>,
}

impl StoreAddresses {
    pub(crate) fn job(node: Membership) -> Box<dyn Job> {
        Box::new(Self {
            node,
            latest: BTreeMap::new(),
        })
    }
}

impl Job for StoreAddresses {
    fn spec(&self) -> Spec {
        Spec::every_node("store-addresses")
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            self.latest = self.node.replica.status().addresses;
            // A joining node has no membership yet, and still needs the stored addresses.
            if !self.latest.is_empty() {
                let peers = self.latest.iter().map(|(id, at)| (id.0, at.to_string()));
                let directory = &self.node.directory;
                directory.change_identity(|identity| identity.peers = peers.collect())?;
            }
            Ok(Progress::Done)
        })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut status = self.node.replica.watch();
            if status
                .wait_for(|it| it.addresses != self.latest)
                .await
                .is_err()
            {
                std::future::pending::<()>().await;
            }
        })
    }
}
