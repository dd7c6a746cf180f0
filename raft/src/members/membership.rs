//! Membership changes and leadership transfers. The leader performs them; other nodes forward requests to it.
//!
//! Each request specifies the desired result, so it can safely be retried after a lost response. It is
//! rejected if the membership does not meet its [precondition](super::change).
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;
use std::time::Duration;

use model::engine::level;
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, InitializeError, RaftError};
use openraft::raft::Precondition;
use tokio::time::Instant;
use transport::network::{Error as NetworkError, PeerId};

use crate::codec;
use crate::core::{Core, Raft};
use crate::election;
use crate::interface::{Consistency, Error};
use crate::leader_breaker::RequestOrigin;
use crate::members::change::Change;
use crate::members::maintenance;
use crate::members::member_survey::{self, Members};
use crate::message::{Admin, AdminOutcome, service};
use crate::read::{self, session_lease};
use crate::store::snapshot_schedule;
use crate::time::stamp::ClockReading;
use crate::types::{Member, StoredMembership, Types, index_of};

/// How long a change may take: a new voter first needs the entries that it lacks.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Has the leader carry out `change`.
///
/// # Errors
/// As [`crate::replica::Replica::add_learner`].
pub(crate) async fn change(core: &Arc<Core>, change: Change) -> Result<(), Error> {
    let deadline = Instant::now() + TIMEOUT;
    let mut leadership = core.leadership.subscribe();
    let mut doubt = None;
    let mut obstacle = "no leader accepted the request".to_owned();
    loop {
        let leader = leadership.borrow_and_update().leader;
        let outcome = match leader {
            Some(leader) if leader == core.me() => {
                let timeout = deadline.saturating_duration_since(Instant::now());
                change_as_leader(core, change.clone(), timeout).await
            }
            Some(leader) => forward_to_leader(core, leader, &change, deadline).await,
            None => {
                if let Some(reason) = core.stopped() {
                    return Err(Error::Stopped { reason });
                }
                AdminOutcome::NotLeader { leader: None }
            }
        };
        match outcome {
            AdminOutcome::Done => return Ok(()),
            // An earlier attempt may have taken effect before another change replaced it.
            AdminOutcome::Rejected { reason } if doubt.is_some() => {
                return Err(Error::Unknown { reason });
            }
            AdminOutcome::Rejected { reason } => return Err(core.unavailable(reason)),
            AdminOutcome::NotLeader { .. } => {}
            AdminOutcome::Later { reason } => obstacle = reason,
            AdminOutcome::Unknown { reason } => doubt = Some(reason),
        }
        let until = deadline.min(Instant::now() + core.heartbeat());
        let _ = tokio::time::timeout_at(until, leadership.changed()).await;
        if Instant::now() >= deadline {
            return Err(match doubt {
                Some(reason) => Error::Unknown { reason },
                None => core.unavailable(obstacle),
            });
        }
    }
}

/// Starts a new cluster with this node as its only voter.
///
/// # Errors
/// As [`crate::replica::Replica::bootstrap`].
pub(crate) async fn bootstrap(core: &Core, address: SocketAddr) -> Result<(), Error> {
    let raft = core.raft()?;
    let members = BTreeMap::from([(core.me(), Member { address })]);
    match raft.initialize(members).await {
        Ok(()) => {}
        // There is a cluster already, from this start or an earlier one.
        Err(RaftError::APIError(InitializeError::NotAllowed(_))) => return Ok(()),
        Err(RaftError::APIError(error)) => return Err(core.unavailable(error.to_string())),
        Err(RaftError::Fatal(fatal)) => {
            return Err(Error::Stopped {
                reason: fatal.to_string(),
            });
        }
    }
    let mut leadership = core.leadership.subscribe();
    let leads = leadership.wait_for(|now| now.leader == Some(core.me()));
    let deadline = Instant::now() + core.election() * 4;
    // The result holds a lock on the watch, so it must be dropped on this line.
    let leads = tokio::time::timeout_at(deadline, leads).await.is_ok();
    // Once its first own entry is applied, this leader can commit.
    if leads && core.applied.progress.reach(1, deadline).await {
        return Ok(());
    }
    Err(core.unavailable("this node did not become leader in time"))
}

