//! What a test needs to know about the run that it is part of: its tier, its seed, and its prerequisites.
use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use crate::process::run;

/// Whether this is `make test-long` (`YIN_LONG` is set). Only that tier asserts how fast the machine is, and some
/// tests use more rounds or more data in it.
pub fn is_long() -> bool {
    std::env::var_os("YIN_LONG").is_some()
}

/// Asserts in the long tier that `elapsed` is below `limit`. In other runs the machine may be busy, and only the
/// test's timeout applies.
#[track_caller]
pub fn assert_fast(elapsed: Duration, limit: Duration) {
    assert!(
        !is_long() || elapsed < limit,
        "took {elapsed:?}; the limit is {limit:?}"
    );
}

/// Returns the seed of randomized tests: `YIN_SEED`, or 1.
///
/// # Panics
/// If `YIN_SEED` is not a number below 2³².
pub fn seed() -> u64 {
    let Ok(text) = std::env::var("YIN_SEED") else {
        return 1;
    };
    let seed: Result<u32, _> = text.parse();
    seed.unwrap_or_else(|error| panic!("YIN_SEED={text}: {error}"))
        .into()
}

/// Reports that the current test lacks a prerequisite. Call it on the test's own thread, and then return.
///
/// Test runners count such a test as passed. `tests/scripts/test.sh` counts it as skipped, from the file that
/// `YIN_SKIP_LOG` names.
///
/// # Panics
/// In CI (`CI=true`), which must run every test.
pub fn skip(reason: &str) {
    let is_ci = std::env::var("CI").is_ok_and(|value| value == "true");
    assert!(!is_ci, "CI may not skip this test, which {reason}");
    let thread = std::thread::current();
    let line = format!("SKIPPED {}: {reason}\n", thread.name().unwrap_or("test"));
    // The output of `eprintln!` is captured. A single write keeps the line whole.
    let written = match std::env::var_os("YIN_SKIP_LOG") {
        Some(path) => {
            let log = File::options().append(true).open(path);
            log.and_then(|mut log| log.write_all(line.as_bytes()))
        }
        None => std::io::stderr().write_all(line.as_bytes()),
    };
    written.expect("the skip can be reported");
}

/// Finds a program in `PATH`. If it is missing, calls [`skip`] and returns `None`. `chromium` stands for the browser
/// that `tests/scripts/chromium.sh` chooses, and a `node` that is too old counts as missing.
#[must_use = "the test must return if it is skipped"]
pub fn require(program: &str) -> Option<PathBuf> {
    static CHROMIUM: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/chromium.sh");
        let printed = run(Command::new(script)).inspect_err(|error| eprintln!("{error:#}"));
        Some(printed.ok()?.trim().into())
    });
    static HAS_CURRENT_NODE: LazyLock<bool> = LazyLock::new(|| {
        let mut check = Command::new(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../deploy/toolchains.sh"
        ));
        check.arg("node");
        run(check)
            .inspect_err(|error| eprintln!("{error:#}"))
            .is_ok()
    });
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut candidates = std::env::split_paths(&path).map(|folder| folder.join(program));
    let found = match program {
        "chromium" => CHROMIUM.clone(),
        "node" if !*HAS_CURRENT_NODE => None,
        _ => candidates.find(|candidate| candidate.is_file()),
    };
    if found.is_none() {
        skip(&format!(
            "needs {program}; see \"Prerequisites\" in CONTRIBUTING.md"
        ));
    }
    found
}

/// Calls [`skip`] and returns true if one of `programs` is not in `PATH`.
#[must_use = "the test must return if it is skipped"]
pub fn lacks(programs: &[&str]) -> bool {
    programs.iter().any(|program| require(program).is_none())
}
