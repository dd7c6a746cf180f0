//! Learners cost the leader few messages, and delay only their own clients.
use std::time::Duration;

use futures_util::future::{join, join_all};
use model::account::token::TokenHash;
use model::id::NodeId;
use tokio::time::{Instant, sleep};
use transport::memory::Link;
use transport::network::{Network as _, PeerId};

use crate::interface::{Consistency, Proposal};
use crate::tests::support::cluster::{Cluster, TIMEOUT};
use crate::tests::support::commands;

const LEARNER: u64 = 4;
/// Less than any pause or timeout. Time is paused, so only waiting takes any.
const PROMPT: Duration = Duration::from_millis(20);

/// Starts three voters, of which node 1 leads, and learners up to the id `last`.
async fn with_learners(last: u64) -> Cluster {
    let mut cluster = Cluster::raised(3).await;
    for id in LEARNER..=last {
        cluster.join(id).await;
    }
    sleep(Duration::from_secs(6)).await;
    cluster
}

fn token(number: u64) -> TokenHash {
    TokenHash([u8::try_from(number).unwrap() + 100; 32])
}

async fn timed(work: impl Future) -> Duration {
    let began = Instant::now();
    work.await;
    began.elapsed()
}

/// Returns the requests per second of the leader and of one learner, with a session and a consistent read per second
/// at every node, and 40 writes per second at the leader.
async fn request_rates(nodes: u64) -> [u64; 2] {
    let cluster = with_learners(nodes).await;
    let sent = || [1, LEARNER].map(|id| cluster.node(id).network.sent().requests);
    let before = sent();
    for step in 0..160 {
        cluster.send_message(1, "hello").await.unwrap();
        if let Some(node) = cluster.nodes.get(&(step % 40)) {
            node.read(Consistency::Token(token(step % 40)))
                .await
                .unwrap();
            node.read(Consistency::Linearizable).await.unwrap();
        }
        sleep(Duration::from_millis(25)).await;
    }
    assert_eq!(cluster.node(2).replica.survey().members.len() as u64, nodes);
    [0, 1].map(|n| (sent()[n] - before[n]) / 4)
}

#[tokio::test(start_paused = true)]
async fn slow_each_learner_adds_a_constant_rate_of_requests() {
    let few = request_rates(5).await;
    let many = request_rates(25).await;
    // A voter gets more than 90.
    assert!(many[0] - few[0] <= 20 * 18, "{few:?}, {many:?}");
    assert!(many[1] <= few[1] + 1, "{few:?}, {many:?}");
}

#[tokio::test(start_paused = true)]
async fn pacing_does_not_delay_the_clients_of_a_learner() {
    let cluster = with_learners(LEARNER).await;
    for round in 0..20 {
        let position = cluster.send_message(1, "first").await.unwrap().position;
        let request = async {
            let consistency = match round % 4 {
                0 => {
                    return cluster
                        .send_message(LEARNER, "second")
                        .await
                        .map(drop)
                        .unwrap();
                }
                1 => Consistency::Linearizable,
                2 => Consistency::Token(commands::TOKEN),
                _ => Consistency::Session(Some(position)),
            };
            cluster.node(LEARNER).read(consistency).await.unwrap();
        };
        let took = timed(request).await;
        assert!(took < PROMPT, "round {round}: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_users_who_leave_a_slow_or_frozen_learner_delay_no_others() {
    for (delay_ms, is_write) in [(80, true), (60_000, true), (80, false), (60_000, false)] {
        let cluster = &with_learners(LEARNER).await;
        for user in 0..10 {
            cluster
                .node(LEARNER)
                .read(Consistency::Token(token(user)))
                .await
                .unwrap();
        }
        let link = Link {
            delay: Duration::from_millis(delay_ms),
            ..Link::default()
        };
        cluster.hub.set_link(PeerId(1), PeerId(LEARNER), link);
        cluster.hub.set_link(PeerId(LEARNER), PeerId(1), link);
        // Each request of a moving user shares its batch with that of another user.
        let request = async |user: u64| {
            sleep(Duration::from_millis(user % 10 * 30)).await;
            let node = cluster.node(2);
            let began = Instant::now();
            if is_write {
                let message = commands::proposal(commands::send_message(cluster.bob, "hello"));
                let proposal = Proposal {
                    actor: Some(token(user)),
                    ..message
                };
                node.replica.write(proposal, TIMEOUT).await.unwrap();
            } else {
                node.read(Consistency::Token(token(user))).await.unwrap();
            }
            let stale = cluster.node(LEARNER).replica.read_at_once(token(user));
            assert!(
                stale.unwrap().is_none(),
                "the learner still serves user {user}"
            );
            began.elapsed()
        };
        let (moved, others) = join(
            join_all((0..10).map(request)),
            join_all((10..20).map(request)),
        )
        .await;
        assert!(moved[0] >= Duration::from_millis(80), "{moved:?}");
        assert!(
            others.iter().all(|it| *it < 2 * PROMPT),
            "{delay_ms}, {is_write}: {others:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_frozen_learner_does_not_delay_a_new_leader() {
    let cluster = with_learners(LEARNER).await;
    cluster.isolate(LEARNER);
    cluster
        .node(1)
        .replica
        .transfer_leader(Some(NodeId(2)))
        .await
        .unwrap();
    let took = timed(async { cluster.send_message(2, "hello").await.unwrap() }).await;
    assert!(took < 5 * PROMPT, "{took:?}");
    sleep(Duration::from_secs(8)).await;
    assert_eq!(
        cluster.node(2).replica.survey().silent,
        [NodeId(LEARNER)].into()
    );
}

#[tokio::test(start_paused = true)]
async fn a_new_learner_gets_a_snapshot_instead_of_a_few_large_entries() {
    let mut cluster = Cluster::raised(1).await;
    for _ in 0..12 {
        cluster.send_message(1, &"x".repeat(100_000)).await.unwrap();
    }
    cluster.join(2).await;
    assert_eq!(cluster.settled().await.len(), 12);
    assert_eq!(cluster.node(1).network.sent().transfers, 1);
}
