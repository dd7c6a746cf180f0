//! `jepsen run`: tests a cluster that somebody else deployed, with the fault commands of a [`mod@file`].
//!
//! The cluster may have real users. Therefore only one fault is active at a time, the next one waits until every node
//! serves again, and every way of ending heals the fault.
mod commands;
mod file;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use checkers::availability::timeline::{Service, Span, Timeline};
use checkers::history::Event;
use checkers::rejections::REJECTED;
use checkers::verdict::Verdict;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use self::commands::Commands;
use self::file::FaultFile;
use crate::evidence::{
    self, CheckResult, Evaluation, Evidence, FaultEvent, FaultStep, Gate, Phase, RunStart,
};
use crate::nemesis::Class;
use crate::nemesis::journal::Journal;
use crate::schedule::Planned;
use crate::selection::Selection;
use crate::target::Target;
use crate::workload::accounts::Accounts;
use crate::workload::{self, Load};
use crate::world::stall::Probe;

/// The time limit of the first probes and of the final reads.
const SERVE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long an `inject` command may continue after Ctrl-C. Killing it might not stop its remote part.
const INTERRUPT_GRACE: Duration = Duration::from_secs(10);
/// Parts of the errors with which a site's own rules reject valid requests.
const SITE_RULES: [&str; 4] = ["invitation", "quota", "sent to friends", "contains a word"];

#[derive(Debug, clap::Args)]
pub(crate) struct Run {
    /// A TOML file with the nodes, and the commands that inject and heal faults. See jepsen/examples.
    #[arg(long, value_name = "FILE", required_unless_present = "nodes")]
    faults: Option<PathBuf>,
    /// Base URL of a node, for a run without faults. Repeat it for each node.
    #[arg(long = "node", value_name = "URL", conflicts_with = "faults")]
    nodes: Vec<String>,
    /// An invitation code, if the site requires one: `yin invite --uses 1000`.
    #[arg(long, env = "JEPSEN_INVITE", hide_env_values = true)]
    invite: Option<String>,
    /// Apply the longer budgets of the network profile `wan`.
    #[arg(long)]
    wan: bool,
    #[command(flatten)]
    selection: Selection,
}

struct Running {
    run: Run,
    file: FaultFile,
    planned: Vec<Planned>,
    target: Target,
    dir: PathBuf,
    log: PathBuf,
    begun: RunStart,
    journal: Journal,
    is_interrupted: watch::Receiver<bool>,
}

impl Run {
    /// Returns the exit code.
    ///
    /// # Errors
    /// If the input is invalid, a command fails, or an account remains. That is no verdict.
    pub(crate) async fn run(self) -> Result<u8> {
        let file = match &self.faults {
            Some(path) => FaultFile::read(path)?,
            None => FaultFile::of_urls(&self.nodes)?,
        };
        let planned = file.plan(&self.selection)?;
        let mut options = self.selection.load()?;
        let nodes = file
            .nodes
            .iter()
            .map(|it| (it.name.clone(), it.url.clone()));
        let dir = self.selection.create_dir("run-", &planned)?;
        println!("seed {}", self.selection.seed);
        let list = dir.join("accounts.txt");
        let names = std::fs::File::options()
            .create(true)
            .append(true)
            .open(&list);
        let accounts = Arc::new(Accounts::new(
            self.invite.clone(),
            names.context("opening accounts.txt")?,
        ));
        options.accounts = accounts.clone();
        let begun = RunStart::now();
        let it = Arc::new(Running {
            run: self,
            target: Target::new(nodes.collect())?,
            journal: Journal::new(&dir, begun)?,
            log: dir.join("commands.log"),
            is_interrupted: interruptions()?,
            file,
            planned,
            dir,
            begun,
        });
        // In a task, so that the accounts are deleted even after a panic.
        let tested = tokio::spawn(it.clone().test(options)).await;
        if let Err(error) = accounts.delete_all(&it.target).await {
            let list = list.display();
            it.journal.failure(format!(
                "{error:#}; run `yin user delete` for each name in {list}"
            ));
        } else {
            it.journal
                .print("cleanup    no account or video of this run remains");
        }
        it.run.selection.conclude(&it.dir, tested??, &it.journal)
    }
}

