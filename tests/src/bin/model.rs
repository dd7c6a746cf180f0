//! Tests the state machine alone with thousands of seeds a minute: see [`tests::model_runs`].
//!
//! Exit codes: 0 no violation; 1 a violation (the output names the seed); 2 insufficient coverage.
use std::process::ExitCode;
use std::time::Instant;

use clap::Parser;

/// Plays random histories on the state machine and checks them.
#[derive(Parser)]
struct Flags {
    /// Number of histories.
    #[arg(long, default_value_t = 1000)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Number of commands in a history.
    #[arg(long, default_value_t = 300)]
    steps: u64,
}

fn main() -> ExitCode {
    let Flags { seeds, from, steps } = Flags::parse();
    let begun = Instant::now();
    println!("model: {seeds} seeds from {from}, {steps} steps each");
    let stats = match tests::model_runs::run_seeds(from, seeds, steps) {
        Ok(stats) => stats,
        Err(violation) => {
            println!("{violation}");
            return ExitCode::from(1);
        }
    };
    let seconds = begun.elapsed().as_secs_f64();
    println!("{stats}");
    println!("no violation in {seeds} seeds, {seconds:.1} s");
    let gaps = stats.gaps();
    if gaps.is_empty() {
        return ExitCode::SUCCESS;
    }
    println!("unknown: the run did not cover {}", gaps.join(", "));
    ExitCode::from(2)
}
