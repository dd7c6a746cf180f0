//! The cluster under test: an S3 server and N real nodes. Each has an address, a disk and a clock
//! that can be made to fail.
//!
//! [`Environment`] holds the namespaces, which must exist before any thread starts. [`World`] is the running
//! cluster. Without root, both use plain processes and directories, and faults that need root report that
//! they are unavailable.
pub(crate) mod admin;
pub(crate) mod capabilities;
pub(crate) mod config;
pub(crate) mod disk;
pub(crate) mod logs;
pub(crate) mod mounts;
pub(crate) mod net;
pub(crate) mod node;
mod power;
pub(crate) mod receiver;
pub(crate) mod s3;
pub(crate) mod s3_proxy;
pub(crate) mod scratch;
pub(crate) mod stall;
pub(crate) mod zones;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use harness::clock::{self, Clock};
use harness::wait::{self, TIMEOUT};
use parking_lot::RwLock;
use router::{Link, Member, Network};

use crate::evidence::{NodeStatus, RunStart};
use capabilities::Capabilities;
use disk::Disk;
use net::{Net, Spawner};
use node::Node;
use receiver::Receiver;
use s3::S3;
use scratch::Scratch;
use zones::{round_trip, zone_of};

const KNOCK: Duration = Duration::from_millis(500);

#[derive(Clone, Debug)]
pub(crate) struct Options {
    /// The binary under test.
    pub(crate) yin: PathBuf,
    /// The binary with which the first nodes start, until they are upgraded.
    pub(crate) old_yin: Option<PathBuf>,
    pub(crate) nodes: usize,
    pub(crate) voters: usize,
    /// For the logs.
    pub(crate) out: PathBuf,
    /// The settings of all nodes, see [`config`].
    pub(crate) config: String,
    /// The zone label of each node; nodes without one get none. With any, links have the latencies of the zones.
    pub(crate) zones: Vec<&'static str>,
    /// Every node gets a clock that can be set.
    pub(crate) has_clocks: bool,
}

/// The settings of the first node. It has no media cache, which would hide the loss of a video from the bucket.
const UNCACHED: &str = "uncached.toml";

/// What must exist before any thread runs.
pub(crate) struct Environment {
    pub(crate) capabilities: Capabilities,
    pub(crate) net: Net,
}

impl Environment {
    /// Makes the namespaces. Call it first, on the main thread.
    pub(crate) fn prepare(seed: u64, nodes: usize, is_without_root: bool) -> Result<Self> {
        let capabilities = Capabilities::look(is_without_root);
        if capabilities.mounts.is_ok() {
            mounts::enter()?;
        }
        let net = if capabilities.network.is_ok() {
            Net::Router(Network::start(seed, nodes).context("starting the network")?)
        } else {
            Net::Loopback(Spawner::start())
        };
        Ok(Self { capabilities, net })
    }
}

/// The cluster under test.
pub(crate) struct World {
    pub(crate) options: Options,
    pub(crate) capabilities: Capabilities,
    pub(crate) begun: RunStart,
    pub(crate) net: Net,
    pub(crate) s3: S3,
    pub(crate) receiver: Receiver,
    nodes: RwLock<Vec<Arc<Node>>>,
    token: String,
    config: PathBuf,
    clock_library: Option<PathBuf>,
    scratch: Scratch,
}

