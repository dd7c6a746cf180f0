//! Chooses the cluster addresses that the operator left out, so that a node joins with only an address and a token.
//!
//! A node whose peers are on other machines never advertises loopback to them. While it has no other address, it also
//! listens only on loopback, so that no peer hears of it; `membership/address.rs` restarts it when it has one.
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use anyhow::{Result, ensure};
use transport::address::is_outbound_only;
use transport::socket;
use yin_data::directory::StoredIdentity;

use crate::config::host_port::HostPort;
use crate::config::settings::ClusterConfig;

/// Addresses for documentation, which follow the default routes. Nothing is sent to them.
const OUTSIDE: [SocketAddr; 2] = [
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)), 1),
    SocketAddr::new(
        IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
        1,
    ),
];

/// Whether the chosen addresses depend on this machine's network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reach {
    /// No peer is on another machine.
    #[default]
    Local,
    /// The node has an address for its peers on other machines.
    Remote,
    /// It needs such an address, but has none yet.
    Waiting,
}

/// Checks that [`complete`] can choose an address. A new node does this before it uses its join token.
///
/// # Errors
/// When the node would advertise a wildcard.
pub(crate) fn check(cluster: &ClusterConfig, identity: Option<&StoredIdentity>) -> Result<()> {
    let has_peers = !cluster.join.is_empty() || identity.is_some_and(|it| !peers(it).is_empty());
    let advertised = cluster.advertised();
    ensure!(
        !advertised.address.ip().is_unspecified() || (has_peers && cluster.advertise.is_none()),
        "other nodes cannot connect to {advertised}: set --cluster-advertise to an address of this machine"
    );
    Ok(())
}

/// Sets `cluster.advertise`, if it is missing, to the address from which this machine reaches its peers. If they are
/// on other machines, it also replaces the default `cluster.listen`, because a loopback socket cannot reach them. Of
/// the addresses of a name, it selects one that works here. It may block to resolve `cluster.join`.
pub(crate) fn complete(cluster: &mut ClusterConfig, identity: &StoredIdentity) -> Reach {
    let own = identity.peers.iter().find(|(id, _)| *id == identity.node);
    let last = own.and_then(|(_, address)| address.parse::<SocketAddr>().ok());
    let machine = Machine {
        source_towards: socket::source_towards,
        is_own: socket::is_own,
    };
    machine.complete(cluster, peers(identity), last.map(|it| it.ip()))
}

/// The questions to the kernel, which tests replace.
struct Machine {
    source_towards: fn(SocketAddr) -> io::Result<IpAddr>,
    is_own: fn(IpAddr) -> bool,
}

impl Machine {
    /// `last` is the address that the membership has for this node.
    fn complete(
        &self,
        cluster: &mut ClusterConfig,
        mut peers: Vec<SocketAddr>,
        last: Option<IpAddr>,
    ) -> Reach {
        if self.sources(&peers).is_empty() {
            let named = cluster.join.iter().map(|it| it.parse::<HostPort>());
            peers.extend(named.flatten().flat_map(|it| it.addresses().to_vec()));
        }
        let is_default = cluster.listen == ClusterConfig::default().listen;
        cluster.listen.prefer(|it| (self.is_own)(it.ip()));
        if let Some(advertise) = &mut cluster.advertise {
            advertise.prefer(|it| (self.source_towards)(it).is_ok());
        }
        let reach = match peers.first() {
            None if cluster.join.is_empty() => {
                if expects_other_machines(cluster) && !self.sources(&OUTSIDE).is_empty() {
                    self.complete_for_remote(cluster, is_default, &OUTSIDE, last)
                } else {
                    Reach::Local
                }
            }
            Some(&peer) if peers.iter().all(|it| self.is_here(*it)) => {
                complete_for_local(cluster, is_default, peer);
                Reach::Local
            }
            _ => self.complete_for_remote(cluster, is_default, &peers, last),
        };
        let listen = cluster.listen.address;
        let needs_ipv6 =
            cluster.advertised().address.is_ipv6() || peers.iter().any(SocketAddr::is_ipv6);
        if listen.ip() == Ipv4Addr::UNSPECIFIED && needs_ipv6 {
            cluster.listen = SocketAddr::new(socket::ANY, listen.port()).into();
        }
        reach
    }

