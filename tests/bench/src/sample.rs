//! Takes one measurement of one case.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use load::stats::per_operation_us;
use load::{Api, LoadError, Moment, Pace, Plan, Scenario, Stats, Until, Work, drive};
use serde::Serialize;

use crate::baseline::etcd::Etcd;
use crate::baseline::stack::client::StackClient;
use crate::case::{BESIDE, Case, FOLLOWER, Speed, Target, USUAL, Workload};
use crate::meter::{Disk, Servers, Usage, anonymous_bytes, datagrams};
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
    /// Anonymous memory of the largest server with its children: at the end, or the peak for `mixed`.
    pub(crate) anonymous_bytes: u64,
    /// Syncs of all nodes' logs, per operation.
    pub(crate) log_syncs: Option<f64>,
    /// UDP datagrams that all nodes sent, per operation.
    pub(crate) datagrams: Option<f64>,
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
            Speed::Steady(rate) => Pace::Open {
                per_second: rate.get().into(),
            },
            Speed::PartOf(name, part) => rates.part(name, part)?,
        },
        until: Until::Time(Duration::from_secs_f64(seconds)),
        warm_up: Duration::from_secs_f64(seconds / 5.0),
        threads: 1,
        seed,
    };
    let others = match case.beside {
        None => None,
        Some(scenario) => Some(disturb(stage, case.target, scenario, &plan, rates)?),
    };
    let servers = stage.servers(case.target);
    let sample = match case.what {
        Workload::Http(scenario) => {
            let site = stage.site(case.target);
            let nodes = if case.name == FOLLOWER {
                vec![site.cluster.follower()?]
            } else {
                site.cluster.nodes()
            };
            let api = Api {
                nodes,
                world: Arc::clone(&site.world),
                scenario,
            };
            measure(&servers, stage.disk, &plan, &api)
        }
        Workload::Etcd(kind) => {
            let etcd = Etcd::new(&stage.etcd_addresses(), kind);
            measure(&servers, stage.disk, &plan, &etcd)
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
            measure(&servers, stage.disk, &plan, &pending)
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
    target: Target,
    scenario: Scenario,
    plan: &Plan,
    rates: &Rates,
) -> Result<BackgroundLoad> {
    let api = Api {
        nodes: stage.nodes(target),
        world: Arc::clone(&stage.site(target).world),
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
pub(crate) fn measure<W: Work>(
    servers: &Servers,
    disk: Disk,
    plan: &Plan,
    work: &W,
) -> Result<Sample> {
    let mut before = Usage::default();
    let mut used = Usage::default();
    let mut counts = Vec::new();
    let counted = Counted {
        work: work.clone(),
        done: Arc::default(),
    };
    // A request for metrics costs much CPU time. So syncs are read outside the window, and include the warm-up.
    let syncs_before = servers.log_syncs()?;
    let stats = drive(plan, &counted, &mut |moment| {
        let now = Usage::of(&servers.pids, disk);
        counts.push(datagrams());
        match moment {
            Moment::Begin => before = now,
            Moment::End => used = now.since(before),
        }
    })?;
    let end = counts.pop().context("the window has not ended")??;
    let begin = counts.pop().context("the window has not begun")??;
    let done = stats.done.max(1) as f64;
    let log_syncs = servers.log_syncs()? - syncs_before;
    let all_done = counted.done.load(Ordering::Relaxed).max(1) as f64;
    let datagrams = end - begin;
    let others = servers.other_datagrams_per_second;
    let anonymous = servers.pids.iter().filter_map(|&pid| anonymous_bytes(pid));
    Ok(Sample {
        anonymous_bytes: anonymous.max().unwrap_or_default(),
        log_syncs: (!servers.logs.is_empty()).then_some(log_syncs / all_done),
        datagrams: others.map(|rate| (datagrams - rate * stats.seconds).max(0.0) / done),
        server_cpu_us: per_operation_us(used.cpu, stats.done),
        written_bytes: used.written_bytes as f64 / done,
        resident_bytes: used.resident_bytes,
        stats,
    })
}

/// Counts all successful operations of `work`, including those outside the window.
#[derive(Clone)]
struct Counted<W> {
    work: W,
    done: Arc<AtomicU64>,
}

impl<W: Work> Work for Counted<W> {
    type Client = W::Client;

    fn name(&self) -> &str {
        self.work.name()
    }

    async fn connect(&self, index: usize, seed: u64) -> Result<W::Client, LoadError> {
        self.work.connect(index, seed).await
    }

    async fn perform(&self, client: &mut W::Client) -> Result<(), LoadError> {
        self.work.perform(client).await
    }

    fn note(&self, due: Instant, end: Instant, outcome: &Result<(), LoadError>) {
        self.done
            .fetch_add(outcome.is_ok().into(), Ordering::Relaxed);
        self.work.note(due, end, outcome);
    }

    fn is_enough(&self) -> bool {
        self.work.is_enough()
    }
}
