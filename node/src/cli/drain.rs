//! `yin drain`: stops a node gracefully, and waits until it has exited.
use std::time::Duration;

use anyhow::{Result, bail};
use clap::Args;
use yin_data::directory::UNARCHIVED;

use crate::admin::protocol::StatusResponse;
use crate::admin::socket;
use crate::cli::client::{self, AdminArgs};

/// How often the command checks whether the node has exited.
const CHECK_EVERY: Duration = Duration::from_millis(200);

/// How long a node may take to finish its requests and transfer leadership.
const ENDS_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub(crate) struct DrainArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Seconds to keep serving requests while reporting "not ready", so that load balancers can react.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(..=3_600))]
    pub(crate) wait_s: u64,
    /// Permanently removes the node from the cluster after its last request. For learners whose disk will be
    /// deleted.
    #[arg(long)]
    pub(crate) retire: bool,
    /// Stops the node even if the cluster then loses its quorum.
    #[arg(long, env = "YIN_DRAIN_FORCE")]
    pub(crate) force: bool,
}

/// Drains the node, and returns when it no longer accepts connections.
///
/// # Errors
/// When no node is running, the quorum depends on it, or it does not exit in time.
pub(crate) async fn run(flags: &DrainArgs) -> Result<()> {
    let data = &flags.admin.data;
    let before: StatusResponse = client::get(data, "/status").await?;
    let path = format!("/drain?retire={}&force={}", flags.retire, flags.force);
    client::post::<()>(data, &path, &flags.wait_s).await?;
    eprintln!(
        "node {} now reports \"not ready\"; load balancers have {} s to react",
        before.node, flags.wait_s
    );
    if before.voters == [before.node] {
        eprintln!(
            "note: it is the only voter, so the cluster accepts no writes until it starts again"
        );
    }
    let ended = async {
        // A node that is only slow still accepts connections.
        while socket::connect(data).await.is_ok() {
            tokio::time::sleep(CHECK_EVERY).await;
        }
    };
    let timeout = ENDS_TIMEOUT + Duration::from_secs(flags.wait_s);
    if tokio::time::timeout(timeout, ended).await.is_err() {
        bail!(
            "node {} did not exit within {} s: check its log",
            before.node,
            timeout.as_secs()
        );
    }
    match std::fs::read_to_string(data.join(UNARCHIVED)) {
        Ok(reason) => bail!(
            "node {} has stopped, but the latest writes are not in the backup: {reason}. Keep its data directory",
            before.node
        ),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(error) => {
            bail!(
                "the node has stopped, but could not determine whether its log was archived: {error}"
            )
        }
    }
}
