//! Runs this binary again as a child process that tests can kill.
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use bytes::Bytes;
use storage::log::LogStore as _;
use storage::log::segment::SegmentLog;

use crate::tools::{append, entry, owner, run, small};
use crate::{state_crash, state_snapshot};

const ROLE: &str = "YIN_STORAGE_TEST_CHILD";
const DIR: &str = "YIN_STORAGE_TEST_DIR";
/// Marks the lines of a child, since the test harness prints to the same output.
const REPORTS: &str = "child: ";

/// Killed when dropped.
pub(crate) struct Running {
    child: Child,
    lines: BufReader<ChildStdout>,
}

impl Drop for Running {
    fn drop(&mut self) {
        // The child may have ended by itself.
        let _ended = self.child.kill();
        self.child.wait().unwrap();
    }
}

impl Running {
    /// Returns the next line that the child says, or `None` when it has ended.
    pub(crate) fn hear(&mut self) -> Option<String> {
        let mut line = String::new();
        while self.lines.read_line(&mut line).unwrap() > 0 {
            if let Some((_, output)) = line.split_once(REPORTS) {
                return Some(output.trim_end().to_owned());
            }
            line.clear();
        }
        None
    }

    /// Kills the child and returns its remaining lines.
    pub(crate) fn kill(mut self) -> Vec<String> {
        self.child.kill().unwrap();
        std::iter::from_fn(|| self.hear()).collect()
    }
}

/// Starts a child in this role.
pub(crate) fn start(role: &str, dir: &Path) -> Running {
    start_as(Command::new(std::env::current_exe().unwrap()), role, dir)
}

/// Starts a child that cannot write files larger than `blocks` blocks of 512 bytes.
pub(crate) fn start_limited(role: &str, dir: &Path, blocks: u64) -> Running {
    let mut shell = Command::new("sh");
    let script = format!("trap '' XFSZ; ulimit -f {blocks}; exec \"$0\" \"$@\"");
    shell.arg("-c").arg(script);
    shell.arg(std::env::current_exe().unwrap());
    start_as(shell, role, dir)
}

fn start_as(mut command: Command, role: &str, dir: &Path) -> Running {
    let mut child = command
        .args([
            "children::child",
            "--exact",
            "--nocapture",
            "--test-threads=1",
        ])
        .env(ROLE, role)
        .env(DIR, dir)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap());
    Running { child, lines }
}

pub(crate) fn report(what: impl std::fmt::Display) {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{REPORTS}{what}").unwrap();
    out.flush().unwrap();
}

/// Runs the work of a child process. In the normal test run it does nothing.
#[test]
fn child() {
    let (Ok(role), Some(dir)) = (std::env::var(ROLE), std::env::var_os(DIR)) else {
        return;
    };
    let dir = PathBuf::from(dir);
    match role.as_str() {
        "append until it fails" => append_until_it_fails(&dir),
        "install" => state_snapshot::install_for_ever(&dir),
        "commit and leave" => state_crash::commit_and_leave(&dir),
        other => panic!("no such role: {other}"),
    }
}

fn append_until_it_fails(dir: &Path) {
    let log = SegmentLog::create(dir, &owner(1), small(16 << 10)).unwrap();
    for index in 1..=20 {
        append(&log, vec![(index, entry(index, 500))]).unwrap();
        report(format_args!("entry {index}"));
    }
    // This entry needs a larger segment than the file size limit allows.
    let failed = append(&log, vec![(21, entry(21, 200 << 10))]).unwrap_err();
    report(format_args!("failed {:?}", failed.kind()));
    let vote = run(log.save_vote(Bytes::from_static(b"late"))).unwrap_err();
    report(format_args!("vote {:?} {vote}", vote.kind()));
    let (done, synced) = crate::tools::waiter();
    let late = run(log.append(vec![(22, entry(22, 1))], done)).unwrap_err();
    let reported = synced.recv().unwrap().unwrap_err();
    report(format_args!("late {:?} {:?}", late.kind(), reported.kind()));
    report(format_args!("close {}", log.close().is_err()));
}
