//! A [`Network`] that sends requests through a voter while the direct link to a peer is broken.
//!
//! ```text
//! origin --FORWARD(destination, request)--> relay --DELIVER(origin, request)--> destination
//! ```
//!
//! The relay uses only its direct links, so there is at most one hop. A request is sent once, on the current path,
//! and never waits for a better one. `route` chooses the path in the background, `serve` is the part of the relay
//! and the destination, and `envelope` is the wire format. Gossip messages are not relayed.
//! See `docs/decisions/0093-voters-relay-requests-around-broken-links.md`.
mod envelope;
mod route;
mod serve;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::sleep;

use self::envelope::{FORWARD, Header};
use self::route::{Path, Route};
use crate::network::{
    Error, Handlers, Network, PacketCounts, PeerId, PeerMessage, SentCounts, Service, TrafficClass,
};
use crate::socket::MtuTooLow;

/// What this node's log says about who may relay, and for whom.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    /// Only these nodes may speak for others.
    pub voters: BTreeSet<PeerId>,
    /// Nodes that cannot be dialled. Two of them always need a relay, so their link is not reported as broken.
    pub outbound_only: BTreeSet<PeerId>,
    /// Retired nodes. Nothing is relayed from, to or through them.
    pub barred: BTreeSet<PeerId>,
    /// The latest key rotation that this node enforces. A relay that is behind would accept forged certificates.
    pub rotation: u64,
}

/// Adds relaying to another network.
pub struct RelayNetwork {
    this: Weak<Self>,
    direct: Arc<dyn Network>,
    round_trip_max: Duration,
    trust: OnceLock<Box<dyn Fn() -> Trust + Send + Sync>>,
    routes: Mutex<BTreeMap<PeerId, Arc<Route>>>,
}

impl Trust {
    fn allows(&self, relay: PeerId, peer: PeerId) -> bool {
        relay != peer
            && self.voters.contains(&relay)
            && !self.barred.contains(&relay)
            && !self.barred.contains(&peer)
    }
}

impl RelayNetwork {
    /// Wraps `direct`. `round_trip_max` is the longest expected round trip; a broken link is bypassed after about
    /// eight of them. No relay is used or accepted before [`RelayNetwork::set_trust`].
    pub fn new(direct: Arc<dyn Network>, round_trip_max: Duration) -> Arc<Self> {
        metrics::gauge!("yin_transport_relayed_peers").set(0);
        Arc::new_cyclic(|this| Self {
            this: this.clone(),
            direct,
            round_trip_max,
            trust: OnceLock::new(),
            routes: Mutex::default(),
        })
    }

    /// Sets the function that is consulted for each relayed request. Only the first call has an effect.
    pub fn set_trust(&self, trust: impl Fn() -> Trust + Send + Sync + 'static) {
        self.trust.get_or_init(|| Box::new(trust));
    }

    /// Returns the peers whose direct link has been broken for some seconds, each with its relay.
    pub fn relays(&self) -> BTreeMap<PeerId, PeerId> {
        let routes = self.routes.lock();
        let relay = |route: &Arc<Route>| Some((route.peer, route.reported_relay()?));
        routes.values().filter_map(relay).collect()
    }

    fn trust(&self) -> Trust {
        self.trust.get().map(|get| get()).unwrap_or_default()
    }

    fn route(&self, peer: PeerId) -> Arc<Route> {
        let new = || Arc::new(Route::new(peer));
        self.routes.lock().entry(peer).or_insert_with(new).clone()
    }

    /// Returns the header of a request to `peer`, if `relay` may still carry it.
    fn header(&self, relay: PeerId, peer: PeerId, service: Service) -> Result<Header, Error> {
        let trust = self.trust();
        if !trust.allows(relay, peer) {
            let reason = format!("node {relay} may no longer relay requests to it");
            return Err(Error::Unreachable { peer, reason });
        }
        Ok(Header {
            service: service.number,
            class: service.class,
            peer,
            rotation: trust.rotation,
            sequence: None,
            stalled: Duration::ZERO,
        })
    }

