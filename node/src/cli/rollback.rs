//! `yin rollback`: prepares an older copy of a single node's data, as its start would, but with the operator's choices.
use std::path::PathBuf;

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use yin_backup::latest::Repeat;
use yin_backup::rollback::Rollback;
use yin_data::backup_location::BackupLocation;
use yin_data::config::StorageConfig;
use yin_data::directory::{DataDirectory, is_there};
use yin_data::log_and_state::{self, OpenResult};
use yin_data::open_files::OpenFiles;

use crate::cli::backup::AccessArgs;

#[derive(Debug, Args)]
pub(crate) struct RollbackArgs {
    /// The stopped node's data directory.
    #[arg(long, env = "YIN_DATA")]
    data: PathBuf,
    /// The backup location. Default: the copy's `backup.to`.
    #[arg(long, value_name = "LOCATION")]
    from: Option<String>,
    /// Brings back the accounts, videos, comments and messages that were deleted after the copy. Other revocations and
    /// restrictions stay in effect.
    #[arg(long, conflicts_with = "exact")]
    undelete: bool,
    /// Keeps the copy as it is, including old passwords, revoked tokens and removed content.
    #[arg(long)]
    exact: bool,
    /// Repeats what can be read if parts of the backup are missing, corrupt or of a later release.
    #[arg(long)]
    allow_incomplete: bool,
    #[command(flatten)]
    access: AccessArgs,
}

pub(crate) async fn run(flags: &RollbackArgs) -> Result<()> {
    let no_node = format!(
        "{} is not the data directory of a node that has run: check --data",
        flags.data.display()
    );
    ensure!(is_there(&flags.data.join("identity.json"))?, no_node);
    let access = flags.access.read()?;
    let location = flags
        .from
        .as_deref()
        .map(BackupLocation::from_argument)
        .transpose()?;
    let directory = DataDirectory::lock(&flags.data)?;
    let identity = directory.identity()?.filter(|it| it.is_established);
    let mut identity = identity.context(no_node)?;
    let storage = StorageConfig::default();
    let stores =
        match log_and_state::open(&storage, OpenFiles::claim(0), &directory, &mut identity)? {
            OpenResult::Ready(stores) => stores,
            OpenResult::Corrupt(what) => bail!("the data is corrupt ({what}): run `yin repair`"),
        };
    let rollback = Rollback {
        directory: &directory,
        identity: &identity,
        stores: &stores,
        access: &access,
        location,
        repeat: Repeat::of_flags(flags.exact, flags.undelete),
        keeps_level: true,
        allow_incomplete: flags.allow_incomplete,
        is_start: false,
    };
    let prepared = rollback.prepare().await;
    stores.close().await;
    let Some(prepared) = prepared.context("nothing was changed")? else {
        println!("No later history was found, so nothing was changed.");
        return Ok(());
    };
    let summary = prepared.apply(&directory)?;
    drop(directory);
    DataDirectory::lock(&flags.data)?;
    let releases = match summary.iter().any(|it| it == yin_backup::latest::CLOSED) {
        true => "this release",
        false => "this release or the previous one",
    };
    println!(
        "{}\nStart the node as before, with {releases}.",
        summary.join("\n")
    );
    Ok(())
}