impl Running {
    async fn test(self: Arc<Self>, options: workload::Options) -> Result<Evidence> {
        self.preflight().await?;
        let stalls = Probe::start(self.begun);
        let mut phases = Vec::new();
        let load = Load::start(self.target.clone(), options, self.begun).await?;
        Phase::end(&mut phases, "setup", &self.journal);
        if let Err(error) = self.inject_all(&load).await {
            self.journal.failure(format!("{error:#}"));
        }
        load.stop().await;
        Phase::end(&mut phases, "main", &self.journal);
        let is_read = self.unless_interrupted(load.read_all(SERVE_TIMEOUT)).await;
        Phase::end(&mut phases, "final", &self.journal);
        let mut histories = load.take_histories();
        let mut doubts = self.journal.failures();
        doubts.extend(excuse_site_rules(&mut histories));
        match is_read {
            Some(true) => {}
            Some(false) => doubts.push("not every node responded to the final reads".into()),
            None => doubts.push("the run was interrupted".into()),
        }
        let voters = self.file.nodes.iter().filter(|it| !it.learner);
        let selection = &self.run.selection;
        let reason = doubts.join("; ");
        Ok(Evidence {
            run: evidence::Run {
                seed: selection.seed,
                profile: selection.profile_name(),
                command: selection.command(&self.dir),
                version: "an existing cluster".into(),
                mutant: None,
                nodes: self.file.nodes.iter().map(|it| it.name.clone()).collect(),
                off: BTreeMap::new(),
                seconds: selection.seconds,
            },
            timeline: Timeline {
                probes: load.prober.results(),
                disruptions: self.journal.disruptions(),
                voters: vec![(0, voters.map(|it| Some(it.name.clone())).collect())],
                starved: stalls.starved(),
                is_wan: self.run.wan,
            },
            evaluation: Evaluation {
                workloads: workload::evaluate(&histories),
                cluster: Vec::from_iter((!doubts.is_empty()).then(|| CheckResult {
                    check: "completion".into(),
                    verdict: Verdict::Unknown { reason },
                })),
                coverage: self.gates(),
                overall: Verdict::Valid,
            },
            faults: self.journal.events(),
            samples: Vec::new(),
            links: Vec::new(),
            logs: BTreeMap::new(),
            phases,
            histories,
        })
    }

    /// Checks that the nodes respond, that accounts can be created, and that every fault can be healed.
    async fn preflight(&self) -> Result<()> {
        for (index, node) in self.file.nodes.iter().enumerate() {
            let site = self
                .target
                .json(index, self.target.request(index, "GET", "/v1/site"))
                .await;
            let site =
                site.with_context(|| format!("{} is not available at {}", node.name, node.url))?;
            let mode = &site["registration"];
            ensure!(
                mode != "closed",
                "registration is closed: run `yin config set registration invite`"
            );
            ensure!(
                mode != "invite" || self.run.invite.is_some(),
                "this site requires an invitation: run `yin invite --uses 1000`, and pass the code with --invite"
            );
        }
        let mut checked = std::collections::BTreeSet::new();
        for planned in &self.planned {
            let (node, commands) = self.commands(planned);
            ensure!(
                !*self.is_interrupted.borrow(),
                "interrupted before any fault"
            );
            if checked.insert((node, &planned.fault)) {
                let healed = commands.heal_once().await;
                healed.context(
                    "no fault was injected, because `heal` must also succeed on a healthy node",
                )?;
            }
        }
        Ok(())
    }

    async fn inject_all(&self, load: &Load) -> Result<()> {
        let serves = self
            .unless_interrupted(load.prober.all_serve(SERVE_TIMEOUT))
            .await;
        ensure!(
            serves != Some(false),
            "no fault was injected, because not every node serves writes, reads and video"
        );
        let mut start = Instant::now();
        let end = start + Duration::from_secs(self.run.selection.seconds);
        for (id, planned) in self.planned.iter().enumerate() {
            let at = start + Duration::from_millis(planned.at_ms);
            if self.unless_interrupted(sleep_until(at)).await.is_none() {
                break;
            }
            self.inject(id, planned, load).await?;
            // Slow commands delay the rest of the schedule, instead of shortening its pauses.
            start += at
                .elapsed()
                .saturating_sub(Duration::from_millis(planned.length_ms));
        }
        self.unless_interrupted(sleep_until(end)).await;
        Ok(())
    }

