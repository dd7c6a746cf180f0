//! `jepsen chaos`: starts a cluster, injects faults under load on a seeded schedule, heals it, reads
//! everything back, and checks the histories.
mod converge;
mod evaluation;
mod lifecycle;
mod watch;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use checkers::availability::timeline::Timeline;
use harness::wait;
use tokio::sync::watch as report;
use tokio::task::JoinSet;

use crate::evidence::{Evidence, Phase, RunStart};
use crate::nemesis::fault_claims::FaultClaims;
use crate::nemesis::journal::{HarnessViolation, Journal};
use crate::nemesis::runner::{RECOVER_TIMEOUT, Runner};
use crate::nemesis::{self, FaultContext, Nemesis};
use crate::schedule::{self, Kind, Planned};
use crate::selection::Selection;
use crate::target::Target;
use crate::workload::{self, Load};
use crate::world::config::{self, Election};
use crate::world::stall::Probe;
use crate::world::zones::{ZONES, zone_of};
use crate::world::{self, Environment, World, admin};
use watch::Monitor;

/// Time limit for the last reads of everything from every node. They also wait for transcodes and deliveries.
const LAST_READS_MAX: Duration = Duration::from_secs(100);
/// Time limit for all faults to end after the main phase.
const END_TIMEOUT: Duration = Duration::from_secs(240);

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Chaos {
    /// The binary under test.
    #[arg(long)]
    pub(crate) yin: PathBuf,
    #[command(flatten)]
    selection: Selection,
    /// Number of nodes. Default: the number of voters.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: Option<u16>,
    /// Number of voters: 3 or 5. The other nodes are learners.
    #[arg(long, default_value_t = 3)]
    voters: u16,
    /// Spread the nodes over three zones that are 40 to 180 ms apart.
    #[arg(long)]
    zones: bool,
    /// Start with this older binary, and upgrade one node after the other during the faults.
    #[arg(long, value_name = "BINARY")]
    upgrade_from: Option<PathBuf>,
    /// Make backups during the faults. Afterwards, restore the latest moment, and check its data.
    #[arg(long)]
    backup: bool,
    /// Run plain processes on loopback, without namespaces or mounts.
    #[arg(long)]
    pub(crate) without_root: bool,
    /// The election timeout. With --zones, the default is wan.
    #[arg(long, value_enum, default_value_t = Election::Normal, default_value_if("zones", "true", "wan"))]
    pub(crate) election: Election,
}

/// The faults of this run, and those that are not possible here.
struct Faults {
    kinds: Vec<Nemesis>,
    off: std::collections::BTreeMap<String, String>,
    planned: Vec<Planned>,
}

struct Running {
    chaos: Chaos,
    dir: PathBuf,
    begun: RunStart,
    world: Arc<World>,
    journal: Journal,
    phases: Vec<Phase>,
    faults: Faults,
    probe: Probe,
}

impl Chaos {
    /// Returns the exit code. Call it on the main thread before any other thread exists.
    ///
    /// # Errors
    /// If the harness fails. That is no verdict.
    pub(crate) fn run(mut self) -> Result<u8> {
        for path in [&mut self.yin].into_iter().chain(&mut self.upgrade_from) {
            *path = std::fs::canonicalize(&path)
                .with_context(|| format!("binary not found: {}", path.display()))?;
        }
        if self.voters != 3 && (self.voters != 5 || self.nodes() < 5) {
            bail!("--voters must be 3, or 5 with at least five nodes");
        }
        let environment =
            Environment::prepare(self.selection.seed, self.nodes(), self.without_root)?;
        if let (true, Err(reason)) = (self.zones, &environment.capabilities.network) {
            bail!("--zones needs the simulated network: {reason}");
        }
        println!("seed {}", self.selection.seed);
        let faults = self.faults(&environment)?;
        crate::runtime()?.block_on(async {
            tokio::select! {
                ran = self.in_order(environment, faults) => ran,
                _ = tokio::signal::ctrl_c() => bail!("interrupted"),
            }
        })
    }

