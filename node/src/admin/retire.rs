//! The handler for `yin retire`: predicts the resulting quorum, and retires the node.
use anyhow::Result;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use model::cluster::RetireNode;
use model::engine::command::Operation;
use model::id::NodeId;
use raft::plan::{self, Standing, Step};
use serde::{Deserialize, Serialize};

use crate::admin::availability::Availability;
use crate::admin::context::{AdminState, ReadyNode, failure, unavailable};

/// More steps than the membership plan needs for one node.
const STEPS_MAX: usize = 16;

/// A request to retire a node.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct RetireRequest {
    pub(crate) node: u64,
    /// Only show what would change.
    pub(crate) is_dry_run: bool,
}

/// The voters, and how many failures they survive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct QuorumInfo {
    pub(crate) voters: Vec<u64>,
    pub(crate) voters_alive: usize,
    /// How many more voters may fail before writes stop.
    pub(crate) failures_left: i64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RetireResponse {
    pub(crate) before: QuorumInfo,
    pub(crate) after: QuorumInfo,
    /// The node was already retired, for example by a concurrent request.
    pub(crate) is_repeated: bool,
    /// The node that sent this response.
    pub(crate) contacted_node: u64,
}

impl QuorumInfo {
    fn of(standing: &Standing) -> Self {
        let voters_alive = standing.voters.intersection(&standing.alive).count();
        let majority = standing.voters.len() / 2 + 1;
        let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
        Self {
            voters: standing.voters.iter().map(|node| node.0).collect(),
            voters_alive,
            failures_left: count(voters_alive) - count(majority),
        }
    }
}

/// Checks that `node` can be retired or revoked now, and that the cluster accepts writes afterwards.
pub(crate) fn check(members: &Availability, node: NodeId) -> Result<(), String> {
    let standing = &members.standing;
    // `zones` has every node that was ever admitted. One that was removed as unreachable may still return.
    if !standing.zones.contains_key(&node) {
        return Err(format!(
            "node {node} has never been a member: `yin status` lists the members"
        ));
    }
    if !standing.can_decide(&standing.voters) {
        return Err(format!(
            "node {node} cannot be removed without a quorum: restart the other voters or, if they are permanently \
             lost, use `yin recover`"
        ));
    }
    let mut stay = standing.staying();
    if !stay.remove(&node) {
        return Ok(());
    }
    if stay.is_empty() {
        return Err(format!(
            "node {node} is the only voter: first add a node that may vote, with `cluster.voters` at 3 or 5"
        ));
    }
    members.check_majority(&stay, node).map_err(|missing| {
        let dead = stay.difference(&standing.alive).map(NodeId::to_string);
        let remedy = match dead.collect::<Vec<_>>().join(", ").as_str() {
            "" => "retry when all voters are ready".to_owned(),
            dead => format!("first restart node {dead}, or retire it if it is permanently lost"),
        };
        format!(
            "without node {node} the cluster would lose its quorum, and writes would stop ({missing}): {remedy}"
        )
    })
}

/// Returns the state of the cluster after the membership plan has done everything that follows from
/// retiring `node`.
fn without(members: Availability, node: NodeId) -> Result<Standing, String> {
    check(&members, node)?;
    let mut standing = members.standing;
    standing.retired.insert(node);
    for _ in 0..STEPS_MAX {
        match plan::next(&standing) {
            None => break,
            Some(Step::SetVoters { voters, .. }) => {
                let old = std::mem::replace(&mut standing.voters, voters);
                standing.learners.extend(old);
                let voters = &standing.voters;
                standing.learners.retain(|node| !voters.contains(node));
            }
            Some(Step::Remove(node)) => {
                standing.learners.remove(&node);
                standing.addresses.remove(&node);
            }
        }
    }
    Ok(standing)
}

pub(crate) async fn retire(
    State(state): State<AdminState>,
    ReadyNode(admin): ReadyNode,
    Json(request): Json<RetireRequest>,
) -> Result<Json<RetireResponse>, Response> {
    let node = NodeId(request.node);
    let members = Availability::now(&state, &admin).await;
    let members = members.map_err(unavailable)?;
    let before = QuorumInfo::of(&members.standing);
    let is_repeated = members.standing.retired.contains(&node);
    let after = without(members, node).map_err(|reason| failure(StatusCode::CONFLICT, reason))?;
    let after = QuorumInfo::of(&after);
    if !request.is_dry_run && !is_repeated {
        let retiring = Operation::RetireNode(RetireNode { node });
        admin.propose(retiring).await?;
        tracing::info!(target: "audit", peer = node.0, "a node was retired");
    }
    Ok(Json(RetireResponse {
        before,
        after,
        is_repeated,
        contacted_node: admin.me.0,
    }))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn ids(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn standing(voters: &[u64], learners: &[u64], alive: &[u64]) -> Availability {
        Availability::of(voters, learners, alive)
    }

    #[test]
    fn consequences_are_reported_in_advance() {
        let after = without(standing(&[1, 2, 3], &[4], &[1, 2, 4]), NodeId(3)).unwrap();
        assert_eq!(after.voters, ids(&[1, 2, 4]));
        let after = without(standing(&[1, 2, 3], &[], &[1, 2]), NodeId(3)).unwrap();
        assert_eq!((after.voters, after.learners), (ids(&[1, 2]), ids(&[])));
    }

    #[test]
    fn a_node_that_was_retired_can_be_retired_again() {
        let mut leaving = standing(&[1, 2, 3], &[], &[1, 2, 3]);
        leaving.standing.retired = ids(&[3]);
        let after = without(leaving, NodeId(3)).unwrap();
        assert_eq!(after.voters, ids(&[1, 2]));
        let mut gone = standing(&[1, 2], &[], &[1, 2]);
        let unknown = without(gone.clone(), NodeId(3)).unwrap_err();
        assert!(unknown.contains("never been a member"), "{unknown}");
        gone.standing.zones.insert(NodeId(3), String::new());
        let forgotten = without(gone.clone(), NodeId(3)).unwrap();
        assert_eq!(forgotten.retired, ids(&[3]), "it could have come back");
        gone.standing.retired = ids(&[3]);
        let after = without(gone, NodeId(3)).unwrap();
        assert_eq!(after.voters, ids(&[1, 2]));
    }

    #[test]
    fn a_change_that_would_stop_all_writes_is_rejected() {
        let dead = without(standing(&[1, 2, 3], &[], &[1, 2]), NodeId(2)).unwrap_err();
        assert!(dead.contains("restart node 3"), "{dead}");
        let last = without(standing(&[1], &[], &[1]), NodeId(1)).unwrap_err();
        assert!(last.contains("only voter"), "{last}");
        let stuck = without(standing(&[1, 2], &[], &[1]), NodeId(2)).unwrap_err();
        assert!(stuck.contains("yin recover"), "{stuck}");
        let mut draining = standing(&[1, 2, 3], &[], &[1, 2, 3]);
        draining.unavailable.insert(NodeId(3), "is leaving");
        assert!(without(draining.clone(), NodeId(3)).is_ok());
        let reason = without(draining, NodeId(2)).unwrap_err();
        assert!(reason.contains("node 3 is leaving"), "{reason}");
    }
}