    /// Injects and heals one fault, and waits for the recovery.
    async fn inject(&self, id: usize, planned: &Planned, load: &Load) -> Result<()> {
        let (node, commands) = self.commands(planned);
        let fault = commands.fault;
        let targets = [commands.node.to_owned()];
        let note = |step, detail: &str| {
            self.journal.note(FaultEvent {
                time_ns: self.journal.now_ns(),
                id,
                fault: planned.fault.clone(),
                step,
                targets: targets.to_vec(),
                detail: detail.into(),
            });
        };
        let watchdog = commands.watchdog()?;
        let from_ms = self.begun.elapsed_ms();
        note(FaultStep::Installed, &fault.inject);
        let cancelled = async {
            self.unless_interrupted(std::future::pending::<()>()).await;
            sleep(INTERRUPT_GRACE).await;
        };
        let injected = commands.inject(&watchdog, cancelled).await;
        if injected.is_ok() {
            self.unless_interrupted(sleep(Duration::from_millis(planned.length_ms)))
                .await;
        }
        // `heal` may block while the node starts, which must count as recovery.
        let span = Span::new(from_ms, self.begun.elapsed_ms());
        let healed = commands.heal(watchdog).await;
        let mut disruption = fault.class.disruption(id, &planned.fault, span, &targets);
        if fault.must_serve {
            disruption.down.clear();
        }
        if healed.is_err() {
            disruption.span.until_ms = self.begun.elapsed_ms();
        }
        self.journal.disrupted(vec![disruption]);
        healed?;
        note(FaultStep::Healed, &fault.heal);
        injected?;
        let timeout = Duration::from_secs(fault.timeout_seconds);
        let serves = self
            .unless_interrupted(load.prober.all_serve(timeout))
            .await;
        let probes = load.prober.since(node, from_ms);
        let writes = probes
            .iter()
            .filter(|it| it.is_ok && it.service == Service::Write);
        let gaps = span.split(writes.map(|it| it.span.until_ms));
        let gap_ms = gaps.iter().map(|it| it.length_ms()).max().unwrap_or(0);
        // A busy machine delays single probes even without a fault.
        if 2 * gap_ms >= planned.length_ms {
            note(
                FaultStep::Bit,
                &format!("no write succeeded for {gap_ms} ms"),
            );
        }
        match serves {
            Some(false) => Err(anyhow!(
                "not every node serves {timeout:?} after `{}`: check {}",
                fault.heal,
                commands.node
            )),
            _ => Ok(()),
        }
    }

    /// Returns the affected node's index, and the commands.
    fn commands(&self, planned: &Planned) -> (usize, Commands<'_>) {
        let node = usize::try_from(planned.roll % self.file.nodes.len() as u64).expect("an index");
        let commands = Commands {
            fault: &self.file.faults[&planned.fault],
            node: &self.file.nodes[node].name,
            log: &self.log,
        };
        (node, commands)
    }

    /// A command that should stop a node proves nothing unless clients noticed it.
    fn gates(&self) -> Vec<Gate> {
        let events = self.journal.events();
        let stopping = [Class::Kill, Class::Pause, Class::Partition, Class::Power];
        let faults = self
            .file
            .faults
            .iter()
            .filter(|(_, it)| stopping.contains(&it.class) && !it.must_serve);
        let gates = faults.map(|(name, _)| {
            let count = |step| crate::coverage::count(&events, &[name], step);
            Gate {
                name: format!("{name} with an observed effect"),
                wanted: count(FaultStep::Installed),
                seen: count(FaultStep::Bit),
            }
        });
        gates.filter(|it| it.wanted > 0).collect()
    }

    async fn unless_interrupted<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut is_interrupted = self.is_interrupted.clone();
        tokio::select! {
            biased;
            _ = is_interrupted.wait_for(|it| *it) => None,
            done = work => Some(done),
        }
    }
}

/// Returns a flag that Ctrl-C, `kill` or a closed terminal sets. From now on, these do not end the process.
fn interruptions() -> Result<watch::Receiver<bool>> {
    let (sender, receiver) = watch::channel(false);
    for kind in [
        SignalKind::interrupt(),
        SignalKind::terminate(),
        SignalKind::hangup(),
    ] {
        let mut signals = signal(kind)?;
        let sender = sender.clone();
        tokio::spawn(async move {
            while signals.recv().await.is_some() {
                sender.send_replace(true);
                eprintln!("interrupted: healing the cluster and deleting the accounts first");
            }
        });
    }
    Ok(receiver)
}

/// Turns rejections by [`SITE_RULES`] into ordinary failures, which are no violations. Describes one of them.
fn excuse_site_rules(histories: &mut BTreeMap<String, Vec<Event>>) -> Option<String> {
    let mut example = None;
    for error in histories
        .values_mut()
        .flatten()
        .filter_map(|it| it.error.as_mut())
    {
        if error.starts_with(REJECTED) && SITE_RULES.iter().any(|it| error.contains(it)) {
            error.replace_range(..REJECTED.len(), "");
            example = Some(format!(
                "the site's rules rejected requests; relax them, or use --only: {error}"
            ));
        }
    }
    example
}
