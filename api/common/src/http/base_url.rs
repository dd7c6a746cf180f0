//! The prefix of absolute URLs: the configured one, or the host that the client used.
use std::net::SocketAddr;
use std::sync::Arc;

use http::HeaderMap;
use http::header::HOST;
use http::uri::{Authority, Uri};

use crate::http::address::Origin;
use crate::http::forwarded;

/// The longest name in the DNS with a final dot, and a port. Response headers repeat the authority.
const AUTHORITY_BYTES_MAX: usize = 254 + ":65535".len();

/// A URL's scheme, authority and optional path prefix, without a trailing slash. Nothing in it
/// needs an escape in JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BaseUrl(Arc<str>);

impl BaseUrl {
    /// Reads a configured URL.
    pub fn parse(url: &str) -> Result<Self, String> {
        let uri: Uri = url
            .parse()
            .map_err(|error| format!("it is not a URL: {error}"))?;
        match (uri.scheme_str(), uri.authority(), uri.query()) {
            (Some("http" | "https"), Some(authority), None)
                if is_plain(authority) && !needs_escape(url) =>
            {
                Ok(Self(url.trim_end_matches('/').into()))
            }
            _ => Err(
                "it is not of the form https://host, http://host:port or https://host/prefix"
                    .to_owned(),
            ),
        }
    }

    /// For a URL that was validated before it was stored.
    pub fn stored(url: &str) -> Self {
        Self(url.into())
    }

    /// Returns the base URL that the client used to reach this node; `None` without a valid host.
    ///
    /// The `X-Forwarded-*` headers of a trusted proxy take precedence.
    pub fn of_request(uri: &Uri, headers: &HeaderMap, origin: &Origin) -> Option<Self> {
        let proxied = origin.is_proxied.then_some(headers);
        let is_secure = proxied
            .and_then(forwarded::scheme)
            .map_or(origin.is_secure, |scheme| {
                scheme.eq_ignore_ascii_case("https")
            });
        let scheme = scheme(is_secure);
        let host = proxied
            .and_then(forwarded::host)
            .or_else(|| uri.authority().map(Authority::as_str))
            .or_else(|| headers.get(HOST)?.to_str().ok())?;
        let authority: Authority = host.parse().ok()?;
        if !is_plain(&authority) {
            return None;
        }
        // Some proxies send the port in a separate header. If another proxy in front of them terminates TLS, they
        // send their own port, such as 80, with the client's scheme. So ports 80 and 443 are ignored.
        let port = proxied
            .and_then(forwarded::port)
            .filter(|port| authority.port().is_none() && ![80, 443].contains(port));
        Some(Self(match port {
            Some(port) => format!("{scheme}://{authority}:{port}").into(),
            None => [scheme, "://", host].concat().into(),
        }))
    }

    /// For a client that names no host: the address that it reached.
    pub fn at(address: SocketAddr, is_secure: bool) -> Self {
        let address = SocketAddr::new(address.ip().to_canonical(), address.port());
        Self(format!("{}://{address}", scheme(is_secure)).into())
    }

