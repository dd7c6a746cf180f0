//! The membership plan in clusters with several zones.
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::id::NodeId;

use crate::members::plan::{self, Standing, Step};
use crate::members::role_reason::explain;
use crate::tests::support::standing::cluster;

/// The maximum number of steps from any voters to the best ones.
const STEPS_MAX: usize = 6;

fn ids(ids: &[u64]) -> BTreeSet<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// Returns the voters after the plan's next step.
fn next_voters(standing: &Standing) -> Option<BTreeSet<NodeId>> {
    match plan::next(standing) {
        Some(Step::SetVoters { voters, .. }) => Some(voters),
        Some(Step::Remove(_)) | None => None,
    }
}

/// Follows the plan to its end.
fn settle(standing: &mut Standing) {
    for _ in 0..=STEPS_MAX {
        let Some(voters) = next_voters(standing) else {
            return;
        };
        assert!(voters.contains(&NodeId(1)), "the leader keeps its vote");
        let old = std::mem::replace(&mut standing.voters, voters);
        standing.learners.extend(old);
        let voters = &standing.voters;
        standing.learners.retain(|node| !voters.contains(node));
    }
    panic!("the plan has no end: {standing:?}");
}

fn zones_of(standing: &Standing, nodes: &BTreeSet<NodeId>) -> BTreeMap<String, usize> {
    let mut zones = BTreeMap::new();
    for node in nodes {
        *zones.entry(standing.zone(*node).to_owned()).or_default() += 1;
    }
    zones
}

#[test]
fn votes_are_spread_over_zones() {
    // How many voters are wanted, the cluster, and the zones of the voters at the end.
    let examples = [
        (3, "eu | us", "eu us"),
        (3, "eu eu us | asia", "asia eu us"),
        (3, "eu eu eu | eu us us asia", "asia eu us"),
        (3, "eu eu us | eu", "eu eu us"),
        (3, "eu us asia | eu us asia au", "asia eu us"),
        (3, "- - - | - -", "- - -"),
        (5, "eu us asia | eu us", "asia eu eu us us"),
        (5, "eu eu eu us asia | us", "asia eu eu us us"),
        // With three voters in eu, the loss of eu would stop all writes. So only three nodes vote.
        (5, "eu us asia | eu eu", "asia eu us"),
        (5, "eu eu eu us asia", "asia eu us"),
        // A fourth voter is no gain.
        (5, "- - - | -", "- - -"),
        (5, "- - - | - -", "- - - - -"),
        (1, "eu us asia", "eu"),
    ];
    for (wanted, before, after) in examples {
        let mut standing = cluster(before);
        standing.voters_wanted = wanted;
        settle(&mut standing);
        let voters = standing.voters.iter();
        let mut zones: Vec<&str> = voters.map(|voter| standing.zone(*voter)).collect();
        zones.sort_unstable();
        let after: Vec<String> = after
            .split_whitespace()
            .map(|zone| zone.replace('-', ""))
            .collect();
        assert_eq!(zones, after, "{wanted} voters wanted: {before}");
    }
}

/// Tries all clusters of six nodes in up to three zones, with any voters.
#[test]
fn slow_the_plan_ends_with_voters_that_survive_the_loss_of_any_zone() {
    const NODES: u32 = 6;
    for zones in 0..3_u32.pow(NODES - 1) {
        let zone = |node: u32| ["eu", "us", "asia"][(zones / 3_u32.pow(node) % 3) as usize];
        let text = (0..NODES - 1).map(zone).collect::<Vec<_>>().join(" ");
        let whole = cluster(&format!("eu {text}"));
        let all = whole.voters.clone();
        let is_in_three = zones_of(&whole, &all).len() == 3;
        for voters in 0..1_u32 << (NODES - 1) {
            let votes = |node: &NodeId| node.0 == 1 || (voters >> (node.0 - 2)) & 1 == 1;
            for wanted in [3, 5] {
                let (voters, learners) = all.iter().copied().partition(&votes);
                let mut standing = Standing {
                    voters,
                    learners,
                    voters_wanted: wanted,
                    ..whole.clone()
                };
                settle(&mut standing);
                let size = standing.voters.len();
                assert!(size == 3 || size == wanted, "{standing:?}");
                let voting = zones_of(&standing, &standing.voters);
                let idle = zones_of(&standing, &standing.learners);
                for (zone, count) in &voting {
                    assert!(!is_in_three || 2 * (size - count) > size, "{standing:?}");
                    let others = idle.keys().filter(|other| *other != zone);
                    for other in others {
                        let theirs = voting.get(other).copied().unwrap_or(0);
                        assert!(*count <= theirs + 1, "{zone} is crowded: {standing:?}");
                    }
                }
            }
        }
    }
}

