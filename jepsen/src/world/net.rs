//! How nodes reach each other: over the simulated network or plain loopback.
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::mpsc;

use anyhow::{Context as _, Result};
use harness::ports::free_address;
use harness::process::{Process, print_to};
use router::{Member, Network};

/// The network of a world.
pub(crate) enum Net {
    /// A namespace for each node. Every packet goes through the router.
    Router(Network),
    /// Plain processes on loopback, without network faults.
    Loopback(Spawner),
}

const HTTP_PORT: u16 = 8080;
const CLUSTER_PORT: u16 = 7001;
const S3_PORT: u16 = 9000;

impl Net {
    pub(crate) fn router(&self) -> Option<&Network> {
        match self {
            Self::Router(network) => Some(network),
            Self::Loopback(_) => None,
        }
    }

    /// Starts a process in the namespace of `member`. It gets SIGKILL when the harness dies.
    pub(crate) fn spawn(&self, member: Member, command: Command) -> io::Result<Child> {
        match self {
            Self::Router(network) => network.spawn(member, command),
            Self::Loopback(spawner) => spawner.spawn(command),
        }
    }

    /// Like [`Self::spawn`]. Both outputs of the process are appended to `log`.
    pub(crate) fn start(
        &self,
        member: Member,
        mut command: Command,
        log: &Path,
    ) -> Result<Process> {
        print_to(&mut command, log)?;
        let child = self.spawn(member, command);
        let child = child
            .with_context(|| format!("starting the process that logs to {}", log.display()))?;
        Ok(Process::adopt(child, log))
    }

    /// Returns where a node listens for clients and for other nodes.
    pub(crate) fn addresses(&self, member: Member) -> Result<(SocketAddr, SocketAddr)> {
        match self {
            Self::Router(network) => {
                let ip = network.address(member);
                Ok(((ip, HTTP_PORT).into(), (ip, CLUSTER_PORT).into()))
            }
            Self::Loopback(_) => Ok((free_address()?, free_address()?)),
        }
    }

    /// Returns another address on the same machine as `old`.
    pub(crate) fn another(&self, old: SocketAddr) -> Result<SocketAddr> {
        match self {
            Self::Router(_) => Ok((old.ip(), old.port() + 1).into()),
            Self::Loopback(_) => Ok(free_address()?),
        }
    }

    /// Returns where the S3 proxy listens.
    pub(crate) fn s3_address(&self) -> Result<SocketAddr> {
        match self {
            Self::Router(network) => Ok((network.address(Member::Clients), S3_PORT).into()),
            Self::Loopback(_) => Ok(free_address()?),
        }
    }
}

/// Returns the beginning of a command whose process gets SIGKILL when the harness ends.
pub(crate) fn ending_with_us() -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]);
    command
}

type SpawnRequest = (Command, mpsc::SyncSender<io::Result<Child>>);

/// Starts processes from one thread that lives as long as the harness. The kernel kills the
/// children when the *thread* that started them ends.
pub(crate) struct Spawner(mpsc::SyncSender<SpawnRequest>);

impl Spawner {
    pub(crate) fn start() -> Self {
        let (sender, requests) = mpsc::sync_channel::<SpawnRequest>(16);
        std::thread::spawn(move || {
            for (mut command, response) in requests {
                // It fails only if the harness is ending.
                drop(response.send(command.spawn()));
            }
        });
        Self(sender)
    }

    fn spawn(&self, command: Command) -> io::Result<Child> {
        let (sender, response) = mpsc::sync_channel(1);
        let gone = || io::Error::other("the thread that starts processes has exited");
        self.0.send((command, sender)).map_err(|_| gone())?;
        response.recv().map_err(|_| gone())?
    }
}
