//! Starts an S3 server and nodes as separate processes, with production settings.
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use harness::cluster::{KEYS, Node, S3, command, query, query_text};
use harness::process::{Process, run};

use crate::baseline::ourselves;
use crate::meter::{Log, Servers};
use crate::process::{await_port, await_that, stop};
use crate::quick;

/// The settings that differ from the defaults, as printed in the output.
pub(crate) const RAISED: &str =
    "the rate limits per address and user (all clients share one address), and the upload limits";

/// Tokio's own variable for the number of worker threads; the default is one per processor.
pub(crate) const THREADS: &str = "TOKIO_WORKER_THREADS";

/// Settings while data is loaded. Password hashes are cheap, since these users never log in again.
/// Uploads wait longer for a cover: the prepared one (see [`quick`]) is cheaper than a drawn
/// poster, which takes 10 ms.
const QUICKLY: &str = "[api.password]\nmemory_kib = 8\npasses = 1\n\
                       [api.upload]\ncovers_parallel_max = 4\n";
/// Allows one upload of 2 GB.
const LARGE_UPLOADS: &str = "[api.upload]\nbytes_max = 4_294_967_296\n";

/// Limits stay on, since counting costs time, but they are too high to reject a request.
fn config(is_loading: bool) -> String {
    let names = [
        "register_per_address",
        "login_per_address",
        "upload_per_address",
        "upload_per_user",
        "write_per_address",
        "write_per_user",
    ];
    let mut text = String::from("[api.limits]\n");
    for name in names {
        text.push_str(name);
        text.push_str(" = { per_second = 1_000_000, burst = 1_000_000 }\n");
    }
    text.push_str(if is_loading { QUICKLY } else { LARGE_UPLOADS });
    text
}

pub(crate) struct Cluster {
    yin: PathBuf,
    dir: PathBuf,
    s3: S3,
    members: Vec<Node>,
    join_token: String,
    /// More lines of the configuration in production.
    more_settings: String,
    /// The memory budget of each node, from its next start.
    pub(crate) memory_bytes: Option<u64>,
    /// Whether data is being loaded; cheap settings are used then.
    is_loading: bool,
    /// Time from the start of the first node's process, on an empty directory, until it was ready.
    pub(crate) first_start: Duration,
}

impl Cluster {
    /// Starts everything in `dir` with cheap passwords; see [`Self::restart_for_production`].
    pub(crate) fn start(yin: &Path, dir: &Path, logs: &Path, count: usize) -> Result<Self> {
        let mut cluster = Self::bootstrap(yin, dir, logs, count)?;
        cluster.complete()?;
        Ok(cluster)
    }

    /// Starts the cluster like [`Self::start`], but only its first node. One node loads data at a
    /// third of the cost of three. The others catch up in large steps when they join
    /// ([`Self::complete`]).
    pub(crate) fn bootstrap(yin: &Path, dir: &Path, logs: &Path, count: usize) -> Result<Self> {
        let members = (1..=count)
            .map(|n| node(dir, logs, n))
            .collect::<Result<Vec<_>>>()?;
        let mut cluster = Self {
            yin: yin.to_owned(),
            dir: dir.to_owned(),
            s3: S3::new(dir.join("s3"), logs.join("s3.log"))?,
            members,
            join_token: String::new(),
            more_settings: String::new(),
            memory_bytes: None,
            is_loading: true,
            first_start: Duration::ZERO,
        };
        cluster.start_s3()?;
        let mut init = command(yin);
        init.args(["init", "--uses", "100", "--data"])
            .arg(&cluster.members[0].data);
        run(init)?.trim().clone_into(&mut cluster.join_token);
        std::fs::write(cluster.config_file(), config(true)).context("writing the configuration")?;
        let name = cluster.second_name();
        quick::link(yin, &name)?;
        let began = Instant::now();
        cluster.start_node(0)?;
        cluster.await_ready(0)?;
        cluster.first_start = began.elapsed();
        quick::decode_once(yin, &name)?;
        Ok(cluster)
    }

