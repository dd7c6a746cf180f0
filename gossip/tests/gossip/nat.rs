//! Tests gossip among nodes that can reach only the first one, as if each were behind its own NAT.
use std::time::Duration;

use gossip::{Gossip, Options};
use tokio::time::timeout;
use transport::memory::{Hub, Link, LinkFault, address_of};
use transport::network::PeerId;

use crate::{CLUSTER, living, until};

const NODES: u64 = 11;

#[tokio::test(start_paused = true)]
async fn nodes_that_cannot_reach_each_other_stay_alive() {
    let hub = Hub::new();
    let blocked = Link {
        fault: LinkFault::Unreachable,
        ..Link::default()
    };
    let mut nodes = Vec::new();
    for id in 1..=NODES {
        for other in 2..id {
            hub.set_link(PeerId(id), PeerId(other), blocked);
            hub.set_link(PeerId(other), PeerId(id), blocked);
        }
        let options = Options {
            cluster_id: CLUSTER.into(),
            interval: Duration::from_millis(500),
            seeds: vec![address_of(PeerId(1))],
            ..Options::default()
        };
        nodes.push(Gossip::start(options, hub.join(PeerId(id))).await.unwrap());
    }
    for node in &nodes {
        until(node, "all are alive", |it| living(it).len() as u64 == NODES).await;
    }
    let mut members = nodes[1].members();
    let death = members.wait_for(|it| it.values().any(|member| !member.is_alive));
    assert!(timeout(Duration::from_secs(20), death).await.is_err());
}
