//! Sets up communication with other nodes: the QUIC endpoint, replica options and gossip.
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use gossip::Gossip;
use model::id::NodeId;
use raft::clock::{Clock as _, SystemClock};
use raft::options::{Limits, Options as ReplicaOptions};
use raft::replica::Replica;
use storage::state::StateStore as _;
use transport::address::is_outbound_only;
use transport::endpoint::{BindError, Endpoint, Options as EndpointOptions};
use transport::network::{Network, PeerId};
use transport::relay::{RelayNetwork, Trust};
use yin_data::directory::{DataDirectory, StoredIdentity};
use yin_data::log_and_state::LogAndState;

use crate::config::host_port::with_remedy;
use crate::config::profile::Profile;
use crate::config::settings::Config;
use crate::membership::certificates;

/// How long the cluster port may be in use at the start, and the pause between two tries.
const PORT_TIMEOUT: Duration = Duration::from_secs(10);
const PORT_PAUSE: Duration = Duration::from_millis(50);

/// Opens the cluster endpoint. A previous process may free the port a moment after this one has started.
pub(crate) async fn open_endpoint(
    config: &Config,
    identity: &StoredIdentity,
) -> Result<Arc<Endpoint>> {
    let begun = Instant::now();
    loop {
        let bound = Endpoint::bind(EndpointOptions {
            listen: config.cluster.listen.address,
            advertise: config.cluster.advertise.as_ref().map(|it| it.address),
            discovers_mtu: matches!(config.cluster.profile, Profile::Lan),
            identity: identity.for_transport(),
            admission: None,
        });
        match bound {
            Err(BindError::Socket { source, .. })
                if source.kind() == ErrorKind::AddrInUse && begun.elapsed() < PORT_TIMEOUT =>
            {
                tokio::time::sleep(PORT_PAUSE).await;
            }
            bound => {
                let bound = bound.map_err(|error| match error {
                    BindError::Socket { source, .. } => with_remedy(&source, "--cluster-listen"),
                    other => other.into(),
                });
                return bound.with_context(|| {
                    format!("opening the cluster endpoint on {}", config.cluster.listen)
                });
            }
        }
    }
}

/// Returns the network that bypasses the broken links of `endpoint`.
pub(crate) fn with_relays(config: &Config, endpoint: &Arc<Endpoint>) -> Arc<RelayNetwork> {
    let round_trip_max = Duration::from_millis(config.timing().heartbeat_ms);
    RelayNetwork::new(endpoint.clone(), round_trip_max)
}

/// Lets the current voters relay requests from and to this node.
pub(crate) fn trust_voters(network: &RelayNetwork, endpoint: Arc<Endpoint>, replica: &Replica) {
    let status = replica.watch();
    network.set_trust(move || {
        let status = status.borrow();
        let voters = status.voters.iter().map(|it| PeerId(it.0)).collect();
        let outbound_only = status
            .learners
            .iter()
            .filter(|it| status.is_outbound_only(**it));
        Trust {
            outbound_only: outbound_only.map(|it| PeerId(it.0)).collect(),
            ..endpoint.trust(voters)
        }
    });
}

/// Tells the network where the other nodes were last.
pub(crate) fn set_known_addresses(network: &dyn Network, identity: &StoredIdentity) {
    for (peer, address) in identity.other_nodes() {
        network.set_address(peer, address);
    }
}

/// Lets the nodes in that the stored state knows. This comes before any request is served. A retired node that
/// is still a member is rejected here, too; a moment later it is accepted.
pub(crate) fn set_first_access(endpoint: &Endpoint, stores: &LogAndState) -> Result<()> {
    let known = stores.state.read().map_err(anyhow::Error::from)?;
    endpoint.set_access(certificates::access(&known.view, &BTreeMap::new())?);
    Ok(())
}

pub(crate) fn replica_options(config: &Config, identity: &StoredIdentity) -> ReplicaOptions {
    let limits = Limits::for_round_trip(config.cluster.profile.round_trip_ms());
    ReplicaOptions {
        timing: config.timing(),
        limits: Limits {
            snapshot_entries: config.raft.snapshot_entries,
            keep_entries: config.raft.keep_entries,
            sessions_max: config.budget.sessions,
            snapshot_bytes: config.storage.snapshot_bytes(limits.snapshot_bytes),
            ..limits
        },
        ..ReplicaOptions::new(NodeId(identity.node))
    }
}

pub(crate) async fn start_gossip(
    config: &Config,
    directory: &DataDirectory,
    network: Arc<dyn Network>,
) -> Result<Gossip> {
    // Higher than at the last start, even if the clock was set back. Otherwise the other nodes would take
    // this start for an older one. The step leaves space for restarts of gossip.
    let identity = directory.change_identity(|identity| {
        identity.generation = SystemClock.now().0.max(identity.generation + 1_000);
    })?;
    let seeds = identity
        .other_nodes()
        .into_iter()
        .map(|(_, address)| address)
        .filter(|address| !is_outbound_only(*address))
        .collect();
    Gossip::start(
        gossip::Options {
            cluster_id: identity.cluster_id.clone(),
            interval: Duration::from_millis(config.cluster.gossip_ms()),
            seeds,
            generation: identity.generation,
            ..Default::default()
        },
        network,
    )
    .await
    .context("starting gossip")
}
