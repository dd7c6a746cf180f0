//! A subscriber sees every change exactly once: in a view or as an event.
use futures_util::FutureExt as _;
use model::engine::event::Event;
use model::engine::key;
use model::engine::read::Read as _;
use model::id::NodeId;

use crate::options::Options;
use crate::subscriber::{Subscriber, Update};
use crate::tests::support::cluster::Cluster;
use crate::tests::support::wait::until;

/// Derived data: the number of messages.
struct Counter {
    subscriber: Subscriber,
    messages: u64,
}

impl Counter {
    fn on(cluster: &Cluster, node: u64) -> Self {
        Self {
            subscriber: cluster.node(node).replica.subscribe(),
            messages: 0,
        }
    }

    /// Processes all pending updates. Returns the number of messages and of rebuilds.
    fn catch_up(&mut self) -> (u64, usize) {
        let mut rebuilds = 0;
        while let Some(update) = self.subscriber.next().now_or_never() {
            match update.unwrap() {
                Update::Rebuild(reading) => {
                    let totals = reading.view.read(&key::Watermarks {}).unwrap();
                    self.messages = totals.unwrap().messages;
                    rebuilds += 1;
                }
                Update::Events(events) => {
                    let is_message = |it: &&Event| matches!(it, Event::MessagePosted { .. });
                    self.messages += events.iter().filter(is_message).count() as u64;
                }
            }
        }
        (self.messages, rebuilds)
    }
}

async fn send(cluster: &Cluster, node: u64, count: usize) {
    for _ in 0..count {
        cluster.send_message(node, "hello").await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_lagging_subscriber_rebuilds_once() {
    let short_queue = |node: NodeId| {
        let mut options = Options::new(node);
        options.limits.events_waiting_max = 4;
        options
    };
    let cluster = Cluster::with(1, short_queue).await;
    let mut counter = Counter::on(&cluster, 1);
    // These are in the first view, and must not be delivered again as events.
    send(&cluster, 1, 2).await;
    assert_eq!(counter.catch_up(), (2, 1));
    send(&cluster, 1, 3).await;
    assert_eq!(counter.catch_up(), (5, 0));
    send(&cluster, 1, 10).await;
    assert_eq!(counter.catch_up(), (15, 1));
    let written = cluster.send_message(1, "last").await.unwrap();
    assert_eq!(counter.catch_up(), (16, 0));
    assert_eq!(counter.subscriber.index(), Some(written.position.index));
}

#[tokio::test(start_paused = true)]
async fn an_installed_snapshot_causes_a_rebuild() {
    let cluster = Cluster::with(3, super::durability::short_log).await;
    let behind = cluster.follower().await;
    cluster.settled().await;
    let mut counter = Counter::on(&cluster, behind);
    assert_eq!(counter.catch_up(), (0, 1));
    cluster.isolate(behind);
    let leader = cluster.leader_among(&cluster.others(behind)).await;
    send(&cluster, leader, 60).await;
    for id in cluster.others(behind) {
        let replica = &cluster.node(id).replica;
        replica.snapshot_now().await.unwrap();
        until("purged", replica, |it| it.purged_index > 40).await;
    }
    cluster.hub.heal();
    cluster.settled().await;
    assert_eq!(counter.catch_up(), (60, 1));
    send(&cluster, behind, 1).await;
    assert_eq!(counter.catch_up(), (61, 0));
}