#[test]
fn a_vote_moves_only_when_that_is_safe_and_lasting() {
    let healthy = cluster("eu eu us | asia");
    assert_eq!(next_voters(&healthy), Some(ids(&[1, 3, 4])));
    let led_by_two = Standing {
        leader: Some(NodeId(2)),
        ..healthy.clone()
    };
    assert_eq!(next_voters(&led_by_two), Some(ids(&[2, 3, 4])));

    // Asia came back a moment ago.
    let mut back = healthy.clone();
    back.steady.remove(&NodeId(4));
    assert_eq!(plan::next(&back), None);
    // Without node 3, the old or the new voters might be no majority.
    let mut silent = healthy.clone();
    silent.alive.remove(&NodeId(3));
    assert_eq!(plan::next(&silent), None);
    // But the vote of a silent node may move.
    let mut silent = healthy.clone();
    silent.alive.remove(&NodeId(2));
    assert_eq!(next_voters(&silent), Some(ids(&[1, 3, 4])));
    let mut full = healthy.clone();
    full.unfit.insert(NodeId(4), "its disk is nearly full");
    assert_eq!(plan::next(&full), None);
    // A change is half way, so `voters` has one more than there will be.
    let mut changing = cluster("eu eu us asia");
    assert!(plan::next(&changing).is_some());
    changing.is_changing = true;
    assert_eq!(plan::next(&changing), None);
}

#[test]
fn a_lost_zone_gives_its_vote_away_and_gets_it_back() {
    let mut standing = cluster("eu us asia | eu");
    let asia = NodeId(3);
    standing.alive.remove(&asia);
    standing.steady.remove(&asia);
    standing.silent.insert(asia);
    assert_eq!(plan::next(&standing), None);
    standing.lost.insert(asia);
    settle(&mut standing);
    assert_eq!(standing.voters, ids(&[1, 2, 4]));
    standing.silent.clear();
    standing.lost.clear();
    standing.alive.insert(asia);
    assert_eq!(plan::next(&standing), None, "it may go again");
    standing.steady.insert(asia);
    settle(&mut standing);
    assert_eq!(standing.voters, ids(&[1, 2, 3]));
}

#[test]
fn of_several_new_zones_the_nearest_gets_the_vote() {
    let mut standing = cluster("eu us | asia au");
    for (node, ms) in [(3, 180), (4, 250)] {
        let time = Duration::from_millis(ms);
        standing.round_trips.note(NodeId(1), NodeId(node), time);
    }
    assert_eq!(next_voters(&standing), Some(ids(&[1, 2, 3])));
}

#[test]
fn each_role_has_its_reason() {
    let mut standing = cluster("eu us us | us asia eu eu eu eu");
    standing.steady.remove(&NodeId(5));
    standing.voteless.insert(NodeId(6));
    standing.replicated.insert(NodeId(7), 8_000);
    standing.unfit.insert(NodeId(8), "it drains");
    standing.alive.remove(&NodeId(9));
    let reported = |standing: &Standing| explain(standing).into_values().collect::<Vec<_>>();
    assert_eq!(
        reported(&standing),
        [
            "votes: the only voter of zone eu",
            "votes: one of 2 voters of zone us",
            "votes: one of 2 voters of zone us",
            "learner: zone us has 2 voters",
            "learner: will be promoted after it has been up for a few minutes",
            "learner: configured never to vote",
            "learner: 12,000 entries behind",
            "learner: it drains",
            "learner: unreachable",
        ]
    );
    assert_eq!(
        reported(&cluster("eu us asia | us")),
        [
            "votes: the only node of zone eu",
            "votes: the only voter of zone us",
            "votes: the only node of zone asia",
            "learner: zone us has its voter",
        ]
    );
    assert_eq!(
        reported(&cluster("- - - | -"))[2..],
        ["votes: one of 3 voters", "learner: 3 other nodes vote"]
    );
}
