//! Feature levels: one cluster with old and new builds, upgraded node by node.
use std::time::Duration;

use model::engine::level::{self, LATEST, PREVIOUS};
use model::federation::member::SetSearchable;
use model::id::NodeId;

use crate::interface::{Consistency, Error};
use crate::options::Options;
use crate::tests::support::cluster::Cluster;
use crate::tests::support::commands;
use crate::tests::support::wait::eventually;

/// Options of the previous release.
fn old(node: NodeId) -> Options {
    Options {
        level: PREVIOUS,
        ..Options::new(node)
    }
}

async fn level(cluster: &Cluster, node: u64) -> u32 {
    let reading = cluster.node(node).read(Consistency::Linearizable).await;
    level::of(&reading.unwrap().view).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_level_begins_when_the_last_member_was_upgraded() {
    let mut cluster = Cluster::with(3, old).await;
    cluster.make = Options::new;
    for (upgraded, waits_for) in [(1, vec![2, 3]), (2, vec![3]), (3, vec![])] {
        cluster.restart(upgraded).await;
        let leader = cluster.leader().await;
        cluster.send_message(leader, "meanwhile").await.unwrap();
        let replica = &cluster.node(upgraded).replica;
        eventually("who is waited for", || async {
            let waits = replica.survey().waits_for();
            let waits: Vec<u64> = waits.into_iter().map(|node| node.0).collect();
            (waits == waits_for && !replica.survey().members.is_empty()).then_some(())
        })
        .await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        let expected = if waits_for.is_empty() { LATEST } else { PREVIOUS };
        assert_eq!(level(&cluster, upgraded).await, expected);
    }
    assert_eq!(cluster.settled().await, ["meanwhile"; 3]);
}

#[tokio::test(start_paused = true)]
async fn slow_a_level_waits_for_a_silent_member_and_for_a_learner() {
    let mut cluster = Cluster::with(3, old).await;
    cluster.join(4).await;
    cluster.make = Options::new;
    for id in [1, 2, 3] {
        cluster.restart(id).await;
        cluster.leader().await;
    }
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(
        level(&cluster, 1).await,
        PREVIOUS,
        "the learner's build is old"
    );
    cluster.restart(4).await;
    cluster.isolate(4);
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(level(&cluster, 1).await, PREVIOUS, "the learner is silent");
    let waits_for = cluster.node(1).replica.survey().waits_for();
    assert_eq!(waits_for, [NodeId(4)].into());
    cluster.hub.heal();
    eventually("the level", || async {
        (level(&cluster, 4).await == LATEST).then_some(())
    })
    .await;
}

/// Members that do not know a command would stop at it.
#[tokio::test(start_paused = true)]
async fn a_command_of_a_later_level_does_not_get_into_the_log() {
    let cluster = Cluster::with(3, old).await;
    let leader = cluster.leader().await;
    let newer = SetSearchable { is_on: true };
    for id in [leader, cluster.follower().await] {
        let replica = &cluster.node(id).replica;
        let rejected = replica.write(
            commands::proposal(newer.clone().into()),
            Duration::from_secs(2),
        );
        let Err(Error::Unavailable { reason, .. }) = rejected.await else {
            panic!("it was taken");
        };
        assert!(reason.contains("feature level"), "{reason}");
    }
}
