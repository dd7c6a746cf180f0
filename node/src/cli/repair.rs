//! `yin repair`: shows how a stopped single node would be rebuilt, and does that once the operator agrees.
use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::Args;
use yin_backup::repair::{BackupSearch, Repair};

use crate::cli::backup::AccessArgs;
use crate::cli::output;

#[derive(Debug, Args)]
pub(crate) struct RepairArgs {
    /// The stopped node's data directory.
    #[arg(long, env = "YIN_DATA")]
    data: PathBuf,
    /// Carries out the plan without asking.
    #[arg(long, conflicts_with = "dry_run")]
    yes: bool,
    /// Only shows the plan. This is the default without a terminal.
    #[arg(long)]
    dry_run: bool,
    /// Rebuilds the node even if no corruption is found.
    #[arg(long)]
    force: bool,
    /// The backup location. Default: `backup.to`, if that is still readable.
    #[arg(long, value_name = "LOCATION")]
    from: Option<String>,
    /// The id of the cluster in the backup location, if the data directory no longer names it.
    #[arg(long)]
    cluster: Option<String>,
    #[command(flatten)]
    access: AccessArgs,
}

/// Exits with 3 if a repair is needed and was not carried out.
pub(crate) async fn run(flags: RepairArgs) -> Result<ExitCode> {
    let search = BackupSearch {
        location: flags.from,
        cluster: flags.cluster,
        access: flags.access.read()?,
    };
    eprintln!(
        "reading the log and the state in {} …",
        flags.data.display()
    );
    let repair = Repair::prepare(&flags.data, &search).await?;
    if repair.findings.is_empty() && !flags.force {
        println!(
            "The log, the state and the keys are intact, and nothing was changed. To check and repair the videos, start \
             the node and run `yin verify --blobs --hashes`. If it does not start, add --force."
        );
        return Ok(ExitCode::SUCCESS);
    }
    println!("{}", repair.describe()?);
    if !flags.yes && (flags.dry_run || !confirm()?) {
        println!("Nothing was changed. To carry out this plan, repeat the command with --yes.");
        return Ok(output::exit_code(false));
    }
    let aside = repair.apply().await?;
    println!(
        "The node is repaired: start it as before, and check `yin status`. Its old log, state and keys are in {}.",
        aside.display()
    );
    Ok(ExitCode::SUCCESS)
}

fn confirm() -> Result<bool> {
    let mut line = String::new();
    if std::io::stdin().is_terminal() {
        eprint!("Carry out this plan? [y/N] ");
        std::io::stdin().read_line(&mut line)?;
    }
    Ok(matches!(line.trim(), "y" | "Y" | "yes"))
}
