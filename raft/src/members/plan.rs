//! The membership plan: a pure function from the cluster's state to the next step.
//!
//! Only the leader acts on it. An unreachable voter is demoted only if a live learner replaces it, or if it is
//! definitely gone: an operator retired it, or another node has its address or name. Voters that should not vote
//! need no replacement if three others remain.
//! [`crate::members::zone_spread`] distributes the voters across zones.
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use model::engine::view::View;
use model::error::Fault;
use model::id::NodeId;
use transport::address::is_outbound_only;

use crate::interface::{MembershipId, Role, Status};
use crate::members::round_trips::RoundTrips;

/// The liveness and location of the members, as reported by gossip.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberLiveness {
    /// Nodes that are certainly alive.
    pub alive: BTreeSet<NodeId>,
    /// Members that are currently unreachable.
    pub silent: BTreeSet<NodeId>,
    /// Members that have been unreachable for long enough to be replaced.
    pub lost: BTreeSet<NodeId>,
    /// Nodes whose configuration forbids them to vote now.
    pub voteless: BTreeSet<NodeId>,
    /// Nodes that have been up for several minutes. Only these may replace a voter in another zone.
    pub steady: BTreeSet<NodeId>,
    /// Nodes that cannot be promoted now, with the reason, e.g. "it is draining".
    pub unfit: BTreeMap<NodeId, &'static str>,
    /// The zone of each node that names one.
    pub zones: BTreeMap<NodeId, String>,
    /// The host name and port of each node that has one.
    pub names: BTreeMap<NodeId, String>,
    /// The last entry that each node has applied.
    pub applied: BTreeMap<NodeId, u64>,
    pub round_trips: RoundTrips,
}

/// The state of the cluster, as far as the plan needs it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    pub leader: Option<NodeId>,
    /// The membership that a step is planned from.
    pub membership: MembershipId,
    pub voters: BTreeSet<NodeId>,
    /// Whether joint consensus is in progress: `voters` then has both the old and the new voters.
    pub is_changing: bool,
    /// Members that replicate and do not vote.
    pub learners: BTreeSet<NodeId>,
    /// The address of each member, as the membership has it.
    pub addresses: BTreeMap<NodeId, SocketAddr>,
    /// How far each follower has replicated. Other nodes than the leader only know what each has applied.
    pub replicated: BTreeMap<NodeId, u64>,
    /// The last index in the leader's log, or in this node's own.
    pub last_log_index: u64,
    /// Nodes that the log marks as retired.
    pub retired: BTreeSet<NodeId>,
    /// Nodes that are certainly alive. The plan counts on no other node.
    pub alive: BTreeSet<NodeId>,
    /// Nodes that are currently unreachable.
    pub silent: BTreeSet<NodeId>,
    /// Nodes that have been unreachable for long enough to be replaced.
    pub lost: BTreeSet<NodeId>,
    /// Nodes whose configuration forbids them to vote now.
    pub voteless: BTreeSet<NodeId>,
    /// Nodes that have been up for several minutes. Only these may replace a voter in another zone.
    pub steady: BTreeSet<NodeId>,
    /// Nodes that cannot be promoted now, with the reason, e.g. "it is draining".
    pub unfit: BTreeMap<NodeId, &'static str>,
    /// The zone of each node. Nodes that name none count as one zone.
    pub zones: BTreeMap<NodeId, String>,
    /// The host name and port of each node that has one. Gossip remembers those of silent nodes for a while.
    pub names: BTreeMap<NodeId, String>,
    pub round_trips: RoundTrips,
    /// How many voters there should be.
    pub voters_wanted: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Makes exactly `voters` the voters. The new ones, `promoted`, must get the seal key first.
    SetVoters {
        voters: BTreeSet<NodeId>,
        promoted: BTreeSet<NodeId>,
    },
    /// Removes a node that is lost and is not a voter.
    Remove(NodeId),
}

/// A learner that lags by more entries than this is not promoted yet.
pub const PROMOTION_LAG_MAX: u64 = 1_000;