    /// Lets the other nodes join and returns the time until all have the first node's data.
    pub(crate) fn complete(&mut self) -> Result<Duration> {
        let began = Instant::now();
        for n in 1..self.members.len() {
            self.start_node(n)?;
            self.await_ready(n)?;
        }
        self.await_voters(self.members.len().min(3))?;
        Ok(began.elapsed())
    }

    /// Takes effect at the next restart.
    pub(crate) fn disable_load_shedding(&mut self) {
        self.more_settings += "[api]\noverload_wait_ms = 0\n";
    }

    /// Restarts all nodes with production settings and returns the time until all were ready.
    pub(crate) fn restart_for_production(&mut self) -> Result<Duration> {
        self.while_stopped(|_| Ok(()))
    }

    /// Like [`Self::restart_for_production`]. While the nodes are stopped, `work` may
    /// change the first node's data directory.
    pub(crate) fn while_stopped(
        &mut self,
        work: impl FnOnce(&Path) -> Result<()>,
    ) -> Result<Duration> {
        let settings = config(false) + &self.more_settings;
        std::fs::write(self.config_file(), settings).context("writing the configuration")?;
        let nodes = self.members.iter_mut();
        let running = nodes.filter_map(|member| member.process.take());
        for process in running.chain(self.s3.process.take()).collect::<Vec<_>>() {
            stop(process)?;
        }
        // Writes what was not synced while loading, so that it is not measured later.
        rustix::fs::sync();
        self.is_loading = false;
        self.start_s3()?;
        work(&self.members[0].data)?;
        let began = Instant::now();
        for n in 0..self.members.len() {
            self.start_node(n)?;
        }
        for n in 0..self.members.len() {
            self.await_ready(n)?;
        }
        Ok(began.elapsed())
    }

    /// Waits until all nodes have built their indexes. Before that, "For you" is not ranked.
    pub(crate) fn await_indexes(&mut self) -> Result<()> {
        for member in &mut self.members {
            let process = member.process.as_mut().context("the node runs")?;
            await_that(process, "done with its indexes", || {
                let metrics = query_text(&member.data, "metrics").ok()?;
                let is_ready =
                    |name| metrics.contains(&format!("yin_index_ready{{index=\"{name}\"}} 1"));
                (is_ready("feed") && is_ready("search")).then_some(())
            })?;
        }
        Ok(())
    }

    /// Lets the first node recount all counters and indexes of its state.
    pub(crate) fn verify(&self) -> Result<()> {
        let mut command = command(&self.yin);
        command.args(["verify", "--data"]);
        command.arg(&self.members[0].data);
        eprint!("{}", run(command)?);
        Ok(())
    }

    /// Kills a node with SIGKILL and starts it again. Returns the time from the start of its
    /// process until `is_right` accepts the node at its address.
    pub(crate) fn kill_and_start(
        &mut self,
        n: usize,
        mut is_right: impl FnMut(SocketAddr) -> bool,
    ) -> Result<Duration> {
        drop(self.members[n].process.take().context("the node runs")?);
        let began = Instant::now();
        self.start_node(n)?;
        let member = &mut self.members[n];
        let http = member.http;
        let process = member.process.as_mut().context("the node was started")?;
        await_that(process, "answering rightly", || {
            is_right(http).then_some(())
        })?;
        Ok(began.elapsed())
    }

    pub(crate) fn first_http(&self) -> SocketAddr {
        self.members[0].http
    }

    pub(crate) fn first_data(&self) -> &Path {
        &self.members[0].data
    }

