//! Feature levels: one cluster with old and new builds, upgraded node by node.
use std::time::Duration;

use model::engine::level::{self, LATEST, PREVIOUS};
use model::id::{NodeId, UserId, VideoId};
use model::privacy::purge::{Part, Purge, PurgeId};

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

/// Options of the release before that.
fn older(node: NodeId) -> Options {
    Options {
        level: PREVIOUS - 1,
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
        let expected = if waits_for.is_empty() {
            LATEST
        } else {
            PREVIOUS
        };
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
    let id = PurgeId {
        part: Part::Kept,
        owner: UserId(0),
        video: VideoId(0),
    };
    let newer = Purge { id, limit: 1 };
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

#[tokio::test(start_paused = true)]
async fn a_node_stays_apart_from_older_releases_until_all_are_replaced() {
    let mut cluster = Cluster::with(3, older).await;
    cluster.make = Options::new;
    cluster.settled().await;
    let before = cluster.node(1).replica.status();
    cluster.restart(3).await;
    cluster.send_message(1, "without node 3").await.unwrap();
    tokio::time::sleep(Duration::from_secs(10)).await;
    let replica = &cluster.node(3).replica;
    assert_eq!(replica.survey().old_builds(), [1, 2].map(NodeId).into());
    assert_eq!(replica.status().last_log_index, before.last_log_index);

    // A majority runs the new build, and could elect a leader.
    cluster.restart(2).await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    for id in [2, 3] {
        let replica = &cluster.node(id).replica;
        assert_eq!(replica.level().unwrap(), PREVIOUS - 1);
        assert_eq!(replica.status().term, before.term);
    }

    cluster.restart(1).await;
    eventually("the level", || async {
        (level(&cluster, 3).await == LATEST).then_some(())
    })
    .await;
    assert_eq!(cluster.settled().await, ["without node 3"]);
}

#[tokio::test(start_paused = true)]
async fn old_data_is_raised_before_any_write_without_a_silent_member_and_after_months() {
    let mut cluster = Cluster::with(3, older).await;
    let silent = cluster.kill(3).await;
    cluster.send_message(1, "old").await.unwrap();
    cluster.make = Options::new;
    for id in [1, 2] {
        cluster.node(id).clock.set_ahead(90 * 24 * 3_600_000);
        cluster.restart(id).await;
    }
    cluster.send_message(2, "new").await.unwrap();
    // The silent member may run the previous release.
    assert_eq!(cluster.node(2).replica.level().unwrap(), PREVIOUS);

    let log = silent.log.kill();
    let state = silent.state.crash();
    cluster.start_again(silent, log, state).await;
    eventually("the level", || async {
        (level(&cluster, 3).await == LATEST).then_some(())
    })
    .await;
    assert_eq!(cluster.settled().await, ["old", "new"]);
}