/// Returns the leader's next step; `None` when nothing has to change.
#[must_use]
pub fn next(standing: &Standing) -> Option<Step> {
    if standing.is_changing {
        return None;
    }
    standing
        .retire()
        .or_else(|| standing.replace())
        .or_else(|| standing.shrink())
        .or_else(|| standing.forget())
        .or_else(|| standing.improve())
}

/// Returns the successor of the lost `node`: the only `alive` node with the same host name,
/// provided that it is newer.
///
/// A machine that lost its disk often comes back at another address, but under its name. For
/// example, a pod of Kubernetes does. A name that several live nodes share proves nothing.
#[must_use]
pub fn namesake(
    names: &BTreeMap<NodeId, String>,
    alive: &BTreeSet<NodeId>,
    node: NodeId,
) -> Option<NodeId> {
    let name = names.get(&node)?;
    let mut living = alive
        .iter()
        .copied()
        .filter(|it| names.get(it) == Some(name));
    let found = living.next().filter(|found| *found > node);
    found.filter(|_| living.next().is_none())
}

impl Standing {
    /// Describes the cluster as this node knows it from its `status`, its state and the nodes' `liveness`.
    pub fn new(status: Status, view: &impl View, liveness: MemberLiveness) -> Result<Self, Fault> {
        let nodes = model::cluster::nodes(view)?;
        let retired = nodes.iter().filter(|(_, node)| node.is_retired);
        let retired = retired.map(|(id, _)| *id).collect();
        let zones = nodes.into_iter().map(|(id, node)| (id, node.info.zone));
        Ok(Self {
            leader: status.leader,
            membership: status.membership,
            voters: status.voters.into_iter().collect(),
            is_changing: status.is_changing,
            learners: status.learners.into_iter().collect(),
            addresses: status.addresses,
            replicated: match status.role {
                Role::Leader => status.replicated,
                Role::Voter | Role::Learner | Role::Outside => liveness.applied,
            },
            last_log_index: status.last_log_index,
            retired,
            alive: liveness.alive,
            silent: liveness.silent,
            lost: liveness.lost,
            voteless: liveness.voteless,
            steady: liveness.steady,
            unfit: liveness.unfit,
            // What a node says now is newer than what it said when it joined.
            zones: zones.chain(liveness.zones).collect(),
            names: liveness.names,
            round_trips: liveness.round_trips,
            voters_wanted: model::cluster::settings(view)?.voters as usize,
        })
    }

    /// Returns whether a majority of `voters` is alive.
    #[must_use]
    pub fn can_decide(&self, voters: &BTreeSet<NodeId>) -> bool {
        2 * voters.intersection(&self.alive).count() > voters.len()
    }

    /// Returns the live member that has the address or the name of `node`, which is then certainly gone. Its
    /// number must be higher: a new node is a member a moment before it is heard of, and the old one must not
    /// pass for its successor.
    fn successor(&self, node: NodeId) -> Option<NodeId> {
        // Nodes in different private networks may have the same address and name.
        if !self.silent.contains(&node) || self.is_outbound_only(node) {
            return None;
        }
        let address = self.addresses.get(&node)?;
        let is_alive = |other: &NodeId| *other > node && self.alive.contains(other);
        let mut others = self.addresses.iter().filter(|(other, _)| is_alive(other));
        let found = others.find(|(_, theirs)| *theirs == address);
        let at_address = found.map(|(other, _)| *other);
        at_address.or_else(|| {
            let namesake = namesake(&self.names, &self.alive, node)?;
            // No other node has checked a name. So a name alone takes a vote only if it gives it to a new node.
            let is_enough = if self.voters.contains(&node) {
                self.may_vote(namesake)
            } else {
                self.addresses.contains_key(&namesake) && !self.is_outbound_only(namesake)
            };
            is_enough.then_some(namesake)
        })
    }

