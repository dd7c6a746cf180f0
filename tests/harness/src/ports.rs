//! Finds free loopback addresses for the servers that tests start as processes.
use std::cell::Cell;
use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::RangeInclusive;
use std::sync::LazyLock;

use parking_lot::Mutex;

/// The file in which Linux shows the port range for outgoing connections.
const OUTGOING: &str = "/proc/sys/net/ipv4/ip_local_port_range";
/// The default range of Linux.
const OUTGOING_BY_DEFAULT: RangeInclusive<u16> = 32_768..=60_999;
/// Lower ports are privileged, or often used by developers' own servers.
const FIRST: u16 = 10_240;
/// Ports are claimed in blocks of so many.
const BLOCK: usize = 32;

thread_local! {
    /// The IP address of the results of [`free_address`].
    static LOOPBACK: Cell<IpAddr> = const { Cell::new(IpAddr::V4(Ipv4Addr::LOCALHOST)) };
}

/// Undoes [`prefer_ipv6`] when it is dropped.
#[must_use = "the test returns to IPv4 when this is dropped"]
pub struct OnIpv6(IpAddr);

impl Drop for OnIpv6 {
    fn drop(&mut self) {
        LOOPBACK.set(self.0);
    }
}

/// Puts the servers that this thread's test creates on `[::1]`, if the machine has that address, and prints the choice.
pub fn prefer_ipv6() -> OnIpv6 {
    let before = OnIpv6(LOOPBACK.get());
    if UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_ok() {
        LOOPBACK.set(Ipv6Addr::LOCALHOST.into());
    }
    eprintln!("this test prefers IPv6, and runs on {}", LOOPBACK.get());
    before
}

/// Returns an address on 127.0.0.1, or after [`prefer_ipv6`] on `[::1]`, that is free for TCP and UDP now, with a port that the kernel
/// never gives to an outgoing connection.
///
/// The kernel picks a port for each outgoing connection from a fixed range. Such a port may be
/// taken before the server listens, or while the server is down. Even the connection that checks
/// whether the server is up may get it, and then talks to itself. No address is returned twice, also
/// not to another process that runs at the same time.
pub fn free_address() -> io::Result<SocketAddr> {
    static SUPPLY: LazyLock<Mutex<PortPool>> = LazyLock::new(|| {
        let ports = ports(&outgoing());
        let mut blocks: VecDeque<_> = ports.chunks(BLOCK).map(<[u16]>::to_vec).collect();
        let count = blocks.len();
        // Processes with neighbouring ids begin at other blocks.
        blocks.rotate_left(std::process::id() as usize % count);
        Mutex::new(PortPool::new(blocks))
    });
    let mut supply = SUPPLY.lock();
    supply.next_free()
}

/// The ports that this process may still give out.
struct PortPool {
    /// Those that were not tried yet.
    blocks: VecDeque<Vec<u16>>,
    /// What is left of the claimed block.
    left: VecDeque<u16>,
    /// The first port of each claimed block. While it is held, other processes leave out the block.
    claims: Vec<TcpListener>,
}

impl PortPool {
    fn new(blocks: VecDeque<Vec<u16>>) -> Self {
        Self {
            blocks,
            left: VecDeque::new(),
            claims: Vec::new(),
        }
    }

    fn next_free(&mut self) -> io::Result<SocketAddr> {
        loop {
            while let Some(port) = self.left.pop_front() {
                let address = SocketAddr::new(LOOPBACK.get(), port);
                if is_free(&address) {
                    return Ok(address);
                }
            }
            let Some(block) = self.blocks.pop_front() else {
                return Err(io::Error::new(
                    io::ErrorKind::AddrInUse,
                    "each port on loopback is in use: end servers that are not needed (`ss -ltn`)",
                ));
            };
            let mut block = VecDeque::from(block);
            let claim = block.pop_front().map(on_loopback).map(TcpListener::bind);
            if let Some(Ok(claim)) = claim {
                self.claims.push(claim);
                self.left = block;
            }
        }
    }
}

