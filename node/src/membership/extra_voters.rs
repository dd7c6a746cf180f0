//! Lets a cluster scale between three and five voters without an operator's command.
//!
//! An orchestrator removes a fixed pair of nodes, such as the last two pods of a StatefulSet, and does not tell them
//! whether they will return. So these *extra voters* keep their votes only while they run.
use gossip::members::MemberList;
use model::id::NodeId;
use raft::plan::Standing;

use crate::membership::observer::DRAINING;

const VOTERS_WITH_EXTRAS: usize = 5;

/// Adapts `standing` to the extra voters among `members`. `is_number_set` is whether `cluster.voters` has a value.
pub(crate) fn apply(standing: &mut Standing, members: &MemberList, is_number_set: bool) {
    for member in members.values().filter(|it| it.report.is_extra_voter) {
        let node = NodeId(member.peer.0);
        let is_draining = member.report.role == DRAINING;
        let is_silent = standing.silent.contains(&node);
        if !is_number_set {
            standing.voters_wanted = VOTERS_WITH_EXTRAS;
        }
        if is_draining || is_silent {
            standing.voteless.insert(node);
        }
        if is_draining && is_silent {
            standing.lost.insert(node);
        }
    }
}
