//! Admits nodes to the cluster. A new node receives an unused id and a certificate for it.
//!
//! Any node accepts the request. The id comes from the log. Signing the certificate requires the seal key, which
//! decrypts the CA's key. Only voters have it, so other nodes forward the request to a voter.
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use model::account::token::TokenHash;
use model::cluster::{AdmitNode, NodeInfo};
use model::engine::apply::REPEAT_HORIZON_MS;
use model::engine::command::{Command, Operation, Reply, RequestId};
use model::engine::read::Read as _;
use model::engine::view::View;
use model::error::Fault;
use model::id::NodeId;
use model::time::Timestamp;
use parking_lot::Mutex;
use raft::interface::{Consistency, Proposal};
use raft::replica::Replica;
use serde::{Deserialize, Serialize};
use storage::state::SharedView;
use transport::address::outbound_only;
use transport::endpoint::Endpoint;
use transport::identity::Authority;
use transport::join::{Admission, JoinGrant, JoinRequest};
use transport::network::{HandlerError, HandlerFuture, Network, PeerId, TrafficClass};
use transport::rpc::{Responder, Rpc};
use yin_data::bucket::MonitoredBucket;
use yin_data::directory::DataDirectory;

use crate::membership::certificates;
use crate::membership::reachability::Reachability;

/// Asks a node to admit a new or replaced node.
pub(crate) const ADMIT: Rpc<AdmissionRequest, JoinGrant> =
    Rpc::new(64, TrafficClass::Forward, "admit");
/// Reports a member's address to a node, which updates the membership.
pub(crate) const HELLO: Rpc<HelloRequest, ()> = Rpc::new(65, TrafficClass::Forward, "hello");

/// The response to a retired node that returns. The node exits on exactly this text, so it must not change.
pub(crate) const RETIRED: &str =
    "that node id was retired: empty its data directory and join as a new node";

/// Part of the response to a node with a wrong address. Other builds match on it, so it must not change.
const MISPLACED: &str = "is not taken in under its address";

/// Returns whether a rejection means that the node's address is wrong.
pub(crate) fn is_misplaced(reason: &str) -> bool {
    reason.contains(MISPLACED)
}

const TIMEOUT: Duration = Duration::from_secs(10);

/// What [`ADMIT`] carries.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum AdmissionRequest {
    /// A join that arrived at another node.
    Join(JoinRequest),
    /// The sender lost its data and returns as a new node.
    Replace(ReplaceRequest),
}

/// A node's request for a new id in place of its own.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ReplaceRequest {
    pub(crate) csr: Vec<u8>,
    pub(crate) incarnation: [u8; 16],
    pub(crate) zone: String,
    pub(crate) request: [u8; 16],
    /// The highest feature level that its build knows.
    pub(crate) level: u32,
}

/// What [`HELLO`] carries.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct HelloRequest {
    /// The sender's address.
    pub(crate) address: SocketAddr,
    /// The highest feature level that its build knows.
    pub(crate) level: u32,
}

/// The node that requests admission, and its credential.
struct Applicant {
    token: Option<TokenHash>,
    replaces: Option<NodeId>,
    csr: Vec<u8>,
    node: NodeInfo,
    request: [u8; 16],
    level: u32,
}

/// Handles admission requests.
#[derive(Clone)]
pub(crate) struct ClusterAdmission {
    pub(crate) cluster_id: String,
    pub(crate) replica: Replica,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) directory: Arc<DataDirectory>,
    pub(crate) bucket: MonitoredBucket,
}

pub(crate) fn reject(error: impl std::fmt::Display) -> HandlerError {
    HandlerError(format!("{error:#}"))
}

/// Rejects a node whose build cannot read this cluster's log.
fn check_level(view: &impl View, known: u32) -> Result<(), HandlerError> {
    let level = model::engine::level::of(view).map_err(reject)?;
    if known >= level {
        return Ok(());
    }
    Err(HandlerError(format!(
        "this cluster is at feature level {level}, but that node's build supports at most level {known}: run the \
         same build as the other nodes (version {})",
        env!("CARGO_PKG_VERSION")
    )))
}

impl ClusterAdmission {
    /// Signs the certificate if this node can, and otherwise forwards the request to a voter.
    async fn decide(
        &self,
        request: AdmissionRequest,
        applicant: Applicant,
    ) -> Result<JoinGrant, HandlerError> {
        let view = self.current_view().await?;
        match self.directory.unseal(&view).map_err(reject)? {
            Some((authority, _)) => self.admit_here(applicant, &authority, &view).await,
            None => self.forward_to_voter(&request).await,
        }
    }

    pub(crate) async fn current_view(&self) -> Result<SharedView, HandlerError> {
        let reading = self.replica.read(Consistency::Linearizable, TIMEOUT).await;
        Ok(reading.map_err(reject)?.view)
    }

    /// Returns the authority in `view`, or rejects the request if this node cannot sign certificates.
    pub(crate) fn authority(&self, view: &SharedView) -> Result<Authority, HandlerError> {
        let unsealed = self.directory.unseal(view).map_err(reject)?;
        let missing = || {
            reject("this node lacks the seal key, so it cannot sign certificates: contact a voter")
        };
        Ok(unsealed.ok_or_else(missing)?.0)
    }

