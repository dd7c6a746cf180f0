//! Requests between two nodes on loopback over QUIC with mutual TLS, the path of forwarded writes.
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use divan::Bencher;
use divan::counter::ItemsCount;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use transport::endpoint::{Endpoint, Options};
use transport::identity::{Authority, CertificateRequest, NodeIdentity};
use transport::network::{
    Handler, HandlerFuture, Handlers, Network, PeerId, Service, TrafficClass,
};

const CLUSTER: &str = "micro";
const TIMEOUT: Duration = Duration::from_secs(60);
const ECHO: Service = Service {
    number: 1,
    class: TrafficClass::Forward,
    name: "echo",
};
/// About the size of a forwarded like.
const BODY: [u8; 128] = [7; 128];

struct Echo;

impl Handler for Echo {
    fn handle(&self, _from: PeerId, body: Bytes, _left: Duration) -> HandlerFuture<'_> {
        Box::pin(async move { Ok(body) })
    }
}

#[divan::bench(args = [1, 64], sample_count = 500)]
fn request(bencher: Bencher, in_flight: usize) {
    let runtime = Runtime::new().expect("a runtime starts");
    let (one, two) = runtime.block_on(async { pair() });
    runtime.block_on(send_request(&one));
    bencher
        .counter(ItemsCount::new(in_flight))
        .bench_local(|| runtime.block_on(many(&one, in_flight)));
    runtime.block_on(async {
        one.close().await;
        two.close().await;
    });
}

async fn many(from: &Arc<Endpoint>, count: usize) {
    if count == 1 {
        return send_request(from).await;
    }
    let mut requests = JoinSet::new();
    for _ in 0..count {
        let from = Arc::clone(from);
        requests.spawn(async move { send_request(&from).await });
    }
    while let Some(responded) = requests.join_next().await {
        responded.expect("no request panics");
    }
}

async fn send_request(from: &Endpoint) {
    let body = Bytes::from_static(&BODY);
    let response = from.request(PeerId(2), ECHO, body, TIMEOUT).await;
    assert_eq!(response.as_deref(), Ok(BODY.as_slice()));
}

/// Returns two nodes that know each other's address; the second serves requests.
fn pair() -> (Arc<Endpoint>, Arc<Endpoint>) {
    let authority = Authority::generate(CLUSTER).expect("an authority is made");
    let [one, two] = [1, 2].map(|peer| {
        let node = CertificateRequest::generate().expect("a key is made");
        let certificate = authority.sign(&node.csr, PeerId(peer));
        let bound = Endpoint::bind(Options {
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
            advertise: None,
            identity: NodeIdentity {
                cluster_id: CLUSTER.to_owned(),
                peer: PeerId(peer),
                ca_certificate: authority.certificate(),
                certificate: certificate.expect("the request is our own"),
                key: node.key,
            },
            admission: None,
        });
        bound.expect("loopback has a free port")
    });
    one.set_address(two.me(), two.local_addr());
    two.set_address(one.me(), one.local_addr());
    two.serve(Handlers {
        requests: vec![(ECHO, Arc::new(Echo))],
        transfers: Vec::new(),
    });
    (one, two)
}