    /// Returns whether this learner can become a voter.
    fn may_vote(&self, node: NodeId) -> bool {
        self.learners.contains(&node)
            && !self.voteless.contains(&node)
            && !self.is_outbound_only(node)
    }

    /// Returns whether the voters could not dial the advertised address of `node`.
    pub(crate) fn is_outbound_only(&self, node: NodeId) -> bool {
        self.addresses
            .get(&node)
            .copied()
            .is_some_and(is_outbound_only)
    }

    /// Returns the voters that are not retired.
    #[must_use]
    pub fn staying(&self) -> BTreeSet<NodeId> {
        self.voters.difference(&self.retired).copied().collect()
    }

    /// Removes retired voters, once a majority of the others is alive.
    fn retire(&self) -> Option<Step> {
        let stay = self.staying();
        if stay.len() == self.voters.len() || !self.can_decide(&stay) {
            return None;
        }
        Some(self.change_to(stay))
    }

    pub(crate) fn change_to(&self, voters: BTreeSet<NodeId>) -> Step {
        Step::SetVoters {
            promoted: voters.difference(&self.voters).copied().collect(),
            voters,
        }
    }

    /// Replaces a voter that is gone, or that should not vote.
    fn replace(&self) -> Option<Step> {
        if !self.can_decide(&self.voters) {
            return None;
        }
        for old in &self.voters {
            let successor = self.successor(*old);
            let is_due = self.lost.contains(old) || self.voteless.contains(old);
            if successor.is_none() && !is_due {
                continue;
            }
            let mut voters = self.voters.clone();
            voters.remove(old);
            let new = match successor.filter(|node| self.may_vote(*node)) {
                Some(successor) if self.has_caught_up(successor) => Some(successor),
                // It may copy data for hours, so it is not waited for when the old one is gone for long.
                Some(_) if !self.lost.contains(old) => None,
                Some(_) | None => self.candidate(&voters, &self.alive),
            };
            let is_certainly_gone = successor.is_some_and(|node| !self.may_vote(node));
            if new.is_none() && !is_certainly_gone {
                continue;
            }
            voters.extend(new);
            return Some(self.change_to(voters));
        }
        None
    }

    /// Demotes the voters that should not vote, if that leaves three. It is done in one step, because those may be
    /// about to stop.
    fn shrink(&self) -> Option<Step> {
        let rest: BTreeSet<NodeId> = self.voters.difference(&self.voteless).copied().collect();
        let is_due = rest.len() == 3 && rest.len() < self.voters.len();
        (is_due && self.can_decide(&self.voters) && self.can_decide(&rest))
            .then(|| self.change_to(rest))
    }

    /// Removes a learner that is gone. If it comes back, it becomes a member again.
    fn forget(&self) -> Option<Step> {
        let is_gone = |node: &&NodeId| {
            self.retired.contains(*node)
                || self.lost.contains(*node)
                || self.successor(**node).is_some()
        };
        self.learners
            .iter()
            .find(is_gone)
            .copied()
            .map(Step::Remove)
    }

    /// Returns by how many entries `node` is behind.
    pub(crate) fn lag(&self, node: NodeId) -> u64 {
        let replicated = self.replicated.get(&node).copied().unwrap_or(0);
        self.last_log_index.saturating_sub(replicated)
    }

    pub(crate) fn has_caught_up(&self, node: NodeId) -> bool {
        self.lag(node) <= PROMOTION_LAG_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().map(|id| NodeId(*id)).collect()
    }

    fn standing(voters: &[u64], learners: &[u64]) -> Standing {
        let mut alive = ids(voters);
        alive.extend(ids(learners));
        Standing {
            voters: ids(voters),
            learners: ids(learners),
            replicated: alive.iter().map(|id| (*id, 5_000)).collect(),
            last_log_index: 5_000,
            alive,
            voters_wanted: 3,
            ..Standing::default()
        }
    }

    fn voters(step: Option<Step>) -> Option<BTreeSet<NodeId>> {
        match step {
            Some(Step::SetVoters { voters, .. }) => Some(voters),
            Some(Step::Remove(_)) | None => None,
        }
    }

