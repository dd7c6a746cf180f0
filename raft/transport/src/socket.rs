//! Opens every socket of a node, so that one rule decides between IPv4 and IPv6, and asks the kernel for routes.
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};

use socket2::{Domain, Socket, Type};

/// All addresses of this machine, in both families.
pub const ANY: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);

/// Connections that may wait until a server sets its own limit.
const BACKLOG: i32 = 1024;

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
