//! Compares the nodes' CPU time per request between this build and an older one.
//!
//! Two clusters run concurrently and receive the same requests alternately. The new build has all
//! observability features enabled: tracing, the metrics and profiling ports, client geolocation, and a
//! metrics scrape every second.
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::Router;
use axum::http::StatusCode;
use clap::Args;
use harness::client::{admin_request, provide_tls};
use load::Scenario;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};

use crate::process::log_folder;
use crate::small::SmallCluster;
use crate::spread::Spread;

const NODES: usize = 3;
const SCRAPE_EVERY: Duration = Duration::from_secs(1);
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Args)]
pub(crate) struct Compare {
    /// The built `yin` binary; use a release build.
    #[arg(long)]
    yin: PathBuf,
    /// An older binary, built with the same profile.
    #[arg(long)]
    before: PathBuf,
    /// GeoIP database for the new build: see `admin.city_data`.
    #[arg(long)]
    city_data: Option<PathBuf>,
    /// Directory for data; the contents of its `compare` folder are deleted.
    #[arg(long, default_value = "data/bench")]
    dir: PathBuf,
    /// The scenarios, by the names of `yin bench`.
    #[arg(long, value_delimiter = ',', default_value = "feed,like", value_parser = scenario)]
    only: Vec<Scenario>,
    /// Number of measurements of each build for each scenario.
    #[arg(long, default_value_t = 10)]
    pairs: usize,
    /// Duration of one measurement in seconds. The warm-up takes another fifth of that.
    #[arg(long, default_value_t = 5.0)]
    seconds: f64,
    /// Fails if the ratio of the new build's median to the older one's exceeds this.
    #[arg(long, default_value_t = 1.05)]
    at_most: f64,
}

fn scenario(name: &str) -> Result<Scenario, String> {
    let known = || Scenario::ALL.map(Scenario::name).join(", ");
    match Scenario::parse(name) {
        Some(Scenario::Login) => {
            Err("these users have cheap password hashes: use `bench run --only login`".to_owned())
        }
        found => found.ok_or_else(|| format!("choose from {}", known())),
    }
}

impl Compare {
    /// Measures both builds and prints their medians.
    pub(crate) fn run(&self) -> Result<()> {
        ensure!(
            self.pairs > 0 && self.seconds > 0.0,
            "the duration of a measurement must be greater than 0"
        );
        let dir = self.dir.join("compare");
        forget(&dir)?;
        std::fs::create_dir_all(&dir).with_context(|| format!("making {}", dir.display()))?;
        let dir = dir.canonicalize()?;
        let logs = log_folder(&dir)?;
        // Logs are kept after an error, since they show its cause.
        let is_fast = self
            .measure(&dir, &logs)
            .with_context(|| format!("logs are in {}", logs.display()))?;
        forget(&dir)?;
        forget(&logs)?;
        ensure!(
            is_fast,
            "the new build uses more than {} times the CPU time of the older one",
            self.at_most
        );
        Ok(())
    }

    /// Returns whether the new build is fast enough.
    fn measure(&self, dir: &Path, logs: &Path) -> Result<bool> {
        let watchers = Watchers::start()?;
        let start = |yin: &Path, name: &str, watch: bool| {
            let yin = yin.canonicalize();
            let yin = yin.with_context(|| format!("locating the yin binary of `{name}`"))?;
            let (dir, logs) = (dir.join(name), logs.join(name));
            SmallCluster::start_with(&yin, &dir, &logs, NODES, Scenario::Like, |cluster| {
                if watch {
                    cluster.watch(&watchers.collector, self.city_data.as_deref())?;
                }
                Ok(())
            })
        };
        let mut before = start(&self.before, "before", false)?;
        let mut now = start(&self.yin, "now", true)?;
        let nodes = now.cluster().data_directories();
        watchers.read_metrics(&nodes);
        let mut is_fast = true;
        for &scenario in &self.only {
            let (mut times_before, mut times_now) = (Vec::new(), Vec::new());
            for pair in 1..=self.pairs {
                let mut sides = [
                    (&mut before, "before", &mut times_before),
                    (&mut now, "now", &mut times_now),
                ];
                // Something else may slow down each second measurement.
                if pair % 2 == 0 {
                    sides.reverse();
                }
                for (small, name, times) in sides {
                    small.turn_to(scenario);
                    let name = format!("{} {name}", scenario.name());
                    let sample = small.sample(self.seconds, pair, &name)?;
                    ensure!(sample.stats.done > 0, "{name}: nothing succeeded");
                    times.push(sample.server_cpu_us);
                }
            }
            let spread = |times: Vec<f64>| Spread::of(times).context("nothing was measured");
            let (before, now) = (spread(times_before)?, spread(times_now)?);
            let ratio = now.median / before.median;
            println!(
                "{}: {} µs before, {} µs now, ratio {ratio:.3}",
                scenario.name(),
                before.text(1),
                now.text(1)
            );
            is_fast &= ratio <= self.at_most;
        }
        watchers.check(&nodes)?;
        Ok(is_fast)
    }
}

/// What the nodes of the new build are watched with.
struct Watchers {
    runtime: Runtime,
    /// URL of a collector that takes all traces and forgets them.
    collector: String,
}

impl Watchers {
    fn start() -> Result<Self> {
        provide_tls();
        // It shares the CPUs with what is measured.
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build();
        let runtime = runtime.context("starting a thread")?;
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"));
        let listener = listener.context("listening for traces")?;
        let collector = format!("http://{}", listener.local_addr()?);
        runtime.spawn(async move {
            let takes_all: Router = Router::new().fallback(async || StatusCode::OK);
            if let Err(error) = axum::serve(listener, takes_all).await {
                eprintln!("the collector ended: {error}");
            }
        });
        Ok(Self { runtime, collector })
    }

    /// Reads the metrics of the nodes with these data directories, as Prometheus would.
    fn read_metrics(&self, nodes: &[PathBuf]) {
        for data in nodes {
            let data = data.clone();
            self.runtime.spawn(async move {
                let mut seconds = tokio::time::interval(SCRAPE_EVERY);
                loop {
                    seconds.tick().await;
                    if let Err(error) = admin_request(&data, "metrics", SCRAPE_TIMEOUT).await {
                        eprintln!("{}: {error:#}", data.display());
                    }
                }
            });
        }
    }

    /// Checks that the collector got traces. Otherwise the nodes did less than they should.
    fn check(&self, nodes: &[PathBuf]) -> Result<()> {
        for data in nodes {
            let requested = admin_request(data, "metrics", SCRAPE_TIMEOUT);
            let (_, metrics) = self.runtime.block_on(requested)?;
            let mut lines = metrics.lines();
            let sent = lines.find_map(|line| line.strip_prefix("yin_traces_sent_total "));
            ensure!(
                sent.is_some_and(|sent| sent != "0"),
                "{} sent no traces",
                data.display()
            );
        }
        Ok(())
    }
}

fn forget(folder: &Path) -> Result<()> {
    if folder.exists() {
        std::fs::remove_dir_all(folder)
            .with_context(|| format!("removing {}", folder.display()))?;
    }
    Ok(())
}
