//! Membership changes and leadership transfers. The leader performs them; other nodes forward requests to it.
//!
//! Each request specifies the desired result, so it can safely be retried after a lost response.
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, InitializeError, RaftError};
use tokio::time::Instant;
use transport::network::{Error as NetworkError, PeerId};

use crate::codec;
use crate::core::{Core, Raft};
use crate::election;
use crate::interface::Error;
use crate::members::maintenance;
use crate::members::member_survey::{self, Members};
use crate::message::{Admin, AdminOutcome, service};
use crate::read::session_lease;
use crate::store::snapshot_schedule;
use crate::time::stamp::ClockReading;
use crate::types::{Member, Types, index_of};

/// How long a change may take: a new voter first needs the entries that it lacks.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Has the leader carry out `admin`.
///
/// # Errors
/// As [`crate::replica::Replica::add_learner`].
pub(crate) async fn change(core: &Arc<Core>, admin: Admin) -> Result<(), Error> {
    let deadline = Instant::now() + TIMEOUT;
    let mut leadership = core.leadership.subscribe();
    let mut doubt = None;
    let mut obstacle = "no leader accepted the request".to_owned();
    loop {
        let leader = leadership.borrow_and_update().leader;
        let outcome = match leader {
            Some(leader) if leader == core.me() => {
                let timeout = deadline.saturating_duration_since(Instant::now());
                change_as_leader(core, admin.clone(), timeout).await
            }
            Some(leader) => forward_to_leader(core, leader, &admin, deadline).await,
            None => {
                if let Some(reason) = core.stopped() {
                    return Err(Error::Stopped { reason });
                }
                AdminOutcome::NotLeader { leader: None }
            }
        };
        match outcome {
            AdminOutcome::Done => return Ok(()),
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
    admin: &Admin,
    deadline: Instant,
) -> AdminOutcome {
    let timeout = deadline.saturating_duration_since(Instant::now());
    let body = codec::encode(admin);
    let request = core
        .network
        .request(PeerId(leader), service::ADMIN, body, timeout);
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

/// Carries out `admin` if this node leads, even if the caller goes away: a change that stopped half
/// way would leave two majorities in force.
pub(crate) async fn change_as_leader(
    core: &Arc<Core>,
    admin: Admin,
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
        tokio::spawn(async move { run(&core, &raft, admin).await })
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

async fn run(core: &Core, raft: &Raft, admin: Admin) -> AdminOutcome {
    tracing::info!(?admin, "membership change");
    // This may take a while, so the next check comes after it.
    if let Admin::AddLearner { node, .. } = admin
        && member_of(raft, node).is_none()
    {
        snapshot_schedule::before_newcomer(core).await;
    }
    if let Some(obstacle) = not_now(core, raft, &admin) {
        return obstacle;
    }
    let done = match admin {
        Admin::TransferLeader { to } => return transfer(core, raft, to).await,
        Admin::AcceptClocks => {
            return maintenance::accept_clocks(core, &members_of(raft)).await;
        }
        Admin::AddLearner { node, address } => {
            // openraft would keep the old address of a member.
            let member = Member { address };
            match member_of(raft, node) {
                Some(known) if known == member => return AdminOutcome::Done,
                Some(_) => set_address(raft, node, member).await,
                None => raft.add_learner(node, member, false).await,
            }
        }
        Admin::SetVoters { voters } => {
            let is_leaving = !voters.contains(&core.me());
            let done = raft.change_membership(voters, true).await;
            if done.is_ok() && is_leaving {
                step_down(core, raft).await;
            }
            done
        }
        Admin::Remove { node } => {
            if member_of(raft, node).is_none() {
                return AdminOutcome::Done;
            }
            if !session_lease::leader::dismiss(core, node).await {
                return AdminOutcome::Later {
                    reason: "this node has only just become the leader".to_owned(),
                };
            }
            // That may have taken a second, in which another change may have begun.
            let obstacle = not_now(core, raft, &Admin::Remove { node });
            if let Some(obstacle) = obstacle {
                session_lease::leader::readmit(core, node);
                return obstacle;
            }
            let removed = remove(raft, node).await;
            session_lease::leader::readmit(core, node);
            removed
        }
        Admin::SetAddress { node, address } => {
            let member = Member { address };
            match member_of(raft, node) {
                None => {
                    return AdminOutcome::Rejected {
                        reason: format!("node {node} is not a member"),
                    };
                }
                Some(known) if known == member => return AdminOutcome::Done,
                Some(_) => set_address(raft, node, member).await,
            }
        }
    };
    match done {
        Ok(_) => AdminOutcome::Done,
        Err(error) => not_done(error),
    }
}

/// Returns why this leader must not change the members now, if there is a reason.
///
/// Suppose that a change is half way, and that its new voters do not include this leader. Another
/// change would remove it from the membership while it still leads, which openraft does not allow
/// for.
fn not_now(core: &Core, raft: &Raft, admin: &Admin) -> Option<AdminOutcome> {
    if matches!(admin, Admin::TransferLeader { .. } | Admin::AcceptClocks) {
        return None;
    }
    if !election::is_active(core, raft) {
        return Some(AdminOutcome::NotLeader { leader: None });
    }
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let config = &metrics.membership_config;
    if config.get_joint_config().len() > 1 {
        // The leader that began it is still at work, or `finish` will end it.
        return Some(AdminOutcome::Later {
            reason: "a previous membership change is still in progress".to_owned(),
        });
    }
    // This node was removed a moment ago. The next leader can do it.
    let is_member = config.get_node(&core.me()).is_some();
    (!is_member).then_some(AdminOutcome::NotLeader { leader: None })
}

type Changed =
    Result<openraft::raft::ClientWriteResponse<Types>, RaftError<Types, ClientWriteError<Types>>>;

async fn remove(raft: &Raft, node: u64) -> Changed {
    let nodes = BTreeSet::from([node]);
    let change = if voters_of(raft).contains(&node) {
        // The node does not stay as a learner.
        ChangeMembers::RemoveVoters(nodes)
    } else {
        ChangeMembers::RemoveNodes(nodes)
    };
    raft.change_membership(change, false).await
}

async fn set_address(raft: &Raft, node: u64, member: Member) -> Changed {
    let nodes = BTreeMap::from([(node, member)]);
    raft.change_membership(ChangeMembers::SetNodes(nodes), true)
        .await
}

/// Ends a change of the voters that a dead leader left half way. Until then, a majority of the old
/// voters has to agree as well, so the loss of one more node may stop the cluster. `seen` is the
/// index of the change at the last check: if it has moved since, a leader is still at work.
pub(crate) async fn finish(core: &Core, raft: &Raft, seen: &mut Option<u64>) {
    let (index, voters) = {
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let config = &metrics.membership_config;
        let configs = config.get_joint_config();
        let voters = configs.last().filter(|_| configs.len() > 1).cloned();
        let index = config.log_id().map(|id| index_of(Some(&id)));
        (index.filter(|_| voters.is_some()), voters)
    };
    let is_stuck = std::mem::replace(seen, index) == index;
    let Some(voters) = voters.filter(|_| is_stuck) else {
        return;
    };
    tracing::warn!(?voters, "completing an interrupted membership change");
    let finishing = raft.change_membership(voters, true);
    match tokio::time::timeout(core.election() * 4, finishing).await {
        Ok(Ok(_)) => {}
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
        RaftError::APIError(
            error @ (ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::PreconditionFailed(_)),
        ) => AdminOutcome::Rejected {
            reason: error.to_string(),
        },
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
