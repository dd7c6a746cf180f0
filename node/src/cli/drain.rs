//! `yin drain`: stops a node gracefully, and waits until it has exited.
use std::time::Duration;

use anyhow::{Result, bail};
use clap::Args;

use crate::admin::protocol::StatusResponse;
use crate::admin::socket;
use crate::cli::client::{self, AdminArgs};
use crate::data::directory::UNARCHIVED;

/// How often the command checks whether the node has ended.
const CHECK_EVERY: Duration = Duration::from_millis(200);

/// How long a node may take to finish its requests and hand over leadership.
const ENDS_WITHIN: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub(crate) struct DrainArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// How many seconds load balancers have to notice. Requests are still served meanwhile.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(..=3_600))]
    pub(crate) wait_s: u64,
    /// After its last request, the node leaves the cluster for good. For nodes without a vote whose disk is deleted.
    #[arg(long)]
    pub(crate) retire: bool,
    /// Stops the node even if the cluster then accepts no writes.
    #[arg(long, env = "YIN_DRAIN_FORCE")]
    pub(crate) force: bool,
}

/// Drains the node, prints the progress, and returns when the node accepts no more connections.
///
/// # Errors
/// When no node is running there, the cluster needs it for a majority, or it does not end.
pub(crate) async fn run(flags: &DrainArgs) -> Result<()> {
    let data = &flags.admin.data;
    let before: StatusResponse = client::get(data, "/status").await?;
    let path = format!("/drain?retire={}&force={}", flags.retire, flags.force);
    client::post::<()>(data, &path, &flags.wait_s).await?;
    eprintln!(
        "node {} is not ready any more; balancers have {} s to notice",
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
    let within = ENDS_WITHIN + Duration::from_secs(flags.wait_s);
    if tokio::time::timeout(within, ended).await.is_err() {
        bail!(
            "node {} has not ended within {} s: look at its log",
            before.node,
            within.as_secs()
        );
    }
    match std::fs::read_to_string(data.join(UNARCHIVED)) {
        Ok(why) => bail!(
            "node {} has stopped, but the latest writes are not in the backup: {why}. Keep its data directory",
            before.node
        ),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(error) => {
            bail!("the node has stopped, but whether it archived its log cannot be read: {error}")
        }
    }
}
