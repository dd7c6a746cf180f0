//! Tests that reads stay local with many sessions, and that full tables of sessions cost as few requests as possible.
use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use model::account::token::TokenHash;
use model::engine::level;
use model::id::NodeId;
use tokio::time::sleep;
use transport::network::Network;

use crate::interface::Consistency;
use crate::options::Options;
use crate::tests::support::cluster::{Cluster, Node};
use crate::tests::support::commands::TOKEN;

const CONCURRENT_READS: usize = 1_000;
/// The room of a node with little memory.
const ROOM: u64 = 256;

/// Returns the token with this number. Like real hashes, consecutive ones are far apart.
fn token(number: u64) -> TokenHash {
    let mut hash = [0; 32];
    hash[..8].copy_from_slice(
        &(number + 1)
            .wrapping_mul(0x9e37_79b9_7f4a_7c15)
            .to_be_bytes(),
    );
    TokenHash(hash)
}

/// Reads once in each of the `sessions`.
async fn read(node: &Node, sessions: Range<u64>) {
    for chunk in Vec::from_iter(sessions).chunks(CONCURRENT_READS) {
        let reads = chunk
            .iter()
            .map(|it| node.read(Consistency::Token(token(*it))));
        for reading in join_all(reads).await {
            reading.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn slow_with_103_000_sessions_reads_cause_no_request() {
    let cluster = Cluster::of(3).await;
    let node = cluster.node(2);
    read(node, 0..103_000).await;
    // Lets the requests in progress end, such as a renewal.
    sleep(Duration::from_millis(10)).await;
    let before = node.network.sent();
    for number in (0..103_000).step_by(50) {
        node.read(Consistency::Token(token(number))).await.unwrap();
    }
    assert_eq!(node.network.sent(), before);
}

/// Gives only the node `SMALL` little memory. Node 1 leads, and clients read at node 2.
fn with_small<const SMALL: u64>(node: NodeId) -> Options {
    let mut options = Options::new(node);
    if node.0 == SMALL {
        options.limits.sessions_max = ROOM.try_into().unwrap();
    }
    options
}

type MakeOptions = fn(NodeId) -> Options;

const SMALL_NODES: [(u64, MakeOptions); 2] = [(1, with_small::<1>), (2, with_small::<2>)];

/// Reads in those of `sessions` that need no request. Returns their number.
fn local_reads(node: &Node, sessions: Range<u64>) -> u64 {
    let is_local = |it: &u64| node.replica.read_at_once(token(*it)).unwrap().is_some();
    sessions.filter(is_local).count() as u64
}

#[tokio::test(start_paused = true)]
async fn idle_sessions_give_way_to_active_ones() {
    for (small, make) in SMALL_NODES {
        let cluster = Cluster::with(3, make).await;
        let node = cluster.node(2);
        let active = 0..ROOM / 4;
        read(node, active.clone()).await;
        // Three tables of sessions that each read once.
        for round in 1..=24 {
            sleep(Duration::from_secs(3)).await;
            let passing = round * ROOM..round * ROOM + ROOM / 8;
            read(node, passing.clone()).await;
            assert_eq!(
                local_reads(node, active.clone()),
                ROOM / 4,
                "node {small}, round {round}"
            );
            assert!(
                local_reads(node, passing) >= ROOM / 16,
                "node {small}, round {round}"
            );
        }
        assert!(!cluster.node(small).replica.lacks_room_for_sessions());
    }
}

#[tokio::test(start_paused = true)]
async fn with_too_many_active_sessions_those_that_fit_stay_local() {
    for (small, make) in SMALL_NODES {
        let cluster = Cluster::with(3, make).await;
        let node = cluster.node(2);
        for _ in 0..6 {
            read(node, 0..2 * ROOM).await;
            assert_eq!(local_reads(node, 0..2 * ROOM), ROOM, "node {small}");
            sleep(Duration::from_secs(3)).await;
        }
        for (id, node) in &cluster.nodes {
            assert_eq!(node.replica.lacks_room_for_sessions(), *id == small);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_evicted_session_reads_its_writes() {
    let mixed = |node| Options {
        level: level::V0_14 - 1,
        ..with_small::<1>(node)
    };
    for make in [with_small::<1>, with_small::<2>, mixed] {
        let cluster = Cluster::with(3, make).await;
        let node = cluster.node(2);
        node.read(Consistency::Token(TOKEN)).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        read(node, 0..ROOM).await;
        sleep(Duration::from_secs(12)).await;
        read(node, ROOM..2 * ROOM).await;
        assert!(node.replica.read_at_once(TOKEN).unwrap().is_none());
        cluster.send_message(3, "elsewhere").await.unwrap();
        assert_eq!(
            cluster.messages(2, Consistency::Token(TOKEN)).await,
            ["elsewhere"]
        );
    }
}
