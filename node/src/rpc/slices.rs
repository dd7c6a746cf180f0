//! Connects this node's media cache with those of the other nodes in its zone.
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api::App;
use api_video::delivery::slice_server::SliceServer;
use api_video::delivery::zone::ZoneNetwork;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use gossip::members::MemberList;
use model::id::NodeId;
use raft::interface::Status;
use raft::replica::Replica;
use tokio::sync::watch;
use transport::endpoint::Endpoint;
use transport::network::{HandlerError, HandlerFuture, Network as _, PeerId, TrafficClass};
use transport::rpc::{self, Responder, Rpc};

/// Returns a part of a video or a cover; see [`SliceServer`].
pub(crate) const SLICES: Rpc<Bytes, Bytes, rpc::Raw> = Rpc::new(73, TrafficClass::Bulk, "slices");

#[derive(Default)]
pub(crate) struct SliceHandler(OnceLock<SliceServer>);

struct Peers {
    /// Without relays, which would carry videos through a voter, perhaps in another zone.
    endpoint: Arc<Endpoint>,
    members: watch::Receiver<Arc<MemberList>>,
    status: watch::Receiver<Status>,
}

impl SliceHandler {
    pub(crate) fn connect(
        &self,
        api: &App,
        replica: Replica,
        endpoint: Arc<Endpoint>,
        members: watch::Receiver<Arc<MemberList>>,
    ) {
        let me = NodeId(endpoint.me().0);
        let peers = Box::new(Peers {
            endpoint,
            members,
            status: replica.watch(),
        });
        self.0
            .get_or_init(|| SliceServer::connect(api.fetcher.clone(), replica, me, peers));
    }
}

impl Responder<Bytes, Bytes> for SliceHandler {
    fn respond(&self, _from: PeerId, body: Bytes, _left: Duration) -> HandlerFuture<'_, Bytes> {
        Box::pin(async move {
            let starting = || HandlerError("the node is starting".to_owned());
            let server = self.0.get().ok_or_else(starting)?;
            server.respond(&body).await.map_err(HandlerError)
        })
    }
}

impl ZoneNetwork for Peers {
    fn peers(&self) -> Vec<NodeId> {
        let members = self.members.borrow().clone();
        let me = self.endpoint.me();
        // Nodes without a zone may be far apart.
        let Some(own) = members.get(&me).filter(|it| !it.report.zone.is_empty()) else {
            return Vec::new();
        };
        let retired = self.endpoint.trust(BTreeSet::new()).barred;
        let status = self.status.borrow();
        members
            .values()
            .filter(|it| it.peer != me && it.report.zone == own.report.zone)
            .filter(|it| it.is_alive && !it.report.is_disk_stalled && !retired.contains(&it.peer))
            .filter(|it| status.addresses.contains_key(&NodeId(it.peer.0)))
            // Gossip connects to such a peer if that is possible. A viewer must not wait for the attempt.
            .filter(|it| it.round_trip.is_some() || !status.is_outbound_only(NodeId(it.peer.0)))
            .map(|it| NodeId(it.peer.0))
            .collect()
    }

    fn rotation(&self) -> u64 {
        self.endpoint.trust(BTreeSet::new()).rotation
    }

    fn request(
        &self,
        peer: NodeId,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, String>> {
        Box::pin(async move {
            let response = SLICES.call(&*self.endpoint, PeerId(peer.0), &body, timeout);
            response.await.map_err(|error| error.to_string())
        })
    }
}
