//! `yin retire`: removes a node permanently, and waits until it has left.
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::Args;

use crate::admin::protocol::StatusResponse;
use crate::admin::retire::{QuorumInfo, RetireRequest, RetireResponse};
use crate::admin::socket;
use crate::cli::client::{self, AdminArgs};
use crate::cli::output;
use crate::cli::status::failures_tolerated;

/// How often, and for how long, the command checks whether the node is gone.
const CHECK_EVERY: Duration = Duration::from_millis(500);

const GONE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub(crate) struct RetireArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// The node's id, as shown by `yin members`.
    pub(crate) node: u64,
    /// Only shows the resulting voters, and how many failures the cluster would tolerate.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// Retires a node, or shows what that would change.
///
/// # Errors
/// When the cluster rejects the request, or the node does not leave in time.
pub(crate) async fn run(flags: &RetireArgs) -> Result<()> {
    let body = RetireRequest {
        node: flags.node,
        is_dry_run: flags.dry_run,
    };
    let shape: RetireResponse = client::post(&flags.admin.data, "/retire", &body).await?;
    output::print(&flags.admin, &shape, text)?;
    if flags.dry_run {
        return Ok(());
    }
    until_gone(&flags.admin, flags.node, shape.contacted_node == flags.node).await
}

/// Waits until the node is no longer a member. `is_queried_node` is true if it is the node being queried.
async fn until_gone(args: &AdminArgs, node: u64, mut is_queried_node: bool) -> Result<()> {
    let is_member =
        |status: &StatusResponse| status.voters.contains(&node) || status.learners.contains(&node);
    let gone = async {
        loop {
            match client::get::<StatusResponse>(&args.data, "/status").await {
                Ok(status) if is_member(&status) => is_queried_node |= status.node == node,
                Ok(_) => break,
                // A retired node exits by itself.
                Err(_) if is_queried_node => {
                    if socket::connect(&args.data).await.is_err() {
                        break;
                    }
                }
                Err(error) => return Err(error),
            }
            tokio::time::sleep(CHECK_EVERY).await;
        }
        Ok(())
    };
    match tokio::time::timeout(GONE_TIMEOUT, gone).await {
        Ok(gone) => gone.context("waiting for the node to leave"),
        Err(_) => bail!(
            "node {node} is retired, but still a member after {} s: `yin status` shows what the cluster is \
             waiting for",
            GONE_TIMEOUT.as_secs()
        ),
    }
}

fn text(shape: &RetireResponse) -> String {
    let line = |what: &str, quorum: &QuorumInfo| {
        let voters: Vec<String> = quorum.voters.iter().map(u64::to_string).collect();
        format!(
            "{what}: voters {} ({} of {} alive), failures tolerated: {}",
            voters.join(", "),
            quorum.voters_alive,
            quorum.voters.len(),
            failures_tolerated(quorum.failures_left)
        )
    };
    let repeated = if shape.is_repeated {
        "\nit was already retired"
    } else {
        ""
    };
    format!(
        "{}\n{}{repeated}",
        line("before", &shape.before),
        line("after", &shape.after)
    )
}
