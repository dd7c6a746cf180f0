//! Writes the results of a run: tables for the terminal, and a JSON file.
mod table;

use std::path::Path;

use anyhow::{Context, Result};
use serde::Serialize;

use crate::Run;
use crate::baseline::disk::Sync;
use crate::case::{Case, Target};
use crate::cluster::RAISED;
use crate::depth::Depth;
use crate::sample::Sample;
use crate::spread::Spread;
use crate::stage::{Stage, Starts};

#[derive(Serialize)]
pub(crate) struct Results {
    pub(crate) settings: Settings,
    pub(crate) machine: Machine,
    pub(crate) starts: Starts,
    /// One for each round.
    pub(crate) syncs: Vec<Sync>,
    /// `None` if this was not requested.
    pub(crate) depth: Option<Depth>,
    pub(crate) cases: Vec<Line>,
}

#[derive(Serialize)]
pub(crate) struct Settings {
    pub(crate) nodes: usize,
    pub(crate) rounds: usize,
    pub(crate) seconds: f64,
    pub(crate) lasting: f64,
    pub(crate) scale: f64,
    pub(crate) memory_bytes: Option<u64>,
    pub(crate) has_etcd: bool,
    /// The one of MariaDB and Redis that is not installed, if any.
    pub(crate) stack_lacks: Option<&'static str>,
    /// Settings of the nodes that differ from the defaults.
    pub(crate) raised: &'static str,
}

#[derive(Serialize)]
pub(crate) struct Machine {
    pub(crate) processors: usize,
    /// `/proc/loadavg` before the first server started and at the end, which shows other load.
    pub(crate) load_before: String,
    pub(crate) load_after: String,
}

/// One case with its measurements, one for each round.
#[derive(Serialize)]
pub(crate) struct Line {
    pub(crate) name: String,
    pub(crate) is_ours: bool,
    pub(crate) connections: usize,
    /// The names of the lines with as many connections, to which this one is shown as a ratio.
    pub(crate) compared_with: Vec<String>,
    pub(crate) samples: Vec<Sample>,
}

impl Settings {
    pub(crate) fn of(run: &Run, stage: &Stage) -> Self {
        Self {
            nodes: run.nodes,
            rounds: run.rounds,
            seconds: run.seconds,
            lasting: run.lasting,
            scale: run.scale,
            memory_bytes: run.memory_bytes,
            has_etcd: stage.has_etcd(),
            stack_lacks: stage.stack_lacks,
            raised: RAISED,
        }
    }
}

impl Machine {
    pub(crate) fn now(load_before: String) -> Self {
        Self {
            processors: std::thread::available_parallelism().map_or(0, usize::from),
            load_before,
            load_after: machine_load(),
        }
    }

    /// Returns whether other programs used more than half a processor before the run.
    pub(crate) fn is_shared(&self) -> bool {
        let minute = self.load_before.split(' ').next();
        minute
            .and_then(|minute| minute.parse().ok())
            .is_some_and(|minute: f64| minute > 0.5)
    }
}

pub(crate) fn machine_load() -> String {
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    load.trim().to_owned()
}

impl Line {
    pub(crate) fn of(case: &Case, samples: Vec<Sample>, all: &[Case]) -> Self {
        let others = all.iter().filter(|other| case.is_compared_with(other));
        Self {
            name: case.label(),
            is_ours: matches!(case.target, Target::Cluster | Target::Before),
            compared_with: others.map(Case::label).collect(),
            connections: case.connections,
            samples,
        }
    }

    pub(crate) fn spread(&self, of: impl Fn(&Sample) -> f64) -> Option<Spread> {
        Spread::of(self.samples.iter().map(of))
    }
}

/// Prints the tables and writes `results.json` to `dir`.
pub(crate) fn write(results: &Results, dir: &Path) -> Result<()> {
    println!("{}\n", table::cases(results));
    if let Some(ratios) = table::ratios(&results.cases) {
        println!("{ratios}\n");
    }
    if let Some(depth) = &results.depth {
        println!("{}\n", table::depth(depth));
    }
    let path = dir.join("results.json");
    println!("{}\n{}", table::notes(results), path.display());
    let json = serde_json::to_string_pretty(results)?;
    std::fs::write(&path, json).with_context(|| format!("writing {}", path.display()))
}
