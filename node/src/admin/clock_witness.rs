//! Does what `yin clock --accept` does, when something independent confirms that the clocks are right.
//!
//! A witness is the kernel, if NTP has synchronised it, or the `Date` of a server that this node uses anyway. A jump
//! cannot be undone, so a server counts only if it cannot share a clock with a node, and one that disagrees prevents it.
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use api_common::http::outgoing::date;
use futures_util::future::{BoxFuture, join_all};
use jiff::Timestamp;
use jobs::{Job, Progress, Spec};
use model::id::NodeId;
use raft::replica::Replica;
use reqwest::header::DATE;
use reqwest::{Client, redirect};
use tokio::time::Instant;
use yin_backup::store::BackupAccess;

/// Smaller gaps are normal, or are closed by the leader's stamps.
const GAP_MS_MIN: i64 = 10 * 60_000;
/// How far a witness may differ from the majority's clocks.
const TOLERANCE_MS: u64 = 5 * 60_000;
const TIMEOUT: Duration = Duration::from_secs(5);
/// The first and the longest pause between two requests to a server.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_mins(10);
/// The kernel's estimate of its error while nothing synchronises it, in microseconds.
const UNSYNCHRONIZED_US: libc::c_long = 16_000_000;

/// The servers that can be asked.
pub(crate) struct Servers {
    /// A client that trusts the CA, and the URL of its directory.
    pub(crate) ca: Option<(Client, String)>,
    pub(crate) access: BackupAccess,
    /// The site's own host names. Behind a NAT, they give the only public addresses that lead to its machines.
    pub(crate) own_names: Vec<String>,
}

pub(crate) struct ConfirmClocks {
    me: NodeId,
    replica: Replica,
    servers: Servers,
    /// When the servers were last asked about this gap, and the pause after that.
    asked: Option<(Instant, Duration)>,
}

impl Job for ConfirmClocks {
    fn spec(&self) -> Spec {
        Spec::leader("confirm-clocks").every(Duration::from_secs(1))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let survey = self.replica.survey();
            if survey.ahead_of_log_ms.is_none_or(|it| it < GAP_MS_MIN)
                || super::clocks::check(&survey).is_err()
            {
                self.asked = None;
                return Ok(Progress::Done);
            }
            let own_ms = survey.members.get(&self.me).map_or(0, |it| it.off_ms);
            let agrees = |ahead_ms: i64| ahead_ms.abs_diff(-own_ms) <= TOLERANCE_MS;
            let witness = match kernel_ahead_ms().filter(|it| agrees(*it)) {
                Some(_) => "NTP",
                None => {
                    let offsets = self.ask_servers().await?;
                    if offsets.is_empty() || !offsets.into_iter().all(agrees) {
                        return Ok(Progress::Done);
                    }
                    "a bucket or the CA"
                }
            };
            self.replica.accept_clocks().await?;
            tracing::info!(target: "audit", witness, "cluster time now follows the confirmed clocks");
            Ok(Progress::Done)
        })
    }
}

impl ConfirmClocks {
    pub(crate) fn job(me: NodeId, replica: Replica, servers: Servers) -> Box<dyn Job> {
        Box::new(Self {
            me,
            replica,
            servers,
            asked: None,
        })
    }

    /// Returns how far each independent server is ahead of this machine, in milliseconds; none during a pause.
    async fn ask_servers(&mut self) -> Result<Vec<i64>> {
        if self.asked.is_some_and(|(at, pause)| at.elapsed() < pause) {
            return Ok(Vec::new());
        }
        let pause = self
            .asked
            .map_or(PAUSE_MIN, |(_, pause)| PAUSE_MAX.min(2 * pause));
        self.asked = Some((Instant::now(), pause));
        let client = Client::builder()
            .redirect(redirect::Policy::none())
            .build()?;
        let buckets = self.servers.access.endpoints().into_iter();
        let servers = buckets
            .map(|url| (client.clone(), url))
            .chain(self.servers.ca.clone());
        let addresses = self.replica.status().addresses.into_values();
        let mut own = BTreeSet::from_iter(addresses.map(|it| it.ip().to_canonical()));
        for name in &self.servers.own_names {
            match tokio::net::lookup_host((name.as_str(), 0)).await {
                Ok(found) => own.extend(found.map(|it| it.ip().to_canonical())),
                Err(error) => tracing::debug!(%error, name, "a name of this site has no address"),
            }
        }
        let asked = Vec::from_iter(servers.map(|(client, url)| server_ahead_ms(client, url, &own)));
        let mut offsets = Vec::new();
        for offset in join_all(asked).await {
            match offset.map_err(|error| format!("{error:#}")) {
                Ok(offset) => offsets.extend(offset),
                // Its certificate disagrees with this clock.
                Err(error) if error.to_lowercase().contains("expired") => offsets.push(i64::MIN),
                Err(error) => tracing::warn!(error, "a server did not tell its time"),
            }
        }
        Ok(offsets)
    }
}

/// Returns `None` if the server may have the clock of one of `nodes`.
async fn server_ahead_ms(
    client: Client,
    url: String,
    nodes: &BTreeSet<IpAddr>,
) -> Result<Option<i64>> {
    let response = client.head(url).timeout(TIMEOUT).send().await?;
    let address = response.remote_addr().context("its address is unknown")?;
    let address = address.ip().to_canonical();
    let is_plain = response.url().scheme() == "http";
    if nodes.contains(&address) || may_be_this_machine(address, is_plain, Path::new("/"))? {
        return Ok(None);
    }
    let theirs = date(response.headers(), DATE).context("the response has no date")?;
    Ok(Some(
        theirs.as_millisecond() - Timestamp::now().as_millisecond(),
    ))
}