    async fn request_on(
        &self,
        path: Path,
        route: &Route,
        service: Service,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, Error> {
        let peer = route.peer;
        let Path::Via(relay) = path else {
            return self.direct.request(peer, service, body, timeout).await;
        };
        let mut header = self.header(relay, peer, service)?;
        // The log stream returns responses in order, so a slow destination would delay the relay's own appends.
        let (class, pending) = match service.class {
            TrafficClass::Log => (TrafficClass::Forward, Some(route.next_in_sequence())),
            class => (class, None),
        };
        header.sequence = pending.as_deref().copied();
        let service = Service { class, ..FORWARD };
        let body = header.encode(&body);
        let response = self.direct.request(relay, service, body, timeout).await;
        envelope::decode_response(peer, response)
    }

    /// Runs `send` on the current path, and has the path checked if there is no response. If another path replaces
    /// a broken one, the request fails early, so that its caller can retry.
    async fn supervise<F: Future<Output = Result<Bytes, Error>>>(
        &self,
        route: &Arc<Route>,
        send: impl FnOnce(Path) -> F,
    ) -> Result<Bytes, Error> {
        let mut abandoned = pin!(route.abandoned.notified());
        let path = route.begin_request();
        let mut sending = pin!(send(path));
        loop {
            tokio::select! {
                biased;
                response = &mut sending => {
                    if route::is_response(&response) {
                        route.on_response(path);
                    } else {
                        self.suspect(route);
                    }
                    return response;
                }
                () = &mut abandoned => {
                    let reason = "the path to it failed".to_owned();
                    return Err(Error::NoResponse { peer: route.peer, reason });
                }
                () = sleep(self.silence_max()) => self.suspect(route),
            }
        }
    }
}

impl Network for RelayNetwork {
    fn me(&self) -> PeerId {
        self.direct.me()
    }

    fn local_addr(&self) -> SocketAddr {
        self.direct.local_addr()
    }

    fn set_address(&self, peer: PeerId, address: SocketAddr) {
        self.direct.set_address(peer, address);
    }

    fn address(&self, peer: PeerId) -> Option<SocketAddr> {
        self.direct.address(peer)
    }

    fn request(
        &self,
        peer: PeerId,
        service: Service,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(async move {
            let route = &self.route(peer);
            let send = |path| self.request_on(path, route, service, body, timeout);
            self.supervise(route, send).await
        })
    }

    fn transfer(
        &self,
        peer: PeerId,
        service: Service,
        head: Bytes,
        chunks: mpsc::Receiver<Bytes>,
        stalled: Duration,
    ) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(async move {
            let direct = &self.direct;
            let send = |path| async move {
                let Path::Via(relay) = path else {
                    return direct.transfer(peer, service, head, chunks, stalled).await;
                };
                let header = self.header(relay, peer, service)?;
                let head = Header { stalled, ..header }.encode(&head);
                let response = direct.transfer(relay, FORWARD, head, chunks, stalled).await;
                envelope::decode_response(peer, response)
            };
            self.supervise(&self.route(peer), send).await
        })
    }

    fn message(&self, address: SocketAddr, body: Bytes) {
        self.direct.message(address, body);
    }

    fn messages(&self) -> Option<mpsc::Receiver<PeerMessage>> {
        self.direct.messages()
    }

    fn round_trip(&self, peer: PeerId) -> Option<Duration> {
        let relayed = self.route(peer).relayed_round_trip();
        relayed.or_else(|| self.direct.round_trip(peer))
    }

    fn packets(&self, peer: PeerId) -> PacketCounts {
        let route = self.route(peer);
        self.direct.packets(route.first_hop(route.path()))
    }

    fn low_mtu(&self) -> Option<MtuTooLow> {
        self.direct.low_mtu()
    }

    fn sent(&self) -> SentCounts {
        self.direct.sent()
    }

    fn serve(&self, handlers: Handlers) {
        self.direct.serve(serve::extend(&self.this, handlers));
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.direct.close().await;
            self.routes.lock().values().for_each(|route| route.stop());
        })
    }
}