async fn forward_to_leader(
    core: &Core,
    leader: u64,
    change: &Change,
    deadline: Instant,
) -> AdminOutcome {
    let (service, body) = match change.precondition {
        None => (service::ADMIN, codec::encode(&change.admin)),
        Some(precondition) if core.level().is_ok_and(|it| it >= level::V0_14) => (
            service::ADMIN_IF,
            codec::encode(&(&change.admin, precondition)),
        ),
        Some(_) => match check_before_forwarding(core, change).await {
            Some(outcome) => return outcome,
            None => (service::ADMIN, codec::encode(&change.admin)),
        },
    };
    let timeout = deadline.saturating_duration_since(Instant::now());
    let request = core.network.request(PeerId(leader), service, body, timeout);
    match request.await {
        Ok(response) => codec::decode("an admin response", &response).unwrap_or_else(|error| {
            AdminOutcome::Unknown {
                reason: error.to_string(),
            }
        }),
        Err(NetworkError::Unreachable { .. } | NetworkError::Rejected { .. }) => {
            AdminOutcome::NotLeader { leader: None }
        }
        Err(error @ NetworkError::NoResponse { .. }) => AdminOutcome::Unknown {
            reason: error.to_string(),
        },
    }
}

/// Checks `change` against the latest committed membership, because a leader of 0.13 knows no preconditions. Only a
/// change that overtakes this one on its way there escapes the check.
async fn check_before_forwarding(core: &Core, change: &Change) -> Option<AdminOutcome> {
    let later = |reason| Some(AdminOutcome::Later { reason });
    let current = read::read(
        core,
        RequestOrigin::Node,
        Consistency::Linearizable,
        core.election(),
    );
    if let Err(error) = current.await {
        return later(error.to_string());
    }
    match core.applied.durability.membership() {
        Ok(applied) => change.outcome_on(&applied, &applied),
        Err(error) => later(error.to_string()),
    }
}

/// Carries out `change` if this node leads, even if the caller goes away: a change that stopped half
/// way would leave two majorities in force.
pub(crate) async fn change_as_leader(
    core: &Arc<Core>,
    change: Change,
    timeout: Duration,
) -> AdminOutcome {
    let raft = match core.raft() {
        Ok(raft) => raft,
        Err(_) => return AdminOutcome::NotLeader { leader: None },
    };
    let leader = core.leader().leader;
    if leader != Some(core.me()) {
        return AdminOutcome::NotLeader { leader };
    }
    let doing = {
        let core = Arc::clone(core);
        tokio::spawn(async move { run(&core, &raft, change).await })
    };
    match tokio::time::timeout(timeout, doing).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(error)) => AdminOutcome::Unknown {
            reason: format!("the operation was aborted: {error}"),
        },
        Err(_) => AdminOutcome::Unknown {
            reason: "the operation timed out".to_owned(),
        },
    }
}

async fn run(core: &Core, raft: &Raft, change: Change) -> AdminOutcome {
    tracing::info!(admin = ?change.admin, "membership change");
    let (Break(outcome) | Continue(outcome)) = try_run(core, raft, &change).await;
    outcome
}

async fn try_run(
    core: &Core,
    raft: &Raft,
    change: &Change,
) -> ControlFlow<AdminOutcome, AdminOutcome> {
    let check = || check(core, raft, change);
    let done = match change.admin {
        Admin::TransferLeader { to } => return Break(transfer(core, raft, to).await),
        Admin::AcceptClocks => {
            return Break(maintenance::accept_clocks(core, &members_of(raft)).await);
        }
        Admin::AddLearner { node, address } => {
            // This may take a while, so the check comes after it.
            if member_of(raft, node).is_none() {
                snapshot_schedule::before_newcomer(core).await;
            }
            set_address(raft, &*check()?, node, address).await
        }
        Admin::SetVoters { ref voters } => {
            let done = propose(raft, &*check()?, voters.clone().into(), true).await;
            if done.is_ok() && !voters.contains(&core.me()) {
                step_down(core, raft).await;
            }
            done
        }
        Admin::Remove { node } => {
            check()?;
            let Some(term) = session_lease::leader::dismiss(core, node).await else {
                return Break(AdminOutcome::Later {
                    reason: "this node has only just become the leader".to_owned(),
                });
            };
            // That may have taken a second, in which another change may have begun.
            let removed = async { Continue(remove(raft, &*check()?, node).await) }.await;
            session_lease::leader::readmit(core, term, node);
            removed?
        }
        Admin::SetAddress { node, address } => {
            let observed = check()?;
            if observed.get_node(&node).is_none() {
                return Break(AdminOutcome::Rejected {
                    reason: format!("node {node} is not a member"),
                });
            }
            set_address(raft, &observed, node, address).await
        }
    };
    Continue(done.map_or_else(not_done, |()| AdminOutcome::Done))
}

