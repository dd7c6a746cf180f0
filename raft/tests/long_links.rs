//! Tests that the breaker and the replacement of leaders allow for the round trips and losses of the links.
use std::time::Duration;

use futures_util::future::join_all;
use model::id::NodeId;
use storage::breaker::BreakerStatus;
use tokio::time::sleep;
use transport::memory::{Link, LinkFault};
use transport::network::{PeerId, TrafficClass};

use crate::interface::Consistency;
use crate::options::{BREAKER_RULES, Limits, Options, Timing, WAN_ROUND_TRIP_MS};
use crate::tests::support::cluster::{Cluster, TIMEOUT};
use crate::tests::support::commands;

pub(super) type Profile = fn(NodeId) -> Options;

pub(super) const LAN: Profile = Options::new;
pub(super) const WAN: Profile = |node| Options {
    timing: Timing::wan(),
    limits: Limits::for_round_trip(WAN_ROUND_TRIP_MS),
    ..Options::new(node)
};

pub(super) fn set_round_trips(cluster: &Cluster, id: u64, ms: u64) {
    let link = Link {
        delay: Duration::from_millis(ms / 2),
        ..Link::default()
    };
    for other in cluster.others(id) {
        cluster.hub.set_link(PeerId(id), PeerId(other), link);
        cluster.hub.set_link(PeerId(other), PeerId(id), link);
    }
}

/// Starts voters that are all `round_trip_ms` apart. Node 1 leads.
pub(super) async fn spread(voters: u64, profile: Profile, round_trip_ms: u64) -> Cluster {
    let cluster = Cluster::with(voters, profile).await;
    for id in 1..=voters {
        set_round_trips(&cluster, id, round_trip_ms);
    }
    cluster
}

/// Makes forwarded requests to node 1 take `ms` longer, as when they wait behind retransmissions.
fn delay_leader(cluster: &Cluster, ms: u64) {
    for node in cluster.nodes.values() {
        node.network
            .delay(PeerId(1), TrafficClass::Forward, Duration::from_millis(ms));
    }
}

pub(super) async fn elections_within(cluster: &Cluster, seconds: u64) -> u64 {
    let term = || cluster.node(2).replica.status().term;
    let before = term();
    sleep(Duration::from_secs(seconds)).await;
    term() - before
}

/// The followers' links are idle, so only their counts of lost packets show that they are as bad.
#[tokio::test(start_paused = true)]
async fn a_leader_is_replaced_only_if_its_links_are_worse() {
    for (voters, profile, round_trip_ms, loss_percent, delay_ms, elections) in [
        (3, WAN, 240, 0, 400, 0),
        (3, WAN, 240, 5, 700, 0),
        (3, WAN, 240, 15, 2_000, 0),
        (5, WAN, 120, 15, 1_200, 0),
        (3, LAN, 240, 15, 2_000, 0),
        (3, LAN, 2, 30, 500, 0),
        (3, WAN, 240, 0, 560, 1),
        (5, LAN, 400, 0, 2_000, 1),
        (3, WAN, 120, 5, 3_000, 1),
    ] {
        let cluster = spread(voters, profile, round_trip_ms).await;
        for node in cluster.nodes.values() {
            node.network.report_packet_loss(loss_percent);
        }
        delay_leader(&cluster, delay_ms);
        assert_eq!(
            elections_within(&cluster, 15).await,
            elections,
            "{voters} voters, {round_trip_ms} ms, {loss_percent} % loss, {delay_ms} ms of delay"
        );
    }
}

/// Half of the probes are fast. The successor needs the remaining 2 s of the budget.
#[tokio::test(start_paused = true)]
async fn a_flapping_leader_is_replaced_within_the_budget() {
    let cluster = spread(3, WAN, 40).await;
    let flap = async {
        for _ in 0..10 {
            delay_leader(&cluster, 200);
            sleep(Duration::from_millis(200)).await;
            delay_leader(&cluster, 0);
            sleep(Duration::from_millis(200)).await;
        }
    };
    let (elections, ()) = tokio::join!(elections_within(&cluster, 4), flap);
    assert_eq!(elections, 1);
}

/// The test of the links loses one packet.
#[tokio::test(start_paused = true)]
async fn a_rare_loss_does_not_protect_a_slow_leader() {
    let cluster = spread(3, WAN, 40).await;
    for node in cluster.nodes.values() {
        node.network.report_packet_loss(3);
    }
    delay_leader(&cluster, 600);
    assert_eq!(elections_within(&cluster, 4).await, 1);
}

