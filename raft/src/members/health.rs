//! Periodically checks this node's disk and the other members. Transfers leadership if this node is unfit to
//! lead: its disk is nearly full, or it is no longer a voter.
//!
//! Raft's safety does not require this, but a leader that cannot write blocks all writes. A wrong wall clock
//! does not cause a transfer, because the leader does not rely on it (see [`crate::time::stamp`]).
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::core::{Core, Raft};
use crate::interface::Error;
use crate::members::maintenance;
use crate::members::member_survey::{self, Members, Survey, SurveyResult};
use crate::members::membership;
use crate::message::{Admin, AdminOutcome};
use crate::status;
use crate::time::wrong_clock::WrongClock;

const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(10);

/// State that is kept between checks.
#[derive(Default)]
struct LastCheck {
    /// The index of a membership change that was unfinished at the last check.
    half_way: Option<u64>,
    wrong_clock: WrongClock,
}

/// Checks the disk and the other members until the replica stops.
pub(crate) async fn run(core: Arc<Core>) {
    let mut stopping = core.stopping.subscribe();
    let every = Duration::from_millis(core.options.timing.watch_ms);
    let mut every = tokio::time::interval(every);
    every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut last_check = LastCheck::default();
    let mut leadership = core.leadership.subscribe();
    let mut recovered = core.is_recovered.subscribe();
    loop {
        tokio::select! {
            biased;
            _ = stopping.wait_for(|is_stopping| *is_stopping) => return,
            _ = every.tick() => {}
            // A new leader compares clocks before it takes writes. For that it has to know log time.
            Ok(()) = leadership.changed() => {}
            Ok(()) = recovered.changed() => {}
        }
        tokio::select! {
            biased;
            _ = stopping.wait_for(|is_stopping| *is_stopping) => return,
            () = check(&core, &mut last_check) => {}
        }
    }
}

async fn check(core: &Arc<Core>, last_check: &mut LastCheck) {
    status::check_disk(core);
    core.incoming_snapshots.tidy();
    let Ok(raft) = core.raft() else {
        return;
    };
    if !core.is_disk_low() {
        core.is_eligible.store(true, Ordering::Relaxed);
    }
    let leadership = core.leader();
    let is_leader = leadership.leader == Some(core.me());
    if is_leader {
        membership::finish(core, &raft, &mut last_check.half_way).await;
    } else {
        core.is_quorum_low.store(false, Ordering::Relaxed);
        last_check.half_way = None;
    }
    let members = membership::members_of(&raft);
    if members.voters.is_empty() {
        // A cluster is being bootstrapped: this leader's own membership is not in force yet.
        return;
    }
    let surveyed = match survey_members(core, &members).await {
        Ok(surveyed) => surveyed,
        Err(error) => {
            tracing::warn!(%error, "could not check the other members");
            return;
        }
    };
    last_check.wrong_clock.report(core, &surveyed.survey);
    if core.is_disk_low() {
        // Reads need a leader too, so this node stands for election if the others cannot elect one.
        let has_majority =
            fit_voters(core, &members, &surveyed.survey).len() > members.voters.len() / 2;
        core.is_eligible.store(!has_majority, Ordering::Relaxed);
    }
    if !is_leader {
        return;
    }
    // Until it has recovered, this node may know an old log time and an old level.
    if *core.is_recovered.borrow() {
        maintenance::act(core, leadership.term, &members, &surveyed).await;
    }
    check_quorum(core, &members, &surveyed.survey);
    if let Some((reason, fit)) = unfit(core, &members, &surveyed.survey) {
        hand_over(core, &raft, reason, &fit).await;
    }
}

/// Surveys the members, and keeps the result for the operator.
async fn survey_members(core: &Core, members: &Members) -> Result<SurveyResult, Error> {
    let level = core.level()?;
    let log_time = core.log_time()?;
    let surveyed = member_survey::take(core, members, level, log_time).await;
    let mut known = core.survey.lock();
    *known = Arc::new(surveyed.survey.clone());
    Ok(surveyed)
}

fn check_quorum(core: &Core, members: &Members, survey: &Survey) {
    let voting = survey.members.iter();
    let voting = voting.filter(|(node, _)| members.voters.contains(&node.0));
    let low = voting.filter(|(_, it)| it.is_disk_low).count();
    let is_quorum_low = is_quorum_low(members.voters.len(), low);
    if core.is_quorum_low.swap(is_quorum_low, Ordering::Relaxed) != is_quorum_low {
        tracing::warn!(is_quorum_low, "the disk space status of the voters changed");
    }
}

/// Returns whether the voters with enough disk space are a minority.
fn is_quorum_low(voters: usize, low: usize) -> bool {
    voters > 0 && voters.saturating_sub(low) <= voters / 2
}

/// Returns why this leader should not lead, and which voters could lead instead.
fn unfit(core: &Core, members: &Members, survey: &Survey) -> Option<(&'static str, BTreeSet<u64>)> {
    let reason = if !members.voters.contains(&core.me()) {
        "it is no longer a voter"
    } else if core.is_disk_low() && members.voters.len() > 1 {
        "its disk is nearly full"
    } else {
        return None;
    };
    Some((reason, fit_voters(core, members, survey)))
}

/// Returns the other voters that responded and have enough disk space.
fn fit_voters(core: &Core, members: &Members, survey: &Survey) -> BTreeSet<u64> {
    let others = survey.members.iter();
    let fit = others.filter(|(node, it)| {
        node.0 != core.me() && members.voters.contains(&node.0) && !it.is_disk_low
    });
    fit.map(|(node, _)| node.0).collect()
}

async fn hand_over(core: &Arc<Core>, raft: &Raft, reason: &str, fit: &BTreeSet<u64>) {
    let Some(to) = membership::furthest(raft, fit) else {
        tracing::warn!(
            reason,
            "this node should step down, but no other voter can take over"
        );
        return;
    };
    tracing::warn!(reason, to, "this node is stepping down as leader");
    let transfer = Admin::TransferLeader { to: Some(to) };
    match membership::change_as_leader(core, transfer.into(), HAND_OVER_TIMEOUT).await {
        AdminOutcome::Done | AdminOutcome::NotLeader { .. } => {}
        AdminOutcome::Rejected { reason }
        | AdminOutcome::Later { reason }
        | AdminOutcome::Unknown { reason } => {
            tracing::warn!(reason, "leadership transfer failed");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quorum_is_low_when_the_rest_is_no_majority() {
        let is_low = |cases: &[(usize, usize)]| -> Vec<bool> {
            let cases = cases.iter();
            cases
                .map(|&(voters, low)| is_quorum_low(voters, low))
                .collect()
        };
        assert_eq!(is_low(&[(1, 0), (3, 1), (4, 1), (5, 2)]), [false; 4]);
        assert_eq!(is_low(&[(1, 1), (3, 2), (4, 2), (5, 3)]), [true; 4]);
        // While a cluster is being bootstrapped, no voter is known: no reason to reject its first write.
        assert_eq!(is_low(&[(0, 0), (0, 1)]), [false; 2]);
    }
}
