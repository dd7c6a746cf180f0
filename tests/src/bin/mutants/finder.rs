//! Runs a finder with a mutant, seed after seed, until it reports a violation.
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use crate::table::{Assigned, Finder};

/// The variable that switches a mutant on.
const MUTANT: &str = "YIN_MUTANT";
/// Number of simulated runs at a time.
const JOBS: usize = 2;
/// The exit code of `timeout` when it had to end the process.
const TIMED_OUT: i32 = 124;

/// Duration of the faults on a real cluster.
const CHAOS_SECONDS: &str = "60";
/// The clip to publish, from the root of the repository.
const CLIP: &str = "tests/fixtures/clip1.mp4";
const OUT: &str = "data/mutants";
/// The directory under `OUT` for the reports of runs without a bug.
const WITHOUT: &str = "without";

/// A try that found the bug.
#[derive(Clone, Debug)]
pub(crate) struct Try {
    /// The seed that showed the bug, and how many seeds were needed.
    pub(crate) seed: u64,
    pub(crate) seeds: u64,
    pub(crate) seconds: f64,
    /// The law that broke.
    pub(crate) law: String,
}

/// The end of a finder's process.
struct ProcessOutput {
    code: Option<i32>,
    text: String,
}

impl ProcessOutput {
    /// Returns whether the process reported a violation. It may have failed afterwards, because a
    /// bug may break the harness, too.
    fn is_cry(&self) -> bool {
        let is_headline = |line: &str| line.starts_with("VIOLATION FOUND");
        self.code == Some(1) || self.text.lines().any(is_headline)
    }

    /// Returns whether it failed without a violation.
    fn is_failure(&self) -> bool {
        !self.is_cry() && checked(self).is_err()
    }
}

/// Where the finders' binaries are.
pub(crate) struct Finders {
    bin: PathBuf,
}

impl Finders {
    pub(crate) fn beside(bin: Option<PathBuf>) -> Result<Self, String> {
        if let Some(bin) = bin {
            return Ok(Self { bin });
        }
        let me = std::env::current_exe().map_err(|error| error.to_string())?;
        let bin = me
            .parent()
            .ok_or("cannot find the directory of this executable")?
            .to_owned();
        Ok(Self { bin })
    }

    /// One try, with seeds from `from` on; `None` when the budget is used up.
    pub(crate) fn look(&self, assigned: &Assigned, from: u64) -> Result<Option<Try>, String> {
        let begun = Instant::now();
        let found = match assigned.finder {
            Finder::Model | Finder::Disk => self.look_at_once(assigned, from)?,
            Finder::Sim | Finder::Federation | Finder::Chaos(_) => {
                self.look_one_by_one(assigned, from)?
            }
        };
        Ok(found.map(|(seed, law)| Try {
            seed,
            seeds: seed - from + 1,
            seconds: begun.elapsed().as_secs_f64(),
            law,
        }))
    }

    /// Returns whether the same seed reports a violation without the bug.
    pub(crate) fn is_alarm_without(
        &self,
        assigned: &Assigned,
        found: &Try,
    ) -> Result<bool, String> {
        let child = self.start(assigned.finder, "", found.seed, 1)?;
        Ok(wait(child)?.is_cry())
    }

    /// For finders that play many seeds in one process and stop at the first violation.
    fn look_at_once(
        &self,
        assigned: &Assigned,
        from: u64,
    ) -> Result<Option<(u64, String)>, String> {
        let count = assigned.finder.seeds_max();
        let child = self.start(assigned.finder, assigned.mutant, from, count)?;
        let output = wait(child)?;
        if output.code != Some(1) {
            return checked(&output).map(|()| None);
        }
        let seed = after(&output.text, "--from ").and_then(|it| it.parse().ok());
        let seed = seed.ok_or_else(|| format!("the output names no seed: {}", output.text))?;
        Ok(Some((seed, law_of(&output.text))))
    }

