//! Runs the commands of one fault at one node, so that it is healed however the harness ends.
//!
//! Each command has its own process group, which the terminal's Ctrl-C does not reach. Its output goes to a file: a pipe
//! would stay open if the command starts a daemon.
use std::io::{PipeWriter, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Child;

use super::file::Fault;
use crate::selection::quote;

/// Runs the script in `$1`. The outer shell stays, so that only it holds its standard input.
const RUN: &str = r#"printf '== NODE=%s: %s\n' "$NODE" "$1"; sh -euc "$1" </dev/null; exit $?"#;
const HEAL_ATTEMPTS: usize = 3;
const RETRY_AFTER: Duration = Duration::from_secs(2);

pub(super) struct Commands<'a> {
    pub(super) fault: &'a Fault,
    pub(super) node: &'a str,
    pub(super) log: &'a Path,
}

/// A process that heals the fault when this is dropped, or when the harness is killed. It waits for the end of a pipe.
pub(super) struct Watchdog(PipeWriter);

impl Commands<'_> {
    pub(super) fn watchdog(&self) -> Result<Watchdog> {
        let (reader, writer) = std::io::pipe().context("creating a pipe")?;
        self.spawn(
            &format!("read -r _ && exit; {RUN}"),
            &self.fault.heal,
            reader.into(),
        )?;
        Ok(Watchdog(writer))
    }

    /// Kills the command if `cancelled` completes first. After an error, the fault may be partly in effect.
    pub(super) async fn inject(
        &self,
        watchdog: &Watchdog,
        cancelled: impl Future<Output = ()>,
    ) -> Result<()> {
        // The command keeps the pipe open, so the watchdog cannot heal before it has ended.
        self.run(
            &self.fault.inject,
            watchdog.0.try_clone()?.into(),
            cancelled,
        )
        .await
    }

    /// Heals with retries. The error contains the command to run manually.
    pub(super) async fn heal(&self, mut watchdog: Watchdog) -> Result<()> {
        let mut healed = self.heal_once().await;
        for _ in 1..HEAL_ATTEMPTS {
            if healed.is_err() {
                tokio::time::sleep(RETRY_AFTER).await;
                healed = self.heal_once().await;
            }
        }
        let dismissed = writeln!(watchdog.0);
        let node = self.node;
        let script = quote(&self.fault.heal);
        healed.with_context(|| format!("{node} IS NOT HEALED; run NODE={node} sh -c {script}"))?;
        dismissed.context("stopping the watchdog")
    }

    pub(super) async fn heal_once(&self) -> Result<()> {
        self.run(&self.fault.heal, Stdio::null(), std::future::pending())
            .await
    }

    async fn run(
        &self,
        script: &str,
        stdin: Stdio,
        cancelled: impl Future<Output = ()>,
    ) -> Result<()> {
        let mut child = self.spawn(RUN, script, stdin)?;
        let group = child.id().and_then(|it| Pid::from_raw(it.try_into().ok()?));
        let node = self.node;
        let log = self.log.display();
        let reason = tokio::select! {
            status = child.wait() => {
                let status = status?;
                ensure!(status.success(), "`{script}` failed for {node} ({status}); see {log}");
                return Ok(());
            }
            () = tokio::time::sleep(Duration::from_secs(self.fault.timeout_seconds)) => "exceeded timeout_seconds",
            () = cancelled => "was interrupted",
        };
        kill_process_group(
            group.context("the command has no process id")?,
            Signal::KILL,
        )?;
        child.wait().await?;
        bail!("`{script}` {reason} for {node}; see {log}")
    }

    fn spawn(&self, wrapper: &str, script: &str, stdin: Stdio) -> Result<Child> {
        let mut command = std::process::Command::new("sh");
        harness::process::print_to(&mut command, self.log)?;
        command
            .args(["-c", wrapper, "sh", script])
            .env("NODE", self.node);
        command.stdin(stdin).process_group(0);
        tokio::process::Command::from(command)
            .spawn()
            .context("starting sh")
    }
}
