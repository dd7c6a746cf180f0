//! The flags of `yin backup` and `yin restore`.
use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, ValueEnum};

use crate::config::cli::Output;
use crate::config::settings::{Config, S3Config};

#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// `list` shows the backups that there are. Without it, one is made.
    #[arg(value_enum)]
    pub(crate) action: Option<BackupAction>,
    /// Data directory of the running node that makes the backup.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: Option<PathBuf>,
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub(crate) output: Output,
    /// Where the backups are: a directory, or s3://BUCKET/FOLDER. Default: the cluster's setting `backup.to`.
    #[arg(long, visible_alias = "from", value_name = "PLACE")]
    pub(crate) to: Option<String>,
    /// Deletes older backups than the latest KEEP afterwards.
    #[arg(long)]
    pub(crate) keep: Option<usize>,
    /// Copies the videos and covers, too. Without this, a restored cluster needs the same bucket.
    #[arg(long)]
    pub(crate) with_blobs: bool,
    #[command(flatten)]
    pub(crate) server: ServerArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum BackupAction {
    List,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// The data directory of the new cluster's first node: empty or missing.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: PathBuf,
    /// Where the backups are: a directory, or s3://BUCKET/FOLDER. Or the data directory of one stopped node.
    /// Default, for --dry-run and --drill beside a running node: where its cluster keeps them.
    #[arg(long, value_name = "PLACE")]
    pub(crate) from: Option<String>,
    /// The cluster that was backed up, if there are several in that place.
    #[arg(long)]
    pub(crate) cluster: Option<String>,
    /// The name of a backup, as `yin backup list` shows it. Default: the latest one that fits.
    #[arg(long)]
    pub(crate) backup: Option<String>,
    /// Restores all up to this log entry, and nothing after it.
    #[arg(long, conflicts_with_all = ["time", "latest"])]
    pub(crate) index: Option<u64>,
    /// Restores all that was written until this time, with its zone: 2026-12-22T07:15:00Z, or …+08:00.
    #[arg(long, conflicts_with = "latest")]
    pub(crate) time: Option<jiff::Timestamp>,
    /// Restores all up to the end of the log that was kept.
    #[arg(long)]
    pub(crate) latest: bool,
    /// Restores everything into a temporary folder, says what would be there, and deletes it again.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// As --dry-run. Also starts the restored cluster on this machine only, without a bucket, and asks it.
    #[arg(long)]
    pub(crate) drill: bool,
    /// Puts the copied videos and covers into the bucket, as far as they are missing there.
    #[arg(long)]
    pub(crate) with_blobs: bool,
    /// Goes on if videos or later log entries are damaged in the backup, and leaves those out. Without this, any
    /// damage ends the command before it writes anything.
    #[arg(long)]
    pub(crate) despite_damage: bool,
    /// Where the new node is, e.g. a data centre.
    #[arg(long, default_value = "")]
    pub(crate) zone: String,
    #[command(flatten)]
    pub(crate) server: ServerArgs,
}

/// How to reach the S3 server. `yin serve` has the same flags.
#[derive(Debug, Args)]
pub(crate) struct ServerArgs {
    /// Configuration file of a node, for its part [s3].
    #[arg(long, env = "YIN_CONFIG")]
    pub(crate) config: Option<PathBuf>,
    /// Address of the S3 server.
    #[arg(long, env = "YIN_S3_ENDPOINT")]
    pub(crate) s3_endpoint: Option<String>,
    /// The bucket with the videos.
    #[arg(long, env = "YIN_S3_BUCKET")]
    pub(crate) s3_bucket: Option<String>,
    #[arg(long, env = "YIN_S3_REGION")]
    pub(crate) s3_region: Option<String>,
    /// Use ENDPOINT/BUCKET instead of BUCKET.ENDPOINT.
    #[arg(long, env = "YIN_S3_PATH_STYLE", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) s3_path_style: Option<bool>,
}

impl ServerArgs {
    /// Returns the settings of the S3 server.
    ///
    /// # Errors
    /// When the configuration file cannot be read.
    pub(crate) fn settings(&self) -> Result<S3Config> {
        let mut s3 = match &self.config {
            Some(path) => Config::read(path)?.s3,
            None => S3Config::default(),
        };
        if self.s3_endpoint.is_some() {
            s3.endpoint.clone_from(&self.s3_endpoint);
        }
        if let Some(bucket) = &self.s3_bucket {
            s3.bucket.clone_from(bucket);
        }
        if let Some(region) = &self.s3_region {
            s3.region.clone_from(region);
        }
        s3.path_style = self.s3_path_style.unwrap_or(s3.path_style);
        Ok(s3)
    }
}
