//! A cluster for one test: an S3 server and nodes as separate processes.
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::client::{Client, provide_tls};
use harness::cluster::{Node, S3, command};
use harness::process::{path, words, yin};
use harness::wait::{self, TIMEOUT};
use tempfile::TempDir;
use toml::{Table, Value};

use crate::process::{run, run_program};

/// The sizes fit the largest upload and the smallest disk of any test.
pub const SIZES: &str = "
[api.upload]
bytes_max = 3221225472
[storage]
disk_reserve_bytes = 33554432
spool_reserve_bytes = 33554432
log_segment_bytes = 8388608
";

/// Concurrent tests can delay an idle node by more than the default threshold of load shedding.
pub const LATE_SHEDDING: &str = "[api]\noverload_wait_ms = 10_000\n";

/// Timeouts that a busy machine does not reach, and cheap password hashes.
const RELAXED: &str = "
[raft]
heartbeat_ms = 250
election_min_ms = 1_500
election_max_ms = 3_000
[api]
request_timeout_ms = 55_000
read_timeout_ms = 25_000
write_timeout_ms = 25_000
ready_timeout_ms = 5_000
[api.password]
memory_kib = 64
passes = 1
wait_ms = 25_000
";

/// What the servers of a test log.
const LOG: (&str, &str) = ("YIN_LOG", "info,openraft=warn");

/// Returns the arguments of `yin init`. The first token admits all the nodes of a test.
fn init(data: &str) -> Vec<String> {
    words(&["init", "--uses", "99", "--ttl-hours", "24", "--data", data])
}

/// A cluster in a directory of its own.
///
/// Its nodes have long timeouts and cheap password hashes, so that a result does not depend on the machine's load. The
/// long tier, which runs one test at a time and measures latencies, keeps the product's defaults.
pub struct Cluster {
    pub dir: TempDir,
    pub s3: S3,
    pub nodes: Vec<Node>,
    pub token: String,
    is_relaxed: bool,
}

impl Cluster {
    /// Starts S3 and `count` nodes and waits until all are ready and vote (at most three do).
    pub async fn start(count: usize) -> Self {
        Self::start_in(count, |dir, n| dir.join(format!("n{n}"))).await
    }

    /// Like [`Self::start`]. `place` chooses each node's data directory.
    pub async fn start_in(count: usize, place: impl Fn(&Path, usize) -> PathBuf) -> Self {
        Self::start_as(count, "", place, |_, _| {}).await
    }

    /// Like [`Self::start`], with more lines in the configuration: see [`Cluster::configure`].
    pub async fn start_configured(count: usize, lines: &str) -> Self {
        Self::start_as(count, lines, |dir, n| dir.join(format!("n{n}")), |_, _| {}).await
    }

    /// Like [`Self::start`]. `equip` may change each node, and gets a directory for its files.
    pub async fn start_with(count: usize, equip: impl FnMut(&Path, &mut Node)) -> Self {
        Self::start_as(count, "", |dir, n| dir.join(format!("n{n}")), equip).await
    }

    /// Starts one node that does not transcode, for tests that need a heavy or unusual video to stay as it is.
    pub async fn start_without_transcoding() -> Self {
        Self::start_configured(1, "[media]\njobs_max = 0\n").await
    }

    /// Like [`Self::start`], with configuration `lines`, `place` and `equip`.
    pub async fn start_as(
        count: usize,
        lines: &str,
        place: impl Fn(&Path, usize) -> PathBuf,
        equip: impl FnMut(&Path, &mut Node),
    ) -> Self {
        Self::prepare(count, lines, place, equip)
            .await
            .launch()
            .await
    }

    /// Like [`Self::start_as`], with the product's timeouts and password hashes, for a test that is about them.
    pub async fn start_with_defaults(
        count: usize,
        lines: &str,
        equip: impl FnMut(&Path, &mut Node),
    ) -> Self {
        let place = |dir: &Path, n| dir.join(format!("n{n}"));
        let mut cluster = Self::prepare(count, "", place, equip).await;
        cluster.is_relaxed = false;
        cluster.configure(lines);
        cluster.launch().await
    }

