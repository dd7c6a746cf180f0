//! `yin recover`: makes a stopped node the only voter after the quorum was lost.
use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use model::id::NodeId;

use crate::cli::backup::AccessArgs;
use crate::config::host_port::HostPort;
use crate::membership::recover::{self, RecoverOptions};

#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    /// The stopped node's data directory. If several nodes survive, compare the output of `--dry-run` on each.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: PathBuf,
    /// Only reports how far the logs of this node, the running nodes and the backup extend.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// The backup location. Default: this node's copy of `backup.to`.
    #[arg(long, value_name = "LOCATION")]
    pub(crate) from: Option<String>,
    /// The cluster address of a running node that this one does not know. May be repeated.
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) peer: Vec<HostPort>,
    /// Continues without these nodes if this machine cannot send to them. If they are running voters, the cluster
    /// splits in two.
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    pub(crate) without: Vec<u64>,
    /// Continues even if a running node or the backup may have writes that cannot be fetched. Those writes are
    /// lost.
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) access: AccessArgs,
}

pub(crate) async fn run(flags: RecoverArgs) -> Result<()> {
    let options = RecoverOptions {
        access: flags.access.read()?,
        data: flags.data,
        dry_run: flags.dry_run,
        from: flags.from,
        peers: flags.peer,
        without: flags.without.into_iter().map(NodeId).collect(),
        force: flags.force,
    };
    recover::run(&options).await
}