/// Its heartbeats keep arriving, and on these links four probes would take half a minute to time out.
#[tokio::test(start_paused = true)]
async fn a_leader_that_cannot_receive_is_replaced_within_the_budget() {
    for voters in [3, 5] {
        let cluster = spread(voters, LAN, 500).await;
        sleep(Duration::from_secs(3)).await;
        for node in cluster.nodes.values() {
            node.network.report_packet_loss(15);
        }
        let silent = Link {
            fault: LinkFault::Silent,
            delay: Duration::from_millis(250),
            ..Link::default()
        };
        for other in cluster.others(1) {
            cluster.hub.set_link(PeerId(other), PeerId(1), silent);
        }
        assert_eq!(elections_within(&cluster, 8).await, 1, "{voters} voters");
    }
}

/// Heartbeats and probes are fast. They use other connections than the log.
#[tokio::test(start_paused = true)]
async fn a_leader_whose_log_arrives_late_is_replaced() {
    let cluster = Cluster::of(3).await;
    for other in cluster.others(1) {
        let network = &cluster.node(1).network;
        network.delay(PeerId(other), TrafficClass::Log, Duration::from_millis(700));
    }
    let write = async {
        for _ in 0..10 {
            cluster.send_message(2, "late").await.unwrap();
        }
    };
    let (elections, ()) = tokio::join!(elections_within(&cluster, 8), write);
    assert_eq!(elections, 1);
}

/// Leader placement may choose a voter that is far from two neighbours.
#[tokio::test(start_paused = true)]
async fn a_leader_may_be_as_far_away_as_the_profile_allows() {
    for (profile, round_trip_ms, elections) in [(WAN, 240, 0), (LAN, 440, 1)] {
        let cluster = Cluster::with(3, profile).await;
        set_round_trips(&cluster, 3, round_trip_ms);
        let replica = &cluster.node(1).replica;
        replica.transfer_leader(Some(NodeId(3))).await.unwrap();
        assert_eq!(cluster.leader().await, 3);
        assert_eq!(elections_within(&cluster, 8).await, elections);
    }
}

#[tokio::test(start_paused = true)]
async fn one_follower_alone_does_not_reject_the_leader() {
    let cluster = Cluster::of(3).await;
    let network = &cluster.node(2).network;
    network.delay(PeerId(1), TrafficClass::Forward, Duration::from_secs(1));
    for count in 1..=10 {
        cluster.send_message(1, "replicated").await.unwrap();
        sleep(Duration::from_millis(400)).await;
        assert_eq!(cluster.messages(2, Consistency::Local).await.len(), count);
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_leader_is_tolerated_as_long_as_a_silent_one() {
    let cluster = spread(3, WAN, 20).await;
    let stall = async {
        delay_leader(&cluster, 1_000);
        sleep(Duration::from_millis(1_500)).await;
        delay_leader(&cluster, 0);
    };
    let (elections, ()) = tokio::join!(elections_within(&cluster, 5), stall);
    assert_eq!(elections, 0);
}

#[tokio::test(start_paused = true)]
async fn the_breaker_counts_in_round_trips() {
    for (profile, round_trip_ms, delay_ms, status) in [
        (WAN, 240, 2_500, BreakerStatus::Closed),
        (LAN, 240, 2_500, BreakerStatus::Closed),
        (WAN, 240, 5_500, BreakerStatus::Open),
        (WAN, 20, 1_500, BreakerStatus::Open),
    ] {
        // Two voters cannot replace their leader.
        let cluster = spread(2, profile, round_trip_ms).await;
        delay_leader(&cluster, delay_ms);
        let clients = cluster.node(2).replica.for_clients();
        let write = |_| {
            let message = commands::send_message(cluster.bob, "far");
            clients.write(commands::proposal(message), TIMEOUT)
        };
        for written in join_all((0..BREAKER_RULES.calls_min).map(write)).await {
            written.unwrap();
        }
        let case = format!("{round_trip_ms} ms, {delay_ms} ms of delay");
        assert_eq!(clients.breaker().status(), status, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn timeouts_open_the_breaker_however_long_the_links_are() {
    let cluster = spread(2, WAN, 600).await;
    cluster.isolate(1);
    let clients = cluster.node(2).replica.for_clients();
    let read = |_| clients.read(Consistency::Linearizable, Duration::from_secs(6));
    join_all((0..BREAKER_RULES.calls_min).map(read)).await;
    assert_eq!(clients.breaker().status(), BreakerStatus::Open);
}
