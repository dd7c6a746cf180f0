//! Implements [`Network`] with quinn. Each node has one UDP port, and every connection uses mutual TLS 1.3.
//!
//! A node sends requests over outgoing connections ([`crate::connection_pool`], [`crate::connection`]), and
//! responds on incoming ones ([`crate::serve`]). Two nodes that send each other requests therefore have two
//! connections, and need no rule about which of them connects.
use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::{Instant, timeout};

use crate::access::Access;
use crate::address::{advertised, is_outbound_only};
use crate::close_codes;
use crate::connection::PeerConnection;
use crate::connection_pool::{ConnectionPool, PoolEntry};
use crate::counters::Counters;
use crate::dialler::{Dialler, NoNode};
use crate::frame::MESSAGE_BYTES_MAX;
use crate::identity::NodeIdentity;
use crate::issuer::Credential;
use crate::join::Admission;
use crate::join_server::JoinLimiter;
use crate::network::{
    Error, Handlers, Network, PacketCounts, PeerId, PeerMessage, SentCounts, Service, TrafficClass,
};
use crate::quic_socket::QuicSocket;
use crate::relay::Trust;
use crate::serve::{self, Serving};
use crate::shared_stream::{StreamError, check_body_length};
use crate::socket::MtuTooLow;
use crate::{socket, tls};

/// Messages to all addresses that may wait to be sent. Further ones are dropped.
const MESSAGES_WAITING: usize = 256;
/// Received messages that may wait for the reader of [`Network::messages`]. Further ones are
/// dropped.
const INBOX: usize = 1024;
/// A message that could not be sent within this time is outdated.
const MESSAGE_TIME: Duration = Duration::from_secs(2);
/// A request is sent a second time if the first certainly did not leave this node.
const ATTEMPTS: usize = 2;
/// Longest accepted wait, so that no sum of times overflows.
const WAIT_MAX: Duration = Duration::from_secs(24 * 3600);
/// How long closing waits for the peers to confirm it.
const CLOSE_TIME: Duration = Duration::from_secs(1);

/// Settings of an endpoint.
pub struct Options {
    /// The UDP address to listen on; see [`socket::udp`]. Port 0 picks a free port.
    pub listen: SocketAddr,
    /// The address at which other nodes reach this one, if not `listen`. Port 0 means the listening
    /// port. Required when `listen` is an unspecified address such as `[::]`.
    pub advertise: Option<SocketAddr>,
    /// Whether peers may raise their datagrams above QUIC's minimum of 1,200 bytes. That makes transfers cheaper, but
    /// they then stall for four or more round trips when the MTU falls.
    pub discovers_mtu: bool,
    pub identity: NodeIdentity,
    /// Decides whether to admit joining nodes. Without it, they must retry later.
    pub admission: Option<Arc<dyn Admission>>,
}

/// Why an endpoint cannot start.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    #[error("cannot listen on UDP {address}: {source}")]
    Socket {
        address: SocketAddr,
        source: io::Error,
    },
    #[error("this node's identity is not usable: {0}")]
    Identity(String),
    #[error("other nodes cannot connect to the listen address {0}: set the address to advertise")]
    NoAdvertise(SocketAddr),
}

/// The network of a node over QUIC. [`Network::close`] or dropping closes it.
pub struct Endpoint {
    shared: Arc<EndpointState>,
}

/// The state that the endpoint's tasks share.
pub(crate) struct EndpointState {
    address: SocketAddr,
    pub(crate) socket: Arc<QuicSocket>,
    dialler: Arc<Dialler>,
    pool: ConnectionPool,
    counters: Arc<Counters>,
    serving: watch::Sender<Serving>,
    admission: RwLock<Option<Arc<dyn Admission>>>,
    pub(crate) joins: JoinLimiter,
    inbox: mpsc::Sender<PeerMessage>,
    inbox_reader: Mutex<Option<mpsc::Receiver<PeerMessage>>>,
    outbox: Arc<Semaphore>,
    runtime: Handle,
}

