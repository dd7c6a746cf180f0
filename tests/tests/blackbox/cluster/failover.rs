//! `kill -9` under load: no acknowledged write is lost or duplicated, writes resume, and the killed node
//! catches up.
use std::time::{Duration, Instant};

use harness::tier;
use harness::wait::{self, TIMEOUT};
use tests::cluster::Cluster;

use crate::load::Load;

/// Writes must resume within this time after the leader's death. A busy machine may make some failovers
/// slower, so a quarter of them is enough.
pub(crate) const RESUME_MAX: Duration = Duration::from_secs(3);

fn rounds() -> usize {
    if tier::is_long() { 60 } else { 6 }
}

#[tokio::test]
async fn slow_kill_the_leader_then_each_in_turn_under_load() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start_with_defaults(3, "", |_, _| {}).await;
    let mut gaps = [Vec::new(), Vec::new()];
    for round in 0..rounds() {
        let mut load = Load::begin(&cluster, &format!("r{round}")).await;
        acknowledged(&load, 20).await;
        // Every second round kills the leader, the others kill each node in turn.
        let victim = if round % 2 == 0 {
            cluster.leader().await
        } else {
            (round / 2) % 3
        };
        cluster.kill(victim);
        let killed = Instant::now();
        let gap = first_after(&load, killed).await;
        gaps[round % 2].push(gap);
        cluster.run(victim);
        cluster.nodes[victim].ready().await;
        acknowledged(&load, 40).await;
        load.end().await;
        for client in cluster.clients() {
            load.check(&client).await;
        }
        cluster.verify().await;
    }
    println!("time without a write after each death of a leader, and of others: {gaps:?}");
    for mut gaps in gaps {
        gaps.sort_unstable();
        if tier::is_long() {
            assert!(gaps[gaps.len() / 4] < RESUME_MAX, "{gaps:?}");
        }
    }
}

/// Waits until `count` writes were acknowledged.
pub(crate) async fn acknowledged(load: &Load, count: usize) {
    wait::until(&format!("{count} acknowledged writes"), TIMEOUT, || async {
        let ledger = load.ledger.lock();
        (ledger.acknowledged_at.len() >= count).then_some(())
    })
    .await;
}

/// Returns the longest time without an acknowledged write since `killed`. It first waits for five
/// more writes, because writes in flight may be acknowledged right after the kill.
async fn first_after(load: &Load, killed: Instant) -> Duration {
    let count_now = load.ledger.lock().acknowledged_at.len();
    acknowledged(load, count_now + 5).await;
    load.longest_pause(killed, Instant::now())
}
