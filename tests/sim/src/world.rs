//! Drives a run: advances time, steps every node, injects the faults that the seed chose, and checks the
//! invariants.
mod availability;
mod evaluate;
mod federation;
mod inject;
mod machines;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use harness::rng::Rng;
use parking_lot::Mutex;
use storage::blob::memory::MemoryBlobs;
use storage::state::StateStore;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};
use transport::memory::address_of;
use transport::network::PeerId;

use self::machines::Machines;
use super::clients::stage::Setup;
use super::clients::{Client, ClientContext};
use super::clock;
use super::disk::Disk;
use super::endpoints::Endpoints;
use super::faults::FaultAction;
use super::host::{Environment, Host};
use super::invariants::{Coverage, Monitor, Violation, levels};
use super::network::Net;
use super::panics;
use super::peers::Peers;
use super::record::Record;
use super::run_config::{Profile, RunConfig};
use super::scenario::Scenario;
use super::script::{self, Script};
use super::trace::{Trace, note};

/// Time limit for the preparation, and for the clients' last requests.
const STAGE_TIMEOUT_MS: u64 = 60_000;
/// How much longer faults may continue in a run whose coverage is insufficient.
const EXTRA_FAULTS_MAX_MS: u64 = 60_000;
/// How often one random node's counters are recounted.
const RECOUNT_EVERY_MS: u64 = 300;
/// How often the driver looks for stopped replicas.
const LOOK_EVERY_MS: u64 = 20;

/// The settings of a run.
#[derive(Clone)]
pub struct Options {
    pub seed: u64,
    /// Minimum duration of the fault phase, in simulated seconds.
    pub seconds: u64,
    pub profile: Profile,
    /// Replaces the random faults.
    pub script: Option<&'static Script>,
    /// Replaces the random faults, and enforces the availability budgets.
    pub scenario: Option<&'static Scenario>,
    pub trace: Trace,
    /// Corrupts the history before the check. The checkers must find that.
    pub is_canary: bool,
    /// Overrides the size of the cluster: three voters and this many learners.
    pub learners: Option<u64>,
    /// A writable directory for this run only.
    pub spool: std::path::PathBuf,
}

/// The result of a run.
#[derive(Clone, Debug)]
pub enum Verdict {
    /// No violation found.
    Pass,
    Violated(Violation),
    /// Too little happened to prove anything.
    Unknown(String),
}

/// A finished run.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub verdict: Verdict,
    pub coverage: Coverage,
    /// The simulated time at its end.
    pub ended_ms: u64,
    /// Number of trace lines, and their hash.
    pub digest: (u64, u64),
    /// The last lines of the trace.
    pub last: Vec<String>,
    pub nodes: u64,
    /// In a scenario, a description of each outage that has a budget.
    pub outages: Vec<String>,
}

/// Why a run stops in the middle.
pub(crate) enum Stop {
    /// An invariant was broken. `Monitor` holds the violation.
    Violated,
    /// The simulator itself cannot continue.
    Broken(String),
}

impl From<std::io::Error> for Stop {
    fn from(error: std::io::Error) -> Self {
        Self::Broken(error.to_string())
    }
}

pub(crate) type StepResult<T = ()> = Result<T, Stop>;

pub(crate) struct World {
    options: Options,
    run_config: Arc<RunConfig>,
    trace: Trace,
    watch: Monitor,
    net: Net,
    blobs: MemoryBlobs,
    environment: Environment,
    hosts: BTreeMap<u64, Host>,
    context: ClientContext,
    /// The first users and videos, once they exist.
    stage: Option<Arc<Setup>>,
    /// The runtime of all clients.
    outside: Runtime,
    base: Instant,
    /// Draws the order in which the nodes run.
    turns: Rng,
    faults: Rng,
    actions: BTreeMap<(u64, u64), FaultAction>,
    action_count: u64,
    has_faults: bool,
    /// Nodes that lost their disks.
    gone: BTreeSet<u64>,
    /// The node that runs on an older copy of its disk.
    copy: Option<u64>,
    /// Nodes that were just removed from the membership.
    removed: Arc<Mutex<Vec<u64>>>,
    /// Clients that continue using such nodes.
    lingering: Vec<JoinHandle<()>>,
    /// For runs with the membership plan.
    machines: Machines,
    outages: Vec<String>,
}

