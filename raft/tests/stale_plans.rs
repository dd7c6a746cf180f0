//! Tests that a change of the membership is rejected if it was planned from another membership.
use std::collections::BTreeSet;
use std::net::SocketAddr;

use futures_util::future::join_all;
use model::engine::level;
use model::id::NodeId;

use crate::interface::Consistency;
use crate::message::service;
use crate::options::Options;
use crate::tests::support::cluster::Cluster;

fn ids(ids: [u64; 3]) -> BTreeSet<NodeId> {
    ids.map(NodeId).into()
}

fn address(port: u16) -> SocketAddr {
    ([10, 0, 0, 1], port).into()
}

/// Starts three voters, and the learners 4 and 5. Those of the previous release must get no precondition.
async fn cluster(is_upgraded: bool) -> Cluster {
    let mut cluster = if is_upgraded {
        Cluster::raised(3).await
    } else {
        Cluster::with(3, |node| Options {
            level: level::V0_14 - 1,
            ..Options::new(node)
        })
        .await
    };
    cluster.join(4).await;
    cluster.join(5).await;
    for node in cluster.nodes.values() {
        node.read(Consistency::Linearizable).await.unwrap();
        node.network.faults().response_loss = (!is_upgraded).then_some((service::ADMIN_IF, 100));
    }
    cluster
}

#[tokio::test(start_paused = true)]
async fn a_deposed_leader_does_not_undo_the_change_of_its_successor() {
    for is_upgraded in [true, false] {
        let cluster = cluster(is_upgraded).await;
        let planned_from = cluster.membership().await;
        cluster.isolate(1);
        let new = cluster.leader_among(&cluster.others(1)).await;
        let deposed = &cluster.node(1).replica;
        let stale = join_all([
            deposed.set_voters(ids([1, 2, 4]), planned_from),
            deposed.remove(NodeId(5), planned_from),
            deposed.set_address(NodeId(4), address(1), planned_from),
            deposed.settle(NodeId(4), address(2)),
        ]);
        let newer = async {
            let leader = &cluster.node(new).replica;
            leader
                .set_voters(ids([2, 3, 5]), planned_from)
                .await
                .unwrap();
            leader.settle(NodeId(4), address(3)).await.unwrap();
            cluster.hub.heal();
            leader.status().membership
        };
        let (stale, newest) = tokio::join!(stale, newer);
        assert_eq!(cluster.membership().await, newest, "{stale:?}");
        for result in stale {
            let error = result.unwrap_err();
            assert!(error.is_stale_plan(), "{error}");
        }
        // Planned again, it succeeds.
        deposed.set_voters(ids([2, 3, 4]), newest).await.unwrap();
        assert_eq!(cluster.node(1).network.faults().lost_responses, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stale_plan_does_not_remove_a_learner_that_has_come_back() {
    let cluster = cluster(true).await;
    let planned_from = cluster.membership().await;
    let replica = &cluster.node(1).replica;
    replica.settle(NodeId(5), address(1)).await.unwrap();
    let error = replica.remove(NodeId(5), planned_from).await.unwrap_err();
    assert!(error.is_stale_plan(), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_change_that_loses_its_quorum_half_way_is_no_stale_plan() {
    let cluster = cluster(true).await;
    let planned_from = cluster.membership().await;
    cluster.isolate(4);
    cluster.isolate(5);
    let replica = &cluster.node(1).replica;
    let error = replica
        .set_voters(ids([1, 4, 5]), planned_from)
        .await
        .unwrap_err();
    assert_ne!(replica.status().membership, planned_from);
    assert!(!error.is_stale_plan(), "{error}");
}

/// The first attempt has changed the membership, which must not make the second one stale.
#[tokio::test(start_paused = true)]
async fn a_repeated_change_succeeds() {
    for is_upgraded in [true, false] {
        let cluster = cluster(is_upgraded).await;
        let planned_from = cluster.membership().await;
        for _ in 0..2 {
            let replica = &cluster.node(2).replica;
            replica
                .set_voters(ids([1, 2, 4]), planned_from)
                .await
                .unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_that_join_together_do_not_obstruct_each_other() {
    let cluster = Cluster::raised(3).await;
    let replica = &cluster.node(2).replica;
    let joins = (4..9).map(|id| replica.settle(NodeId(id.into()), address(id)));
    for joined in join_all(joins).await {
        joined.unwrap();
    }
    assert_eq!(cluster.node(1).replica.status().learners.len(), 5);
}
