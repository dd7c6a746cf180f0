//! Detects this machine's capabilities, without side effects.
use router::Network;

use super::{mounts, tool};

/// What is possible here. An error reports why something is not.
#[derive(Clone, Debug)]
pub(crate) struct Capabilities {
    /// A simulated network: partitions, slow and lossy links.
    pub(crate) network: Result<(), String>,
    /// A disk image for each node: power cuts, full disks.
    pub(crate) mounts: Result<(), String>,
    /// A wall clock for each node.
    pub(crate) clocks: Result<(), String>,
    /// System calls that fail or are slow.
    pub(crate) tracing: Result<(), String>,
}

impl Capabilities {
    pub(crate) fn look(is_without_root: bool) -> Self {
        let declined = || "disabled by --without-root".to_owned();
        Self {
            network: if is_without_root {
                Err(declined())
            } else {
                Network::is_possible()
            },
            mounts: if is_without_root {
                Err(declined())
            } else {
                mounts::is_possible()
            },
            clocks: tool("cc").map(drop),
            tracing: tool("strace").map(drop).and_then(|()| may_trace()),
        }
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let line = |name: &str, gives: &str, reason: Option<&String>| match reason {
            None => format!("  yes  {name:9} {gives}"),
            Some(reason) => format!("  no   {name:9} {gives}: {reason}"),
        };
        vec![
            line(
                "network",
                "partitions, slow and lossy links (namespaces and TUN devices)",
                self.network.as_ref().err(),
            ),
            line(
                "disks",
                "power cuts, full disks (ext4 images in a mount namespace)",
                self.mounts.as_ref().err(),
            ),
            line(
                "clocks",
                "jumping and drifting clocks (a preloaded library; needs a C compiler)",
                self.clocks.as_ref().err(),
            ),
            line(
                "tracing",
                "failing and slow fsync (strace)",
                self.tracing.as_ref().err(),
            ),
        ]
    }
}

/// Root may trace other processes. Other users may do so if the kernel does not restrict it.
fn may_trace() -> Result<(), String> {
    if rustix::process::geteuid().is_root() {
        return Ok(());
    }
    match std::fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope") {
        Ok(scope) if scope.trim() == "0" => Ok(()),
        Ok(_) => Err("the kernel allows only root to trace a running process".into()),
        // Without Yama, a user may trace their own processes.
        Err(_) => Ok(()),
    }
}
