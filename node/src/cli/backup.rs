//! `yin backup`: asks a node for a backup and shows its progress, or lists the backups that there are.
use std::io::{IsTerminal as _, Write as _};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};

use crate::admin::backups::BackupRequest;
use crate::admin::client;
use crate::admin::settings::SettingsShape;
use crate::admin::shapes::StatusShape;
use crate::admin::table::table;
use crate::backup::cli::{BackupAction, BackupArgs};
use crate::backup::encryption::BackupKey;
use crate::backup::listing::{self, ListedBackup};
use crate::backup::location::BackupLocation;
use crate::backup::make::BackupProgress;
use crate::backup::manifest::calendar_time;
use crate::config::cli::AdminArgs;

const ASK_EVERY: Duration = Duration::from_millis(100);
const BAR: usize = 30;
/// Each text for the progress is shorter.
const LINE: usize = 60;

/// Runs the command.
///
/// # Errors
/// When the backup is incomplete, or the location does not answer.
pub(crate) async fn run(flags: &BackupArgs) -> Result<()> {
    match flags.action {
        Some(BackupAction::List) => return list(flags).await,
        Some(BackupAction::Keygen) => return keygen(flags),
        Some(BackupAction::Claim) | None => {}
    }
    ensure!(
        flags.access.key_file.is_none(),
        "the node makes the backup with its own key: set key_file in the section [backup] of its configuration file"
    );
    let data = flags.data.as_deref();
    let data = data.context("name the data directory of the running node with --data")?;
    let to = flags
        .to
        .as_deref()
        .map(BackupLocation::from_argument)
        .transpose()?;
    let asked = BackupRequest {
        to: to.map(|location| location.to_string()),
        keep: flags.keep,
        with_blobs: flags.with_blobs,
        is_claim: flags.action == Some(BackupAction::Claim),
    };
    let number: u64 = client::request(data, "/backup", Some(&asked)).await?;
    let progress = finish(data, number).await?;
    let Some(name) = &progress.name else {
        let why = progress.error.unwrap_or_default();
        bail!(why);
    };
    let mut text = format!(
        "backup {name}: {} MiB, of which {} MiB were new",
        progress.done_bytes >> 20,
        progress.copied_bytes >> 20
    );
    if progress.missing_blobs > 0 {
        let warning = format!(
            "\nwarning: the bucket lacks {} videos or covers, and so does the backup: `yin verify --blobs` \
             names them",
            progress.missing_blobs
        );
        text.push_str(&warning);
    }
    for warning in &progress.warnings {
        text.push_str("\nwarning: ");
        text.push_str(warning);
    }
    crate::print(&admin(flags, data), &progress, |_| text.clone())
}

fn keygen(flags: &BackupArgs) -> Result<()> {
    let path = flags.access.key_file.as_deref();
    let path = std::path::absolute(path.context("name the new file with --key-file")?)?;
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

/// Waits for the end of a backup, and shows a bar meanwhile.
async fn finish(data: &Path, number: u64) -> Result<BackupProgress> {
    let is_shown = std::io::stderr().is_terminal();
    loop {
        let progress: BackupProgress = client::request(data, "/backup", None::<&()>).await?;
        if progress.number > number {
            bail!(
                "another backup was asked for meanwhile: `yin backup list` shows whether this one is complete"
            );
        }
        let is_over = progress.number == number && !progress.is_running;
        if is_shown {
            let text = if is_over {
                String::new()
            } else if progress.number < number {
                "waiting for another backup of this node".to_owned()
            } else {
                bar(&progress)
            };
            eprint!("\r{text:LINE$}\r");
            std::io::stderr().flush().context("showing the progress")?;
        }
        if is_over {
            return Ok(progress);
        }
        tokio::time::sleep(ASK_EVERY).await;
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
        (None, Some(data)) => client::request(data, "/backups", None::<&()>).await?,
        (None, None) => bail!("name the location with --from, or a running node with --data"),
    };
    let admin = admin(flags, data.unwrap_or(Path::new("")));
    crate::print(&admin, &backups, |backups| rows(backups))
}

/// Returns the id of the cluster of the running node in `data`, and where it keeps its backups.
///
/// # Errors
/// When no node is running there, or its cluster has no backup location.
pub(crate) async fn scheduled_location(data: &Path) -> Result<(String, String)> {
    let status: StatusShape = client::request(data, "/status", None::<&()>).await?;
    let all: SettingsShape = client::request(data, "/config", None::<&()>).await?;
    let mut settings = all.settings.into_iter();
    let place = settings.find(|setting| setting.name == "backup.to");
    let place = place.map(|setting| setting.value);
    let place = place.filter(|place| !place.is_empty());
    Ok((
        status.cluster_id,
        place.context("this cluster has no backup location")?,
    ))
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
