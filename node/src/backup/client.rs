//! `yin backup`: asks a node for a backup and shows its progress, or lists the backups that there are.
use std::io::{IsTerminal as _, Write as _};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};

use crate::admin::backups::BackupRequest;
use crate::admin::client;
use crate::admin::settings::SettingsShape;
use crate::admin::shapes::StatusShape;
use crate::admin::table::table;
use crate::backup::cli::{BackupAction, BackupArgs};
use crate::backup::listing::{self, ListedBackup};
use crate::backup::make::BackupProgress;
use crate::backup::manifest::calendar_time;
use crate::backup::restore;
use crate::backup::store::BackupStore;
use crate::config::cli::AdminArgs;

const ASK_EVERY: Duration = Duration::from_millis(100);
const BAR: usize = 30;
/// Each text for the progress is shorter.
const LINE: usize = 60;

/// Runs the command.
///
/// # Errors
/// When the backup is incomplete, or the place does not answer.
pub(crate) async fn run(flags: &BackupArgs) -> Result<()> {
    if flags.action == Some(BackupAction::List) {
        return list(flags).await;
    }
    let data = flags.data.as_deref();
    let data = data.context("name the data directory of the running node with --data")?;
    let to = flags.to.as_deref().map(restore::place).transpose()?;
    let asked = BackupRequest {
        to: to.map(|place| place.to_string()),
        keep: flags.keep,
        with_blobs: flags.with_blobs,
    };
    let number: u64 = client::request(data, "/backup", Some(&asked)).await?;
    let progress = finish(data, number).await?;
    let Some(name) = &progress.name else {
        let why = progress.error.unwrap_or_default();
        bail!("the backup is incomplete: {why}");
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
    crate::print(&admin(flags, data), &progress, |_| text.clone())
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
        (Some(place), _) => {
            let place = restore::place(place)?;
            let root = BackupStore::open(&place, &flags.server.settings()?)?;
            listing::of_place(&root).await?
        }
        (None, Some(data)) => client::request(data, "/backups", None::<&()>).await?,
        (None, None) => bail!("name the place with --from, or a running node with --data"),
    };
    let admin = admin(flags, data.unwrap_or(Path::new("")));
    crate::print(&admin, &backups, |backups| rows(backups))
}

/// Returns the id of the cluster of the running node in `data`, and where it keeps its backups.
///
/// # Errors
/// When no node is running there, or its cluster has no place for backups.
pub(crate) async fn scheduled_place(data: &Path) -> Result<(String, String)> {
    let status: StatusShape = client::request(data, "/status", None::<&()>).await?;
    let all: SettingsShape = client::request(data, "/config", None::<&()>).await?;
    let mut settings = all.settings.into_iter();
    let place = settings.find(|setting| setting.name == "backup.to");
    let place = place.map(|setting| setting.value);
    let place = place.filter(|place| !place.is_empty());
    Ok((
        status.cluster_id,
        place.context("this cluster has no place for backups")?,
    ))
}

fn rows(backups: &[ListedBackup]) -> String {
    if backups.is_empty() {
        return "no backups".to_owned();
    }
    let header = ["cluster", "backup", "made", "state", "up to entry"].map(str::to_owned);
    let rows = backups.iter().map(|backup| {
        let made = backup.made_ms.map(|ms| calendar_time(ms).to_string());
        let (state, reach) = if backup.is_complete {
            let reach = format!("{}, by the log {}", backup.index, backup.restorable_index);
            ("complete", reach)
        } else {
            ("INCOMPLETE", "-".to_owned())
        };
        [
            backup.cluster.clone(),
            backup.name.clone(),
            made.unwrap_or_default(),
            state.to_owned(),
            reach,
        ]
    });
    table(std::iter::once(header).chain(rows))
}

fn admin(flags: &BackupArgs, data: &Path) -> AdminArgs {
    AdminArgs {
        data: data.to_owned(),
        output: flags.output,
    }
}