impl Endpoint {
    /// Checks the identity, binds the socket and starts to accept connections. Requests of peers
    /// wait until [`Network::serve`]; joins until there is an [`Admission`].
    ///
    /// # Errors
    /// See [`BindError`].
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn bind(options: Options) -> Result<Arc<Endpoint>, BindError> {
        let congestion = Arc::default();
        let mut configs =
            tls::quic_configs(&options.identity, &congestion).map_err(BindError::Identity)?;
        if !options.discovers_mtu {
            let bytes = u16::try_from(socket::DATAGRAM_BYTES_MIN).expect("it fits");
            let limited = configs.endpoint.max_udp_payload_size(bytes);
            limited.expect("QUIC's minimum is valid");
        }
        let own = Credential::of(&options.identity.certificate, &options.identity.cluster_id);
        let own = own.map_err(|error| BindError::Identity(error.to_string()))?;
        let socket_error = |source| BindError::Socket {
            address: options.listen,
            source,
        };
        let socket = socket::udp(options.listen).map_err(socket_error)?;
        let bound = socket.local_addr().map_err(socket_error)?;
        let address = advertised(bound, options.advertise).map_err(BindError::NoAdvertise)?;
        let socket = Arc::new(QuicSocket::new(socket).map_err(socket_error)?);
        let endpoint = quinn::Endpoint::new_with_abstract_socket(
            configs.endpoint,
            Some(configs.server),
            socket.clone(),
            Arc::new(quinn::TokioRuntime),
        )
        .map_err(socket_error)?;
        let counters = Arc::new(Counters::new());
        let dialler = Arc::new(Dialler {
            endpoint,
            config: RwLock::new(configs.client),
            congestion,
            cluster_id: options.identity.cluster_id,
            me: options.identity.peer,
            access: watch::Sender::new(Access {
                issuer: own.issuer(),
                ..Access::default()
            }),
            counters: counters.clone(),
        });
        let (inbox, inbox_reader) = mpsc::channel(INBOX);
        let shared = Arc::new(EndpointState {
            address,
            socket,
            pool: ConnectionPool::new(dialler.clone()),
            dialler,
            counters,
            serving: watch::Sender::new(Serving::Later),
            admission: RwLock::new(options.admission),
            joins: JoinLimiter::default(),
            inbox,
            inbox_reader: Mutex::new(Some(inbox_reader)),
            outbox: Arc::new(Semaphore::new(MESSAGES_WAITING)),
            runtime: Handle::current(),
        });
        tokio::spawn(serve::accept(shared.clone()));
        Ok(Arc::new(Endpoint { shared }))
    }

    /// Opens an endpoint for a process that only sends requests, to peers of either family.
    ///
    /// # Errors
    /// See [`BindError`].
    pub fn for_requests(identity: NodeIdentity) -> Result<Arc<Endpoint>, BindError> {
        Self::bind(Options {
            listen: SocketAddr::new(socket::ANY, 0),
            // No peer learns this address.
            advertise: Some(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))),
            discovers_mtu: true,
            identity,
            admission: None,
        })
    }

    /// Returns the number of open or closing connections, in both directions.
    pub fn connections(&self) -> usize {
        self.shared.dialler.endpoint.open_connections()
    }

    /// Returns the node that responds at `address`, by its certificate. It can be this node.
    ///
    /// # Errors
    /// The reason why no node of this cluster was found there.
    pub async fn node_at(&self, address: SocketAddr) -> Result<PeerId, NoNode> {
        if address == self.shared.address {
            return Ok(self.me());
        }
        self.shared.dialler.node_at(address).await
    }

    /// Sets which nodes and certificates are accepted, on open connections too. The issuer is initially that of this
    /// node's certificate, and is never replaced by an older one, because a new node replays the log from its start.
    pub fn set_access(&self, mut access: Access) {
        self.shared.dialler.access.send_if_modified(|known| {
            access.issuer = access.issuer.max(known.issuer);
            let is_new = *known != access;
            *known = access;
            is_new
        });
    }

    /// Returns the rules for relaying through `voters` that match this endpoint's current [`Access`].
    pub fn trust(&self, voters: BTreeSet<PeerId>) -> Trust {
        let access = self.shared.dialler.access.borrow();
        Trust {
            voters,
            outbound_only: BTreeSet::new(),
            barred: access.barred.clone(),
            rotation: access.issuer.map_or(0, |it| it.rotation),
        }
    }

    /// Uses another certificate of this node from now on. Running requests finish.
    ///
    /// # Errors
    /// The reason why `identity` is not usable.
    pub fn renew(&self, identity: &NodeIdentity) -> Result<(), String> {
        let dialler = &self.shared.dialler;
        if identity.peer != dialler.me || identity.cluster_id != dialler.cluster_id {
            return Err("the identity belongs to another node".to_owned());
        }
        let configs = tls::quic_configs(identity, &dialler.congestion)?;
        dialler.endpoint.set_server_config(Some(configs.server));
        *dialler.config.write() = configs.client;
        // The peers reject the old certificate after the next renewal.
        self.shared.pool.redial();
        Ok(())
    }

    /// Sets the handler that admits joining nodes.
    pub fn set_admission(&self, admission: Arc<dyn Admission>) {
        *self.shared.admission.write() = Some(admission);
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        self.shared.stop();
    }
}

