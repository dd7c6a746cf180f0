//! Tests which nodes are admitted to a cluster, and which are rejected.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use transport::endpoint::Endpoint;
use transport::identity::{CertificateRequest, NodeIdentity};
use transport::join::{Admission, JoinError, JoinGrant, JoinRequest, join};
use transport::network::{HandlerError, HandlerFuture, Network as _, PeerId};
use transport::token::{PlainJoinToken, hash_secret};

use crate::support::*;

/// Admits a node that knows the secret.
struct SecretAdmission {
    cluster: Cluster,
    token_hash: [u8; 32],
    next: AtomicU64,
    busy: AtomicUsize,
    busiest: AtomicUsize,
    pause: Duration,
}

impl Admission for SecretAdmission {
    fn admit(&self, request: JoinRequest) -> HandlerFuture<'_, JoinGrant> {
        Box::pin(async move {
            let busy = self.busy.fetch_add(1, Ordering::SeqCst) + 1;
            self.busiest.fetch_max(busy, Ordering::SeqCst);
            sleep(self.pause).await;
            self.busy.fetch_sub(1, Ordering::SeqCst);
            if hash_secret(&request.secret) != self.token_hash {
                return Err(HandlerError("this join token is not valid".into()));
            }
            let peer = PeerId(self.next.fetch_add(1, Ordering::SeqCst));
            let certificate = self.cluster.authority.sign(&request.csr, peer);
            Ok(JoinGrant {
                cluster_id: CLUSTER.into(),
                peer,
                ca_certificate: self.cluster.authority.certificate(),
                certificate: certificate.map_err(|error| HandlerError(error.to_string()))?,
                peers: vec![(PeerId(1), "127.0.0.1:1".into())],
            })
        })
    }
}

struct JoinServer {
    node: Arc<Endpoint>,
    token: PlainJoinToken,
    keeper: Arc<SecretAdmission>,
}

impl JoinServer {
    fn new(pause: Duration) -> JoinServer {
        let cluster = Cluster::new();
        let token = PlainJoinToken::generate(&cluster.authority.certificate());
        let node = cluster.node(1);
        let keeper = Arc::new(SecretAdmission {
            cluster,
            token_hash: token.hash(),
            next: AtomicU64::new(2),
            busy: AtomicUsize::new(0),
            busiest: AtomicUsize::new(0),
            pause,
        });
        JoinServer {
            node,
            token,
            keeper,
        }
    }

    fn open() -> JoinServer {
        let server = JoinServer::new(Duration::ZERO);
        server.node.set_admission(server.keeper.clone());
        server
    }

    fn address(&self) -> String {
        self.node.local_addr().to_string()
    }
}

fn request(token: &PlainJoinToken, node: &CertificateRequest) -> JoinRequest {
    JoinRequest {
        secret: token.secret,
        csr: node.csr.clone(),
        incarnation: [1; 16],
        zone: "home".into(),
        request: [2; 16],
        level: 3,
    }
}

async fn knock(server: &JoinServer, token: &PlainJoinToken) -> Result<JoinGrant, JoinError> {
    let node = CertificateRequest::generate().unwrap();
    let address = [server.address()];
    bounded(join(&address, token, request(token, &node), PLENTY)).await
}

#[tokio::test]
async fn a_new_node_joins_and_is_one_of_them() {
    let server = JoinServer::open();
    server.node.serve(echo());
    let new = CertificateRequest::generate().unwrap();
    let request = request(&server.token, &new);
    let grant = bounded(join(&[server.address()], &server.token, request, PLENTY)).await;
    let grant = grant.unwrap();
    assert_eq!((grant.peer, &*grant.cluster_id), (PeerId(2), CLUSTER));
    let identity = NodeIdentity {
        cluster_id: grant.cluster_id,
        peer: grant.peer,
        ca_certificate: grant.ca_certificate,
        certificate: grant.certificate,
        key: new.key,
    };
    let two = bind(identity, LOOPBACK).unwrap();
    two.set_address(PeerId(1), server.node.local_addr());
    assert_eq!(
        bounded(call_peer(&two, 1, FORWARD, b"hello"))
            .await
            .unwrap(),
        "hello"
    );
}

#[tokio::test]
async fn a_token_of_another_cluster_is_noticed_before_the_secret_is_sent() {
    let server = JoinServer::open();
    let mut token = server.token.clone();
    token.anchor[0] ^= 1;
    let error = knock(&server, &token).await.unwrap_err();
    assert!(matches!(error, JoinError::WrongCluster { .. }), "{error}");
    assert_eq!(
        server.keeper.busiest.load(Ordering::SeqCst),
        0,
        "the secret was sent"
    );
}

#[tokio::test]
async fn a_wrong_secret_is_rejected_with_a_reason() {
    let server = JoinServer::open();
    let mut token = server.token.clone();
    token.secret[0] ^= 1;
    let error = knock(&server, &token).await.unwrap_err();
    assert_eq!(
        error,
        JoinError::Rejected("this join token is not valid".into())
    );
}

