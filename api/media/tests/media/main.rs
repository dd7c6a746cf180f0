//! Tests of the crate's public functions with real files, corrupt files, and the child process.

#![allow(
    clippy::unwrap_used,
    reason = "helpers of tests fail by panicking, as tests do"
)]

mod browser;
mod clean;
mod colors;
mod fidelity;
mod files;
mod hostile;
mod phones;
mod provenance;
mod recipes;
mod remix;
mod sandbox;
mod sync;
mod tags;
mod transcode;
mod worker;

use std::path::{Path, PathBuf};

/// Returns the path of a sample clip; tests/fixtures/README.md describes each.
fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../tests/fixtures")
        .join(name)
}

/// Writes a file with these bytes into a new directory.
fn file_of(bytes: &[u8]) -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("upload");
    std::fs::write(&path, bytes).unwrap();
    (dir, path)
}
