//! Determines the client's IP address, also behind trusted proxies, and derives the key for per-client limits.
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use http::{Extensions, HeaderMap};
use ipnet::IpNet;

use crate::http::forwarded;
use crate::http::sendfile::FileSlot;
use crate::limits::connections::Usage;

/// The trusted proxies: only their `X-Forwarded-*` headers are used.
#[derive(Clone, Debug, Default)]
pub struct Networks(Vec<IpNet>);

impl Networks {
    /// Reads addresses (`10.1.2.3`, `::1`) and networks (`10.0.0.0/8`).
    pub fn parse(texts: &[String]) -> Result<Self, String> {
        texts
            .iter()
            .map(|text| network(text))
            .collect::<Result<_, _>>()
            .map(Self)
    }

    pub(crate) fn contains(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.0.iter().any(|network| network.contains(&address))
    }
}

fn network(text: &str) -> Result<IpNet, String> {
    let (address, bits) = match text.split_once('/') {
        Some((address, bits)) => (address, Some(bits)),
        None => (text, None),
    };
    let address: IpAddr = address
        .parse()
        .map_err(|_| format!("{text} is neither an address nor a network such as 10.0.0.0/8"))?;
    let host = IpNet::from(address);
    let Some(bits) = bits else {
        return Ok(address.to_canonical().into());
    };
    let most = host.max_prefix_len();
    bits.parse()
        .ok()
        .and_then(|bits| IpNet::new(address, bits).ok())
        .ok_or_else(|| format!("{text}: the prefix length must be 0..={most}"))
}

/// The connection that a request came on.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    pub address: SocketAddr,
    /// The local address that the peer connected to.
    pub here: Option<SocketAddr>,
    /// The round trip to the peer, which may be a proxy. `None` if it is not known.
    pub round_trip: Option<Duration>,
    pub usage: Arc<Usage>,
    /// The peer uses HTTPS.
    pub is_secure: bool,
    /// Set only for plain HTTP/1, which can use `sendfile`.
    pub file_slot: Option<FileSlot>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    pub address: IpAddr,
    /// The key for the client's share of this node. `None`: a trusted proxy that names no client.
    pub client: Option<IpAddr>,
    /// The peer is a trusted proxy.
    pub is_proxied: bool,
    /// The peer uses HTTPS.
    pub is_secure: bool,
}

impl Origin {
    /// Finds the client's address: the peer's, or the nearest one behind trusted proxies.
    pub fn of(extensions: &Extensions, headers: &HeaderMap, proxies: &Networks) -> Self {
        let connection = extensions.get::<ConnectionInfo>();
        let peer = connection
            .map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |peer| peer.address.ip())
            .to_canonical();
        let is_proxied = proxies.contains(peer);
        let address = if is_proxied {
            nearest_untrusted(headers, proxies).unwrap_or(peer)
        } else {
            peer
        };
        let is_proxy = is_proxied && proxies.contains(address);
        Self {
            address,
            client: (!is_proxy).then(|| subnet(address)),
            is_proxied,
            is_secure: connection.is_some_and(|peer| peer.is_secure),
        }
    }
}

/// Returns the nearest forwarded address that is not a trusted proxy. Proxies append on the right. What is
/// left of the first unknown address may be forged.
fn nearest_untrusted(headers: &HeaderMap, proxies: &Networks) -> Option<IpAddr> {
    let mut nearest = None;
    for text in forwarded::addresses(headers) {
        let address = parse(text?)?.to_canonical();
        nearest = Some(address);
        if !proxies.contains(address) {
            return nearest;
        }
    }
    nearest
}

/// Some proxies append the port, and IPv6 addresses may stand in brackets.
fn parse(text: &str) -> Option<IpAddr> {
    let address = text.parse::<IpAddr>().ok();
    address
        .or_else(|| Some(text.parse::<SocketAddr>().ok()?.ip()))
        .or_else(|| text.strip_prefix('[')?.strip_suffix(']')?.parse().ok())
}