    /// For finders that need a process for each seed.
    fn look_one_by_one(
        &self,
        assigned: &Assigned,
        from: u64,
    ) -> Result<Option<(u64, String)>, String> {
        let mut left = from..from + assigned.finder.seeds_max();
        let jobs = if matches!(assigned.finder, Finder::Sim | Finder::Federation) {
            JOBS
        } else {
            1
        };
        let mut running = std::collections::VecDeque::new();
        let mut found = None;
        loop {
            while found.is_none()
                && running.len() < jobs
                && let Some(seed) = left.next()
            {
                let child = self.start(assigned.finder, assigned.mutant, seed, 1)?;
                running.push_back((seed, child));
            }
            let Some((seed, child)) = running.pop_front() else {
                return Ok(found);
            };
            // The lowest seed counts, even if a later one fails first.
            let mut output = wait(child)?;
            if matches!(assigned.finder, Finder::Chaos(_)) && output.is_failure() {
                // A cluster that did not start proves nothing, so it gets a second run.
                output = wait(self.start(assigned.finder, assigned.mutant, seed, 1)?)?;
            }
            if found.is_none() && output.is_cry() {
                found = Some((seed, law_of(&output.text)));
            } else {
                checked(&output)?;
            }
        }
    }

    fn start(&self, finder: Finder, mutant: &str, from: u64, count: u64) -> Result<Child, String> {
        let program = match finder {
            Finder::Chaos(_) => "jepsen",
            other => other.name(),
        };
        // A bug may make a process hang. That counts as "not found".
        let mut command = Command::new("timeout");
        command.args(["--kill-after=10", finder.seconds_max()]);
        command.arg(self.bin.join(program));
        let from = from.to_string();
        let count = count.to_string();
        match finder {
            Finder::Model | Finder::Disk => command.args(["--from", &from, "--seeds", &count]),
            Finder::Sim => command.args(["--seed", &from]),
            Finder::Federation => command.args(["--seed", &from, "--profile", "federation"]),
            Finder::Chaos(faults) => {
                command.args(["chaos", "--seed", &from, "--seconds", CHAOS_SECONDS]);
                let under = if mutant.is_empty() { WITHOUT } else { mutant };
                command.args(["--nemesis", faults, "--clip", CLIP]);
                command.arg("--out").arg(Path::new(OUT).join(under));
                command.arg("--yin").arg(self.bin.join("yin"))
            }
        };
        command.env(MUTANT, mutant);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let spawned = command.spawn();
        spawned.map_err(|error| format!("{program}: {error}"))
    }
}

fn wait(child: Child) -> Result<ProcessOutput, String> {
    let output = child
        .wait_with_output()
        .map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned()
        + &String::from_utf8_lossy(&output.stderr);
    Ok(ProcessOutput {
        code: output.status.code(),
        text,
    })
}

/// Accepts "no violation", "violation", "unknown" and a timeout. Other exit codes are errors.
fn checked(output: &ProcessOutput) -> Result<(), String> {
    match output.code {
        Some(0..=2 | TIMED_OUT) => Ok(()),
        code => Err(format!("a finder ended with {code:?}: {}", output.text)),
    }
}

/// The law that a finder names: `violation of LAW …`; in a simulation `at 12 ms: LAW`; for a real
/// cluster `violation  LAW: …`.
fn law_of(text: &str) -> String {
    let simulated = || {
        let line = text.lines().find(|line| line.starts_with("  at "))?;
        line.split_once(": ").map(|(_, law)| law)
    };
    let evaluated = || after(text, "\n  violation  ");
    after(text, "violation of ")
        .or_else(simulated)
        .or_else(evaluated)
        .unwrap_or("?")
        .trim_end_matches(':')
        .to_owned()
}

/// Returns the word after `mark`.
fn after<'a>(text: &'a str, mark: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(mark)?;
    rest.split_whitespace().next()
}

#[cfg(test)]
mod tests {
    use super::{ProcessOutput, law_of};

    fn output_of(code: i32, text: &str) -> ProcessOutput {
        let code = Some(code);
        let text = text.to_owned();
        ProcessOutput { code, text }
    }

    #[test]
    fn a_cry_is_a_violation_and_no_other_word() {
        let harness_failed = "VIOLATION FOUND in 9 operations\n\n  violation  blob: it is lost\n";
        assert!(output_of(1, "").is_cry());
        assert!(output_of(3, harness_failed).is_cry());
        assert_eq!(law_of(harness_failed), "blob");
        assert!(!output_of(0, "NO VIOLATION FOUND in 9 operations\n").is_cry());
        assert!(!output_of(2, "UNKNOWN: THIS RUN PROVES NOTHING\n").is_cry());
    }

    #[test]
    fn a_failed_harness_is_inconclusive() {
        assert!(output_of(3, "error: the harness failed\n").is_failure());
        assert!(!output_of(2, "").is_failure());
        assert!(!output_of(3, "VIOLATION FOUND\n").is_failure());
    }
}
