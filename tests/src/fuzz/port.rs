//! Connects to the cluster port directly, without a certificate or as a member.
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use harness::cluster::Node;
use harness::rng::Rng;
use harness::wait::TIMEOUT;
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{ClientConfig, Connection, Endpoint};
use rustls::RootCertStore;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio::net::UdpSocket;
use tokio::time::timeout;
use transport::identity::{CertificateRequest, NodeIdentity, cluster_name};
use transport::join::{JoinRequest, join};
use transport::token::PlainJoinToken;

use crate::fuzz::mutate::noise;

/// Time limit for a connection, and for a response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of bytes that are read of a response.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The protocol to speak, and the certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// `yin-join/1`, which needs no certificate.
    Joining,
    /// `yin/1` without a certificate.
    UnauthenticatedPeer,
    /// `yin/1` with the certificate of a node that joined.
    Member,
}

/// The cluster ports of all nodes.
pub struct Ports {
    endpoint: Endpoint,
    nodes: Vec<SocketAddr>,
    identity: NodeIdentity,
}

impl Ports {
    /// Joins the cluster of these nodes as a new node. That node never runs; only its certificate
    /// is used.
    ///
    /// # Panics
    /// When the cluster rejects.
    pub async fn of(nodes: &[Node], rng: &mut Rng) -> Self {
        let made = nodes[0].admin("token").expect("a join token");
        let token = made["token"].as_str().expect("a join token");
        let token: PlainJoinToken = token.parse().expect("a join token can be read");
        let new = CertificateRequest::generate().expect("a key");
        let mut id = || std::array::from_fn(|_| noise(1, rng)[0]);
        let request = JoinRequest {
            secret: token.secret,
            csr: new.csr,
            incarnation: id(),
            zone: String::new(),
            request: id(),
            level: u32::MAX,
        };
        let addresses = [nodes[0].cluster.to_string()];
        let grant = join(&addresses, &token, request, TIMEOUT).await;
        let grant = grant.expect("a node with a token is let in");
        Self {
            endpoint: endpoint(),
            nodes: nodes.iter().map(|node| node.cluster).collect(),
            identity: NodeIdentity {
                cluster_id: grant.cluster_id,
                peer: grant.peer,
                ca_certificate: grant.ca_certificate,
                certificate: grant.certificate,
                key: new.key,
            },
        }
    }

    /// Returns the id of the node that joined.
    pub fn me(&self) -> u64 {
        self.identity.peer.0
    }

    /// Returns the address of a random node.
    pub fn any(&self, rng: &mut Rng) -> SocketAddr {
        *rng.pick(&self.nodes).expect("there are nodes")
    }

    /// Connects to a node. Returns `None` when it rejects or does not respond in time.
    pub async fn connect(&self, side: Side, to: SocketAddr) -> Option<Connection> {
        let name = cluster_name(&self.identity.cluster_id);
        let connecting = self.endpoint.connect_with(self.config(side), to, &name);
        timeout(REQUEST_TIMEOUT, connecting.ok()?).await.ok()?.ok()
    }

    fn config(&self, side: Side) -> ClientConfig {
        #[expect(deprecated, reason = "see `rustls` in the workspace's Cargo.toml")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let mut roots = RootCertStore::empty();
        let authority = self.identity.ca_certificate.clone();
        roots.add(authority.into()).expect("the cluster's CA");
        let config = rustls::ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("ring knows TLS 1.3")
            .with_root_certificates(roots);
        let mut config = if side == Side::Member {
            let key = PrivatePkcs8KeyDer::from(self.identity.key.clone());
            let chain = vec![self.identity.certificate.clone().into()];
            config
                .with_client_auth_cert(chain, PrivateKeyDer::from(key))
                .expect("the key is the certificate's")
        } else {
            config.with_no_client_auth()
        };
        let protocol = if side == Side::Joining {
            "yin-join/1"
        } else {
            "yin/1"
        };
        config.alpn_protocols = vec![protocol.into()];
        let crypto = QuicClientConfig::try_from(config).expect("TLS 1.3 is there");
        ClientConfig::new(Arc::new(crypto))
    }

    /// Returns the first packet of a handshake, for senders without a certificate to change and
    /// repeat.
    ///
    /// # Panics
    /// When no packet comes.
    pub async fn first_packet(&self) -> Vec<u8> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let socket = socket.expect("a free port");
        let address = socket.local_addr().expect("it has an address");
        let name = cluster_name(&self.identity.cluster_id);
        let connecting =
            self.endpoint
                .connect_with(self.config(Side::UnauthenticatedPeer), address, &name);
        let mut packet = vec![0; 2_000];
        let came = timeout(REQUEST_TIMEOUT, socket.recv_from(&mut packet)).await;
        drop(connecting);
        let (length, _) = came.expect("a packet comes").expect("it can be read");
        packet.truncate(length);
        packet
    }
}

/// Sends `bytes` on a new stream. Returns the response if the stream ended properly.
pub async fn exchange(connection: &Connection, bytes: &[u8]) -> Option<Vec<u8>> {
    let talk = async {
        let (mut send, mut receive) = connection.open_bi().await.ok()?;
        send.write_all(bytes).await.ok()?;
        send.finish().ok()?;
        receive.read_to_end(RESPONSE_BYTES_MAX).await.ok()
    };
    timeout(REQUEST_TIMEOUT, talk).await.ok()?
}

fn endpoint() -> Endpoint {
    Endpoint::client((Ipv4Addr::LOCALHOST, 0).into()).expect("a free port")
}