    /// Creates the cluster, and starts its nodes one after the other. The first three become the voters.
    async fn launch(mut self) -> Self {
        let count = self.nodes.len();
        let data = path(&self.nodes[0].data).to_owned();
        let program = self.nodes[0].program.clone().unwrap_or_else(yin);
        let (status, output, errors) = run_program(&program, &init(&data));
        assert!(status.success(), "yin init: {errors}");
        output.trim().clone_into(&mut self.token);
        for n in 0..count {
            if n == 3 {
                // Otherwise, this node could be promoted before the third.
                self.voters(3).await;
            }
            self.run(n);
            self.nodes[n].ready().await;
        }
        self.voters(count.min(3)).await;
        // A new cluster raises its feature level shortly after its start. Other builds have other levels.
        if self.nodes.iter().all(|node| node.program.is_none()) {
            // The binary states its level, so that a new test can be tried on an earlier release.
            let (_, version, _) = run(&words(&["--version"]));
            for node in &self.nodes {
                wait::until("the latest feature level", TIMEOUT, || async {
                    let status = node.query("status").ok()?;
                    let level = format!("feature level {})", status["level"]);
                    version.contains(&level).then_some(())
                })
                .await;
            }
        }
        self
    }

    /// Starts only S3. The nodes' data directories do not exist yet.
    pub async fn prepare(
        count: usize,
        lines: &str,
        place: impl Fn(&Path, usize) -> PathBuf,
        mut equip: impl FnMut(&Path, &mut Node),
    ) -> Self {
        provide_tls();
        let dir = tempfile::tempdir().expect("a temporary directory");
        let s3 = S3::new(dir.path().join("s3"), dir.path().join("s3.log"));
        let mut nodes: Vec<Node> = (1..=count).map(|n| node(place(dir.path(), n))).collect();
        for node in &mut nodes {
            equip(dir.path(), node);
        }
        let mut cluster = Self {
            dir,
            s3: s3.expect("a free port"),
            nodes,
            token: String::new(),
            is_relaxed: true,
        };
        cluster.start_s3().await;
        cluster.configure(lines);
        cluster
    }

    /// Adds one more node and starts it, without waiting for it.
    pub fn add(&mut self) -> usize {
        self.add_with(&[])
    }

    /// Like [`Self::add`], with more flags.
    pub fn add_with(&mut self, flags: &[&str]) -> usize {
        let data = self.dir.path().join(format!("n{}", self.nodes.len() + 1));
        let mut node = node(data);
        node.extra = words(flags);
        self.nodes.push(node);
        self.run(self.nodes.len() - 1);
        self.nodes.len() - 1
    }

    /// Bootstraps another cluster of one node, with more flags. It has the configuration and the bucket of this one.
    ///
    /// # Panics
    /// When the node does not get ready.
    pub async fn found_beside(&self, name: &str, flags: &[&str]) -> Node {
        let mut node = node(self.dir.path().join(name));
        node.extra = words(flags);
        let (status, _, errors) = run(&init(path(&node.data)));
        assert!(status.success(), "yin init: {errors}");
        let config = self.dir.path().join("yin.toml");
        let mut command = node.command(&yin(), &config, self.s3.address);
        command.env(LOG.0, LOG.1);
        node.start(command).expect("a node can be started");
        node.ready().await;
        node
    }

    /// Starts S3 and waits until it responds.
    ///
    /// # Panics
    /// When it does not.
    pub async fn start_s3(&mut self) {
        let address = self.s3.address;
        let mut command = server();
        command.args(["dev", "s3"]);
        let process = self.s3.start(command).expect("S3 can be started");
        process.listening(address).await.expect("S3 listens");
    }

    /// Starts the process of node `n` (counted from 0), without waiting for it.
    ///
    /// # Panics
    /// When it cannot be started.
    pub fn run(&mut self, n: usize) {
        let config = self.dir.path().join("yin.toml");
        let first = self.nodes[0].cluster.to_string();
        let node = &mut self.nodes[n];
        let mut command = node.command(&yin(), &config, self.s3.address);
        command.env(LOG.0, LOG.1);
        if n > 0 {
            command.args(["--join", &first, "--token", &self.token]);
        }
        node.start(command).expect("a node can be started");
    }