    fn complete_for_remote(
        &self,
        cluster: &mut ClusterConfig,
        is_default: bool,
        peers: &[SocketAddr],
        last: Option<IpAddr>,
    ) -> Reach {
        let port = cluster.listen.address.port();
        let sources = self.sources(peers);
        let is_useful = |address: SocketAddr| {
            !address.ip().is_loopback()
                && sources.iter().any(|it| it.is_ipv6() == address.is_ipv6())
        };
        if is_default {
            cluster.listen = SocketAddr::new(socket::ANY, port).into();
        }
        let listen = &mut cluster.listen;
        listen.prefer(|it| is_useful(it) && (self.is_own)(it.ip()));
        let listen = listen.address;
        let is_any = listen.ip().is_unspecified();
        if let Some(advertise) = &mut cluster.advertise {
            advertise.prefer(|it| is_useful(it) && (is_any || it.is_ipv6() == listen.is_ipv6()));
        }
        // A machine's own name often resolves to loopback.
        let given = cluster.advertised().address.ip();
        if !given.is_unspecified() && (!given.is_loopback() || listen.ip().is_loopback()) {
            return Reach::Remote;
        }
        // Peers that this node has no route to may still dial it, in the other family.
        let last = last.filter(|it| !it.is_loopback() && (self.is_own)(*it));
        let bound = (!is_any).then_some(listen.ip());
        let Some(own) = bound.or(sources.first().copied()).or(last) else {
            cluster.listen = SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into();
            cluster.advertise = None;
            return Reach::Waiting;
        };
        let own = SocketAddr::new(own, port);
        match &mut cluster.advertise {
            Some(named) if named.name().is_some() => named.address = own,
            other => *other = Some(own.into()),
        }
        Reach::Remote
    }

    /// Returns the addresses from which this machine reaches those of `peers` that are on other machines.
    fn sources(&self, peers: &[SocketAddr]) -> Vec<IpAddr> {
        let remote = peers.iter().filter(|it| !self.is_here(**it));
        let usable = remote.filter_map(|peer| {
            let source = (self.source_towards)(*peer).ok()?;
            socket::can_respond(peer.ip(), source).then_some(source)
        });
        usable.collect()
    }

    fn is_here(&self, peer: SocketAddr) -> bool {
        peer.ip().is_loopback() || (self.source_towards)(peer).ok() == Some(peer.ip())
    }
}

/// Returns whether a node listens on all addresses, and advertises a host name that resolves to loopback only here.
fn expects_other_machines(cluster: &ClusterConfig) -> bool {
    let advertised = cluster.advertised();
    let is_host_name = advertised
        .name()
        .is_some_and(|it| !it.starts_with("localhost:"));
    is_host_name
        && advertised.address.ip().is_loopback()
        && cluster.listen.address.ip().is_unspecified()
}

/// All peers are on this machine, like `peer`.
fn complete_for_local(cluster: &mut ClusterConfig, is_default: bool, peer: SocketAddr) {
    let port = cluster.listen.address.port();
    let loopback = match peer {
        SocketAddr::V4(_) => IpAddr::from(Ipv4Addr::LOCALHOST),
        SocketAddr::V6(_) => IpAddr::from(Ipv6Addr::LOCALHOST),
    };
    if is_default {
        cluster.listen = SocketAddr::new(loopback, port).into();
    }
    cluster.listen.prefer(|it| it.is_ipv6() == peer.is_ipv6());
    if cluster.advertised().address.ip().is_unspecified() {
        let is_loopback = peer.ip().is_loopback();
        let own = if is_loopback { loopback } else { peer.ip() };
        cluster.advertise = Some(SocketAddr::new(own, port).into());
    }
}

