//! `sim`: runs seeds of the simulator, each in its own process, and prints how to repeat a failed
//! one.
//!
//! Exit codes: 0 no violation found, 1 violation, 2 unknown (insufficient coverage), 3 the simulator
//! failed.
#[allow(
    unsafe_code,
    reason = "overrides libc's randomness and clock functions through the C ABI"
)]
mod fixed;
mod many;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use sim::panics;
use sim::run_config::Profile;
use sim::scenario::{SCENARIOS, Scenario};
use sim::script::{SCRIPTS, Script};
use sim::trace::Trace;
use sim::world::{self, Options, Outcome, Verdict};

/// Runs a simulated cluster.
#[derive(Clone, Debug, Parser)]
#[command(name = "sim")]
pub(crate) struct Flags {
    /// The seed, or the first of several.
    #[arg(long)]
    seed: u64,
    /// Duration of the fault phase, in simulated seconds. Default: 10, or 30 for every fourth seed.
    /// It is extended by up to 60 seconds while coverage is insufficient.
    #[arg(long)]
    seconds: Option<u64>,
    /// Number of seeds, each run in its own process.
    #[arg(long, default_value_t = 1)]
    count: u64,
    /// Number of concurrent processes.
    #[arg(long, default_value_t = std::thread::available_parallelism().map_or(1, usize::from))]
    jobs: usize,
    /// Write a trace of all events to this file.
    #[arg(long)]
    trace: Option<PathBuf>,
    /// mixed, calm, crashes, partitions, clocks, copies, machines, federation or availability.
    #[arg(long, default_value = "mixed", value_parser = profile)]
    profile: Profile,
    /// Start with three voters and this many learners. By default, the seed chooses 3 to 7 voters.
    #[arg(long)]
    learners: Option<u64>,
    /// Inject the faults of this script instead of random ones.
    #[arg(long, value_parser = script, conflicts_with_all = ["profile", "learners"])]
    script: Option<&'static Script>,
    /// Inject the one fault of this scenario, print the outages, and enforce their budgets.
    #[arg(long, value_parser = scenario, conflicts_with_all = ["profile", "learners", "script"])]
    scenario: Option<&'static Scenario>,
    /// Corrupt the recorded history before checking it. The checkers must detect that.
    #[arg(long)]
    canary: bool,
}

fn profile(name: &str) -> Result<Profile, String> {
    Profile::of(name).ok_or_else(|| {
        "mixed, calm, crashes, partitions, clocks, copies, machines, federation or availability"
            .to_owned()
    })
}

fn script(name: &str) -> Result<&'static Script, String> {
    let names: Vec<_> = SCRIPTS.iter().map(|it| it.name).collect();
    let found = SCRIPTS.iter().find(|it| it.name == name);
    found.ok_or_else(|| names.join(", "))
}

fn scenario(name: &str) -> Result<&'static Scenario, String> {
    let names: Vec<_> = SCENARIOS.iter().map(|it| it.name).collect();
    let found = SCENARIOS.iter().find(|it| it.name == name);
    found.ok_or_else(|| names.join(", "))
}

/// Returns the argument that selects the faults.
fn faults_argument(flags: &Flags) -> [&'static str; 2] {
    match (flags.script, flags.scenario) {
        (Some(script), _) => ["--script", script.name],
        (None, Some(scenario)) => ["--scenario", scenario.name],
        (None, None) => ["--profile", flags.profile.name()],
    }
}

fn main() -> ExitCode {
    let flags = Flags::parse();
    if flags.count > 1 {
        return many::run(&flags);
    }
    fixed::begin(flags.seed, world::warm_up);
    panics::collect();
    log();
    match one(&flags) {
        Ok(outcome) => report(&flags, &outcome),
        Err(reason) => {
            eprintln!("seed {}: the simulator failed: {reason}", flags.seed);
            eprintln!("  reproduce: {}", again(&flags));
            ExitCode::from(3)
        }
    }
}

/// Writes the product's own log to standard error with `SIM_LOG=1`. Otherwise the log is formatted
/// and thrown away. Formatting uses the process's randomness, so the run is the same in both cases.
fn log() {
    let is_shown = std::env::var_os("SIM_LOG").is_some();
    let writer = move || -> Box<dyn Write> {
        if is_shown {
            Box::new(std::io::stderr())
        } else {
            Box::new(std::io::sink())
        }
    };
    tracing_subscriber::fmt()
        .with_max_level(tracing_subscriber::filter::LevelFilter::INFO)
        .with_ansi(false)
        .with_writer(writer)
        .init();
}

fn seconds(flags: &Flags) -> u64 {
    // Long runs find bugs that many short ones do not.
    let usual = if flags.seed.is_multiple_of(4) { 30 } else { 10 };
    flags.seconds.unwrap_or(usual)
}

fn one(flags: &Flags) -> Result<Outcome, String> {
    let to_text = |error: std::io::Error| error.to_string();
    let trace = match &flags.trace {
        Some(path) => Trace::to_file(path).map_err(to_text)?,
        None => Trace::default(),
    };
    let spool = std::env::temp_dir().join(format!("yin-sim-{}", std::process::id()));
    let outcome = world::run(Options {
        seed: flags.seed,
        seconds: seconds(flags),
        profile: flags.profile,
        script: flags.script,
        scenario: flags.scenario,
        trace: trace.clone(),
        is_canary: flags.canary,
        learners: flags.learners,
        spool: spool.clone(),
    });
    trace.finish().map_err(to_text)?;
    if spool.exists() {
        std::fs::remove_dir_all(&spool).map_err(to_text)?;
    }
    outcome
}

fn again(flags: &Flags) -> String {
    format!(
        "sim --seed {} --seconds {} {}{}",
        flags.seed,
        seconds(flags),
        faults_argument(flags).join(" "),
        flags
            .learners
            .map(|it| format!(" --learners {it}"))
            .unwrap_or_default()
    )
}

fn report(flags: &Flags, outcome: &Outcome) -> ExitCode {
    let Outcome {
        coverage,
        ended_ms,
        digest: (lines, hash),
        nodes,
        ..
    } = outcome;
    let (word, code) = match &outcome.verdict {
        Verdict::Pass => ("pass", 0),
        Verdict::Violated(_) => ("VIOLATION", 1),
        Verdict::Unknown(_) => ("unknown", 2),
    };
    println!(
        "seed {} {word}: {nodes} nodes, {ended_ms} ms, trace {lines} lines {hash:016x}, {coverage:?}",
        flags.seed
    );
    for outage in &outcome.outages {
        println!("  {outage}");
    }
    match &outcome.verdict {
        Verdict::Pass => {}
        Verdict::Unknown(reason) => println!("  {reason}"),
        Verdict::Violated(violation) => {
            println!("  at {} ms: {}", violation.at_ms, violation.invariant);
            println!("  {}", violation.detail);
            println!("  last events:");
            for line in &outcome.last {
                println!("    {line}");
            }
            println!("  reproduce: {}", again(flags));
        }
    }
    ExitCode::from(code)
}
