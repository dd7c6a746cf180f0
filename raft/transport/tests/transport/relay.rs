//! Requests from node 1 to node 2 while their link is broken. Nodes 3 and 4 are voters; node 5 is a learner.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join, join_all};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use transport::memory::{Hub, Link, LinkFault, address_of};
use transport::network::{Error, HandlerError, Handlers, Network, PeerId, Service, TrafficClass};
use transport::relay::{RelayNetwork, Trust};

use crate::support::*;

const ROUND_TRIP: Duration = Duration::from_millis(100);
const SECOND: Duration = Duration::from_secs(1);

struct Mesh {
    hub: Hub,
    nodes: BTreeMap<u64, Arc<RelayNetwork>>,
    trust: BTreeMap<u64, Arc<Mutex<Trust>>>,
}

impl Mesh {
    fn new(handlers: &Handlers) -> Self {
        let hub = Hub::new();
        let mut nodes = BTreeMap::new();
        let mut trust = BTreeMap::new();
        for id in 1..=5 {
            let node = RelayNetwork::new(hub.join(PeerId(id)), ROUND_TRIP);
            (1..=5).for_each(|it| node.set_address(PeerId(it), address_of(PeerId(it))));
            let own = Arc::new(Mutex::new(voters()));
            trust.insert(id, own.clone());
            node.set_trust(move || own.lock().clone());
            node.serve(handlers.clone());
            nodes.insert(id, node);
        }
        Self { hub, nodes, trust }
    }

    /// Returns a mesh in which node 1 reaches node 2 through node 3.
    async fn relayed(handlers: &Handlers) -> Self {
        let mesh = Self::new(handlers);
        mesh.set_link(1, 4, LinkFault::None, 10);
        mesh.hub.cut(PeerId(1), PeerId(2));
        assert!(mesh.longest_gap(5).await < SECOND);
        assert_eq!(mesh.relay(), Some(3));
        mesh
    }

    fn set_link(&self, from: u64, to: u64, fault: LinkFault, delay_ms: u64) {
        let link = Link {
            fault,
            delay: Duration::from_millis(delay_ms),
            ..Link::default()
        };
        self.hub.set_link(PeerId(from), PeerId(to), link);
    }

    async fn call(&self, service: Service, body: &'static str) -> Result<Bytes, Error> {
        let origin = &self.nodes[&1];
        origin
            .request(PeerId(2), service, body.into(), PLENTY)
            .await
    }

    /// Sends requests for `seconds`, and returns the longest time without a success.
    async fn longest_gap(&self, seconds: u32) -> Duration {
        let mut last = Instant::now();
        let mut gap = Duration::ZERO;
        let end = last + SECOND * seconds;
        while Instant::now() < end {
            let response = self.call(FORWARD, "").await;
            gap = gap.max(last.elapsed());
            if response.is_ok() {
                last = Instant::now();
            }
            sleep(ROUND_TRIP / 2).await;
        }
        gap
    }

    fn relay(&self) -> Option<u64> {
        self.nodes[&1].relays().get(&PeerId(2)).map(|it| it.0)
    }

    fn sent(&self) -> u64 {
        self.nodes.values().map(|it| it.sent().requests).sum()
    }
}

fn voters() -> Trust {
    Trust {
        voters: [3, 4].map(PeerId).into(),
        ..Trust::default()
    }
}

/// Responds with the sender's id, unless the body asks for something else.
fn identify() -> Handlers {
    handlers(|from, body, _| async move {
        match &body[..] {
            b"reject" => Err(HandlerError("no".into())),
            b"hang" => std::future::pending().await,
            _ => Ok(from.to_string().into()),
        }
    })
}