impl Network for Endpoint {
    fn me(&self) -> PeerId {
        self.shared.dialler.me
    }

    fn local_addr(&self) -> SocketAddr {
        self.shared.address
    }

    fn set_address(&self, peer: PeerId, address: SocketAddr) {
        if peer != self.me() && !is_outbound_only(address) {
            self.shared.pool.set_address(peer, address);
        }
    }

    fn address(&self, peer: PeerId) -> Option<SocketAddr> {
        if peer == self.me() {
            return Some(self.shared.address);
        }
        self.shared.pool.address(peer)
    }

    fn request(
        &self,
        peer: PeerId,
        service: Service,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(async move {
            self.shared.counters.count_request(service.class);
            let response = self.shared.request(peer, service, body, timeout).await;
            response.map_err(|error| self.shared.error(peer, service.class, error))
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
            self.shared.counters.count_transfer();
            let response = async {
                check_body_length(&head)?;
                let deadline = Instant::now() + stalled.min(WAIT_MAX);
                let connection = self.shared.connection(peer, deadline).await?;
                connection
                    .transfer(service, head, chunks, stalled.min(WAIT_MAX))
                    .await
            };
            let response = response.await;
            response.map_err(|error| self.shared.error(peer, TrafficClass::Bulk, error))
        })
    }

    fn message(&self, address: SocketAddr, body: Bytes) {
        self.shared.counters.count_message();
        self.shared.send_message(address, body);
    }

    fn messages(&self) -> Option<mpsc::Receiver<PeerMessage>> {
        self.shared.inbox_reader.lock().take()
    }

    fn round_trip(&self, peer: PeerId) -> Option<Duration> {
        let connection = self.shared.pool.open_connection(peer)?;
        Some(connection.quic.rtt())
    }

    fn packets(&self, peer: PeerId) -> PacketCounts {
        let Some(connection) = self.shared.pool.open_connection(peer) else {
            return PacketCounts::default();
        };
        let path = connection.quic.stats().path;
        PacketCounts {
            sent: path.sent_packets,
            lost: path.lost_packets,
        }
    }

    fn low_mtu(&self) -> Option<MtuTooLow> {
        self.shared.socket.low_mtu()
    }

    fn sent(&self) -> SentCounts {
        self.shared.counters.sent()
    }

    fn serve(&self, handlers: Handlers) {
        let table = Arc::new(handlers.into());
        self.shared.serving.send_if_modified(|serving| {
            let is_first = matches!(serving, Serving::Later);
            if is_first {
                *serving = Serving::Now(table);
            }
            is_first
        });
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.shared.stop();
            let reported = self.shared.dialler.endpoint.wait_idle();
            if timeout(CLOSE_TIME, reported).await.is_err() {
                tracing::debug!("closed the endpoint before all peers acknowledged it");
            }
        })
    }
}

