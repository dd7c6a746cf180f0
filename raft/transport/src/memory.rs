//! An in-memory [`Network`] for tests and simulations, without sockets or certificates. With
//! tokio's paused clock it takes no real time.
//!
//! A [`Hub`] connects the nodes. Each direction between two nodes has a [`Link`], which a test can delay or cut
//! at any time. Each node also has [`Faults`] of its own.
mod faults;

use std::collections::HashMap;
use std::net::{Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

pub use self::faults::Faults;
use crate::counters::Counters;
use crate::network::{
    Error, HandlerError, Handlers, Network, PacketCounts, PeerId, PeerMessage, SentCounts, Service,
    TrafficClass,
};
use crate::order::begin;

const INBOX: usize = 1024;
const CHUNKS_WAITING: usize = 4;

/// What is wrong with one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LinkFault {
    #[default]
    None,
    /// Requests fail immediately, as after a failed connection attempt.
    Unreachable,
    /// All packets are lost: requests time out with an unknown outcome.
    Silent,
}

/// One direction between two nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Link {
    pub fault: LinkFault,
    pub delay: Duration,
    /// `None`: unlimited bandwidth. Urgent requests are sent first.
    pub bytes_per_second: Option<u64>,
}

/// The connections between all nodes of a test.
#[derive(Clone, Default)]
pub struct Hub(Arc<Mutex<HubState>>);

#[derive(Default)]
struct HubState {
    nodes: HashMap<PeerId, Arc<HubNode>>,
    links: HashMap<(PeerId, PeerId), Link>,
    /// When the last body has fully entered a link of limited speed.
    free_at: HashMap<(PeerId, PeerId), Instant>,
}

struct HubNode {
    peer: PeerId,
    /// `None` before the node serves, and after it stopped.
    handlers: watch::Sender<Option<Handlers>>,
    inbox: mpsc::Sender<PeerMessage>,
    /// Makes log requests start one after the other.
    log: tokio::sync::Mutex<()>,
}

impl Hub {
    pub fn new() -> Hub {
        Hub::default()
    }

    /// Adds a node. It replaces an older one with this id, as after a crash and a restart.
    pub fn join(&self, peer: PeerId) -> Arc<MemoryNetwork> {
        let (inbox, messages) = mpsc::channel(INBOX);
        let node = Arc::new(HubNode {
            peer,
            handlers: watch::Sender::new(None),
            inbox,
            log: tokio::sync::Mutex::new(()),
        });
        self.0.lock().nodes.insert(peer, node.clone());
        Arc::new(MemoryNetwork {
            hub: self.clone(),
            node,
            addresses: Mutex::default(),
            messages: Mutex::new(Some(messages)),
            counters: Counters::new(),
            faults: Mutex::default(),
        })
    }

    /// Removes a node, as a crash does. It can neither receive nor send any more.
    pub fn leave(&self, peer: PeerId) {
        self.0.lock().nodes.remove(&peer);
    }

    /// Changes the link from `from` to `to`.
    pub fn set_link(&self, from: PeerId, to: PeerId, link: Link) {
        self.0.lock().links.insert((from, to), link);
    }

    /// Cuts both directions between two nodes, so that everything gets lost.
    pub fn cut(&self, one: PeerId, other: PeerId) {
        for (from, to) in [(one, other), (other, one)] {
            let link = Link {
                fault: LinkFault::Silent,
                ..self.link(from, to)
            };
            self.set_link(from, to, link);
        }
    }

    /// Removes all faults and delays.
    pub fn heal(&self) {
        let mut state = self.0.lock();
        state.links.clear();
        state.free_at.clear();
    }

    fn link(&self, from: PeerId, to: PeerId) -> Link {
        self.0
            .lock()
            .links
            .get(&(from, to))
            .copied()
            .unwrap_or_default()
    }

    fn node(&self, peer: PeerId) -> Option<Arc<HubNode>> {
        self.0.lock().nodes.get(&peer).cloned()
    }

    fn is_plugged_in(&self, node: &Arc<HubNode>) -> bool {
        self.node(node.peer)
            .is_some_and(|current| Arc::ptr_eq(&current, node))
    }

    /// Returns how long an item is in progress whose length counts as `bytes`.
    fn journey(&self, from: PeerId, to: PeerId, bytes: usize) -> Duration {
        let mut state = self.0.lock();
        let link = state.links.get(&(from, to)).copied().unwrap_or_default();
        let Some(rate) = link.bytes_per_second.filter(|_| bytes > 0) else {
            return link.delay;
        };
        let now = Instant::now();
        let free_at = state.free_at.entry((from, to)).or_insert(now);
        let sending = (bytes as u64).saturating_mul(1_000) / rate.max(1);
        *free_at = now.max(*free_at) + Duration::from_millis(sending);
        *free_at - now + link.delay
    }