#[tokio::test]
async fn joining_waits_for_a_node_that_is_still_starting() {
    let server = JoinServer::new(Duration::ZERO);
    let node = server.node.clone();
    let keeper = server.keeper.clone();
    tokio::spawn(async move {
        sleep(Duration::from_millis(600)).await;
        node.set_admission(keeper);
    });
    knock(&server, &server.token).await.unwrap();
}

#[tokio::test]
async fn the_first_address_that_responds_will_do() {
    let server = JoinServer::open();
    let dead = std::net::UdpSocket::bind(LOOPBACK).unwrap();
    let dead = dead.local_addr().unwrap().to_string();
    let outsider = Cluster::new().node(1);
    let new = CertificateRequest::generate().unwrap();
    let addresses = [dead, outsider.local_addr().to_string(), server.address()];
    let requested = join(
        &addresses,
        &server.token,
        request(&server.token, &new),
        PLENTY,
    );
    bounded(requested).await.unwrap();
}

#[tokio::test]
async fn an_unreachable_server_is_reported_in_time() {
    let token = PlainJoinToken::generate(b"any");
    let new = CertificateRequest::generate().unwrap();
    let none = join(&[], &token, request(&token, &new), PLENTY).await;
    assert_eq!(none, Err(JoinError::NoAddress));
    soon(Duration::from_secs(5), || async {
        let started = Instant::now();
        let addresses = ["127.0.0.1:9".to_owned(), "no such host:1".to_owned()];
        let timeout = Duration::from_secs(1);
        let error = join(&addresses, &token, request(&token, &new), timeout)
            .await
            .unwrap_err();
        assert!(
            matches!(&error, JoinError::NoResponse(reason) if reason.contains("127.0.0.1:9")),
            "{error}"
        );
        started.elapsed()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crowd_gets_in_a_few_at_a_time() {
    let server = Arc::new(JoinServer::new(Duration::from_millis(50)));
    server.node.set_admission(server.keeper.clone());
    let mut crowd = JoinSet::new();
    for _ in 0..20 {
        let server = server.clone();
        crowd.spawn(async move { knock(&server, &server.token).await.unwrap().peer });
    }
    let mut peers = bounded(crowd.join_all()).await;
    peers.sort();
    peers.dedup();
    assert_eq!(peers.len(), 20);
    let busiest = server.keeper.busiest.load(Ordering::SeqCst);
    assert!((1..=8).contains(&busiest), "{busiest} at once");
}

#[tokio::test]
async fn junk_and_endless_requests_are_broken_off() {
    let server = JoinServer::open();
    let connect = || async {
        let cluster = &server.keeper.cluster;
        let to = server.node.local_addr();
        raw_client(cluster, None, b"yin-join/1", to).await.unwrap()
    };
    let connection = connect().await;
    let (mut send, mut receive) = connection.open_bi().await.unwrap();
    send.write_all(&[1, 2, 3]).await.unwrap();
    send.finish().unwrap();
    let response = bounded(receive.read_to_end(1000)).await.unwrap();
    assert_eq!(response[..2], [1, 1]);

    let connection = connect().await;
    let (mut send, _receive) = connection.open_bi().await.unwrap();
    // This fails as soon as the other end closes.
    let _ = send.write_all(&[1; 200_000]).await;
    bounded(connection.closed()).await;
    knock(&server, &server.token).await.unwrap();
}

/// Responds to every request with the same grant.
struct FixedGrant(JoinGrant);

impl Admission for FixedGrant {
    fn admit(&self, _request: JoinRequest) -> HandlerFuture<'_, JoinGrant> {
        Box::pin(async move { Ok(self.0.clone()) })
    }
}

#[tokio::test]
async fn a_grant_that_does_not_fit_is_not_taken() {
    let cluster = Cluster::new();
    let token = PlainJoinToken::generate(&cluster.authority.certificate());
    let node = cluster.node(1);
    let new = CertificateRequest::generate().unwrap();
    let good = JoinGrant {
        cluster_id: CLUSTER.into(),
        peer: PeerId(5),
        ca_certificate: cluster.authority.certificate(),
        certificate: cluster.authority.sign(&new.csr, PeerId(5)).unwrap(),
        peers: Vec::new(),
    };
    let other = Cluster::new();
    let mut lies = vec![good.clone(); 5];
    lies[0].peer = PeerId(6);
    lies[1].cluster_id = "other".into();
    lies[2].ca_certificate = other.authority.certificate();
    lies[3].certificate = other.authority.sign(&new.csr, PeerId(5)).unwrap();
    lies[4].certificate = cluster.identity(5).certificate;
    let address = [node.local_addr().to_string()];
    for (number, lie) in lies.into_iter().enumerate() {
        node.set_admission(Arc::new(FixedGrant(lie)));
        let error = bounded(join(&address, &token, request(&token, &new), PLENTY)).await;
        let error = error.unwrap_err();
        assert!(
            matches!(error, JoinError::BadResponse { .. }),
            "lie {number}: {error}"
        );
    }
    node.set_admission(Arc::new(FixedGrant(good.clone())));
    let grant = bounded(join(&address, &token, request(&token, &new), PLENTY)).await;
    assert_eq!(grant, Ok(good));
}
