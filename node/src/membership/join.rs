//! Joins a cluster: as a new node with a join token, or under a new id after data corruption.
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use model::error::Rejection;
use transport::endpoint::Endpoint;
use transport::identity::CertificateRequest;
use transport::join::{JoinError, JoinGrant, JoinRequest};
use transport::network::{Network as _, PeerId};
use transport::token::PlainJoinToken;
use yin_data::directory::{
    Base64, DataDirectory, PendingJoin, StoredIdentity, array, repair_advice,
};
use yin_data::random;

use crate::config::settings::Config;
use crate::membership::admission::{ADMIT, AdmissionRequest, ReplaceRequest};
use crate::telemetry::logs::line;

/// How long a node tries to join before it gives up.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The delay between attempts.
const PAUSE: Duration = Duration::from_millis(500);

/// Returns the join token of a new node.
///
/// # Errors
/// When the configuration names no node to join, or the token cannot be read.
pub(crate) fn token(config: &Config, directory: &DataDirectory) -> Result<PlainJoinToken> {
    if config.cluster.join.is_empty() {
        bail!(
            "{} is a new data directory: create a cluster with `yin init --data {}`, or join one with --join \
             HOST:PORT --token TOKEN",
            directory.path().display(),
            directory.path().display()
        );
    }
    config
        .join_token()?
        .context("joining requires a token: specify --token or --token-file (create one with `yin token`)")?
        .parse()
        .context("the join token")
}

/// Joins a cluster and stores the identity that the cluster returns.
pub(crate) async fn join(
    config: &Config,
    directory: &DataDirectory,
    token: &PlainJoinToken,
) -> Result<StoredIdentity> {
    let pending = begin(directory)?;
    let request = JoinRequest {
        secret: token.secret,
        csr: pending.csr.0.clone(),
        incarnation: array(&pending.incarnation)?,
        zone: config.cluster.zone.clone(),
        request: array(&pending.request)?,
        level: model::engine::level::LATEST,
    };
    let granted = transport::join::join(&config.cluster.join, token, request, TIMEOUT).await;
    if granted.as_ref().is_err_and(needs_new_request) {
        directory.remove("joining.json")?;
    }
    let grant = granted.context("joining the cluster")?;
    let identity = accept(grant, &pending, config);
    directory.save_identity(&identity)?;
    directory.remove("joining.json")?;
    line::set_node(identity.node);
    tracing::info!(cluster = identity.cluster_id, "joined the cluster");
    Ok(identity)
}

/// The cluster repeats its rejection of a token for a repeated request, even with another token. After any other error,
/// the request may have used up the token, so only its repeat can succeed.
fn needs_new_request(error: &JoinError) -> bool {
    let invalid = Rejection::InvalidJoinToken.to_string();
    matches!(error, JoinError::Rejected(reason) if reason.contains(&invalid))
}

/// Obtains a new id and certificate for a node with corrupt data, and moves that data aside.
///
/// # Errors
/// When no voter is reachable, or the cluster rejects the request.
pub(crate) async fn replace(
    config: &Config,
    directory: &DataDirectory,
    old: &StoredIdentity,
    reason: &str,
) -> Result<StoredIdentity> {
    if old.other_nodes().is_empty() {
        bail!(
            "this node's data is corrupt ({reason}): {}",
            repair_advice(directory.path())
        );
    }
    tracing::error!(
        reason,
        "this node's data is corrupt: it stops voting, and rejoins as a new learner"
    );
    let pending = begin(directory)?;
    // Not the cluster port: connections from peers could keep it in use after this endpoint is closed.
    let endpoint =
        Endpoint::for_requests(old.for_transport()).context("opening the cluster endpoint")?;
    let request = AdmissionRequest::Replace(ReplaceRequest {
        csr: pending.csr.0.clone(),
        incarnation: array(&pending.incarnation)?,
        zone: old.zone.clone(),
        request: array(&pending.request)?,
        level: model::engine::level::LATEST,
    });
    let granted = request_admission(&endpoint, directory, old, &request).await;
    endpoint.close().await;
    let identity = accept(granted?, &pending, config);
    let kept = directory.supersede(&identity)?;
    directory.remove("joining.json")?;
    tracing::warn!(
        was = old.node,
        now = identity.node,
        kept = %kept.display(),
        "the cluster assigned this node a new id. The corrupt data is kept for analysis: delete that directory \
         (`rm -r`) to free its disk space"
    );
    Ok(identity)
}

/// Returns the unfinished join of this directory, or a new one.
fn begin(directory: &DataDirectory) -> Result<PendingJoin> {
    if let Some(pending) = directory.pending_join()? {
        return Ok(pending);
    }
    let node = CertificateRequest::generate().context("generating the node's key")?;
    let pending = PendingJoin {
        request: Base64(random::bytes::<16>().to_vec()),
        incarnation: Base64(random::bytes::<16>().to_vec()),
        key: Base64(node.key),
        csr: Base64(node.csr),
    };
    directory.save_pending_join(&pending)?;
    Ok(pending)
}

fn accept(grant: JoinGrant, pending: &PendingJoin, config: &Config) -> StoredIdentity {
    StoredIdentity {
        cluster_id: grant.cluster_id,
        node: grant.peer.0,
        incarnation: pending.incarnation.clone(),
        zone: config.cluster.zone.clone(),
        ca_certificate: Base64(grant.ca_certificate),
        certificate: Base64(grant.certificate),
        key: pending.key.clone(),
        is_established: false,
        peers: grant
            .peers
            .into_iter()
            .map(|(peer, address)| (peer.0, address))
            .collect(),
        level: 0,
        generation: 0,
    }
}

async fn request_admission(
    endpoint: &Endpoint,
    directory: &DataDirectory,
    old: &StoredIdentity,
    request: &AdmissionRequest,
) -> Result<JoinGrant> {
    let mut last = String::from("no other node is known");
    let tries = async {
        loop {
            for (peer, address) in old.peers.iter().filter(|(peer, _)| *peer != old.node) {
                let address: SocketAddr = address
                    .parse()
                    .with_context(|| format!("the stored address {address} of node {peer}"))?;
                endpoint.set_address(PeerId(*peer), address);
                let requested = ADMIT
                    .call(endpoint, PeerId(*peer), request, Duration::from_secs(5))
                    .await;
                match requested {
                    Ok(grant) => return Ok(grant),
                    Err(error) => last = error.to_string(),
                }
            }
            // No node admitted this one. Meanwhile a leader may be elected, or a node restarted.
            tokio::time::sleep(PAUSE).await;
        }
    };
    match tokio::time::timeout(TIMEOUT, tries).await {
        Ok(granted) => granted,
        Err(_) => bail!(
            "no voter readmitted this node with corrupt data within {} s ({last}): start the other nodes, then \
             restart this one. Its data is unchanged. If the others have no quorum without it, run `yin \
             recover` on an intact one, or `yin restore`. As a last resort, delete {}, if it exists, to continue with \
             this node's data",
            TIMEOUT.as_secs(),
            directory.state().join("damaged").display()
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_join_with_an_unknown_outcome_keeps_its_request() {
        let unknown = "the outcome is unknown: the replica stopped while waiting for a quorum";
        assert!(!needs_new_request(&JoinError::Rejected(unknown.into())));
        let invalid = Rejection::InvalidJoinToken;
        let forwarded = format!("node 1 rejected the request: {invalid}");
        assert!(needs_new_request(&JoinError::Rejected(forwarded)));
    }
}