/// Initialises what libraries keep for a process, such as a clock's calibration.
pub fn warm_up() {
    drop(metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder());
}

/// Runs a seed.
pub fn run(mut options: Options) -> Result<Outcome, String> {
    if options.profile == Profile::Availability {
        options.scenario = Some(Scenario::of(options.seed));
    }
    let mut world = World::new(options).map_err(|error| error.to_string())?;
    let went = world.play();
    let verdict = match (world.watch.violation(), went) {
        (Some(violation), _) => Verdict::Violated(violation),
        (None, Ok(())) => world.enough(),
        (None, Err(Stop::Broken(reason))) => return Err(reason),
        (None, Err(Stop::Violated)) => return Err("an unidentified violation".to_owned()),
    };
    Ok(Outcome {
        verdict,
        coverage: world.watch.coverage(),
        ended_ms: clock::now_ms(),
        digest: world.trace.digest(),
        last: world.trace.last(),
        nodes: world.run_config.nodes,
        outages: world.outages,
    })
}

fn configure(options: &Options) -> RunConfig {
    let mut run_config = match options.profile {
        Profile::Machines => RunConfig::of(options.seed).planned(),
        Profile::Federation => RunConfig::of(options.seed).federated(),
        _ => RunConfig::of(options.seed),
    };
    if let Some(learners) = options.learners {
        run_config.voters = 3;
        run_config.nodes = 3 + learners;
    }
    if options.script.is_some() {
        script::configure(&mut run_config);
    }
    if let Some(scenario) = options.scenario {
        scenario.configure(&mut run_config);
    }
    run_config
}

impl World {
    fn new(options: Options) -> std::io::Result<Self> {
        clock::set_ms(0);
        let seed = options.seed;
        let run_config = Arc::new(configure(&options));
        let trace = options.trace.clone();
        note!(trace, "seed {seed} {:?} {run_config:?}", options.profile);
        let watch = Monitor::new(trace.clone());
        let rng = Rng::for_purpose(seed, "network");
        let net = Net::new(trace.clone(), watch.clone(), rng, run_config.usual);
        let blobs = MemoryBlobs::new(1 << 24);
        let outside = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()?;
        let base = {
            let _inside = outside.enter();
            Instant::now()
        };
        let context = ClientContext {
            endpoints: Endpoints::new(Rng::for_purpose(seed, "endpoints")),
            record: Record::new(trace.clone(), watch.clone()),
            watch: watch.clone(),
            run_config: Arc::clone(&run_config),
            is_over: Arc::default(),
            subjects: Arc::default(),
            groups: Arc::default(),
            blobs: blobs.clone(),
        };
        let peers = || Arc::new(Peers::new(seed, watch.clone(), trace.clone()));
        let environment = Environment {
            peers: (options.profile == Profile::Federation).then(peers),
            run_config: Arc::clone(&run_config),
            net: net.clone(),
            blobs: blobs.clone(),
            spool: options.spool.clone(),
            seed,
        };
        Ok(Self {
            run_config,
            trace,
            watch,
            net,
            blobs,
            environment,
            hosts: BTreeMap::new(),
            context,
            stage: None,
            outside,
            base,
            turns: Rng::for_purpose(seed, "turns"),
            faults: Rng::for_purpose(seed, "faults"),
            actions: BTreeMap::new(),
            action_count: 0,
            has_faults: false,
            gone: BTreeSet::new(),
            copy: None,
            removed: Arc::default(),
            lingering: Vec::new(),
            machines: Machines::default(),
            outages: Vec::new(),
            options,
        })
    }

    fn play(&mut self) -> StepResult {
        for id in 1..=self.run_config.nodes {
            self.add_host(id)?;
        }
        let stage = Arc::new(self.set_stage()?);
        self.stage = Some(Arc::clone(&stage));
        let creators = self.start_creators()?;
        let clients = self.let_in(&stage);
        let timeline = match self.options.scenario {
            Some(scenario) => Some(self.play_scenario(scenario, &stage)?),
            None => self.play_faults().map(|()| None)?,
        };
        self.converge()?;
        self.context.is_over.store(true, Ordering::Relaxed);
        self.wait_for(clients, STAGE_TIMEOUT_MS, "the clients' last requests")?;
        for visit in std::mem::take(&mut self.lingering) {
            self.wait_for(visit, STAGE_TIMEOUT_MS, "the last visits")?;
        }
        self.evaluate_peers(creators)?;
        self.last_writes(&stage)?;
        self.last_reads(&stage)?;
        self.evaluate_all()?;
        // Last, so that an exceeded budget cannot hide a violation of safety.
        timeline.map_or(Ok(()), |it| self.evaluate_availability(&it))
    }

