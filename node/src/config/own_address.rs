//! Chooses the cluster addresses that the operator left out, so that a node joins with only an address and a token.
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use anyhow::{Result, ensure};
use transport::address::is_outbound_only;
use yin_data::directory::StoredIdentity;

use crate::config::host_port::HostPort;
use crate::config::settings::ClusterConfig;

/// Sets `cluster.advertise`, if it is missing, to the address from which this machine reaches its peers. If they are
/// on other machines, it also replaces the default `cluster.listen`, because a loopback socket cannot reach them.
///
/// # Errors
/// When the node would advertise a wildcard, because it has no peers.
pub(crate) fn complete(
    cluster: &mut ClusterConfig,
    identity: Option<&StoredIdentity>,
) -> Result<()> {
    let peers = identity
        .map(StoredIdentity::other_nodes)
        .unwrap_or_default();
    let stored = peers.into_iter().map(|(_, address)| address);
    let stored = Vec::from_iter(stored.filter(|it| !is_outbound_only(*it)));
    complete_for(cluster, &stored, source_towards)
}

fn complete_for(
    cluster: &mut ClusterConfig,
    stored: &[SocketAddr],
    route: fn(SocketAddr) -> io::Result<IpAddr>,
) -> Result<()> {
    let listen = cluster.listen.address;
    let is_default = cluster.listen == ClusterConfig::default().listen;
    let has_peers = !stored.is_empty() || !cluster.join.is_empty();
    if has_peers && (is_default || cluster.advertised().address.ip().is_unspecified()) {
        let named = cluster
            .join
            .iter()
            .filter_map(|it| it.parse::<HostPort>().ok());
        let peer = stored
            .iter()
            .copied()
            .chain(named.map(|it| it.address))
            .next();
        let own = peer.and_then(|peer| route(peer).ok());
        let is_local = peer.is_some_and(|it| it.ip().is_loopback() || Some(it.ip()) == own);
        if is_default && !is_local {
            cluster.listen =
                SocketAddr::new(wildcard(peer.unwrap_or(listen)), listen.port()).into();
        }
        if cluster.advertise.is_none() && cluster.listen.address.ip().is_unspecified() {
            // A node that starts before its network is up works as an outbound-only learner.
            let own = own.unwrap_or(Ipv4Addr::LOCALHOST.into());
            cluster.advertise = Some(SocketAddr::new(own, listen.port()).into());
        }
        tracing::info!(listen = %cluster.listen, advertise = %cluster.advertised(), "chose the cluster addresses");
    }
    let advertised = cluster.advertised();
    ensure!(
        !advertised.address.ip().is_unspecified(),
        "other nodes cannot connect to {advertised}: set --cluster-advertise to an address of this machine"
    );
    Ok(())
}

/// Returns the source address of the route to `peer`. It sends nothing.
fn source_towards(peer: SocketAddr) -> io::Result<IpAddr> {
    let socket = UdpSocket::bind((wildcard(peer), 0))?;
    socket.connect(peer)?;
    Ok(socket.local_addr()?.ip())
}

fn wildcard(of_family: SocketAddr) -> IpAddr {
    match of_family {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(settings: &str, stored: &[SocketAddr]) -> Result<String> {
        let mut cluster: ClusterConfig = toml::from_str(settings)?;
        let route = |peer| match peer {
            SocketAddr::V4(_) => Ok([192, 168, 1, 2].into()),
            SocketAddr::V6(_) => Err(io::ErrorKind::NetworkUnreachable.into()),
        };
        complete_for(&mut cluster, stored, route)?;
        Ok(format!("{} {}", cluster.listen, cluster.advertised()))
    }

    #[test]
    fn only_a_node_with_remote_peers_leaves_the_loopback_interface() {
        let loopback = "127.0.0.1:7001 127.0.0.1:7001";
        let private = "0.0.0.0:7001 192.168.1.2:7001";
        for (settings, expected) in [
            ("", loopback),
            ("join = ['127.0.0.1:7002']", loopback),
            ("join = ['192.168.1.2:7002']", loopback),
            ("join = ['192.0.2.1:7001']", private),
            ("join = ['[2001:db8::1]:7001']", "[::]:7001 127.0.0.1:7001"),
            (
                "join = ['192.0.2.1:7001']\nlisten = '0.0.0.0:7001'",
                private,
            ),
            (
                "join = ['192.0.2.1:7001']\nlisten = '10.0.0.1:7'",
                "10.0.0.1:7 10.0.0.1:7",
            ),
        ] {
            assert_eq!(addresses(settings, &[]).unwrap(), expected, "{settings}");
        }
        let stored = [SocketAddr::from(([192, 0, 2, 1], 7001))];
        assert_eq!(addresses("", &stored).unwrap(), private);
        let forwarded = addresses("advertise = '192.0.2.9:7001'", &stored).unwrap();
        assert_eq!(forwarded, "0.0.0.0:7001 192.0.2.9:7001");
        let error = addresses("listen = '0.0.0.0:7001'", &[]).unwrap_err();
        assert!(error.to_string().contains("--cluster-advertise"));
    }
}
