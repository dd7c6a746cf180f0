//! The public interface: a network with its members, links and processes.
use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::process::{Child, Command};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};

use crate::forward::{Forwarder, NewPort, Port, Shared};
use crate::interface;
use crate::link::{Count, Link};
use crate::member::{Member, NODES_MAX};
use crate::namespace::Namespace;
use crate::switch::Switch;

/// Why a network could not be made, and what to do about it.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "cannot create a network namespace ({0}): run as root, in a container with CAP_SYS_ADMIN"
    )]
    Namespace(#[source] io::Error),
    #[error(
        "cannot create a TUN device ({0}): {device} must exist (`modprobe tun`; in a container \
         `--device {device} --cap-add NET_ADMIN`)",
        device = interface::DEVICE
    )]
    Device(#[source] io::Error),
    #[error("the interfaces of {member} could not be set up: {source}")]
    Configure { member: Member, source: io::Error },
    #[error("cannot create {0} nodes: the maximum is {NODES_MAX}")]
    TooManyNodes(usize),
    #[error("cannot create a thread or file descriptor ({0}): raise `ulimit -n` and `ulimit -u`")]
    Thread(#[source] io::Error),
}

type Namespaces = BTreeMap<Member, Namespace>;

/// Network namespaces, connected by links that can be changed. Dropping it ends all processes in
/// them.
pub struct Network {
    shared: Arc<Shared>,
    namespaces: Mutex<Namespaces>,
    /// Dropped first: the forwarding thread ends when no port can come any more.
    new_ports: Option<SyncSender<NewPort>>,
    forwarding: Option<JoinHandle<()>>,
}

impl Network {
    /// Creates a network of `nodes` nodes and the clients. `seed` decides which packets are lost.
    /// Needs root and `/dev/net/tun`.
    ///
    /// Moves the CALLING THREAD into the clients' namespace. Call it on the main thread before any
    /// other thread exists, so that all later threads live there.
    pub fn start(seed: u64, nodes: usize) -> Result<Self, Error> {
        if nodes > NODES_MAX {
            return Err(Error::TooManyNodes(nodes));
        }
        let shared = Arc::new(Shared::new(Switch::new(seed)).map_err(Error::Thread)?);
        let (new_ports, inbox) = sync_channel(NODES_MAX);
        let forwarder = Forwarder::new(Arc::clone(&shared), inbox);
        let forwarding = std::thread::Builder::new()
            .name("router".to_owned())
            .spawn(move || forwarder.run())
            .map_err(Error::Thread)?;
        let network = Self {
            shared,
            namespaces: Mutex::new(BTreeMap::new()),
            new_ports: Some(new_ports),
            forwarding: Some(forwarding),
        };
        let mut namespaces = network.namespaces();
        for index in 0..nodes {
            network.add(Member::Node(index), &mut namespaces)?;
        }
        network.add(Member::Clients, &mut namespaces)?;
        drop(namespaces);
        network.enter(Member::Clients).map_err(Error::Namespace)?;
        Ok(network)
    }

    /// Checks whether a network can be made here. Makes a namespace and a device to find out, and
    /// removes them.
    pub fn is_possible() -> Result<(), String> {
        match Namespace::start(Member::Node(0)) {
            Ok(made) => {
                drop(made);
                Ok(())
            }
            Err(error) => Err(error.to_string()),
        }
    }

    /// 10.77.0.1 and on for nodes, 10.77.0.254 for clients.
    pub fn address(&self, member: Member) -> Ipv4Addr {
        member.address()
    }

    /// Returns the nodes in order, then the clients.
    pub fn members(&self) -> Vec<Member> {
        self.namespaces().keys().copied().collect()
    }

    /// Adds one more node, with perfect links.
    pub fn add_node(&self) -> Result<Member, Error> {
        let mut namespaces = self.namespaces();
        // The clients are not a node.
        let index = namespaces.len() - 1;
        if index >= NODES_MAX {
            return Err(Error::TooManyNodes(index + 1));
        }
        let member = Member::Node(index);
        self.add(member, &mut namespaces)?;
        Ok(member)
    }

    /// Starts a process in the member's namespace. It gets SIGKILL when the harness dies or the
    /// network is dropped.
    pub fn spawn(&self, member: Member, command: Command) -> io::Result<Child> {
        let spawner = {
            let namespaces = self.namespaces();
            let namespace = namespaces.get(&member).ok_or_else(|| nobody(member))?;
            namespace.spawner()
        };
        spawner.spawn(command)
    }

    /// Moves the calling thread into the member's namespace, with the sockets and threads that it
    /// makes from now on.
    pub fn enter(&self, member: Member) -> io::Result<()> {
        let namespaces = self.namespaces();
        let namespace = namespaces.get(&member).ok_or_else(|| nobody(member))?;
        namespace.enter()
    }

    /// Sets what happens to packets that are sent from now on.
    pub fn set(&self, from: Member, to: Member, link: Link) {
        self.shared.switch().set(from, to, link);
    }

    pub fn link(&self, from: Member, to: Member) -> Link {
        self.shared.switch().link(from, to)
    }

    /// Makes all links perfect, and delivers all packets in progress at once.
    pub fn heal(&self) {
        self.shared.switch().heal(Instant::now());
        self.shared.wake();
    }

    pub fn count(&self, from: Member, to: Member) -> Count {
        self.shared.switch().count(from, to)
    }

    /// Returns how many packets were dropped because a queue in the member's kernel was full. No
    /// [`Count`] has them. If there are any, the machine is too slow for the load, which is a fault
    /// by itself.
    pub fn dropped_by_kernel(&self, member: Member) -> io::Result<u64> {
        let look = || {
            self.enter(member)?;
            interface::dropped_by_kernel()
        };
        // Runs in a thread of its own, because the caller must stay in its namespace.
        std::thread::scope(|scope| scope.spawn(look).join())
            .unwrap_or_else(|_| Err(io::Error::other("the inspecting thread panicked")))
    }

    fn add(&self, member: Member, namespaces: &mut Namespaces) -> Result<(), Error> {
        let (namespace, device) = Namespace::start(member)?;
        let new_ports = self.new_ports.as_ref().expect("taken only when dropped");
        let (is_open, opened) = sync_channel(1);
        let port = Port { member, device };
        let sent = new_ports.send(NewPort { port, is_open });
        self.shared.wake();
        // Until the port is open, packets to the new member would be dropped.
        sent.ok()
            .and_then(|()| opened.recv().ok())
            .ok_or_else(|| Error::Thread(io::Error::other("the forwarding thread has ended")))?;
        namespaces.insert(member, namespace);
        Ok(())
    }

    fn namespaces(&self) -> MutexGuard<'_, Namespaces> {
        self.namespaces.lock()
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.new_ports = None;
        self.shared.wake();
        if let Some(forwarding) = self.forwarding.take() {
            // It panics only if a device fails, and has printed that already.
            drop(forwarding.join());
        }
    }
}

fn nobody(member: Member) -> io::Error {
    io::Error::new(
        io::ErrorKind::NotFound,
        format!("{member} is not in this network"),
    )
}