    /// Injects and heals the faults of the profile or the script.
    fn play_faults(&mut self) -> StepResult {
        self.has_faults = true;
        self.later(self.options.seconds.min(1) * 200, FaultAction::Inject);
        let until = clock::now_ms() + self.options.seconds * 1_000;
        while clock::now_ms() < until {
            self.tick()?;
        }
        // Faults are random, so some runs have not had a leader change yet.
        while clock::now_ms() < until + EXTRA_FAULTS_MAX_MS
            && matches!(self.enough(), Verdict::Unknown(_))
        {
            self.tick()?;
        }
        self.mend()
    }

    fn add_host(&mut self, id: u64) -> StepResult {
        self.add_host_at(id, address_of(PeerId(id)))
    }

    fn add_host_at(&mut self, id: u64, address: SocketAddr) -> StepResult {
        let rng = Rng::for_purpose(self.options.seed, &format!("disk {id}"));
        let disk = Disk::new(id, self.watch.clone(), rng, self.run_config.disk_profile);
        let mut host = Host::new(id, address, disk, self.environment.clone());
        host.start()?;
        self.hosts.insert(id, host);
        Ok(())
    }

    fn set_stage(&mut self) -> StepResult<Setup> {
        let context = self.context.clone();
        let rng = Rng::for_purpose(self.options.seed, "stage");
        let setting = self
            .outside
            .spawn(async move { context.set_stage(rng).await });
        self.wait_for(setting, STAGE_TIMEOUT_MS, "preparing test data")?
            .map_err(Stop::Broken)
    }

    fn let_in(&self, stage: &Arc<Setup>) -> JoinHandle<()> {
        let mut clients = tokio::task::JoinSet::new();
        for number in 0..self.run_config.clients {
            let rng = Rng::for_purpose(self.options.seed, &format!("client {number}"));
            let client = Client::new(self.context.clone(), Arc::clone(stage), number, rng);
            clients.spawn_on(client.run(), self.outside.handle());
        }
        self.outside.spawn(async move {
            clients.join_all().await;
        })
    }

    /// Starts a client at each node that was just removed.
    fn let_linger(&mut self) {
        let Some(stage) = &self.stage else {
            return;
        };
        let mut removed = self.removed.lock();
        for id in removed.drain(..) {
            let visit = self.lingering.len();
            let mut rng = Rng::for_purpose(self.options.seed, &format!("visit {visit}"));
            let number = usize::try_from(rng.below(self.run_config.clients as u64));
            let number = number.expect("a handful");
            let client = Client::new(self.context.clone(), Arc::clone(stage), number, rng);
            let visiting = self.outside.spawn(client.linger(id, visit));
            self.lingering.push(visiting);
        }
    }

