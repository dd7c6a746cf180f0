//! Selects the best set of voters: enough of them, spread across zones. This is part of the membership plan.
//!
//! For example, nodes 1 and 2 are in zone eu, node 3 is in us, and node 4 is in asia. Nodes 1, 2 and 3 are
//! voters because they joined first, so losing eu would lose the majority. Node 4 therefore replaces node 2 as
//! a voter, after which the cluster survives the loss of any one zone.
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use model::id::NodeId;

use crate::members::plan::{Standing, Step};

/// How good a set of voters is. The first field that differs decides, and greater is better.
///
/// A vote is only added, moved or taken away if this gets greater. So the plan comes to an end, and moves no
/// vote to and fro.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct VoterRank {
    /// Voters beyond the wanted number.
    surplus: Reverse<usize>,
    /// Any one zone may be lost, and a majority is left.
    survives_a_zone: bool,
    /// How many voters may fail.
    failures: usize,
    /// Two nodes both vote, so that each write is on two disks.
    disks: usize,
    /// An even number of voters survives no more failures than one less.
    size: Reverse<usize>,
    /// The sum of the squares of the voters in each zone. For three voters: 3 in three zones, 5 in two, 9 in
    /// one.
    crowding: Reverse<usize>,
}

impl Standing {
    /// Returns the zone of `node`; empty if it names none.
    #[must_use]
    pub fn zone(&self, node: NodeId) -> &str {
        self.zones.get(&node).map_or("", String::as_str)
    }

    /// Adds, moves or takes away a vote if that makes the voters better.
    pub(crate) fn improve(&self) -> Option<Step> {
        let now = self.rank(&self.voters);
        let changes = [
            self.with_more(1),
            self.with_one_moved(),
            // From three voters to five, and back.
            self.with_more(2),
            self.with_fewer(1),
            self.with_fewer(2),
        ];
        let mut changes = changes.into_iter().flatten();
        let better = changes.find(|voters| self.rank(voters) > now)?;
        Some(self.change_to(better))
    }

    /// Returns which learner among `nodes` should vote beside `voters`. If several are equally good, it is
    /// the one nearest to the leader, and then the one that has replicated most.
    pub(crate) fn candidate(
        &self,
        voters: &BTreeSet<NodeId>,
        nodes: &BTreeSet<NodeId>,
    ) -> Option<NodeId> {
        let learners = self.learners.intersection(nodes).copied();
        let fit = learners.filter(|node| !voters.contains(node) && self.may_be_promoted(*node));
        fit.max_by_key(|node| {
            let mut more = voters.clone();
            more.insert(*node);
            let replicated = self.replicated.get(node).copied();
            (self.rank(&more), Reverse(self.distance(*node)), replicated)
        })
    }

    fn may_be_promoted(&self, node: NodeId) -> bool {
        self.alive.contains(&node)
            && !self.retired.contains(&node)
            && !self.voteless.contains(&node)
            && !self.is_outbound_only(node)
            && !self.unfit.contains_key(&node)
            && self.has_caught_up(node)
    }

    fn rank(&self, voters: &BTreeSet<NodeId>) -> VoterRank {
        let mut zones: BTreeMap<&str, usize> = BTreeMap::new();
        for voter in voters {
            *zones.entry(self.zone(*voter)).or_default() += 1;
        }
        let size = voters.len();
        let majority = size / 2 + 1;
        let largest = zones.values().copied().max().unwrap_or(0);
        VoterRank {
            surplus: Reverse(size.saturating_sub(self.voters_wanted)),
            survives_a_zone: size - largest >= majority,
            failures: size.saturating_sub(majority),
            disks: size.min(2),
            size: Reverse(size),
            crowding: Reverse(zones.values().map(|voters| voters * voters).sum()),
        }
    }

    /// Returns the round trip to the leader in steps of 10 ms, so that small differences do not count.
    fn distance(&self, node: NodeId) -> u128 {
        let leader = self.leader;
        let time = leader.and_then(|leader| self.round_trips.between(leader, node));
        time.unwrap_or_default().as_millis() / 10
    }

    fn with_more(&self, count: usize) -> Option<BTreeSet<NodeId>> {
        let mut voters = self.voters.clone();
        for _ in 0..count {
            voters.insert(self.candidate(&voters, &self.alive)?);
        }
        Some(voters)
    }

    /// Moves one vote. All other voters must be alive, because the old and the new voters have to agree on
    /// it.
    fn with_one_moved(&self) -> Option<BTreeSet<NodeId>> {
        let moved = self.removable(&self.voters).filter_map(|old| {
            let mut voters = self.voters.clone();
            voters.remove(&old);
            if !voters.is_subset(&self.alive) {
                return None;
            }
            voters.insert(self.candidate(&voters, &self.steady)?);
            let is_unwell = !self.alive.contains(&old) || self.unfit.contains_key(&old);
            Some((
                (self.rank(&voters), is_unwell, self.distance(old), old),
                voters,
            ))
        });
        let best = moved.max_by_key(|(worth, _)| *worth);
        best.map(|(_, voters)| voters)
    }

    fn with_fewer(&self, count: usize) -> Option<BTreeSet<NodeId>> {
        let mut voters = self.voters.clone();
        for _ in 0..count {
            let gone = self.removable(&voters).max_by_key(|node| {
                let mut rest = voters.clone();
                rest.remove(node);
                (!self.alive.contains(node), self.rank(&rest), *node)
            })?;
            voters.remove(&gone);
        }
        voters.is_subset(&self.alive).then_some(voters)
    }

    /// The leader keeps its vote: a zone with too many voters always has another one.
    fn removable(&self, voters: &BTreeSet<NodeId>) -> impl Iterator<Item = NodeId> {
        let leader = self.leader;
        let voters = voters.iter().copied();
        voters.filter(move |voter| Some(*voter) != leader)
    }
}