/// Returns the membership on top of which this leader may propose `change`, or else the outcome.
///
/// Suppose that a change is half way, and that its new voters do not include this leader. Another
/// change would remove it from the membership while it still leads, which openraft does not allow
/// for.
fn check(
    core: &Core,
    raft: &Raft,
    change: &Change,
) -> ControlFlow<AdminOutcome, Arc<StoredMembership>> {
    if !election::is_active(core, raft) {
        return Break(AdminOutcome::NotLeader { leader: None });
    }
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let current = &metrics.membership_config;
    if current.get_node(&core.me()).is_none() {
        // This node was removed a moment ago. The next leader can do it.
        return Break(AdminOutcome::NotLeader { leader: None });
    }
    match change.outcome_on(current, &metrics.committed_membership_config) {
        Some(outcome) => Break(outcome),
        None => Continue(Arc::clone(current)),
    }
}

type Changed = Result<(), RaftError<Types, ClientWriteError<Types>>>;

/// Commits `edit`, unless the membership differs from the `observed` one. Returns once this node's status shows it,
/// so that the caller can plan the next change.
async fn propose(
    raft: &Raft,
    observed: &StoredMembership,
    edit: ChangeMembers<u64, Member>,
    keeps_learners: bool,
) -> Changed {
    let unchanged = Precondition::LastMembershipLogId {
        last_membership_log_id: *observed.log_id(),
    };
    let done = raft
        .change_membership_if(edit, keeps_learners, [unchanged])
        .await?;
    let mut metrics = raft.metrics();
    loop {
        let shown = *metrics.borrow_watched().membership_config.log_id();
        if shown >= Some(done.log_id) || metrics.changed().await.is_err() {
            return Ok(());
        }
    }
}

async fn remove(raft: &Raft, observed: &StoredMembership, node: u64) -> Changed {
    let nodes = BTreeSet::from([node]);
    let edit = if observed.voter_ids().any(|voter| voter == node) {
        ChangeMembers::RemoveVoters(nodes)
    } else {
        ChangeMembers::RemoveNodes(nodes)
    };
    propose(raft, observed, edit, false).await
}

/// A node that is not a member becomes a learner.
async fn set_address(
    raft: &Raft,
    observed: &StoredMembership,
    node: u64,
    address: SocketAddr,
) -> Changed {
    let nodes = BTreeMap::from([(node, Member { address })]);
    propose(raft, observed, ChangeMembers::SetNodes(nodes), true).await
}

/// Ends a change of the voters that a dead leader left half way. Until then, a majority of the old
/// voters has to agree as well, so the loss of one more node may stop the cluster. `seen` is the
/// index of the change at the last check: if it has moved since, a leader is still at work.
pub(crate) async fn finish(core: &Core, raft: &Raft, seen: &mut Option<u64>) {
    let observed = Arc::clone(&raft.metrics().borrow_watched().membership_config);
    let configs = observed.get_joint_config();
    let voters = configs.last().filter(|_| configs.len() > 1).cloned();
    let index = observed
        .log_id()
        .filter(|_| voters.is_some())
        .map(|id| index_of(Some(&id)));
    let is_stuck = std::mem::replace(seen, index) == index;
    let Some(voters) = voters.filter(|_| is_stuck) else {
        return;
    };
    tracing::warn!(?voters, "completing an interrupted membership change");
    let finishing = propose(raft, &observed, voters.into(), true);
    match tokio::time::timeout(core.election() * 4, finishing).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::warn!(%error, "the membership change is still incomplete"),
        Err(_) => tracing::warn!("the membership change is still incomplete: no quorum"),
    }
}

