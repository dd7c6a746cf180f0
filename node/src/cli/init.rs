//! `yin init`: creates a cluster, and prints its first join token.
use std::path::PathBuf;

use anyhow::Result;
use clap::Args;

use crate::membership::init;

#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// The new node's data directory; it must be empty or missing.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: PathBuf,
    /// Where this node is, e.g. a data centre. Votes are spread over the zones.
    #[arg(long, default_value = "")]
    pub(crate) zone: String,
    /// How many nodes the printed join token admits.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) uses: u32,
    /// How long the printed join token is valid, counted from the first start.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) ttl_hours: u32,
}

pub(crate) fn run(flags: &InitArgs) -> Result<()> {
    let (cluster_id, token) =
        init::create_cluster(&flags.data, &flags.zone, flags.uses, flags.ttl_hours)?;
    // Only the token goes to standard output, so that a script can read it.
    eprintln!(
        "cluster {cluster_id} is prepared in {}.\nStart its first node:  yin serve --data {}\n\
         Add further nodes:     yin serve --data DIR --join HOST:PORT --token TOKEN\n\
         The join token (nodes that it admits: {}; hours until it ends, from the first start: {}):",
        flags.data.display(),
        flags.data.display(),
        flags.uses,
        flags.ttl_hours
    );
    println!("{token}");
    Ok(())
}
