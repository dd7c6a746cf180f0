//! Checks whether the voters can dial a node's advertised address.
//!
//! If they cannot, the membership records the node as [outbound-only](transport::address::outbound_only). It then
//! replicates and serves clients, but is not promoted, because two such nodes cannot reach each other.
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use model::id::NodeId;
use raft::replica::Replica;
use transport::endpoint::Endpoint;
use transport::network::{HandlerFuture, Network as _, PeerId, TrafficClass};
use transport::rpc::{Responder, Rpc};

/// Asks a voter to dial an address. The response is the node that it found there, if any.
pub(crate) const DIAL: Rpc<SocketAddr, Option<PeerId>> =
    Rpc::new(77, TrafficClass::Forward, "dial");

/// Longer than a dial that gets no response.
const TIMEOUT: Duration = Duration::from_millis(2_500);

/// Sends and handles [`DIAL`].
#[derive(Clone)]
pub(crate) struct Reachability {
    pub(crate) replica: Replica,
    pub(crate) endpoint: Arc<Endpoint>,
}

impl Reachability {
    /// Returns whether this node and the voters find `node` at `address`. A voter that is down does not count.
    pub(crate) async fn is_dialable(&self, node: NodeId, address: SocketAddr) -> bool {
        let expected = Some(PeerId(node.0));
        let me = NodeId(self.endpoint.me().0);
        let survey = self.replica.survey();
        let mut voters = self.replica.status().voters;
        voters.retain(|voter| ![me, node].contains(voter) && !survey.silent.contains(voter));
        let calls = voters
            .iter()
            .map(|voter| DIAL.call(&*self.endpoint, PeerId(voter.0), &address, TIMEOUT));
        let (own, others) = tokio::join!(self.endpoint.node_at(address), join_all(calls));
        own.ok() == expected && others.into_iter().flatten().all(|found| found == expected)
    }
}

impl Responder<SocketAddr, Option<PeerId>> for Reachability {
    fn respond(
        &self,
        _from: PeerId,
        address: SocketAddr,
        _left: Duration,
    ) -> HandlerFuture<'_, Option<PeerId>> {
        Box::pin(async move { Ok(self.endpoint.node_at(address).await.ok()) })
    }
}
