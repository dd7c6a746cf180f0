//! Tests that a leader with a full disk steps down.
use std::time::Duration;

use crate::interface::{Consistency, Error};
use crate::tests::support::cluster::Cluster;
use crate::tests::support::commands;
use crate::tests::support::wait::{eventually, until};

#[tokio::test(start_paused = true)]
async fn a_leader_with_a_full_disk_hands_over() {
    let cluster = Cluster::of(3).await;
    let full = cluster.leader().await;
    cluster.node(full).set_low(true);
    let replica = &cluster.node(full).replica;
    until("low", replica, |it| it.is_disk_low).await;
    eventually("another leader", || async {
        (cluster.leader().await != full).then_some(())
    })
    .await;
    // The other nodes continue.
    let others = cluster.others(full);
    let new = cluster.leader_among(&others).await;
    cluster.send_message(new, "goes on").await.unwrap();
    // It does not lead again while its disk is full.
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert_ne!(cluster.leader().await, full);
    cluster.node(full).set_low(false);
    assert_eq!(
        cluster.messages(full, Consistency::Linearizable).await,
        ["goes on"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_sole_voter_spends_its_disk_reserve_on_essential_writes() {
    let cluster = Cluster::of(1).await;
    let node = cluster.node(cluster.leader().await);
    node.set_low(true);
    until("low", &node.replica, |it| it.is_disk_low).await;
    let timeout = Duration::from_secs(2);
    let message = node
        .replica
        .write(
            commands::proposal(commands::send_message(cluster.bob, "no")),
            timeout,
        )
        .await;
    assert!(matches!(message, Err(Error::Unavailable { .. })));
    let sweep = model::engine::sweep::Sweep { limit: 1 };
    node.replica.propose(sweep.into(), timeout).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn with_full_disks_everywhere_writes_are_rejected_until_there_is_space() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    cluster.send_message(leader, "before").await.unwrap();
    for node in cluster.nodes.values() {
        node.set_low(true);
    }
    for node in cluster.nodes.values() {
        until("low", &node.replica, |it| it.is_disk_low).await;
    }
    let follower = cluster.follower().await;
    for id in [leader, follower] {
        let node = cluster.node(id);
        let write = commands::proposal(commands::send_message(cluster.bob, "no"));
        let rejected = node.replica.write(write, Duration::from_secs(2)).await;
        let Err(Error::Unavailable { reason, .. }) = rejected else {
            panic!("{rejected:?}");
        };
        assert!(reason.contains("nearly full"), "{reason}");
        // Reads continue.
        assert_eq!(
            cluster.messages(id, Consistency::Linearizable).await,
            ["before"]
        );
    }
    for node in cluster.nodes.values() {
        node.set_low(false);
    }
    for node in cluster.nodes.values() {
        until("with room", &node.replica, |it| !it.is_disk_low).await;
    }
    eventually("a write", || async {
        cluster.send_message(follower, "after").await.ok()
    })
    .await;
    assert_eq!(cluster.settled().await, ["before", "after"]);
}

#[tokio::test(start_paused = true)]
async fn full_followers_take_the_leaders_writes_with_them() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    for id in cluster.others(leader) {
        cluster.node(id).set_low(true);
        until("low", &cluster.node(id).replica, |it| it.is_disk_low).await;
    }
    // Once the leader has asked the followers, it rejects writes that it could not commit.
    eventually("refused", || async {
        let node = cluster.node(leader);
        let write = commands::proposal(commands::send_message(cluster.bob, "no"));
        let rejected = node.replica.write(write, Duration::from_millis(500)).await;
        matches!(rejected, Err(Error::Unavailable { .. })).then_some(())
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn voters_that_restart_with_full_disks_serve_reads() {
    for count in [1, 3] {
        let mut cluster = Cluster::of(count).await;
        cluster
            .send_message(cluster.leader().await, "before")
            .await
            .unwrap();
        cluster.settled().await;
        for node in cluster.nodes.values() {
            node.set_low(true);
            until("low", &node.replica, |it| it.is_disk_low).await;
        }
        for id in 1..=count {
            cluster.restart(id).await;
        }
        let leader = cluster.leader().await;
        let output = cluster.messages(leader, Consistency::Linearizable).await;
        assert_eq!(output, ["before"]);
    }
}
