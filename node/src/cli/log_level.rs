//! `yin log-level`: shows or changes the log filter of a running node.
use anyhow::Result;
use clap::Args;

use crate::cli::client::{self, AdminArgs};
use crate::cli::output;

#[derive(Debug, Args)]
pub(crate) struct LogLevelArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// As in YIN_LOG: `debug`, or `info,access=debug` for one part. Without it, shows the present filter.
    pub(crate) filter: Option<String>,
    /// Returns to the cluster's setting `log.filter` or, if there is none, to the filter of the start.
    #[arg(long, conflicts_with = "filter")]
    pub(crate) reset: bool,
}

/// # Errors
/// When no node is running, or the filter is invalid.
pub(crate) async fn run(flags: &LogLevelArgs) -> Result<()> {
    let data = &flags.admin.data;
    let filter: String = match flags.filter.as_deref().or(flags.reset.then_some("")) {
        Some(filter) => client::post(data, "/log-level", &filter).await?,
        None => client::get(data, "/log-level").await?,
    };
    output::print(&flags.admin, &filter, Clone::clone)
}
