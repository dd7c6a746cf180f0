//! The jobs that restart this node when its address changes: that of its name, or the one that it chose itself.
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use tokio_util::sync::CancellationToken;
use transport::endpoint::Endpoint;
use transport::network::Network as _;
use transport::socket;
use yin_data::directory::{DataDirectory, StoredIdentity};

use crate::config::own_address::{self, Reach};
use crate::config::settings::ClusterConfig;
use crate::membership::jobs::Membership;

/// How often a node checks that it has an address.
const ROUTE_EVERY: Duration = Duration::from_secs(2);
/// How often a node resolves its own name.
const LOOKUP_EVERY: Duration = Duration::from_secs(5);
/// Consecutive lookups that must agree before a node moves to a new address. DNS responses may be inconsistent
/// for a while.
const MOVED_AFTER: u32 = 3;

/// How this node chose its cluster addresses, so that it can choose again.
#[derive(Clone, Default)]
pub(crate) struct OwnAddress {
    /// The settings before the choice.
    configured: ClusterConfig,
    reach: Reach,
}

impl OwnAddress {
    /// Completes the addresses in `cluster`; see [`own_address::complete`].
    pub(crate) fn choose(cluster: &mut ClusterConfig, identity: &StoredIdentity) -> Self {
        let configured = cluster.clone();
        let reach = own_address::complete(cluster, identity);
        let advertise = cluster.advertised().address;
        if reach == Reach::Waiting {
            tracing::warn!(
                "no route to the other nodes yet; serving local data until there is one"
            );
        } else if advertise != configured.advertised().address {
            tracing::info!(listen = %cluster.listen, %advertise, "chose the cluster addresses");
        }
        Self { configured, reach }
    }

    /// Returns whether the node is on loopback only because it has no other address yet.
    pub(crate) fn is_waiting(&self) -> bool {
        self.reach == Reach::Waiting
    }

    /// Returns the job that cancels `moved` when this machine gets its first address, or another one in place of
    /// one that is gone or that the peers cannot dial. `None` if all peers are on this machine.
    pub(crate) fn job(&self, node: Membership, moved: CancellationToken) -> Option<Box<dyn Job>> {
        let own = self.clone();
        let spec = Spec::every_node("find-own-address").every(ROUTE_EVERY);
        let check = move || {
            let current = node.address.ip();
            let is_misplaced = node.misplaced.borrow().is_some();
            let is_in_doubt = is_misplaced || node.replica.status().is_outbound_only(node.me);
            if let Some(new) = own.new_address(current, is_in_doubt, &node.directory)? {
                tracing::warn!(old = %current, %new, "this node has a new address; restarting to use it");
                moved.cancel();
            }
            anyhow::Ok(())
        };
        (self.reach != Reach::Local).then(|| {
            spec.run(move || {
                let checked = tokio::task::spawn_blocking(check.clone());
                async move { checked.await? }
            })
        })
    }

    /// Returns the address that a new start would choose, if it differs from `current`, and that one is gone or
    /// `is_in_doubt`: a better route to the peers may have appeared since the start. It may block.
    fn new_address(
        &self,
        current: IpAddr,
        is_in_doubt: bool,
        directory: &DataDirectory,
    ) -> Result<Option<IpAddr>> {
        if !self.is_waiting() && !is_in_doubt && socket::is_own(current) {
            return Ok(None);
        }
        let identity = directory.identity()?.context("identity.json is missing")?;
        let mut cluster = self.configured.clone();
        let reach = own_address::complete(&mut cluster, &identity);
        ensure!(
            reach != Reach::Waiting,
            "this machine has no route to the other nodes: check `ip address` and `ip route`, or name a reachable \
             node in cluster.join. The node continues by itself when there is a route"
        );
        let new = cluster.advertised().address.ip();
        Ok((self.is_waiting() || (reach == Reach::Remote && new != current)).then_some(new))
    }
}

/// Resolves this node's advertised name, and triggers a restart when it points to a new address of this node.
pub(crate) struct FollowOwnName {
    name: String,
    old: IpAddr,
    /// Whether the name is also the listen address.
    is_listened_at: bool,
    endpoint: Arc<Endpoint>,
    /// Consecutive lookups that returned only a new address.
    elsewhere: u32,
    moved: CancellationToken,
}

impl FollowOwnName {
    /// Returns `None` if the node advertises an IP address. The job cancels `moved`.
    pub(crate) fn job(
        cluster: &ClusterConfig,
        endpoint: Arc<Endpoint>,
        moved: CancellationToken,
    ) -> Option<Box<dyn Job>> {
        let own = cluster.advertised();
        Some(Box::new(Self {
            name: own.name()?.to_owned(),
            old: own.address.ip(),
            is_listened_at: cluster.advertise.is_none(),
            endpoint,
            elsewhere: 0,
            moved,
        }))
    }
}

impl Job for FollowOwnName {
    fn spec(&self) -> Spec {
        Spec::every_node("resolve-own-name").every(LOOKUP_EVERY)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let name = &self.name;
            let old = self.old;
            let found = socket::resolve(name).await;
            let found = found.with_context(|| format!("resolving {name}"))?;
            // Other machines that reach the old address do not reach loopback.
            let is_candidate = |ip: IpAddr| ip != old && (old.is_loopback() || !ip.is_loopback());
            let mut new = None;
            for address in found.iter().filter(|it| is_candidate(it.ip())) {
                let is_here = if self.is_listened_at {
                    socket::is_own(address.ip())
                } else {
                    self.endpoint.node_at(*address).await == Ok(self.endpoint.me())
                };
                new = new.or(is_here.then_some(*address));
            }
            let has_moved = new.is_some() && found.iter().all(|it| it.ip() != old);
            self.elsewhere = if has_moved { self.elsewhere + 1 } else { 0 };
            if self.elsewhere == MOVED_AFTER {
                tracing::warn!(
                    name, %old, ?new,
                    "this node's name resolves to a new address; restarting to use it"
                );
                self.moved.cancel();
            }
            Ok(Progress::Done)
        })
    }
}
