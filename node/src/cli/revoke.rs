//! `yin revoke`: revokes the certificate of a node, and lists the remaining steps.
use std::process::ExitCode;

use anyhow::Result;
use clap::Args;

use crate::admin::revoke::RevokeResponse;
use crate::cli::client::{self, AdminArgs};
use crate::cli::output;

#[derive(Debug, Args)]
pub(crate) struct RevokeArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// The node's id, as shown by `yin members`.
    pub(crate) node: u64,
    /// Keeps the join tokens valid. A machine that has one can rejoin as a new node.
    #[arg(long)]
    pub(crate) keep_tokens: bool,
}

/// Revokes a node, and prints what is left to do. Exits with 3 if its machine may still be a member, or join
/// again.
pub(crate) async fn run(flags: &RevokeArgs) -> Result<ExitCode> {
    let path = format!("/revoke?keep_tokens={}", flags.keep_tokens);
    let done: RevokeResponse = client::post(&flags.admin.data, &path, &flags.node).await?;
    output::print(&flags.admin, &done, |done| describe(flags.node, done))?;
    Ok(output::exit_code(
        done.successor.is_none() && done.valid_tokens.is_empty(),
    ))
}

fn describe(node: u64, done: &RevokeResponse) -> String {
    let mut lines = vec![format!(
        "node {node} is revoked: the other nodes reject its certificate"
    )];
    if !done.withdrawn_tokens.is_empty() {
        lines.push(format!(
            "These join tokens were withdrawn, because its machine may have one: {}. Create a new one with \
             `yin token` wherever nodes join automatically",
            done.withdrawn_tokens.join(", ")
        ));
    }
    lines.push("Remaining steps:".to_owned());
    lines.extend(done.successor.map(|successor| {
        format!(
            "- Its key was used to join again as node {successor}, which is still admitted. Unless that is \
             your machine, run `yin revoke {successor}`"
        )
    }));
    lines.extend(done.valid_tokens.iter().map(|id| {
        format!("- A join token still admits nodes. If the machine had it, run `yin token withdraw {id}`")
    }));
    lines.extend(done.unreached.iter().map(|other| {
        format!("- Node {other} did not respond. It accepts the certificate until it has caught up")
    }));
    let has_ca_key = if done.was_voter {
        "It was a voter, so"
    } else {
        "If it ever was a voter,"
    };
    lines.push(format!(
        "- {has_ca_key} its disk has the key of the cluster's CA, which can sign certificates for any node. \
         Allow only your own machines to reach the cluster port\n\
         - Replace the other secrets on its machine, which still work: the keys of the bucket and of the \
         backups, the admin and pprof tokens, the HTTPS key, the mail, OpenID and webhook secrets\n\
         - Have users change their passwords, and add their authenticator apps again\n\
         - Check `yin members` for nodes that you do not know. SECURITY.md has the details"
    ));
    lines.join("\n")
}
