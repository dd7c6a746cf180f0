//! Leadership follows the writes to another zone: the decision with simulated clients, and the move under
//! load.
use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use model::id::NodeId;
use transport::memory::Link;
use transport::network::PeerId;

use crate::members::leader_placement::LeaderPlacement;
use crate::members::member_survey::{MemberReport, Survey};
use crate::members::plan::Standing;
use crate::members::round_trips::RoundTrips;
use crate::tests::support::cluster::Cluster;
use crate::tests::support::standing::cluster;

const EU: NodeId = NodeId(1);
const US: NodeId = NodeId(2);
const ASIA: NodeId = NodeId(3);
/// Nodes without a vote, one in each zone.
const EU_ENTRY: NodeId = NodeId(4);
const US_ENTRY: NodeId = NodeId(5);

/// Three zones with a voter and a learner each, and what each node remembers.
struct Zones {
    standing: Standing,
    survey: Survey,
    placements: BTreeMap<NodeId, LeaderPlacement>,
    seconds: u32,
    /// When leadership moved, and to which node.
    moves: Vec<(u32, NodeId)>,
}

impl Zones {
    /// The voters are this far apart: eu from us, us from asia, eu from asia.
    fn apart(ms: [u64; 3]) -> Self {
        let standing = cluster("eu us asia | eu us asia");
        let healthy = MemberReport {
            ahead_ms: 0,
            off_ms: 0,
            level: 1,
            is_disk_low: false,
        };
        let nodes = standing.alive.iter().copied();
        let mut zones = Self {
            survey: Survey {
                members: nodes.clone().map(|node| (node, healthy)).collect(),
                ..Survey::default()
            },
            placements: nodes
                .map(|node| (node, LeaderPlacement::default()))
                .collect(),
            standing,
            seconds: 0,
            moves: Vec::new(),
        };
        zones.measure(ms);
        zones
    }

    fn measure(&mut self, ms: [u64; 3]) {
        self.standing.round_trips = RoundTrips::default();
        for ((one, other), ms) in [(EU, US), (US, ASIA), (EU, ASIA)].into_iter().zip(ms) {
            let time = Duration::from_millis(ms);
            self.standing.round_trips.note(one, other, time);
        }
    }

    /// Lets `seconds` pass, with these writes in each.
    fn pass(&mut self, seconds: u32, writes: &[(NodeId, u64)]) {
        let writes = writes.iter().copied().collect();
        for _ in 0..seconds {
            self.seconds += 1;
            for placement in self.placements.values_mut() {
                placement.tick(self.standing.leader);
            }
            let leader = self.standing.leader.expect("one leads");
            let leading = self.placements.get_mut(&leader).expect("it is a node");
            if let Some(advice) = leading.advise(&self.standing, &self.survey, &writes) {
                assert!(advice.then < advice.now, "{advice:?}");
                self.moves.push((self.seconds, advice.to));
                self.standing.leader = Some(advice.to);
            }
        }
    }
}

#[test]
fn leadership_follows_the_clients_within_half_a_minute() {
    let mut zones = Zones::apart([80, 120, 180]);
    zones.pass(300, &[(EU_ENTRY, 90), (US_ENTRY, 10)]);
    assert!(zones.moves.is_empty(), "{:?}", zones.moves);
    zones.pass(60, &[(EU_ENTRY, 10), (US_ENTRY, 90)]);
    let [(at, US)] = zones.moves[..] else {
        panic!("{:?}", zones.moves);
    };
    assert!((310..340).contains(&at), "it moved after {} s", at - 300);
}

/// With a leader in us the mean is a little better, but writes from asia take 160 ms instead of 120.
#[test]
fn leadership_goes_to_most_clients_and_not_halfway() {
    let mut zones = Zones::apart([40, 120, 180]);
    zones.pass(300, &[(EU, 49), (US, 4), (ASIA, 2)]);
    zones.pass(600, &[(EU, 4), (US, 4), (ASIA, 28)]);
    let [(at, ASIA)] = zones.moves[..] else {
        panic!("{:?}", zones.moves);
    };
    assert!((310..340).contains(&at), "it moved after {} s", at - 300);
    // No zone has most writes: then the best mean counts.
    zones.pass(600, &[(EU, 50), (ASIA, 50)]);
    assert_eq!(zones.standing.leader, Some(US));
}

#[test]
fn leadership_follows_clients_that_move_little_by_little() {
    let mut zones = Zones::apart([40, 120, 180]);
    for in_asia in (0..=70).chain((55..70).rev()) {
        let others = (100 - in_asia) / 2;
        zones.pass(60, &[(EU, others), (US, others), (ASIA, in_asia)]);
    }
    let leaders: Vec<NodeId> = zones.moves.iter().map(|(_, to)| *to).collect();
    assert_eq!(leaders, [US, ASIA], "{:?}", zones.moves);
}

