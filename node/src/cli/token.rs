//! `yin token`: creates, lists and withdraws join tokens.
use std::net::SocketAddr;

use anyhow::{Context as _, Result, ensure};
use clap::{Args, Subcommand};

use crate::admin::tokens::{JoinTokenInfo, TokenRequest, TokenResponse};
use crate::cli::client::{self, AdminArgs};
use crate::cli::local_site;
use crate::cli::output::{self, Output, table};

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct TokenArgs {
    #[command(subcommand)]
    command: Option<TokenCommand>,
    #[command(flatten)]
    admin: Option<AdminArgs>,
    #[command(flatten)]
    limits: TokenLimits,
}

#[derive(Debug, Subcommand)]
enum TokenCommand {
    /// Creates a join token. This is the default.
    Create {
        #[command(flatten)]
        admin: AdminArgs,
        #[command(flatten)]
        limits: TokenLimits,
    },
    /// Lists the valid join tokens.
    List(AdminArgs),
    /// Withdraws join tokens. Nodes that joined with them remain members.
    Withdraw {
        #[command(flatten)]
        admin: AdminArgs,
        /// The ids from `yin token list`.
        #[arg(required = true)]
        ids: Vec<String>,
    },
}

#[derive(Debug, Args)]
struct TokenLimits {
    /// Number of nodes that may join with the token.
    #[arg(long, default_value_t = 1)]
    pub(crate) uses: u32,
    /// Lifetime of the token in hours.
    #[arg(long, default_value_t = 1)]
    pub(crate) ttl_hours: u32,
}

pub(crate) async fn run(flags: TokenArgs) -> Result<()> {
    let (admin, withdraw) = match flags.command {
        None => {
            // clap omits a group of flags that has only defaults.
            let local = || {
                let data = local_site::running()?;
                let output = Output::Table;
                Some(AdminArgs { data, output })
            };
            let admin = flags.admin.or_else(local).context("specify --data")?;
            return create(&admin, &flags.limits).await;
        }
        Some(TokenCommand::Create { admin, limits }) => return create(&admin, &limits).await,
        Some(TokenCommand::List(admin)) => (admin, Vec::new()),
        Some(TokenCommand::Withdraw { admin, ids }) => (admin, ids),
    };
    list(&admin, &withdraw).await
}

async fn create(admin: &AdminArgs, flags: &TokenLimits) -> Result<()> {
    let body = TokenRequest {
        uses: flags.uses,
        ttl_hours: flags.ttl_hours,
    };
    let token: TokenResponse = client::post(&admin.data, "/token", &body).await?;
    output::print(admin, &token, |token| token.token.clone())?;
    // Not on standard output, so that a script gets only the token. Scripts log standard error, so it has no secret.
    eprintln!(
        "on the new machine, set YIN_TOKEN to this token, and add `--join {}` to `yin serve` or `yin up`",
        token.join
    );
    let address = token.join.parse::<SocketAddr>();
    if address.is_ok_and(|address| address.ip().is_loopback()) {
        eprintln!(
            "note: other machines cannot reach this loopback address. To let them join, restart this node with \
             another `cluster.listen`"
        );
    }
    Ok(())
}

/// Withdraws the given tokens, then lists the remaining ones.
///
/// # Errors
/// When the cluster rejects the request, or a token does not exist.
async fn list(admin: &AdminArgs, withdraw: &[String]) -> Result<()> {
    // One mistyped id must not leave the tokens after it valid.
    let mut failures = Vec::new();
    for id in withdraw {
        match client::post::<()>(&admin.data, "/token/withdraw", id).await {
            Ok(()) => eprintln!(
                "note: a token was withdrawn. Nodes that joined with it remain members: check `yin members`"
            ),
            Err(error) => failures.push(format!("{id} was not withdrawn: {error:#}")),
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    let tokens: Vec<JoinTokenInfo> = client::get(&admin.data, "/token").await?;
    output::print(admin, &tokens, |tokens| {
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
