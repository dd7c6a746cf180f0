//! Members that join and leave, and changes of the leader.
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use model::id::NodeId;
use transport::memory::Link;
use transport::network::{Network, PeerId};

use crate::interface::{Consistency, Error, Role};
use crate::tests::support::cluster::Cluster;
use crate::tests::support::wait::{eventually, until};

#[tokio::test(start_paused = true)]
async fn a_learner_catches_up_reads_and_becomes_a_voter() {
    let mut cluster = Cluster::of(3).await;
    for number in 0..50 {
        let text = format!("number {number}");
        cluster.send_message(1, &text).await.unwrap();
    }
    cluster.join(4).await;
    let output = cluster.messages(4, Consistency::Linearizable).await;
    assert_eq!(output.len(), 50);
    cluster.send_message(4, "from a learner").await.unwrap();
    let leader = cluster.leader().await;
    let caught_up =
        |it: &crate::interface::Status| it.replicated.get(&NodeId(4)) == Some(&it.last_log_index);
    until("caught up", &cluster.node(leader).replica, caught_up).await;
    // Asked of a node that does not lead.
    let voters: BTreeSet<NodeId> = [2, 3, 4].map(NodeId).into();
    let requested = &cluster.node(4).replica;
    requested
        .set_voters(voters.clone(), cluster.membership().await)
        .await
        .unwrap();
    for id in [2, 3, 4] {
        let replica = &cluster.node(id).replica;
        until("the new voters", replica, |it| {
            it.voters == voters.iter().copied().collect::<Vec<_>>()
        })
        .await;
    }
    cluster.send_message(4, "from a voter").await.unwrap();
    until("a learner", &cluster.node(1).replica, |it| {
        it.role == Role::Learner
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_is_outside() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let gone = cluster.follower().await;
    let replica = &cluster.node(leader).replica;
    let planned_from = cluster.membership().await;
    replica.remove(NodeId(gone), planned_from).await.unwrap();
    // A second call changes nothing.
    replica.remove(NodeId(gone), planned_from).await.unwrap();
    let status = replica.status();
    assert_eq!(status.voters.len(), 2);
    assert!(!status.addresses.contains_key(&NodeId(gone)));
    assert!(!status.learners.contains(&NodeId(gone)));
    cluster.send_message(leader, "without it").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_leader_may_be_removed() {
    let cluster = Cluster::of(3).await;
    let old = cluster.leader().await;
    let others = cluster.others(old);
    let requested = &cluster.node(*others.first().unwrap()).replica;
    requested
        .remove(NodeId(old), cluster.membership().await)
        .await
        .unwrap();
    let new = cluster.leader_among(&others).await;
    cluster.send_message(new, "without it").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_changed_address_is_reported_to_every_network() {
    let cluster = Cluster::of(3).await;
    let moved = cluster.follower().await;
    let address: SocketAddr = "[fd00::77]:7".parse().unwrap();
    let requested = &cluster.node(moved).replica;
    requested
        .set_address(NodeId(moved), address, cluster.membership().await)
        .await
        .unwrap();
    for other in cluster.others(moved) {
        let node = cluster.node(other);
        eventually("the new address", || async {
            (node.network.address(PeerId(moved)) == Some(address)).then_some(())
        })
        .await;
    }
    let unknown = requested
        .set_address(NodeId(9), address, cluster.membership().await)
        .await;
    assert!(matches!(unknown, Err(Error::Unavailable { .. })));
}

#[tokio::test(start_paused = true)]
async fn leadership_is_handed_over_from_any_node_and_fast() {
    let cluster = Cluster::of(3).await;
    let old = cluster.leader().await;
    let began = tokio::time::Instant::now();
    cluster
        .node(old)
        .replica
        .transfer_leader(None)
        .await
        .unwrap();
    let new = cluster.leader().await;
    assert_ne!(new, old);
    cluster.send_message(old, "after").await.unwrap();
    let took = began.elapsed();
    assert!(took < Duration::from_millis(400), "it took {took:?}");
    let to = *cluster.others(new).iter().find(|id| **id != old).unwrap();
    let requested = &cluster.node(old).replica;
    requested.transfer_leader(Some(NodeId(to))).await.unwrap();
    assert_eq!(cluster.leader().await, to);
    let learner = requested.transfer_leader(Some(NodeId(9))).await;
    assert!(matches!(learner, Err(Error::Unavailable { .. })));
}

#[tokio::test(start_paused = true)]
async fn a_handover_to_a_dead_node_does_not_stop_writes_for_long() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let dead = *cluster.others(leader).first().unwrap();
    cluster.isolate(dead);
    let replica = &cluster.node(leader).replica;
    // Another node may win the election that follows, which is a hand-over too.
    let _ = replica.transfer_leader(Some(NodeId(dead))).await;
    cluster.send_message(leader, "goes on").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn leadership_goes_to_a_node_that_is_there_and_has_space() {
    let cluster = Cluster::of(5).await;
    let old = cluster.leader().await;
    let [dead, full, ..] = cluster.others(old).into_iter().collect::<Vec<_>>()[..] else {
        unreachable!();
    };
    cluster.isolate(dead);
    cluster.node(full).set_low(true);
    let replica = &cluster.node(old).replica;
    replica.transfer_leader(None).await.unwrap();
    let there = cluster.others(dead);
    let new = cluster.leader_among(&there).await;
    assert!(![old, dead, full].contains(&new), "node {new} leads");
}

/// Found by the simulator: two majorities stayed in force, and the next loss of a node was one too
/// many.
#[tokio::test(start_paused = true)]
async fn a_change_of_voters_that_its_leader_did_not_live_to_end_is_ended() {
    let mut cluster = Cluster::of(3).await;
    cluster.join(4).await;
    let old = cluster.leader().await;
    let rest = cluster.others(old);
    leave_half_way(&mut cluster, old, &rest).await;
    let new = cluster.leader_among(&rest).await;
    for id in &rest {
        let replica = &cluster.node(*id).replica;
        until("the new voters", replica, |it| {
            it.voters == rest.iter().copied().map(NodeId).collect::<Vec<_>>()
        })
        .await;
    }
    cluster.send_message(new, "one majority").await.unwrap();
}

/// Found by the simulator: a change that was requested while another was half way removed the nodes
/// that should stay as learners, the leader among them.
#[tokio::test(start_paused = true)]
async fn a_change_waits_for_the_end_of_another() {
    let mut cluster = Cluster::of(3).await;
    cluster.join(4).await;
    cluster.join(5).await;
    let old = cluster.leader().await;
    let stays = cluster.follower().await;
    let mut voters = cluster.others(old);
    voters.remove(&stays);
    leave_half_way(&mut cluster, old, &voters).await;
    let leaves = *voters.first().unwrap();
    let requested = &cluster.node(5).replica;
    // What is planned half way is stale once the first change has ended.
    let early = requested
        .remove(NodeId(leaves), cluster.membership().await)
        .await;
    assert!(early.is_err());
    requested
        .remove(NodeId(leaves), cluster.membership().await)
        .await
        .unwrap();
    until("the members", requested, |it| {
        it.voters == [NodeId(4), NodeId(5)] && it.learners.contains(&NodeId(stays))
    })
    .await;
    assert!(!requested.status().addresses.contains_key(&NodeId(leaves)));
}

#[tokio::test(start_paused = true)]
async fn the_removal_of_a_voter_goes_on_after_its_first_half() {
    let mut cluster = Cluster::of(3).await;
    cluster.join(4).await;
    let old = cluster.leader().await;
    let rest = cluster.others(old);
    let requested = cluster.node(4).replica.clone();
    // It is planned here, and reaches a leader once the node is a learner.
    let removal = requested.remove(NodeId(old), cluster.membership().await);
    leave_half_way(&mut cluster, old, &rest).await;
    until("a learner", &requested, |it| it.learners == [NodeId(old)]).await;
    removal.await.unwrap();
    until("the removal", &requested, |it| {
        !it.addresses.contains_key(&NodeId(old))
    })
    .await;
}

/// Kills the leader when its change to `voters` has reached others but is not finished.
async fn leave_half_way(cluster: &mut Cluster, leader: u64, voters: &BTreeSet<u64>) {
    let slow = Link {
        delay: Duration::from_millis(30),
        ..Link::default()
    };
    let others = cluster.others(leader);
    for other in &others {
        cluster.hub.set_link(PeerId(leader), PeerId(*other), slow);
        cluster.hub.set_link(PeerId(*other), PeerId(leader), slow);
    }
    let changing = {
        let replica = cluster.node(leader).replica.clone();
        let voters = voters.iter().copied().map(NodeId).collect();
        tokio::spawn(async move {
            replica
                .set_voters(voters, replica.status().membership)
                .await
        })
    };
    // The old and the new voters together: another node has got the first half.
    let all = cluster.nodes.len();
    let witness = *others.first().unwrap();
    let is_half = |it: &crate::interface::Status| it.voters.len() == all;
    until("half way", &cluster.node(witness).replica, is_half).await;
    drop(cluster.kill(leader).await);
    changing.abort();
    cluster.hub.heal();
}

#[tokio::test(start_paused = true)]
async fn a_cluster_is_started_once() {
    let cluster = Cluster::of(3).await;
    let address = "[::1]:1".parse().unwrap();
    for id in [1, 2, 3] {
        cluster.node(id).replica.bootstrap(address).await.unwrap();
    }
    assert_eq!(cluster.node(1).replica.status().voters.len(), 3);
}
