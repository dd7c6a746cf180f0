//! Tests the leader's circuit breaker: client requests fail immediately while the leader is slow or
//! absent, and internal requests keep waiting.
use std::time::Duration;

use futures_util::future::join_all;
use storage::breaker::BreakerStatus;
use tokio::time::Instant;
use transport::network::{PeerId, TrafficClass};

use crate::interface::{Consistency, Error};
use crate::options::BREAKER_RULES;
use crate::replica::Replica;
use crate::tests::support::cluster::{Cluster, TIMEOUT};
use crate::tests::support::commands;
use crate::tests::support::wait::eventually;

/// Reads as many clients do that open the breaker if all are slow. Returns how many were served.
async fn crowd(clients: &Replica, timeout: Duration) -> usize {
    let reads =
        (0..BREAKER_RULES.calls_min).map(|_| clients.read(Consistency::Linearizable, timeout));
    let responses = join_all(reads).await;
    responses.iter().filter(|response| response.is_ok()).count()
}

/// Reads and writes for clients fail without waiting, but they can read what this node has.
async fn fails_at_once(cluster: &Cluster, clients: &Replica) {
    assert_eq!(clients.breaker().status(), BreakerStatus::Open);
    let began = Instant::now();
    let read = clients.read(Consistency::Linearizable, TIMEOUT).await;
    assert!(matches!(read, Err(Error::Unavailable { .. })));
    let proposal = commands::proposal(commands::send_message(cluster.bob, "too late"));
    let written = clients.write(proposal, TIMEOUT).await;
    assert!(matches!(written, Err(Error::Unavailable { .. })));
    let local = clients.read(Consistency::Local, TIMEOUT).await;
    assert!(local.is_ok());
    assert_eq!(began.elapsed(), Duration::ZERO);
}

async fn recovers(clients: &Replica) {
    eventually("an answer for clients", || async {
        let response = clients.read(Consistency::Linearizable, TIMEOUT).await;
        response.ok().map(drop)
    })
    .await;
    assert_eq!(clients.breaker().status(), BreakerStatus::Closed);
}

#[tokio::test(start_paused = true)]
async fn clients_do_not_wait_for_a_leader_that_is_too_slow() {
    let mut cluster = Cluster::of(3).await;
    cluster.join(4).await;
    let leader = cluster.leader().await;
    let id = 4;
    let node = cluster.node(id);
    let clients = node.replica.for_clients();
    // Heartbeats are urgent, and take no longer than before.
    node.network.delay(
        PeerId(leader),
        TrafficClass::Forward,
        Duration::from_millis(1_050),
    );
    let responded = crowd(&clients, TIMEOUT).await;
    assert_eq!(responded, 20, "slow answers are answers");
    fails_at_once(&cluster, &clients).await;
    // Those of operators and health checks wait.
    node.read(Consistency::Linearizable).await.unwrap();
    let check = clients.for_node();
    let checked = check.read(Consistency::Linearizable, TIMEOUT).await;
    checked.unwrap();
    node.network
        .delay(PeerId(leader), TrafficClass::Forward, Duration::ZERO);
    recovers(&clients).await;
}

#[tokio::test(start_paused = true)]
async fn clients_do_not_wait_for_a_leader_that_is_missing_for_long() {
    let cluster = Cluster::of(3).await;
    let id = cluster.follower().await;
    let clients = cluster.node(id).replica.for_clients();
    cluster.isolate(id);
    // As long as a change of the leader takes, they do.
    assert_eq!(crowd(&clients, Duration::from_secs(2)).await, 0);
    assert_eq!(clients.breaker().status(), BreakerStatus::Closed);
    assert_eq!(crowd(&clients, Duration::from_secs(4)).await, 0);
    fails_at_once(&cluster, &clients).await;
    cluster.hub.heal();
    let healed = Instant::now();
    recovers(&clients).await;
    let took = healed.elapsed();
    assert!(took < Duration::from_secs(2), "it stayed open: {took:?}");
}
