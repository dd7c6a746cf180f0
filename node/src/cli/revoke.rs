//! `yin revoke` and `yin rotate-keys`, which end the access of a thief and list the remaining steps.
use std::process::ExitCode;

use anyhow::Result;
use clap::Args;

use crate::admin::revoke::RevokeResponse;
use crate::admin::rotation::RotationResponse;
use crate::cli::client::{self, AdminArgs};
use crate::cli::output;

const REMAINING_EXPOSURE: &str = "\
- Ask users to change their passwords: the copy has their hashes

yin cannot replace the links of unlisted videos, or the keys of push subscriptions, with which the thief can send \
notifications. Chats and other data in the copy remain exposed. SECURITY.md lists every secret";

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
    let done: RevokeResponse = client::post_and_wait(&flags.admin.data, &path, &flags.node).await?;
    output::print(&flags.admin, &done, |done| describe(flags.node, done))?;
    let is_rotated = done.rotation.as_ref().is_some_and(|it| it.is_complete);
    Ok(output::exit_code(
        is_rotated && done.successor.is_none() && done.valid_tokens.is_empty(),
    ))
}

/// Replaces the keys, and prints what is left to do. Exits with 3 if the old keys are still valid.
pub(crate) async fn rotate_keys(admin: &AdminArgs) -> Result<ExitCode> {
    let done: RotationResponse = client::post_and_wait(&admin.data, "/rotate-keys", &()).await?;
    output::print(admin, &done, |done| {
        format!("{}\n{REMAINING_EXPOSURE}", describe_rotation(done))
    })?;
    Ok(output::exit_code(done.is_complete))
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
    lines.push(match &done.rotation {
        Some(rotation) => describe_rotation(rotation),
        None => "The keys on its disk are STILL VALID, because some nodes run an older version\n\nRemaining steps:\n\
                 - Upgrade all nodes. This node then has the keys replaced".to_owned(),
    });
    lines.extend(done.successor.map(|successor| {
        format!(
            "- Its key was used to join again as node {successor}, which is still admitted. Unless that is \
             your machine, run `yin revoke {successor}`"
        )
    }));
    lines.extend(done.valid_tokens.iter().map(|id| {
        format!("- A join token still admits nodes. If the machine had it, run `yin token withdraw {id}`")
    }));
    lines.push(format!(
        "- Check `yin members` for nodes that you do not know\n\
         - Remove its own address from DNS, from proxies, and from the redirect URIs at your OpenID provider\n\
         - Replace the secrets in its configuration: the keys of the bucket and of the backups, the admin and pprof \
         tokens, an HTTPS key from a file, the mail password and the OpenID client secret\n{REMAINING_EXPOSURE}"
    ));
    lines.join("\n")
}

/// Returns the result, and the beginning of the list of remaining steps.
fn describe_rotation(done: &RotationResponse) -> String {
    let result = if done.is_complete {
        "The keys for signed URLs and node certificates were replaced. Users with an authenticator app are being \
         asked to set it up again"
    } else {
        "The old keys are STILL VALID. The leader keeps trying to replace them, and `yin status` warns until it has"
    };
    let mut lines = vec![format!("{result}\n\nRemaining steps:")];
    lines.extend(done.behind.iter().map(|node| {
        format!("- Node {node} accepts the old keys until it has caught up. Until then, allow only your own machines to reach it")
    }));
    lines.extend(done.unrecorded.iter().map(|node| {
        format!("- Node {node} has been absent since the upgrade to 0.11. Retire it; its machine can join again with an empty data directory")
    }));
    lines.extend(done.webhooks.iter().map(|hook| {
        format!("- Replace the secret of a webhook: `yin webhook set {hook} URL --new-secret`")
    }));
    lines.extend(done.https_file.iter().map(|file| {
        format!(
            "- A new HTTPS certificate is being ordered. If a node's disk was stolen, revoke the old one afterwards: \
             `certbot revoke --cert-path {file} --key-path {file} --reason keycompromise`"
        )
    }));
    lines.join("\n")
}
