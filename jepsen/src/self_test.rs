//! Verifies fault injection: lists the faults that this machine supports, and injects each in isolation.
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use harness::wait::{self, TIMEOUT};

use crate::evidence::RunStart;
use crate::nemesis::fault_claims::FaultClaims;
use crate::nemesis::journal::Journal;
use crate::nemesis::{self, FaultContext, Nemesis, runner};
use crate::target::Target;
use crate::workload::{self, Load};
use crate::world::capabilities::Capabilities;
use crate::world::config::{self, Election};
use crate::world::{self, Environment, World};

/// Operations a second during the self-test.
const RATE: f64 = 100.0;

/// Prints which faults are possible here. The exit code is 3 if one is not.
///
/// # Errors
/// Never. Problems are printed.
pub(crate) fn doctor() -> Result<u8> {
    let capabilities = Capabilities::look(false);
    println!("On this machine:\n{}", capabilities.lines().join("\n"));
    println!("Faults:");
    let mut is_complete = true;
    for nemesis in nemesis::all() {
        let name = nemesis.name;
        let class = nemesis.class.name();
        match nemesis.is_possible(&capabilities, 3) {
            Ok(()) => println!("  yes  {name:26} ({class})"),
            Err(reason) => {
                is_complete = false;
                println!("  no   {name:26} ({class}): {reason}");
            }
        }
    }
    Ok(if is_complete { 0 } else { 3 })
}

/// Options of `jepsen self-test`.
#[derive(Debug, clap::Args)]
pub(crate) struct SelfTest {
    /// Only these faults. Default: all.
    faults: Vec<String>,
    /// The binary under test.
    #[arg(long)]
    yin: PathBuf,
    /// A small video to publish.
    #[arg(long)]
    clip: PathBuf,
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Folder for the logs.
    #[arg(long, default_value = "data/jepsen/self-test")]
    out: PathBuf,
    /// Run plain processes on loopback, without namespaces or mounts.
    #[arg(long)]
    without_root: bool,
}

impl SelfTest {
    /// Returns the exit code: 0 if all take effect and heal, 3 if one does not, 2 if some are not
    /// possible here.
    pub(crate) fn run(self) -> Result<u8> {
        let kinds = self.kinds()?;
        let yin = std::fs::canonicalize(&self.yin)
            .with_context(|| format!("binary not found: {}", self.yin.display()))?;
        // A NAT needs a learner. In a test of all faults, one has joined by then.
        let needs_learner = self.faults.iter().any(|it| it.starts_with("nat-"));
        let nodes = 3 + usize::from(needs_learner);
        let environment = Environment::prepare(self.seed, nodes, self.without_root)?;
        std::fs::create_dir_all(&self.out).context("creating the output folder")?;
        let options = world::Options {
            yin,
            old_yin: None,
            nodes,
            voters: 3,
            out: std::fs::canonicalize(&self.out).context("finding the output folder")?,
            config: config::text(Election::Normal),
            zones: Vec::new(),
            has_clocks: true,
        };
        crate::runtime()?.block_on(async {
            let cx = self.start_cluster(environment, options).await?;
            Ok(self.each(&cx, &kinds).await)
        })
    }

    /// Starts a cluster under some load.
    async fn start_cluster(
        &self,
        environment: Environment,
        options: world::Options,
    ) -> Result<FaultContext> {
        let begun = RunStart::now();
        let journal = Journal::new(&options.out, begun)?;
        let world = World::start(environment, options, begun).await?;
        let nodes = world.nodes();
        let nodes = nodes.iter().map(|node| (node.name.clone(), node.url()));
        let clip = std::fs::read(&self.clip)
            .with_context(|| format!("reading the clip {}", self.clip.display()))?;
        let options = workload::Options {
            seed: self.seed,
            clients: 2,
            rate: RATE,
            clip,
            only: Vec::new(),
            world: None,
            accounts: Arc::default(),
        };
        let load = Load::start(Target::new(nodes.collect())?, options, begun).await?;
        Ok(FaultContext {
            world,
            fault_claims: FaultClaims::default(),
            load: Some(Arc::new(load)),
            journal,
        })
    }

    fn kinds(&self) -> Result<Vec<Nemesis>> {
        if self.faults.is_empty() {
            return Ok(nemesis::all());
        }
        let named = self.faults.iter().map(|name| {
            nemesis::named(name)
                .with_context(|| format!("unknown fault {name}; `jepsen doctor` lists the faults"))
        });
        named.collect()
    }

    async fn each(&self, cx: &FaultContext, kinds: &[Nemesis]) -> u8 {
        let mut code = 0;
        for nemesis in kinds {
            let name = nemesis.name;
            if let Err(reason) = nemesis.is_possible(&cx.world.capabilities, 3) {
                println!("off     {name}: {reason}");
                code = code.max(2);
                continue;
            }
            match self.one(cx, nemesis).await {
                Ok(proof) => println!(
                    "works   {name}: {}; {}; {}",
                    proof.done, proof.bit, proof.healed
                ),
                Err(error) => {
                    println!("FAILED  {name}: {error:#}");
                    code = 3;
                }
            }
        }
        code
    }

    async fn one(&self, cx: &FaultContext, nemesis: &Nemesis) -> Result<runner::Proof> {
        let violations_before = cx.journal.violations().len();
        let proof = runner::prove(cx, nemesis, self.seed).await?;
        for node in cx.world.nodes() {
            let ready = node.ready(TIMEOUT).await;
            ready.context("it did not heal")?;
        }
        let load = cx.load.as_ref().context("there is no load")?;
        let before = cx.journal.now_ns();
        let written = wait::within(Duration::from_secs(10), || async {
            (load.last_ok_ns(true) > before).then_some(())
        });
        if written.await.is_none() {
            bail!("it did not heal: no write succeeds");
        }
        let violations = cx.journal.violations().len() - violations_before;
        if violations > 0 {
            bail!("it found {violations} violations, see above");
        }
        Ok(proof)
    }
}