impl EndpointState {
    pub(crate) fn dialler(&self) -> &Dialler {
        &self.dialler
    }

    pub(crate) fn pool(&self) -> &ConnectionPool {
        &self.pool
    }

    pub(crate) fn counters(&self) -> &Counters {
        &self.counters
    }

    pub(crate) fn admission(&self) -> Option<Arc<dyn Admission>> {
        self.admission.read().clone()
    }

    /// Waits for the handlers; `None` once the endpoint is closed.
    pub(crate) async fn table(&self) -> Option<Arc<serve::HandlerTable>> {
        Serving::table(self.serving.subscribe()).await
    }

    /// Gives a message to the reader of [`Network::messages`].
    pub(crate) fn deliver(&self, message: PeerMessage) {
        if self.inbox.try_send(message).is_err() {
            self.counters.messages_untaken.increment(1);
        }
    }

    async fn request(
        &self,
        peer: PeerId,
        service: Service,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, StreamError> {
        check_body_length(&body)?;
        let deadline = Instant::now() + timeout.min(WAIT_MAX);
        let mut attempt = 1;
        loop {
            let connection = self.connection(peer, deadline).await?;
            let response = connection.request(service, body.clone(), deadline).await;
            // The connection was dead already, so a new one may work.
            let is_worth_another = matches!(response, Err(StreamError::Unsent(_)))
                && attempt < ATTEMPTS
                && !connection.is_open()
                && Instant::now() < deadline;
            if !is_worth_another {
                return response;
            }
            attempt += 1;
        }
    }

    async fn connection(
        &self,
        peer: PeerId,
        deadline: Instant,
    ) -> Result<Arc<PeerConnection>, StreamError> {
        if peer == self.dialler.me {
            return Err(StreamError::Unsent("the peer is this node".into()));
        }
        let entry = self.pool.of_peer(peer);
        let entry = entry.ok_or_else(|| StreamError::Unsent("its address is unknown".into()))?;
        entry.on_request();
        entry
            .connection(deadline)
            .await
            .map_err(StreamError::Unsent)
    }

    fn error(&self, peer: PeerId, class: TrafficClass, error: StreamError) -> Error {
        // A handler's rejection is a response, so it is not counted as an error of the network.
        if !matches!(error, StreamError::Rejected(_)) {
            self.counters.count_error(peer, class);
        }
        error.at(peer)
    }

    fn send_message(&self, address: SocketAddr, body: Bytes) {
        let permit = self.outbox.clone().try_acquire_owned();
        let entry = self.pool.at_address(address);
        let (Ok(permit), Some(entry)) = (permit, entry) else {
            self.counters.messages_unsent.increment(1);
            return;
        };
        if body.len() >= MESSAGE_BYTES_MAX {
            tracing::warn!(%address, bytes = body.len(), "dropped an oversized message");
            self.counters.messages_unsent.increment(1);
            return;
        }
        let counters = self.counters.clone();
        self.runtime.spawn(async move {
            let sent = timeout(MESSAGE_TIME, post(&entry, body)).await;
            match sent.unwrap_or_else(|_| Err("timed out".into())) {
                Ok(()) => counters.messages_sent.increment(1),
                Err(reason) => {
                    tracing::debug!(%address, reason, "message dropped");
                    counters.messages_unsent.increment(1);
                }
            }
            drop(permit);
        });
    }

    fn stop(&self) {
        // Handlers may hold this network. Dropping them here ends that reference cycle.
        self.serving.send_replace(Serving::Never);
        *self.admission.write() = None;
        self.dialler
            .endpoint
            .close(close_codes::BYE, b"the node is shutting down");
        self.pool.clear();
    }
}

async fn post(entry: &Arc<PoolEntry>, body: Bytes) -> Result<(), String> {
    let connection = entry.connection(Instant::now() + MESSAGE_TIME).await?;
    connection.message(body).await
}
