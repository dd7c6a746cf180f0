//! A mount namespace for this process: all mounts in it end with the process.
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use anyhow::{Context, Result};

/// Set if this process already runs in its own namespace.
const MARK: &str = "YIN_JEPSEN_MOUNTS";

/// Checks whether file systems can be mounted here.
pub(crate) fn is_possible() -> Result<(), String> {
    if !rustix::process::geteuid().is_root() {
        return Err("needs root".into());
    }
    for tool in ["unshare", "mount", "umount", "mkfs.ext4"] {
        super::tool(tool)?;
    }
    if !std::path::Path::new("/dev/loop-control").exists() {
        return Err("/dev/loop-control is missing".into());
    }
    Ok(())
}

/// Starts this program again in a new mount namespace, unless it is in one. It keeps its process
/// id.
pub(crate) fn enter() -> Result<()> {
    if std::env::var_os(MARK).is_some() {
        return Ok(());
    }
    let itself = std::env::current_exe().context("finding this program")?;
    let error = Command::new("unshare")
        .args(["--mount", "--propagation", "private", "--"])
        .arg(itself)
        .args(std::env::args_os().skip(1))
        .env(MARK, "1")
        .exec();
    Err(error).context("re-executing in a mount namespace (unshare)")
}