#[test]
fn a_small_or_short_advantage_moves_nothing() {
    let mut zones = Zones::apart([80, 120, 180]);
    // Hardly more writes enter in us than in eu.
    zones.pass(600, &[(EU_ENTRY, 45), (US_ENTRY, 55)]);
    // Earlier writes are forgotten, and the new ones are too few to tell.
    zones.pass(200, &[]);
    for _ in 0..300 {
        zones.pass(1, &[(US_ENTRY, 1)]);
        zones.pass(1, &[]);
    }
    zones.pass(600, &[(EU_ENTRY, 100)]);
    // Some seconds of writes from us.
    for _ in 0..20 {
        zones.pass(10, &[(US_ENTRY, 100)]);
        zones.pass(30, &[(EU_ENTRY, 100)]);
    }
    assert!(zones.moves.is_empty(), "{:?}", zones.moves);
}

#[test]
fn nothing_moves_between_near_zones_even_under_load() {
    let mut zones = Zones::apart([1, 2, 1]);
    for second in 0..600_u32 {
        // Load makes the round trips from the busy leader long, but not always.
        zones.measure(if second.is_multiple_of(20) {
            [2, 2, 2]
        } else {
            [40, 3, 35]
        });
        zones.pass(1, &[(US_ENTRY, 5_000)]);
    }
    assert!(zones.moves.is_empty(), "{:?}", zones.moves);
}

#[test]
fn only_a_healthy_voter_gets_leadership() {
    type Fault = fn(&mut Zones);
    let harms: [(&str, Fault); 6] = [
        ("drains", |it| {
            it.standing.unfit.insert(US, "it drains");
        }),
        ("lags", |it| {
            it.standing.replicated.insert(US, 1_000);
        }),
        ("is silent", |it| {
            it.standing.alive.remove(&US);
        }),
        ("gives no answer", |it| {
            it.survey.members.remove(&US);
        }),
        ("has a full disk", |it| {
            let report = it.survey.members.get_mut(&US).expect("a member");
            report.is_disk_low = true;
        }),
        ("has a wrong clock", |it| {
            let report = it.survey.members.get_mut(&US).expect("a member");
            report.off_ms = -6_000;
        }),
    ];
    for (what, impair) in harms {
        let mut zones = Zones::apart([80, 180, 180]);
        impair(&mut zones);
        zones.pass(120, &[(US_ENTRY, 100)]);
        assert!(zones.moves.is_empty(), "node {US} {what}");
    }
}

#[test]
fn leadership_does_not_run_after_clients_that_move_to_and_fro() {
    let mut zones = Zones::apart([80, 120, 180]);
    for _ in 0..15 {
        zones.pass(60, &[(US_ENTRY, 100)]);
        zones.pass(60, &[(EU_ENTRY, 100)]);
    }
    let count = zones.moves.len();
    assert!((3..=7).contains(&count), "{:?}", zones.moves);
    // Once they stay, it comes to them.
    zones.pass(3_600, &[(US_ENTRY, 100)]);
    assert_eq!(zones.standing.leader, Some(US));
}

#[tokio::test(start_paused = true)]
async fn a_leader_knows_where_the_writes_entered() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let other = cluster.follower().await;
    let replica = &cluster.node(leader).replica;
    replica.take_write_origins();
    for node in [leader, other, other] {
        cluster.send_message(node, "hello").await.unwrap();
    }
    let counted = BTreeMap::from([(NodeId(leader), 1), (NodeId(other), 2)]);
    assert_eq!(replica.take_write_origins(), counted);
    assert_eq!(replica.take_write_origins(), BTreeMap::new());
}

#[tokio::test(start_paused = true)]
async fn no_write_fails_while_leadership_moves() {
    let cluster = Cluster::of(3).await;
    let far = Link {
        delay: Duration::from_millis(10),
        ..Link::default()
    };
    for (one, other) in [(1, 2), (1, 3), (2, 3)] {
        cluster.hub.set_link(PeerId(one), PeerId(other), far);
        cluster.hub.set_link(PeerId(other), PeerId(one), far);
    }
    let moves = Cell::new(0);
    let moving = async {
        while moves.get() < 3 {
            let leader = cluster.leader().await;
            let to = *cluster.others(leader).first().unwrap();
            let replica = &cluster.node(leader).replica;
            replica.transfer_leader(Some(NodeId(to))).await.unwrap();
            moves.set(moves.get() + 1);
        }
    };
    let writing = async |node: u64| {
        let mut count = 0_usize;
        while moves.get() < 3 {
            cluster.send_message(node, "on we go").await.unwrap();
            count += 1;
        }
        count
    };
    let ((), one, two, three) = tokio::join!(moving, writing(1), writing(2), writing(3));
    assert!(one.min(two).min(three) > 0, "{one}, {two}, {three}");
    assert_eq!(cluster.settled().await.len(), one + two + three);
}
