//! Runs a child process with a timeout and bounded output. This is the server's side of every sandboxed process.

use std::ffi::OsString;
use std::io::Write;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::sync::Once;
use std::time::Duration;

use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
use rustix::process::Pid;
use tokio::io::AsyncReadExt;
use tokio::net::UnixDatagram;
use tokio::process::{ChildStdout, Command};

use crate::supervision::{Overdue, supervise};

/// The exit code of a child that could not do its work (`EX_OSERR`). It differs from ffmpeg's codes.
pub(crate) const EXIT_CHILD_FAILED: u8 = 71;
/// Begins each line on a child's standard error that names a protection which is missing on this system.
const WITHOUT: &str = "cover: without ";
/// Limit for each of the child's two output streams.
const OUTPUT_BYTES_MAX: usize = 16 << 10;
/// The rest of a longer write to standard error is lost.
const WRITE_BYTES_MAX: usize = 64 << 10;
/// A debugger or a hung disk can keep a killed child from ending.
const KILL_WAIT: Duration = Duration::from_secs(5);

/// A part of what a child prints.
#[derive(Clone, Copy)]
pub(crate) enum Printed<'a> {
    Stdout(&'a [u8]),
    /// Exactly one write.
    Stderr(&'a [u8]),
}

/// Why there is no report: a fault of the child or of the machine. It says nothing about the video;
/// [`crate::inspect`] can still read that, without a cover.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CoverWorkerError {
    #[error("the decoder {program} cannot be started: {reason}")]
    Start { program: String, reason: String },
    #[error("the decoder took longer than {after_ms} ms and was killed")]
    TimedOut { after_ms: u128 },
    #[error("the decoder made no progress for a minute and was killed")]
    Hung,
    #[error("the decoder ended with {status}: {stderr}")]
    Crashed { status: String, stderr: String },
    #[error("the decoder's output is invalid: {reason}")]
    InvalidReport { reason: String },
}

impl CoverWorkerError {
    /// Returns whether the child died while decoding, as it does at its limits of CPU time and memory. A timeout, or
    /// a file that the child cannot open or write, is due to the machine.
    pub fn is_due_to_input(&self) -> bool {
        let io_failure = format!("exit status: {EXIT_CHILD_FAILED}");
        matches!(self, Self::Crashed { status, .. } if *status != io_failure)
    }
}

/// The exit status of a child, and the first bytes of what it printed.
pub(crate) struct ChildOutput {
    pub(crate) status: ExitStatus,
    pub(crate) stdout: Vec<u8>,
    pub(crate) stderr: String,
}

impl ChildOutput {
    /// Returns the sandbox mechanisms that the child could not enable.
    pub(crate) fn missing_protections(&self) -> Vec<&str> {
        let lines = self.stderr.lines();
        lines.filter_map(|it| it.strip_prefix(WITHOUT)).collect()
    }

    /// Rejects a program that ran without a complete sandbox, unless the operator has named it in `setting`.
    pub(crate) fn check_sandbox(&self, is_configured: bool, setting: &str) -> Result<(), String> {
        let missing = self.missing_protections().join(" and ");
        if !missing.is_empty() && !is_configured {
            return Err(format!(
                "is not used, because the sandbox lacks {missing}: enable that, or accept the risk by setting \
                 `{setting}` to this path"
            ));
        }
        self.warn_once();
        Ok(())
    }

    /// Warns the operator about protections that this machine lacks. All children find the same, so the first
    /// warning is enough.
    pub(crate) fn warn_once(&self) {
        static WARNED: Once = Once::new();
        let missing = self.missing_protections();
        if !missing.is_empty() {
            WARNED.call_once(|| {
                tracing::warn!(
                    missing = missing.join(", "),
                    "uploads are decoded with less protection than Linux offers: allow it in the kernel, the \
                     container's profile or the systemd unit; see SECURITY.md for the risks"
                );
            });
        }
    }
}

/// The child's side of [`ChildOutput::missing_protections`].
pub(crate) fn print_missing(missing: &[String]) {
    for protection in missing {
        // If standard error is closed, the other protections still hold.
        let _ = writeln!(std::io::stderr(), "{WITHOUT}{protection}");
    }
}

