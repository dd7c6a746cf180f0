//! Writes share messages and entries, and no client waits long for that. Time is paused, so only waiting takes any.
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};
use transport::memory::Link;
use transport::network::{Network as _, PeerId};

use crate::interface::Consistency;
use crate::tests::support::cluster::Cluster;
use crate::tests::support::commands;

const MS: Duration = Duration::from_millis(1);

fn delay_link(cluster: &Cluster, from: u64, to: u64, delay: Duration) {
    let link = Link {
        delay,
        ..Link::default()
    };
    cluster.hub.set_link(PeerId(from), PeerId(to), link);
}

/// Starts three voters. Node 1 leads, and its messages take 2 ms.
async fn cluster() -> Cluster {
    let cluster = Cluster::raised(3).await;
    for follower in [2, 3] {
        delay_link(&cluster, 1, follower, 2 * MS);
    }
    sleep(1_000 * MS).await;
    cluster
}

#[tokio::test(start_paused = true)]
async fn a_single_client_costs_one_append_per_follower_and_waits_for_nothing() {
    let cluster = cluster().await;
    let requests = || cluster.node(1).network.sent().requests;
    let before = requests();
    for count in 1..=20 {
        let began = Instant::now();
        cluster.send_message(2, "hello").await.unwrap();
        // The append and the response.
        assert_eq!(began.elapsed(), 4 * MS);
        assert_eq!(cluster.messages(2, Consistency::Local).await.len(), count);
    }
    // With separate commits there would be 80, besides heartbeats.
    let sent = requests() - before;
    assert!(sent <= 50, "{sent}");
}

#[tokio::test(start_paused = true)]
async fn a_read_at_another_voter_ends_the_deferral() {
    let cluster = cluster().await;
    for round in 0..12 {
        let position = cluster.send_message(2, "hello").await.unwrap().position;
        let consistency = match round % 3 {
            0 => Consistency::Linearizable,
            1 => Consistency::Token(commands::TOKEN),
            _ => Consistency::Session(Some(position)),
        };
        let began = Instant::now();
        assert_eq!(cluster.messages(3, consistency).await.len(), round + 1);
        assert!(began.elapsed() <= 6 * MS, "{round}: {:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_voter_gets_the_last_commit_and_a_change_of_membership_does_not_wait() {
    let mut cluster = cluster().await;
    for learner in 4..8 {
        let position = cluster.send_message(1, "hello").await.unwrap().position;
        sleep(55 * MS).await;
        assert!(applied(&cluster, 3).await >= position.index);
        cluster.join(learner).await;
        let change = applied(&cluster, 1).await;
        sleep(5 * MS).await;
        assert!(applied(&cluster, 3).await >= change);
    }
}

async fn applied(cluster: &Cluster, node: u64) -> u64 {
    let reading = cluster.node(node).read(Consistency::Local).await;
    reading.unwrap().position.index
}

#[tokio::test(start_paused = true)]
async fn overlapping_writes_share_entries_and_wait_at_most_four_milliseconds() {
    let cluster = cluster().await;
    let write = async |number: u32| {
        sleep(number * MS).await;
        let began = Instant::now();
        let written = cluster.send_message(1, "hello").await.unwrap();
        assert!(began.elapsed() <= (2 + 4) * MS, "{:?}", began.elapsed());
        written.position.index
    };
    let entries = BTreeSet::from_iter(join_all((0..60).map(write)).await);
    assert!(entries.len() <= 21, "{}", entries.len());

    // After a pause, the last group no longer counts.
    sleep(20 * MS).await;
    let began = Instant::now();
    cluster.send_message(1, "alone").await.unwrap();
    assert_eq!(began.elapsed(), 2 * MS);
}

#[tokio::test(start_paused = true)]
async fn clients_that_wait_for_their_responses_share_entries_without_a_delay() {
    let cluster = cluster().await;
    for clients in [2, 4, 16] {
        let client = async |number: u32| {
            sleep(number % 2 * MS).await;
            for _ in 0..50 {
                cluster.send_message(1, "hello").await.unwrap();
            }
        };
        let began = Instant::now();
        join_all((0..clients).map(client)).await;
        // One client needs 100 ms, and with a delay for each entry they would need 250.
        let elapsed = began.elapsed();
        assert!(elapsed <= 115 * MS, "{clients} clients: {elapsed:?}");
    }
}