    /// Returns the requested faults that are possible here.
    fn faults(&self, environment: &Environment) -> Result<Faults> {
        let mut wanted: Vec<Nemesis> = Vec::new();
        if self.selection.nemesis.is_empty() {
            for profile in &self.selection.profile {
                wanted.extend(nemesis::of_profile(profile)?);
            }
        }
        for name in &self.selection.nemesis {
            let kind = nemesis::named(name);
            wanted.push(kind.with_context(|| {
                format!("unknown fault {name}; `jepsen doctor` lists the faults")
            })?);
        }
        let mut off = std::collections::BTreeMap::new();
        let mut kinds = Vec::new();
        for kind in wanted {
            match kind.is_possible(&environment.capabilities, self.nodes()) {
                Ok(()) => kinds.push(kind),
                Err(reason) => {
                    println!("off        {}: {reason}", kind.name);
                    off.insert(kind.name.to_owned(), reason);
                }
            }
        }
        let planned = self.selection.schedule(|| self.plan(&kinds))?;
        Ok(Faults {
            kinds,
            off,
            planned,
        })
    }

    fn plan(&self, kinds: &[Nemesis]) -> Vec<Planned> {
        let Selection { seed, seconds, .. } = self.selection;
        let measured_alone = [nemesis::Class::Grey, nemesis::Class::Nat];
        let mut planned = if kinds.iter().all(|it| measured_alone.contains(&it.class)) {
            let faults: Vec<_> = kinds.iter().map(|it| (it.name, it.length_ms.1)).collect();
            schedule::one_by_one(seed, seconds, &faults)
        } else {
            schedule::plan(seed, seconds, &for_schedule(kinds))
        };
        if self.upgrade_from.is_some() {
            let nodes = self.nodes() as u64;
            // Faults continue after the last upgrade, while the feature level rises.
            planned.extend((1..=nodes).map(|turn| Planned {
                at_ms: seconds * 1_000 * turn / (nodes + 2),
                fault: nemesis::UPGRADE.into(),
                length_ms: 0,
                roll: 0,
            }));
            planned.sort_by_key(|it| it.at_ms);
        }
        planned
    }

    async fn in_order(self, environment: Environment, faults: Faults) -> Result<u8> {
        let dir = self.selection.create_dir("", &faults.planned)?;
        let load = self.selection.load()?;
        let begun = RunStart::now();
        let journal = Journal::new(&dir, begun)?;
        let zones = (0..self.nodes())
            .filter(|_| self.zones)
            .map(|it| ZONES[zone_of(it)]);
        let has_clocks = faults
            .kinds
            .iter()
            .any(|kind| kind.class == nemesis::Class::Clock || kind.name == nemesis::CLOCK_LEAP);
        let options = world::Options {
            yin: self.yin.clone(),
            old_yin: self.upgrade_from.clone(),
            nodes: self.nodes(),
            voters: self.nodes().min(self.voters.into()),
            out: dir.clone(),
            config: config::text(self.election),
            zones: zones.collect(),
            has_clocks,
        };
        let world = World::start(environment, options, begun).await?;
        let mut running = Running {
            chaos: self,
            dir,
            begun,
            world,
            journal,
            phases: Vec::new(),
            faults,
            probe: Probe::start(begun),
        };
        running.phase("setup");
        let evidence = running.go(load).await?;
        running
            .chaos
            .selection
            .conclude(&running.dir, evidence, &running.journal)
    }

    fn nodes(&self) -> usize {
        self.nodes.unwrap_or(self.voters).into()
    }
}

fn for_schedule(kinds: &[Nemesis]) -> Vec<Kind> {
    let kinds = kinds.iter().map(|kind| Kind {
        name: kind.name,
        class: kind.class.name(),
        length_ms: kind.length_ms,
    });
    kinds.collect()
}

impl Running {
    fn phase(&mut self, name: &str) {
        Phase::end(&mut self.phases, name, &self.journal);
    }

