//! `yin revoke` and `yin rotate-keys`, which end the access of a thief and list the remaining steps.
use std::process::ExitCode;

use anyhow::Result;
use api_common::calendar::calendar_time;
use clap::Args;

use crate::admin::access_review::{AccessReview, AccountInfo};
use crate::admin::config_changes::RevisionInfo;
use crate::admin::revoke::RevokeResponse;
use crate::admin::rotation::RotationResponse;
use crate::cli::client::{self, AdminArgs};
use crate::cli::output;

const REMAINING_EXPOSURE: &str = "\
- Ask users to change their passwords: the copy has their hashes

yin cannot replace the links of unlisted videos, or the keys of push subscriptions, with which the thief can send \
notifications. Chats and other data in the copy remain exposed. SECURITY.md lists every secret";

const UNLISTED_CHANGES: &str = "\
These lists omit changed passwords, sessions, login methods and content. If an entry is not yours, or the node may have \
run after the theft, restore a moment before it with `yin restore --time TIME --exact`: see SECURITY.md";
/// Longer values of settings are abbreviated.
const VALUE_CHARACTERS_MAX: usize = 200;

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
    let is_rotated = done.rotation.is_complete;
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
    lines.push(describe_rotation(&done.rotation));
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
         tokens, an HTTPS key from a file, the mail password and the OpenID client secret\n\
         - Then run `yin verify --blobs --hashes`, because the old keys could alter videos in the bucket. Restore any \
         that it lists. Finally run `yin rotate-keys`, which empties the caches again, and purge your CDN\n\
         {REMAINING_EXPOSURE}"
    ));
    lines.push(describe_review(node, &done.review));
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
        format!("- Node {node} accepts the old keys, and keeps its cached videos, until it has caught up. Until then, allow only your own machines to reach it")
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

fn describe_review(node: u64, review: &AccessReview) -> String {
    let heard = match review.silent_s {
        Some(0) => "was still in contact when this command began".to_owned(),
        Some(seconds) => {
            let silence = jiff::SignedDuration::from_secs(seconds.cast_signed());
            format!("was last in contact {silence:#} before this command")
        }
        None => "has not been in contact since this node started".to_owned(),
    };
    let webhooks = review.webhooks.iter();
    let lines = [
        format!(
            "\nNode {node} {heard}. An intruder there could change any data, and those changes remain. Check:"
        ),
        list(
            "Staff (`yin user role NAME user` demotes)",
            review.staff.iter().map(describe_account),
        ),
        list(
            "Valid reset codes (`yin user reset-password NAME` replaces one)",
            review.reset_codes.iter().map(describe_account),
        ),
        format!("Valid invitations: {}", review.invitations),
        list(
            "Webhooks (`yin webhook remove NAME`)",
            webhooks.map(|(name, url)| format!("{name}: {url}")),
        ),
        list(
            "The latest change of each setting (`yin config history` has all)",
            review.settings.iter().map(describe_change),
        ),
        UNLISTED_CHANGES.to_owned(),
    ];
    lines.join("\n")
}

fn describe_account(account: &AccountInfo) -> String {
    let AccountInfo {
        id,
        name,
        role,
        is_service,
    } = account;
    let kind = if *is_service {
        "service account"
    } else {
        "user"
    };
    format!("{kind} {id}, role {role}: {name}")
}

/// Omits the author, which an intruder can choose.
fn describe_change(change: &RevisionInfo) -> String {
    let [old, new] = [&change.old, &change.new].map(|value| match value {
        Some(value) if value.chars().count() > VALUE_CHARACTERS_MAX => {
            format!("{value:.VALUE_CHARACTERS_MAX$}…")
        }
        Some(value) => value.clone(),
        None => "default".to_owned(),
    });
    let time = calendar_time(change.changed_ms);
    format!("{time:.0}  {}: {old} -> {new}", change.name)
}

/// Replaces control characters, with which one entry could erase others from the terminal.
fn list(title: &str, entries: impl Iterator<Item = String>) -> String {
    let entries = Vec::from_iter(entries.map(|it| it.replace(char::is_control, "\u{fffd}")));
    if entries.is_empty() {
        return format!("{title}: none");
    }
    format!("{title}:\n  {}", entries.join("\n  "))
}