    /// Delays one item as its link says. Returns `false` if it is lost or arrives after `until`.
    async fn cross(
        &self,
        from: &Arc<HubNode>,
        to: &Arc<HubNode>,
        bytes: usize,
        until: Instant,
    ) -> bool {
        let link = self.link(from.peer, to.peer);
        if link.fault != LinkFault::None || !self.is_plugged_in(from) || !self.is_plugged_in(to) {
            return false;
        }
        let journey = self.journey(from.peer, to.peer, bytes);
        // Even an empty sleep would cost a millisecond.
        journey.is_zero() || timeout_at(until, sleep(journey)).await.is_ok()
    }
}

/// The network of one node on a [`Hub`].
pub struct MemoryNetwork {
    hub: Hub,
    node: Arc<HubNode>,
    addresses: Mutex<HashMap<PeerId, SocketAddr>>,
    messages: Mutex<Option<mpsc::Receiver<PeerMessage>>>,
    counters: Counters,
    faults: Mutex<Faults>,
}

impl MemoryNetwork {
    pub fn faults(&self) -> MutexGuard<'_, Faults> {
        self.faults.lock()
    }

    /// Returns the peer, unless this node would notice that it is unreachable.
    fn dial(&self, peer: PeerId) -> Result<Arc<HubNode>, Error> {
        let fault = self.hub.link(self.node.peer, peer).fault;
        let is_possible = peer != self.node.peer
            && fault != LinkFault::Unreachable
            && self.hub.is_plugged_in(&self.node);
        let node = self.hub.node(peer).filter(|_| is_possible);
        let reason = "no connection".to_owned();
        node.ok_or(Error::Unreachable { peer, reason })
    }
}

impl Network for MemoryNetwork {
    fn me(&self) -> PeerId {
        self.faults().claimed_id.unwrap_or(self.node.peer)
    }

    fn local_addr(&self) -> SocketAddr {
        address_of(self.node.peer)
    }

    fn set_address(&self, peer: PeerId, address: SocketAddr) {
        self.addresses.lock().insert(peer, address);
    }

    fn address(&self, peer: PeerId) -> Option<SocketAddr> {
        self.addresses.lock().get(&peer).copied()
    }

    fn request(
        &self,
        peer: PeerId,
        service: Service,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(async move {
            let timeout = self
                .depart(peer, service.class, body.len(), timeout)
                .await?;
            self.counters.count_request(service.class);
            let until = Instant::now() + timeout;
            let node = self.dial(peer)?;
            let bytes = match service.class {
                TrafficClass::Urgent => 0,
                TrafficClass::Log | TrafficClass::Forward | TrafficClass::Bulk => body.len(),
            };
            if self.hub.cross(&self.node, &node, bytes, until).await {
                // The handler continues when the caller goes away, as in the real network.
                let handling = handle(node.clone(), self.node.peer, service, body, until);
                if let Ok(Some(response)) = tokio::spawn(handling).await
                    && self.hub.cross(&node, &self.node, 0, until).await
                {
                    if response.is_ok() && self.loses_response(service) {
                        return Err(lost(peer));
                    }
                    return response
                        .map_err(|HandlerError(reason)| Error::Rejected { peer, reason });
                }
            }
            sleep_until(until).await;
            Err(lost(peer))
        })
    }

