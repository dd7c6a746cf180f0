//! Gossip over real QUIC on loopback, or in memory where a test injects faults: nodes find each other, report, die and
//! come back. No node can use the id of another.
#![allow(
    clippy::unwrap_used,
    reason = "helpers outside of test functions may fail the test too"
)]
mod nat;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gossip::members::{MemberList, MemberView, NodeReport};
use gossip::{Error, Gossip, Options};
use tokio::time::{Instant, timeout};
use transport::endpoint::{self, Endpoint};
use transport::identity::{Authority, CertificateRequest, NodeIdentity};
use transport::memory::{Hub, address_of};
use transport::network::{Network, PeerId};

const CLUSTER: &str = "demo";
const INTERVAL: Duration = Duration::from_millis(50);
/// Enough for a busy machine, short enough to notice a test that hangs.
const PLENTY: Duration = Duration::from_secs(120);

struct Cluster {
    authority: Authority,
}

impl Cluster {
    fn new() -> Cluster {
        Cluster {
            authority: Authority::generate(CLUSTER).unwrap(),
        }
    }

    fn identity(&self, peer: u64) -> NodeIdentity {
        let node = CertificateRequest::generate().unwrap();
        NodeIdentity {
            cluster_id: CLUSTER.into(),
            peer: PeerId(peer),
            ca_certificate: self.authority.certificate(),
            certificate: self.authority.sign(&node.csr, PeerId(peer)).unwrap(),
            key: node.key,
        }
    }

    fn endpoint(&self, peer: u64) -> Arc<Endpoint> {
        Endpoint::bind(endpoint::Options {
            listen: "127.0.0.1:0".parse().unwrap(),
            advertise: None,
            discovers_mtu: true,
            identity: self.identity(peer),
            admission: None,
        })
        .unwrap()
    }

    async fn node(&self, peer: u64, seeds: &[&Node]) -> Node {
        let endpoint = self.endpoint(peer);
        let seeds = seeds
            .iter()
            .map(|node| node.endpoint.local_addr())
            .collect();
        let gossip = start(endpoint.clone(), seeds, 1).await;
        Node { endpoint, gossip }
    }
}

struct Node {
    endpoint: Arc<Endpoint>,
    gossip: Gossip,
}

impl Node {
    async fn crash(self) {
        self.endpoint.close().await;
        self.gossip.stop().await;
    }
}

async fn start(network: Arc<dyn Network>, seeds: Vec<SocketAddr>, generation: u64) -> Gossip {
    let options = Options {
        cluster_id: CLUSTER.into(),
        interval: INTERVAL,
        seeds,
        generation,
        ..Options::default()
    };
    Gossip::start(options, network).await.unwrap()
}

/// Waits until `wanted` holds for the members.
async fn until(
    gossip: &Gossip,
    what: &str,
    wanted: impl Fn(&MemberList) -> bool,
) -> Arc<MemberList> {
    let mut members = gossip.members();
    let found = timeout(PLENTY, members.wait_for(|members| wanted(members))).await;
    match found {
        Ok(found) => found.unwrap().clone(),
        Err(_elapsed) => panic!(
            "never happened: {what}; last seen: {:#?}",
            gossip.members().borrow()
        ),
    }
}

fn living(members: &MemberList) -> Vec<u64> {
    let living = members.values().filter(|member| member.is_alive);
    living.map(|member| member.peer.0).collect()
}

fn member(members: &MemberList, peer: u64) -> &MemberView {
    &members[&PeerId(peer)]
}

fn report(applied: u64) -> NodeReport {
    NodeReport {
        is_voteless: false,
        is_extra_voter: false,
        lacks_writes: false,
        lacks_bucket: false,
        corrupt_files: 0,
        transcoding_problem: String::new(),
        http_url: "http://127.0.0.1:8080".into(),
        http_url_source: "listening".into(),
        cluster_name: String::new(),
        zone: "home".into(),
        role: "voter".into(),
        version: "0.1.0".into(),
        applied,
        load: 3,
        is_disk_stalled: false,
        disk_free_bytes: 1 << 40,
        round_trips: BTreeMap::new(),
        relays: BTreeMap::new(),
    }
}

