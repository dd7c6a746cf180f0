//! Tests the replacement of leaders on links that lose packets, periodically or at random. As with QUIC, a loss does
//! not fail a request, but stalls it until a retransmission passes.
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use tokio::time::{Instant, sleep};
use transport::network::{Network, PeerId, TrafficClass};

use super::long_links::{LAN, Profile, WAN, elections_within, set_round_trips, spread};
use crate::tests::support::cluster::Cluster;
use crate::tests::support::wait::until;

const TICK_MS: u64 = 5;
const RETRANSMISSIONS_MAX: u32 = 6;
const LEARNER_ROUND_TRIP_MS: u64 = 500;

/// Which packets a link loses.
#[derive(Clone, Copy, Debug)]
enum Loss {
    /// All of `cut_ms`, and then none of `up_ms`.
    Flapping {
        cut_ms: u64,
        up_ms: u64,
    },
    Random {
        percent: u64,
    },
}

/// How a connection repairs a loss.
#[derive(Clone, Copy, Debug)]
enum Repair {
    /// An idle connection waits for a timeout, which doubles.
    Timeout,
    /// On a busy connection, later packets reveal the loss within a round trip.
    Fast,
}

#[derive(Clone, Copy, Debug)]
struct BadLink {
    loss: Loss,
    repair: Repair,
    seed: u64,
}

impl BadLink {
    fn loses(self, link: (u64, u64), at_ms: u64) -> bool {
        match self.loss {
            Loss::Flapping { cut_ms, up_ms } => at_ms % (cut_ms + up_ms) < cut_ms,
            Loss::Random { percent } => {
                let mut hasher = DefaultHasher::new();
                (self.seed, link, at_ms).hash(&mut hasher);
                hasher.finish() % 100 < percent
            }
        }
    }

    /// Returns how much later a packet arrives that is first sent at `at_ms`.
    fn stall_ms(self, link: (u64, u64), round_trip_ms: u64, at_ms: u64) -> u64 {
        let attempts = (0..=RETRANSMISSIONS_MAX).map(|attempt| match self.repair {
            Repair::Timeout => (round_trip_ms * 5 / 4 + 25) * ((1 << attempt) - 1),
            Repair::Fast => round_trip_ms * u64::from(attempt),
        });
        let mut stall_ms = 0;
        for after_ms in attempts {
            stall_ms = after_ms;
            if !self.loses(link, at_ms + after_ms) {
                break;
            }
        }
        stall_ms
    }

    /// Stalls the requests between these `pairs` of nodes for `seconds`.
    async fn run(self, cluster: &Cluster, pairs: &[(u64, u64)], seconds: u64) {
        let began = Instant::now();
        while began.elapsed() < Duration::from_secs(seconds) {
            let now_ms = u64::try_from(began.elapsed().as_millis()).unwrap();
            for (from, to) in pairs.iter().flat_map(|&(a, b)| [(a, b), (b, a)]) {
                let network = &cluster.node(from).network;
                let round_trip = network.round_trip(PeerId(to)).unwrap();
                let round_trip_ms = u64::try_from(round_trip.as_millis()).unwrap();
                let there = self.stall_ms((from, to), round_trip_ms, now_ms);
                let back = self.stall_ms(
                    (to, from),
                    round_trip_ms,
                    now_ms + there + round_trip_ms / 2,
                );
                for class in [
                    TrafficClass::Urgent,
                    TrafficClass::Log,
                    TrafficClass::Forward,
                    TrafficClass::Bulk,
                ] {
                    network.delay(PeerId(to), class, Duration::from_millis(there + back));
                }
            }
            sleep(Duration::from_millis(TICK_MS)).await;
        }
    }
}

/// Lets the links of the leader flap for `seconds`, while a far learner writes. A link of that length carries nothing
/// meanwhile. Returns when another node led, and when the learner's first write succeeded.
async fn fail_over(link: BadLink, seconds: u64) -> Option<(Duration, Duration)> {
    let mut cluster = spread(3, WAN, 40).await;
    cluster.join(4).await;
    set_round_trips(&cluster, 4, LEARNER_ROUND_TRIP_MS);
    // The seed shifts the cuts against the probes.
    sleep(Duration::from_millis(2_000 + link.seed * 137)).await;
    cluster.hub.cut(PeerId(1), PeerId(4));
    let began = Instant::now();
    let election = async {
        let is_replaced = |it: &crate::interface::Status| it.leader.is_some_and(|it| it.0 != 1);
        until("another leader", &cluster.node(2).replica, is_replaced).await;
        began.elapsed()
    };
    let write = async {
        cluster.send_message(4, "from afar").await.unwrap();
        began.elapsed()
    };
    tokio::select! {
        () = link.run(&cluster, &[(1, 2), (1, 3)], seconds) => None,
        times = async { tokio::join!(election, write) } => Some(times),
    }
}