    /// Stops node `n` with SIGTERM.
    ///
    /// # Panics
    /// When it does not run, or exits with an error.
    pub async fn stop(&mut self, n: usize) {
        let process = self.nodes[n].process.take().expect("it is running");
        let status = process.terminate(TIMEOUT).await.expect("it stops");
        assert!(status.success(), "{status}: {}", self.nodes[n].log());
    }

    /// Adds lines to the configuration that all nodes read when they start. The first lines belong
    /// to the table `storage`.
    ///
    /// # Panics
    /// When it cannot be written.
    pub fn configure(&self, lines: &str) {
        let mut layers = vec![SIZES];
        if !harness::tier::is_long() {
            layers.push(LATE_SHEDDING);
            layers.extend(self.is_relaxed.then_some(RELAXED));
        }
        let own = format!("[storage]\n{lines}");
        let mut config = Table::new();
        for layer in layers.into_iter().chain([own.as_str()]) {
            merge(&mut config, layer.parse().expect("valid TOML"));
        }
        std::fs::write(self.dir.path().join("yin.toml"), config.to_string()).expect("written");
    }

    /// `kill -9` of node `n`.
    ///
    /// # Panics
    /// When it does not run.
    pub fn kill(&mut self, n: usize) {
        self.nodes[n].process.take().expect("it is running").kill();
    }

    /// Waits until a running node reports that it leads. Returns its number, counted from 0.
    pub async fn leader(&self) -> usize {
        wait::until("a leader", TIMEOUT, || async {
            let running = self
                .nodes
                .iter()
                .enumerate()
                .filter(|(_, node)| node.process.is_some());
            running
                .filter_map(|(n, node)| Some((n, node.query("status").ok()?)))
                .find(|(_, status)| status["role"] == "leader")
                .map(|(n, _)| n)
        })
        .await
    }

    /// Waits until every running node reports exactly `count` voters. The change must be complete: during the step
    /// from two voters to three, neither of the first two may fail.
    pub async fn voters(&self, count: usize) {
        for node in self.nodes.iter().filter(|node| node.process.is_some()) {
            wait::until(&format!("{count} voters"), TIMEOUT, || async {
                let status = node.query("status").ok()?;
                let is_complete = status["voters_changing"] != true;
                (is_complete && status["voters"].as_array()?.len() == count).then_some(())
            })
            .await;
        }
    }

    /// Waits until all running nodes have applied the same index, then recounts the counters on
    /// each.
    ///
    /// # Panics
    /// When a recount finds a difference.
    pub async fn verify(&self) {
        let indexes = || {
            let running = self.nodes.iter().filter(|node| node.process.is_some());
            running
                .map(|node| node.query("status").ok()?["applied_index"].as_u64())
                .collect::<Option<Vec<_>>>()
        };
        wait::until("all nodes to have applied the same", TIMEOUT, || async {
            let indexes = indexes()?;
            indexes
                .windows(2)
                .all(|pair| pair[0] == pair[1])
                .then_some(())
        })
        .await;
        for node in self.nodes.iter().filter(|node| node.process.is_some()) {
            let report = node.admin("verify").expect("verify responds");
            assert_eq!(report["difference_count"], 0, "{report:#}");
        }
    }

    /// Returns clients of all running nodes.
    pub fn clients(&self) -> Vec<Client> {
        let running = self.nodes.iter().filter(|node| node.process.is_some());
        running.map(Node::client).collect()
    }
}

/// Adds the settings of `layer` to `config`, in place of those with the same name.
fn merge(config: &mut Table, layer: Table) {
    for (name, value) in layer {
        match (config.get_mut(&name), value) {
            (Some(Value::Table(inner)), Value::Table(table)) => merge(inner, table),
            (_, value) => drop(config.insert(name, value)),
        }
    }
}

/// Returns a node that keeps its log beside its data.
fn node(data: PathBuf) -> Node {
    let log = data.with_extension("log");
    Node::new(data, log).expect("free ports")
}

/// Returns the built binary with what a server of a test gets in its environment.
pub fn server() -> Command {
    let mut server = command(yin());
    server.env(LOG.0, LOG.1);
    server
}
