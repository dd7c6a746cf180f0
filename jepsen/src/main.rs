//! Checks a cluster's consistency guarantees. `jepsen chaos` starts a cluster and injects faults.
//! `jepsen run` checks an existing cluster.
//!
//! Read [`chaos`] first: it contains the phases of a run. [`world`] is the cluster under test, [`nemesis`]
//! defines the faults, [`schedule`] their timing, and [`workload`] the clients. [`coverage`] defines what
//! must have happened. [`evidence`] holds the data of a run, and [`report`] renders it.
//!
//! Exit codes: 0 no violation found, 1 violation, 2 unknown, 3 the harness failed.
mod chaos;
mod coverage;
mod edn;
mod evidence;
mod nemesis;
mod record;
mod report;
mod run;
mod schedule;
mod selection;
mod self_test;
mod target;
mod workload;
mod world;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use checkers::availability;
use checkers::verdict::Verdict;
use clap::{Parser, Subcommand};

/// Checks a cluster's consistency guarantees under faults.
#[derive(Debug, Parser)]
#[command(name = "jepsen", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Starts a cluster, injects faults under load, heals it, and checks the histories.
    Chaos(Box<chaos::Chaos>),
    /// Tests an existing cluster through its public API, with your commands as faults.
    Run(Box<run::Run>),
    /// Lists the faults that this machine supports, and why others are unavailable.
    Doctor,
    /// Injects each fault in isolation, and checks that it takes effect and can be healed.
    SelfTest(self_test::SelfTest),
    /// Reruns the checkers on an earlier run, and regenerates its report.
    Recheck {
        /// The folder of the run.
        dir: PathBuf,
    },
    /// Regenerates the report of an earlier run.
    Report {
        /// The folder of the run.
        dir: PathBuf,
    },
}

fn main() -> ExitCode {
    let command = Cli::parse().command;
    // All HTTP clients need it. It starts no thread.
    harness::client::provide_tls();
    let result = match command {
        Command::Chaos(chaos) => chaos.run(),
        Command::Run(run) => runtime().and_then(|runtime| runtime.block_on(run.run())),
        Command::Doctor => self_test::doctor(),
        Command::SelfTest(test) => test.run(),
        Command::Recheck { dir } => again(&dir, true),
        Command::Report { dir } => again(&dir, false),
    };
    match result {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::from(3)
        }
    }
}

/// Reads an earlier run. Returns the exit code for its evidence.
fn again(dir: &std::path::Path, is_evaluated: bool) -> Result<u8> {
    let mut evidence = report::load(dir)?;
    if is_evaluated {
        evidence.evaluation.workloads = workload::evaluate(&evidence.histories);
        for check in &mut evidence.evaluation.cluster {
            if check.check == selection::AVAILABILITY {
                check.verdict = availability::verdict(&availability::measure(&evidence.timeline));
            }
        }
        // The overall verdict is computed again from its parts.
        evidence.evaluation.overall = Verdict::Valid;
        evidence.evaluation.overall = report::overall(&evidence);
        report::save(dir, &evidence)?;
    }
    report::write(dir, &evidence)?;
    println!("{}", report::summary(&evidence));
    println!("report     {}", dir.join("report.html").display());
    Ok(exit_code(&evidence.evaluation.overall))
}

fn runtime() -> Result<tokio::runtime::Runtime> {
    tokio::runtime::Runtime::new().context("starting the runtime")
}

/// Returns a seed for a run without `--seed`.
fn chosen_seed() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    now.map_or(1, |now| {
        u64::from(now.subsec_nanos()) << 16 ^ now.as_secs() ^ u64::from(std::process::id())
    })
}

fn exit_code(verdict: &Verdict) -> u8 {
    match verdict {
        Verdict::Valid => 0,
        Verdict::Invalid { .. } => 1,
        Verdict::Unknown { .. } => 2,
    }
}
