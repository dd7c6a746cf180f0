//! `yin dev`: development tools.
use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use yin_data::secrets;

use crate::config::host_port::{HostPort, with_remedy};
use crate::serve::signals;

#[derive(Debug, Subcommand)]
pub(crate) enum DevCommand {
    /// Runs an S3 server for a demo or a single machine. Credentials are read from YIN_S3_ACCESS_KEY and
    /// YIN_S3_SECRET_KEY.
    S3(DevS3Args),
}

#[derive(Debug, Args)]
pub(crate) struct DevS3Args {
    /// Listen address.
    #[arg(long, default_value = "127.0.0.1:9000")]
    pub(crate) listen: SocketAddr,
    /// Directory in which the buckets are stored.
    #[arg(long)]
    pub(crate) dir: PathBuf,
    /// Buckets to create at startup.
    #[arg(long, default_value = "yin", value_delimiter = ',')]
    pub(crate) bucket: Vec<String>,
}

/// Runs an S3 server until the process receives a termination signal.
pub(crate) async fn run_s3(flags: &DevS3Args) -> Result<()> {
    signals::ignore_reload_signals()?;
    let secret = |name: &str| -> Result<String> {
        secrets::environment_secret(name, None)?.with_context(|| {
            format!("set {name} (or {name}_FILE) to the key that clients will use")
        })
    };
    let options = dev_s3::Options {
        listen: flags.listen,
        dir: flags.dir.clone(),
        access_key: secret("YIN_S3_ACCESS_KEY")?,
        secret_key: secret("YIN_S3_SECRET_KEY")?,
        buckets: flags.bucket.clone(),
        ..Default::default()
    };
    let listener = HostPort::from(flags.listen)
        .listen()
        .map_err(|error| with_remedy(&error, "--listen"))
        .with_context(|| format!("listening on {}", flags.listen))?;
    let server = dev_s3::Server::start_on(listener, options)
        .await
        .context("starting the S3 server")?;
    tracing::info!(address = %server.addr, dir = %flags.dir.display(), "the S3 server is listening");
    signals::signalled().await;
    server.shutdown().await;
    Ok(())
}