    /// For a client of which not even that address is known.
    pub fn localhost() -> Self {
        Self("http://localhost".into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

fn scheme(is_secure: bool) -> &'static str {
    if is_secure { "https" } else { "http" }
}

fn needs_escape(url: &str) -> bool {
    url.chars()
        .any(|character| character.is_control() || matches!(character, '"' | '\\'))
}

/// Returns whether this is only a host and perhaps a port: no user name, and nothing that could
/// break out of the URL.
fn is_plain(authority: &Authority) -> bool {
    let host = authority.host();
    let is_host = host
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte));
    let text = authority.as_str();
    is_host && !host.is_empty() && !text.contains('@') && text.len() <= AUTHORITY_BYTES_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        pairs
            .iter()
            .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
            .collect()
    }

    fn base_url_of(uri: &str, pairs: &[(&'static str, &str)], is_proxied: bool) -> Option<String> {
        reached(uri, pairs, is_proxied, false)
    }

    fn reached(
        uri: &str,
        pairs: &[(&'static str, &str)],
        is_proxied: bool,
        is_secure: bool,
    ) -> Option<String> {
        let origin = Origin {
            address: [10, 0, 0, 1].into(),
            client: None,
            is_proxied,
            is_secure,
        };
        BaseUrl::of_request(&uri.parse().unwrap(), &headers(pairs), &origin)
            .map(|base| base.as_str().to_owned())
    }

    #[test]
    fn a_configured_base_has_a_scheme_and_a_host() {
        assert_eq!(
            BaseUrl::parse("http://a:8080/").unwrap().as_str(),
            "http://a:8080"
        );
        assert_eq!(
            BaseUrl::parse("https://a/p/").unwrap().as_str(),
            "https://a/p"
        );
        for wrong in [
            "a:8080",
            "/p",
            "ftp://a",
            "https://u@a",
            "https://a?b=c",
            "https://",
            "https://a/\"b",
        ] {
            assert!(BaseUrl::parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_clients_own_host_is_used() {
        let host = [("host", "10.0.2.2:8080")];
        assert_eq!(
            base_url_of("/", &host, false).unwrap(),
            "http://10.0.2.2:8080"
        );
        assert_eq!(
            base_url_of("/", &[("host", "[::1]:80")], false).unwrap(),
            "http://[::1]:80"
        );
        assert_eq!(
            base_url_of("http://h2.example/x", &[], false).unwrap(),
            "http://h2.example"
        );
    }

    #[test]
    fn https_to_this_node_makes_links_with_https() {
        let host = ("host", "yin.example:8443");
        let plain = ("x-forwarded-proto", "http");
        for (pairs, is_proxied, scheme) in [
            (vec![host], false, "https"),
            (vec![host, plain], false, "https"),
            (vec![host], true, "https"),
            // The client's own way counts, not the proxy's.
            (vec![host, plain], true, "http"),
        ] {
            let base = reached("/", &pairs, is_proxied, true).unwrap();
            assert_eq!(base, format!("{scheme}://yin.example:8443"), "{pairs:?}");
        }
    }

    #[test]
    fn a_host_that_is_none_is_not_repeated() {
        for wrong in ["u@h", "a/b", "a b", "", "a\"b", "a<b>", "a,b", "a%2e"] {
            assert_eq!(base_url_of("/", &[("host", wrong)], false), None, "{wrong}");
        }
        assert_eq!(base_url_of("/", &[], false), None);
    }

    #[test]
    fn forwarded_headers_count_only_from_a_trusted_proxy() {
        let pairs = [
            ("host", "inner:8080"),
            ("x-forwarded-host", "outer.example, inner"),
            ("x-forwarded-proto", "https"),
        ];
        assert_eq!(
            base_url_of("/", &pairs, false).unwrap(),
            "http://inner:8080"
        );
        assert_eq!(
            base_url_of("/", &pairs, true).unwrap(),
            "https://outer.example"
        );
    }

    #[test]
    fn proxies_name_scheme_and_port_in_several_ways() {
        let host = ("host", "outer.example");
        let port = |port| ("x-forwarded-port", port);
        let https = ("x-forwarded-proto", "HTTPS");
        for (pairs, expected) in [
            (vec![host, https], "https://outer.example"),
            (vec![host, https, port("443")], "https://outer.example"),
            (vec![host, https, port("80")], "https://outer.example"),
            (
                vec![host, https, port("8443")],
                "https://outer.example:8443",
            ),
            (vec![host, port("80")], "http://outer.example"),
            (vec![host, port("x")], "http://outer.example"),
            (
                vec![("host", "outer.example:1"), port("2")],
                "http://outer.example:1",
            ),
            (
                vec![
                    ("host", "inner"),
                    (
                        "forwarded",
                        "for=1.2.3.4;Proto=https;host=\"outer.example:8443\", for=::1",
                    ),
                ],
                "https://outer.example:8443",
            ),
            (
                // A proxy that sends X-Forwarded-* may pass on what the client says in this header.
                vec![host, https, ("forwarded", "proto=http;host=evil.example")],
                "https://outer.example",
            ),
        ] {
            assert_eq!(
                base_url_of("/", &pairs, true).unwrap(),
                expected,
                "{pairs:?}"
            );
            assert!(
                base_url_of("/", &pairs, false)
                    .unwrap()
                    .starts_with("http://")
            );
        }
    }
}
