//! Explains why a node is a voter or a learner, for `yin status`. The rules are in [`crate::plan`].
use std::collections::{BTreeMap, BTreeSet};

use model::id::NodeId;

use crate::members::plan::{self, Standing, Step};

/// Returns the reason for the role of each member, e.g. `votes: the only node of zone eu`, or
/// `learner: 12,000 entries behind`.
#[must_use]
pub fn explain(standing: &Standing) -> BTreeMap<NodeId, String> {
    let now = next_voters(standing);
    let mut steady = standing.clone();
    steady.steady.clone_from(&standing.alive);
    let later = next_voters(&steady);
    let learner_reason = |node: NodeId| {
        if let Some(reason) = voting_obstacle(standing, node) {
            reason
        } else if now.contains(&node) {
            "is being promoted".to_owned()
        } else if later.contains(&node) {
            "will be promoted after it has been up for a few minutes".to_owned()
        } else {
            exclusion_reason(standing, node)
        }
    };
    let voters = standing.voters.iter();
    let voters = voters.map(|node| (*node, format!("votes: {}", voter_reason(standing, *node))));
    let learners = standing.learners.difference(&standing.voters);
    let learners = learners.map(|node| (*node, format!("learner: {}", learner_reason(*node))));
    voters.chain(learners).collect()
}

/// Returns the nodes to which the plan's next step gives a vote.
fn next_voters(standing: &Standing) -> BTreeSet<NodeId> {
    match plan::next(standing) {
        Some(Step::SetVoters { promoted, .. }) => promoted,
        Some(Step::Remove(_)) | None => BTreeSet::new(),
    }
}

fn voter_reason(standing: &Standing, node: NodeId) -> String {
    if standing.retired.contains(&node) {
        return "retired; will be removed once a majority of the other nodes is alive".to_owned();
    }
    if standing.voteless.contains(&node) {
        return "configured to give up its vote, but no other node can replace it now".to_owned();
    }
    if standing.lost.contains(&node) {
        return "unreachable for a long time, but no other node can replace it now".to_owned();
    }
    if standing.silent.contains(&node) {
        return "unreachable; will be demoted if this persists and another node can replace it"
            .to_owned();
    }
    let zone = standing.zone(node);
    let voters = voters_in(standing, zone);
    if voters == standing.voters.len() {
        return match voters {
            1 => "the only voter".to_owned(),
            _ => format!("one of {voters} voters"),
        };
    }
    let place = match zone {
        "" => "without a zone".to_owned(),
        zone => format!("of zone {zone}"),
    };
    let mut learners = standing.learners.iter();
    let has_learner = learners.any(|learner| standing.zone(*learner) == zone);
    match voters {
        1 if has_learner => format!("the only voter {place}"),
        1 => format!("the only node {place}"),
        _ => format!("one of {voters} voters {place}"),
    }
}

fn voting_obstacle(standing: &Standing, node: NodeId) -> Option<String> {
    if standing.retired.contains(&node) {
        Some("retired; will be removed".to_owned())
    } else if standing.voteless.contains(&node) {
        Some("configured never to vote".to_owned())
    } else if !standing.alive.contains(&node) {
        Some("unreachable".to_owned())
    } else if standing.is_outbound_only(node) {
        Some(
            "cannot vote, because the voters cannot dial its advertised address (NAT or firewall?)"
                .to_owned(),
        )
    } else if let Some(reason) = standing.unfit.get(&node) {
        Some((*reason).to_owned())
    } else if standing.has_caught_up(node) {
        None
    } else {
        Some(format!("{} entries behind", grouped(standing.lag(node))))
    }
}

fn exclusion_reason(standing: &Standing, node: NodeId) -> String {
    let zone = standing.zone(node);
    let all = standing.voters.len();
    match voters_in(standing, zone) {
        1 if !zone.is_empty() => format!("zone {zone} has its voter"),
        voters if voters > 1 && voters < all && !zone.is_empty() => {
            format!("zone {zone} has {voters} voters")
        }
        _ if all == 1 => "another node votes".to_owned(),
        _ => format!("{all} other nodes vote"),
    }
}

fn voters_in(standing: &Standing, zone: &str) -> usize {
    let voters = standing.voters.iter();
    voters
        .filter(|voter| standing.zone(**voter) == zone)
        .count()
}

/// Writes a number with commas: 12,000.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}
