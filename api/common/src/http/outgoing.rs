//! What the clients for other servers share. A URL that a stranger chose must not lead into the node's own network.
use std::error::Error;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use http::HeaderMap;
use http::header::{DATE, HeaderName, RETRY_AFTER};
use jiff::Timestamp;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::sync::Semaphore;

use crate::http::address::Networks;

/// From IANA's registries of special-purpose addresses. The last three leave only `2000::/3` of IPv6.
const NOT_PUBLIC: &str = "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 \
    192.0.2.0/24 192.88.99.0/24 192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 224.0.0.0/3 \
    2001::/23 2001:db8::/32 2002::/16 3fff::/20 ::/3 4000::/2 8000::/1";

/// Resolves names to their public addresses. The connection uses this very result, so a second lookup cannot
/// redirect it. A proxy, or an IP address in the URL, bypasses the resolver.
pub struct PublicResolver(Arc<Semaphore>);

impl PublicResolver {
    /// Allows `lookups_max` concurrent lookups. Each occupies a thread, even after its request has timed out.
    #[must_use]
    pub fn new(lookups_max: usize) -> Self {
        Self(Arc::new(Semaphore::new(lookups_max)))
    }
}

impl Resolve for PublicResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let lookups = self.0.clone();
        Box::pin(async move {
            let permit = lookups.acquire_owned().await?;
            let all = tokio::task::spawn_blocking(move || {
                let _permit = permit;
                (name.as_str(), 0).to_socket_addrs()
            });
            let public: Vec<SocketAddr> = all.await??.filter(|it| is_public(it.ip())).collect();
            if public.is_empty() {
                return Err("the name has no public address".into());
            }
            Ok(Box::new(public.into_iter()) as Addrs)
        })
    }
}

/// Returns the delay that `Retry-After` asks for. A date counts from the server's own `Date`, if it has sent one.
#[must_use]
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    if let Ok(seconds) = headers.get(RETRY_AFTER)?.to_str().ok()?.parse::<u32>() {
        return Some(Duration::from_secs(seconds.into()));
    }
    let now = date(headers, DATE).unwrap_or_else(Timestamp::now);
    let delay_s = date(headers, RETRY_AFTER)?.as_second() - now.as_second();
    Some(Duration::from_secs(delay_s.try_into().unwrap_or(0)))
}

/// Returns the value of a header that is a date.
#[must_use]
pub fn date(headers: &HeaderMap, name: HeaderName) -> Option<Timestamp> {
    let text = headers.get(name)?.to_str().ok()?;
    Some(jiff::fmt::rfc2822::parse(text).ok()?.timestamp())
}

/// Returns whether `address` belongs to a host on the Internet.
pub fn is_public(address: IpAddr) -> bool {
    static NETWORKS: LazyLock<Networks> = LazyLock::new(|| {
        let networks: Vec<_> = NOT_PUBLIC.split(' ').map(str::to_owned).collect();
        Networks::parse(&networks).expect("the table is valid")
    });
    // In an IPv6-only network, NAT64 maps each IPv4 address into 64:ff9b::/96.
    if let IpAddr::V6(address) = address
        && let [0, 0x64, 0xff, 0x9b, 0, 0, 0, 0, 0, 0, 0, 0, a, b, c, d] = address.octets()
    {
        return !NETWORKS.contains(Ipv4Addr::new(a, b, c, d).into());
    }
    !NETWORKS.contains(address)
}

/// Returns the message of an error, followed by its causes.
pub fn describe(error: &dyn Error) -> String {
    match error.source() {
        Some(cause) => format!("{error}: {}", describe(cause)),
        None => error.to_string(),
    }
}
