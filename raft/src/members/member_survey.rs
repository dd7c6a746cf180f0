//! Collects the members' clock offsets, supported feature levels and disk space status.
//!
//! Every node polls the voters every two seconds (`Timing::watch_ms`), and a learner includes its own report. So
//! voters know all members, and the traffic is linear in their number. A learner is polled only if its report is
//! overdue, and by a separate task, because a new leader takes no writes before its first survey ends.
//!
//! The leader acts on the results ([`crate::members::health`], [`crate::members::maintenance`]).
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use model::engine::level;
use model::id::NodeId;
use model::time::Timestamp;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use transport::network::PeerId;

use crate::codec;
use crate::core::Core;
use crate::members::old_builds::level_min;
use crate::members::pacing::is_learner;
use crate::message::{NodeInfo, service};
use crate::time::stamp::{ClockReading, MajorityClocks};

/// After a longer round trip, a response says too little about the other clock. Only nodes that are far apart
/// get more time, as much as for a vote.
const TIMEOUT: Duration = Duration::from_millis(600);

/// The members' latest status reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// The cluster's feature level.
    pub level: u32,
    /// The highest level that this node's build knows.
    pub known_level: u32,
    /// The members that responded, including this node. A learner knows other learners only during an upgrade.
    pub members: BTreeMap<NodeId, MemberReport>,
    /// Members that did not respond.
    pub silent: BTreeSet<NodeId>,
    /// How far the clocks of a majority of voters are ahead of log time, in milliseconds (below
    /// zero: behind it); `None` when too few responded, or when the log has no command yet.
    pub ahead_of_log_ms: Option<i64>,
}

/// One member's status report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// Its clock offset from the requesting node, in milliseconds. The response is assumed to date
    /// from the middle of the round trip, so the error is at most half a round trip.
    pub ahead_ms: i64,
    /// How far its clock is ahead of the majority's.
    pub off_ms: i64,
    /// The highest feature level that its build knows.
    pub level: u32,
    pub is_disk_low: bool,
}

impl Survey {
    /// Returns the members that run a build from before the previous release.
    #[must_use]
    pub fn old_builds(&self) -> BTreeSet<NodeId> {
        let members = self.members.iter();
        let old = members.filter(|(_, member)| member.level < level_min(self.known_level));
        old.map(|(node, _)| *node).collect()
    }

    /// Returns the members that prevent a higher feature level, because they run an older build or
    /// do not respond.
    #[must_use]
    pub fn waits_for(&self) -> BTreeSet<NodeId> {
        let levels = self.members.values().map(|member| member.level);
        let highest = levels.fold(self.known_level, u32::max);
        if highest <= self.level {
            return BTreeSet::new();
        }
        let older = self.members.iter();
        let older = older.filter(|(_, member)| member.level < highest);
        let older = older.map(|(node, _)| *node);
        older.chain(self.silent.iter().copied()).collect()
    }
}

/// The members of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Members {
    pub(crate) voters: BTreeSet<u64>,
    pub(crate) learners: BTreeSet<u64>,
}

/// The result of [`take`].
pub(crate) struct SurveyResult {
    pub(crate) survey: Survey,
    /// The clocks of a majority of voters, if so many responded.
    pub(crate) clocks: Option<MajorityClocks>,
}

/// The latest report of each learner and its time of arrival; `None` if the learner did not respond to a poll.
#[derive(Default)]
pub(crate) struct LearnerReports(Mutex<BTreeMap<u64, Option<(Instant, MemberReport)>>>);

impl LearnerReports {
    pub(crate) fn insert(&self, node: u64, report: Option<MemberReport>) {
        self.0
            .lock()
            .insert(node, report.map(|it| (Instant::now(), it)));
    }
}

/// Polls the learners whose reports are overdue. Never returns.
pub(crate) async fn watch_learners(core: Arc<Core>) {
    loop {
        poll_overdue(&core).await;
    }
}

