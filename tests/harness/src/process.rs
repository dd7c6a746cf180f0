//! Starts processes with their output redirected to a log, and stops only those.
use std::borrow::Cow;
use std::fs::{File, OpenOptions};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, kill_process};

use crate::wait::{PAUSE, TIMEOUT};

/// How long [`Process::memory`] looks. An allocator gives back unused memory after some seconds.
const MEMORY_FOR: Duration = Duration::from_secs(12);

/// A running process; killed when dropped. Errors name it by its log.
pub struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts a program. Both its outputs are appended to `log`.
    pub fn start(mut command: Command, log: &Path) -> Result<Self> {
        print_to(&mut command, log)?;
        let child = command.spawn();
        let child = child.with_context(|| format!("starting {:?}", command.get_program()))?;
        Ok(Self::adopt(child, log))
    }

    /// Takes over a process that was started in another way, such as in a network namespace.
    pub fn adopt(child: Child, log: &Path) -> Self {
        let log = log.to_owned();
        Self { child, log }
    }

    /// Returns its id. After [`Self::exit_status`] has returned a status, the system may give the id
    /// to another process.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns the memory that belongs to this process alone, in bytes, without its program and other files. Looks
    /// for some seconds and takes the smallest value, since responses that are in progress need some, too.
    pub async fn memory(&self) -> Result<u64> {
        let file = format!("/proc/{}/status", self.pid());
        let begun = Instant::now();
        let mut least_kib = u64::MAX;
        while begun.elapsed() < MEMORY_FOR {
            let status = std::fs::read_to_string(&file);
            let status =
                status.with_context(|| format!("reading the memory of {}", self.name()))?;
            let line = status.lines().find_map(|it| it.strip_prefix("RssAnon:"));
            let kib = line.and_then(|it| it.trim().strip_suffix(" kB")?.parse::<u64>().ok());
            let kib = kib.with_context(|| format!("{} has ended", self.name()))?;
            least_kib = least_kib.min(kib);
            tokio::time::sleep(PAUSE).await;
        }
        Ok(least_kib << 10)
    }

    /// Returns how the process ended, or `None` while it runs.
    pub fn exit_status(&mut self) -> Result<Option<ExitStatus>> {
        let status = self.child.try_wait();
        status.with_context(|| format!("checking whether {} has exited", self.name()))
    }

    /// Sends a signal.
    pub fn signal(&mut self, signal: Signal) -> Result<()> {
        match self.exit_status()? {
            Some(status) => bail!("{} has ended ({status})", self.name()),
            None => self.send(signal),
        }
    }

    /// Sends SIGTERM, unless the process has ended already.
    pub fn request_exit(&mut self) -> Result<()> {
        match self.exit_status()? {
            Some(_) => Ok(()),
            None => self.send(Signal::TERM),
        }
    }

    /// The end of the process must not have been noticed yet, so that the id is still its own.
    fn send(&self, signal: Signal) -> Result<()> {
        let sent = kill_process(Pid::from_child(&self.child), signal);
        sent.with_context(|| format!("signalling {}", self.name()))
    }

    /// Sends SIGKILL and waits for the end.
    pub fn kill(self) {
        drop(self);
    }

    /// Does [`Self::request_exit`] and waits for the end.
    ///
    /// # Errors
    /// When it does not end within the `limit`. Then it is killed.
    pub async fn terminate(mut self, limit: Duration) -> Result<ExitStatus> {
        self.request_exit()?;
        self.ended(limit).await
    }

    /// Waits until the process ends by itself.
    ///
    /// # Errors
    /// When it does not end within the `limit`.
    pub async fn ended(&mut self, limit: Duration) -> Result<ExitStatus> {
        let begun = Instant::now();
        loop {
            if let Some(status) = self.exit_status()? {
                return Ok(status);
            }
            if begun.elapsed() >= limit {
                bail!(
                    "{} is still running after {limit:?}. {}",
                    self.name(),
                    self.last_lines()
                );
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Waits until the process accepts connections at `address`.
    pub async fn listening(&mut self, address: SocketAddr) -> Result<()> {
        let begun = Instant::now();
        while tokio::net::TcpStream::connect(address).await.is_err() {
            self.check("listening", begun)?;
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Fails when waiting longer makes no sense: the process has ended before it was `ready`, or
    /// [`TIMEOUT`] is over since `begun`. The error shows the end of the log.
    pub fn check(&mut self, ready: &str, begun: Instant) -> Result<()> {
        if let Some(status) = self.exit_status()? {
            bail!(
                "{} ended ({status}) before {ready}. {}",
                self.name(),
                self.last_lines()
            );
        }
        if begun.elapsed() >= TIMEOUT {
            let waited = TIMEOUT.as_secs();
            bail!(
                "{}: not {ready} after {waited} s. {}",
                self.name(),
                self.last_lines()
            );
        }
        Ok(())
    }

    /// Returns all output so far.
    pub fn log(&self) -> Result<String> {
        let log = &self.log;
        std::fs::read_to_string(log).with_context(|| format!("reading {}", log.display()))
    }

    /// Empties the log.
    pub fn forget_log(&self) -> Result<()> {
        let file = OpenOptions::new().write(true).open(&self.log);
        let cut = file.and_then(|file: File| file.set_len(0));
        cut.with_context(|| format!("cutting {}", self.log.display()))
    }

    fn name(&self) -> Cow<'_, str> {
        self.log.file_stem().unwrap_or_default().to_string_lossy()
    }

    /// Returns the end of the log, for an error message.
    pub fn last_lines(&self) -> String {
        last_lines(&self.log)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // If the process has ended by itself, there is nothing to do.
        if self.child.kill().is_ok()
            && let Err(error) = self.child.wait()
        {
            eprintln!("awaiting {} ({}): {error}", self.name(), self.child.id());
        }
    }
}

/// Lets a command print to the end of `log`, and read nothing.
pub fn print_to(command: &mut Command, log: &Path) -> Result<()> {
    let mut options = OpenOptions::new();
    let output = options.create(true).append(true).open(log);
    let output = output.with_context(|| format!("opening {}", log.display()))?;
    let errors = output.try_clone().context("sharing a log")?;
    command.stdin(Stdio::null()).stdout(output).stderr(errors);
    Ok(())
}

/// Returns the last lines of a log, for an error message.
pub fn last_lines(log: &Path) -> String {
    const LINES: usize = 15;
    let bytes = match std::fs::read(log) {
        Ok(bytes) => bytes,
        Err(error) => return format!("Its log {} can't be read: {error}", log.display()),
    };
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().collect();
    let last = lines[lines.len().saturating_sub(LINES)..].join("\n  ");
    format!("The end of {}:\n  {last}", log.display())
}

/// Runs a short command to its end and returns its standard output.
///
/// # Errors
/// When it fails. The error shows all that it printed.
pub fn run(mut command: Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).output();
    printed(&command, output)
}

/// Like [`run`], but without blocking a thread. A command that takes longer than the `limit` is killed.
pub async fn run_within(limit: Duration, command: Command) -> Result<String> {
    let mut command = tokio::process::Command::from(command);
    let running = command.stdin(Stdio::null()).kill_on_drop(true).output();
    let output = tokio::time::timeout(limit, running).await;
    let command = command.as_std();
    let output = output.with_context(|| format!("`{}` hangs", title(command)))?;
    printed(command, output)
}

fn printed(command: &Command, output: std::io::Result<Output>) -> Result<String> {
    let output = output.with_context(|| format!("starting `{}`", title(command)))?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        let title = title(command);
        bail!("`{title}` failed ({}):\n{printed}{errors}", output.status);
    }
    Ok(printed)
}

/// Returns program and subcommand. Other arguments may be secret.
fn title(command: &Command) -> String {
    let program = Path::new(command.get_program());
    let program = program.file_name().unwrap_or_default().to_string_lossy();
    match command.get_args().next() {
        Some(first) => format!("{program} {}", first.to_string_lossy()),
        None => program.into_owned(),
    }
}

/// Returns the path of `yin`, beside which are the other programs of the workspace.
///
/// Cargo does not rebuild the programs of other packages for a test, so the first call does that, unless
/// `tests/scripts/test.sh` has (`YIN_PREBUILT`).
///
/// # Panics
/// If the build fails.
pub fn yin() -> PathBuf {
    static PATH: LazyLock<PathBuf> = LazyLock::new(|| {
        let test = std::env::current_exe().expect("this test has a path");
        let directory = test.ancestors().nth(5);
        let directory =
            directory.expect("test binaries are in target/<profile>/build/<package>/<hash>/out");
        if std::env::var_os("YIN_PREBUILT").is_none() {
            build_programs(directory);
        }
        directory.join("yin")
    });
    PATH.clone()
}

/// Builds the workspace's programs into `directory`, which is `target/<profile>`.
fn build_programs(directory: &Path) {
    let mut cargo = Command::new(env!("CARGO"));
    // For `--test tidy`, see the Makefile's target `build`.
    cargo.args(["build", "--workspace", "--bins", "--test", "tidy"]);
    cargo.arg("--target-dir").args(directory.parent());
    if !directory.ends_with("debug") {
        cargo.arg("--profile").args(directory.file_name());
    }
    // These describe the test's package. Build scripts that watch them, such as ring's, would run again.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(name);
        }
    }
    let status = cargo.status().expect("cargo can be started");
    assert!(status.success(), "{cargo:?}: {status}");
}

/// Turns words into arguments.
pub fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

/// Returns a path as text.
///
/// # Panics
/// When it is not UTF-8.
pub fn path(path: &Path) -> &str {
    path.to_str().expect("paths of tests are UTF-8")
}
