//! Decides when this node stands for election, and whether it supports another candidate.
//!
//! openraft's election timeout is fixed, and also limits the round trip at which a leader can work. So its own timer
//! is only a last resort ([`crate::config`]), and this module runs the pre-vote phase (Ongaro's dissertation, section
//! 9.6). openraft runs the vote itself, so nothing here affects safety.
//!
//! [`timer`] detects a missing leader, and [`leader_check`] a slow one.
//! See `docs/decisions/0094-followers-decide-when-to-replace-a-leader.md`.
pub(crate) mod leader_check;
pub(crate) mod timer;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{VoteRequest, VoteResponse};
use tokio::time::{Instant, sleep_until};
use transport::network::PeerId;

use crate::codec;
use crate::core::{Core, Raft};
use crate::members::old_builds;
use crate::message::{WireVoteRequest, WireVoteResponse, service};
use crate::recovery::stale_copy;
use crate::types::{Types, Vote};

/// Stands for election whenever the timer expires. Never returns.
pub(crate) async fn run(core: Arc<Core>) {
    let tick = core.heartbeat() / 2;
    loop {
        let due = Instant::now() + tick;
        sleep_until(due).await;
        core.election_timer.lock().on_wakeup(due.elapsed());
        let Ok(raft) = core.raft() else { continue };
        update_timer(&core, &raft);
        let slack = slack(&core, &raft);
        if !core.election_timer.lock().tick(tick, slack) || !may_stand(&core, &raft) {
            continue;
        }
        core.election_timer.lock().begin_pre_vote();
        let is_won = pre_vote(&core, &raft).await;
        update_timer(&core, &raft);
        if core.election_timer.lock().end_pre_vote(is_won) {
            tracing::info!(term = core.leader().term + 1, "standing for election");
            if let Err(error) = raft.trigger().elect(false).await {
                tracing::debug!(%error, "no election: the replica has stopped");
            }
        }
    }
}

/// Returns whether a leader or an election has made progress within the election timeout. At the leader, progress is
/// an acknowledgement by a quorum.
pub(crate) fn is_active(core: &Core, raft: &Raft) -> bool {
    update_timer(core, raft);
    let is_within = |slack| core.election_timer.lock().is_active(slack);
    is_within(Duration::ZERO) || is_within(slack(core, raft))
}

/// Responds to a pre-vote. Terms are not compared: a candidate with an old term learns the current one from the vote.
pub(crate) fn respond(
    core: &Core,
    raft: &Raft,
    request: &VoteRequest<Types>,
) -> VoteResponse<Types> {
    let last = raft.data_metrics().borrow_watched().last_log;
    let vote = raft.metrics().borrow_watched().vote;
    let is_open = !is_active(core, raft) && core.applied.disk.stall().is_none();
    let is_granted = is_open && request.last_log_id >= last;
    if is_granted {
        let has_priority =
            request.last_log_id > last || request.vote.leader_id.voted_for < core.me();
        core.election_timer.lock().defer(has_priority);
    } else if is_open {
        // This node has the longer log, so it may be the only one that can win.
        core.election_timer.lock().expire();
    }
    VoteResponse::new(vote, last, is_granted)
}

/// Returns the time to add to timeouts for the distance to the leader or, without another leader, to the voters.
pub(crate) fn slack(core: &Core, raft: &Raft) -> Duration {
    if let Some(leader) = core.leader().leader.filter(|it| *it != core.me()) {
        return core.slack(leader);
    }
    let others = raft.voter_ids().filter(|node| *node != core.me());
    others
        .map(|node| core.slack(node))
        .max()
        .unwrap_or_default()
}

/// Passes openraft's state to the timer.
fn update_timer(core: &Core, raft: &Raft) {
    let (synced, acked, is_alone) = {
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let sets = metrics.membership_config.get_joint_config();
        let is_alone = sets.iter().flatten().all(|node| *node == core.me());
        (
            metrics.vote,
            metrics.last_quorum_acked,
            is_alone && metrics.state.is_leader(),
        )
    };
    let is_syncing = !core.applied.disk.age().is_zero() && core.vote().is_ok_and(|it| it != synced);
    let mut timer = core.election_timer.lock();
    timer.on_vote(synced, is_syncing);
    if is_alone {
        timer.on_quorum(Duration::ZERO);
    } else if let Some(acked) = acked {
        timer.on_quorum(openraft::Instant::elapsed(&acked.into_inner()));
    }
}

fn may_stand(core: &Core, raft: &Raft) -> bool {
    if old_builds::block_upgrade(core) {
        return false;
    }
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    // A voter whose removal is not committed may be the only one with the latest entries.
    let committed = metrics.committed_membership_config.voter_ids();
    let mut voters = metrics.membership_config.voter_ids().chain(committed);
    voters.any(|node| node == core.me())
        && !metrics.state.is_leader()
        && core.is_eligible.load(Ordering::Relaxed)
        && core.applied.disk.stall().is_none()
}

/// Returns whether a quorum would vote for this node.
async fn pre_vote(core: &Core, raft: &Raft) -> bool {
    let last = raft.data_metrics().borrow_watched().last_log;
    // The term of a pre-vote is neither compared nor stored.
    let request = VoteRequest::new(Vote::new(u64::MAX, core.me()), last);
    let body = &codec::encode(&WireVoteRequest::from(request));
    let is_granted = |node| async move {
        let peer = PeerId(node);
        stale_copy::before_voting(core, peer).await.ok()?;
        let timeout = core.request_timeout(node);
        let response = core
            .network
            .request(peer, service::PRE_VOTE, body.clone(), timeout);
        let response: WireVoteResponse = codec::decode("a pre-vote", &response.await.ok()?).ok()?;
        Some(VoteResponse::from(response).vote_granted)
    };
    poll_quorum(core, raft, is_granted).await
}

/// Calls `agrees` for all other voters concurrently; `None` means no response. Returns true as soon as those that
/// agree form a quorum with this node.
async fn poll_quorum<F>(core: &Core, raft: &Raft, agrees: impl Fn(u64) -> F) -> bool
where
    F: Future<Output = Option<bool>>,
{
    let membership = Arc::clone(&raft.metrics().borrow_watched().membership_config);
    let mut pending = FuturesUnordered::new();
    for node in membership.voter_ids().filter(|node| *node != core.me()) {
        let response = agrees(node);
        pending.push(async move { (node, response.await) });
    }
    let mut agreed = BTreeSet::from([core.me()]);
    let sets = membership.get_joint_config();
    while !sets
        .iter()
        .all(|set| 2 * set.intersection(&agreed).count() > set.len())
    {
        match pending.next().await {
            Some((node, Some(true))) => agreed.extend([node]),
            Some(_) => {}
            None => return false,
        }
    }
    true
}
