//! `yin backup`: requests a backup from a node and shows its progress, or lists existing backups.
use std::io::{IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use api_common::calendar::calendar_time;
use clap::{Args, ValueEnum};
use model::video::replaced::BEFORE_UPGRADE;
use yin_backup::encryption::BackupKey;
use yin_backup::listing;
use yin_backup::listing::ListedBackup;
use yin_backup::progress::BackupProgress;
use yin_backup::store::BackupAccess;
use yin_data::backup_location::BackupLocation;

use crate::admin::backups::BackupRequest;
use crate::cli::client::{self, AdminArgs};
use crate::cli::output::{self, Output, table};
use crate::config::settings::Config;
use crate::config::source::ConfigSource;

const REQUEST_EVERY: Duration = Duration::from_millis(100);
const BAR: usize = 30;
/// The width of the progress line. Every progress message is shorter.
const LINE: usize = 60;

#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// The action. Default: create a backup.
    #[arg(value_enum)]
    pub(crate) action: Option<BackupAction>,
    /// Data directory of the running node that creates the backup.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: Option<PathBuf>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub(crate) output: Output,
    /// The backup location: a directory, or s3://BUCKET/FOLDER. Default: the cluster's setting `backup.to`.
    #[arg(long, visible_alias = "from", value_name = "LOCATION")]
    pub(crate) to: Option<String>,
    /// Afterwards, deletes all but the latest KEEP backups, including scheduled ones.
    #[arg(long)]
    pub(crate) keep: Option<usize>,
    /// Copies the videos and covers even if the setting `backup.with_blobs` omits them.
    #[arg(long)]
    pub(crate) with_blobs: bool,
    #[command(flatten)]
    pub(crate) access: AccessArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum BackupAction {
    /// Shows the backups and timelines in the location.
    List,
    /// Takes over the location from a copy of this cluster: starts a new timeline and creates a backup.
    Claim,
    /// Writes a new encryption key to --key-file.
    Keygen,
    /// Declares that the backups in --to are no longer needed, so that the replaced videos and images which only
    /// they reference are deleted from the bucket.
    Forget,
}

/// Flags for accessing backups and videos without a running node.
#[derive(Debug, Default, Args)]
pub(crate) struct AccessArgs {
    /// File with the encryption key of the backups. Default: `backup.key_file` in the configuration file.
    #[arg(long)]
    pub(crate) key_file: Option<PathBuf>,
    #[command(flatten)]
    bucket: BucketArgs,
}

/// Flags that name the bucket of the videos.
#[derive(Debug, Default, Args)]
pub(crate) struct BucketArgs {
    #[command(flatten)]
    config: ConfigSource,
    /// S3 endpoint URL.
    #[arg(long, env = "YIN_S3_ENDPOINT")]
    pub(crate) s3_endpoint: Option<String>,
    /// The bucket that stores the videos.
    #[arg(long, env = "YIN_S3_BUCKET")]
    pub(crate) s3_bucket: Option<String>,
    /// S3 region.
    #[arg(long, env = "YIN_S3_REGION")]
    pub(crate) s3_region: Option<String>,
    /// Uses path-style URLs (ENDPOINT/BUCKET) instead of BUCKET.ENDPOINT.
    #[arg(long, env = "YIN_S3_PATH_STYLE", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) s3_path_style: Option<bool>,
}

impl AccessArgs {
    /// Returns whether the flags specify the video bucket.
    pub(crate) fn names_video_bucket(&self) -> bool {
        let flags = &self.bucket;
        flags.config.is_given() || flags.s3_endpoint.is_some() || flags.s3_bucket.is_some()
    }

    /// Returns the settings in the configuration file, overridden by the flags.
    pub(crate) fn read(&self) -> Result<BackupAccess> {
        let config = self.bucket.read()?;
        let mut access = BackupAccess::of(&config.s3, &config.backup);
        access.backup.key_file = self.key_file.clone().or(access.backup.key_file);
        Ok(access)
    }
}

impl BucketArgs {
    /// Returns the configuration file's settings, overridden by the flags.
    pub(crate) fn read(&self) -> Result<Config> {
        let mut config = self.config.read_without_addresses()?;
        let s3 = &mut config.s3;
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
        Ok(config)
    }
}

async fn forget(flags: &BackupArgs) -> Result<()> {
    let data = flags.data.as_deref();
    let data = data.context("specify the data directory of a running node with --data")?;
    let to = flags
        .to
        .as_deref()
        .context("specify the backup location with --to")?;
    let location = match to {
        BEFORE_UPGRADE => to.to_owned(),
        _ => BackupLocation::from_argument(to)?.to_string(),
    };
    client::post::<()>(data, "/backup/forget", &location).await?;
    if flags.output == Output::Table {
        println!("replaced files are no longer kept for the backups in {location}");
    }
    Ok(())
}

pub(crate) async fn run(flags: &BackupArgs) -> Result<()> {
    match flags.action {
        Some(BackupAction::List) => return list(flags).await,
        Some(BackupAction::Keygen) => return keygen(flags),
        Some(BackupAction::Forget) => return forget(flags).await,
        Some(BackupAction::Claim) | None => {}
    }
    ensure!(
        flags.access.key_file.is_none(),
        "the node encrypts the backup with its own key: set key_file in the section [backup] of its configuration \
         file"
    );
    let data = flags.data.as_deref();
    let data = data.context("specify the data directory of the running node with --data")?;
    let to = flags
        .to
        .as_deref()
        .map(BackupLocation::from_argument)
        .transpose()?;
    let request = BackupRequest {
        to: to.map(|location| location.to_string()),
        keep: flags.keep,
        with_blobs: flags.with_blobs,
        is_claim: flags.action == Some(BackupAction::Claim),
    };
    let number: u64 = client::post(data, "/backup", &request).await?;
    let progress = finish(data, number).await?;
    let Some(name) = &progress.name else {
        let reason = progress.error.unwrap_or_default();
        bail!(reason);
    };
    let mut text = format!(
        "backup {name}: {} MiB, of which {} MiB were new",
        progress.done_bytes >> 20,
        progress.copied_bytes >> 20
    );
    for warning in progress.blob_warning().iter().chain(&progress.warnings) {
        text.push_str("\nwarning: ");
        text.push_str(warning);
    }
    output::print(&admin(flags, data), &progress, |_| text.clone())
}

fn keygen(flags: &BackupArgs) -> Result<()> {
    let path = flags.access.key_file.as_deref();
    let path = std::path::absolute(path.context("specify the new key file with --key-file")?)?;
    BackupKey::generate(&path)?;
    println!(
        "Wrote a new key to {0}.\n\
         1. Keep a copy outside the cluster, for example in a password manager. Without it, no encrypted backup \
         can be restored.\n\
         2. Copy the file to every node, add this to the configuration file, and restart the node:\n\n\
         [backup]\nkey_file = \"{0}\"\n\n\
         3. Set backup.to to a location that has no unencrypted backups of this cluster.",
        path.display()
    );
    Ok(())
}

/// Waits until a backup has finished, and shows a progress bar.
async fn finish(data: &Path, number: u64) -> Result<BackupProgress> {
    let is_shown = std::io::stderr().is_terminal();
    loop {
        let progress: BackupProgress = client::get(data, "/backup").await?;
        if progress.number > number {
            bail!(
                "another backup was requested in the meantime: `yin backup list` shows whether this one is complete"
            );
        }
        let is_over = progress.number == number && !progress.is_running;
        if is_shown {
            let text = if is_over {
                String::new()
            } else if progress.number < number {
                "waiting for another backup on this node".to_owned()
            } else {
                bar(&progress)
            };
            eprint!("\r{text:LINE$}\r");
            std::io::stderr().flush().context("showing the progress")?;
        }
        if is_over {
            return Ok(progress);
        }
        tokio::time::sleep(REQUEST_EVERY).await;
    }
}

fn bar(progress: &BackupProgress) -> String {
    let all = progress.all_bytes.max(1);
    let share = |of: u64| progress.done_bytes.min(all).saturating_mul(of) / all;
    let full = usize::try_from(share(BAR as u64)).unwrap_or(BAR);
    format!(
        "[{}{}] {:3} %",
        "#".repeat(full),
        " ".repeat(BAR - full),
        share(100)
    )
}

async fn list(flags: &BackupArgs) -> Result<()> {
    let data = flags.data.as_deref();
    let backups = match (&flags.to, data) {
        (Some(location), _) => {
            let location = BackupLocation::from_argument(location)?;
            listing::of_location(&flags.access.read()?.open(&location)?).await?
        }
        (None, Some(data)) => client::get(data, "/backups").await?,
        (None, None) => bail!("specify the location with --from, or a running node with --data"),
    };
    let admin = admin(flags, data.unwrap_or(Path::new("")));
    output::print(&admin, &backups, |backups| rows(backups))
}

fn rows(backups: &[ListedBackup]) -> String {
    if backups.is_empty() {
        return "no backups".to_owned();
    }
    let header = [
        "cluster",
        "backup",
        "timeline",
        "log entry",
        "restorable up to",
    ]
    .map(str::to_owned);
    let rows = backups.iter().map(|backup| {
        let reach = if backup.is_complete {
            format!(
                "{} (entry {})",
                calendar_time(backup.restorable_ms),
                backup.restorable_index
            )
        } else {
            "INCOMPLETE".to_owned()
        };
        // The lines below the table have the whole id.
        let cluster = backup.cluster.chars().take(8).collect();
        [
            cluster,
            backup.name.clone(),
            backup.timeline.clone(),
            backup.index.to_string(),
            reach,
        ]
    });
    format!(
        "{}\n\n{}",
        table(std::iter::once(header).chain(rows)),
        listing::timelines(backups)
    )
}

fn admin(flags: &BackupArgs, data: &Path) -> AdminArgs {
    AdminArgs {
        data: data.to_owned(),
        output: flags.output,
    }
}