fn not_done(error: RaftError<Types, ClientWriteError<Types>>) -> AdminOutcome {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
            AdminOutcome::NotLeader {
                leader: forward.leader_id,
            }
        }
        RaftError::APIError(ClientWriteError::ChangeMembershipError(
            error @ (ChangeMembershipError::InProgress(_)
            | ChangeMembershipError::UncommittedLeaderLog(_)),
        )) => AdminOutcome::Later {
            reason: error.to_string(),
        },
        // The next attempt checks the request against the newer membership.
        RaftError::APIError(error @ ClientWriteError::PreconditionFailed(_)) => {
            AdminOutcome::Later {
                reason: error.to_string(),
            }
        }
        RaftError::APIError(error @ ClientWriteError::ChangeMembershipError(_)) => {
            AdminOutcome::Rejected {
                reason: error.to_string(),
            }
        }
        RaftError::APIError(error @ ClientWriteError::LogEntryDiscarded(_)) => {
            AdminOutcome::Unknown {
                reason: error.to_string(),
            }
        }
        RaftError::Fatal(error) => AdminOutcome::Unknown {
            reason: error.to_string(),
        },
    }
}

/// Returns the voters and the learners, as far as this node knows.
pub(crate) fn members_of(raft: &Raft) -> Members {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let membership = metrics.membership_config.membership();
    Members {
        voters: membership.voter_ids().collect(),
        learners: membership.non_write_voter_ids().collect(),
    }
}

/// Returns a member's address, as far as this node knows it.
fn member_of(raft: &Raft, node: u64) -> Option<Member> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    metrics.membership_config.get_node(&node).cloned()
}

fn voters_of(raft: &Raft) -> BTreeSet<u64> {
    raft.metrics()
        .borrow_watched()
        .membership_config
        .voter_ids()
        .collect()
}

/// Hands leadership over; returns when another node leads.
async fn transfer(core: &Core, raft: &Raft, to: Option<u64>) -> AdminOutcome {
    let me = core.me();
    if to == Some(me) {
        return AdminOutcome::Done;
    }
    let others: BTreeSet<u64> = voters_of(raft).into_iter().filter(|it| *it != me).collect();
    let target = match to {
        Some(to) if others.contains(&to) => to,
        Some(to) => {
            return AdminOutcome::Rejected {
                reason: format!("node {to} is not a voter, so it cannot be the leader"),
            };
        }
        // Only voters that respond: one that died a moment ago may have the longest log.
        None => match furthest(raft, &with_space(core, &others).await) {
            Some(target) => target,
            None => {
                return AdminOutcome::Rejected {
                    reason: "no other voter is available to become the leader".to_owned(),
                };
            }
        },
    };
    if let Err(error) = raft.trigger().transfer_leader(target).await {
        return AdminOutcome::Unknown {
            reason: error.to_string(),
        };
    }
    tracing::info!(to = target, "transferring leadership");
    let mut leadership = core.leadership.subscribe();
    let is_other = leadership.wait_for(|now| now.leader.is_some_and(|leader| leader != me));
    if tokio::time::timeout(core.election(), is_other)
        .await
        .is_ok()
    {
        return AdminOutcome::Done;
    }
    // openraft takes no writes until another node leads. It sends no heartbeats either, so the other voters
    // are about to elect one.
    AdminOutcome::Rejected {
        reason: format!("node {target} did not take over in time"),
    }
}

/// Hands leadership over, because this node has lost its vote. openraft would let it lead on as a
/// learner.
async fn step_down(core: &Core, raft: &Raft) {
    match transfer(core, raft, None).await {
        AdminOutcome::Done | AdminOutcome::NotLeader { .. } => {}
        // The regular check in `health` tries again.
        AdminOutcome::Rejected { reason }
        | AdminOutcome::Later { reason }
        | AdminOutcome::Unknown { reason } => {
            tracing::warn!(reason, "leadership transfer failed");
        }
    }
}

/// Returns those of `nodes`, besides this one, that respond and have room. They may lead.
async fn with_space(core: &Core, nodes: &BTreeSet<u64>) -> BTreeSet<u64> {
    let seen =
        member_survey::query_all(core, nodes.iter().copied(), ClockReading::now(&*core.clock))
            .await;
    let with_space = seen.into_iter().filter(|(_, it)| !it.is_disk_low);
    with_space.map(|(node, _)| node).collect()
}

/// Returns which of `nodes` has replicated most.
pub(crate) fn furthest(raft: &Raft, nodes: &BTreeSet<u64>) -> Option<u64> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let replication = metrics.replication.as_ref()?;
    let known = replication.iter().filter(|(node, _)| nodes.contains(node));
    known
        .max_by_key(|(_, id)| index_of(id.as_ref()))
        .map(|(node, _)| *node)
}
