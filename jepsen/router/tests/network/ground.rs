//! Helpers: a thread for each network, sockets in namespaces, and numbered datagrams.
use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use harness::tier;
use router::{Member, Network};

/// The longest wait for something that takes milliseconds on an idle machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);
/// If nothing arrives for this long, nothing more will arrive.
pub(crate) const QUIET: Duration = Duration::from_millis(150);
/// Any free port. The previous port may still be held by a process that another test is starting.
pub(crate) const PORT: u16 = 0;
/// Larger than all that a test sends at once, so that the sockets drop nothing.
const SOCKET_BUFFER_BYTES: usize = 16 << 20;

pub(crate) const N1: Member = Member::Node(0);
pub(crate) const N2: Member = Member::Node(1);
pub(crate) const CLIENTS: Member = Member::Clients;

/// Returns whether networks can be made here, and skips the test otherwise.
pub(crate) fn may_make_networks() -> bool {
    let Err(reason) = Network::is_possible() else {
        return true;
    };
    tier::skip(&format!("needs root and /dev/net/tun: {reason}"));
    false
}

/// Runs `test` in a network. It needs a thread of its own, because starting a network moves the
/// thread.
pub(crate) fn in_network<T: Send + 'static>(
    seed: u64,
    nodes: usize,
    test: impl FnOnce(&Network) -> T + Send + 'static,
) -> Option<T> {
    if !may_make_networks() {
        return None;
    }
    let run = move || test(&Network::start(seed, nodes).expect("possible, as it said"));
    match std::thread::spawn(run).join() {
        Ok(response) => Some(response),
        Err(panic) => std::panic::resume_unwind(panic),
    }
}

/// Runs `make` in the namespace of `member`.
pub(crate) fn inside<T: Send>(
    network: &Network,
    member: Member,
    make: impl FnOnce() -> T + Send,
) -> T {
    let enter_and_make = || {
        network.enter(member).expect("a member's namespace");
        make()
    };
    std::thread::scope(|scope| scope.spawn(enter_and_make).join()).expect("it does not panic")
}

/// Returns a socket in the namespace of `member`.
pub(crate) fn socket(network: &Network, member: Member) -> UdpSocket {
    let address = SocketAddr::from((network.address(member), PORT));
    let socket = inside(network, member, || UdpSocket::bind(address)).expect("bound");
    rustix::net::sockopt::set_socket_recv_buffer_size_force(&socket, SOCKET_BUFFER_BYTES)
        .expect("root may");
    socket.set_read_timeout(Some(QUIET)).expect("set");
    socket
}

/// Two sockets, from one member to another.
pub(crate) struct Line<'a> {
    network: &'a Network,
    from: Member,
    to: Member,
    pub(crate) sender: UdpSocket,
    pub(crate) receiver: UdpSocket,
}

impl<'a> Line<'a> {
    pub(crate) fn new(network: &'a Network, from: Member, to: Member) -> Self {
        Self {
            network,
            from,
            to,
            sender: socket(network, from),
            receiver: socket(network, to),
        }
    }

    pub(crate) fn reversed(self) -> Self {
        Self {
            from: self.to,
            to: self.from,
            sender: self.receiver,
            receiver: self.sender,
            ..self
        }
    }

    /// Sends `datagrams` of `bytes` each, numbered from 0, and waits until nothing is in progress.
    /// Returns the numbers in the order of arrival.
    pub(crate) fn carry(&self, datagrams: u32, bytes: usize) -> Vec<u32> {
        self.send(datagrams, bytes);
        self.wait_until_at_rest();
        self.arrived()
    }

    pub(crate) fn send(&self, datagrams: u32, bytes: usize) {
        let sent = self.network.count(self.from, self.to).sent;
        let mut datagram = vec![0; bytes];
        let to = self.receiver.local_addr().expect("bound");
        for number in 0..datagrams {
            datagram[..4].copy_from_slice(&number.to_le_bytes());
            self.sender.send_to(&datagram, to).expect("sent");
        }
        wait_until("all packets at the router", || {
            self.network.count(self.from, self.to).sent - sent >= u64::from(datagrams)
        });
    }

    fn wait_until_at_rest(&self) {
        wait_until("nothing under way", || {
            let count = self.network.count(self.from, self.to);
            let dropped = count.cut + count.lost + count.oversized + count.overflowed;
            count.delivered + dropped == count.sent + count.duplicated
        });
    }

    /// Returns the numbers of the datagrams that arrive until no more come.
    pub(crate) fn arrived(&self) -> Vec<u32> {
        let next = || Some(number(&receive(&self.receiver)?));
        std::iter::from_fn(next).collect()
    }
}

/// Returns the next datagram, or `None` if none comes.
pub(crate) fn receive(socket: &UdpSocket) -> Option<Vec<u8>> {
    let mut datagram = vec![0; 2_000];
    match socket.recv(&mut datagram) {
        Ok(bytes) => {
            datagram.truncate(bytes);
            Some(datagram)
        }
        Err(error) if error.kind() == ErrorKind::WouldBlock => None,
        Err(error) => panic!("{error}"),
    }
}

fn number(datagram: &[u8]) -> u32 {
    u32::from_le_bytes(*datagram.first_chunk().expect("ours have four bytes"))
}

pub(crate) fn wait_until(what: &str, mut is_expected: impl FnMut() -> bool) {
    let end = Instant::now() + TIMEOUT;
    while !is_expected() {
        assert!(Instant::now() < end, "in vain: waited for {what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}
