//! A separate cluster with little data, for measurements that need an almost empty state.
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use anyhow::{Context, Result};
use load::{Api, Pace, Plan, Progress, Scenario, Sizes, Until, World};

use crate::case::USUAL;
use crate::cluster::Cluster;
use crate::meter::Disk;
use crate::sample::{Sample, measure};

const SIZES: Sizes = Sizes {
    users: 2 * USUAL,
    videos: 20,
    likes: 500,
    follows: 500,
};

/// A small cluster and its load.
pub(crate) struct SmallCluster {
    cluster: Cluster,
    api: Api,
    disk: Disk,
}

impl SmallCluster {
    /// Starts the cluster. `equip` may change the cluster before the nodes start with production settings.
    pub(crate) fn start_with(
        yin: &Path,
        dir: &Path,
        logs: &Path,
        nodes: usize,
        scenario: Scenario,
        equip: impl FnOnce(&mut Cluster) -> Result<()>,
    ) -> Result<Self> {
        for folder in [dir, logs] {
            std::fs::create_dir_all(folder)
                .with_context(|| format!("making {}", folder.display()))?;
        }
        let mut cluster = Cluster::start(yin, dir, logs, nodes)?;
        let places = cluster.nodes();
        let world = World::load(&places, USUAL, SIZES, "scale", load::CLIP.into(), &Silent);
        let world = world.context("loading data")?;
        equip(&mut cluster)?;
        cluster.restart_for_production()?;
        let disk = Disk::of(dir)?;
        let api = Api {
            nodes: places,
            world,
            scenario,
        };
        Ok(Self { cluster, api, disk })
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Measures this scenario from now on.
    pub(crate) fn turn_to(&mut self, scenario: Scenario) {
        self.api.scenario = scenario;
    }

    /// Measures once with the usual number of connections and prints the result as that of `name`.
    pub(crate) fn sample(&self, seconds: f64, round: usize, name: &str) -> Result<Sample> {
        let plan = Plan {
            connections: USUAL,
            pace: Pace::Closed,
            until: Until::Time(Duration::from_secs_f64(seconds)),
            warm_up: Duration::from_secs_f64(seconds / 5.0),
            threads: 1,
            seed: round as u64,
        };
        let sample = measure(&self.cluster.pids(), self.disk, &plan, &self.api)?;
        let stats = &sample.stats;
        eprintln!(
            "{name}, round {round}: {:.0}/s, {:.0} µs of server CPU time, {} errors",
            stats.per_second,
            sample.server_cpu_us,
            stats.error_count()
        );
        self.cluster.truncate_logs()?;
        Ok(sample)
    }
}

/// Shows no progress, since little data is loaded.
struct Silent;

impl Progress for Silent {
    fn stage(&self, _: &str, _: u64, _: &Arc<AtomicU64>) {}
}