    #[test]
    fn a_learner_that_caught_up_votes_while_voters_are_wanted() {
        assert_eq!(voters(next(&standing(&[1], &[2]))), Some(ids(&[1, 2])));
        assert_eq!(next(&standing(&[1, 2, 3], &[4])), None);
    }

    #[test]
    fn a_learner_that_lags_or_is_silent_waits() {
        let mut lagging = standing(&[1], &[2]);
        lagging.replicated.insert(NodeId(2), 3_999);
        assert_eq!(next(&lagging), None);
        let mut silent = standing(&[1], &[2]);
        silent.alive.remove(&NodeId(2));
        assert_eq!(next(&silent), None);
    }

    #[test]
    fn a_retired_voter_leaves_then_is_forgotten() {
        let mut gone = standing(&[1, 2, 3], &[4]);
        gone.retired = ids(&[3]);
        gone.alive.remove(&NodeId(3));
        assert_eq!(voters(next(&gone)), Some(ids(&[1, 2])));
        let mut after = standing(&[1, 2], &[3, 4]);
        after.retired = ids(&[3]);
        assert_eq!(next(&after), Some(Step::Remove(NodeId(3))));
    }

    #[test]
    fn two_of_five_voters_that_should_not_vote_leave_together() {
        let mut five = standing(&[1, 2, 3, 4, 5], &[]);
        five.voters_wanted = 5;
        five.voteless = ids(&[2]);
        assert_eq!(next(&five), None, "a restart changes nothing");
        five.voteless = ids(&[2, 3]);
        assert_eq!(voters(next(&five)), Some(ids(&[1, 4, 5])));
        five.alive = ids(&[1, 2, 3, 4]);
        assert_eq!(voters(next(&five)), Some(ids(&[1, 4, 5])));
        five.alive = ids(&[1, 2, 3]);
        assert_eq!(next(&five), None, "the others have no majority");
        five.alive = ids(&[1, 4]);
        assert_eq!(next(&five), None, "the five have no majority");
    }

    #[test]
    fn nobody_leaves_when_the_rest_could_not_decide() {
        let mut cut = standing(&[1, 2, 3], &[]);
        cut.retired = ids(&[3]);
        cut.alive = ids(&[1]);
        assert_eq!(next(&cut), None);
    }

    #[test]
    fn a_silent_voter_keeps_its_vote_until_it_was_silent_for_long() {
        let mut silent = standing(&[1, 2, 3], &[4]);
        silent.alive = ids(&[1, 2, 4]);
        assert_eq!(next(&silent), None);
        silent.lost = ids(&[3]);
        assert_eq!(voters(next(&silent)), Some(ids(&[1, 2, 4])));
        // It also stays when no learner can take its place, or when the other voters are no majority.
        silent.learners.clear();
        assert_eq!(next(&silent), None);
        let mut cut = standing(&[1, 2, 3], &[4]);
        cut.alive = ids(&[1, 4]);
        cut.lost = ids(&[2, 3]);
        assert_eq!(next(&cut), None);
    }

    #[test]
    fn a_newcomer_replaces_the_voter_whose_address_it_has() {
        let mut wiped = standing(&[1, 2, 3], &[4]);
        let at = |port| SocketAddr::from(([10, 0, 0, 1], port));
        wiped.addresses = [(1, at(1)), (2, at(2)), (3, at(3)), (4, at(3))]
            .map(|(node, address)| (NodeId(node), address))
            .into();
        // While both seem to be alive, the address proves nothing, nor does it before the new node is heard
        // of.
        assert_eq!(next(&wiped), None);
        wiped.alive = ids(&[1, 2, 3]);
        wiped.silent = ids(&[4]);
        assert_eq!(next(&wiped), None);
        wiped.alive = ids(&[1, 2, 4]);
        wiped.silent = ids(&[3]);
        wiped.replicated.insert(NodeId(4), 10);
        assert_eq!(next(&wiped), None, "it has not caught up");
        wiped.replicated.insert(NodeId(4), 5_000);
        assert_eq!(voters(next(&wiped)), Some(ids(&[1, 2, 4])));
        // Node 4 never votes, so it cannot replace node 3: two voters are left.
        wiped.voteless = ids(&[4]);
        assert_eq!(voters(next(&wiped)), Some(ids(&[1, 2])));
        wiped.voters = ids(&[1, 2]);
        wiped.learners = ids(&[3, 4]);
        assert_eq!(next(&wiped), Some(Step::Remove(NodeId(3))));
    }

