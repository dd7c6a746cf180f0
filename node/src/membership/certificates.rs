//! Decides which peer certificates are accepted, and renews this node's own.
//!
//! Neither depends on a wall clock. The log records retired nodes and the renewals of each certificate, and log
//! time ([`model::time::log_time`]) determines when a renewal is due.
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::cluster::secrets::{self, NodeKey, RecordNodeKey};
use model::cluster::{RenewNode, Renewal};
use model::engine::command::{Operation, Reply};
use model::engine::event::Event;
use model::engine::view::View;
use model::error::Fault;
use model::id::NodeId;
use model::time::Timestamp;
use raft::interface::Consistency;
use raft::replica::Replica;
use raft::subscriber::{Subscriber, Update};
use serde::{Deserialize, Serialize};
use storage::state::StateStore;
use transport::access::Access;
use transport::endpoint::Endpoint;
use transport::identity::{self, CertificateRequest};
use transport::issuer::{Credential, IssuerKey};
use transport::network::{HandlerError, HandlerFuture, PeerId, TrafficClass};
use transport::proof::{self, Proof};
use transport::rpc::{self, Responder, Rpc};
use yin_data::directory::{Base64, PendingRenewal, StoredIdentity};

use crate::membership::admission::{ADMIT, ClusterAdmission, HELLO, RETIRED, reject};

/// Asks a voter for this node's next certificate.
pub(crate) const RENEW: Rpc<RenewalRequest, Bytes, rpc::Postcard, rpc::Raw> =
    Rpc::new(68, TrafficClass::Forward, "renew");

const TIMEOUT: Duration = Duration::from_secs(10);
/// Pause before a failed read is repeated.
const READ_AGAIN: Duration = Duration::from_secs(1);
/// How often a node checks whether its certificate needs renewal. `yin revoke` waits for it.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// What [`RENEW`] carries.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RenewalRequest {
    /// DER: signing request for a new key.
    csr: Vec<u8>,
    /// The number of renewals after this one.
    renewals: u64,
    /// Proves that the sender has the key of its current certificate.
    proof: Proof,
}

/// Converts log time to the time type of certificates.
pub(crate) fn date(time: Timestamp) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(time.0)
}

/// Handles [`RENEW`].
pub(crate) struct RenewalHandler(pub(crate) ClusterAdmission);

/// Checks that the sender of `request` may get a certificate. `newest` is its node's last renewal in the log.
fn check(
    node: NodeId,
    request: &RenewalRequest,
    key: &[u8; 32],
    newest: Option<&Renewal>,
) -> Result<(), HandlerError> {
    let count = newest.map_or(0, |newest| newest.count);
    let is_right = match newest {
        // The last response was lost. The same key receives its certificate again.
        Some(newest) if request.renewals == count => newest.key == *key,
        Some(newest) => request.proof.is_of(&newest.key, &request.csr),
        None => true,
    };
    if is_right
        && (request.renewals == count || request.renewals == count + 1)
        && request.renewals > 0
    {
        return Ok(());
    }
    Err(reject(format!(
        "the certificate of node {node} was renewed {count} times, for a key that this node does not have. Unless \
         this is an old copy of its data directory, the key is compromised: run `yin revoke {node}`"
    )))
}

impl RenewalHandler {
    /// Signs the next certificate of `node` after writing the renewal to the log.
    async fn renew(&self, node: NodeId, request: &RenewalRequest) -> Result<Vec<u8>, HandlerError> {
        let replica = &self.0.replica;
        let view = self.0.current_view().await?;
        let authority = self.0.authority(&view)?;
        let renewal = Renewal {
            count: request.renewals,
            key: proof::key_digest(&request.csr).map_err(reject)?,
        };
        let newest = model::cluster::renewals(&view).map_err(reject)?;
        check(node, request, &renewal.key, newest.get(&node))?;
        let now = date(model::time::log_time(&view).map_err(reject)?);
        let certificate = authority.renew(&request.csr, PeerId(node.0), request.renewals, now);
        let certificate = certificate.map_err(reject)?;
        let operation = Operation::RenewNode(RenewNode { node, renewal });
        let reply = replica.propose(operation, TIMEOUT).await.map_err(reject)?;
        if let Reply::Rejected(rejection) = reply {
            return Err(reject(rejection));
        }
        // Two requests with different keys may have been concurrent. The log contains only one of them.
        let reading = replica.read(Consistency::Local, TIMEOUT).await;
        let newest = model::cluster::renewals(&reading.map_err(reject)?.view).map_err(reject)?;
        if newest.get(&node) != Some(&renewal) {
            return Err(reject(
                "a concurrent renewal with another key of this node was committed first",
            ));
        }
        Ok(certificate)
    }
}

