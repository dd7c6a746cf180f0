//! Starts and stops the four processes.
//!
//! Every step is idempotent, so `up` can be interrupted at any point and rerun. It keeps running processes, starts the
//! nodes that are already members, and joins the others to the cluster.
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use harness::cluster::{hide_settings, s3, serve};
use harness::process::{last_lines, run_within};
use tokio::time::{Instant, sleep};

use crate::http::{Api, STEP_TIMEOUT, unready_reason};
use crate::layout::{Layout, NODES, Part, loopback};
use crate::process::{Running, spawn};
use crate::progress::print_line;
use crate::state::State;

/// A step that takes longer is reported at this interval.
const REPORT_EVERY: Duration = Duration::from_secs(30);
/// Pause between two checks of a port.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// A stopping node finishes running requests and hands over leadership.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);
const BUCKET: &str = "yin";
/// 768 MiB for each node, enough to transcode. The default budget assumes that a node has the machine to itself.
const MEMORY_BYTES: &str = "805306368";

pub(crate) struct Cluster {
    layout: Layout,
    state: State,
    /// An absolute path, so that process records can be compared. `None` if nothing will be
    /// started.
    yin: Option<PathBuf>,
}

impl Cluster {
    /// Opens the data folder, perhaps with the cluster of an earlier run.
    ///
    /// # Errors
    /// If the cluster there has other ports, or `yin` does not exist.
    pub(crate) fn open(layout: Layout, yin: Option<PathBuf>) -> anyhow::Result<Self> {
        let yin = yin
            .map(|yin| {
                yin.canonicalize()
                    .with_context(|| format!("no binary at {}", yin.display()))
            })
            .transpose()?;
        let state = match State::load(&layout.state_file())? {
            Some(state) => state,
            None => State::new(layout.ports.clone())?,
        };
        // Only a start needs the ports. A stop uses the records.
        ensure!(
            yin.is_none() || state.ports == layout.ports,
            "the cluster in {} was made with other ports ({:?}): use them again, or delete it with \
             `make clean-data`",
            layout.data.display(),
            state.ports,
        );
        Ok(Self { layout, state, yin })
    }

    pub(crate) fn layout(&self) -> &Layout {
        &self.layout
    }

    pub(crate) fn yin(&self) -> anyhow::Result<&Path> {
        self.yin.as_deref().context("no binary to start")
    }

    pub(crate) fn is_seeded(&self) -> bool {
        self.state.is_seeded
    }

    pub(crate) fn set_seeded(&mut self) -> anyhow::Result<()> {
        self.state.is_seeded = true;
        self.save()
    }

    pub(crate) fn needs_remixes(&self) -> bool {
        self.state.needs_remixes
    }

    pub(crate) fn set_remixes_added(&mut self) -> anyhow::Result<()> {
        self.state.needs_remixes = false;
        self.save()
    }

