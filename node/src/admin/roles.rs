//! The roles and lags that commands and pages show.
//!
//! A node's last report in gossip outlives the node, and Raft remembers a leader until another is elected. Neither
//! alone says who leads now.
use std::time::Duration;

use gossip::members::{MemberList, MemberView};
use model::id::NodeId;
use raft::interface::Role;
use transport::network::PeerId;

use crate::admin::protocol::MemberInfo;
use crate::membership::observer::{DRAINING, role_name};

/// Gossip needs at least this long to notice a failure.
pub(crate) const CONTACT_RECENT: Duration = Duration::from_secs(2);

/// Returns Raft's `leader`, unless it is down. Recent contact, as shown by this node's [`api::staleness`], overrides
/// gossip, which knows no living peers just after a start.
pub(crate) fn living_leader(
    leader: Option<NodeId>,
    members: &MemberList,
    staleness: Option<Duration>,
) -> Option<NodeId> {
    let member = members.get(&PeerId(leader?.0));
    let has_contact = staleness.is_some_and(|it| it < CONTACT_RECENT);
    leader.filter(|_| has_contact || member.is_some_and(|it| it.is_alive))
}

/// Returns the name of a member's role, given Raft's status on this node.
pub(crate) fn name(
    member: &MemberView,
    leader: Option<NodeId>,
    voters: &[NodeId],
    learners: &[NodeId],
) -> &'static str {
    let node = NodeId(member.peer.0);
    let role = if member.is_alive && leader == Some(node) {
        Role::Leader
    } else if voters.contains(&node) {
        Role::Voter
    } else if learners.contains(&node) || !member.is_alive {
        // The leader removes a learner that stays down, and adds it again when it returns.
        Role::Learner
    } else {
        Role::Outside
    };
    role_name(role, member.is_alive && member.report.role == DRAINING)
}

/// Returns how many log entries a living node has applied that `member` has not; `None` if it is down.
pub(crate) fn lag(member: &MemberInfo, members: &[MemberInfo]) -> Option<u64> {
    let living = members.iter().filter(|it| it.is_alive);
    let furthest = living.map(|it| it.applied).max()?;
    let lag = furthest.saturating_sub(member.applied);
    member.is_alive.then_some(lag)
}

#[cfg(test)]
mod tests {
    use gossip::members::NodeReport;

    use super::*;

    #[test]
    fn a_dead_or_replaced_node_is_neither_the_leader_nor_joining() {
        let voters = [NodeId(1), NodeId(2)];
        let [old, new] = voters.map(Some);
        let mut member = MemberView {
            peer: PeerId(1),
            address: transport::memory::address_of(PeerId(1)),
            is_alive: true,
            report: NodeReport {
                role: "leader".to_owned(),
                ..NodeReport::default()
            },
            round_trip: None,
        };
        assert_eq!(name(&member, old, &voters, &[]), "leader");
        assert_eq!(name(&member, new, &voters, &[]), "voter");
        assert_eq!(name(&member, new, &[], &[]), "joining");
        member.is_alive = false;
        assert_eq!(name(&member, new, &[], &[]), "learner");
        assert_eq!(name(&member, old, &voters, &[]), "voter");
        let members = [(member.peer, member)].into();
        assert_eq!(living_leader(old, &members, Some(CONTACT_RECENT)), None);
        assert_eq!(living_leader(old, &members, Some(Duration::ZERO)), old);
    }
}