impl Responder<RenewalRequest, Bytes> for RenewalHandler {
    fn respond(
        &self,
        from: PeerId,
        request: RenewalRequest,
        _left: Duration,
    ) -> HandlerFuture<'_, Bytes> {
        Box::pin(async move { self.renew(NodeId(from.0), &request).await.map(Bytes::from) })
    }
}

/// Returns which nodes this node accepts, according to its applied log.
pub(crate) fn access(
    view: &impl View,
    members: &BTreeMap<NodeId, SocketAddr>,
) -> Result<Access, Fault> {
    let nodes = model::cluster::nodes(view)?.into_iter();
    // A retired voter stays accepted while it is a member: its vote is needed for the change that removes it.
    let barred = nodes.filter(|(id, node)| node.is_retired && !members.contains_key(id));
    let renewals = model::cluster::renewals(view)?;
    // A node that has renewed its certificate records the new key only afterwards.
    let mut keys: BTreeSet<_> = renewals
        .iter()
        .map(|(id, it)| (PeerId(id.0), it.key))
        .collect();
    for (id, recorded) in secrets::node_keys(view)? {
        keys.extend(recorded.iter().map(|it| (PeerId(id.0), it.digest)));
    }
    Ok(Access {
        issuer: issuer(view)?,
        keys,
        barred: barred.map(|(id, _)| PeerId(id.0)).collect(),
        // These services tell a node that it was retired, and repeat a lost response.
        open: [HELLO.service.number, ADMIT.service.number].into(),
        renewals: renewals
            .iter()
            .map(|(id, it)| (PeerId(id.0), it.count))
            .collect(),
    })
}

fn issuer(view: &impl View) -> Result<Option<IssuerKey>, Fault> {
    let state = secrets::rotation(view)?;
    let rotation = state.completed;
    Ok(state.issuer.map(|public| IssuerKey { rotation, public }))
}

/// Records the key of a certificate (DER) in the log, unless it is there.
///
/// # Errors
/// When its node was retired, or the write fails.
pub(crate) async fn record_key(cluster: &ClusterAdmission, certificate: &[u8]) -> Result<()> {
    let credential = Credential::of(certificate, &cluster.cluster_id)?;
    let node = NodeId(credential.peer.0);
    let key = NodeKey {
        digest: credential.key,
        rotation: credential.rotation,
    };
    for consistency in [Consistency::Local, Consistency::Linearizable] {
        let view = cluster.replica.read(consistency, TIMEOUT).await?.view;
        if secrets::is_recorded(&view, node, key)? {
            return Ok(());
        }
    }
    match cluster
        .replica
        .propose(RecordNodeKey { node, key }.into(), TIMEOUT)
        .await?
    {
        Reply::Rejected(_) => bail!(RETIRED),
        _ => Ok(()),
    }
}

/// Returns whether the event may change which nodes are accepted.
fn concerns_nodes(event: &Event) -> bool {
    matches!(
        event,
        Event::NodeRetired | Event::NodeRenewed | Event::NodeKeysChanged
    )
}

/// Rejects retired nodes and replaced certificates as soon as the log entry is applied.
pub(crate) struct UpdateAccess {
    replica: Replica,
    endpoint: Arc<Endpoint>,
    updates: Subscriber,
    /// The membership at the start of the latest run.
    members: BTreeMap<NodeId, SocketAddr>,
}

impl UpdateAccess {
    pub(crate) fn job(replica: Replica, endpoint: Arc<Endpoint>) -> Box<dyn Job> {
        Box::new(Self {
            updates: replica.subscribe(),
            replica,
            endpoint,
            members: BTreeMap::new(),
        })
    }
}

impl Job for UpdateAccess {
    fn spec(&self) -> Spec {
        Spec::every_node("update-peer-access")
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            self.members = self.replica.status().addresses;
            let view = self.replica.read(Consistency::Local, TIMEOUT).await?.view;
            self.endpoint.set_access(access(&view, &self.members)?);
            Ok(Progress::Done)
        })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let nodes_changed = async {
                loop {
                    match self.updates.next().await {
                        Ok(Update::Events(events)) if !events.iter().any(concerns_nodes) => {}
                        Ok(_) => return,
                        // The next run reports why the state is unreadable.
                        Err(_) => break,
                    }
                }
                tokio::time::sleep(READ_AGAIN).await;
            };
            let mut status = self.replica.watch();
            tokio::select! {
                () = nodes_changed => {}
                Ok(_) = status.wait_for(|it| it.addresses != self.members) => {}
            }
        })
    }
}

