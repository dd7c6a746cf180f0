//! `yin tokens`: lists and withdraws join tokens.
use anyhow::{Result, ensure};
use clap::Args;

use crate::admin::tokens::JoinTokenInfo;
use crate::cli::client::{self, AdminArgs};
use crate::cli::output::{self, table};

#[derive(Debug, Args)]
pub(crate) struct TokensArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Withdraws the token with this id. May be repeated.
    #[arg(long, value_name = "ID")]
    pub(crate) withdraw: Vec<String>,
}

/// Withdraws the given tokens, then lists the remaining ones.
///
/// # Errors
/// When the cluster rejects the request, or a token does not exist.
pub(crate) async fn run(flags: &TokensArgs) -> Result<()> {
    // One mistyped id must not leave the tokens after it valid.
    let mut failures = Vec::new();
    for id in &flags.withdraw {
        match client::post::<()>(&flags.admin.data, "/token/withdraw", id).await {
            Ok(()) => eprintln!(
                "note: a token was withdrawn. Nodes that joined with it remain members: check `yin members`"
            ),
            Err(error) => failures.push(format!("{id} was not withdrawn: {error:#}")),
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    let tokens: Vec<JoinTokenInfo> = client::get(&flags.admin.data, "/token").await?;
    output::print(&flags.admin, &tokens, |tokens| {
        if tokens.is_empty() {
            return "there are no valid join tokens".to_owned();
        }
        let header = ["id", "uses left", "minutes left"].map(str::to_owned);
        let rows = tokens.iter().map(|token| {
            let minutes = token.expires_in_s.div_ceil(60);
            [
                token.id.clone(),
                token.uses.to_string(),
                minutes.to_string(),
            ]
        });
        table(std::iter::once(header).chain(rows))
    })
}
