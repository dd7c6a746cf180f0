//! Ensures that only voters become leaders. A certificate proves a node's identity, but not that it is a voter.
//! So when a node requests votes or sends entries as a leader, this node looks it up in the membership.
//!
//! The local membership may be outdated if this node was offline. Before it rejects a request, it therefore
//! queries the voters that it knows for a newer membership. It rejects the request once a majority has
//! responded and none of them lists the sender as a voter: a change that promoted the sender would be in one of
//! their logs. If too few respond, it accepts the request, because a new leader may need this node's vote.
use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::Instant;
use transport::network::{HandlerError, PeerId};

use crate::codec::{self, WireLogId};
use crate::core::{Core, Raft};
use crate::message::service;

/// How many times newer memberships are requested. Each one could name voters that know the next.
const ROUNDS_MAX: usize = 4;

/// The voters that a node knows of.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Voters {
    /// The log entry that made them voters. It may never have been committed.
    since: Option<WireLogId>,
    /// Two sets while the voters are changing, otherwise one.
    sets: Vec<BTreeSet<u64>>,
    /// The voters in the last membership that this node has applied.
    applied: BTreeSet<u64>,
}

impl Voters {
    /// Returns the voters of the newest membership in this node's log, and of the last one applied.
    pub(crate) fn known(core: &Core, raft: &Raft) -> Self {
        let applied = match core.applied.durability.membership() {
            Ok(membership) => membership.voter_ids().collect(),
            Err(fault) => {
                tracing::warn!(%fault, "could not read the set of voters");
                BTreeSet::new()
            }
        };
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let config = &metrics.membership_config;
        Self {
            since: config.log_id().map(WireLogId::from),
            sets: config.get_joint_config().clone(),
            applied,
        }
    }

    fn contain(&self, node: u64) -> bool {
        let mut sets = self.sets.iter().chain([&self.applied]);
        sets.any(|set| set.contains(&node))
    }

    /// Returns whether `nodes` are a majority of one set. Then no later voters were agreed on without one of them.
    fn need_one_of(&self, nodes: &BTreeSet<u64>) -> bool {
        let mut sets = self.sets.iter();
        sets.any(|set| 2 * set.intersection(nodes).count() > set.len())
    }
}

/// The verdict on the last node that was not known as a voter.
#[derive(Default)]
pub(crate) struct VoterCheck(Mutex<Option<Verdict>>);

#[derive(Clone)]
struct Verdict {
    node: u64,
    /// Whether the node may lead; `None` until that is known.
    may_lead: watch::Receiver<Option<bool>>,
    until: Instant,
}

/// Checks that `from` is a voter, as far as this node can tell.
///
/// # Errors
/// When it is not a voter.
pub(crate) async fn check(core: &Arc<Core>, raft: &Raft, from: PeerId) -> Result<(), HandlerError> {
    let node = from.0;
    // A node that already leads was a voter when it began, and may finish.
    if core.leader().leader == Some(node) || is_known_to_vote(raft, node) {
        return Ok(());
    }
    let mut may_lead = evaluate(core, raft, node);
    let may_lead = may_lead.wait_for(Option::is_some).await;
    // Without a verdict, this replica is stopping.
    if may_lead.is_ok_and(|may_lead| *may_lead == Some(true)) {
        return Ok(());
    }
    Err(HandlerError(format!(
        "node {node} is not a voter, so it cannot be the leader"
    )))
}

/// Finds out whether `node` may lead, or returns a recent verdict. It continues when the waiting request is
/// dropped, because the next one needs the verdict too.
fn evaluate(core: &Arc<Core>, raft: &Raft, node: u64) -> watch::Receiver<Option<bool>> {
    let mut evaluated = core.candidates.0.lock();
    let last = evaluated.as_ref();
    if let Some(last) = last.filter(|it| it.node == node && Instant::now() < it.until) {
        return last.may_lead.clone();
    }
    let (report, may_lead) = watch::channel(None);
    *evaluated = Some(Verdict {
        node,
        may_lead: may_lead.clone(),
        until: Instant::now() + core.election(),
    });
    let core = Arc::clone(core);
    let raft = raft.clone();
    tokio::spawn(async move {
        let mut stopping = core.stopping.subscribe();
        tokio::select! {
            _ = stopping.wait_for(|is_stopping| *is_stopping) => {}
            may_lead = may_lead_by_all(&core, &raft, node) => {
                if !may_lead {
                    tracing::warn!(peer = node, "rejected a vote or append request from a node that is not a voter");
                }
                report.send_replace(Some(may_lead));
            }
        }
    });
    may_lead
}

/// A node that knows no voters yet follows the first leader that it hears from.
fn is_known_to_vote(raft: &Raft, node: u64) -> bool {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let sets = metrics.membership_config.get_joint_config();
    let mut sets = sets.iter().filter(|set| !set.is_empty()).peekable();
    sets.peek().is_none() || sets.any(|set| set.contains(&node))
}

async fn may_lead_by_all(core: &Core, raft: &Raft, node: u64) -> bool {
    let mut newest = Voters::known(core, raft);
    let mut heard = BTreeSet::from([core.me()]);
    for _ in 0..ROUNDS_MAX {
        if newest.contain(node) {
            return true;
        }
        let others = newest.sets.iter().flatten().copied();
        let others: BTreeSet<u64> = others.filter(|it| !heard.contains(it)).collect();
        let responses = join_all(others.into_iter().map(|other| fetch_voters(core, other))).await;
        let before = newest.since;
        for (other, voters) in responses.into_iter().flatten() {
            heard.insert(other);
            if voters.since > newest.since {
                newest = voters;
            }
        }
        if newest.since == before {
            break;
        }
    }
    newest.contain(node) || !newest.need_one_of(&heard)
}

async fn fetch_voters(core: &Core, node: u64) -> Option<(u64, Voters)> {
    let timeout = core.heartbeat() * 3;
    let requested = core
        .network
        .request(PeerId(node), service::VOTERS, Bytes::new(), timeout);
    // Without a response, nothing is known.
    let response = requested.await.ok()?;
    match codec::decode("the voters", &response) {
        Ok(voters) => Some((node, voters)),
        Err(error) => {
            tracing::warn!(peer = node, %error, "could not decode a response");
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_of_either_set_must_have_agreed() {
        let voters = |sets: &[&[u64]]| Voters {
            since: None,
            sets: sets
                .iter()
                .map(|set| set.iter().copied().collect())
                .collect(),
            applied: [9].into(),
        };
        let three = voters(&[&[1, 2, 3]]);
        assert!(three.need_one_of(&[1, 2].into()) && !three.need_one_of(&[1].into()));
        let joint = voters(&[&[1, 2, 3], &[3, 4, 5]]);
        assert!(joint.need_one_of(&[3, 4].into()) && !joint.need_one_of(&[1, 4].into()));
        assert!(joint.contain(5) && joint.contain(9) && !joint.contain(6));
    }
}
