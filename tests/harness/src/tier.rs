//! What a test needs to know about the run that it is part of: its tier, its seed, and how to report a skip.
use std::io::Write;
use std::time::{SystemTime, UNIX_EPOCH};

/// Whether this is `make test-long` (`YIN_LONG` is set). Only that tier asserts how fast the machine is, and some
/// tests use more rounds or more data in it.
pub fn is_long() -> bool {
    std::env::var_os("YIN_LONG").is_some()
}

/// Returns a seed below 2³² for randomized tests: `YIN_SEED`, which cargo and the test scripts set to 1 by default.
/// Without that variable, the seed is the current time.
///
/// # Panics
/// If `YIN_SEED` is not a number below 2³².
pub fn seed() -> u64 {
    let Ok(text) = std::env::var("YIN_SEED") else {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        return now.expect("it is later than 1970").as_secs() % (1 << 32);
    };
    let seed: Result<u32, _> = text.parse();
    seed.unwrap_or_else(|error| panic!("YIN_SEED={text}: {error}"))
        .into()
}

/// Reports that the current test lacks a prerequisite. Call it on the test's own thread, and then return.
///
/// Rust's test harness cannot skip a running test and counts it as passed. `tests/scripts/summary.awk` finds this
/// line and counts the test as skipped instead.
///
/// # Panics
/// If standard error is closed.
pub fn skip(reason: &str) {
    let thread = std::thread::current();
    let line = format!("SKIPPED {}: {reason}\n", thread.name().unwrap_or("test"));
    // The output of `eprintln!` is captured. A single write keeps the line whole.
    let written = std::io::stderr().write_all(line.as_bytes());
    written.expect("standard error is open");
}

/// Calls [`skip`] and returns true if `variable`, such as `YIN_WITHOUT_FFMPEG`, is set.
#[must_use = "the test must return if it is skipped"]
pub fn skipped_by(variable: &str) -> bool {
    let is_set = std::env::var_os(variable).is_some();
    if is_set {
        skip(&format!("{variable} is set"));
    }
    is_set
}
