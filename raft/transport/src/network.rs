//! The [`Network`] trait: requests, transfers and messages between nodes.
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use crate::socket::MtuTooLow;

/// A node of the cluster, as its certificate names it. No id is used twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PeerId(pub u64);

impl fmt::Display for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// How a request is sent: its priority, highest first, and whether it keeps an order. The position of each
/// variant is part of the wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum TrafficClass {
    /// Votes, heartbeats, leader transfer: one stream for each request.
    Urgent,
    /// Log appends: one long-lived stream per peer. Requests start, and complete, in order.
    Log,
    /// Forwarded reads and writes: one long-lived stream per peer, responses in any order.
    Forward,
    /// Snapshots: one stream for each.
    Bulk,
}

/// A kind of request. Its number on the wire never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Service {
    pub number: u8,
    pub class: TrafficClass,
    pub name: &'static str,
}

/// Why a request got no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Certainly not delivered: there was no connection.
    #[error("node {peer} cannot be reached: {reason}")]
    Unreachable { peer: PeerId, reason: String },
    /// Possibly delivered: the connection failed or the timeout expired after the request was sent.
    #[error("node {peer} did not respond: {reason}")]
    NoResponse { peer: PeerId, reason: String },
    /// The peer's handler rejected the request, for the given `reason`.
    #[error("node {peer} rejected the request: {reason}")]
    Rejected { peer: PeerId, reason: String },
}

/// A handler's rejection. The caller gets it as [`Error::Rejected`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct HandlerError(pub String);

/// What a handler returns: `Box::pin(async move { … })`.
pub type HandlerFuture<'a, T = Bytes> = BoxFuture<'a, Result<T, HandlerError>>;

/// Handles the requests of one service.
pub trait Handler: Send + Sync + 'static {
    /// Handles one request. `left` is the caller's remaining timeout. After that the future is
    /// dropped; work that must finish anyway needs its own task.
    ///
    /// In [`TrafficClass::Log`] a peer's requests start in the order in which they were sent.
    /// Everything that handlers do before their first pending await therefore happens in order,
    /// including joining a fair queue. Only a request on a new connection or path can overtake others.
    fn handle(&self, from: PeerId, body: Bytes, left: Duration) -> HandlerFuture<'_>;
}

/// Receives the transfers of one service.
pub trait Receiver: Send + Sync + 'static {
    /// `chunks` ends with `None` after a complete transfer, and with an error after a broken one.
    /// The return value goes back to the sender.
    fn receive(
        &self,
        from: PeerId,
        head: Bytes,
        chunks: mpsc::Receiver<Result<Bytes, Error>>,
    ) -> HandlerFuture<'_>;
}

/// All handlers of a node, complete before the network starts.
#[derive(Clone, Default)]
pub struct Handlers {
    pub requests: Vec<(Service, Arc<dyn Handler>)>,
    pub transfers: Vec<(Service, Arc<dyn Receiver>)>,
}

/// Two services of a node have the same number, so one handler would get the other's requests.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the peer services `{first}` and `{second}` both have the number {number}: give the newer one an unused number"
)]
pub struct RepeatedService {
    pub number: u8,
    pub first: &'static str,
    pub second: &'static str,
}

/// The service numbers that are reserved for relaying.
const RELAY_NUMBERS: RangeInclusive<u8> = 240..=242;

impl Handlers {
    /// Checks that the service numbers are unique among the requests, and among the transfers.
    ///
    /// # Errors
    /// The first number that is repeated, or reserved for relaying.
    pub fn check(&self) -> Result<(), RepeatedService> {
        check_numbers(self.requests.iter().map(|(service, _)| *service))?;
        check_numbers(self.transfers.iter().map(|(service, _)| *service))
    }
}

fn check_numbers(services: impl Iterator<Item = Service>) -> Result<(), RepeatedService> {
    let mut names = BTreeMap::from_iter(RELAY_NUMBERS.map(|number| (number, "relay")));
    for service in services {
        if let Some(first) = names.insert(service.number, service.name) {
            return Err(RepeatedService {
                number: service.number,
                first,
                second: service.name,
            });
        }
    }
    Ok(())
}

/// A small message from an authenticated peer. It may get lost.
#[derive(Clone, Debug)]
pub struct PeerMessage {
    pub from: PeerId,
    pub address: SocketAddr,
    pub body: Bytes,
}

/// Counts this node's requests to its peers, so that tests can show that a read was local.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SentCounts {
    pub requests: u64,
    pub transfers: u64,
    pub messages: u64,
}

/// The packets that this node has sent on one connection, and how many of them were lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PacketCounts {
    pub sent: u64,
    pub lost: u64,
}

/// The network of one node.
pub trait Network: Send + Sync + 'static {
    /// Returns the id of this node.
    fn me(&self) -> PeerId;

    /// Returns the address at which other nodes reach this node.
    fn local_addr(&self) -> SocketAddr;

    /// Sets the advertised address of `peer`. A change drops the old connection. An
    /// [outbound-only](crate::address::outbound_only) address is never dialled.
    fn set_address(&self, peer: PeerId, address: SocketAddr);

    /// Returns the last known address of `peer`.
    fn address(&self, peer: PeerId) -> Option<SocketAddr>;

    /// Sends a request to `peer`, and waits at most `timeout` for the response.
    fn request(
        &self,
        peer: PeerId,
        service: Service,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, Error>>;

    /// Sends a long body in chunks on its own stream and waits for the response.
    ///
    /// Fails when no chunk could be sent, or no response arrived, for `stalled`. Dropping the
    /// future cancels the transfer at the other end.
    fn transfer(
        &self,
        peer: PeerId,
        service: Service,
        head: Bytes,
        chunks: mpsc::Receiver<Bytes>,
        stalled: Duration,
    ) -> BoxFuture<'_, Result<Bytes, Error>>;

    /// Sends a small message to the node of this cluster at `address`. Never blocks; drops the
    /// message when too many wait.
    fn message(&self, address: SocketAddr, body: Bytes);

    /// Returns the queue of incoming messages; `None` after the first call.
    fn messages(&self) -> Option<mpsc::Receiver<PeerMessage>>;

    /// Returns the smoothed round-trip time to `peer`, if there is a connection.
    fn round_trip(&self, peer: PeerId) -> Option<Duration>;

    /// Returns the counts of the connection that carries requests to `peer`; zeros if they are unknown.
    fn packets(&self, _peer: PeerId) -> PacketCounts {
        PacketCounts::default()
    }

    /// Returns the error if a packet has failed in the last 30 s because an interface's MTU is too low for QUIC.
    fn low_mtu(&self) -> Option<MtuTooLow> {
        None
    }

    /// Returns what this node has sent since it started, excluding connection maintenance.
    fn sent(&self) -> SentCounts;

    /// Starts serving requests with `handlers`, which must pass [`Handlers::check`]. Called once; until then, the
    /// requests of peers wait.
    fn serve(&self, handlers: Handlers);

    /// Closes all connections and stops.
    fn close(&self) -> BoxFuture<'_, ()>;
}
