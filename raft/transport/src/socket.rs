//! Opens every socket of a node, so that one rule decides between IPv4 and IPv6, and asks the kernel for routes.
use std::io::{self, Read as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};

use socket2::{Domain, Socket, Type};

/// All addresses of this machine, in both families.
pub const ANY: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);

/// What QUIC requires of every path, for advice to the operator. The figures include the IP and UDP headers.
/// QUIC would need only 1248 bytes with IPv6, but Linux turns IPv6 off on an interface below 1280.
pub const REQUIRED_MTU: &str = "an MTU of at least 1228 bytes (IPv6: 1280)";
/// The UDP payload that every path must carry (RFC 9000, section 14).
pub(crate) const DATAGRAM_BYTES_MIN: usize = 1200;

/// Connections that may wait until a server sets its own limit.
const BACKLOG: i32 = 1024;

// From `linux/netlink.h` and `linux/rtnetlink.h`.
const AF_NETLINK: i32 = 16;
const NLM_F_REQUEST: u16 = 1;
const RTM_NEWROUTE: u16 = 24;
const RTM_GETROUTE: u16 = 26;
const RTM_F_FIB_MATCH: u32 = 0x2000;
const RTA_DST: u16 = 1;
const RTNH_F_LINKDOWN: u32 = 16;
// From `asm-generic/errno.h`.
const EMSGSIZE: i32 = 90;

/// The interface towards this address cannot send the smallest datagram that QUIC requires.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error(
    "the MTU of the network interface towards {0} is too low, since QUIC needs {REQUIRED_MTU}: raise it with `ip link \
     set DEVICE mtu BYTES`"
)]
pub struct MtuTooLow(IpAddr);

impl MtuTooLow {
    pub(crate) fn towards(peer: SocketAddr) -> Self {
        Self(peer.ip().to_canonical())
    }
}

/// Opens a UDP socket at `address`, with these rules:
///
/// - [`ANY`] accepts IPv4 too, whatever `net.ipv6.bindv6only` is. Without IPv6 in the kernel, it becomes `0.0.0.0`.
/// - `127.0.0.1` becomes `::1` on a machine that has only the latter.
/// - An IPv4-mapped address becomes that IPv4 address.
///
/// # Errors
/// When the address is in use, is not of this machine, or needs a privilege.
pub fn udp(address: SocketAddr) -> io::Result<UdpSocket> {
    Ok(bind(choose(address), Type::DGRAM)?.into())
}

/// Opens a non-blocking TCP listener at `address`, with the rules and errors of [`udp`].
///
/// # Errors
/// See [`udp`].
pub fn tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = bind(choose(address), Type::STREAM)?;
    socket.listen(BACKLOG)?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}