    async fn go(&mut self, mut options: workload::Options) -> Result<Evidence> {
        if self.chaos.backup {
            lifecycle::start_backups(&self.world).await?;
        }
        let nodes = self.world.nodes();
        let targets = nodes.iter().map(|node| (node.name.clone(), node.url()));
        let target = Target::new(targets.collect())?;
        options.world = Some(self.world.clone());
        let load = Arc::new(Load::start(target, options, self.begun).await?);
        let cx = FaultContext {
            world: self.world.clone(),
            fault_claims: FaultClaims::default(),
            load: Some(load.clone()),
            journal: self.journal.clone(),
        };
        let watch = Monitor::start(
            self.world.clone(),
            cx.fault_claims.clone(),
            self.journal.clone(),
        );
        tokio::time::sleep(Duration::from_millis(schedule::QUIET_MS)).await;
        self.phase("quiet");
        self.break_it(&cx).await?;
        self.phase("main");
        self.heal(&load).await;
        // The probes measure the last recovery too. The convergence check reports a node that never serves.
        load.prober.all_serve(2 * RECOVER_TIMEOUT).await;
        self.phase("heal");
        load.stop().await;
        let stall_max_ms = self.stall_max_ms();
        let main_ns = self.phases.last().map_or(0, |phase| phase.from_ns);
        let stalled_ms = self.probe.worst_ms(main_ns, self.begun.elapsed_ns());
        let mut found = converge::evaluate(&self.world, stalled_ms, stall_max_ms).await;
        if self.chaos.upgrade_from.is_some() {
            found.push(
                self.check("upgrade", lifecycle::check_upgrade(&self.world))
                    .await,
            );
        }
        self.phase("converge");
        load.read_all(LAST_READS_MAX).await;
        self.phase("final");
        let observed = watch.end();
        if self.chaos.backup {
            found.push(
                self.check("restore", lifecycle::check_restore(&self.world, &load))
                    .await,
            );
            self.phase("restore");
        }
        let timeline = Timeline {
            probes: load.prober.results(),
            disruptions: self.journal.disruptions(),
            voters: observed.voters,
            starved: self.probe.starved(),
            is_wan: matches!(self.chaos.election, Election::Slow | Election::Wan),
        };
        self.evidence(load.take_histories(), observed.samples, timeline, found)
            .await
    }

    /// Injects the planned faults, and returns when all have ended.
    async fn break_it(&self, cx: &FaultContext) -> Result<()> {
        let (end, is_ending) = report::channel(false);
        let runner = Runner {
            cx: cx.clone(),
            is_ending,
        };
        let start = tokio::time::Instant::now();
        let mut faults = JoinSet::new();
        for (id, planned) in self.faults.planned.iter().cloned().enumerate() {
            let nemesis = nemesis::named(&planned.fault).with_context(|| {
                format!(
                    "unknown fault {}; `jepsen doctor` lists the faults",
                    planned.fault
                )
            })?;
            tokio::time::sleep_until(start + Duration::from_millis(planned.at_ms)).await;
            let runner = runner.clone();
            faults.spawn(async move { runner.run(id, &nemesis, &planned).await });
        }
        tokio::time::sleep_until(start + Duration::from_secs(self.chaos.selection.seconds)).await;
        end.send_replace(true);
        drop(runner);
        let all = async {
            while let Some(ended) = faults.join_next().await {
                ended.context("a fault panicked")?;
            }
            Ok(())
        };
        tokio::time::timeout(END_TIMEOUT, all)
            .await
            .context("timed out waiting for the faults to end")?
    }

    /// Ends the remaining faults, and checks that writes succeed soon after.
    async fn heal(&self, load: &Load) {
        if let Some(network) = self.world.net.router() {
            for from in network.members() {
                for to in network.members().into_iter().filter(|to| *to != from) {
                    self.world.set_link(from, to, router::Link::default());
                }
            }
        }
        for node in self.world.nodes() {
            if !node.is_running()
                && let Err(error) = node.start(&self.world)
            {
                self.journal.failure(format!("{error:#}"));
            }
        }
        let healed_ns = self.begun.elapsed_ns();
        let written = wait::within(RECOVER_TIMEOUT, || async {
            (load.last_ok_ns(true) > healed_ns).then_some(())
        });
        if written.await.is_none() {
            self.journal.violation(HarnessViolation {
                check: "liveness",
                node: None,
                reason: format!(
                    "no write succeeded within {RECOVER_TIMEOUT:?} after all faults were healed"
                ),
                from_ns: healed_ns,
                until_ns: self.begun.elapsed_ns(),
            });
        }
    }

    /// A stall of this machine that is longer excuses an election.
    fn stall_max_ms(&self) -> u64 {
        let (_, shortest, _) = self.chaos.election.timing_ms();
        shortest / 2
    }

    async fn version(&self) -> Result<String> {
        admin::version(&self.chaos.yin).await
    }
}
