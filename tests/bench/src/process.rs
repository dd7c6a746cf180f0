//! Server processes of the bench, and the folder for their logs.
//!
//! They are awaited without an async runtime, whose threads would compete with the measured processes.
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use harness::process::Process;
use harness::wait::PAUSE;

/// A stopping node hands over its leadership and flushes.
const STOP_MAX: Duration = Duration::from_secs(30);

/// Starts a server. Both its outputs are appended to `log`.
pub(crate) fn start(mut command: Command, log: &Path) -> Result<Process> {
    // A backtrace would push the reason out of the few lines that are shown.
    command.env("RUST_BACKTRACE", "0");
    Process::start(command, log)
}

/// Repeats `is_there` until it returns a value, the process ends, or the time has ended.
pub(crate) fn await_that<T>(
    process: &mut Process,
    what: &str,
    mut is_there: impl FnMut() -> Option<T>,
) -> Result<T> {
    let begun = Instant::now();
    loop {
        if let Some(found) = is_there() {
            return Ok(found);
        }
        process.check(what, begun)?;
        std::thread::sleep(PAUSE);
    }
}

pub(crate) fn await_port(process: &mut Process, address: SocketAddr) -> Result<()> {
    let connected = await_that(process, "listening", || TcpStream::connect(address).ok());
    connected.map(drop)
}

/// Sends SIGTERM and waits until the process has ended.
pub(crate) fn stop(mut process: Process) -> Result<()> {
    process.request_exit()?;
    let begun = Instant::now();
    while process.exit_status()?.is_none() {
        if begun.elapsed() >= STOP_MAX {
            bail!("a server did not stop. {}", process.last_lines());
        }
        std::thread::sleep(PAUSE);
    }
    Ok(())
}

/// Creates the folder for logs. It is in memory if possible, so that logs do not count as bytes on
/// the disk. Folders that killed runs have left there are removed.
pub(crate) fn log_folder(dir: &Path) -> Result<PathBuf> {
    let memory = Path::new("/dev/shm");
    let folder = if memory.is_dir() {
        forget_the_dead(memory, Path::new("/proc"))?;
        memory.join(format!("{LOGS}{}", std::process::id()))
    } else {
        dir.join("logs")
    };
    std::fs::create_dir_all(&folder).with_context(|| format!("making {}", folder.display()))?;
    Ok(folder)
}

/// Start of the name of a log folder; the process id of its owner follows.
const LOGS: &str = "yin-bench-";

fn forget_the_dead(memory: &Path, processes: &Path) -> Result<()> {
    for entry in std::fs::read_dir(memory).context("looking for old logs")? {
        let entry = entry?;
        let name = entry.file_name();
        let owner = name.to_str().and_then(|name| name.strip_prefix(LOGS));
        let Some(owner) = owner.and_then(|owner| owner.parse::<u32>().ok()) else {
            continue;
        };
        if !processes.join(owner.to_string()).exists() {
            let path = entry.path();
            std::fs::remove_dir_all(&path)
                .with_context(|| format!("removing {}", path.display()))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_logs_of_dead_owners_are_removed() {
        let memory = tempfile::tempdir().unwrap();
        let processes = tempfile::tempdir().unwrap();
        for name in ["yin-bench-7", "yin-bench-8", "yin-bench-x", "other"] {
            std::fs::create_dir(memory.path().join(name)).unwrap();
        }
        std::fs::create_dir(processes.path().join("8")).unwrap();
        forget_the_dead(memory.path(), processes.path()).unwrap();
        let is_left = |name: &str| memory.path().join(name).exists();
        assert!(!is_left("yin-bench-7"));
        assert!(is_left("yin-bench-8") && is_left("yin-bench-x") && is_left("other"));
    }

    #[test]
    fn a_process_that_ends_early_is_reported_with_its_last_words() {
        let folder = tempfile::tempdir().unwrap();
        let mut command = Command::new("/bin/sh");
        command.args(["-c", "echo no luck, backtrace=$RUST_BACKTRACE; exit 3"]);
        let mut process = start(command, &folder.path().join("log")).unwrap();
        let error = await_that(&mut process, "ready", || None::<()>).unwrap_err();
        let error = error.to_string();
        assert!(
            error.contains("exit status: 3") && error.contains("no luck, backtrace=0"),
            "{error}"
        );
    }
}
