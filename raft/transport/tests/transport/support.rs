//! Shared helpers: clusters, nodes, handlers made of closures, and a UDP connection that can be
//! cut.
use std::future::Future;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quinn::crypto::rustls::QuicClientConfig;
use rustls::RootCertStore;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use transport::endpoint::{BindError, Endpoint, Options};
use transport::identity::{Authority, CertificateRequest, NodeIdentity, cluster_name};
use transport::network::{
    Error, Handler, HandlerError, HandlerFuture, Handlers, Network, PeerId, Receiver, Service,
    TrafficClass,
};

pub(crate) const CLUSTER: &str = "demo";
pub(crate) const LOOPBACK: SocketAddr =
    SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
/// Enough for a busy machine, short enough to notice a test that hangs.
pub(crate) const PLENTY: Duration = Duration::from_secs(20);

pub(crate) const URGENT: Service = service(1, TrafficClass::Urgent, "urgent");
pub(crate) const LOG: Service = service(2, TrafficClass::Log, "log");
pub(crate) const FORWARD: Service = service(3, TrafficClass::Forward, "forward");
pub(crate) const BULK: Service = service(4, TrafficClass::Bulk, "bulk");
pub(crate) const SERVICES: [Service; 4] = [URGENT, LOG, FORWARD, BULK];

pub(crate) const fn service(number: u8, class: TrafficClass, name: &'static str) -> Service {
    Service {
        number,
        class,
        name,
    }
}

pub(crate) struct Cluster {
    pub(crate) authority: Authority,
}

impl Cluster {
    pub(crate) fn new() -> Cluster {
        Cluster {
            authority: Authority::generate(CLUSTER).unwrap(),
        }
    }

    pub(crate) fn identity(&self, peer: u64) -> NodeIdentity {
        let node = CertificateRequest::generate().unwrap();
        NodeIdentity {
            cluster_id: CLUSTER.into(),
            peer: PeerId(peer),
            ca_certificate: self.authority.certificate(),
            certificate: self.authority.sign(&node.csr, PeerId(peer)).unwrap(),
            key: node.key,
        }
    }

    pub(crate) fn node(&self, peer: u64) -> Arc<Endpoint> {
        bind(self.identity(peer), LOOPBACK).unwrap()
    }

    /// Makes two nodes that know each other. The second one responds.
    pub(crate) fn pair(&self, handlers: Handlers) -> (Arc<Endpoint>, Arc<Endpoint>) {
        let one = self.node(1);
        let two = self.node(2);
        meet(&[&one, &two]);
        two.serve(handlers);
        (one, two)
    }
}

pub(crate) fn bind(identity: NodeIdentity, listen: SocketAddr) -> Result<Arc<Endpoint>, BindError> {
    Endpoint::bind(Options {
        listen,
        advertise: None,
        discovers_mtu: true,
        identity,
        admission: None,
    })
}

/// Binds an address that an old endpoint may still hold for a moment.
pub(crate) async fn bind_again(identity: &NodeIdentity, listen: SocketAddr) -> Arc<Endpoint> {
    let end = Instant::now() + PLENTY;
    loop {
        match bind(identity.clone(), listen) {
            Ok(endpoint) => return endpoint,
            Err(error) if Instant::now() > end => panic!("{error}"),
            Err(_) => sleep(Duration::from_millis(10)).await,
        }
    }
}

pub(crate) fn meet(nodes: &[&Arc<Endpoint>]) {
    for one in nodes {
        for other in nodes {
            one.set_address(other.me(), other.local_addr());
        }
    }
}

pub(crate) async fn call_peer(
    from: &Endpoint,
    to: u64,
    service: Service,
    body: &[u8],
) -> Result<Bytes, Error> {
    let body = Bytes::copy_from_slice(body);
    from.request(PeerId(to), service, body, PLENTY).await
}

/// Fails the test when `future` takes too long.
pub(crate) async fn bounded<T>(future: impl Future<Output = T>) -> T {
    timeout(3 * PLENTY, future).await.expect("took forever")
}

/// Measures how long something takes. One of some measurements must be shorter than `limit`: a machine that
/// stalls may delay anything, but not each time.
pub(crate) async fn soon<F: Future<Output = Duration>>(limit: Duration, measure: impl Fn() -> F) {
    let mut took = Vec::new();
    for _ in 0..5 {
        let time = measure().await;
        if time < limit {
            return;
        }
        took.push(time);
    }
    panic!("it took {took:?}, and may take {limit:?}");
}

/// Waits until `condition` holds.
pub(crate) async fn until(what: &str, condition: impl Fn() -> bool) {
    let end = Instant::now() + PLENTY;
    while !condition() {
        assert!(Instant::now() < end, "never happened: {what}");
        sleep(Duration::from_millis(5)).await;
    }
}

type Reply = Pin<Box<dyn Future<Output = Result<Bytes, HandlerError>> + Send>>;
type Chunks = mpsc::Receiver<Result<Bytes, Error>>;

struct Closure<F>(F);