#[tokio::test]
async fn a_node_alone_knows_itself() {
    let cluster = Cluster::new();
    let one = cluster.node(1, &[]).await;
    one.gossip.report(report(5));
    let members = until(&one.gossip, "itself", |members| {
        members
            .get(&PeerId(1))
            .is_some_and(|own| own.report == report(5))
    })
    .await;
    let own = member(&members, 1);
    assert_eq!((own.is_alive, own.round_trip), (true, None));
    assert_eq!(own.address, one.endpoint.local_addr());
    assert_eq!(members.len(), 1);
    let second = Gossip::start(Options::default(), one.endpoint.clone()).await;
    assert!(matches!(second.err(), Some(Error::MessagesTaken)));
}

#[tokio::test]
async fn three_nodes_find_each_other_through_one() {
    let cluster = Cluster::new();
    let one = cluster.node(1, &[]).await;
    let two = cluster.node(2, &[&one]).await;
    let three = cluster.node(3, &[&one]).await;
    for node in [&one, &two, &three] {
        let members = until(&node.gossip, "three living nodes", |members| {
            living(members) == [1, 2, 3]
        })
        .await;
        for other in [&one, &two, &three] {
            let seen = member(&members, other.endpoint.me().0);
            assert_eq!(seen.address, other.endpoint.local_addr());
        }
    }
    // Nodes 2 and 3 had no address of each other at first. Now their networks know it.
    let address = three.endpoint.local_addr();
    assert_eq!(two.endpoint.address(PeerId(3)), Some(address));
    until(&two.gossip, "a round trip to three", |members| {
        member(members, 3).round_trip.is_some()
    })
    .await;
}

#[tokio::test]
async fn node_state_reaches_five_peers() {
    let cluster = Cluster::new();
    let mut nodes = vec![cluster.node(1, &[]).await];
    for peer in 2..=5 {
        let node = cluster.node(peer, &[&nodes[nodes.len() - 1]]).await;
        nodes.push(node);
    }
    for (node, applied) in nodes.iter().zip(100..) {
        node.gossip.report(report(applied));
    }
    for node in &nodes {
        until(&node.gossip, "what five told", |members| {
            let heard: Vec<u64> = members
                .values()
                .map(|member| member.report.applied)
                .collect();
            living(members).len() == 5 && heard == [100, 101, 102, 103, 104]
        })
        .await;
    }
    nodes[2].gossip.report(report(999));
    for node in &nodes {
        let members = until(&node.gossip, "the news", |members| {
            member(members, 3).report.applied == 999
        });
        let members = members.await;
        assert_eq!(member(&members, 3).report, report(999));
    }
}

#[tokio::test]
async fn a_dead_node_is_detected_in_time_and_its_next_start_too() {
    let cluster = Cluster::new();
    let one = cluster.node(1, &[]).await;
    let two = cluster.node(2, &[&one]).await;
    let mut three = cluster.node(3, &[&one]).await;
    let mut took = Vec::new();
    // A machine that stalls may delay the news, but not each time.
    for generation in 2..7 {
        three.gossip.report(report(7));
        for node in [&one, &two] {
            until(&node.gossip, "three and its news", |members| {
                living(members) == [1, 2, 3] && member(members, 3).report == report(7)
            })
            .await;
        }
        let old = three.endpoint.local_addr();
        three.crash().await;
        let died = Instant::now();
        for node in [&one, &two] {
            let members = until(&node.gossip, "the death", |members| {
                living(members) == [1, 2]
            })
            .await;
            // The dead node stays in the list with its last report.
            assert_eq!(member(&members, 3).report, report(7));
        }
        took.push(died.elapsed());

        three = starts_elsewhere(&cluster, [&one, &two], old, generation).await;
        if took.last() < Some(&Duration::from_secs(6)) {
            return;
        }
    }
    panic!("{took:?}");
}

/// Starts node 3 at another address than `old`, as after a move to another machine.
async fn starts_elsewhere(
    cluster: &Cluster,
    others: [&Node; 2],
    old: SocketAddr,
    generation: u64,
) -> Node {
    let endpoint = cluster.endpoint(3);
    let new = endpoint.local_addr();
    assert_ne!(old, new);
    let seeds = vec![others[0].endpoint.local_addr()];
    let gossip = start(endpoint.clone(), seeds, generation).await;
    until(&gossip, "everyone", |members| living(members) == [1, 2, 3]).await;
    for node in others {
        let members = until(&node.gossip, "the return", |members| {
            living(members) == [1, 2, 3] && member(members, 3).address == new
        })
        .await;
        assert_eq!(members.len(), 3, "one entry per node");
        assert_eq!(member(&members, 3).report, NodeReport::default());
        assert_eq!(node.endpoint.address(PeerId(3)), Some(new));
    }
    Node { endpoint, gossip }
}