    #[test]
    fn a_newcomer_replaces_the_voter_whose_name_it_has() {
        let mut wiped = standing(&[1, 2, 3], &[4]);
        let at = |node: u8| SocketAddr::from(([10, 0, 0, node], 7001));
        wiped.addresses = [1_u8, 2, 3, 4]
            .map(|node| (NodeId(node.into()), at(node)))
            .into();
        let names = |names: [&str; 4]| (1..).map(NodeId).zip(names.map(str::to_owned)).collect();
        wiped.names = names(["a", "b", "c", "c"]);
        assert_eq!(next(&wiped), None, "both are alive");
        wiped.alive = ids(&[1, 2, 4]);
        wiped.silent = ids(&[3]);
        wiped.replicated.insert(NodeId(4), 10);
        assert_eq!(next(&wiped), None, "it has not caught up");
        let mut slow = wiped.clone();
        slow.learners.insert(NodeId(5));
        slow.alive.insert(NodeId(5));
        slow.replicated.insert(NodeId(5), 5_000);
        assert_eq!(next(&slow), None);
        slow.lost = ids(&[3]);
        assert_eq!(voters(next(&slow)), Some(ids(&[1, 2, 5])));
        wiped.replicated.insert(NodeId(4), 5_000);
        assert_eq!(voters(next(&wiped)), Some(ids(&[1, 2, 4])));
        let mut after = wiped.clone();
        after.voters = ids(&[1, 2, 4]);
        after.learners = ids(&[3]);
        assert_eq!(next(&after), Some(Step::Remove(NodeId(3))));

        // A name proves nothing if several living nodes have it, or if the other one votes or never may.
        let mut shared = wiped.clone();
        shared.names = names(["a", "c", "c", "c"]);
        assert_eq!(next(&shared), None);
        shared.names = names(["c", "c", "b", "d"]);
        shared.alive = ids(&[2, 3, 4]);
        shared.silent = ids(&[1]);
        assert_eq!(next(&shared), None);
        wiped.voteless = ids(&[4]);
        assert_eq!(next(&wiped), None);
    }

    #[test]
    fn an_outbound_only_node_neither_votes_nor_replaces_another() {
        let private = SocketAddr::from(([192, 168, 1, 2], 7001));
        let marked = transport::address::outbound_only(private);
        let mut shops = standing(&[1, 2, 3], &[4, 5]);
        shops.voters_wanted = 5;
        shops.addresses = [
            (NodeId(3), private),
            (NodeId(4), marked),
            (NodeId(5), marked),
        ]
        .into();
        shops.names = [3, 4, 5]
            .map(|node| (NodeId(node), "shop:7001".to_owned()))
            .into();
        assert_eq!(next(&shops), None);
        assert!(crate::role_reason::explain(&shops)[&NodeId(4)].contains("cannot dial"));
        shops.alive = ids(&[1, 2, 5]);
        shops.silent = ids(&[3, 4]);
        shops.lost = ids(&[3]);
        assert_eq!(next(&shops), None);
    }

    #[test]
    fn a_node_that_is_set_never_to_vote_does_not() {
        let mut small = standing(&[1], &[2]);
        small.voteless = ids(&[2]);
        assert_eq!(next(&small), None);
        let mut voting = standing(&[1, 2, 3], &[4]);
        voting.voteless = ids(&[2]);
        assert_eq!(voters(next(&voting)), Some(ids(&[1, 3, 4])));
    }
}
