//! Runs many seeds in parallel, each in its own process.
use std::process::{Command, ExitCode, Output, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, Instant};

use sim::run_config::Profile;

use crate::{Flags, faults_argument};

/// The number of seeds by exit code.
#[derive(Default)]
struct Tally {
    pass: u64,
    violation: u64,
    unknown: u64,
    failed: u64,
    /// Writes that were lost in power cuts, over all runs.
    lost_writes: u64,
    has_power_cuts: bool,
}

pub(crate) fn run(flags: &Flags) -> ExitCode {
    let began = Instant::now();
    let next = AtomicU64::new(0);
    let (sender, ended) = sync_channel(0);
    // Runs differ in length, so each job takes the next seed as soon as its own run has ended.
    let job = |sender: SyncSender<_>| {
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let Some(seed) = flags
                .seed
                .checked_add(number)
                .filter(|_| number < flags.count)
            else {
                return;
            };
            if sender.send((seed, run_one(flags, seed))).is_err() {
                return;
            }
        }
    };
    let mut tally = Tally {
        has_power_cuts: flags.script.is_none()
            && flags.scenario.is_none()
            && matches!(flags.profile, Profile::Mixed | Profile::Crashes),
        ..Tally::default()
    };
    std::thread::scope(|scope| {
        for sender in std::iter::repeat_n(sender, flags.jobs.max(1)) {
            scope.spawn(|| job(sender));
        }
        for (seed, output) in ended {
            tally.add(seed, output);
        }
    });
    tally.report(began.elapsed())
}

fn run_one(flags: &Flags, seed: u64) -> std::io::Result<Output> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["--seed", &seed.to_string()]);
    command.args(faults_argument(flags));
    command.args(flags.learners.map(|it| format!("--learners={it}")));
    if let Some(seconds) = flags.seconds {
        command.args(["--seconds", &seconds.to_string()]);
    }
    command.stderr(Stdio::inherit()).output()
}

impl Tally {
    fn add(&mut self, seed: u64, output: std::io::Result<Output>) {
        let output = match output {
            Ok(output) => output,
            Err(error) => {
                eprintln!("seed {seed}: {error}");
                self.failed += 1;
                return;
            }
        };
        let count = match output.status.code() {
            Some(0) => &mut self.pass,
            Some(1) => &mut self.violation,
            Some(2) => &mut self.unknown,
            _ => {
                // A run that was killed has printed nothing, not even its seed.
                eprintln!("seed {seed}: {}", output.status);
                &mut self.failed
            }
        };
        *count += 1;
        let stdout = String::from_utf8_lossy(&output.stdout);
        self.lost_writes += counted(&stdout, "lost_writes: ");
        print!("{stdout}");
    }

    fn report(&self, took: Duration) -> ExitCode {
        let Self {
            pass,
            violation,
            unknown,
            failed,
            lost_writes,
            ..
        } = self;
        let seconds = took.as_secs_f64();
        println!(
            "{pass} pass, {violation} violations, {unknown} unknown, {failed} failed in {seconds:.1} s; power cuts lost {lost_writes} writes"
        );
        ExitCode::from(match (violation, failed, unknown, pass) {
            (1.., ..) => 1,
            (0, 1.., ..) => 3,
            // In 100 runs a power cut must have lost some write. Otherwise they prove nothing.
            (0, 0, _, 100..) if *lost_writes == 0 && self.has_power_cuts => 2,
            // One seed in twenty may be unknown. With more of them the series proves nothing.
            (0, 0, unknown, pass) if unknown * 20 > *pass => 2,
            _ => 0,
        })
    }
}

/// Returns the number after `name` in the output of a run.
fn counted(stdout: &str, name: &str) -> u64 {
    let rest = stdout.split_once(name).map_or("", |(_, rest)| rest);
    let digits = rest.find(|it: char| !it.is_ascii_digit());
    rest[..digits.unwrap_or(rest.len())].parse().unwrap_or(0)
}