#[tokio::test]
async fn seeds_may_come_later() {
    let cluster = Cluster::new();
    let one = cluster.node(1, &[]).await;
    let two = cluster.node(2, &[]).await;
    // No node is at this address. That does no harm.
    two.gossip.add_seeds(vec!["127.0.0.1:9".parse().unwrap()]);
    until(&one.gossip, "itself", |members| living(members) == [1]).await;
    two.gossip.add_seeds(vec![one.endpoint.local_addr()]);
    for node in [&one, &two] {
        until(&node.gossip, "the other", |members| {
            living(members) == [1, 2]
        })
        .await;
    }
}

#[tokio::test]
async fn stopping_ends_everything() {
    let cluster = Cluster::new();
    let one = cluster.node(1, &[]).await;
    let two = cluster.node(2, &[&one]).await;
    until(&one.gossip, "two", |members| living(members) == [1, 2]).await;
    let mut members = two.gossip.members();
    timeout(PLENTY, two.gossip.stop())
        .await
        .expect("stop hangs");
    timeout(PLENTY, two.gossip.clone().stop())
        .await
        .expect("a second stop hangs");
    members.mark_unchanged();
    let ended = timeout(PLENTY, members.changed())
        .await
        .expect("gossip lives on");
    assert!(ended.is_err());
    until(&one.gossip, "the end of two", |members| {
        living(members) == [1]
    })
    .await;
    // Dropping the last handle also ends gossip.
    let mut members = one.gossip.members();
    drop(one.gossip);
    let ended = async { while members.changed().await.is_ok() {} };
    timeout(PLENTY, ended).await.expect("gossip lives on");
}

#[tokio::test]
async fn nobody_passes_for_another() {
    let hub = Hub::new();
    let seeds = [1, 2].map(|peer| address_of(PeerId(peer)));
    let one = start(hub.join(PeerId(1)), Vec::new(), 1).await;
    let two = start(hub.join(PeerId(2)), vec![seeds[0]], 1).await;
    two.report(report(1));
    until(&one, "two", |members| living(members) == [1, 2]).await;
    // One impostor claims the id of a living node with a newer generation, one the id of an unknown
    // node.
    let mut liars = Vec::new();
    for (peer, claimed) in [(3, 2), (4, 77)] {
        let network = hub.join(PeerId(peer));
        network.faults().claimed_id = Some(PeerId(claimed));
        let gossip = start(network, seeds.to_vec(), 1_000_000).await;
        gossip.report(report(666));
        liars.push(gossip);
    }
    // In this time the true reports spread ten times.
    let members = Arc::new(parking_lot::Mutex::new(Vec::new()));
    let seen = members.clone();
    let mut watch = one.members();
    let watching = tokio::spawn(async move {
        while watch.changed().await.is_ok() {
            seen.lock().push(watch.borrow_and_update().clone());
        }
    });
    for applied in 2..12 {
        two.report(report(applied));
        until(&one, "the truth", |members| {
            member(members, 2).report == report(applied)
        })
        .await;
    }
    watching.abort();
    let members = members.lock();
    assert!(members.len() >= 10);
    for members in members.iter() {
        assert_eq!(members.len(), 2, "{members:#?}");
        let two_seen = member(members, 2);
        assert_eq!(two_seen.address, seeds[1]);
        assert_ne!(two_seen.report.applied, 666);
    }
}

#[tokio::test]
async fn another_clusters_node_is_ignored() {
    let one = Cluster::new().node(1, &[]).await;
    // Same cluster id, but another CA.
    let outsider = Cluster::new().node(9, &[&one]).await;
    outsider.gossip.report(report(666));
    until(&outsider.gossip, "itself", |members| living(members) == [9]).await;
    // While the node reads twenty of its own reports, the outsider sends many messages.
    for applied in 1..=20 {
        one.gossip.report(report(applied));
        let members = until(&one.gossip, "itself", |members| {
            members
                .get(&PeerId(1))
                .is_some_and(|own| own.report.applied == applied)
        });
        assert_eq!(members.await.len(), 1);
        tokio::time::sleep(INTERVAL).await;
    }
}