    fn transfer(
        &self,
        peer: PeerId,
        service: Service,
        head: Bytes,
        mut chunks: mpsc::Receiver<Bytes>,
        stalled: Duration,
    ) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(async move {
            self.counters.count_transfer();
            let node = self.dial(peer)?;
            let (parts, relayed) = mpsc::channel(CHUNKS_WAITING);
            let receiving = receive(node.clone(), self.node.peer, service, head, relayed);
            let mut receiving = tokio::spawn(receiving);
            let send = async {
                loop {
                    let part = timeout(stalled, chunks.recv()).await.ok()?;
                    let is_last = part.is_none();
                    let until = Instant::now() + stalled;
                    let bytes = part.as_ref().map_or(0, Bytes::len);
                    if !self.hub.cross(&self.node, &node, bytes, until).await {
                        sleep_until(until).await;
                        return None;
                    }
                    // A receiver that takes no more chunks is about to respond.
                    let sent = timeout_at(until, parts.send(part)).await.ok()?;
                    if is_last || sent.is_err() {
                        return Some(());
                    }
                }
            };
            let response = tokio::select! {
                early = &mut receiving => Some(early),
                sent = send => match sent {
                    Some(()) => timeout(stalled, receiving).await.ok(),
                    None => None,
                },
            };
            let until = Instant::now() + stalled;
            match response {
                Some(Ok(Some(response))) if self.hub.cross(&node, &self.node, 0, until).await => {
                    response.map_err(|HandlerError(reason)| Error::Rejected { peer, reason })
                }
                _ => Err(lost(peer)),
            }
        })
    }

    fn message(&self, address: SocketAddr, body: Bytes) {
        let panics = std::mem::take(&mut self.faults().panics_once);
        assert!(!panics, "injected failure");
        self.counters.count_message();
        let hub = self.hub.clone();
        let from = self.node.clone();
        let nodes = hub.0.lock().nodes.values().cloned().collect::<Vec<_>>();
        let Some(to) = nodes
            .into_iter()
            .find(|node| address_of(node.peer) == address)
        else {
            return;
        };
        let from_peer = from.peer;
        let own = self.local_addr();
        // Checked now, so that a message sent during a cut does not arrive after [`Hub::heal`].
        if hub.link(from_peer, to.peer).fault != LinkFault::None {
            return;
        }
        tokio::spawn(async move {
            let until = Instant::now() + Duration::from_secs(60);
            if hub.cross(&from, &to, 0, until).await {
                // Best effort, as in the real network.
                let _ = to.inbox.try_send(PeerMessage {
                    from: from_peer,
                    address: own,
                    body,
                });
            }
        });
    }

    fn messages(&self) -> Option<mpsc::Receiver<PeerMessage>> {
        self.messages.lock().take()
    }

    fn round_trip(&self, peer: PeerId) -> Option<Duration> {
        self.dial(peer).ok()?;
        let there = self.hub.link(self.node.peer, peer).delay;
        let back = self.hub.link(peer, self.node.peer).delay;
        Some(there + back)
    }

    fn packets(&self, peer: PeerId) -> PacketCounts {
        self.faults().packets(peer)
    }

    fn sent(&self) -> SentCounts {
        self.counters.sent()
    }

    fn serve(&self, handlers: Handlers) {
        self.node.handlers.send_replace(Some(handlers));
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.hub.is_plugged_in(&self.node) {
                self.hub.leave(self.node.peer);
            }
            self.node.handlers.send_replace(None);
        })
    }
}

async fn handlers(node: &HubNode) -> Option<Handlers> {
    let mut handlers = node.handlers.subscribe();
    handlers.wait_for(Option::is_some).await.ok()?.clone()
}

async fn handle(
    node: Arc<HubNode>,
    from: PeerId,
    service: Service,
    body: Bytes,
    until: Instant,
) -> Option<Result<Bytes, HandlerError>> {
    let handlers = timeout_at(until, handlers(&node)).await.ok()??;
    let Some(handler) = find(&handlers.requests, service) else {
        return Some(Err(unknown(service)));
    };
    let turn = match service.class {
        TrafficClass::Log => Some(node.log.lock().await),
        TrafficClass::Urgent | TrafficClass::Forward | TrafficClass::Bulk => None,
    };
    let left = until.saturating_duration_since(Instant::now());
    let begun = begin(handler.handle(from, body, left)).await;
    drop(turn);
    timeout_at(until, begun).await.ok()
}

/// The receiving end of a transfer. `Some` is a chunk and `None` the end. A closed channel without
/// the end means a broken transfer.
async fn receive(
    node: Arc<HubNode>,
    from: PeerId,
    service: Service,
    head: Bytes,
    mut relayed: mpsc::Receiver<Option<Bytes>>,
) -> Option<Result<Bytes, HandlerError>> {
    let handlers = handlers(&node).await?;
    let Some(receiver) = find(&handlers.transfers, service) else {
        return Some(Err(unknown(service)));
    };
    let (chunks, rest) = mpsc::channel(CHUNKS_WAITING);
    let relay = async move {
        loop {
            let chunk = match relayed.recv().await {
                Some(Some(chunk)) => Ok(chunk),
                Some(None) => return,
                None => Err(lost(from)),
            };
            let is_last = chunk.is_err();
            if chunks.send(chunk).await.is_err() || is_last {
                return;
            }
        }
    };
    let mut receiving = receiver.receive(from, head, rest);
    tokio::select! {
        response = &mut receiving => Some(response),
        () = relay => Some(receiving.await),
    }
}

fn find<T: ?Sized>(table: &[(Service, Arc<T>)], service: Service) -> Option<&Arc<T>> {
    let entry = table
        .iter()
        .find(|(known, _)| known.number == service.number);
    entry.map(|(_, handler)| handler)
}

fn unknown(service: Service) -> HandlerError {
    HandlerError(format!("unknown service {}", service.number))
}

fn lost(peer: PeerId) -> Error {
    let reason = "timed out".to_owned();
    Error::NoResponse { peer, reason }
}

/// Returns the address of a node, which is made from its id.
pub fn address_of(peer: PeerId) -> SocketAddr {
    let ip = (0xfd_u128 << 120) | u128::from(peer.0);
    SocketAddr::from((Ipv6Addr::from_bits(ip), 1))
}