fn on_loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

fn is_free(address: &SocketAddr) -> bool {
    TcpListener::bind(address).is_ok_and(|_held| UdpSocket::bind(address).is_ok())
}

/// Returns all ports for servers: those outside the range for outgoing connections.
fn ports(outgoing: &RangeInclusive<u16>) -> Vec<u16> {
    let all = FIRST..=u16::MAX;
    let ports: Vec<u16> = all
        .clone()
        .filter(|port| !outgoing.contains(port))
        .collect();
    // If that range covers all ports, there is no choice.
    if ports.is_empty() {
        all.collect()
    } else {
        ports
    }
}

fn outgoing() -> RangeInclusive<u16> {
    // Other systems have no such file. Their range (49,152 to 65,535) leaves enough ports in any
    // case.
    std::fs::read_to_string(OUTGOING)
        .ok()
        .and_then(|text| parsed(&text))
        .unwrap_or(OUTGOING_BY_DEFAULT)
}

/// `32768\t60999\n`
fn parsed(text: &str) -> Option<RangeInclusive<u16>> {
    let mut ends = text.split_whitespace().map(str::parse::<u16>);
    let first = ends.next()?.ok()?;
    let last = ends.next()?.ok()?;
    Some(first..=last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_connection_that_goes_out_is_given_a_servers_port() {
        let outgoing = outgoing();
        let given: Vec<u16> = (0..200).map(|_| free_address().unwrap().port()).collect();
        assert!(
            given.iter().all(|port| !outgoing.contains(port)),
            "{outgoing:?}: {given:?}"
        );
    }

    #[test]
    fn no_address_is_given_twice() {
        let mut given: Vec<SocketAddr> = (0..200).map(|_| free_address().unwrap()).collect();
        given.sort_unstable();
        given.dedup();
        assert_eq!(given.len(), 200);
    }

    /// Returns the ports of a block that no other test gets, and a function that plays another process there.
    fn block() -> (Vec<u16>, impl Fn() -> PortPool) {
        let ports: Vec<u16> = (0..4).map(|_| free_address().unwrap().port()).collect();
        let blocks = VecDeque::from([ports.clone()]);
        (ports, move || PortPool::new(blocks.clone()))
    }

    #[test]
    fn a_port_in_use_is_passed_over() {
        let (ports, supply) = block();
        let _listening = TcpListener::bind(on_loopback(ports[1])).unwrap();
        let _bound = UdpSocket::bind(on_loopback(ports[2])).unwrap();
        assert_eq!(supply().next_free().unwrap(), on_loopback(ports[3]));
    }

    #[test]
    fn two_processes_get_no_port_of_the_same_block() {
        let (ports, supply) = block();
        let mut first = supply();
        assert_eq!(first.next_free().unwrap(), on_loopback(ports[1]));
        let error = supply().next_free().unwrap_err();
        assert!(error.to_string().contains("in use"), "{error}");
        drop(first);
        assert_eq!(supply().next_free().unwrap(), on_loopback(ports[1]));
    }

    #[test]
    fn ports_for_servers_are_those_that_are_left() {
        assert_eq!(parsed("32768\t60999\n"), Some(OUTGOING_BY_DEFAULT));
        assert_eq!(parsed("32768"), None);
        let usual = ports(&OUTGOING_BY_DEFAULT);
        assert_eq!((usual[0], *usual.last().unwrap()), (FIRST, u16::MAX));
        assert!(!usual.contains(&32_768) && !usual.contains(&60_999));
        assert!(usual.contains(&32_767) && usual.contains(&61_000));
        assert_eq!(ports(&(1_024..=60_999))[0], 61_000);
        assert_eq!(ports(&(1_024..=u16::MAX))[0], FIRST);
    }
}