/// Runs `<program> <args> <input> <output>` with an empty environment, and passes its standard
/// output and error to `on_output`. The child is killed once it has run for `timeout`, when it hangs, or
/// when the future is dropped.
pub(crate) async fn run(
    program: &Path,
    args: &[OsString],
    files: [&Path; 2],
    timeout: Duration,
    on_output: impl FnMut(Printed<'_>),
) -> Result<ChildOutput, CoverWorkerError> {
    let start = |error: std::io::Error| CoverWorkerError::Start {
        program: program.display().to_string(),
        reason: error.to_string(),
    };
    let (stderr, writer) = message_channel().map_err(start)?;
    let mut child = Command::new(program)
        .args(args)
        .args(files)
        .env_clear()
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(writer)
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .map_err(start)?;
    let stdout = child.stdout.take().expect("it is piped");
    let pid = child.id().and_then(|it| Pid::from_raw(it.cast_signed()));
    let pid = pid.expect("it was not awaited yet");
    let all = async {
        let [stdout, stderr] = drain(stdout, stderr, on_output).await;
        (child.wait().await, stdout, stderr)
    };
    let ended = tokio::select! {
        biased;
        // First, so that endless output cannot postpone it.
        overdue = supervise(pid, timeout) => Err(overdue),
        ended = all => Ok(ended),
    };
    let (status, stdout, stderr) = match ended {
        Ok(ended) => ended,
        Err(overdue) => {
            // Dropping the child kills it too. Waiting for its end here leaves no zombie.
            if let Ok(killed) = tokio::time::timeout(KILL_WAIT, child.kill()).await {
                killed.map_err(start)?;
            }
            return Err(match overdue {
                Overdue::Hung => CoverWorkerError::Hung,
                Overdue::TimedOut => CoverWorkerError::TimedOut {
                    after_ms: timeout.as_millis(),
                },
            });
        }
    };
    Ok(ChildOutput {
        status: status.map_err(start)?,
        stdout,
        stderr: String::from_utf8_lossy(&stderr).trim().to_owned(),
    })
}

/// Returns both ends of a channel that, unlike a pipe, keeps separate writes apart.
fn message_channel() -> std::io::Result<(UnixDatagram, OwnedFd)> {
    let (reader, writer) = socketpair(
        AddressFamily::UNIX,
        SocketType::SEQPACKET,
        SocketFlags::CLOEXEC,
        None,
    )?;
    let reader = std::os::unix::net::UnixDatagram::from(reader);
    reader.set_nonblocking(true)?;
    Ok((UnixDatagram::from_std(reader)?, writer))
}

/// Reads both streams to their ends, so that the writer does not block, and returns their first bytes.
async fn drain(
    mut stdout: ChildStdout,
    stderr: UnixDatagram,
    mut on_output: impl FnMut(Printed<'_>),
) -> [Vec<u8>; 2] {
    let mut beginnings = [Vec::new(), Vec::new()];
    let mut empty_reads = [0; 2];
    let mut chunk = vec![0; 4096];
    let mut message = vec![0; WRITE_BYTES_MAX];
    loop {
        // An error counts as the end of the stream. One empty read does not prove the end: on the socket, it can be an
        // empty write, or precede a message that the child sent while it exited.
        let is_open = empty_reads.map(|count| count < 2);
        let (stream, printed) = tokio::select! {
            read = stdout.read(&mut chunk), if is_open[0] => (0, Printed::Stdout(&chunk[..read.unwrap_or(0)])),
            read = stderr.recv(&mut message), if is_open[1] => (1, Printed::Stderr(&message[..read.unwrap_or(0)])),
            else => return beginnings,
        };
        let (Printed::Stdout(bytes) | Printed::Stderr(bytes)) = printed;
        if bytes.is_empty() {
            empty_reads[stream] += 1;
            continue;
        }
        empty_reads[stream] = 0;
        let space = OUTPUT_BYTES_MAX - beginnings[stream].len();
        beginnings[stream].extend_from_slice(&bytes[..bytes.len().min(space)]);
        on_output(printed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_empty_write_does_not_end_the_output() {
        let (stderr, writer) = message_channel().unwrap();
        for message in ["first", "", " last"] {
            rustix::io::write(&writer, message.as_bytes()).unwrap();
        }
        drop(writer);
        let mut child = Command::new("true").stdout(Stdio::piped()).spawn().unwrap();
        let [_, printed] = drain(child.stdout.take().unwrap(), stderr, |_| {}).await;
        assert_eq!(printed, b"first last");
    }
}
