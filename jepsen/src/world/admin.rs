//! Administration of a node through its admin socket (HTTP) and the commands of its binary.
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use harness::client::admin_request;
use harness::process::run_within;
use harness::wait::TIMEOUT;
use serde::Deserialize;
use serde_json::Value;

use super::text;

/// The part of a node's status that the harness reads.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Status {
    pub(crate) node: u64,
    pub(crate) role: String,
    pub(crate) term: u64,
    pub(crate) committed_index: u64,
    pub(crate) applied_index: u64,
    pub(crate) snapshot_index: u64,
    pub(crate) voters: Vec<u64>,
    pub(crate) learners: Vec<u64>,
    pub(crate) is_disk_low: bool,
    pub(crate) level: u32,
    pub(crate) restorable: Option<Restorable>,
}

/// The end of the archived log.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Restorable {
    pub(crate) index: u64,
}

/// Sends a request to the admin socket in `data`.
pub(crate) async fn get_json(data: &Path, what: &str, timeout: Duration) -> Result<Value> {
    let (status, body) = admin_request(data, what, timeout).await?;
    if !status.is_success() {
        bail!("{what}: {status}: {body}");
    }
    serde_json::from_str(&body).context("reading the response")
}

/// Prepares a new cluster in `data` and returns its join token.
pub(crate) async fn init(yin: &Path, data: &Path) -> Result<String> {
    let printed = command(
        yin,
        &[
            "init",
            "--uses",
            "999",
            "--ttl-hours",
            "24",
            "--data",
            text(data),
        ],
    )
    .await?;
    Ok(printed.trim().to_owned())
}

/// Returns a join token for one more node.
///
/// # Errors
/// If the command fails, e.g. without a quorum.
pub(crate) async fn token(yin: &Path, data: &Path) -> Result<String> {
    let printed = command(yin, &["token", "--data", text(data), "--output", "json"]).await?;
    let shape: Value = serde_json::from_str(&printed).context("reading the token")?;
    let token = shape["token"].as_str().context("a token in the response")?;
    Ok(token.to_owned())
}

/// Makes the leader in `data` hand over to node `to`.
///
/// # Errors
/// If the command fails, e.g. because the target is down.
pub(crate) async fn transfer(yin: &Path, data: &Path, to: u64) -> Result<()> {
    let to = to.to_string();
    let requested = command(yin, &["transfer", "--data", text(data), "--to", &to]).await;
    requested.map(drop)
}

/// Returns what `yin --version` prints.
pub(crate) async fn version(yin: &Path) -> Result<String> {
    Ok(command(yin, &["--version"]).await?.trim().to_owned())
}

pub(super) async fn command(yin: &Path, arguments: &[&str]) -> Result<String> {
    let mut command = Command::new(yin);
    command.args(arguments);
    run_within(TIMEOUT, command).await
}
