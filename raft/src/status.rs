//! Builds the status of a replica from openraft's metrics.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use model::id::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant, RaftMetrics, ServerState};

use crate::core::Core;
use crate::interface::{MembershipId, Role, Status};
use crate::options::DiskSpace;
use crate::types::{Types, index_of};

/// Returns the current status. While openraft does not run, its membership is the last known one.
pub(crate) fn now(core: &Core) -> Status {
    let mut status = match core.raft() {
        Ok(raft) => of(core.me(), &raft.metrics().borrow_watched()),
        Err(_) => {
            let known = core.status.borrow().clone();
            Status {
                leader: None,
                quorum_age_ms: None,
                replicated: BTreeMap::new(),
                role: at_rest(known.role),
                ..known
            }
        }
    };
    if core.applied.disk.stall().is_some()
        && let Some(vote) = core.election_timer.lock().leader()
        && vote.leader_id.term > status.term
    {
        // openraft reports a new leader only after it has synced the vote.
        status.leader = Some(NodeId(vote.leader_id.voted_for));
        status.term = vote.leader_id.term;
        status.role = at_rest(status.role);
        status.quorum_age_ms = None;
        status.replicated = BTreeMap::new();
    }
    status.applied_index = core.applied.progress.applied();
    status.committed_index = status.committed_index.max(status.applied_index);
    status.stopped = core.stopped();
    status.rejected = core.applied.state.rejected();
    status.is_disk_low = core.is_disk_low();
    status.is_recovered = *core.is_recovered.borrow();
    status
}

/// Publishes the status, unless only ages changed.
pub(crate) fn publish(core: &Core) {
    let mut status = now(core);
    core.status.send_if_modified(|known| {
        let age = std::mem::replace(&mut known.quorum_age_ms, status.quorum_age_ms);
        let is_changed = *known != status;
        // An age that appears or disappears is a change; a growing age is not.
        let is_news = is_changed || age.is_some() != status.quorum_age_ms.is_some();
        std::mem::swap(known, &mut status);
        is_news
    });
}

/// Checks whether this node's disk has space, and reports a change.
pub(crate) fn check_disk(core: &Core) {
    let is_low = core.applied.disk_space() != DiskSpace::Sufficient;
    if core.is_disk_low.swap(is_low, Ordering::Relaxed) == is_low {
        return;
    }
    if is_low {
        tracing::error!(
            "the disk is nearly full; this node rejects new content until space is freed"
        );
    } else {
        tracing::info!("disk space is available again");
    }
    publish(core);
}

/// Returns the role of a node that cannot take part now.
fn at_rest(role: Role) -> Role {
    match role {
        Role::Leader | Role::Voter => Role::Voter,
        Role::Learner => Role::Learner,
        Role::Outside => Role::Outside,
    }
}

fn of(me: u64, metrics: &RaftMetrics<Types>) -> Status {
    let membership = metrics.membership_config.membership();
    let voters: BTreeSet<u64> = membership.voter_ids().collect();
    let role = if metrics.state == ServerState::Leader {
        Role::Leader
    } else if voters.contains(&me) {
        Role::Voter
    } else if membership.get_node(&me).is_some() {
        Role::Learner
    } else {
        Role::Outside
    };
    let committed = metrics.cluster_committed.max(metrics.local_committed);
    Status {
        role,
        leader: metrics.current_leader.map(NodeId),
        term: metrics.current_term,
        last_log_index: metrics.last_log_index.unwrap_or(0),
        committed_index: index_of(committed.as_ref()),
        applied_index: index_of(metrics.last_applied.as_ref()),
        snapshot_index: index_of(metrics.snapshot.as_ref()),
        purged_index: index_of(metrics.purged.as_ref()),
        membership: MembershipId::of(&metrics.membership_config),
        voters: voters.into_iter().map(NodeId).collect(),
        is_changing: metrics.membership_config.get_joint_config().len() > 1,
        learners: membership.non_write_voter_ids().map(NodeId).collect(),
        addresses: membership
            .nodes()
            .map(|(node, member)| (NodeId(*node), member.address))
            .collect(),
        replicated: metrics
            .replication
            .iter()
            .flatten()
            .filter(|(node, _)| **node != me)
            .map(|(node, id)| (NodeId(*node), index_of(id.as_ref())))
            .collect(),
        quorum_age_ms: metrics.last_quorum_acked.map(|acked| {
            let age = acked.into_inner().elapsed().as_millis();
            u64::try_from(age).unwrap_or(u64::MAX)
        }),
        stopped: None,
        rejected: None,
        is_disk_low: false,
        is_recovered: false,
    }
}
