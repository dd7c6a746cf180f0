//! Tests elections and the replacement of leaders while disks or links are slow.
use std::time::Duration;

use futures_util::future::join_all;
use model::id::NodeId;
use tokio::time::{Instant, sleep};
use transport::memory::Link;
use transport::network::PeerId;

use crate::interface::{Consistency, Error, Role};
use crate::store::disk_monitor::STALL_AFTER;
use crate::tests::support::cluster::Cluster;
use crate::tests::support::wait::eventually;

/// Makes each sync of node `id` take `ms` milliseconds, until the test ends.
fn slow_disk(cluster: &Cluster, id: u64, ms: u64) {
    let node = cluster.node(id);
    let log = node.log.clone();
    let disk = node.replica.disk().clone();
    log.stall(true);
    tokio::spawn(async move {
        loop {
            sleep(Duration::from_millis(10)).await;
            if disk.age() >= Duration::from_millis(ms) {
                log.sync();
            }
        }
    });
}

fn set_links_from(cluster: &Cluster, id: u64, link: Link) {
    for to in cluster.others(id) {
        cluster.hub.set_link(PeerId(id), PeerId(to), link);
    }
}

fn delay(ms: u64) -> Link {
    Link {
        delay: Duration::from_millis(ms),
        ..Link::default()
    }
}

fn term(cluster: &Cluster, id: u64) -> u64 {
    cluster.node(id).replica.status().term
}

/// Sends five messages a second through node `id`. Returns the longest latency.
async fn load(cluster: &Cluster, id: u64, seconds: u32) -> Duration {
    let writes = (0..seconds * 5).map(|number| async move {
        sleep(Duration::from_millis(200) * number).await;
        let began = Instant::now();
        cluster.send_message(id, "load").await.unwrap();
        began.elapsed()
    });
    join_all(writes).await.into_iter().max().unwrap()
}

#[tokio::test(start_paused = true)]
async fn slow_elections_finish_on_slow_disks_and_links() {
    for (voters, sync_ms, delay_ms, limit_s) in [
        (3, 350, 0, 4),
        (5, 500, 0, 6),
        (3, 3_000, 0, 45),
        (3, 0, 600, 15),
        (5, 1_000, 1_000, 40),
    ] {
        let mut cluster = Cluster::of(voters).await;
        cluster.kill(1).await;
        for id in 2..=voters {
            slow_disk(&cluster, id, sync_ms);
            set_links_from(&cluster, id, delay(delay_ms));
        }
        let began = Instant::now();
        eventually("a write", || async {
            cluster.send_message(2, "slow").await.ok()
        })
        .await;
        let took = began.elapsed();
        let elected = term(&cluster, 2);
        let case = format!("syncs of {sync_ms} ms, delays of {delay_ms} ms");
        assert!(took < Duration::from_secs(limit_s), "{case}: {took:?}");
        sleep(Duration::from_secs(10)).await;
        cluster
            .node(3)
            .read(Consistency::Linearizable)
            .await
            .unwrap();
        assert_eq!(term(&cluster, 2), elected, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_a_slow_leader_is_replaced_unless_all_nodes_are_as_slow() {
    let faults: [fn(&Cluster, u64); 2] = [
        |cluster, id| slow_disk(cluster, id, 1_500),
        |cluster, id| set_links_from(cluster, id, delay(400)),
    ];
    for (number, fault) in faults.into_iter().enumerate() {
        for (slow, elections) in [(&[1][..], 1), (&[3], 0), (&[1, 2, 3], 0)] {
            let cluster = Cluster::of(3).await;
            let before = term(&cluster, 2);
            for id in slow {
                fault(&cluster, *id);
            }
            load(&cluster, 2, 10).await;
            assert_eq!(
                term(&cluster, 2) - before,
                elections,
                "fault {number} at {slow:?}"
            );
            assert_eq!(cluster.leader().await == 1, elections == 0);
        }
    }
}

/// The leader's probes are slow, and the idle links between the followers have the same low bandwidth.
#[tokio::test(start_paused = true)]
async fn a_successor_must_have_the_bandwidth() {
    let cluster = Cluster::of(3).await;
    let before = term(&cluster, 2);
    set_links_from(&cluster, 1, delay(400));
    for id in [2, 3] {
        set_links_from(
            &cluster,
            id,
            Link {
                bytes_per_second: Some(16_000),
                ..Link::default()
            },
        );
    }
    load(&cluster, 2, 10).await;
    assert_eq!(term(&cluster, 2), before);
}

#[tokio::test(start_paused = true)]
async fn a_node_with_a_hung_disk_does_not_lead_and_rejects_writes() {
    let cluster = Cluster::of(3).await;
    let hung = cluster.node(1);
    hung.log.stall(true);
    // Even slow disks are better.
    slow_disk(&cluster, 2, 400);
    slow_disk(&cluster, 3, 400);
    assert!(load(&cluster, 2, 6).await < Duration::from_secs(6));
    assert!(hung.replica.disk().stall() >= Some(STALL_AFTER));
    assert_eq!(hung.replica.status().role, Role::Voter);
    assert_ne!(cluster.leader().await, 1);

    let began = Instant::now();
    let rejected = cluster.send_message(1, "rejected").await;
    assert!(
        matches!(rejected, Err(Error::Unavailable { .. })),
        "{rejected:?}"
    );
    assert_eq!(began.elapsed(), Duration::ZERO);
    let replica = &cluster.node(2).replica;
    eventually("its absence from the survey", || async {
        replica.survey().silent.contains(&NodeId(1)).then_some(())
    })
    .await;

    let elected = term(&cluster, 2);
    hung.log.stall(false);
    cluster.send_message(1, "accepted").await.unwrap();
    assert_eq!(cluster.settled().await.len(), 31);
    assert_eq!(term(&cluster, 1), elected);
}

/// The "quorum loss" of Ng et al., Omni-Paxos (EuroSys 2023): the leader still reaches the only node with a quorum.
#[tokio::test(start_paused = true)]
async fn the_only_node_that_reaches_a_quorum_becomes_the_leader() {
    let cluster = Cluster::of(5).await;
    for one in 1..=4 {
        for other in 1..one {
            cluster.hub.cut(PeerId(one), PeerId(other));
        }
    }
    assert!(load(&cluster, 5, 1).await < Duration::from_secs(5));
    assert_eq!(cluster.leader().await, 5);
}

#[tokio::test(start_paused = true)]
async fn a_transfer_to_a_node_that_has_just_died_ends_in_an_election() {
    let mut cluster = Cluster::of(3).await;
    cluster.kill(3).await;
    let transfer = cluster.node(1).replica.transfer_leader(Some(NodeId(3)));
    let (_, latency) = tokio::join!(transfer, load(&cluster, 2, 2));
    assert!(latency < Duration::from_secs(3), "{latency:?}");
}
