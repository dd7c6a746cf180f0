//! `yin clock`: shows the clock offsets of the members, and accepts their clocks as correct.
use anyhow::Result;
use clap::Args;
use raft::wrong_clock::LAG_MS_MAX;

use crate::admin::clocks::{AcceptedClocks, ClocksResponse, beside, span};
use crate::cli::client::{self, AdminArgs};
use crate::cli::output;

#[derive(Debug, Args)]
pub(crate) struct ClockArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Confirms that the clocks are right. Then the cluster's own time, by which logins expire, jumps to the
    /// time of a majority. This is only needed for jumps of more than 7 days, or 30 minutes while there is a
    /// leader. It cannot be undone, so it is rejected while the clocks disagree by more than an hour.
    #[arg(long)]
    pub(crate) accept: bool,
}

/// Runs `yin clock`.
///
/// # Errors
/// When the node does not answer, or cannot accept the clocks.
pub(crate) async fn run(flags: &ClockArgs) -> Result<()> {
    let data = &flags.admin.data;
    if flags.accept {
        let accepted = client::post(data, "/clock", &()).await?;
        return output::print(&flags.admin, &accepted, accepted_text);
    }
    let clocks: ClocksResponse = client::get(data, "/clock").await?;
    output::print(&flags.admin, &clocks, text)
}

fn text(clocks: &ClocksResponse) -> String {
    let mut lines: Vec<String> = clocks
        .members
        .iter()
        .map(|clock| {
            format!(
                "node {}: {} the majority's clocks",
                clock.node,
                beside(clock.off_ms)
            )
        })
        .collect();
    lines.push(match clocks.ahead_of_cluster_time_ms {
        None => {
            "too few voters answered to compare their clocks with the cluster's time".to_owned()
        }
        Some(far) if far.unsigned_abs() <= LAG_MS_MAX => {
            "the cluster's own time, by which logins expire, follows them".to_owned()
        }
        Some(far) => format!(
            "they are {} the cluster's own time, by which logins expire",
            beside(far)
        ),
    });
    lines.join("\n")
}

fn accepted_text(accepted: &AcceptedClocks) -> String {
    format!(
        "the cluster's own time leapt by {} and follows the clocks again",
        span(accepted.leapt_ms)
    )
}
