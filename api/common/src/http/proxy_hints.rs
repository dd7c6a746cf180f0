//! Warns once about each misconfiguration of a reverse proxy. These cause broken URLs, or make all clients of the
//! proxy share one client's limits.
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use http::header::HOST;
use http::{Extensions, HeaderMap};
use parking_lot::Mutex;

use crate::http::address::{ConnectionInfo, Origin};
use crate::http::forwarded;

/// The maximum number of lines. Clients can also send these headers.
const HINTS_MAX: usize = 16;

/// The hints that were logged.
#[derive(Debug, Default)]
pub struct ProxyHints(Mutex<BTreeSet<(IpAddr, MissingSetting)>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum MissingSetting {
    /// This node does not trust the proxy.
    Trust,
    /// The proxy does not tell whether the client uses HTTPS.
    Scheme,
    /// The proxy replaces the host name by this node's address, or by its own name for the nodes.
    Host,
    /// The proxy does not send the addresses of its clients.
    Address,
}

impl ProxyHints {
    /// Looks at a request from a client, and logs what is missing. `has_public_url`: links do not depend on
    /// the proxy.
    pub fn look(
        &self,
        extensions: &Extensions,
        headers: &HeaderMap,
        origin: &Origin,
        has_public_url: bool,
    ) {
        let Some(peer) = extensions.get::<ConnectionInfo>() else {
            return;
        };
        let address = peer.address.ip().to_canonical();
        for missing in missing(peer, headers, origin.is_proxied, has_public_url) {
            if self.is_new(address, missing) {
                tracing::warn!(peer = %address, "{}", missing.advice());
            }
        }
    }

    fn is_new(&self, peer: IpAddr, missing: MissingSetting) -> bool {
        let mut logged = self.0.lock();
        logged.len() < HINTS_MAX && logged.insert((peer, missing))
    }
}

impl MissingSetting {
    fn advice(self) -> &'static str {
        match self {
            Self::Trust => {
                "ignoring proxy headers from an untrusted peer: if it is your proxy, add its address to \
                 api.trusted_proxies; otherwise links may begin with http:// and its clients share one limit"
            }
            Self::Scheme => {
                "this proxy does not forward the client's scheme, so links begin with http://: configure it to send \
                 X-Forwarded-Proto, or set api.public_url"
            }
            Self::Host => {
                "this proxy sends this node's internal address as the host, so links point there: configure it \
                 to send X-Forwarded-Host, or set api.public_url"
            }
            Self::Address => {
                "this proxy does not forward client addresses, so all its clients share one limit: configure it \
                 to send X-Forwarded-For"
            }
        }
    }
}

/// Returns all settings that this request shows to be missing.
fn missing(
    peer: &ConnectionInfo,
    headers: &HeaderMap,
    is_proxied: bool,
    has_public_url: bool,
) -> impl Iterator<Item = MissingSetting> {
    let needs_links = is_proxied && !has_public_url;
    let is_named = || forwarded::host(headers).is_some();
    let has_address = || forwarded::addresses(headers).next().flatten().is_some();
    let found = [
        (
            MissingSetting::Trust,
            !is_proxied && forwarded::is_any(headers),
        ),
        (
            MissingSetting::Scheme,
            needs_links && forwarded::scheme(headers).is_none() && !peer.is_secure,
        ),
        (
            MissingSetting::Host,
            needs_links && !is_named() && has_inner_host(peer, headers),
        ),
        (MissingSetting::Address, is_proxied && !has_address()),
    ];
    let found = found.into_iter().filter(|(_, is_missing)| *is_missing);
    found.map(|(setting, _)| setting)
}

/// Returns whether the request names a host that only the proxy can use. By default, nginx sends the address in
/// its configuration, or the name of a group of nodes, which has no dot.
fn has_inner_host(peer: &ConnectionInfo, headers: &HeaderMap) -> bool {
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = host.unwrap_or_default();
    match host.parse::<SocketAddr>() {
        Ok(address) => peer.here.is_some_and(|here| {
            here.ip().to_canonical() == address.ip() && here.port() == address.port()
        }),
        Err(_) => !host.is_empty() && !host.contains(['.', '[']) && !host.starts_with("localhost"),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::time::Instant;

    use super::MissingSetting::{Address, Host, Scheme, Trust};
    use super::*;
    use crate::limits::connections::Usage;

    #[test]
    fn each_missing_setting_is_found() {
        let peer = ConnectionInfo {
            address: "10.0.0.1:50000".parse().unwrap(),
            here: Some("10.0.0.2:8080".parse().unwrap()),
            round_trip: None,
            file_slot: None,
            usage: Arc::new(Usage::new(Instant::now())),
            is_secure: false,
        };
        let own = ("host", "10.0.0.2:8080");
        let name = ("host", "yin.example");
        let group = ("host", "yin_nodes");
        let local = ("host", "localhost:8443");
        let https = ("x-forwarded-proto", "https");
        let host = ("x-forwarded-host", "yin.example");
        let address = ("x-forwarded-for", "1.2.3.4");
        let real_address = ("x-real-ip", "1.2.3.4");
        for (pairs, is_proxied, has_public_url, expected) in [
            (vec![own], false, false, vec![]),
            (vec![own, https], false, true, vec![Trust]),
            (vec![own, real_address], false, false, vec![Trust]),
            (vec![name, address], true, false, vec![Scheme]),
            (vec![own, https, address], true, false, vec![Host]),
            (vec![own, https, host, address], true, false, vec![]),
            (vec![name, https, address], true, false, vec![]),
            (vec![own, address], true, true, vec![]),
            (vec![name, https], true, false, vec![Address]),
            // What nginx sends unless it is told otherwise, without and with a group of nodes.
            (vec![own], true, false, vec![Scheme, Host, Address]),
            (vec![group], true, false, vec![Scheme, Host, Address]),
            (vec![local, https, address], true, false, vec![]),
        ] {
            let headers = pairs
                .iter()
                .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
                .collect();
            let found: Vec<_> = missing(&peer, &headers, is_proxied, has_public_url).collect();
            assert_eq!(found, expected, "{pairs:?}");
        }
        // A proxy that uses HTTPS here serves clients with HTTPS.
        let secure = ConnectionInfo {
            is_secure: true,
            ..peer
        };
        let headers = HeaderMap::from_iter([(HOST, "yin.example".parse().unwrap())]);
        let found: Vec<_> = missing(&secure, &headers, true, false).collect();
        assert_eq!(found, [Address]);
    }
}