    pub(crate) fn nodes(&self) -> Vec<load::Node> {
        let addresses = self.addresses().into_iter();
        addresses.map(load::Node::at).collect()
    }

    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        self.members.iter().map(|member| member.http).collect()
    }

    /// Returns a node that is currently a follower.
    pub(crate) fn follower(&self) -> Result<load::Node> {
        for member in &self.members {
            if query(&member.data, "status")?["role"] == "voter" {
                return Ok(load::Node::at(member.http));
            }
        }
        bail!("no node is a follower")
    }

    pub(crate) fn servers(&self) -> Servers {
        let logs = self.members.iter().map(|it| Log::Yin(it.data.clone()));
        Servers {
            pids: self.pids(),
            logs: logs.collect(),
            other_datagrams_per_second: (self.members.len() > 1).then_some(0.0),
        }
    }

    /// The S3 server is not among them.
    pub(crate) fn pids(&self) -> Vec<u32> {
        let running = self
            .members
            .iter()
            .filter_map(|member| member.process.as_ref());
        running.map(Process::pid).collect()
    }

    pub(crate) fn truncate_logs(&self) -> Result<()> {
        let nodes = self
            .members
            .iter()
            .filter_map(|member| member.process.as_ref());
        nodes
            .chain(&self.s3.process)
            .try_for_each(Process::forget_log)
    }

    /// Returns a node's share of the CPUs, as an operator with several nodes on one machine
    /// would set it. With one thread per processor in every node, threads would wake each other
    /// needlessly and delay the other nodes.
    pub(crate) fn threads(&self) -> usize {
        (processors() / self.members.len()).max(1)
    }

    /// Returns the second name of the binary, for the node that loads data; see [`quick`].
    fn second_name(&self) -> PathBuf {
        self.dir.join("loading").join("yin")
    }

    fn config_file(&self) -> PathBuf {
        self.dir.join("yin.toml")
    }

    /// Starts the S3 server of the built binary. While data is loaded, one without syncs takes its
    /// place.
    fn start_s3(&mut self) -> Result<()> {
        let mut server = if self.is_loading {
            let mut server = ourselves()?;
            server.arg("quick-s3").envs(KEYS);
            server
        } else {
            let mut server = command(&self.yin);
            server.args(["dev", "s3"]);
            server
        };
        server.env("RUST_BACKTRACE", "0");
        let address = self.s3.address;
        await_port(self.s3.start(server)?, address)
    }

    /// Starts the process of node `n`, counted from 0.
    fn start_node(&mut self, n: usize) -> Result<()> {
        let command = self.command(&self.members[n], n);
        self.members[n].start(command)
    }

    /// Returns the command that starts node `n`.
    fn command(&self, node: &Node, n: usize) -> Command {
        // The first node loads data alone, so it gets all processors then.
        let is_filled = self.is_loading && n == 0;
        let (program, threads) = if is_filled {
            (self.second_name(), processors())
        } else {
            (self.yin.clone(), self.threads())
        };
        let mut command = node.command(&program, &self.config_file(), self.s3.address);
        command.env(THREADS, threads.to_string());
        command.env("RUST_BACKTRACE", "0");
        // Transcoding the large uploads would disturb later measurements.
        command.env("YIN_MEDIA_JOBS_MAX", "0");
        if let Some(bytes) = self.memory_bytes {
            command.args(["--memory-bytes", &bytes.to_string()]);
        }
        // `yin init` has created the first node. The others join once.
        if n > 0 && !node.data.join("identity.json").exists() {
            let first = self.members[0].cluster.to_string();
            command.args(["--join", &first]);
            command.env("YIN_TOKEN", &self.join_token);
        }
        command
    }

    fn await_ready(&mut self, n: usize) -> Result<()> {
        await_ready(&mut self.members[n])
    }

    fn await_voters(&mut self, count: usize) -> Result<()> {
        let first = &mut self.members[0];
        let process = first.process.as_mut().context("node 1 runs")?;
        await_that(process, "in a cluster of enough voters", || {
            let status = query(&first.data, "status").ok()?;
            (status["voters"].as_array()?.len() == count).then_some(())
        })
    }
}

/// Returns node `number`, counted from 1. Logs are apart from the data, since they may be in memory.
fn node(dir: &Path, logs: &Path, number: usize) -> Result<Node> {
    let name = format!("node{number}");
    Node::new(dir.join(&name), logs.join(format!("{name}.log")))
}

fn await_ready(node: &mut Node) -> Result<()> {
    let http = node.http;
    let process = node.process.as_mut().context("the node was started")?;
    await_that(process, "ready", || {
        crate::http::is_ok(http, "/readyz").then_some(())
    })
}

fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
