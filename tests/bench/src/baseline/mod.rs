//! The baselines: systems that yin is compared with, on the same machine and in the same run.
pub(crate) mod disk;
pub(crate) mod etcd;
mod message;
mod page;
pub(crate) mod stack;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;
use harness::process::Process;
use load::Node;

/// Servers that run beside the cluster for the whole run.
pub(crate) struct Site {
    pub(crate) nodes: Vec<Node>,
    pub(crate) processes: Vec<Process>,
}

impl Site {
    pub(crate) fn pids(&self) -> Vec<u32> {
        self.processes.iter().map(Process::pid).collect()
    }
}

/// The nodes of etcd, which speak another protocol.
pub(crate) struct EtcdSite {
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) processes: Vec<Process>,
}

impl EtcdSite {
    pub(crate) fn pids(&self) -> Vec<u32> {
        self.processes.iter().map(Process::pid).collect()
    }
}

/// Folders with server programs that may be missing in the path.
const SERVERS: [&str; 2] = ["/usr/sbin", "/usr/local/sbin"];

/// Returns an installed program: the value of the variable, or the first with this name in the
/// path.
fn program(variable: &str, name: &str) -> Option<PathBuf> {
    if let Some(path) = std::env::var_os(variable) {
        return Some(PathBuf::from(path));
    }
    let folders = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&folders)
        .chain(SERVERS.map(PathBuf::from))
        .map(|folder| folder.join(name))
        .find(|path| path.is_file())
}

/// Returns a command that runs this program as a server.
pub(crate) fn ourselves() -> Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("serve");
    Ok(command)
}