    async fn admit_here(
        &self,
        applicant: Applicant,
        authority: &Authority,
        view: &SharedView,
    ) -> Result<JoinGrant, HandlerError> {
        check_level(view, applicant.level)?;
        let request = applicant.request_id();
        let issued = issued(view, request).map_err(reject)?;
        let command = Command {
            request,
            issued,
            stamp: issued,
            actor: None,
            operation: Operation::AdmitNode(AdmitNode {
                token: applicant.token,
                replaces: applicant.replaces,
                node: applicant.node,
            }),
        };
        // Try the command first, so that a wrong token costs no entry in the log.
        let foreseen = model::engine::apply::apply(view, command.clone()).map_err(reject)?;
        if let Reply::Rejected(rejection) = foreseen.reply {
            return Err(reject(rejection));
        }
        self.bucket.check_may_grow().map_err(reject)?;
        let proposal = Proposal {
            request: command.request,
            issued: Some(issued),
            actor: None,
            operation: command.operation,
        };
        let written = self.replica.write(proposal, TIMEOUT).await;
        let written = written.map_err(reject)?;
        let node = match written.reply {
            Reply::Admitted { node } => node,
            Reply::Rejected(rejection) => return Err(reject(rejection)),
            other => return Err(reject(format!("unexpected reply {other:?}"))),
        };
        let peer = PeerId(node.0);
        let now = certificates::date(model::time::log_time(view).map_err(reject)?);
        let certificate = authority.renew(&applicant.csr, peer, 0, now);
        let certificate = certificate.map_err(reject)?;
        certificates::record_key(self, &certificate)
            .await
            .map_err(reject)?;
        tracing::info!(
            target: "audit",
            peer = node.0,
            replaces = applicant.replaces.map(|node| node.0),
            "a node was admitted"
        );
        Ok(JoinGrant {
            cluster_id: self.cluster_id.clone(),
            peer: PeerId(node.0),
            ca_certificate: authority.certificate(),
            certificate,
            peers: self.peers(),
        })
    }

    /// Returns the members and their addresses.
    fn peers(&self) -> Vec<(PeerId, String)> {
        let status = self.replica.status();
        status
            .addresses
            .iter()
            .map(|(node, address)| (PeerId(node.0), address.to_string()))
            .collect()
    }

    async fn forward_to_voter(
        &self,
        request: &AdmissionRequest,
    ) -> Result<JoinGrant, HandlerError> {
        let status = self.replica.status();
        let mut last = reject("no voter is known yet: retry in a moment");
        for voter in status
            .voters
            .iter()
            .filter(|id| id.0 != self.network.me().0)
        {
            let response = ADMIT.call(&*self.network, PeerId(voter.0), request, TIMEOUT);
            match response.await {
                Ok(grant) => return Ok(grant),
                Err(error) => last = reject(error),
            }
        }
        Err(last)
    }

    async fn admit_for(
        &self,
        from: PeerId,
        request: AdmissionRequest,
    ) -> Result<JoinGrant, HandlerError> {
        let applicant = match &request {
            AdmissionRequest::Join(request) => Applicant::from(request),
            AdmissionRequest::Replace(replace) => Applicant {
                token: None,
                replaces: Some(NodeId(from.0)),
                csr: replace.csr.clone(),
                node: NodeInfo {
                    incarnation: replace.incarnation,
                    zone: replace.zone.clone(),
                },
                request: replace.request,
                level: replace.level,
            },
        };
        // Do not forward again: that could loop, and would lose the id of the node to replace.
        let view = self.current_view().await?;
        self.admit_here(applicant, &self.authority(&view)?, &view)
            .await
    }
}

/// Returns the time of issue for a join. The log recognises a repeated request by its id and this time, so the time
/// must be the same on every node that receives it. It is rounded down to 20 minutes, and a request that the log
/// remembers from an earlier period keeps that time.
fn issued(view: &impl View, request: RequestId) -> Result<Timestamp, Fault> {
    const STEP_MS: u64 = 20 * 60 * 1_000;
    let period = model::time::request_time(view)?.0 / STEP_MS;
    for earlier in period.saturating_sub(REPEAT_HORIZON_MS / STEP_MS)..period {
        let issued = Timestamp(earlier * STEP_MS);
        if view.has(&model::engine::key::Request { issued, request })? {
            return Ok(issued);
        }
    }
    Ok(Timestamp(period * STEP_MS))
}

impl Applicant {
    /// Binds the request to its key. The state has the ids of recent requests, and a repeat needs no valid token, so a
    /// reader of the state could otherwise obtain the certificate of a node that has just joined.
    fn request_id(&self) -> RequestId {
        let digest = ring::digest::digest(
            &ring::digest::SHA256,
            &[&self.request[..], &self.csr].concat(),
        );
        RequestId(*digest.as_ref().first_chunk().expect("SHA-256 has 32 bytes"))
    }
}