impl World {
    /// Starts S3 and the nodes, and waits until all are ready.
    pub(crate) async fn start(
        environment: Environment,
        mut options: Options,
        begun: RunStart,
    ) -> Result<Arc<Self>> {
        let scratch = Scratch::make()?;
        logs::make_folder(&options.out.join("logs")).context("creating the log folder")?;
        let s3 = S3::start(&environment.net, &options, &scratch.plain).await?;
        let receiver = Receiver::start(s3.address.ip()).await?;
        options.config += &format!("[api]\npush_trusted_origins = [{:?}]\n", receiver.origin);
        let config = scratch.plain.join("yin.toml");
        std::fs::write(&config, &options.config).context("writing the configuration")?;
        let uncached = options
            .config
            .replace("[storage]\n", "[storage]\nmedia_cache_bytes = 0\n");
        std::fs::write(config.with_file_name(UNCACHED), uncached)?;
        let clock_library = if options.has_clocks && environment.capabilities.clocks.is_ok() {
            Some(clock::build(&scratch.plain)?)
        } else {
            None
        };
        let mut world = Self {
            options,
            capabilities: environment.capabilities,
            begun,
            net: environment.net,
            s3,
            receiver,
            nodes: RwLock::default(),
            token: String::new(),
            config,
            clock_library,
            scratch,
        };
        for n in 0..world.options.nodes {
            let node = world.make_node(n, Member::Node(n)).await?;
            node.set_old(world.options.old_yin.is_some());
        }
        let first = world.node(0);
        world.token = admin::init(world.binary(&first), &first.data).await?;
        let world = Arc::new(world);
        for node in world.nodes() {
            node.start(&world)?;
            node.ready(TIMEOUT).await?;
        }
        let voters = world.options.voters;
        if voters > 3 {
            world
                .administer(&["config", "set", "cluster.voters", &voters.to_string()])
                .await?;
        }
        world.voters(voters).await?;
        Ok(world)
    }

    /// Includes those that do not run.
    pub(crate) fn nodes(&self) -> Vec<Arc<Node>> {
        self.nodes.read().clone()
    }

    pub(crate) fn node(&self, n: usize) -> Arc<Node> {
        self.nodes.read()[n].clone()
    }

    fn binary(&self, node: &Node) -> &Path {
        let old = self.options.old_yin.as_ref().filter(|_| node.is_old());
        old.unwrap_or(&self.options.yin)
    }

    /// Sets a link, and adds the latency between its zones. Does nothing without the simulated network.
    pub(crate) fn set_link(&self, from: Member, to: Member, mut link: Link) {
        link.delay += self.zone_delay(from, to);
        if let Some(network) = self.net.router() {
            network.set(from, to, link);
        }
    }

    /// Returns the one-way delay of a link without faults.
    pub(crate) fn zone_delay(&self, from: Member, to: Member) -> Duration {
        if let (Member::Node(a), Member::Node(b)) = (from, to)
            && !self.options.zones.is_empty()
        {
            return round_trip(zone_of(a), zone_of(b)) / 2;
        }
        Duration::ZERO
    }

    /// Runs a command of `yin` on the first node.
    pub(crate) async fn administer(&self, arguments: &[&str]) -> Result<()> {
        let node = self.node(0);
        let arguments = [arguments, &["--data", text(&node.data)]].concat();
        admin::command(self.binary(&node), &arguments)
            .await
            .map(drop)
    }

    /// Returns a path that is removed at the end of the run.
    pub(crate) fn place(&self, name: &str) -> PathBuf {
        self.scratch.plain.join(name)
    }

    /// Adds one more node, without starting it.
    pub(crate) async fn add_node(&self) -> Result<Arc<Node>> {
        let n = self.nodes.read().len();
        let member = match self.net.router() {
            Some(network) => network.add_node().context("adding a namespace")?,
            None => Member::Node(n),
        };
        self.make_node(n, member).await
    }

    async fn make_node(&self, n: usize, member: Member) -> Result<Arc<Node>> {
        let name = format!("n{}", n + 1);
        let at = self.scratch.plain.join(&name);
        let disk = if self.capabilities.mounts.is_ok() {
            let image = self.scratch.images.join(format!("{name}.img"));
            Some(Disk::make(image, at.clone()).await?)
        } else {
            std::fs::create_dir_all(&at).context("creating a node's directory")?;
            None
        };
        let clock = match &self.clock_library {
            Some(library) => {
                let setting = self.scratch.plain.join(format!("{name}.clock"));
                Some(Clock::new(library.clone(), setting)?)
            }
            None => None,
        };
        let addresses = self.net.addresses(member)?;
        let log = self.options.out.join(format!("logs/{name}.log"));
        let node = Node::new(name, member, addresses, at, disk, clock, log);
        let node = Arc::new(node);
        let mut nodes = self.nodes.write();
        for other in nodes.iter() {
            self.set_link(member, other.member, Link::default());
            self.set_link(other.member, member, Link::default());
        }
        nodes.push(node.clone());
        Ok(node)
    }

