//! Socket addresses in settings, given as an IP address or a host name.
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::str::FromStr;
use std::{fmt, io};

use serde::Deserialize;
use tokio::net::TcpListener;
use transport::socket;

/// `HOST:PORT`, or `:PORT` for all interfaces, together with its resolved addresses.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct HostPort {
    text: String,
    /// The address in use. For a name, it is the first of [`Self::addresses`] until [`Self::prefer`] changes it.
    pub(crate) address: SocketAddr,
    addresses: Vec<SocketAddr>,
}

impl HostPort {
    /// Returns the text if it contains a host name, whose address may change.
    pub(crate) fn name(&self) -> Option<&str> {
        let is_number = self.text.starts_with(':') || self.text.parse::<SocketAddr>().is_ok();
        (!is_number).then_some(self.text.as_str())
    }

    /// Returns all its addresses, those of IPv4 first. There is at least one.
    pub(crate) fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Uses the first address that `works`, unless the current one does, or none.
    pub(crate) fn prefer(&mut self, works: impl Fn(SocketAddr) -> bool) {
        let mut all = [self.address].into_iter().chain(self.addresses.clone());
        self.address = all.find(|it| works(*it)).unwrap_or(self.address);
    }

    /// Listens for TCP at the first address that this machine has.
    ///
    /// # Errors
    /// Those of [`socket::tcp`].
    pub(crate) fn listen(&self) -> io::Result<TcpListener> {
        let own = self.addresses.iter().find(|it| socket::is_own(it.ip()));
        TcpListener::from_std(socket::tcp(*own.unwrap_or(&self.address))?)
    }
}

impl From<SocketAddr> for HostPort {
    fn from(address: SocketAddr) -> Self {
        Self {
            text: address.to_string(),
            address,
            addresses: vec![address],
        }
    }
}

impl FromStr for HostPort {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let full = if text.starts_with(':') {
            format!("[::]{text}")
        } else {
            text.to_owned()
        };
        // Without a port, it may be any text, such as a token.
        let has_port =
            |(host, port): (&str, &str)| !host.contains('@') && port.parse::<u16>().is_ok();
        if !text.rsplit_once(':').is_some_and(has_port) {
            return Err("specify HOST:PORT, or [ADDRESS]:PORT for IPv6".to_owned());
        }
        let found = full.to_socket_addrs().map_err(|error| {
            format!(
                "cannot resolve {text:?} ({error}): specify HOST:PORT, or [ADDRESS]:PORT for IPv6"
            )
        })?;
        let mut addresses: Vec<SocketAddr> = found.map(socket::canonical).collect();
        addresses.sort_by_key(SocketAddr::is_ipv6);
        let first = addresses.first();
        Ok(Self {
            text: text.to_owned(),
            address: *first.ok_or_else(|| format!("{text:?} resolves to no address"))?,
            addresses,
        })
    }
}

impl TryFrom<String> for HostPort {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Adds the remedy to an error from opening a listening socket. `flag` chooses its address.
pub(crate) fn with_remedy(error: &io::Error, flag: &str) -> anyhow::Error {
    use std::io::ErrorKind;
    let is_web = matches!(flag, "--http-listen" | "--redirect-listen");
    let remedy = match error.kind() {
        ErrorKind::PermissionDenied => {
            "Ports below 1024 need a capability: run `sudo setcap cap_net_bind_service=+ep \
             $(command -v yin)`, set AmbientCapabilities=CAP_NET_BIND_SERVICE in the systemd unit, start the \
             container with `--sysctl net.ipv4.ip_unprivileged_port_start=0`, or"
        }
        ErrorKind::AddrInUse if is_web => {
            "`sudo ss -ltnp` shows which program has the port. If a web server has port 80 or 443, keep \
             it and use `yin up --behind-proxy`. Otherwise stop it, or"
        }
        ErrorKind::AddrInUse => "`sudo ss -ltunp` shows which program has the port: stop it, or",
        _ => "`ip address` lists this machine's addresses:",
    };
    anyhow::anyhow!("{error}. {remedy} choose another address with {flag}")
}

#[cfg(test)]
mod tests {
    use super::HostPort;

    #[test]
    fn an_address_is_an_ip_a_name_or_a_port_alone() {
        let read = |text: &str| text.parse::<HostPort>().expect("it leads somewhere");
        let all = read(":8080");
        assert_eq!(
            (all.address.to_string(), all.name()),
            ("[::]:8080".to_owned(), None)
        );
        assert_eq!(read("[::1]:7001").name(), None);
        let mapped = read("[::ffff:192.0.2.1]:7001");
        assert_eq!(mapped.address.to_string(), "192.0.2.1:7001");
        let local = read("localhost:7001");
        assert_eq!(local.address.to_string(), "127.0.0.1:7001");
        assert_eq!(local.name(), Some("localhost:7001"));
        let error = "nowhere.invalid".parse::<HostPort>().expect_err("no port");
        assert!(error.contains("specify HOST:PORT"), "{error}");
    }
}
