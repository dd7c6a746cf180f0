//! Starts processes that outlive this program, and signals only those.
//!
//! Process ids are reused, so a record contains the id, the executable and the start time. Signals go through a pidfd
//! that is opened *before* the record is compared, so they cannot reach a later process with the same id.
use std::fs;
use std::io::ErrorKind;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use harness::process::print_to;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use serde::{Deserialize, Serialize};
use tokio::process::{Child, Command};

/// SIGKILL always works, but a process may first have to finish a system call.
const KILLED_TIMEOUT: Duration = Duration::from_secs(30);

/// Identifies a process until the machine is restarted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    pid: i32,
    /// Clock ticks from boot to its start (`/proc/<pid>/stat`, field 22).
    started_ticks: u64,
    executable: PathBuf,
}

/// A running process that matches its record.
pub(crate) struct Running {
    pidfd: Arc<OwnedFd>,
    record: Record,
}

/// Starts a program in its own process group. So Ctrl-C in the terminal reaches only this program,
/// which then stops the others in order. The output is appended to `log`, and the record is written
/// to `pid_file`.
pub(crate) fn spawn(mut command: Command, log: &Path, pid_file: &Path) -> anyhow::Result<Child> {
    for path in [log, pid_file] {
        let folder = path
            .parent()
            .expect("log and pid file lie in folders of the layout");
        fs::create_dir_all(folder).with_context(|| format!("creating {}", folder.display()))?;
    }
    print_to(command.as_std_mut(), log)?;
    let child = command
        .process_group(0)
        .spawn()
        .with_context(|| format!("starting {:?}", command.as_std().get_program()))?;
    let pid = child.id().context("the process exited immediately")?;
    let record = Record::of(i32::try_from(pid)?)?.context("the process exited immediately")?;
    fs::write(pid_file, serde_json::to_vec(&record)?)
        .with_context(|| format!("writing {}", pid_file.display()))?;
    Ok(child)
}

impl Record {
    /// Reads which process has this id; `None` if there is none, or only a zombie.
    fn of(pid: i32) -> anyhow::Result<Option<Self>> {
        let process = PathBuf::from(format!("/proc/{pid}"));
        let gone = |error: &std::io::Error| {
            // ESRCH: the process ended between open and read.
            error.kind() == ErrorKind::NotFound || error.raw_os_error() == Some(3)
        };
        let stat = match fs::read_to_string(process.join("stat")) {
            Ok(stat) => stat,
            Err(error) if gone(&error) => return Ok(None),
            Err(error) => return Err(error).context("reading /proc"),
        };
        let executable = match fs::read_link(process.join("exe")) {
            Ok(executable) => executable,
            Err(error) if gone(&error) || error.kind() == ErrorKind::PermissionDenied => {
                return Ok(None);
            }
            Err(error) => return Err(error).context("reading /proc"),
        };
        let Some((state, started_ticks)) = parse_stat(&stat) else {
            bail!("cannot parse /proc/{pid}/stat: {stat}");
        };
        if matches!(state, 'Z' | 'X') {
            return Ok(None);
        }
        let executable = without_deleted_mark(&executable);
        Ok(Some(Self {
            pid,
            started_ticks,
            executable,
        }))
    }

    /// Reads the record that [`spawn`] wrote, if there is one.
    fn load(pid_file: &Path) -> anyhow::Result<Option<Self>> {
        match fs::read(pid_file) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map(Some)
                .with_context(|| format!("{} is corrupt; delete it", pid_file.display())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error).with_context(|| format!("reading {}", pid_file.display())),
        }
    }
}

impl Running {
    /// Finds the process of `pid_file`; `None` if it has ended, even if another process has its id
    /// now.
    pub(crate) fn find(pid_file: &Path) -> anyhow::Result<Option<Self>> {
        let Some(record) = Record::load(pid_file)? else {
            return Ok(None);
        };
        let pid = Pid::from_raw(record.pid).context("a record without a process id")?;
        let pidfd = match pidfd_open(pid, PidfdFlags::NONBLOCK) {
            Ok(pidfd) => pidfd,
            Err(rustix::io::Errno::SRCH) => return Ok(None),
            Err(error) => return Err(error).context("opening a pidfd"),
        };
        if Record::of(record.pid)?.as_ref() != Some(&record) {
            return Ok(None);
        }
        Ok(Some(Self {
            pidfd: Arc::new(pidfd),
            record,
        }))
    }

    pub(crate) fn pid(&self) -> i32 {
        self.record.pid
    }

    /// Waits at most `timeout` for the end of the process. Returns whether it has ended.
    pub(crate) async fn ended_within(&self, timeout: Duration) -> anyhow::Result<bool> {
        let pidfd = Arc::clone(&self.pidfd);
        // A pidfd becomes readable when its process ends. This blocks a thread, but the wait is
        // short or the last step of the program.
        let wait = move || {
            let timeout = Timespec::try_from(timeout)?;
            let mut fds = [PollFd::new(&*pidfd, PollFlags::IN)];
            let ready = poll(&mut fds, Some(&timeout)).context("waiting on a pidfd")?;
            anyhow::Ok(ready > 0)
        };
        tokio::task::spawn_blocking(wait).await?
    }

