//! Runs the built binary for commands that end by themselves.
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

use harness::process::yin;
use serde_json::Value;

/// Runs `yin` to its end and returns status, standard output and standard error.
///
/// # Panics
/// When it cannot be started.
pub fn run(arguments: &[String]) -> (ExitStatus, String, String) {
    run_program(&yin(), arguments)
}

/// Like [`run`], with another build of `yin`.
///
/// # Panics
/// When it cannot be started.
pub fn run_program(program: &Path, arguments: &[String]) -> (ExitStatus, String, String) {
    let output = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .expect("yin can be started");
    (
        output.status,
        String::from_utf8_lossy(&output.stdout).into_owned(),
        String::from_utf8_lossy(&output.stderr).into_owned(),
    )
}

/// Returns the lines of a server's log. Each must be a JSON object with a time, a level and a message, since
/// log collectors drop others.
///
/// # Panics
/// When one is not.
pub fn log_lines(log: &str) -> Vec<Value> {
    let lines = log.lines().map(|line| {
        let value: Value =
            serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"));
        for field in ["timestamp", "level", "message"] {
            assert!(value[field].is_string(), "no {field}: {line}");
        }
        value
    });
    lines.collect()
}

/// Returns why a server ended, from the last line of its log.
///
/// # Panics
/// As [`log_lines`].
pub fn fatal(log: &str) -> Option<String> {
    let lines = log_lines(log);
    let last = lines.last()?;
    let reason = last["message"].as_str()?.to_owned();
    (last["target"] == "fatal" && last["level"] == "ERROR").then_some(reason)
}