/// Returns the stored addresses of the other nodes that can be dialled.
fn peers(identity: &StoredIdentity) -> Vec<SocketAddr> {
    let addresses = identity.other_nodes().into_iter().map(|(_, it)| it);
    let dialable = addresses.filter(|it| !is_outbound_only(*it));
    dialable.map(socket::canonical).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const V4: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 168, 1, 2));
    const V6: IpAddr = IpAddr::V6(Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 2));
    const IPV4_ONLY: Machine = Machine {
        source_towards: |peer| route(peer.is_ipv4(), V4),
        is_own: |ip| ip == V4,
    };
    const IPV6_ONLY: Machine = Machine {
        source_towards: |peer| route(peer.is_ipv6(), V6),
        is_own: |ip| ip == V6,
    };
    const LINK_LOCAL_ONLY: Machine = Machine {
        source_towards: |_| Ok([169, 254, 0, 2].into()),
        is_own: |_| false,
    };
    const WAITING: &str = "Waiting 127.0.0.1:7001 127.0.0.1:7001";

    fn route(exists: bool, source: IpAddr) -> io::Result<IpAddr> {
        let found = exists.then_some(source);
        found.ok_or_else(|| io::ErrorKind::NetworkUnreachable.into())
    }

    fn chosen(machine: &Machine, settings: &str, stored: &[&str], last: Option<IpAddr>) -> String {
        let mut cluster: ClusterConfig = toml::from_str(settings).unwrap();
        let stored = stored.iter().map(|it| it.parse().unwrap()).collect();
        let reach = machine.complete(&mut cluster, stored, last);
        format!("{reach:?} {} {}", cluster.listen, cluster.advertised())
    }

    #[test]
    fn only_a_node_with_remote_peers_leaves_the_loopback_interface() {
        let loopback = "Local 127.0.0.1:7001 127.0.0.1:7001";
        let private = "Remote [::]:7001 192.168.1.2:7001";
        for (settings, expected) in [
            ("", loopback),
            ("join = ['127.0.0.1:7002']", loopback),
            ("join = ['[::1]:7002']", "Local [::1]:7001 [::1]:7001"),
            ("join = ['192.168.1.2:7002']", loopback),
            ("join = ['192.0.2.1:7001']", private),
            ("join = ['[::ffff:192.0.2.1]:7001']", private),
            ("join = ['127.0.0.1:7002', '192.0.2.1:7001']", private),
            (
                "join = ['192.0.2.1:7001']\nadvertise = '127.0.1.1:7001'",
                private,
            ),
            (
                "join = ['192.0.2.1:7001']\nadvertise = '192.0.2.9:7001'",
                "Remote [::]:7001 192.0.2.9:7001",
            ),
            (
                "join = ['192.0.2.1:7001']\nlisten = '0.0.0.0:7001'",
                "Remote 0.0.0.0:7001 192.168.1.2:7001",
            ),
            (
                "join = ['192.0.2.1:7001']\nlisten = '10.0.0.1:7'",
                "Remote 10.0.0.1:7 10.0.0.1:7",
            ),
        ] {
            assert_eq!(chosen(&IPV4_ONLY, settings, &[], None), expected);
        }
    }

    #[test]
    fn any_peer_with_a_route_decides_the_family() {
        let expected = "Remote [::]:7001 [fd00::2]:7001";
        let ipv4 = ["192.0.2.1:7001"];
        let both = [ipv4[0], "[2001:db8::1]:7001"];
        let join = "join = ['[2001:db8::1]:7001']";
        assert_eq!(chosen(&IPV6_ONLY, "", &both, None), expected);
        assert_eq!(chosen(&IPV6_ONLY, join, &ipv4, None), expected);
        assert_eq!(chosen(&IPV6_ONLY, "", &ipv4, Some(V6)), expected);
        let listen = "listen = '0.0.0.0:7001'";
        assert_eq!(chosen(&IPV6_ONLY, listen, &both, None), expected);
    }

    #[test]
    fn a_node_without_an_address_is_hidden_from_its_peers() {
        let stored = ["192.0.2.1:7001"];
        for settings in ["", "listen = ':7001'", "advertise = '127.0.1.1:7001'"] {
            assert_eq!(chosen(&IPV6_ONLY, settings, &stored, Some(V4)), WAITING);
            assert_eq!(chosen(&LINK_LOCAL_ONLY, settings, &stored, None), WAITING);
        }
    }

    #[test]
    fn a_wildcard_needs_a_peer_or_an_address_to_advertise() {
        let checked = |settings| check(&toml::from_str(settings).unwrap(), None);
        assert!(checked("listen = ':7001'\njoin = ['192.0.2.1:7001']").is_ok());
        for settings in ["listen = ':7001'", "advertise = ':7001'\njoin = ['a:1']"] {
            let error = checked(settings).unwrap_err();
            assert!(error.to_string().contains("--cluster-advertise"));
        }
    }
}
