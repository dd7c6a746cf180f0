//! `yin limits`: lists the most rate-limited clients, and tightens the limits of one node.
use anyhow::{Context as _, Result};
use api_common::limits::rejections::RejectedClient;
use clap::Args;

use crate::cli::client::{self, AdminArgs};
use crate::cli::output::{self, table};
use crate::config::cluster_options::{self, OwnLimits};

#[derive(Debug, Args)]
pub(crate) struct LimitsArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Tightens a rate limit on this node until it restarts, for example `requests=100/200`. Works without a
    /// quorum, and replaces any earlier `--set`.
    #[arg(long, value_name = "NAME=RATE/BURST")]
    pub(crate) set: Vec<String>,
    /// Removes the limits that `--set` applied.
    #[arg(long, conflicts_with = "set")]
    pub(crate) reset: bool,
}

pub(crate) async fn run(args: &LimitsArgs) -> Result<()> {
    let data = &args.admin.data;
    if args.reset || !args.set.is_empty() {
        let requested = args.set.iter().map(|limit| {
            let parts = limit.split_once('=');
            let (name, limit) = parts.context("a limit must have the form NAME=RATE/BURST")?;
            Ok((name.to_owned(), limit.to_owned()))
        });
        let requested = requested.collect::<Result<OwnLimits>>()?;
        let requested = cluster_options::check_own_limits(requested).map_err(anyhow::Error::msg)?;
        let limits: OwnLimits = client::post(data, "/limits", &requested).await?;
        for (name, limit) in &requested {
            if let Some(used) = limits.get(name).filter(|used| *used != limit) {
                eprintln!(
                    "warning: {name} is {used}, not {limit}: --set can only make a limit stricter. To raise \
                     it, use `yin config set`"
                );
            }
        }
        return output::print(&args.admin, &limits, own_limits);
    }
    let clients: Vec<RejectedClient> = client::get(data, "/limits").await?;
    output::print(&args.admin, &clients, |clients| text(clients))
}

fn own_limits(limits: &OwnLimits) -> String {
    if limits.is_empty() {
        return "this node uses the cluster's limits".to_owned();
    }
    let rows = limits
        .iter()
        .map(|(name, limit)| [name.clone(), limit.clone()]);
    format!(
        "until this node restarts:\n\
             {}",
        table(rows)
    )
}

fn text(clients: &[RejectedClient]) -> String {
    if clients.is_empty() {
        return "this node has not rate-limited any request recently".to_owned();
    }
    let header = ["limit", "client", "rejected in the last 10 to 20 minutes"].map(str::to_owned);
    let rows = clients.iter().map(|client| {
        [
            client.limit.clone(),
            client.client.clone(),
            client.rejected.to_string(),
        ]
    });
    table(std::iter::once(header).chain(rows))
}
