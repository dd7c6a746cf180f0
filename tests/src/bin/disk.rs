//! Tests the real storage engines on a real directory: see [`tests::disk_runs`].
//!
//! Exit codes: 0 no violation; 1 a violation (the output names the seed); 2 insufficient coverage; 3 the
//! harness failed.
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use clap::Parser;
use tests::disk_runs::{Failure, Stats, install, run_seed, state};

/// Corrupts, cuts and kills the log and the state, and checks what is left.
#[derive(Parser)]
struct Flags {
    /// Number of seeds.
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Directory for the files. They are deleted afterwards.
    #[arg(long, default_value = "/dev/shm")]
    scratch: PathBuf,
}

fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args().collect();
    if let Some(ended) = be_child(&arguments) {
        return match ended {
            Ok(()) => ExitCode::SUCCESS,
            Err(_) => ExitCode::from(3),
        };
    }
    let flags = Flags::parse();
    let begun = Instant::now();
    println!("disk: {} seeds from {}", flags.seeds, flags.from);
    let Ok(me) = std::env::current_exe() else {
        println!("the harness failed: it cannot find its own executable");
        return ExitCode::from(3);
    };
    let mut stats = Stats::default();
    for seed in (flags.from..).take(usize::try_from(flags.seeds).unwrap_or(usize::MAX)) {
        match run_seed(seed, &flags.scratch, &me) {
            Ok(more) => stats += more,
            Err(error) => {
                println!("seed {seed}: {error}");
                println!("reproduce: disk --from {seed} --seeds 1");
                let is_violation = matches!(error, Failure::Violation(..));
                return ExitCode::from(if is_violation { 1 } else { 3 });
            }
        }
    }
    let seconds = begun.elapsed().as_secs_f64();
    println!("{stats}");
    println!("no violation in {} seeds, {seconds:.1} s", flags.seeds);
    if stats.is_conclusive() {
        return ExitCode::SUCCESS;
    }
    println!("unknown: too little happened");
    ExitCode::from(2)
}

/// Does the work of a child process that the parent will kill. Returns `None` if this process is no
/// such child.
fn be_child(arguments: &[String]) -> Option<Result<(), Failure>> {
    let [_, role, dir, what] = arguments else {
        return None;
    };
    match role.as_str() {
        install::ROLE => Some(install::for_ever(Path::new(dir), Path::new(what))),
        state::ROLE => Some(state::for_ever(Path::new(dir), what.parse().ok()?)),
        _ => None,
    }
}