    /// Returns the flags that depend on the rest of the cluster.
    fn serve_flags(&self, node: &Node, token: Option<&str>, is_standalone: bool) -> Vec<String> {
        let config = match node.member {
            Member::Node(0) => self.config.with_file_name(UNCACHED),
            _ => self.config.clone(),
        };
        let mut flags = vec!["--config".to_owned(), text(&config).to_owned()];
        if let Member::Node(n) = node.member
            && let Some(zone) = self.options.zones.get(n)
        {
            flags.extend(["--zone".to_owned(), (*zone).to_owned()]);
        }
        let is_first = node.member == Member::Node(0);
        if !is_standalone && (!is_first || token.is_some()) {
            let others = self.nodes();
            let others = others.iter().filter(|other| other.name != node.name);
            for other in others.take(self.options.nodes) {
                flags.extend(["--join".to_owned(), other.cluster().to_string()]);
            }
            let token = token.unwrap_or(&self.token).to_owned();
            flags.extend(["--token".to_owned(), token]);
        }
        flags
    }

    /// The status is `None` if the node does not respond.
    pub(crate) async fn statuses(&self) -> Vec<(Arc<Node>, Option<admin::Status>)> {
        let mut requested = tokio::task::JoinSet::new();
        for (n, node) in self.nodes().into_iter().enumerate() {
            requested.spawn(async move {
                let status = node.status().await.ok();
                (n, node, status)
            });
        }
        let mut statuses = requested.join_all().await;
        statuses.sort_by_key(|(n, ..)| *n);
        let pairs = statuses.into_iter();
        pairs.map(|(_, node, status)| (node, status)).collect()
    }

    /// Sends some packets to every node, as clients do.
    pub(crate) async fn knock(&self) {
        for node in self.nodes() {
            // Only the packets matter.
            drop(tokio::time::timeout(KNOCK, node.is_ready()).await);
        }
    }

    /// If several nodes call themselves leader, it is the one with the highest term.
    pub(crate) async fn leader(&self) -> Option<Arc<Node>> {
        let statuses = self.statuses().await.into_iter();
        let leaders = statuses
            .filter_map(|(node, status)| Some((status?, node)))
            .filter(|(status, _)| status.role == "leader");
        leaders
            .max_by_key(|(status, _)| status.term)
            .map(|(_, node)| node)
    }

    async fn voters(&self, count: usize) -> Result<()> {
        let voters = wait::within(TIMEOUT, || async {
            let status = self.node(0).status().await.ok()?;
            (status.voters.len() == count).then_some(())
        });
        if voters.await.is_none() {
            bail!("the cluster does not have {count} voters after {TIMEOUT:?}");
        }
        Ok(())
    }
}

impl From<&admin::Status> for NodeStatus {
    fn from(status: &admin::Status) -> Self {
        Self {
            role: status.role.clone(),
            term: status.term,
            applied_index: status.applied_index,
            snapshot_index: status.snapshot_index,
        }
    }
}

/// Finds a program, also in the directories for administrators.
pub(crate) fn tool(name: &str) -> Result<PathBuf, String> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(["/usr/sbin".into(), "/sbin".into()])
        .map(|dir| dir.join(name))
        .find(|path| path.is_file())
        .ok_or_else(|| format!("the program {name} is missing"))
}

/// Runs a program to its end.
///
/// # Errors
/// If it fails. The error has what it printed.
pub(crate) async fn run(program: &str, arguments: &[&str]) -> Result<()> {
    let output = tokio::process::Command::new(program)
        .args(arguments)
        .kill_on_drop(true)
        .output()
        .await
        .with_context(|| format!("running {program}"))?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        bail!("{program} {}: {}", arguments.join(" "), errors.trim());
    }
    Ok(())
}

pub(crate) fn text(path: &Path) -> &str {
    path.to_str().expect("the harness' own paths are UTF-8")
}