/// Renews this node's certificate long before it expires, and after a key rotation.
pub(crate) struct RenewCertificate {
    pub(crate) node: ClusterAdmission,
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) state: Arc<dyn StateStore>,
}

impl Job for RenewCertificate {
    fn spec(&self) -> Spec {
        Spec::every_node("renew-certificate").every(CHECK_EVERY)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move { self.renew_if_due().await.map(|()| Progress::Done) })
    }
}

impl RenewCertificate {
    async fn renew_if_due(&self) -> Result<()> {
        let identity = self
            .node
            .directory
            .identity()?
            .context("this node has no identity")?;
        let ends = transport::tls::valid_until(&identity.certificate.0)?;
        let ends = ends.duration_since(SystemTime::UNIX_EPOCH);
        metrics::gauge!("yin_certificate_expires_seconds").set(ends.unwrap_or_default());
        record_key(&self.node, &identity.certificate.0).await?;
        let credential = Credential::of(&identity.certificate.0, &identity.cluster_id)?;
        // The local log time of a node that was away may be old. So the second round reads the current time.
        for consistency in [Consistency::Local, Consistency::Linearizable] {
            let view = self.node.replica.read(consistency, TIMEOUT).await?.view;
            let now = date(model::time::log_time(&view)?);
            let is_due = identity::is_renewal_due(&identity.certificate.0, now)?;
            if !is_due && credential.issuer() >= issuer(&view)? {
                return Ok(());
            }
        }
        // With the new certificate, this node accepts older ones only by the keys in its state, also after a crash.
        let state = self.state.clone();
        tokio::task::spawn_blocking(move || state.make_durable()).await??;
        let pending = self.pending_renewal(&identity)?;
        let request = RenewalRequest {
            csr: pending.csr.0.clone(),
            renewals: credential.renewals + 1,
            proof: Proof::new(&identity.key.0, &pending.csr.0)?,
        };
        let certificate = match self
            .node
            .directory
            .unseal(&self.node.current_view().await?)?
        {
            Some(_) => {
                RenewalHandler(self.node.clone())
                    .renew(NodeId(identity.node), &request)
                    .await?
            }
            None => self.request_certificate(&request).await?,
        };
        if !identity::is_for_request(&certificate, &request.csr) {
            bail!("the new certificate is for another key");
        }
        let renew = |identity: &mut StoredIdentity| {
            identity.certificate = Base64(certificate.clone());
            identity.key = pending.key.clone();
        };
        // Check that this node can start with the new certificate, before it replaces the old one.
        let mut next = identity;
        renew(&mut next);
        transport::tls::rustls_configs(&next.for_transport()).map_err(anyhow::Error::msg)?;
        let identity = self.node.directory.change_identity(renew)?;
        self.node.directory.remove("renewing.json")?;
        self.endpoint
            .renew(&identity.for_transport())
            .map_err(anyhow::Error::msg)?;
        tracing::info!(
            renewals = request.renewals,
            "this node's certificate was renewed"
        );
        record_key(&self.node, &certificate).await
    }

    /// Returns the unfinished renewal, or starts a new one.
    fn pending_renewal(&self, identity: &StoredIdentity) -> Result<PendingRenewal> {
        let begun = self.node.directory.pending_renewal()?;
        if let Some(begun) = begun.filter(|it| it.key != identity.key) {
            return Ok(begun);
        }
        let node = CertificateRequest::generate().context("generating the node's new key")?;
        let pending = PendingRenewal {
            key: Base64(node.key),
            csr: Base64(node.csr),
        };
        self.node.directory.save_pending_renewal(&pending)?;
        Ok(pending)
    }

    async fn request_certificate(&self, request: &RenewalRequest) -> Result<Vec<u8>> {
        let mut last = anyhow::anyhow!("no voter is known yet");
        for voter in self.node.replica.status().voters {
            let requested = RENEW.call(&*self.node.network, PeerId(voter.0), request, TIMEOUT);
            match requested.await {
                Ok(certificate) => return Ok(certificate.to_vec()),
                Err(error) => last = error.into(),
            }
        }
        Err(last)
    }
}
