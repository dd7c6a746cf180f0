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
    /// Confirms that the clocks are correct. Cluster time, which determines when logins expire, then jumps to the
    /// majority's time. Only needed for a long jump that neither NTP nor another server confirms. The jump is
    /// irreversible, so it is rejected while the clocks differ by more than an hour.
    #[arg(long)]
    pub(crate) accept: bool,
}

/// # Errors
/// When the node does not respond, or rejects `--accept`.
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
        None => "too few voters responded to compare their clocks with cluster time".to_owned(),
        Some(far) if far.unsigned_abs() <= LAG_MS_MAX => {
            "cluster time, which determines when logins expire, is in sync with these clocks"
                .to_owned()
        }
        Some(far) => format!(
            "these clocks are {} cluster time, which determines when logins expire",
            beside(far)
        ),
    });
    lines.join("\n")
}

fn accepted_text(accepted: &AcceptedClocks) -> String {
    format!(
        "cluster time advanced by {} and follows the clocks again",
        span(accepted.leapt_ms)
    )
}
