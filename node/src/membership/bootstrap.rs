//! Bootstraps a new cluster: its first start writes the cluster's identity and first join token to the log.
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use model::account::token::TokenHash;
use model::cluster::{Bootstrap, CreateJoinToken, Identity, NodeInfo};
use model::engine::command::{Operation, Reply, RequestId};
use model::engine::level;
use model::error::Rejection;
use model::time::Timestamp;
use raft::interface::{Consistency, Proposal};
use raft::replica::Replica;
use yin_data::directory::{DataDirectory, PendingBootstrap, StoredIdentity, array};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Bootstraps the cluster if `yin init` prepared it and no earlier start has done so.
pub(crate) async fn bootstrap_cluster(
    directory: &DataDirectory,
    identity: &StoredIdentity,
    replica: &Replica,
    address: SocketAddr,
) -> Result<()> {
    let Some(pending) = directory.pending_bootstrap()? else {
        return Ok(());
    };
    replica
        .bootstrap(address)
        .await
        .context("starting the first voter")?;
    let request: [u8; 16] = array(&pending.request)?;
    let another = |byte: usize| {
        let mut request = request;
        request[byte] ^= 0xff;
        request
    };
    let cluster_identity = cluster_identity(identity, &pending)?;
    propose(
        replica,
        request,
        Operation::Bootstrap(Bootstrap {
            identity: cluster_identity,
            node: NodeInfo {
                incarnation: array(&identity.incarnation)?,
                zone: identity.zone.clone(),
            },
        }),
    )
    .await?;
    // The only member supports its own build's feature level, so that level applies immediately.
    propose(replica, another(1), level::raise(level::LATEST)).await?;
    let reading = replica.read(Consistency::Local, TIMEOUT).await?;
    let now = model::time::log_time(&reading.view)?;
    let expires = now.0 + u64::from(pending.token_ttl_hours) * 3_600_000;
    propose(
        replica,
        another(0),
        Operation::CreateJoinToken(CreateJoinToken {
            token: TokenHash(array(&pending.token_hash)?),
            expires: Timestamp(expires),
            uses: pending.token_uses,
        }),
    )
    .await?;
    directory.remove("founding.json")?;
    tracing::info!(cluster = identity.cluster_id, "bootstrapped the cluster");
    Ok(())
}

fn cluster_identity(identity: &StoredIdentity, pending: &PendingBootstrap) -> Result<Identity> {
    Ok(Identity {
        cluster_id: identity.cluster_id.clone(),
        epoch: pending.epoch,
        position_key: array(&pending.position_key)?,
        ca_certificate: identity.ca_certificate.0.clone(),
        sealed_ca_key: pending.sealed_ca_key.0.clone(),
    })
}

/// Writes one operation. The request ids come from `founding.json`, so an interrupted start is
/// completed by the next one and not repeated.
async fn propose(replica: &Replica, request: [u8; 16], operation: Operation) -> Result<()> {
    let written = replica
        .write(
            Proposal {
                request: RequestId(request),
                issued: None,
                actor: None,
                operation,
            },
            TIMEOUT,
        )
        .await
        .context("bootstrapping the cluster")?;
    match written.reply {
        // An earlier start did this: the cluster exists, or a token with this secret.
        Reply::Rejected(Rejection::AlreadyBootstrapped | Rejection::InvalidToken) => Ok(()),
        Reply::Rejected(rejection) => bail!("bootstrapping the cluster: {rejection}"),
        _ => Ok(()),
    }
}