#[tokio::test]
async fn junk_messages_are_ignored() {
    let cluster = Cluster::new();
    let one = cluster.node(1, &[]).await;
    let rowdy = cluster.endpoint(9);
    // Empty, too short, not gossip, and a digest with fewer nodes than it announces.
    let junk: [&[u8]; 4] = [
        b"",
        b"abc",
        &[0; 500],
        &[0x53, 0xb0, 0, 0, 0xff, 0xff, 1, 0],
    ];
    for body in junk.iter().cycle().take(100) {
        rowdy.message(one.endpoint.local_addr(), Bytes::from_static(body));
    }
    let two = cluster.node(2, &[&one]).await;
    for node in [&one, &two] {
        until(&node.gossip, "business as usual", |members| {
            living(members) == [1, 2]
        })
        .await;
    }
}

#[tokio::test]
async fn gossip_restarts_after_a_failure_and_keeps_its_report() {
    let hub = Hub::new();
    let network = hub.join(PeerId(1));
    network.faults().panics_once = true;
    let one = start(network.clone(), Vec::new(), 1).await;
    one.report(report(5));
    until(&one, "its own report", |members| {
        living(members) == [1] && member(members, 1).report == report(5)
    })
    .await;
    // The first response fails, so node 2 can learn of node 1 only after the restart.
    let two = start(hub.join(PeerId(2)), vec![network.local_addr()], 1).await;
    for node in [&one, &two] {
        until(node, "both nodes and the report", |members| {
            living(members) == [1, 2] && member(members, 1).report == report(5)
        })
        .await;
    }
    assert!(!network.faults().panics_once);
}

#[tokio::test]
async fn it_runs_in_memory_too_and_heals_after_a_cut() {
    let hub = Hub::new();
    let mut nodes = Vec::new();
    for peer in 1..=3 {
        let network = hub.join(PeerId(peer));
        let seeds = vec![address_of(PeerId(1))];
        nodes.push(start(network, seeds, 1).await);
    }
    for gossip in &nodes {
        until(gossip, "three", |members| living(members) == [1, 2, 3]).await;
    }
    hub.cut(PeerId(1), PeerId(3));
    hub.cut(PeerId(2), PeerId(3));
    until(&nodes[0], "three lost", |members| living(members) == [1, 2]).await;
    until(&nodes[2], "alone", |members| living(members) == [3]).await;
    hub.heal();
    for gossip in &nodes {
        until(gossip, "three again", |members| {
            living(members) == [1, 2, 3]
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn slow_a_large_cluster_skips_rounds_and_still_tells_the_living_from_the_dead() {
    let hub = Hub::new();
    let networks = Vec::from_iter((1..=24).map(|peer| hub.join(PeerId(peer))));
    let mut nodes = Vec::new();
    for network in &networks {
        let seeds = vec![address_of(PeerId(1))];
        nodes.push(start(network.clone(), seeds, 1).await);
    }
    for gossip in &nodes {
        until(gossip, "all", |members| living(members).len() == 24).await;
    }
    let sent = || networks.iter().map(|it| it.sent().messages).sum::<u64>();
    let before = sent();
    for _ in 0..60 {
        tokio::time::sleep(INTERVAL).await;
        assert!(
            nodes
                .iter()
                .all(|it| living(&it.members().borrow()).len() == 24)
        );
    }
    // A round is three exchanges of three messages, and three of four rounds are skipped.
    assert!(sent() - before <= 24 * 9 * 17, "{}", sent() - before);
    hub.leave(PeerId(24));
    until(&nodes[0], "one lost", |members| living(members).len() == 23).await;
}

#[tokio::test]
async fn a_list_above_its_limit_is_discarded() {
    let cluster = Cluster::new();
    let options = Options {
        cluster_id: CLUSTER.into(),
        interval: INTERVAL,
        // Enough for one node.
        digest_bytes_max: 60,
        ..Options::default()
    };
    let endpoint = cluster.endpoint(1);
    let gossip = Gossip::start(options, endpoint.clone()).await.unwrap();
    let one = Node { endpoint, gossip };
    let two = cluster.node(2, &[&one]).await;
    until(&two.gossip, "node 1", |members| members.len() == 2).await;
    drop(two);
    one.gossip.report(report(5));
    until(&one.gossip, "only its own report", |members| {
        members.len() == 1 && member(members, 1).report == report(5)
    })
    .await;
}
