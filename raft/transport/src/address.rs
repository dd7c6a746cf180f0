//! The addresses of nodes, including those that only have outgoing UDP.
//!
//! A node has an *advertised* address, which it chooses, and a *source* address, from which a peer receives its
//! packets. They differ behind a NAT. A node uses one socket for both directions, so its NAT lets that peer dial the
//! source address.
use std::net::SocketAddr;

use quinn::Connection;

use crate::socket;

/// Returns the address to advertise: the `configured` one, or else `bound`, whose port also replaces a port of 0.
///
/// # Errors
/// That address, if it names no host.
pub(crate) fn advertised(
    bound: SocketAddr,
    configured: Option<SocketAddr>,
) -> Result<SocketAddr, SocketAddr> {
    let mut address = configured.unwrap_or(bound);
    if address.ip().is_unspecified() {
        return Err(address);
    }
    if address.port() == 0 {
        address.set_port(bound.port());
    }
    Ok(address)
}

/// Returns the address that the membership records for a node which cannot be dialled at `advertised`. It has port 0.
#[must_use]
pub fn outbound_only(advertised: SocketAddr) -> SocketAddr {
    SocketAddr::new(advertised.ip(), 0)
}

/// Returns whether `address` is a result of [`outbound_only`]. Several nodes may have the same one.
#[must_use]
pub fn is_outbound_only(address: SocketAddr) -> bool {
    address.port() == 0
}

/// Returns the current address of the other end. A socket for IPv4 and IPv6 shows an IPv4 address as a mapped one.
pub(crate) fn remote(connection: &Connection) -> SocketAddr {
    socket::canonical(connection.remote_address())
}
