//! `yin limits`: lists the most rate-limited clients, and tightens the limits of one node.
use anyhow::{Context as _, Result};
use api::RefusedClient;
use clap::Args;

use crate::cli::client::{self, AdminArgs};
use crate::cli::output::{self, table};
use crate::config::cluster_options::{self, OwnLimits};

#[derive(Debug, Args)]
pub(crate) struct LimitsArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Makes limits of this node stricter until it ends, for example `requests=100/200`. That needs no majority,
    /// and replaces earlier ones.
    #[arg(long, value_name = "NAME=RATE/BURST")]
    pub(crate) set: Vec<String>,
    /// Ends what `--set` began.
    #[arg(long, conflicts_with = "set")]
    pub(crate) reset: bool,
}

/// # Errors
/// When the node does not answer, or a limit is not allowed.
pub(crate) async fn run(args: &LimitsArgs) -> Result<()> {
    let data = &args.admin.data;
    if args.reset || !args.set.is_empty() {
        let asked = args.set.iter().map(|limit| {
            let parts = limit.split_once('=');
            let (name, limit) = parts.with_context(|| format!("{limit} is not NAME=RATE/BURST"))?;
            Ok((name.to_owned(), limit.to_owned()))
        });
        let asked = asked.collect::<Result<OwnLimits>>()?;
        let asked = cluster_options::check_own_limits(asked).map_err(anyhow::Error::msg)?;
        let limits: OwnLimits = client::post(data, "/limits", &asked).await?;
        for (name, limit) in &asked {
            if let Some(used) = limits.get(name).filter(|used| *used != limit) {
                eprintln!(
                    "warning: {name} is {used}, not {limit}: --set can only make a limit stricter. To raise \
                     it, use `yin config set`"
                );
            }
        }
        return output::print(&args.admin, &limits, own_limits);
    }
    let clients: Vec<RefusedClient> = client::get(data, "/limits").await?;
    output::print(&args.admin, &clients, |clients| text(clients))
}

fn own_limits(limits: &OwnLimits) -> String {
    if limits.is_empty() {
        return "this node has the limits of the cluster".to_owned();
    }
    let rows = limits
        .iter()
        .map(|(name, limit)| [name.clone(), limit.clone()]);
    format!("until this node ends:\n{}", table(rows))
}

fn text(clients: &[RefusedClient]) -> String {
    if clients.is_empty() {
        return "no limit of this node has refused a request lately".to_owned();
    }
    let header = ["limit", "client", "refused in the last 10 to 20 minutes"].map(str::to_owned);
    let rows = clients.iter().map(|client| {
        [
            client.limit.clone(),
            client.client.clone(),
            client.refused.to_string(),
        ]
    });
    table(std::iter::once(header).chain(rows))
}
