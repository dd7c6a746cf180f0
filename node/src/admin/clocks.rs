//! The handlers for `yin clock`, and the clock warnings of `yin status`.
use std::time::Duration;

use anyhow::Result;
use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use raft::interface::Consistency;
use raft::member_survey::{MemberReport, Survey};
use raft::options::Timing;
use raft::wrong_clock::LAG_MS_MAX;
use serde::{Deserialize, Serialize};

use crate::admin::context::{AdminContext, ReadyNode, failure, unavailable};

const TIMEOUT: Duration = Duration::from_secs(10);

/// The clock offsets that the queried node measured, at most a few seconds ago.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ClocksResponse {
    pub(crate) members: Vec<ClockOffset>,
    /// How far the majority's clocks are ahead of cluster time. `None` if too few members responded.
    pub(crate) ahead_of_cluster_time_ms: Option<i64>,
}

/// One member's clock.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ClockOffset {
    pub(crate) node: u64,
    /// How far it is ahead of the majority; negative if it is behind.
    pub(crate) off_ms: i64,
}

/// What `yin clock --accept` did.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct AcceptedClocks {
    /// How far cluster time jumped.
    pub(crate) leapt_ms: u64,
}

pub(crate) async fn show(ReadyNode(admin): ReadyNode) -> Json<ClocksResponse> {
    let survey = admin.replica.survey();
    let members = survey.members.iter().map(|(node, member)| ClockOffset {
        node: node.0,
        off_ms: member.off_ms,
    });
    Json(ClocksResponse {
        members: members.collect(),
        ahead_of_cluster_time_ms: survey.ahead_of_log_ms,
    })
}

pub(crate) async fn accept(ReadyNode(admin): ReadyNode) -> Result<Json<AcceptedClocks>, Response> {
    check(&admin.replica.survey()).map_err(|reason| failure(StatusCode::CONFLICT, reason))?;
    let before = log_time_ms(&admin, Consistency::Local).await?;
    admin.replica.accept_clocks().await.map_err(unavailable)?;
    let after = log_time_ms(&admin, Consistency::Linearizable).await?;
    Ok(Json(AcceptedClocks {
        leapt_ms: after.saturating_sub(before),
    }))
}

/// Checks that accepting the clocks is safe. Cluster time never decreases, so a wrong jump is permanent.
pub(super) fn check(survey: &Survey) -> Result<(), String> {
    let ahead_ms = survey.ahead_of_log_ms.unwrap_or_default();
    if ahead_ms.unsigned_abs() <= LAG_MS_MAX {
        return Ok(());
    }
    if ahead_ms < 0 {
        return Err(format!(
            "the clocks are {} cluster time, which cannot move back: correct them if they are wrong. Otherwise \
             cluster time pauses until they catch up, and no login expires until then",
            beside(ahead_ms)
        ));
    }
    // This member's clock would be far behind cluster time afterwards, and it may be the correct one.
    let is_behind = |it: &MemberReport| it.off_ms < 0 && it.off_ms.unsigned_abs() > LAG_MS_MAX;
    match survey.members.iter().find(|(_, it)| is_behind(it)) {
        None => Ok(()),
        Some((node, member)) => Err(format!(
            "the clocks disagree: the clock of node {node} is {} the others. A jump of {} cannot be undone, and \
             expires logins and join tokens: correct all clocks first",
            beside(member.off_ms),
            span(ahead_ms.unsigned_abs())
        )),
    }
}

async fn log_time_ms(admin: &AdminContext, consistency: Consistency) -> Result<u64, Response> {
    let reading = admin.replica.read(consistency, TIMEOUT).await;
    let reading = reading.map_err(unavailable)?;
    let time = model::time::log_time(&reading.view).map_err(unavailable)?;
    Ok(time.0)
}

