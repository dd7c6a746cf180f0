//! One node: its addresses, its files, and its process while it runs.
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use harness::clock::Clock;
use harness::cluster::{KEYS, serve};
use harness::process::{Process, print_to};
use harness::wait;
use parking_lot::Mutex;
use router::Member;
use rustix::process::{Pid, Signal};

use super::World;
use super::admin::{self, Status};
use super::disk::Disk;
use super::net::ending_with_us;

/// Time limit for cheap requests.
const RESPONSE: Duration = Duration::from_millis(700);
/// Time limit for the reason why a node is not ready. Without a quorum, it looks for one first.
const REASONS: Duration = Duration::from_secs(2);
const USUAL: &str = "info,access=warn,openraft=warn,chitchat=warn,s3s=warn";
/// A log filter that fills a pipe within seconds.
const TALKATIVE: &str = "debug";
/// The smallest pipe of the kernel.
const PIPE_BYTES: usize = 4_096;
/// With this many bytes in the pipe, no further line fits.
const FULL_FROM: u64 = 4_000;
/// A killed process is gone within this time, or something is wrong with the machine.
const GONE_TIMEOUT: Duration = wait::TIMEOUT;

pub(crate) struct Node {
    /// `n1`, `n2`, …
    pub(crate) name: String,
    pub(crate) member: Member,
    pub(crate) http: SocketAddr,
    /// Its data directory, on its disk.
    pub(crate) data: PathBuf,
    pub(crate) disk: Option<Disk>,
    pub(crate) clock: Option<Clock>,
    /// All that it has printed since the run began.
    pub(crate) log: PathBuf,
    life: Mutex<ProcessState>,
}

#[derive(Default)]
struct ProcessState {
    process: Option<Process>,
    /// The reading end of a standard error that is never read.
    unread: Option<std::io::PipeReader>,
    /// A token for this node alone, if it joins again.
    token: Option<String>,
    /// The address for other nodes, from the next start on.
    cluster: Option<SocketAddr>,
    is_old: bool,
    is_standalone: bool,
}