/// Returns the elections of `seconds` in which all links between three voters are equally bad.
async fn elections(
    profile: Profile,
    round_trip_ms: u64,
    link: BadLink,
    reported_percent: u64,
    seconds: u64,
) -> u64 {
    let cluster = spread(3, profile, round_trip_ms).await;
    for node in cluster.nodes.values() {
        node.network.report_packet_loss(reported_percent);
    }
    let fault = link.run(&cluster, &[(1, 2), (1, 3), (2, 3)], seconds);
    tokio::join!(elections_within(&cluster, seconds), fault).0
}

#[tokio::test(start_paused = true)]
async fn slow_a_far_learner_writes_within_the_budget_while_the_leader_flaps() {
    for (cut_ms, up_ms, repair, seeds) in [
        (200, 200, Repair::Fast, 0..4),
        (200, 200, Repair::Timeout, 4..5),
        // The period is a probe interval of the profile.
        (250, 250, Repair::Timeout, 1..2),
        (500, 500, Repair::Fast, 2..3),
        (200, 600, Repair::Timeout, 3..4),
    ] {
        for seed in seeds {
            let loss = Loss::Flapping { cut_ms, up_ms };
            let link = BadLink { loss, repair, seed };
            assert!(fail_over(link, 6).await.is_some(), "{link:?}");
        }
    }
}

/// Idle links may not have sent enough packets to report their loss.
#[tokio::test(start_paused = true)]
async fn slow_equally_bad_links_cause_no_election() {
    for (profile, round_trip_ms, loss, reported_percent) in [
        (WAN, 240, Loss::Random { percent: 15 }, 15),
        (WAN, 40, Loss::Random { percent: 15 }, 0),
        (
            WAN,
            40,
            Loss::Flapping {
                cut_ms: 300,
                up_ms: 600,
            },
            0,
        ),
        (
            LAN,
            40,
            Loss::Flapping {
                cut_ms: 200,
                up_ms: 200,
            },
            0,
        ),
    ] {
        let link = BadLink {
            loss,
            repair: Repair::Timeout,
            seed: 0,
        };
        let count = elections(profile, round_trip_ms, link, reported_percent, 15).await;
        assert_eq!(count, 0, "{round_trip_ms} ms, {link:?}");
    }
}

/// The learner lacks entries of the old leader, and the voters keep committing.
#[tokio::test(start_paused = true)]
async fn a_far_learner_catches_up_with_a_new_leader_within_a_few_round_trips() {
    let mut cluster = spread(3, WAN, 40).await;
    cluster.join(4).await;
    set_round_trips(&cluster, 4, LEARNER_ROUND_TRIP_MS);
    sleep(Duration::from_secs(2)).await;
    cluster.hub.cut(PeerId(1), PeerId(4));
    for _ in 0..30 {
        cluster.send_message(2, "missed").await.unwrap();
    }
    for other in [2, 3] {
        cluster.hub.cut(PeerId(1), PeerId(other));
    }
    let is_replaced = |it: &crate::interface::Status| it.leader.is_some_and(|it| it.0 != 1);
    until("another leader", &cluster.node(2).replica, is_replaced).await;
    let began = Instant::now();
    let near_writes = async {
        for _ in 0..200 {
            cluster.send_message(2, "near").await.unwrap();
        }
    };
    tokio::select! {
        () = near_writes => panic!("the learner did not write"),
        written = cluster.send_message(4, "from afar") => drop(written.unwrap()),
    }
    let round_trips = began.elapsed().as_secs_f64() * 1_000.0 / LEARNER_ROUND_TRIP_MS as f64;
    println!("{round_trips:.1} round trips");
    assert!(round_trips < 4.5, "{round_trips}");
}