/// Returns warnings about the clocks.
pub(crate) fn warnings(survey: &Survey) -> Vec<String> {
    let skew_ms_max = Timing::lan().clock_skew_ms_max;
    let wrong = survey.members.iter();
    let wrong = wrong.filter(|(_, member)| member.off_ms.unsigned_abs() > skew_ms_max);
    let mut warnings: Vec<String> = wrong
        .map(|(node, member)| {
            format!(
                "the clock of node {node} is {} the other voters' clocks: run `sudo timedatectl set-ntp true` on \
                 that node",
                beside(member.off_ms)
            )
        })
        .collect();
    let far = survey.ahead_of_log_ms;
    if let Some(far) = far.filter(|far| far.unsigned_abs() > LAG_MS_MAX) {
        let remedy = if far > 0 {
            "neither NTP nor another server confirms them. Correct them or, if they are correct, run `yin clock --accept`"
        } else {
            "cluster time pauses until they catch up, and no login expires until then"
        };
        warnings.push(format!(
            "the majority's clocks are {} cluster time: {remedy}",
            beside(far)
        ));
    }
    warnings
}

pub(crate) fn beside(ahead_ms: i64) -> String {
    let side = if ahead_ms < 0 { "behind" } else { "ahead of" };
    format!("{} {side}", span(ahead_ms.unsigned_abs()))
}

/// Formats a duration with its two largest units.
pub(crate) fn span(ms: u64) -> String {
    let seconds = ms / 1_000;
    let minutes = ms / 60_000;
    let hours = ms / 3_600_000;
    let days = hours / 24;
    if days > 0 {
        format!("{days} d {} h", hours % 24)
    } else if hours > 0 {
        format!("{hours} h {} min", minutes % 60)
    } else if minutes > 0 {
        format!("{minutes} min {} s", seconds % 60)
    } else {
        format!("{seconds}.{:03} s", ms % 1_000)
    }
}

#[cfg(test)]
mod tests {
    use model::id::NodeId;

    use super::*;

    fn survey(off_ms: &[i64], ahead_of_log_ms: i64) -> Survey {
        let seen = |off_ms: &i64| MemberReport {
            ahead_ms: *off_ms,
            off_ms: *off_ms,
            level: 1,
            is_disk_low: false,
        };
        Survey {
            members: (1..).map(NodeId).zip(off_ms.iter().map(seen)).collect(),
            ahead_of_log_ms: Some(ahead_of_log_ms),
            ..Survey::default()
        }
    }

    #[test]
    fn a_wrong_clock_is_named_with_what_to_do() {
        assert_eq!(warnings(&survey(&[0, 40, -4_900], 30_000)), [""; 0]);
        let wrong = warnings(&survey(&[0, 0, -28_800_000], 0));
        let node_3 = "the clock of node 3 is 8 h 0 min behind the other voters' clocks: \
                      run `sudo timedatectl set-ntp true` on that node";
        assert_eq!(wrong, [node_3]);
        let far = warnings(&survey(&[0], 2_600_000_000));
        assert!(far[0].contains("30 d 2 h ahead of cluster time"), "{far:?}");
        assert!(far[0].contains("yin clock --accept"), "{far:?}");
    }

    #[test]
    fn clocks_are_accepted_only_if_they_agree_and_are_ahead() {
        let month = 2_600_000_000;
        assert_eq!(check(&survey(&[0, 40, -4_900], month)), Ok(()));
        let behind = check(&survey(&[0], -month)).unwrap_err();
        assert!(behind.contains("cannot move back"), "{behind}");
        let split = check(&survey(&[0, 0, -month], month)).unwrap_err();
        assert!(split.contains("node 3 is 30 d 2 h behind"), "{split}");
    }

    #[test]
    fn spans_are_for_people() {
        let spans = [7, 61_500, 3_600_000, 90_000_000].map(span);
        assert_eq!(spans, ["0.007 s", "1 min 1 s", "1 h 0 min", "1 d 1 h"]);
    }
}