/// Replaces an IPv4-mapped address, as a socket for both families reports it, with the IPv4 address.
#[must_use]
pub fn canonical(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

/// Returns all [`canonical`] addresses of `HOST:PORT`.
///
/// # Errors
/// When the name cannot be resolved.
pub async fn resolve(name: &str) -> io::Result<Vec<SocketAddr>> {
    let found = tokio::net::lookup_host(name).await?;
    Ok(found.map(canonical).collect())
}

/// Returns the source address of the route to `peer`. It sends nothing.
///
/// # Errors
/// When this machine has no route there.
pub fn source_towards(peer: SocketAddr) -> io::Result<IpAddr> {
    let socket = udp(SocketAddr::new(ANY, 0))?;
    socket.connect(canonical(peer))?;
    Ok(socket.local_addr()?.ip().to_canonical())
}

/// Returns whether this machine has the address `ip` now.
#[must_use]
pub fn is_own(ip: IpAddr) -> bool {
    // Some settings let any address be bound, but there is no route from such an address.
    let socket = UdpSocket::bind((ip, 0));
    socket.and_then(|it| it.connect(it.local_addr()?)).is_ok()
}

/// Sends one byte to `peer`, which QUIC ignores. quinn discards the errors of sending, so a dial that never left this
/// machine would look like one without a response.
///
/// # Errors
/// When there is no route, the socket is of the other family, or this machine's firewall drops the packet.
pub(crate) fn check_sending(socket: &UdpSocket, peer: SocketAddr) -> io::Result<()> {
    socket.send_to(&[0], canonical(peer)).map(drop)
}

/// Returns whether a datagram was not sent because it exceeds the MTU.
pub(crate) fn is_too_large(error: &io::Error) -> bool {
    error.raw_os_error() == Some(EMSGSIZE)
}

/// Returns whether another machine, at `peer`, can respond to packets from `source`. An interface has only a
/// link-local address while it is being configured, and the kernel then uses that one, or loopback.
#[must_use]
pub fn can_respond(peer: IpAddr, source: IpAddr) -> bool {
    !source.is_loopback() && (!is_link_local(source) || is_link_local(peer))
}

/// Checks that the silence of `peer` is not caused by this machine, which may accept packets that it cannot deliver.
///
/// # Errors
/// Those of [`check_sending`]. Also when `peer` is on another machine, and cannot respond to the source address, or
/// the interface towards it has no carrier. [`MtuTooLow`] if `socket` forbids fragmentation, as those of quinn do.
pub(crate) fn check_silence(socket: &UdpSocket, peer: SocketAddr) -> io::Result<()> {
    match socket.send_to(&[0; DATAGRAM_BYTES_MIN], canonical(peer)) {
        Err(error) if is_too_large(&error) => Err(io::Error::other(MtuTooLow::towards(peer))),
        sent => sent,
    }?;
    let source = source_towards(peer)?;
    let peer = peer.ip().to_canonical();
    if peer.is_loopback() || peer == source {
        return Ok(());
    }
    if !can_respond(peer, source) {
        let reason = format!("this machine has only the address {source} for that route");
        return Err(io::Error::other(reason));
    }
    // A sandbox may forbid the question. The other checks must then suffice.
    if route_flags(peer).is_ok_and(|flags| flags & RTNH_F_LINKDOWN != 0) {
        return Err(io::Error::other("the network interface has no carrier"));
    }
    Ok(())
}

/// Returns the flags of the route to `peer`, as `ip route get fibmatch` does. Unlike `/sys/class/net`, netlink
/// describes the network namespace of this process.
fn route_flags(peer: IpAddr) -> io::Result<u32> {
    let (family, length, octets) = match peer {
        IpAddr::V4(ip) => (Domain::IPV4, 4_u8, ip.octets().to_vec()),
        IpAddr::V6(ip) => (Domain::IPV6, 16, ip.octets().to_vec()),
    };
    let family = u8::try_from(i32::from(family)).map_err(io::Error::other)?;
    let mut request = Vec::new();
    // `nlmsghdr`: length, type, flags, sequence number and port.
    request.extend((32 + u32::from(length)).to_ne_bytes());
    request.extend(RTM_GETROUTE.to_ne_bytes());
    request.extend(NLM_F_REQUEST.to_ne_bytes());
    request.extend([0_u8; 8]);
    // `rtmsg`: family, prefix length, six unused fields and flags.
    request.extend([family, length * 8, 0, 0, 0, 0, 0, 0]);
    request.extend(RTM_F_FIB_MATCH.to_ne_bytes());
    // `rtattr`: length, type and the destination.
    request.extend((4 + u16::from(length)).to_ne_bytes());
    request.extend(RTA_DST.to_ne_bytes());
    request.extend(octets);
    let mut socket = Socket::new(Domain::from(AF_NETLINK), Type::DGRAM, None)?;
    // The kernel responds before `send` returns.
    socket.set_nonblocking(true)?;
    socket.send(&request)?;
    // The same two headers. The rest of the datagram is discarded.
    let mut response = [0_u8; 28];
    socket.read_exact(&mut response)?;
    if response[4..6] != RTM_NEWROUTE.to_ne_bytes() {
        return Err(io::ErrorKind::NetworkUnreachable.into());
    }
    let flags = [response[24], response[25], response[26], response[27]];
    Ok(u32::from_ne_bytes(flags))
}

fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}

fn choose(address: SocketAddr) -> SocketAddr {
    let mut address = canonical(address);
    let ip = address.ip();
    if ip == ANY && Socket::new(Domain::IPV6, Type::DGRAM, None).is_err() {
        address.set_ip(Ipv4Addr::UNSPECIFIED.into());
    } else if ip == Ipv4Addr::LOCALHOST && !is_own(ip) && is_own(Ipv6Addr::LOCALHOST.into()) {
        address.set_ip(Ipv6Addr::LOCALHOST.into());
    }
    address
}

fn bind(address: SocketAddr, kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), kind, None)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    if kind == Type::STREAM {
        // A restarted node takes its port back while the old connections are still closing.
        socket.set_reuse_address(true)?;
    }
    socket.bind(&address.into())?;
    Ok(socket)
}
