//! Lets a cluster scale between three and five voters without an operator's command.
//!
//! An orchestrator removes a fixed pair of nodes, such as the last two pods of a StatefulSet, and does not tell them
//! whether they will return. So these *extra voters* keep their votes only while they run.
use gossip::members::{MemberList, NodeReport};
use model::id::NodeId;
use raft::plan::Standing;

use crate::membership::observer::DRAINING;

const VOTERS_WITH_EXTRAS: usize = 5;

/// Returns whether this report is the last one of an extra voter that was stopped on purpose.
pub(crate) fn was_drained(report: &NodeReport) -> bool {
    report.is_extra_voter && report.role == DRAINING
}

/// Adapts `standing` to the extra voters among `members`. `is_number_set` is whether `cluster.voters` has a value.
pub(crate) fn apply(standing: &mut Standing, members: &MemberList, is_number_set: bool) {
    for member in members.values().filter(|it| it.report.is_extra_voter) {
        let node = NodeId(member.peer.0);
        // Gossip remembers a removed node for a while.
        if !standing.voters.contains(&node) && !standing.learners.contains(&node) {
            continue;
        }
        let is_leaving = member.report.role == DRAINING || standing.silent.contains(&node);
        if !is_leaving && !is_number_set {
            standing.voters_wanted = VOTERS_WITH_EXTRAS;
        }
        if is_leaving && standing.voters.contains(&node) {
            standing.voteless.insert(node);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use gossip::members::MemberView;
    use raft::plan::{self, Step};
    use transport::network::PeerId;

    use super::*;

    fn ids(last: u64) -> BTreeSet<NodeId> {
        (1..=last).map(NodeId).collect()
    }

    /// Returns what gossip knows: node 4 is an extra voter that last reported `role`.
    fn gossip_of_extra_voter(role: &str) -> MemberList {
        let member = MemberView {
            peer: PeerId(4),
            address: ([10, 0, 0, 4], 7001).into(),
            is_alive: true,
            report: NodeReport {
                is_extra_voter: true,
                role: role.to_owned(),
                ..NodeReport::default()
            },
            round_trip: None,
        };
        [(member.peer, member)].into()
    }

    #[test]
    fn only_a_member_raises_the_number_of_voters() {
        let wanted = |learners| {
            let mut standing = Standing {
                voters: ids(3),
                learners,
                voters_wanted: 3,
                ..Standing::default()
            };
            apply(&mut standing, &gossip_of_extra_voter("learner"), false);
            standing.voters_wanted
        };
        assert_eq!(wanted([NodeId(4)].into()), 5);
        assert_eq!(wanted([NodeId(5), NodeId(6)].into()), 3);
    }

    #[test]
    fn three_voters_remain_although_gossip_has_forgotten_one_extra_voter() {
        let mut standing = Standing {
            voters: ids(5),
            alive: ids(4),
            silent: [NodeId(5)].into(),
            voters_wanted: 3,
            ..Standing::default()
        };
        apply(&mut standing, &gossip_of_extra_voter(DRAINING), false);
        for _ in 0..4 {
            if let Some(Step::SetVoters { voters, .. }) = plan::next(&standing) {
                standing.voters = voters;
            }
        }
        assert_eq!(standing.voters, ids(3));
    }
}