    /// Asks the process to stop, and kills it after `timeout`. Returns `true` if it stopped on its
    /// own.
    pub(crate) async fn stop(&self, timeout: Duration) -> anyhow::Result<bool> {
        self.send(Signal::TERM)?;
        if self.ended_within(timeout).await? {
            return Ok(true);
        }
        self.kill().await?;
        Ok(false)
    }

    pub(crate) async fn kill(&self) -> anyhow::Result<()> {
        self.send(Signal::KILL)?;
        let has_ended = self.ended_within(KILLED_TIMEOUT).await?;
        ensure!(
            has_ended,
            "process {} did not exit after SIGKILL; it may be blocked on disk I/O",
            self.pid()
        );
        Ok(())
    }

    fn send(&self, signal: Signal) -> anyhow::Result<()> {
        match pidfd_send_signal(&self.pidfd, signal) {
            // The process has already ended.
            Ok(()) | Err(rustix::io::Errno::SRCH) => Ok(()),
            Err(error) => Err(error).with_context(|| format!("signalling process {}", self.pid())),
        }
    }
}

/// Returns state letter and start time. The name in parentheses may contain spaces and parentheses,
/// so the fields are counted after the last one.
fn parse_stat(stat: &str) -> Option<(char, u64)> {
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace();
    let state = fields.next()?.chars().next()?;
    // The state is field 3, the start time field 22.
    let started_ticks = fields.nth(18)?.parse().ok()?;
    Some((state, started_ticks))
}

/// A new build replaces the binary. The kernel then adds a mark to the path of the old file.
fn without_deleted_mark(executable: &Path) -> PathBuf {
    let text = executable.to_string_lossy();
    PathBuf::from(text.strip_suffix(" (deleted)").unwrap_or(&text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start(folder: &Path, program: &str, arguments: &[&str]) -> (Child, PathBuf) {
        let mut command = Command::new(program);
        command.args(arguments).kill_on_drop(true);
        let pid_file = folder.join("pids").join("it");
        let child = spawn(command, &folder.join("logs").join("it.log"), &pid_file).unwrap();
        (child, pid_file)
    }

    #[test]
    fn fields_are_counted_after_the_name() {
        let rest = "S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 4711 20";
        assert_eq!(parse_stat(&format!("17 (a) b) {rest}")), Some(('S', 4711)));
        assert_eq!(parse_stat("17 (a) S 1"), None);
        assert_eq!(parse_stat("nothing"), None);
    }

    #[tokio::test]
    async fn only_the_recorded_process_is_found_and_ended() {
        let folder = tempfile::tempdir().unwrap();
        let (mut child, pid_file) = start(folder.path(), "sleep", &["1000"]);
        let running = Running::find(&pid_file).unwrap().expect("it runs");
        assert_eq!(u32::try_from(running.pid()).ok(), child.id());

        // The same id with another start time or program belongs to another process.
        let honest = Record::load(&pid_file).unwrap().unwrap();
        let younger = Record {
            started_ticks: honest.started_ticks + 1,
            ..honest.clone()
        };
        let other = Record {
            executable: PathBuf::from("/bin/other"),
            ..honest.clone()
        };
        for outsider in [younger, other] {
            fs::write(&pid_file, serde_json::to_vec(&outsider).unwrap()).unwrap();
            assert!(Running::find(&pid_file).unwrap().is_none(), "{outsider:?}");
        }
        assert!(child.try_wait().unwrap().is_none(), "nobody signalled it");

        assert!(
            running.stop(Duration::from_secs(60)).await.unwrap(),
            "SIGTERM was enough"
        );
        // A zombie is not running, even before it is waited for.
        fs::write(&pid_file, serde_json::to_vec(&honest).unwrap()).unwrap();
        assert!(Running::find(&pid_file).unwrap().is_none());
        child.wait().await.unwrap();
        assert!(Running::find(&pid_file).unwrap().is_none());
    }

    #[tokio::test]
    async fn one_that_ignores_the_request_is_killed() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("logs").join("it.log");
        // The log shows when the trap is set. An earlier signal would end the process.
        let stubborn = "trap '' TERM; echo ready; while :; do :; done";
        let (mut child, pid_file) = start(folder.path(), "/bin/sh", &["-c", stubborn]);
        let set = async {
            while fs::read_to_string(&log).unwrap().is_empty() {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), set)
            .await
            .unwrap();
        let running = Running::find(&pid_file).unwrap().expect("it runs");
        assert!(!running.stop(Duration::from_millis(50)).await.unwrap());
        assert!(!child.wait().await.unwrap().success());
    }

    #[tokio::test]
    async fn a_program_that_is_not_there_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let error = spawn(
            Command::new(folder.path().join("no-such-program")),
            &folder.path().join("logs").join("it.log"),
            &folder.path().join("pids").join("it"),
        )
        .unwrap_err();
        assert!(error.to_string().contains("no-such-program"), "{error:#}");
    }
}
