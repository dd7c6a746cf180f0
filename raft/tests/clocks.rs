//! Clock skew: no write is rejected, and log time stays close to real time.
use std::time::Duration;

use model::engine::command::Reply;
use model::time::log_time;

use crate::interface::Consistency;
use crate::tests::support::cluster::Cluster;
use crate::tests::support::wait::eventually;

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;

/// Returns how far log time at `node` is ahead of the right time.
async fn log_ahead_ms(cluster: &Cluster, node: u64) -> i64 {
    let reading = cluster.node(node).read(Consistency::Linearizable).await;
    let log_time = log_time(&reading.unwrap().view).unwrap();
    let right = cluster.node(1).clock.right();
    i64::try_from(log_time.0).unwrap() - i64::try_from(right.0).unwrap()
}

async fn write_everywhere(cluster: &Cluster, text: &str) {
    for id in cluster.nodes.keys() {
        let written = cluster
            .send_message(*id, &format!("{text} {id}"))
            .await
            .unwrap();
        assert!(matches!(written.reply, Reply::Sent { .. }), "{written:?}");
    }
}

/// Reports R3 and R5: every node takes writes while one clock is wrong, and after it is right again.
#[tokio::test(start_paused = true)]
async fn slow_a_wrong_clock_rejects_no_write() {
    let cluster = Cluster::raised(3).await;
    let leader = cluster.leader().await;
    for wrong in [leader, cluster.follower().await] {
        for ahead_ms in [8 * HOUR_MS, 90 * MINUTE_MS, -8 * HOUR_MS, 400 * DAY_MS, 0] {
            cluster.node(wrong).clock.set_ahead(ahead_ms);
            write_everywhere(&cluster, "at once").await;
            tokio::time::sleep(Duration::from_secs(10)).await;
            write_everywhere(&cluster, "later").await;
            let log_ahead_ms = log_ahead_ms(&cluster, leader).await;
            assert!(log_ahead_ms.abs() < 5_000, "{ahead_ms}: {log_ahead_ms}");
        }
    }
    assert_eq!(cluster.leader().await, leader, "no reason to hand over");
}

/// A wrong clock on one node, which has only its own clock.
#[tokio::test(start_paused = true)]
async fn a_lone_leader_follows_its_clock_by_half_an_hour() {
    let cluster = Cluster::raised(1).await;
    cluster.node(1).clock.set_ahead(8 * HOUR_MS);
    tokio::time::sleep(Duration::from_secs(10)).await;
    write_everywhere(&cluster, "ahead").await;
    let ahead_ms = log_ahead_ms(&cluster, 1).await;
    assert!((ahead_ms - 30 * MINUTE_MS).abs() < 5_000, "{ahead_ms}");
    cluster.node(1).clock.set_ahead(0);
    write_everywhere(&cluster, "right again").await;
}

/// The cluster was off over the weekend: the clocks have gone on, log time has not.
#[tokio::test(start_paused = true)]
async fn a_cluster_that_was_off_advances_its_clock_and_accepts_writes_at_once() {
    for count in [1, 3] {
        let mut cluster = Cluster::raised(count).await;
        write_everywhere(&cluster, "friday").await;
        let ids: Vec<u64> = cluster.nodes.keys().copied().collect();
        for days in [3, 33] {
            for id in &ids {
                cluster.node(*id).clock.set_ahead(days * DAY_MS);
            }
            let mut killed = Vec::new();
            for id in &ids {
                killed.push(cluster.kill(*id).await);
            }
            for node in killed {
                let log = node.log.kill();
                let state = node.state.crash();
                cluster.start_again(node, log, state).await;
            }
            let began = tokio::time::Instant::now();
            write_everywhere(&cluster, "back").await;
            assert!(began.elapsed() < Duration::from_secs(10));
            // A jump of more than a week needs an operator's consent.
            let leapt_ms = log_ahead_ms(&cluster, 1).await;
            let more_ms = leapt_ms - 3 * DAY_MS;
            assert!(more_ms.abs() < 31 * MINUTE_MS, "{days}: {leapt_ms}");
        }
        cluster.node(1).replica.accept_clocks().await.unwrap();
        write_everywhere(&cluster, "accepted").await;
        let leapt_ms = log_ahead_ms(&cluster, 1).await;
        assert!((leapt_ms - 33 * DAY_MS).abs() < 5_000, "{leapt_ms}");
    }
}

/// Nodes measure how far their clocks are apart. The round trip must not distort that.
#[tokio::test(start_paused = true)]
async fn a_wrong_clock_is_detected_by_all() {
    let cluster = Cluster::raised(3).await;
    cluster.node(3).clock.set_ahead(-90_000);
    for id in 1..=3 {
        let replica = &cluster.node(id).replica;
        eventually("seen", || async {
            let survey = replica.survey();
            let off = |node: u64| Some(survey.members.get(&model::id::NodeId(node))?.off_ms);
            let seen = [off(1)?, off(2)?, off(3)? + 90_000];
            seen.iter().all(|off| off.abs() < 50).then_some(())
        })
        .await;
    }
}