#[tokio::test(start_paused = true)]
async fn a_link_that_fails_in_either_direction_is_bypassed_until_it_works() {
    for (from, to) in [(1, 2), (2, 1)] {
        for fault in [LinkFault::Silent, LinkFault::Unreachable] {
            let mesh = Mesh::new(&identify());
            mesh.set_link(from, to, fault, 0);
            assert!(mesh.longest_gap(5).await < SECOND);
            assert!(mesh.relay().is_some());
            for service in SERVICES {
                assert_eq!(mesh.call(service, "").await.unwrap(), "1");
            }
            mesh.hub.heal();
            assert!(mesh.longest_gap(8).await < ROUND_TRIP);
            assert_eq!(mesh.relay(), None);
            let before = mesh.sent();
            mesh.call(URGENT, "").await.unwrap();
            sleep(PLENTY).await;
            assert_eq!(mesh.sent(), before + 1, "a working link is not probed");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_broken_link_without_requests_is_no_longer_probed() {
    let mesh = Mesh::relayed(&echo()).await;
    sleep(SECOND * 70).await;
    let before = mesh.sent();
    sleep(PLENTY).await;
    assert_eq!((mesh.sent(), mesh.relay()), (before, None));
}

#[tokio::test(start_paused = true)]
async fn errors_keep_their_meaning() {
    let mesh = Mesh::relayed(&identify()).await;
    let peer = PeerId(2);
    let reason = "no".to_owned();
    let rejected = mesh.call(FORWARD, "reject").await;
    assert_eq!(rejected, Err(Error::Rejected { peer, reason }));
    let late = mesh.call(FORWARD, "hang").await;
    assert!(matches!(late, Err(Error::NoResponse { .. })), "{late:?}");
    mesh.hub.leave(peer);
    for _ in 0..5 {
        let began = Instant::now();
        let dead = mesh.call(FORWARD, "").await;
        assert!(matches!(dead, Err(Error::Unreachable { .. })), "{dead:?}");
        assert_eq!(began.elapsed(), Duration::ZERO);
        sleep(SECOND).await;
    }
    assert_eq!(mesh.relay(), None);
}

#[tokio::test(start_paused = true)]
async fn a_relay_that_fails_or_loses_its_vote_is_replaced() {
    let faults: [fn(&Mesh); 5] = [
        |mesh| mesh.hub.leave(PeerId(3)),
        |mesh| mesh.hub.cut(PeerId(1), PeerId(3)),
        |mesh| mesh.hub.cut(PeerId(3), PeerId(2)),
        |mesh| mesh.trust[&1].lock().voters = [PeerId(4)].into(),
        // It rejects the envelope.
        |mesh| mesh.hub.join(PeerId(3)).serve(echo()),
    ];
    for fault in faults {
        let mesh = Mesh::relayed(&echo()).await;
        fault(&mesh);
        assert!(mesh.longest_gap(5).await < SECOND * 3 / 2);
        assert_eq!(mesh.relay(), Some(4));
    }
}

#[tokio::test(start_paused = true)]
async fn a_flapping_link_is_not_used() {
    let mesh = Mesh::relayed(&echo()).await;
    for fault in [LinkFault::None, LinkFault::Silent].repeat(5) {
        mesh.hub.heal();
        mesh.set_link(1, 2, fault, 0);
        assert!(mesh.longest_gap(3).await < ROUND_TRIP);
        assert_eq!(mesh.relay(), Some(3));
    }
}

/// QUIC hides a flapping link as stalls: no request fails, and all responses arrive together.
#[tokio::test(start_paused = true)]
async fn a_link_that_stalls_repeatedly_is_bypassed() {
    let mesh = Mesh::new(&echo());
    mesh.call(FORWARD, "").await.unwrap();
    let mut stalled = 0;
    for _ in 0..5 {
        let began = Instant::now();
        let stall = async {
            // The request, and the ping that follows it after 300 ms, arrive at the end.
            for delay_ms in [600, 300, 0] {
                mesh.set_link(1, 2, LinkFault::None, delay_ms);
                sleep(ROUND_TRIP * 2).await;
            }
        };
        let call = async { mesh.call(FORWARD, "").await.is_err() || began.elapsed() > ROUND_TRIP };
        stalled += u32::from(join(stall, call).await.1);
    }
    assert_eq!(stalled, 2);
}

#[tokio::test(start_paused = true)]
async fn a_slow_link_or_handler_keeps_its_path() {
    let mesh = Mesh::new(&identify());
    mesh.set_link(1, 2, LinkFault::None, 2_000);
    mesh.call(URGENT, "").await.unwrap();
    let began = Instant::now();
    mesh.call(URGENT, "hang").await.unwrap_err();
    assert_eq!(began.elapsed(), PLENTY);
}

#[tokio::test(start_paused = true)]
async fn nothing_is_delivered_without_trust_or_to_an_older_release() {
    let changes: [fn(&Mesh); 7] = [
        |mesh| mesh.trust[&1].lock().voters = [PeerId(5)].into(),
        |mesh| mesh.trust[&1].lock().barred = [PeerId(2)].into(),
        |mesh| mesh.trust[&2].lock().barred = [PeerId(1)].into(),
        |mesh| mesh.trust[&2].lock().barred = voters().voters,
        |mesh| mesh.trust[&1].lock().rotation = 1,
        |mesh| mesh.trust[&2].lock().rotation = 1,
        |mesh| mesh.hub.join(PeerId(2)).serve(echo()),
    ];
    for change in changes {
        let mesh = Mesh::relayed(&echo()).await;
        change(&mesh);
        let first = mesh.call(URGENT, "").await;
        assert!(matches!(first, Err(Error::Unreachable { .. })), "{first:?}");
        assert!(mesh.longest_gap(10).await > SECOND * 9);
    }
}

/// Also pins the wire format.
#[tokio::test(start_paused = true)]
async fn a_learner_cannot_speak_for_another_node() {
    let mesh = Mesh::new(&identify());
    let send = |from: u64, to, number, body: &'static [u8]| {
        let service = service(number, TrafficClass::Urgent, "forged");
        mesh.nodes[&from].request(PeerId(to), service, body.into(), PLENTY)
    };
    let as_node_4 = &[1, 0, 4, 0, 0, 0, 0];
    assert_eq!(send(3, 2, 242, as_node_4).await.unwrap(), "\x004");
    send(5, 2, 242, as_node_4).await.unwrap_err();
    send(3, 2, 242, &[1]).await.unwrap_err();
    let nested = &[242, 0, 2, 0, 0, 0, 0, 1, 0, 4, 0, 0, 0, 0];
    let response = send(5, 3, 241, nested).await.unwrap();
    assert!(response.starts_with(b"\x01unknown service"), "{response:?}");
}

#[tokio::test(start_paused = true)]
async fn the_relay_restores_the_order_of_log_requests() {
    let started = Arc::new(Mutex::new(Vec::new()));
    let record = started.clone();
    let handlers = handlers(move |_, body, _| {
        record.lock().extend_from_slice(&body);
        async { Ok(Bytes::new()) }
    });
    let mesh = &Mesh::relayed(&handlers).await;
    let calls = [("a", 90), ("b", 50), ("c", 10)].map(|(body, delay_ms)| async move {
        mesh.set_link(1, 3, LinkFault::None, delay_ms);
        mesh.call(LOG, body).await.unwrap();
    });
    join_all(calls).await;
    assert_eq!(*started.lock(), b"abc");
}

#[tokio::test(start_paused = true)]
async fn a_transfer_arrives_complete_or_with_an_error() {
    let (report, mut ends) = mpsc::channel(1);
    let mut handlers = receiver(move |from, head, mut chunks| {
        let report = report.clone();
        async move {
            let mut all = head.to_vec();
            while let Some(chunk) = chunks.recv().await {
                all.extend(chunk.unwrap_or_else(|_| " broken".into()));
            }
            report.send(Bytes::from(all)).await.unwrap();
            Ok(from.to_string().into())
        }
    });
    handlers.requests = echo().requests;
    let mesh = Mesh::relayed(&handlers).await;
    let start = || {
        let (sender, chunks) = mpsc::channel(1);
        sender.try_send(" body".into()).unwrap();
        let transfer = mesh.nodes[&1].transfer(PeerId(2), BULK, "head".into(), chunks, PLENTY);
        (sender, transfer)
    };
    let (_, complete) = start();
    assert_eq!(complete.await.unwrap(), "1");
    assert_eq!(ends.recv().await.unwrap(), "head body");
    let (_open, cancelled) = start();
    tokio::time::timeout(SECOND, cancelled).await.unwrap_err();
    assert_eq!(ends.recv().await.unwrap(), "head body broken");
}

#[tokio::test]
async fn over_quic_a_hung_destination_does_not_delay_the_relays_own_log() {
    let cluster = Cluster::new();
    let endpoints = [1, 2, 3].map(|id| cluster.node(id));
    meet(&endpoints.each_ref());
    let silent = std::net::UdpSocket::bind(LOOPBACK).unwrap();
    endpoints[0].set_address(PeerId(2), silent.local_addr().unwrap());
    let nodes = endpoints.map(|it| RelayNetwork::new(it, ROUND_TRIP));
    for node in &nodes {
        node.set_trust(voters);
        node.serve(identify());
    }
    let call = |to, body: &'static str| nodes[0].request(PeerId(to), LOG, body.into(), PLENTY * 9);
    let succeed = |to| async move {
        while call(to, "").await != Ok("1".into()) {
            sleep(ROUND_TRIP).await;
        }
    };
    bounded(join(succeed(2), succeed(3))).await;
    let _hung = transport::order::begin(call(2, "hang")).await;
    bounded(succeed(3)).await;
}
