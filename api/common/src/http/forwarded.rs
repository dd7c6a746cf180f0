//! Parses the `X-Forwarded-*` headers and `Forwarded` (RFC 7239).
//!
//! Callers must first check that the peer is a trusted proxy. Many proxies pass on a `Forwarded` header that the
//! client forged, so it is used only if the others are absent.
use http::HeaderMap;
use http::header::{FORWARDED, HeaderName};

pub(crate) const FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
pub(crate) const HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
pub(crate) const PORT: HeaderName = HeaderName::from_static("x-forwarded-port");
pub(crate) const PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");

/// Returns the host that the client used, perhaps with a port.
pub(crate) fn host(headers: &HeaderMap) -> Option<&str> {
    first(headers, &HOST, "host")
}

/// Returns the scheme that the client used, in any case.
pub(crate) fn scheme(headers: &HeaderMap) -> Option<&str> {
    first(headers, &PROTO, "proto")
}

/// Returns the port that the client used.
pub(crate) fn port(headers: &HeaderMap) -> Option<u16> {
    element(headers.get(PORT)?.to_str().ok()?).parse().ok()
}

/// Returns the addresses through which the request came, the nearest one first. `None` stands for one that
/// is not told.
pub(crate) fn addresses(headers: &HeaderMap) -> impl Iterator<Item = Option<&str>> {
    let is_standard = is_standard(headers);
    let name = if is_standard { FORWARDED } else { FOR };
    let values = headers.get_all(name).into_iter().rev();
    values
        .flat_map(|value| value.to_str().unwrap_or_default().rsplit(','))
        .map(move |element| {
            if is_standard {
                parameter(element, "for")
            } else {
                Some(element.trim())
            }
        })
}

/// Returns whether the request has any header of a proxy.
pub(crate) fn is_any(headers: &HeaderMap) -> bool {
    let others = [FORWARDED, PORT, REAL_IP];
    has_common(headers) || others.iter().any(|name| headers.contains_key(name))
}

fn has_common(headers: &HeaderMap) -> bool {
    [FOR, HOST, PROTO]
        .iter()
        .any(|name| headers.contains_key(name))
}

/// Returns whether only the header of the standard is there.
fn is_standard(headers: &HeaderMap) -> bool {
    headers.contains_key(FORWARDED) && !has_common(headers)
}

/// Returns what the outermost proxy says. Further ones append. An empty text is none: some proxies send a header
/// whose value they lack.
fn first<'a>(headers: &'a HeaderMap, name: &HeaderName, parameter_name: &str) -> Option<&'a str> {
    let reported = if is_standard(headers) {
        let value = headers.get(FORWARDED)?.to_str().ok()?;
        parameter(element(value), parameter_name)
    } else {
        Some(element(headers.get(name)?.to_str().ok()?))
    };
    reported.filter(|reported| !reported.is_empty())
}

fn element(value: &str) -> &str {
    value.split(',').next().unwrap_or_default().trim()
}

/// Returns a parameter of an element such as `for="[::1]:80";proto=https`.
fn parameter<'a>(element: &'a str, name: &str) -> Option<&'a str> {
    element.split(';').find_map(|pair| {
        let (key, value) = pair.split_once('=')?;
        let is_wanted = key.trim().eq_ignore_ascii_case(name);
        is_wanted.then(|| value.trim().trim_matches('"'))
    })
}
