//! Cluster-wide maintenance on the leader. It raises the feature level once every member's build supports a
//! higher one, and advances log time after a long downtime of the cluster.
//!
//! A level at which this build does not serve is raised without waiting for silent members: see [`old_builds`].
//!
//! Both are commands that the leader proposes ahead of queued writes. The model defines their effects.
use model::engine::command::{Operation, Reply};
use model::engine::level;
use model::time::{AdvanceClock, Timestamp};

use crate::core::Core;
use crate::interface::{Consistency, Error};
use crate::leader_breaker::RequestOrigin;
use crate::members::member_survey::{self, Members, SurveyResult};
use crate::members::old_builds;
use crate::message::{AdminOutcome, WriteOutcome};
use crate::read;
use crate::time::stamp::ClockReading;
use crate::write::proposer;

/// Acts on what the members responded in `term`.
pub(crate) async fn act(core: &Core, term: u64, members: &Members, surveyed: &SurveyResult) {
    // The leader's stamps begin here, unless a write came first.
    if let Err(error) = core.stamp_at_once() {
        return tracing::warn!(%error, "could not determine log time");
    }
    raise(core, members, surveyed).await;
    if !old_builds::is_upgraded(core) {
        return;
    }
    let Some(clocks) = surveyed.clocks else {
        // Too few voters responded. The next check may bring more.
        return;
    };
    if let Some(to) = core.stamps.follow(term, clocks) {
        tracing::info!(
            to = to.0,
            "advancing log time to match the clocks of a majority"
        );
        let to = ClockReading {
            time: to,
            boot: clocks.boot,
        };
        match jump(core, term, to, false).await {
            WriteOutcome::Done {
                reply: Reply::Rejected(reason),
                ..
            } => {
                tracing::info!(%reason, "log time waits for a confirmation of the clocks; writes continue");
            }
            WriteOutcome::Done { .. } => {}
            other => {
                tracing::warn!(outcome = ?other, "could not advance log time; retrying");
                return;
            }
        }
    }
    core.stamps.settle(term);
}

/// Moves log time to the clocks of a majority, however far that is: the caller has confirmed them.
pub(crate) async fn accept_clocks(core: &Core, members: &Members) -> AdminOutcome {
    let rejected = |reason: String| AdminOutcome::Rejected { reason };
    if !old_builds::is_upgraded(core) {
        return rejected("the cluster's data is not upgraded yet: see `yin status`".to_owned());
    }
    let term = core.leader().term;
    let known = core.level().and_then(|level| Ok((level, core.log_time()?)));
    let (level, log_time) = match known {
        Ok(known) => known,
        Err(error) => return rejected(error.to_string()),
    };
    let Some(clocks) = member_survey::take(core, members, level, log_time)
        .await
        .clocks
    else {
        return rejected("too few voters responded to determine the time".to_owned());
    };
    if clocks.reached <= log_time {
        return AdminOutcome::Done;
    }
    let to = ClockReading {
        time: clocks.reached,
        boot: clocks.boot,
    };
    match jump(core, term, to, true).await {
        WriteOutcome::Done {
            reply: Reply::Rejected(reason),
            ..
        } => rejected(reason.to_string()),
        WriteOutcome::Done { .. } | WriteOutcome::Revoking { .. } => AdminOutcome::Done,
        WriteOutcome::NotLeader { leader } => AdminOutcome::NotLeader { leader },
        WriteOutcome::Rejected { reason, .. } => rejected(reason),
        WriteOutcome::Unknown { reason } => AdminOutcome::Unknown { reason },
    }
}

/// Raises the feature level as far as the members allow.
async fn raise(core: &Core, members: &Members, surveyed: &SurveyResult) {
    let survey = &surveyed.survey;
    let levels = survey.members.values().map(|member| member.level);
    let Some(mut common) = levels.min().filter(|common| *common > survey.level) else {
        return;
    };
    let level_min = old_builds::level_min(survey.known_level);
    if !survey.silent.is_empty() && survey.level >= level_min {
        return;
    }
    // A learner's report may be missing, or date from before a downgrade.
    let learners = members
        .learners
        .iter()
        .copied()
        .filter(|node| *node != core.me());
    let reports =
        member_survey::query_all(core, learners.clone(), ClockReading::now(&*core.clock)).await;
    common = reports.values().map(|it| it.level).fold(common, u32::min);
    if !survey.silent.is_empty() || reports.len() < learners.count() {
        // A silent member may run the previous release.
        common = common.min(level_min);
    }
    if common <= survey.level || common < level_min {
        return;
    }
    tracing::info!(feature_level = common, "activating a new feature level");
    let outcome = propose(core, level::raise(common)).await;
    if !matches!(outcome, WriteOutcome::Done { .. }) {
        tracing::warn!(?outcome, "could not raise the feature level; retrying");
    }
}

async fn jump(core: &Core, term: u64, to: ClockReading, is_ordered: bool) -> WriteOutcome {
    // A new leader may not have applied the latest request time yet.
    let timeout = core.election() * 4;
    if let Err(error) = read::read(
        core,
        RequestOrigin::Node,
        Consistency::Linearizable,
        timeout,
    )
    .await
    {
        return core.rejected(&error.to_string());
    }
    let advance = AdvanceClock {
        to: to.time,
        is_ordered,
    };
    let outcome = propose(core, advance.into()).await;
    if let WriteOutcome::Done { reply, .. } = &outcome
        && !matches!(reply, Reply::Rejected(_))
    {
        core.stamps.jumped(term, to);
    }
    outcome
}

/// Proposes a command of the leader itself.
async fn propose(core: &Core, operation: Operation) -> WriteOutcome {
    let times = || -> Result<(Timestamp, Timestamp), Error> {
        let stamp = core.stamp_at_once()?;
        // Before the first level, the stamp decides whether a request has expired.
        let issued = match core.level()? {
            level::UNSET => stamp,
            _ => core.request_time()?,
        };
        Ok((stamp, issued))
    };
    match times() {
        Ok((stamp, issued)) => proposer::command(core, operation, stamp, issued).await,
        Err(error) => core.rejected(&error.to_string()),
    }
}
