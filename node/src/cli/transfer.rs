//! `yin transfer`: transfers leadership to another voter.
use anyhow::Result;
use clap::Args;

use crate::admin::protocol::TransferRequest;
use crate::cli::client::{self, AdminArgs};
use crate::cli::output;

#[derive(Debug, Args)]
pub(crate) struct TransferArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// The id of the voter that becomes leader.
    #[arg(long)]
    pub(crate) to: u64,
}

/// # Errors
/// When the target cannot become leader, or another node was elected.
pub(crate) async fn run(flags: &TransferArgs) -> Result<()> {
    let body = TransferRequest { to: flags.to };
    let leader: u64 = client::post(&flags.admin.data, "/transfer", &body).await?;
    output::print(&flags.admin, &leader, |leader| {
        format!("node {leader} is the leader")
    })
}
