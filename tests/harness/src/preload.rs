//! Small C libraries that are preloaded to intercept a process's libc calls.
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Builds a library into `dir`. A process that gets it in `LD_PRELOAD` calls its functions instead
/// of the system's.
pub fn build(dir: &Path, name: &str, source: &str) -> Result<PathBuf> {
    let code = dir.join(name).with_extension("c");
    let library = dir.join(name);
    std::fs::write(&code, source).with_context(|| format!("writing {}", code.display()))?;
    let mut compiler = Command::new("cc");
    compiler.args(["-O2", "-shared", "-fPIC", "-o"]);
    let built = compiler.arg(&library).arg(&code).status();
    let status = built.context("starting the C compiler")?;
    ensure!(status.success(), "building {}: {status}", library.display());
    Ok(library)
}