impl Node {
    pub(crate) fn new(
        name: String,
        member: Member,
        (http, cluster): (SocketAddr, SocketAddr),
        at: PathBuf,
        disk: Option<Disk>,
        clock: Option<Clock>,
        log: PathBuf,
    ) -> Self {
        Self {
            name,
            member,
            http,
            data: at.join("data"),
            disk,
            clock,
            log,
            life: Mutex::new(ProcessState {
                cluster: Some(cluster),
                ..ProcessState::default()
            }),
        }
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.http)
    }

    /// Returns `None` after its end, because the id may then belong to another process.
    pub(crate) fn pid(&self) -> Option<Pid> {
        let mut life = self.life.lock();
        let process = life.process.as_mut()?;
        if !matches!(process.exit_status(), Ok(None)) {
            return None;
        }
        Pid::from_raw(i32::try_from(process.pid()).expect("a process id fits"))
    }

    pub(crate) fn cluster(&self) -> SocketAddr {
        let life = self.life.lock();
        life.cluster.expect("set from the start on")
    }

    /// The node uses the new address from its next start on.
    pub(crate) fn set_cluster(&self, address: SocketAddr) {
        self.life.lock().cluster = Some(address);
    }

    /// The node joins with it, instead of the cluster's first token.
    pub(crate) fn give_token(&self, token: String) {
        self.life.lock().token = Some(token);
    }

    /// Returns whether its next start uses the old binary.
    pub(crate) fn is_old(&self) -> bool {
        self.life.lock().is_old
    }

    pub(crate) fn set_old(&self, is_old: bool) {
        self.life.lock().is_old = is_old;
    }

    /// Makes it a cluster of its own, which does not contact the other nodes.
    pub(crate) fn make_standalone(&self) {
        self.life.lock().is_standalone = true;
    }

    /// Starts the process, without waiting until it is ready.
    pub(crate) fn start(&self, world: &World) -> Result<()> {
        self.start_with(world, None, USUAL)
    }

    /// Starts it with a standard error that is never read. A full pipe must not stop the node.
    pub(crate) fn start_unread(&self, world: &World) -> Result<()> {
        let (reader, writer) = std::io::pipe().context("creating a pipe")?;
        rustix::pipe::fcntl_setpipe_size(&writer, PIPE_BYTES).context("shrinking a pipe")?;
        self.start_with(world, Some(Stdio::from(writer)), TALKATIVE)?;
        self.life.lock().unread = Some(reader);
        Ok(())
    }

    /// Returns how many bytes wait in that pipe.
    pub(crate) fn unread_bytes(&self) -> Option<u64> {
        let life = self.life.lock();
        rustix::io::ioctl_fionread(life.unread.as_ref()?).ok()
    }

    /// The pipe is full, or a thread waits to write to one.
    pub(crate) fn is_error_stuck(&self) -> bool {
        let is_full = self
            .unread_bytes()
            .is_some_and(|waiting| waiting >= FULL_FROM);
        is_full || self.is_a_thread_writing_to_a_pipe()
    }

    fn is_a_thread_writing_to_a_pipe(&self) -> bool {
        let Some(pid) = self.pid() else {
            return false;
        };
        let tasks = std::fs::read_dir(format!("/proc/{}/task", pid.as_raw_nonzero()));
        let mut tasks = tasks.into_iter().flatten().flatten();
        tasks.any(|task| {
            let waits_in = std::fs::read_to_string(task.path().join("wchan"));
            waits_in.is_ok_and(|waits_in| waits_in.contains("pipe_write"))
        })
    }

    fn start_with(&self, world: &World, errors: Option<Stdio>, message: &str) -> Result<()> {
        if self.is_running() {
            bail!("{} is already running", self.name);
        }
        let cluster = self.cluster().to_string();
        let binary = world.binary(self);
        let mut life = self.life.lock();
        life.unread = None;
        let mut command = ending_with_us();
        if let Some(clock) = &self.clock {
            // Set through `env`, so that only the node loads the library.
            let variables = clock.environment().into_iter();
            let variables = variables.map(|(name, value)| format!("{name}={value}"));
            command.arg("env").args(variables);
        }
        command
            .arg(binary)
            .args(serve(&self.data, self.http, &cluster, world.s3.address))
            .args(world.serve_flags(self, life.token.as_deref(), life.is_standalone))
            .envs(KEYS)
            // Not flags, which older releases would reject.
            .env("YIN_MEMORY_BYTES", "2147483648")
            .env("YIN_TEST_CACHE_BYTES", "8388608")
            .env("YIN_LOG", message)
            .env("RUST_BACKTRACE", "0");
        print_to(&mut command, &self.log)?;
        if let Some(errors) = errors {
            command.stderr(errors);
        }
        let child = world.net.spawn(self.member, command);
        let child = child.with_context(|| format!("starting {}", self.name))?;
        life.process = Some(Process::adopt(child, &self.log));
        Ok(())
    }

    pub(crate) fn signal(&self, signal: Signal) -> Result<()> {
        let mut life = self.life.lock();
        let process = life.process.as_mut();
        let process = process.with_context(|| format!("{} is not running", self.name))?;
        process.signal(signal)
    }

    /// Sends SIGKILL, and waits until the process is gone.
    pub(crate) async fn kill(&self) -> Result<()> {
        self.signal(Signal::KILL)?;
        let status = self.gone(GONE_TIMEOUT).await?;
        if status.signal() != Some(9) {
            bail!("{} had exited: {status}", self.name);
        }
        Ok(())
    }

    /// Sends SIGKILL, unless the process has ended by itself, and waits until it is gone.
    pub(crate) async fn end(&self) -> Result<ExitStatus> {
        if let Err(error) = self.signal(Signal::KILL)
            && self.ended().is_none()
        {
            return Err(error);
        }
        self.gone(GONE_TIMEOUT).await
    }

    /// Sends SIGTERM, and waits. A process that does not stop in time is killed.
    pub(crate) async fn terminate(&self, timeout: Duration) -> Result<ExitStatus> {
        self.signal(Signal::TERM)?;
        match self.gone(timeout).await {
            Ok(status) => Ok(status),
            Err(error) => {
                self.kill().await?;
                Err(error)
            }
        }
    }

    async fn gone(&self, timeout: Duration) -> Result<ExitStatus> {
        let ended = wait::within(timeout, || async { self.ended() }).await;
        ended.with_context(|| format!("{} is still running after {timeout:?}", self.name))
    }

    /// Returns how its last process ended, if it did.
    pub(crate) fn ended(&self) -> Option<ExitStatus> {
        let mut life = self.life.lock();
        life.process.as_mut()?.exit_status().ok().flatten()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.pid().is_some()
    }

    /// Returns what the node reports about itself.
    pub(crate) async fn status(&self) -> Result<Status> {
        let status = admin::get_json(&self.data, "status", RESPONSE).await?;
        serde_json::from_value(status).context("reading the status")
    }

    /// Asks the node whether it is ready.
    pub(crate) async fn is_ready(&self) -> Result<()> {
        let client = reqwest::Client::builder()
            .timeout(Duration::from_secs(2))
            .build()
            .context("creating a client")?;
        let response = client.get(format!("{}/readyz", self.url())).send().await?;
        if !response.status().is_success() {
            bail!(
                "{}: {}",
                self.name,
                response.text().await.unwrap_or_default()
            );
        }
        Ok(())
    }

    /// Returns the reason, as its admin socket gives it.
    pub(crate) async fn unready_reason(&self) -> String {
        match admin::get_json(&self.data, "readyz", REASONS).await {
            Ok(_) => "it is by now".to_owned(),
            Err(reason) => format!("{reason:#}"),
        }
    }

    /// Waits until the node reports that it is ready.
    pub(crate) async fn ready(&self, timeout: Duration) -> Result<()> {
        let ready = wait::within(timeout, || async {
            match self.is_ready().await {
                Ok(()) => Some(Ok(())),
                Err(_) => self.ended().map(Err),
            }
        });
        match ready.await {
            Some(Ok(())) => Ok(()),
            Some(Err(status)) => {
                bail!("{} exited: {status}; see {}", self.name, self.log.display())
            }
            None => bail!("{} is not ready after {timeout:?}", self.name),
        }
    }
}
