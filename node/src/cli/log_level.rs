//! `yin log-level`: shows or changes the log filter of a running node.
use anyhow::Result;
use clap::Args;

use crate::cli::client::{self, AdminArgs};
use crate::cli::output;

#[derive(Debug, Args)]
pub(crate) struct LogLevelArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// The new filter, as in YIN_LOG: `debug`, or `info,access=debug` for one target. If omitted, shows the
    /// current filter.
    pub(crate) filter: Option<String>,
    /// Reverts to the cluster setting `log.filter` or, if that is not set, to the filter at startup.
    #[arg(long, conflicts_with = "filter")]
    pub(crate) reset: bool,
}

pub(crate) async fn run(flags: &LogLevelArgs) -> Result<()> {
    let data = &flags.admin.data;
    let filter: String = match flags.filter.as_deref().or(flags.reset.then_some("")) {
        Some(filter) => client::post(data, "/log-level", &filter).await?,
        None => client::get(data, "/log-level").await?,
    };
    output::print(&flags.admin, &filter, Clone::clone)
}
