//! `yin init`: creates a cluster, and prints its first join token.
use std::path::PathBuf;

use anyhow::Result;
use clap::Args;

use crate::membership::init;

#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// The new node's data directory. It must be empty or not exist.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: PathBuf,
    /// The node's zone, such as a data centre. Voters are spread across zones.
    #[arg(long, default_value = "")]
    pub(crate) zone: String,
    /// Number of nodes that may join with the printed token.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) uses: u32,
    /// Lifetime of the printed join token in hours, counted from the node's first start.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) ttl_hours: u32,
}

pub(crate) fn run(flags: &InitArgs) -> Result<()> {
    let (cluster_id, token) =
        init::create_cluster(&flags.data, &flags.zone, flags.uses, flags.ttl_hours)?;
    // Only the token goes to standard output, so that a script can read it.
    eprintln!(
        "created cluster {cluster_id} in {}.\n\
         Start its first node:  yin serve --data {}\n\
         Add further nodes:     yin serve --data DIR --join HOST:PORT --token TOKEN\n\
         Join token (uses: {}; valid for {} h from the first start):",
        flags.data.display(),
        flags.data.display(),
        flags.uses,
        flags.ttl_hours
    );
    println!("{token}");
    Ok(())
}
