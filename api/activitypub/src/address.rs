//! URLs of other servers, and the parts of them that decide ownership and limits.

use std::net::Ipv4Addr;

use public_suffix::{DEFAULT_PROVIDER, EffectiveTLDProvider};
use url::{Position, Url};

/// The maximum length of a URL, before and after normalisation.
pub const MAX_URL_BYTES: usize = 1024;

/// The maximum length of a DNS name.
const MAX_HOST_BYTES: usize = 253;

/// Parses and normalises an HTTP or HTTPS URL without credentials.
///
/// A host with a trailing dot is rejected, because this second spelling would evade domain blocks.
/// The caller decides whether to permit plain HTTP, ports and IP addresses.
pub fn parse_url(text: &str) -> Option<Url> {
    if text.len() > MAX_URL_BYTES || text.contains(char::is_control) {
        return None;
    }
    let url = Url::parse(text).ok()?;
    let is_label = |label: &str| {
        !label.is_empty()
            && label
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    };
    let is_valid = matches!(url.scheme(), "http" | "https")
        && url.username().is_empty()
        && url.password().is_none()
        && url.as_str().len() <= MAX_URL_BYTES
        && host(&url).len() <= MAX_HOST_BYTES
        && url
            .domain()
            .is_none_or(|domain| domain.split('.').all(is_label));
    is_valid.then_some(url)
}

/// Tells whether scheme, host and port are equal.
pub fn same_origin(a: &Url, b: &Url) -> bool {
    a.origin() == b.origin()
}

/// Returns the host in lower case and Punycode, without a port.
pub fn host(url: &Url) -> &str {
    url.host_str().unwrap_or_default()
}

/// Returns the host and any non-default port, as in the `Host` header.
pub fn authority(url: &Url) -> &str {
    &url[Position::BeforeHost..Position::AfterPort]
}

/// Returns the part of a [`host`] that its owner had to register, such as `example.co.uk`.
///
/// An IP address or a public suffix is returned unchanged.
pub fn registrable_domain(host: &str) -> &str {
    if host.parse::<Ipv4Addr>().is_ok() {
        return host;
    }
    DEFAULT_PROVIDER
        .effective_tld_plus_one(host)
        .unwrap_or(host)
}
