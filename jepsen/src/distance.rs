//! `jepsen distance`: starts nodes in three distant zones, and measures the behaviour that clients observe.
//!
//! The one-way delay between zones is 20 to 90 ms ([`zones`]). Clients also run in the zones ([`place`]).
//! Each check compares a guarantee with a measurement ([`finding`]).
mod finding;
mod leader_placement;
mod links;
mod nearest;
mod pairs;
mod place;
mod region;
mod session_latency;
mod staleness;
pub(crate) mod zones;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::ValueEnum;

use self::finding::{Finding, exit_code, table};
use self::region::{Plan, Region};
use crate::evidence::RunStart;
use crate::world::Environment;
use crate::world::stall::Probe;

/// What can be checked, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Check {
    /// Read latency on one node, and after switching nodes.
    Staying,
    // Before the checks that change the leader often: after those, a cluster leaves it alone for half an hour.
    /// Leadership follows the writes.
    Likes,
    /// Read-your-writes across nodes.
    Pairs,
    /// The staleness that responses report.
    Staleness,
    /// Packet loss, and a flapping node.
    Lines,
    /// Which node clients are sent to.
    Nearest,
}

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Distance {
    /// The binary under test.
    #[arg(long)]
    yin: PathBuf,
    /// A small video to publish.
    #[arg(long)]
    clip: PathBuf,
    /// Number of nodes.
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u16).range(3..=9))]
    nodes: u16,
    /// Number of clients in the `pairs` check, each with its own user.
    #[arg(long, default_value_t = 200)]
    users: usize,
    /// Number of write-then-read pairs in the `pairs` check.
    #[arg(long, default_value_t = 100_000)]
    pairs: u64,
    /// Duration of each timed phase, in seconds.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Time for the nodes to detect a failed or new node, in seconds.
    #[arg(long, default_value_t = 30)]
    settle: u64,
    /// Only these checks.
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Check>,
    /// The same seed sends the same requests and loses the same packets.
    #[arg(long)]
    seed: Option<u64>,
    /// Output directory for logs and results.
    #[arg(long, default_value = "data/jepsen/distance")]
    out: PathBuf,
}

impl Distance {
    /// Returns the exit code: 0 if all guarantees held, 1 if one was violated, 3 if one could not be measured.
    /// Call it on the main thread before any other thread exists.
    ///
    /// # Errors
    /// If the harness fails. That is no verdict.
    pub(crate) fn run(mut self) -> Result<u8> {
        let seed = self.seed.unwrap_or_else(crate::chosen_seed);
        self.yin = std::fs::canonicalize(&self.yin)
            .with_context(|| format!("binary not found: {}", self.yin.display()))?;
        let environment = Environment::prepare(seed, self.nodes.into(), false)?;
        if let Err(reason) = &environment.capabilities.network {
            bail!("simulating latency needs the simulated network: {reason}");
        }
        println!("seed {seed}");
        let findings = crate::runtime()?.block_on(async {
            tokio::select! {
                findings = self.check(seed, environment) => findings,
                _ = tokio::signal::ctrl_c() => bail!("interrupted"),
            }
        })?;
        let stats = serde_json::to_vec_pretty(&findings)?;
        std::fs::write(self.out.join("findings.json"), stats).context("writing the results")?;
        println!("\n{}", table(&findings));
        Ok(exit_code(&findings))
    }

    async fn check(&self, seed: u64, environment: Environment) -> Result<Vec<Finding>> {
        std::fs::create_dir_all(&self.out)
            .with_context(|| format!("creating {}", self.out.display()))?;
        let clip = std::fs::read(&self.clip);
        let plan = Plan {
            yin: self.yin.clone(),
            nodes: self.nodes.into(),
            users: self.users,
            clip: clip.with_context(|| format!("reading {}", self.clip.display()))?,
            out: std::fs::canonicalize(&self.out).context("finding the output folder")?,
        };
        let region = Region::start(environment, plan).await?;
        let phase = Duration::from_secs(self.seconds);
        let begun = RunStart::now();
        let probe = Probe::start(begun);
        let mut findings = Vec::new();
        for check in Check::value_variants() {
            if !self.only.is_empty() && !self.only.contains(check) {
                continue;
            }
            println!("checking {check:?}");
            let from_ns = begun.elapsed_ns();
            let found = match check {
                Check::Staying => session_latency::check(&region, phase / 6).await,
                Check::Pairs => pairs::check(&region, self.pairs, seed).await,
                Check::Staleness => staleness::check(&region, phase / 3).await,
                Check::Lines => links::check(&region, phase / 2).await,
                Check::Likes => leader_placement::check(&region, phase).await,
                Check::Nearest => nearest::check(&region, Duration::from_secs(self.settle)).await,
            };
            // What one check leaves behind must not disturb the next one.
            region.connect(0.0, None);
            let found = found.unwrap_or_else(|error| {
                let promise = format!("the check {check:?} completes");
                vec![Finding::unmeasured(promise, format!("{error:#}"))]
            });
            let stalled_ms = probe.worst_ms(from_ns, begun.elapsed_ns());
            findings.extend(found.into_iter().map(|finding| finding.weigh(stalled_ms)));
        }
        Ok(findings)
    }
}
