//! Takes one measurement of one case.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use load::stats::per_operation_us;
use load::{Api, LoadError, Moment, Pace, Plan, Scenario, Stats, Until, Work, drive};
use serde::Serialize;

use crate::baseline::etcd::Etcd;
use crate::baseline::stack::client::StackClient;
use crate::case::{BESIDE, Case, Speed, Target, USUAL, Workload};
use crate::meter::{Disk, Usage};
use crate::stage::Stage;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Sample {
    pub(crate) stats: Stats,
    /// CPU time of all servers together, per operation.
    pub(crate) server_cpu_us: f64,
    /// Bytes written by the whole disk, per operation.
    pub(crate) written_bytes: f64,
    /// Resident memory of all servers together, at the end.
    pub(crate) resident_bytes: u64,
}

/// Rates of the closed loops, by case. Open loops run at a part of them, which is the same in all
/// rounds.
#[derive(Default)]
pub(crate) struct Rates(BTreeMap<String, f64>);

impl Rates {
    /// Stores the first rate of a case.
    pub(crate) fn learn(&mut self, case: &Case, sample: &Sample) {
        if case.speed == Speed::Closed && case.connections == USUAL {
            let rate = self.0.entry(case.name.clone());
            rate.or_insert(sample.stats.per_second);
        }
    }

    /// Returns the operations per second of a case, if it was measured.
    pub(crate) fn of(&self, name: &str) -> Option<f64> {
        self.0.get(name).copied()
    }

    fn part(&self, name: &str, part: f64) -> Result<Pace> {
        let rate = self.of(name);
        let rate = rate.with_context(|| format!("{name} was not measured in a closed loop"))?;
        Ok(Pace::Open {
            per_second: (rate * part).max(1.0),
        })
    }
}

pub(crate) fn take(
    stage: &Stage,
    case: &Case,
    seconds: f64,
    seed: u64,
    rates: &Rates,
) -> Result<Sample> {
    let plan = Plan {
        connections: case.connections,
        pace: match case.speed {
            Speed::Closed => Pace::Closed,
            Speed::PartOf(name, part) => rates.part(name, part)?,
        },
        until: Until::Time(Duration::from_secs_f64(seconds)),
        warm_up: Duration::from_secs_f64(seconds / 5.0),
        threads: 1,
        seed,
    };
    let others = match case.beside {
        None => None,
        Some(scenario) => Some(disturb(stage, scenario, &plan, rates)?),
    };
    let sample = match case.what {
        Workload::Http(scenario) => {
            let api = Api {
                nodes: stage.nodes(case.target),
                world: Arc::clone(&stage.world),
                scenario,
            };
            measure(&stage.pids(case.target), stage.disk, &plan, &api)
        }
        Workload::Etcd(kind) => {
            let nodes = stage.etcd_addresses();
            let etcd = Etcd { nodes, kind };
            measure(&stage.pids(case.target), stage.disk, &plan, &etcd)
        }
        Workload::Stack(kind) => {
            let stack = stage
                .stack
                .as_ref()
                .context("MariaDB and Redis were started")?;
            let pending = StackClient {
                nodes: stage.nodes(case.target),
                rows: Arc::clone(&stack.rows),
                kind,
            };
            measure(&stage.pids(case.target), stage.disk, &plan, &pending)
        }
    };
    if let Some(others) = others {
        let ended = others.join().ok().context("the background load failed")?;
        ended.context("measuring beside others")?;
    }
    let mut sample = sample.with_context(|| format!("measuring {}", case.name))?;
    sample.stats.scenario.clone_from(&case.name);
    Ok(sample)
}

type BackgroundLoad = std::thread::JoinHandle<Result<Stats, LoadError>>;

fn disturb(
    stage: &Stage,
    scenario: Scenario,
    plan: &Plan,
    rates: &Rates,
) -> Result<BackgroundLoad> {
    let api = Api {
        nodes: stage.nodes(Target::Cluster),
        world: Arc::clone(&stage.world),
        scenario,
    };
    let plan = Plan {
        connections: BESIDE,
        pace: rates.part(scenario.name(), 0.5)?,
        seed: plan.seed + 1_000,
        ..*plan
    };
    let run = move || drive(&plan, &api, &mut |_| {});
    let thread = std::thread::Builder::new().name("beside".to_owned());
    thread.spawn(run).context("starting a thread")
}

/// Runs the plan and reads the resources that these processes used in the window.
pub(crate) fn measure<W: Work>(pids: &[u32], disk: Disk, plan: &Plan, work: &W) -> Result<Sample> {
    let mut before = Usage::default();
    let mut used = Usage::default();
    let stats = drive(plan, work, &mut |moment| {
        let now = Usage::of(pids, disk);
        match moment {
            Moment::Begin => before = now,
            Moment::End => used = now.since(before),
        }
    })?;
    Ok(Sample {
        server_cpu_us: per_operation_us(used.cpu, stats.done),
        written_bytes: used.written_bytes as f64 / stats.done.max(1) as f64,
        resident_bytes: used.resident_bytes,
        stats,
    })
}