/// Containers have their own addresses, but the clock of their host. `root` has the kernel's `sys` and `proc`.
fn may_be_this_machine(address: IpAddr, is_plain: bool, root: &Path) -> Result<bool> {
    // Only a local address can be bound.
    if address.is_loopback() || UdpSocket::bind((address, 0)).is_ok() {
        return Ok(true);
    }
    let interfaces = root.join("sys/class/net");
    let mut all = std::fs::read_dir(&interfaces)?;
    let is_container =
        !all.any(|it| it.is_ok_and(|it| it.path().join("device").try_exists().is_ok_and(|it| it)));
    // There, any private address may be a neighbour, and a server without TLS is likely the host itself.
    if is_container && (is_plain || is_private(address)) {
        return Ok(true);
    }
    let table = if address.is_ipv4() {
        "route"
    } else {
        "ipv6_route"
    };
    let routes = std::fs::read_to_string(root.join("proc/self/net").join(table))?;
    let mut links = routes.lines().filter_map(|route| match address {
        IpAddr::V4(it) => link_v4(route, it),
        IpAddr::V6(it) => link_v6(route, it),
    });
    Ok(links.any(|it| !matches!(interfaces.join(it).join("bridge").try_exists(), Ok(false))))
}

fn is_private(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(it) => {
            it.is_private() || it.is_link_local() || matches!(it.octets(), [100, 64..128, ..])
        }
        IpAddr::V6(it) => it.is_unique_local() || it.is_unicast_link_local(),
    }
}

/// Returns the interface of a line of the kernel's routes, if that reaches `address` without a gateway.
fn link_v4(route: &str, address: Ipv4Addr) -> Option<&str> {
    let columns = Vec::from_iter(route.split_whitespace());
    let number = |at: usize| u32::from_str_radix(columns.get(at)?, 16).ok();
    let is_inside = u32::from_ne_bytes(address.octets()) & number(7)? == number(1)?;
    (is_inside && number(2)? == 0).then_some(columns[0])
}

/// The same for IPv6.
fn link_v6(route: &str, address: Ipv6Addr) -> Option<&str> {
    let columns = Vec::from_iter(route.split_whitespace());
    let number = |at: usize| u128::from_str_radix(columns.get(at)?, 16).ok();
    let is_inside = u128::from((address.to_bits() ^ number(0)?).leading_zeros()) >= number(1)?;
    (is_inside && number(4)? == 0).then_some(columns.get(9)?)
}

/// Returns how far the kernel's clock is ahead of this process's, if NTP has synchronised it. Setting the clock by
/// other means ends that.
#[allow(unsafe_code, reason = "the standard library has no `adjtimex`")]
fn kernel_ahead_ms() -> Option<i64> {
    // SAFETY: `timex` has only integers. With `modes` at zero, the call only fills it.
    let (state, clock) = unsafe {
        let mut clock: libc::timex = std::mem::zeroed();
        (libc::adjtimex(&raw mut clock), clock)
    };
    let is_synchronized = state >= 0 && clock.maxerror < UNSYNCHRONIZED_US;
    is_synchronized.then(|| clock.time.tv_sec * 1_000 - Timestamp::now().as_millisecond())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A machine with the bridge `docker0`, whose networks are public ones for documentation.
    fn machine() -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        let folders = [
            "sys/class/net/eth0/device",
            "sys/class/net/docker0/bridge",
            "proc/self/net",
        ];
        for folder in folders {
            std::fs::create_dir_all(root.path().join(folder)).unwrap();
        }
        let v4 = |name, addresses: [[u8; 4]; 3]| {
            let [to, via, mask] = addresses.map(u32::from_ne_bytes);
            format!("{name}\t{to:08X}\t{via:08X}\t1\t0\t0\t0\t{mask:08X}\n")
        };
        let routes = "Iface\tDestination\tGateway\n".to_owned()
            + &v4("eth0", [[0; 4], [10, 0, 0, 1], [0; 4]])
            + &v4("docker0", [[203, 0, 113, 0], [0; 4], [255, 255, 255, 0]]);
        std::fs::write(root.path().join("proc/self/net/route"), routes).unwrap();
        let v6 = |name, to: u128, bits: u8, via: u128| {
            format!("{to:032x} {bits:02x} 0 00 {via:032x} 400 1 0 1 {name}\n")
        };
        let routes = v6("eth0", 0, 0, 1) + &v6("docker0", 0x2001_0db8_0007 << 80, 48, 0);
        std::fs::write(root.path().join("proc/self/net/ipv6_route"), routes).unwrap();
        root
    }

    #[test]
    fn a_server_on_this_machine_or_behind_its_bridge_is_no_witness() {
        let root = machine();
        let is_near = |address: &str, is_plain| {
            may_be_this_machine(address.parse().unwrap(), is_plain, root.path()).unwrap()
        };
        for address in ["127.0.0.9", "::1", "203.0.113.2", "2001:db8:7::2"] {
            assert!(is_near(address, false), "{address}");
        }
        let others = ["198.51.100.2", "2001:db8:8::2", "10.251.3.7", "fd00:251::7"];
        assert_eq!(others.map(|it| is_near(it, true)), [false; 4]);

        std::fs::remove_dir(root.path().join("sys/class/net/eth0/device")).unwrap();
        assert_eq!(others.map(|it| is_near(it, true)), [true; 4]);
        assert_eq!(
            others.map(|it| is_near(it, false)),
            [false, false, true, true]
        );
    }
}
