//! Tests the staleness of reads at each consistency level, and the inter-node requests that they
//! cause.
use std::time::Duration;

use futures_util::future::join_all;
use transport::network::Network;

use crate::interface::{Consistency, Error};
use crate::read::position::{Invalid, Position};
use crate::tests::support::cluster::Cluster;
use crate::tests::support::commands::{EPOCH, POSITION_KEY};

#[tokio::test(start_paused = true)]
async fn reads_at_once_share_a_read_index() {
    let cluster = Cluster::of(3).await;
    let id = cluster.follower().await;
    let node = cluster.node(id);
    let before = node.network.sent().requests;
    let reads = (0..1_000).map(|_| node.read(Consistency::Linearizable));
    for reading in join_all(reads).await {
        reading.unwrap();
    }
    let requested = node.network.sent().requests - before;
    assert!(
        (1..=3).contains(&requested),
        "1000 reads asked {requested} times"
    );
}

#[tokio::test(start_paused = true)]
async fn a_position_that_is_reached_needs_no_other_node() {
    let cluster = Cluster::of(3).await;
    let id = cluster.follower().await;
    let written = cluster.send_message(id, "hello").await.unwrap();
    let node = cluster.node(id);
    let before = node.network.sent();
    for _ in 0..100 {
        let session = Consistency::Session(Some(written.position));
        node.read(session).await.unwrap();
        node.read(Consistency::Local).await.unwrap();
    }
    assert_eq!(node.network.sent(), before);
}

#[tokio::test(start_paused = true)]
async fn a_read_index_covers_what_was_written_elsewhere_before_it() {
    let cluster = Cluster::of(3).await;
    for number in 0..30_u64 {
        let writer = number % 3 + 1;
        let reader = (number + 1) % 3 + 1;
        let text = format!("number {number}");
        cluster.send_message(writer, &text).await.unwrap();
        let output = cluster.messages(reader, Consistency::Linearizable).await;
        assert_eq!(output.last(), Some(&text));
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_does_not_take_one_slow_round_for_a_lost_quorum() {
    let cluster = Cluster::of(3).await;
    let id = cluster.leader().await;
    let replica = &cluster.node(id).replica;
    // Its last contact with another leader must be old.
    tokio::time::sleep(Duration::from_secs(10)).await;
    cluster.isolate(id);
    for (wait_ms, is_lost) in [(300, false), (5_000, true)] {
        let read = replica.read(Consistency::Linearizable, Duration::from_millis(wait_ms));
        assert!(read.await.is_err());
        assert_eq!(replica.lacks_leader(), is_lost, "after {wait_ms} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn a_cut_off_leader_gives_no_read_index() {
    let cluster = Cluster::of(3).await;
    let old = cluster.leader().await;
    cluster.isolate(old);
    let node = cluster.node(old);
    // At once, while it still believes that it leads.
    for consistency in [Consistency::Session(None), Consistency::Linearizable] {
        let rejected = node
            .replica
            .read(consistency, Duration::from_millis(300))
            .await;
        assert!(matches!(rejected, Err(Error::Unavailable { .. })));
    }
    let others = cluster.others(old);
    let new = cluster.leader_among(&others).await;
    cluster.send_message(new, "meanwhile").await.unwrap();
    let late = node
        .replica
        .read(Consistency::Linearizable, Duration::from_secs(2))
        .await;
    assert!(matches!(late, Err(Error::Unavailable { .. })));
    // A local read still shows what the node has applied.
    assert_eq!(cluster.messages(old, Consistency::Local).await, [""; 0]);
    cluster.hub.heal();
    let output = cluster.messages(old, Consistency::Linearizable).await;
    assert_eq!(output, ["meanwhile"]);
}

/// A leader cannot rely on its lease: a follower that restarts has forgotten that it gave one.
#[tokio::test(start_paused = true)]
async fn a_follower_that_restarts_fast_makes_no_stale_read() {
    let mut cluster = Cluster::of(3).await;
    let old = cluster.leader().await;
    let [forgetful, far] = cluster.others(old).into_iter().collect::<Vec<_>>()[..] else {
        unreachable!();
    };
    // The far node is alone for so long that it no longer respects the leader's lease.
    cluster.isolate(far);
    tokio::time::sleep(Duration::from_secs(5)).await;
    cluster.isolate(old);
    cluster.restart(forgetful).await;
    cluster.hub.heal();
    cluster.isolate(old);
    let written = cluster.send_message(far, "newer").await.unwrap();
    let stale = cluster
        .node(old)
        .replica
        .read(Consistency::Linearizable, Duration::from_millis(500))
        .await;
    assert!(matches!(stale, Err(Error::Unavailable { .. })));
    cluster.hub.heal();
    let session = Consistency::Session(Some(written.position));
    assert_eq!(cluster.messages(old, session).await, ["newer"]);
}

#[tokio::test(start_paused = true)]
async fn a_position_from_the_future_is_distinguished_from_a_node_that_lags() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let behind = cluster.follower().await;
    let index = cluster.node(leader).replica.status().last_log_index + 1_000;
    let position = Position {
        epoch: EPOCH,
        index,
    };
    let future = Consistency::Session(Some(position));
    for id in [leader, behind] {
        let rejected = cluster.node(id).read(future).await;
        assert!(matches!(rejected, Err(Error::FuturePosition)));
    }
    cluster.isolate(behind);
    let written = cluster.send_message(leader, "unheard").await.unwrap();
    let session = Consistency::Session(Some(written.position));
    let lagging = cluster
        .node(behind)
        .replica
        .read(session, Duration::from_secs(2))
        .await;
    assert!(matches!(lagging, Err(Error::Unavailable { .. })));
    cluster.hub.heal();
    assert_eq!(cluster.messages(behind, session).await, ["unheard"]);
}

#[tokio::test(start_paused = true)]
async fn positions_travel_sealed() {
    let cluster = Cluster::of(1).await;
    let replica = &cluster.node(1).replica;
    let position = Position {
        epoch: EPOCH,
        index: 12_345,
    };
    let text = replica.encode_position(position).unwrap();
    assert_eq!(replica.decode_position(&text), Ok(position));
    let forged = text.replace(&text[6..8], "zz");
    for not_one in ["", "v1.", "v2.AAAA", forged.as_str(), "v1.%%%"] {
        assert_eq!(replica.decode_position(not_one), Err(Invalid::Forged));
    }
    let other_key = position.encode(&[8; 32]);
    assert_eq!(replica.decode_position(&other_key), Err(Invalid::Forged));
    let earlier = Position {
        epoch: EPOCH - 1,
        index: 1,
    };
    let earlier = earlier.encode(&POSITION_KEY);
    assert_eq!(replica.decode_position(&earlier), Err(Invalid::OldEpoch));
}