    /// Moves the time forward until a client task is finished.
    fn wait_for<T: Send + 'static>(
        &mut self,
        task: JoinHandle<T>,
        within_ms: u64,
        what: &str,
    ) -> StepResult<T> {
        let until = clock::now_ms() + within_ms;
        while !task.is_finished() {
            if clock::now_ms() > until {
                return Err(Stop::Broken(format!("{what} took too long")));
            }
            self.tick()?;
        }
        self.outside
            .block_on(task)
            .map_err(|error| Stop::Broken(format!("{what}: {error}")))
    }

    /// Moves the time forward by one millisecond.
    fn tick(&mut self) -> StepResult {
        let now = clock::now_ms() + 1;
        clock::set_ms(now);
        self.perform_due()?;
        self.net.deliver();
        let mut order: Vec<u64> = self.hosts.keys().copied().collect();
        self.turns.shuffle(&mut order);
        for id in order {
            if let Some(host) = self.hosts.get_mut(&id) {
                host.run();
            }
        }
        let until = self.base + Duration::from_millis(now);
        self.outside
            .block_on(async move { sleep_until(until).await });
        self.look_after(now)?;
        match self.watch.violation() {
            Some(_) => Err(Stop::Violated),
            None => Ok(()),
        }
    }

    /// Handles power cuts, panics and stopped replicas; sometimes recounts a state.
    fn look_after(&mut self, now: u64) -> StepResult {
        let unpowered: Vec<u64> = self
            .hosts
            .values()
            .filter(|host| host.is_up() && host.disk.disk_state.has_lost_power())
            .map(|host| host.id)
            .collect();
        for id in unpowered {
            self.kill(id, true)?;
        }
        for panic in panics::take() {
            note!(self.trace, "panic: {panic}");
            self.watch.evaluate("nothing panics", Err(panic));
        }
        if now.is_multiple_of(LOOK_EVERY_MS) {
            self.look_at_replicas()?;
            self.let_linger();
        }
        if self.run_config.is_planned
            && self.stage.is_some()
            && now.is_multiple_of(machines::LOOK_EVERY_MS)
        {
            self.look_after_machines()?;
        }
        // Scenarios are long, so they recount only at their end.
        if now.is_multiple_of(RECOUNT_EVERY_MS) && self.options.scenario.is_none() {
            let hosts: Vec<u64> = self.hosts.keys().copied().collect();
            if let Some(id) = self.turns.pick(&hosts).copied() {
                self.recount(id);
            }
        }
        Ok(())
    }

    fn look_at_replicas(&mut self) -> StepResult {
        let mut stopped = Vec::new();
        for host in self.hosts.values() {
            self.context.endpoints.look(host);
            let reason = match host.running() {
                Some(running) => running.replica.status().stopped,
                None => host.boot_error(),
            };
            if let Some(reason) = reason {
                stopped.push((host.id, reason));
            }
        }
        for (id, reason) in stopped {
            note!(self.trace, "n{id} stopped by itself: {reason}");
            if self.copy == Some(id) && reason.contains("older copy") {
                self.copy = None;
                self.lose(id)?;
                continue;
            }
            if !self.may_stop(&reason) {
                let evaluated = Err(format!("node {id}: {reason}"));
                self.watch
                    .evaluate("a replica stops only after a disk failure", evaluated);
            }
            // The process ends with its replica, and unsynced writes are lost.
            self.kill(id, true)?;
        }
        Ok(())
    }

    /// Returns whether a replica may stop for this reason. Only for its disk.
    fn may_stop(&self, reason: &str) -> bool {
        ["EIO", "simulated power failure"]
            .iter()
            .any(|disk| reason.contains(disk))
    }

    fn recount(&self, id: u64) {
        let Some(host) = self.hosts.get(&id) else {
            return;
        };
        // After a power cut the disk is unreadable until the next start.
        if let Ok(reading) = host.disk.state.read() {
            self.watch.recount(id, &reading.view);
            let level = model::engine::level::of(&reading.view).unwrap_or(u32::MAX);
            let evaluated = levels::check(id, host.level(), level);
            self.watch.evaluate(
                "a feature level is activated only when all members support it",
                evaluated,
            );
        }
    }

    /// Ends a node's process and plans its next start.
    pub(crate) fn kill(&mut self, id: u64, is_power_cut: bool) -> StepResult {
        let Some(host) = self.hosts.get_mut(&id) else {
            return Ok(());
        };
        if !host.is_up() {
            return Ok(());
        }
        host.kill(is_power_cut).map_err(Stop::Broken)?;
        self.context.endpoints.look(host);
        self.watch.count(|it| {
            if is_power_cut {
                it.power_cuts += 1;
            } else {
                it.kills += 1;
            }
        });
        let lasts = self.lasts();
        self.later(lasts, FaultAction::Start(id));
        Ok(())
    }

    fn lasts(&mut self) -> u64 {
        let (low, high) = self.run_config.fault_lasts_ms;
        self.faults.between(low, high)
    }

    fn later(&mut self, after_ms: u64, action: FaultAction) {
        self.action_count += 1;
        let at = clock::now_ms() + after_ms.max(1);
        self.actions.insert((at, self.action_count), action);
    }
}