    pub(crate) fn is_all_running(&self) -> anyhow::Result<bool> {
        for part in Part::ALL {
            if self.running(part)?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Starts the S3 server and all nodes that are members, and waits until they are ready. On the
    /// first start, this bootstraps the cluster with one node.
    pub(crate) async fn start_members(&self, api: &Api) -> anyhow::Result<()> {
        // Check all ports first, so that nothing has to be stopped again.
        for part in Part::ALL {
            if self.running(part)?.is_none() {
                self.layout.check_ports(part)?;
            }
        }
        self.save()?;
        self.start_s3().await?;
        self.bootstrap().await?;
        // Start them together, because they need each other for a majority.
        let members: Vec<usize> = (0..NODES).filter(|&node| self.has_identity(node)).collect();
        for &node in &members {
            self.start_node(node, None)?;
        }
        for &node in &members {
            self.wait_ready(node).await?;
            api.use_node(node);
        }
        Ok(())
    }

    /// Lets the other nodes join, one after the other. The cluster serves requests meanwhile.
    pub(crate) async fn join_others(&self, api: &Api) -> anyhow::Result<()> {
        for node in (0..NODES).filter(|&node| !api.uses_node(node)) {
            self.join(node).await?;
            api.use_node(node);
        }
        Ok(())
    }

    /// Starts one node and waits until it is ready.
    pub(crate) async fn start(&self, node: usize) -> anyhow::Result<()> {
        let part = Part::Node(node);
        if let Some(running) = self.running(part)? {
            print_line(format_args!(
                "{} is already running (process {})",
                part.name(),
                running.pid()
            ));
            return Ok(());
        }
        ensure!(
            self.has_identity(node),
            "{} does not exist yet; run `make demo` first",
            part.name()
        );
        self.layout.check_ports(part)?;
        self.start_node(node, None)?;
        self.wait_ready(node).await
    }

    /// Kills one node.
    pub(crate) async fn kill(&self, node: usize) -> anyhow::Result<()> {
        let part = Part::Node(node);
        let running = self
            .running(part)?
            .with_context(|| format!("{} is not running", part.name()))?;
        running.kill().await?;
        print_line(format_args!(
            "{} (process {}) was killed",
            part.name(),
            running.pid()
        ));
        Ok(())
    }

    /// Stops the nodes, then the S3 server, which they use.
    pub(crate) async fn stop(&self) -> anyhow::Result<()> {
        self.end_all(STOP_TIMEOUT).await
    }

    pub(crate) async fn stop_at_once(&self) -> anyhow::Result<()> {
        self.end_all(Duration::ZERO).await
    }

    /// Reports each part that ends. Returns when none is left.
    pub(crate) async fn report_ends(&self) {
        let mut alive: BTreeMap<String, i32> = BTreeMap::new();
        loop {
            for part in Part::ALL {
                // `stop` reports a record that cannot be read now.
                let running = self
                    .running(part)
                    .ok()
                    .flatten()
                    .map(|running| running.pid());
                let name = part.name();
                match (alive.get(&name).copied(), running) {
                    (before, Some(pid)) if before != Some(pid) => {
                        if before.is_some() {
                            print_line(format_args!("{name} was restarted (process {pid})"));
                        }
                        alive.insert(name, pid);
                    }
                    (Some(pid), None) => {
                        print_line(format_args!(
                            "{name} (process {pid}) exited; the other processes keep running"
                        ));
                        alive.remove(&name);
                    }
                    (None | Some(_), _) => {}
                }
            }
            if alive.is_empty() {
                return;
            }
            // Polling, because another `demo start` may have started a process that we have no
            // handle for.
            sleep(Duration::from_millis(500)).await;
        }
    }

    async fn end_all(&self, timeout: Duration) -> anyhow::Result<()> {
        let mut nodes = Vec::new();
        for node in 0..NODES {
            nodes.push(self.end(Part::Node(node), timeout));
        }
        let [first, second, third] = <[_; NODES]>::try_from(nodes)
            .ok()
            .context("there are as many futures as nodes")?;
        let ended = tokio::join!(first, second, third);
        ended.0.and(ended.1).and(ended.2)?;
        self.end(Part::S3, timeout).await
    }

    async fn end(&self, part: Part, timeout: Duration) -> anyhow::Result<()> {
        let pid_file = self.layout.pid_file_of(part);
        if let Some(running) = self.running(part)? {
            let how = if running.stop(timeout).await? {
                "stopped"
            } else {
                "killed"
            };
            print_line(format_args!(
                "{} (process {}) {how}",
                part.name(),
                running.pid()
            ));
        }
        match std::fs::remove_file(&pid_file) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(error).with_context(|| format!("removing {}", pid_file.display()))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn running(&self, part: Part) -> anyhow::Result<Option<Running>> {
        Running::find(&self.layout.pid_file_of(part))
    }

    fn save(&self) -> anyhow::Result<()> {
        self.state.save(&self.layout.state_file())
    }

    /// Returns a `yin` command with the S3 keys. Keys and tokens are in its environment, because
    /// every user of the machine can read command lines.
    fn command(&self) -> anyhow::Result<Command> {
        let mut command = Command::new(self.yin()?);
        hide_settings(&mut command);
        if let Some(filter) = std::env::var_os("YIN_LOG") {
            command.env("YIN_LOG", filter);
        }
        command
            .env("YIN_S3_ACCESS_KEY", &self.state.s3_access_key)
            .env("YIN_S3_SECRET_KEY", &self.state.s3_secret_key);
        Ok(command)
    }

    async fn start_s3(&self) -> anyhow::Result<()> {
        if self.running(Part::S3)?.is_some() {
            return Ok(());
        }
        let folder = self.layout.data_of(Part::S3);
        std::fs::create_dir_all(&folder)
            .with_context(|| format!("creating {}", folder.display()))?;
        let address = loopback(self.layout.ports.s3);
        let mut command = self.command()?;
        command
            .args(["dev", "s3", "--bucket", BUCKET])
            .args(s3(address, &folder));
        self.spawn(Part::S3, command)?;
        self.wait_for(Part::S3, || async {
            tokio::net::TcpStream::connect(address).await?;
            Ok(())
        })
        .await
    }

    pub(crate) async fn appoint_admin(&self, name: &str) -> anyhow::Result<()> {
        self.administer(&["user", "role", name, "admin"])
            .await
            .map(drop)
    }

    pub(crate) async fn configure(&self, setting: &str, value: &str) -> anyhow::Result<()> {
        self.administer(&["config", "set", setting, value])
            .await
            .map(drop)
    }

    /// Runs an operator's command at the first node, and returns its output. The command must be safe to repeat: it
    /// fails while there is no leader.
    async fn administer(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let first = Part::Node(0);
        self.wait_for(first, || async {
            let mut command = self.command()?;
            command.args(arguments);
            command.arg("--data").arg(self.layout.data_of(first));
            run_within(STEP_TIMEOUT, command).await
        })
        .await
    }

    /// Makes the first node's identity, once per cluster.
    async fn bootstrap(&self) -> anyhow::Result<()> {
        if self.has_identity(0) {
            return Ok(());
        }
        let mut command = self.command()?;
        command.args(["init", "--zone", "zone1", "--data"]);
        command.arg(self.layout.data_of(Part::Node(0)));
        run_within(STEP_TIMEOUT, command).await.map(drop)
    }

    /// Returns whether the node is a member. Otherwise it has to join first.
    fn has_identity(&self, node: usize) -> bool {
        self.layout
            .data_of(Part::Node(node))
            .join("identity.json")
            .exists()
    }

    /// Lets a new node join, with a token from the first node that can be used once.
    async fn join(&self, node: usize) -> anyhow::Result<()> {
        let arguments = [
            "token",
            "--uses",
            "1",
            "--ttl-hours",
            "1",
            "--output",
            "json",
        ];
        let printed = self.administer(&arguments).await?;
        let made: serde_json::Value = serde_json::from_str(&printed)
            .with_context(|| format!("`yin token` printed: {printed}"))?;
        let token = made["token"].as_str();
        let token = token.context("`yin token` printed no token")?;
        self.start_node(node, Some(token))?;
        self.wait_ready(node).await
    }

    fn start_node(&self, node: usize, join_token: Option<&str>) -> anyhow::Result<()> {
        let part = Part::Node(node);
        if self.running(part)?.is_some() {
            return Ok(());
        }
        let mut command = self.command()?;
        let ports = &self.layout.ports;
        let cluster = loopback(ports.cluster[node]).to_string();
        let http = loopback(ports.http[node]);
        let s3 = loopback(ports.s3);
        // Without a public URL, links have the address that the client used, which may be a forwarded port.
        command
            .args(serve(&self.layout.data_of(part), http, &cluster, s3))
            .args(["--zone", &format!("zone{}", node + 1)])
            .env("YIN_MEMORY_BYTES", MEMORY_BYTES)
            .args(["--s3-bucket", BUCKET])
            .args([
                "--admin-listen",
                &self.layout.admin_address(node).to_string(),
            ]);
        if let Some(token) = join_token {
            command.args(["--join", &loopback(ports.cluster[0]).to_string()]);
            command.env("YIN_TOKEN", token);
        }
        self.spawn(part, command)
    }

    fn spawn(&self, part: Part, command: Command) -> anyhow::Result<()> {
        let mut child = spawn(
            command.into(),
            &self.layout.log_of(part),
            &self.layout.pid_file_of(part),
        )?;
        print_line(format_args!("{} started", part.name()));
        // Wait for the process, so that it does not stay a zombie. Its log shows how it ended.
        tokio::spawn(async move { child.wait().await });
        Ok(())
    }

    async fn wait_ready(&self, node: usize) -> anyhow::Result<()> {
        let url = format!("{}/readyz", self.layout.http_url(node));
        let client = crate::http::client()?;
        let data = self.layout.data_of(Part::Node(node));
        self.wait_for(Part::Node(node), || async {
            match client.get(&url).send().await {
                Ok(response) if response.status().is_success() => Ok(()),
                Ok(_) => bail!(unready_reason(&data).await),
                Err(error) => Err(error.into()),
            }
        })
        .await?;
        print_line(format_args!(
            "node{} is ready at {}",
            node + 1,
            self.layout.http_url(node)
        ));
        Ok(())
    }

    /// Repeats `attempt` until it succeeds, the process ends, or [`STEP_TIMEOUT`] has passed.
    async fn wait_for<T, F>(&self, part: Part, attempt: impl Fn() -> F) -> anyhow::Result<T>
    where
        F: Future<Output = anyhow::Result<T>>,
    {
        let name = part.name();
        let log = self.layout.log_of(part);
        let begun = Instant::now();
        let mut reported = begun;
        loop {
            let Some(running) = self.running(part)? else {
                bail!("{name} exited during startup. {}", last_lines(&log));
            };
            let reason = match attempt().await {
                Ok(value) => return Ok(value),
                Err(reason) => format!("{reason:#}"),
            };
            let reason = reason.trim_end();
            let waited = begun.elapsed();
            ensure!(
                waited < STEP_TIMEOUT,
                "{name} is not ready after {} s: {reason}. {}",
                waited.as_secs(),
                last_lines(&log)
            );
            if reported.elapsed() >= REPORT_EVERY {
                print_line(format_args!("still waiting for {name}: {reason}"));
                reported = Instant::now();
            }
            // Wait for the end of the process between two checks.
            running.ended_within(LOOK_EVERY).await?;
        }
    }
}