async fn poll_overdue(core: &Core) {
    let interval = Duration::from_millis(core.options.timing.watch_ms);
    tokio::time::sleep(interval / 2).await;
    let survey = Arc::clone(&core.survey.lock());
    let mut learners = BTreeSet::from_iter(core.status.borrow().learners.iter().map(|node| node.0));
    // During an upgrade, every node shows which members the cluster waits for.
    if learners.remove(&core.me()) && survey.level >= survey.known_level {
        learners.clear();
    }
    core.learner_reports.0.lock().retain(|node, report| {
        let is_recent = report.is_some_and(|(arrived, _)| arrived.elapsed() < interval * 5 / 4);
        if is_recent {
            learners.remove(node)
        } else {
            learners.contains(node)
        }
    });
    let mut reports = query_all(
        core,
        learners.iter().copied(),
        ClockReading::now(&*core.clock),
    )
    .await;
    let own_off_ms = survey
        .members
        .get(&core.options.node)
        .map_or(0, |it| it.off_ms);
    for node in learners {
        let report = reports.remove(&node).map(|it| MemberReport {
            off_ms: it.ahead_ms + own_off_ms,
            ..it
        });
        core.learner_reports.insert(node, report);
    }
}

/// Polls the voters, compares their clocks, and adds the learners' latest reports.
pub(crate) async fn take(
    core: &Core,
    members: &Members,
    level: u32,
    log_time: Timestamp,
) -> SurveyResult {
    let reading = ClockReading::now(&*core.clock);
    let all = || members.voters.iter().copied();
    let mut seen = query_all(core, all(), reading).await;
    let silent = all().filter(|node| *node != core.me() && !seen.contains_key(node));
    let mut silent = BTreeSet::from_iter(silent.map(NodeId));
    let mine = MemberReport {
        ahead_ms: 0,
        off_ms: 0,
        level: core.options.level,
        is_disk_low: core.is_disk_low(),
    };
    seen.insert(core.me(), mine);
    let voting = seen.iter();
    let voting = voting.filter(|(node, _)| members.voters.contains(node));
    let voting = voting.map(|(_, it)| it.ahead_ms).collect();
    let span = majority(members.voters.len(), voting);
    let log_ahead_ms = difference(log_time, reading.time);
    if let Some((reached, not_passed)) = span {
        // If the clocks do not show which of them are right, log time decides.
        let right = log_ahead_ms.clamp(reached, not_passed);
        for member in seen.values_mut() {
            member.off_ms = member.ahead_ms - right;
        }
    }
    let own_off_ms = seen[&core.me()].off_ms;
    for node in &members.learners {
        match core.learner_reports.0.lock().get(node) {
            Some(Some((_, report))) => {
                let ahead_ms = report.off_ms.saturating_sub(own_off_ms);
                seen.insert(
                    *node,
                    MemberReport {
                        ahead_ms,
                        ..*report
                    },
                );
            }
            Some(None) => silent.extend([NodeId(*node)]),
            None => {}
        }
    }
    let survey = Survey {
        level,
        known_level: core.options.level,
        members: seen.into_iter().map(|(id, it)| (NodeId(id), it)).collect(),
        silent,
        ahead_of_log_ms: span
            .filter(|_| log_time > Timestamp(0))
            .map(|(reached, not_passed)| log_ahead_ms.clamp(reached, not_passed) - log_ahead_ms),
    };
    let clocks = span.map(|(reached, not_passed)| MajorityClocks {
        reached: shifted(reading.time, reached),
        not_passed: shifted(reading.time, not_passed),
        boot: reading.boot,
    });
    SurveyResult { survey, clocks }
}

/// Returns the latest time that a majority of `voters` clocks has reached, and the earliest that a majority
/// has not passed, as offsets to this node's clock. `ahead` are the clocks that responded. If all of three
/// did, both are the middle one; if two of three did, the earlier and the later one.
fn majority(voters: usize, mut ahead: Vec<i64>) -> Option<(i64, i64)> {
    let needed = voters / 2 + 1;
    if voters == 0 || ahead.len() < needed {
        return None;
    }
    ahead.sort_unstable();
    Some((ahead[ahead.len() - needed], ahead[needed - 1]))
}

/// Asks all at once, and compares their clocks with this node's `reading`.
pub(crate) async fn query_all(
    core: &Core,
    nodes: impl Iterator<Item = u64>,
    reading: ClockReading,
) -> BTreeMap<u64, MemberReport> {
    let others = nodes.filter(|node| *node != core.me());
    let seen = join_all(
        others.map(|node| async move { Some((node, fetch_report(core, node, reading).await?)) }),
    );
    seen.await.into_iter().flatten().collect()
}