impl From<&JoinRequest> for Applicant {
    fn from(request: &JoinRequest) -> Self {
        Self {
            token: Some(TokenHash(transport::token::hash_secret(&request.secret))),
            replaces: None,
            csr: request.csr.clone(),
            node: NodeInfo {
                incarnation: request.incarnation,
                zone: request.zone.clone(),
            },
            request: request.request,
            level: request.level,
        }
    }
}

impl Admission for ClusterAdmission {
    fn admit(&self, request: JoinRequest) -> HandlerFuture<'_, JoinGrant> {
        let applicant = Applicant::from(&request);
        Box::pin(self.decide(AdmissionRequest::Join(request), applicant))
    }
}

impl Responder<AdmissionRequest, JoinGrant> for ClusterAdmission {
    fn respond(
        &self,
        from: PeerId,
        request: AdmissionRequest,
        _left: Duration,
    ) -> HandlerFuture<'_, JoinGrant> {
        Box::pin(self.admit_for(from, request))
    }
}

/// Handles [`HELLO`].
pub(crate) struct HelloHandler {
    pub(crate) replica: Replica,
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) reachability: Reachability,
    /// The last logged message. Nodes repeat their greeting, but the log should not.
    pub(crate) last_logged: Mutex<String>,
}

impl HelloHandler {
    /// Returns the address that the membership should record for `from`, which advertises `address`.
    ///
    /// If it responds there, this node uses the address immediately, because its old one may be stale, and the
    /// membership cannot change without a quorum.
    ///
    /// # Errors
    /// When another running member advertises the address, or `from` is a voter that cannot be dialled.
    async fn check_address(
        &self,
        from: PeerId,
        address: SocketAddr,
    ) -> Result<SocketAddr, HandlerError> {
        let node = NodeId(from.0);
        let found = self.endpoint.node_at(address).await;
        let status = self.replica.status();
        let is_voter = status.voters.contains(&node);
        let reason = match found {
            Ok(found) if found == from => {
                self.endpoint.set_address(from, address);
                // Another voter may be the one that failed to dial it.
                if !is_voter
                    && status.is_outbound_only(node)
                    && !self.reachability.is_dialable(node, address).await
                {
                    return Ok(outbound_only(address));
                }
                return Ok(address);
            }
            Ok(found) if is_voter || status.addresses.get(&NodeId(found.0)) == Some(&address) => {
                format!("node {found} already uses {address}")
            }
            Err(reason) if is_voter => {
                format!("the other nodes cannot reach it at {address} ({reason})")
            }
            Ok(_) | Err(_) => return Ok(outbound_only(address)),
        };
        let reason = format!(
            "node {from} {MISPLACED}, because {reason}: set --cluster-advertise to a unique address that the other \
             machines can reach over UDP"
        );
        let mut logged = self.last_logged.lock();
        if *logged != reason {
            tracing::warn!("{reason}");
            logged.clone_from(&reason);
        }
        Err(HandlerError(reason))
    }

    async fn confirm(
        &self,
        from: PeerId,
        request: HelloRequest,
        left: Duration,
    ) -> Result<(), HandlerError> {
        let HelloRequest { mut address, level } = request;
        let node = NodeId(from.0);
        // Before the steps that need a leader, because this may be the leader's own address.
        let is_member_there = self.replica.status().addresses.get(&node) == Some(&address);
        if !is_member_there || self.endpoint.address(from) != Some(address) {
            address = self.check_address(from, address).await?;
        }
        let reading = self
            .replica
            .read(Consistency::Linearizable, left)
            .await
            .map_err(reject)?;
        check_level(&reading.view, level)?;
        let nodes = model::cluster::nodes(&reading.view).map_err(reject)?;
        match nodes.get(&node) {
            None => return Err(reject("this cluster never admitted that node")),
            Some(known) if known.is_retired => {
                return Err(reject(RETIRED));
            }
            Some(_) => {}
        }
        let settled = self.replica.settle(node, address).await;
        settled.map_err(reject)?;
        Ok(())
    }
}

impl Responder<HelloRequest, ()> for HelloHandler {
    fn respond(
        &self,
        from: PeerId,
        request: HelloRequest,
        left: Duration,
    ) -> HandlerFuture<'_, ()> {
        Box::pin(self.confirm(from, request, left))
    }
}

#[cfg(test)]
mod tests {
    use model::engine::memory::Memory;

    use super::*;

    #[test]
    fn a_retry_in_a_later_period_keeps_its_time_of_issue() {
        let minute = |minutes: u64| Timestamp(minutes * 60_000);
        let mut state = Memory::default();
        for (id, issued, stamp) in [(1, 20, 39), (2, 41, 41)] {
            let command = Command {
                request: RequestId([id; 16]),
                issued: minute(issued),
                stamp: minute(stamp),
                actor: None,
                operation: model::engine::level::raise(model::engine::level::UNSET),
            };
            state.commit(
                model::engine::apply::apply(&state, command)
                    .unwrap()
                    .changes,
            );
        }
        assert_eq!(issued(&state, RequestId([1; 16])).unwrap(), minute(20));
        assert_eq!(issued(&state, RequestId([3; 16])).unwrap(), minute(40));
    }
}