impl<F: Fn(PeerId, Bytes, Duration) -> Reply + Send + Sync + 'static> Handler for Closure<F> {
    fn handle(&self, from: PeerId, body: Bytes, left: Duration) -> HandlerFuture<'_> {
        Box::pin(async move { (self.0)(from, body, left).await })
    }
}

impl<F: Fn(PeerId, Bytes, Chunks) -> Reply + Send + Sync + 'static> Receiver for Closure<F> {
    fn receive(&self, from: PeerId, head: Bytes, chunks: Chunks) -> HandlerFuture<'_> {
        Box::pin(async move { (self.0)(from, head, chunks).await })
    }
}

/// Handlers for all traffic classes from one function.
pub(crate) fn handlers<F, A>(response: F) -> Handlers
where
    F: Fn(PeerId, Bytes, Duration) -> A + Send + Sync + 'static,
    A: Future<Output = Result<Bytes, HandlerError>> + Send + 'static,
{
    let handler: Arc<dyn Handler> = Arc::new(Closure(
        move |from: PeerId, body: Bytes, left: Duration| -> Reply {
            Box::pin(response(from, body, left))
        },
    ));
    Handlers {
        requests: SERVICES.map(|service| (service, handler.clone())).to_vec(),
        transfers: Vec::new(),
    }
}

/// Creates a receiver of transfers for [`BULK`].
pub(crate) fn receiver<F, A>(receive: F) -> Handlers
where
    F: Fn(PeerId, Bytes, Chunks) -> A + Send + Sync + 'static,
    A: Future<Output = Result<Bytes, HandlerError>> + Send + 'static,
{
    let receiver: Arc<dyn Receiver> = Arc::new(Closure(
        move |from: PeerId, head: Bytes, chunks: Chunks| -> Reply {
            Box::pin(receive(from, head, chunks))
        },
    ));
    Handlers {
        requests: Vec::new(),
        transfers: vec![(BULK, receiver)],
    }
}

pub(crate) fn echo() -> Handlers {
    handlers(|_, body, _| async move { Ok(body) })
}

/// Connects a plain quinn client, with or without an `identity`, with any protocol.
pub(crate) async fn raw_client(
    cluster: &Cluster,
    identity: Option<&NodeIdentity>,
    protocol: &[u8],
    to: SocketAddr,
) -> Result<quinn::Connection, quinn::ConnectionError> {
    #[expect(deprecated, reason = "see `rustls` in the workspace's Cargo.toml")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut roots = RootCertStore::empty();
    roots.add(cluster.authority.certificate().into()).unwrap();
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .with_root_certificates(roots);
    let mut config = match identity {
        Some(identity) => {
            let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(identity.key.clone()));
            let chain = vec![identity.certificate.clone().into()];
            config.with_client_auth_cert(chain, key).unwrap()
        }
        None => config.with_no_client_auth(),
    };
    config.alpn_protocols = vec![protocol.to_vec()];
    let config = QuicClientConfig::try_from(config).unwrap();
    let mut endpoint = quinn::Endpoint::client(LOOPBACK).unwrap();
    endpoint.set_default_client_config(quinn::ClientConfig::new(Arc::new(config)));
    let connecting = endpoint.connect(to, &cluster_name(CLUSTER)).unwrap();
    connecting.await
}

/// Returns the code and reason with which the other end closed.
pub(crate) async fn closed_with(connection: &quinn::Connection) -> (u64, String) {
    match bounded(connection.closed()).await {
        quinn::ConnectionError::ApplicationClosed(close) => (
            close.error_code.into_inner(),
            String::from_utf8_lossy(&close.reason).into_owned(),
        ),
        other => panic!("not closed by the application: {other}"),
    }
}

/// A UDP relay to one address. A test can cut it without a notice to either side.
pub(crate) struct Wire {
    pub(crate) address: SocketAddr,
    is_cut: Arc<AtomicBool>,
    _task: tokio::task::JoinHandle<()>,
}

impl Wire {
    pub(crate) async fn to(target: SocketAddr) -> Wire {
        let near = UdpSocket::bind(LOOPBACK).await.unwrap();
        let far = UdpSocket::bind(LOOPBACK).await.unwrap();
        let address = near.local_addr().unwrap();
        let is_cut = Arc::new(AtomicBool::new(false));
        let cut = is_cut.clone();
        let task = tokio::spawn(async move {
            let mut client = None;
            let mut there = vec![0; 65_536];
            let mut back = vec![0; 65_536];
            loop {
                // Errors of UDP sockets are lost packets.
                tokio::select! {
                    got = near.recv_from(&mut there) => if let Ok((n, from)) = got {
                        client = Some(from);
                        if !cut.load(Ordering::SeqCst) {
                            let _ = far.send_to(&there[..n], target).await;
                        }
                    },
                    got = far.recv_from(&mut back) => if let (Ok((n, _)), Some(client)) = (got, client)
                        && !cut.load(Ordering::SeqCst)
                    {
                        let _ = near.send_to(&back[..n], client).await;
                    },
                }
            }
        });
        Wire {
            address,
            is_cut,
            _task: task,
        }
    }

    pub(crate) fn cut(&self, is_cut: bool) {
        self.is_cut.store(is_cut, Ordering::SeqCst);
    }
}
