//! The tests that start processes. Until a child executes its program, it holds the sockets of all threads, so these
//! cannot share a process with the unit tests of `ports`.
#![allow(
    clippy::unwrap_used,
    reason = "helpers of tests fail by panicking, as tests do"
)]

use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use harness::clock::{Clock, build};
use harness::process::{Process, run, run_within};
use harness::wait::TIMEOUT;
use rustix::process::Signal;

fn shell(script: &str) -> Command {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", script]);
    command
}

#[tokio::test]
async fn an_early_end_is_reported_with_the_last_lines() {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    let mut process = Process::start(shell("echo no luck; exit 3"), &log).unwrap();
    let status = process.ended(TIMEOUT).await.unwrap();
    assert_eq!(status.code(), Some(3));
    let error = process
        .check("ready", Instant::now())
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("exit status: 3") && error.contains("no luck"),
        "{error}"
    );
    // Its id may be another's by now.
    assert!(process.signal(Signal::KILL).is_err());
}

#[tokio::test]
async fn short_commands_print_or_fail() {
    assert_eq!(run(shell("echo yes")).unwrap(), "yes\n");
    let error = run(shell("echo reason >&2; exit 1"))
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("`sh -c` failed") && error.contains("reason"),
        "{error}"
    );
    assert_eq!(
        run_within(TIMEOUT, shell("echo yes")).await.unwrap(),
        "yes\n"
    );
    let limit = Duration::from_millis(10);
    let error = run_within(limit, shell("while :; do :; done")).await;
    assert!(error.unwrap_err().to_string().contains("hangs"));
}

/// Returns what `date` prints with this clock, in seconds.
fn shown(clock: &Clock) -> i64 {
    let mut date = Command::new("date");
    let output = date.arg("+%s").envs(clock.environment()).output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    printed.trim().parse().unwrap()
}

fn real() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    i64::try_from(now.as_secs()).unwrap()
}

/// Returns whether this clock is ahead by `seconds`, however long `date` takes.
fn is_ahead(clock: &Clock, seconds: i64) -> bool {
    let before = real();
    let shown = shown(clock) - seconds;
    (before - 1..=real() + 1).contains(&shown)
}

#[test]
fn it_jumps_drifts_and_comes_back() {
    let dir = tempfile::tempdir().unwrap();
    let library = build(dir.path()).unwrap();
    let clock = Clock::new(library, dir.path().join("setting")).unwrap();
    assert!(is_ahead(&clock, 0));
    clock.set_ahead(-262).unwrap();
    assert!(is_ahead(&clock, -262));
    clock.set(0, 1_000_000_000).unwrap();
    std::thread::sleep(Duration::from_millis(100));
    assert!(shown(&clock) - real() > 50, "a thousand times as fast");
    clock.set(0, 0).unwrap();
    assert!(is_ahead(&clock, 0));
}