pub(crate) async fn fetch_report(
    core: &Core,
    node: u64,
    reading: ClockReading,
) -> Option<MemberReport> {
    let began = core.clock.since_boot();
    let sent_at = Instant::now();
    let timeout = TIMEOUT.max(core.request_timeout(node).min(core.election() * 2));
    let (service, body) = match own_report(core, node) {
        Some(report) => (service::REPORT, codec::encode(&report)),
        None => (service::PEEK, NodeInfo::request()),
    };
    let response = core
        .network
        .request(PeerId(node), service, body, timeout)
        .await;
    let half_way = began + sent_at.elapsed() / 2;
    let about =
        match response.map(|response| codec::decode::<NodeInfo>(service::PEEK.name, &response)) {
            Ok(Ok(about)) => about,
            Ok(Err(error)) => {
                // Only an old build responds in another form.
                tracing::debug!(%error, peer = node, "could not decode a peer's status report");
                NodeInfo {
                    now: reading.at(half_way),
                    is_disk_low: false,
                    level: level::UNSET,
                }
            }
            Err(error) => {
                tracing::debug!(%error, peer = node, "a peer did not respond to a status request");
                return None;
            }
        };
    Some(MemberReport {
        ahead_ms: difference(about.now, reading.at(half_way)),
        off_ms: 0,
        level: about.level,
        is_disk_low: about.is_disk_low,
    })
}

/// Returns this learner's report for `node`, if that responded last time. A link that fails in one direction must not
/// look healthy.
fn own_report(core: &Core, node: u64) -> Option<MemberReport> {
    let survey = Arc::clone(&core.survey.lock());
    let theirs = survey.members.get(&NodeId(node));
    let is_wanted = theirs.is_some_and(|it| it.level >= level_min(survey.known_level))
        && is_learner(core, core.me())
        && core.applied.disk.stall().is_none();
    let last = survey
        .members
        .get(&core.options.node)
        .filter(|_| is_wanted)?;
    Some(MemberReport {
        is_disk_low: core.is_disk_low(),
        ..*last
    })
}

/// Returns `one` minus `other`, in milliseconds.
fn difference(one: Timestamp, other: Timestamp) -> i64 {
    let difference = i128::from(one.0) - i128::from(other.0);
    // So that sums of two do not overflow.
    let most = i128::from(i64::MAX / 4);
    i64::try_from(difference.clamp(-most, most)).expect("it was cut to fit")
}

fn shifted(time: Timestamp, by_ms: i64) -> Timestamp {
    Timestamp(time.0.saturating_add_signed(by_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_majoritys_time() {
        assert_eq!(majority(1, vec![0]), Some((0, 0)));
        assert_eq!(majority(3, vec![0, 9_100, 9_000]), Some((9_000, 9_000)));
        assert_eq!(majority(3, vec![0, -9_000, 100]), Some((0, 0)));
        // Two of three: both have reached the earlier time, and none has passed the later one.
        assert_eq!(majority(3, vec![0, 9_000]), Some((0, 9_000)));
        assert_eq!(majority(3, vec![0, -9_000]), Some((-9_000, 0)));
        assert_eq!(majority(2, vec![0, 9_000]), Some((0, 9_000)));
        assert_eq!(majority(5, vec![0, 1, 2, 3]), Some((1, 2)));
        assert_eq!(majority(3, vec![0]), None);
        assert_eq!(majority(5, vec![0, 0]), None);
        assert_eq!(majority(0, vec![0]), None);
    }

    fn survey(level: u32, levels: &[u32], silent: &[u64]) -> Survey {
        let seen = |level| MemberReport {
            ahead_ms: 0,
            off_ms: 0,
            level,
            is_disk_low: false,
        };
        Survey {
            level,
            known_level: 1,
            members: (1..)
                .map(NodeId)
                .zip(levels.iter().map(|it| seen(*it)))
                .collect(),
            silent: silent.iter().copied().map(NodeId).collect(),
            ahead_of_log_ms: None,
        }
    }

    #[test]
    fn a_level_waits_for_older_builds_and_for_the_silent() {
        let waits = |survey: Survey| -> Vec<u64> {
            survey.waits_for().into_iter().map(|node| node.0).collect()
        };
        assert_eq!(waits(survey(0, &[1, 0, 1], &[4])), [2, 4]);
        assert_eq!(waits(survey(0, &[1, 1], &[])), [0; 0]);
        // There is no higher level, so the cluster waits for no node.
        assert_eq!(waits(survey(1, &[1, 1], &[3])), [0; 0]);
        assert_eq!(waits(survey(1, &[1, 2, 2], &[])), [1]);
    }
}
