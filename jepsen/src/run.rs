//! `jepsen run`: checks an existing cluster. It injects no faults, but you may kill, pause or disconnect
//! nodes while it runs.
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use checkers::verdict::Verdict;

use crate::evidence::{RunStart, WorkloadResult};
use crate::target::Target;
use crate::workload;

/// How long the last reads are repeated at a node that does not respond.
const LAST_READS_MAX: Duration = Duration::from_secs(30);

#[derive(Debug, clap::Args)]
pub(crate) struct Run {
    /// Base URL of a node; repeat it for each node of the cluster.
    #[arg(long = "node", required = true)]
    nodes: Vec<String>,
    /// How long the clients send requests, in seconds.
    #[arg(long, default_value_t = 30)]
    seconds: u64,
    /// Number of clients per workload.
    #[arg(long, default_value_t = 4)]
    clients: usize,
    /// Operations per second across all workloads; 0 means unlimited.
    #[arg(long, default_value_t = 0.0)]
    rate: f64,
    /// Only these workloads. Default: all except moderation, outbox and renditions.
    #[arg(long)]
    only: Vec<String>,
    /// The same seed sends the same requests.
    #[arg(long)]
    seed: Option<u64>,
    /// A small video to publish.
    #[arg(long)]
    clip: PathBuf,
    /// Folder for the histories and the verdict.
    #[arg(long, default_value = "data/jepsen")]
    out: PathBuf,
}

impl Run {
    /// Returns the exit code.
    ///
    /// # Errors
    /// If the harness fails. That is no verdict.
    pub(crate) async fn run(&self) -> Result<u8> {
        if self.clients == 0 || self.seconds == 0 {
            bail!("need at least one client and one second");
        }
        let seed = self.seed.unwrap_or_else(crate::chosen_seed);
        println!("seed {seed}");
        std::fs::create_dir_all(&self.out)
            .with_context(|| format!("creating {}", self.out.display()))?;
        let clip = std::fs::read(&self.clip)
            .with_context(|| format!("reading the clip {}", self.clip.display()))?;
        let nodes = self.nodes.iter().map(|url| (url.clone(), url.clone()));
        let target = Target::new(nodes.collect())?;
        let options = workload::Options {
            seed,
            clients: self.clients,
            rate: self.rate,
            clip,
            only: self.only.clone(),
            world: None,
        };
        let load = workload::Load::start(target, options, RunStart::now()).await?;
        tokio::time::sleep(Duration::from_secs(self.seconds)).await;
        let histories = load.finish(LAST_READS_MAX).await;
        workload::write(&self.out, &histories)?;
        self.report(seed, &workload::evaluate(&histories))
    }

    fn report(&self, seed: u64, evaluated: &[WorkloadResult]) -> Result<u8> {
        let verdict =
            serde_json::json!({ "seed": seed, "nodes": self.nodes, "workloads": evaluated });
        let verdict = serde_json::to_vec_pretty(&verdict)?;
        std::fs::write(self.out.join("verdict.json"), verdict).context("writing the verdict")?;
        let mut overall = Verdict::Valid;
        for one in evaluated {
            println!(
                "{:10} {:6} ok {:5} failed {:5} unknown  {:?}",
                one.workload, one.ok, one.failed, one.unknown, one.verdict
            );
            overall = overall.and(one.verdict.clone());
        }
        println!("histories and verdict: {}", self.out.display());
        Ok(crate::exit_code(&overall))
    }
}
