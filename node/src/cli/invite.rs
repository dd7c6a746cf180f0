//! `yin invite`: creates an invitation.
use anyhow::Result;
use clap::{Args, value_parser};

use crate::admin::community::{InviteRequest, InviteResponse};
use crate::cli::client::{self, AdminArgs};
use crate::cli::output;

#[derive(Debug, Args)]
pub(crate) struct InviteArgs {
    #[command(flatten)]
    admin: AdminArgs,
    /// Number of accounts that the invitation can create.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u64).range(1..=100_000))]
    uses: u64,
    /// Lifetime of the invitation in days.
    #[arg(long, default_value_t = 7, value_parser = value_parser!(u64).range(1..=365))]
    ttl_days: u64,
    /// A note that moderators see in the list of invitations.
    #[arg(long, default_value = "")]
    note: String,
}

pub(crate) async fn run(flags: &InviteArgs) -> Result<()> {
    let request = InviteRequest {
        uses: flags.uses,
        lifetime_ms: flags.ttl_days * 24 * 60 * 60 * 1000,
        note: flags.note.clone(),
    };
    let invite: InviteResponse = client::post(&flags.admin.data, "/invite", &request).await?;
    output::print(&flags.admin, &invite, |invite| invite.code.clone())?;
    // Not on standard output, so that a script gets only the code.
    match &invite.link {
        Some(link) => eprintln!(
            "send this link to the new user: {}",
            output::secret_link(link, &invite.code)
        ),
        None => eprintln!("the new user enters this code when signing up in the web app"),
    }
    Ok(())
}