/// Returns the key for limits: the IPv4 address, or the /64 of an IPv6 address.
pub fn subnet(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => {
            IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)))
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    fn networks(texts: &[&str]) -> Networks {
        Networks::parse(
            &texts
                .iter()
                .map(|text| (*text).to_owned())
                .collect::<Vec<_>>(),
        )
        .unwrap()
    }

    fn origin(peer: &str, forwarded: &[&str], proxies: &[&str]) -> String {
        let mut extensions = Extensions::new();
        extensions.insert(ConnectionInfo {
            address: SocketAddr::new(peer.parse().unwrap(), 1),
            here: None,
            round_trip: None,
            file_slot: None,
            usage: Arc::new(Usage::new(Instant::now())),
            is_secure: false,
        });
        let headers = forwarded
            .iter()
            .map(|value| ("x-forwarded-for".parse().unwrap(), value.parse().unwrap()))
            .collect();
        Origin::of(&extensions, &headers, &networks(proxies))
            .address
            .to_string()
    }

    #[test]
    fn networks_contain_what_they_should() {
        let some = networks(&["10.0.0.0/8", "::1", "fd00::/8", "192.168.1.7"]);
        for inside in [
            "10.255.0.1",
            "::1",
            "fd12::9",
            "192.168.1.7",
            "::ffff:10.0.0.1",
        ] {
            assert!(some.contains(inside.parse().unwrap()), "{inside}");
        }
        for outside in ["11.0.0.1", "::2", "fe80::1", "192.168.1.8"] {
            assert!(!some.contains(outside.parse().unwrap()), "{outside}");
        }
        assert!(networks(&["10.1.2.3/8"]).contains("10.0.0.1".parse().unwrap()));
        for invalid in ["10.0.0.0/33", "::/129", "10.0.0.0/", "010.0.0.0/8"] {
            assert!(network(invalid).is_err(), "{invalid}");
        }
        let all = networks(&["0.0.0.0/0", "::/0"]);
        assert!(
            all.contains("1.2.3.4".parse().unwrap()) && all.contains("2001::1".parse().unwrap())
        );
    }

    #[test]
    fn forwarded_addresses_count_only_from_trusted_proxies() {
        assert_eq!(origin("1.1.1.1", &["9.9.9.9"], &[]), "1.1.1.1");
        assert_eq!(origin("10.0.0.1", &["9.9.9.9"], &["10.0.0.0/8"]), "9.9.9.9");
        assert_eq!(
            origin("10.0.0.1", &["6.6.6.6, 9.9.9.9, 10.0.0.2"], &["10.0.0.0/8"]),
            "9.9.9.9"
        );
        assert_eq!(
            origin("10.0.0.1", &["6.6.6.6", "9.9.9.9:4711"], &["10.0.0.0/8"]),
            "9.9.9.9"
        );
        assert_eq!(
            origin("10.0.0.1", &["nonsense"], &["10.0.0.0/8"]),
            "10.0.0.1"
        );
        assert_eq!(origin("10.0.0.1", &[], &["10.0.0.0/8"]), "10.0.0.1");
    }

    #[test]
    fn the_standard_header_counts_only_without_the_common_ones() {
        let of = |pairs: &[(&'static str, &str)]| {
            let pairs = pairs.iter();
            let headers = pairs
                .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
                .collect();
            nearest_untrusted(&headers, &networks(&["10.0.0.0/8"])).map(|it| it.to_string())
        };
        let standard = (
            "forwarded",
            "for=6.6.6.6, For=\"[2001:db8::1]:4711\";proto=https, for=10.0.0.2",
        );
        assert_eq!(of(&[standard]).unwrap(), "2001:db8::1");
        let common = ("x-forwarded-for", "9.9.9.9");
        assert_eq!(of(&[standard, common]).unwrap(), "9.9.9.9");
        assert_eq!(of(&[standard, ("x-forwarded-proto", "https")]), None);
        assert_eq!(of(&[("forwarded", "for=unknown")]), None);
        assert_eq!(of(&[("forwarded", "for=\"[::1]\"")]).unwrap(), "::1");
    }

    #[test]
    fn an_ipv6_subnet_is_a_64() {
        let of = |text: &str| subnet(text.parse().unwrap()).to_string();
        assert_eq!(of("2001:db8:1:2:3:4:5:6"), "2001:db8:1:2::");
        assert_eq!(of("1.2.3.4"), "1.2.3.4");
    }
}
