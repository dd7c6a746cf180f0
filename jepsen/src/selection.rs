//! The options that `jepsen chaos` and `jepsen run` share.
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use checkers::availability;

use crate::evidence::{CheckResult, Evidence};
use crate::nemesis::journal::Journal;
use crate::schedule::Planned;
use crate::{report, workload};

/// The name of the check that `--enforce-budgets` adds.
pub(crate) const AVAILABILITY: &str = "availability";
const SCHEDULE: &str = "schedule.json";

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Selection {
    /// Seed of the fault schedule and the requests. Default: a random seed, which is printed.
    #[arg(long, default_value_t = crate::chosen_seed(), hide_default_value = true)]
    pub(crate) seed: u64,
    /// Duration of the fault phase in seconds, excluding startup and final checks.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub(crate) seconds: u64,
    /// Comma-separated fault classes: all, none, kill, partition, links, power, grey, …
    #[arg(long, default_value = "all", value_delimiter = ',')]
    pub(crate) profile: Vec<String>,
    /// Only these faults, by name, instead of a profile.
    #[arg(long, value_delimiter = ',')]
    pub(crate) nemesis: Vec<String>,
    /// Operations per second across all workloads; 0 means unlimited.
    #[arg(long, default_value_t = 200.0)]
    pub(crate) rate: f64,
    /// Number of clients per workload.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) clients: u16,
    /// Only these workloads.
    #[arg(long, value_delimiter = ',')]
    pub(crate) only: Vec<String>,
    /// A small video to publish. Default: a built-in one.
    #[arg(long)]
    clip: Option<PathBuf>,
    /// Output directory. Each run writes its evidence and report to a subdirectory.
    #[arg(long, default_value = "data/jepsen")]
    out: PathBuf,
    /// Replay an earlier run's `schedule.json` instead of generating a schedule.
    #[arg(long)]
    replay_schedule: Option<PathBuf>,
    /// Count an exceeded availability budget as a violation. By default, it is only reported.
    #[arg(long)]
    enforce_budgets: bool,
}

impl Selection {
    pub(crate) fn profile_name(&self) -> String {
        if self.nemesis.is_empty() {
            self.profile.join("+")
        } else {
            self.nemesis.join("+")
        }
    }

    /// Returns the options of the workloads, for a cluster with open registration that they may not administer.
    pub(crate) fn load(&self) -> Result<workload::Options> {
        let clip = match &self.clip {
            Some(path) => std::fs::read(path)
                .with_context(|| format!("reading the clip {}", path.display()))?,
            None => include_bytes!("../../tests/fixtures/clip1.mp4").into(),
        };
        Ok(workload::Options {
            seed: self.seed,
            clients: self.clients.into(),
            rate: self.rate,
            clip,
            only: self.only.clone(),
            world: None,
            accounts: Default::default(),
        })
    }

    /// Returns the schedule to replay, or else the one that `plan` generates.
    pub(crate) fn schedule(&self, plan: impl FnOnce() -> Vec<Planned>) -> Result<Vec<Planned>> {
        let Some(path) = &self.replay_schedule else {
            return Ok(plan());
        };
        let text = std::fs::read(path).with_context(|| format!("reading {}", path.display()))?;
        serde_json::from_slice(&text).with_context(|| format!("parsing {}", path.display()))
    }

    /// Creates the run's directory with its schedule, and returns its absolute path.
    pub(crate) fn create_dir(&self, prefix: &str, planned: &[Planned]) -> Result<PathBuf> {
        let name = format!("{prefix}{}-{}", self.profile_name(), self.seed);
        let mut dir = self.out.join(&name);
        // A replay must not overwrite the evidence of the run that it repeats.
        if self.replay_schedule.is_some() && dir.exists() {
            let mut others = (2..10_000).map(|number| self.out.join(format!("{name}-{number}")));
            dir = others
                .find(|it| !it.exists())
                .context("too many replays: choose another --out")?;
        }
        std::fs::create_dir_all(&dir).with_context(|| format!("creating {}", dir.display()))?;
        std::fs::write(dir.join(SCHEDULE), serde_json::to_vec_pretty(planned)?)
            .context("writing the schedule")?;
        std::fs::canonicalize(&dir).context("finding the output folder")
    }

    /// Returns the command that repeats the run in `dir`.
    pub(crate) fn command(&self, dir: &Path) -> String {
        repeat_command(std::env::args(), self.seed, dir)
    }

    /// Completes the verdict, writes the evidence and the report, and returns the exit code.
    pub(crate) fn conclude(
        &self,
        dir: &Path,
        mut evidence: Evidence,
        journal: &Journal,
    ) -> Result<u8> {
        if self.enforce_budgets {
            evidence.evaluation.cluster.push(CheckResult {
                check: AVAILABILITY.into(),
                verdict: availability::verdict(&availability::measure(&evidence.timeline)),
            });
        }
        evidence.evaluation.overall = report::overall(&evidence);
        workload::write(dir, &evidence.histories)?;
        report::save(dir, &evidence)?;
        report::write(dir, &evidence)?;
        journal.print(&format!("\n{}", report::summary(&evidence)));
        journal.print(&format!("report     {}", dir.join("report.html").display()));
        if !journal.failures().is_empty() {
            bail!("the harness failed: {}", journal.failures().join("; "));
        }
        Ok(crate::exit_code(&evidence.evaluation.overall))
    }
}

/// Repeats the actual arguments, so that no option can be forgotten. The invitation is omitted, since reports are shared.
fn repeat_command(mut arguments: impl Iterator<Item = String>, seed: u64, dir: &Path) -> String {
    let mut words = Vec::new();
    while let Some(argument) = arguments.next() {
        let flag = argument.split('=').next().unwrap_or_default();
        if !["--seed", "--replay-schedule", "--invite"].contains(&flag) {
            words.push(quote(&argument));
        } else if flag == argument {
            arguments.next();
        }
    }
    let schedule = quote(&dir.join(SCHEDULE).to_string_lossy());
    format!(
        "{} --seed {seed} --replay-schedule {schedule}",
        words.join(" ")
    )
}

/// Quotes a word for the shell, if necessary.
pub(crate) fn quote(word: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_./,:=+@".contains(it);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.into();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_command_replays_the_schedule_and_has_no_secret() {
        let given = "jepsen run --seed=1 --invite secret --wan --replay-schedule old --out it's";
        assert_eq!(
            super::repeat_command(given.split(' ').map(Into::into), 7, "/a b".as_ref()),
            r"jepsen run --wan --out 'it'\''s' --seed 7 --replay-schedule '/a b/schedule.json'"
        );
    }
}
