//! The flags of `yin backup` and `yin restore`.
use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, ValueEnum};
use model::timeline::TimelineId;

use crate::backup::store::BackupAccess;
use crate::config::cli::Output;
use crate::config::settings::Config;

#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// Without an action, a backup is made.
    #[arg(value_enum)]
    pub(crate) action: Option<BackupAction>,
    /// Data directory of the running node that makes the backup.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: Option<PathBuf>,
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub(crate) output: Output,
    /// The backup location: a directory, or s3://BUCKET/FOLDER. Default: the cluster's setting `backup.to`.
    #[arg(long, visible_alias = "from", value_name = "LOCATION")]
    pub(crate) to: Option<String>,
    /// Afterwards, deletes all but the latest KEEP backups, including scheduled ones.
    #[arg(long)]
    pub(crate) keep: Option<usize>,
    /// Also copies the videos and covers. Without this, a restored cluster needs the same bucket.
    #[arg(long)]
    pub(crate) with_blobs: bool,
    #[command(flatten)]
    pub(crate) access: AccessArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum BackupAction {
    /// Shows the backups and timelines in the location.
    List,
    /// Takes the location over from a copy of this cluster: starts a new timeline, and makes a backup.
    Claim,
    /// Writes a new encryption key to --key-file.
    Keygen,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// The data directory of the new cluster's first node: empty or missing.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: PathBuf,
    /// The backup location (a directory, or s3://BUCKET/FOLDER), or the data directory of one stopped node. It is
    /// only read. Default, for --dry-run and --drill beside a running node: its cluster's `backup.to`.
    #[arg(long, value_name = "LOCATION")]
    pub(crate) from: Option<String>,
    /// The id of the cluster to restore, if the location has several.
    #[arg(long)]
    pub(crate) cluster: Option<String>,
    /// The timeline to restore, as `yin backup list` shows it. Default: the latest.
    #[arg(long)]
    pub(crate) timeline: Option<TimelineId>,
    /// Restores this backup; with --index, --time or --latest, also the log after it.
    #[arg(long)]
    pub(crate) backup: Option<String>,
    /// Restores everything up to and including this log entry.
    #[arg(long, conflicts_with_all = ["time", "latest"])]
    pub(crate) index: Option<u64>,
    /// Restores everything that was written until this time, with its zone: 2026-12-22T07:15:00Z, or …+08:00.
    #[arg(long, conflicts_with = "latest")]
    pub(crate) time: Option<jiff::Timestamp>,
    /// Restores up to the end of the archived log. This is the default, except with --backup.
    #[arg(long)]
    pub(crate) latest: bool,
    /// Restores into a temporary folder, reports the result, and deletes it again.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// As --dry-run. Also verifies the copied videos, and starts and queries the restored cluster, on loopback and
    /// without a bucket.
    #[arg(long)]
    pub(crate) drill: bool,
    /// Copies the videos and covers that the bucket lacks from the backup.
    #[arg(long)]
    pub(crate) with_blobs: bool,
    /// Restores as much as possible if parts of the backup are missing or corrupt, and exits with 0 despite
    /// warnings. Without this, such a restore fails, and one with warnings exits with 3.
    #[arg(long, alias = "despite-damage")]
    pub(crate) allow_incomplete: bool,
    /// The zone of the new node, for example a data centre.
    #[arg(long, default_value = "")]
    pub(crate) zone: String,
    #[command(flatten)]
    pub(crate) access: AccessArgs,
}

/// How a command without a running node reaches backups and videos.
#[derive(Debug, Default, Args)]
pub(crate) struct AccessArgs {
    /// Configuration file of a node, for its sections `s3` and `backup`.
    #[arg(long, env = "YIN_CONFIG")]
    pub(crate) config: Option<PathBuf>,
    /// File with the encryption key of the backups. Default: `backup.key_file` in the configuration file.
    #[arg(long)]
    pub(crate) key_file: Option<PathBuf>,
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

impl AccessArgs {
    /// Returns whether the operator said where the videos are.
    pub(crate) fn names_video_bucket(&self) -> bool {
        self.config.is_some() || self.s3_endpoint.is_some() || self.s3_bucket.is_some()
    }

    /// Returns the settings in the configuration file, overridden by the flags.
    ///
    /// # Errors
    /// When the configuration file cannot be read.
    pub(crate) fn read(&self) -> Result<BackupAccess> {
        let config = self.config.as_deref().map(Config::read).transpose()?;
        let mut access = BackupAccess::of(&config.unwrap_or_default());
        access.backup.key_file = self.key_file.clone().or(access.backup.key_file);
        let s3 = &mut access.videos;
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
        Ok(access)
    }
}
