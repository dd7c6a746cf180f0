//! What a node reports about itself, and how the other nodes see it.
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use transport::network::PeerId;

/// A node's report about itself. It takes less than 3 kB on the wire.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReport {
    /// The address for clients, e.g. `http://10.0.0.3:8080`.
    pub http_url: String,
    /// Where `http_url` comes from: `advertised`, `shared` or `listening`.
    pub http_url_source: String,
    /// The host name and port at which other nodes reach this one; empty if it only has an IP address.
    pub cluster_name: String,
    pub zone: String,
    /// `leader`, `voter`, `learner`, `joining`, `draining` or `damaged`.
    pub role: String,
    /// The node's release.
    pub version: String,
    /// Index of the last applied log entry.
    pub applied: u64,
    /// Requests in flight, plus video requests per second.
    pub load: u32,
    /// Free bytes on the data disk.
    pub disk_free_bytes: u64,
    /// Whether its disk has stopped responding.
    pub is_disk_stalled: bool,
    /// This node is configured never to vote.
    pub is_voteless: bool,
    /// This node is configured to vote in addition to the usual three, while it runs.
    pub is_extra_voter: bool,
    /// Whether it serves no reads, because it has no space for committed writes.
    pub lacks_writes: bool,
    /// Whether it stores no videos, because its bucket may not be the site's.
    pub lacks_bucket: bool,
    /// A digest of the keys of the corrupt files that it knows; 0 if there are none.
    pub corrupt_files: u64,
    /// Why this node does not transcode, and the remedy; empty if it does, or if its operator has turned that off.
    pub transcoding_problem: String,
    /// Smoothed round-trip times from this node to others, at most [`ROUND_TRIPS_MAX`].
    pub round_trips: BTreeMap<PeerId, Duration>,
    /// The peers to which this node's link is broken, each with the voter that relays; at most [`RELAYS_MAX`].
    pub relays: BTreeMap<PeerId, PeerId>,
}

/// One node as this node sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    pub peer: PeerId,
    /// The cluster endpoint (QUIC).
    pub address: SocketAddr,
    pub is_alive: bool,
    pub report: NodeReport,
    /// Smoothed round-trip time; `None` for this node itself or without a connection.
    pub round_trip: Option<Duration>,
}

/// All known nodes, this one included.
pub type MemberList = BTreeMap<PeerId, MemberView>;

/// Returns the factor by which a cluster of `nodes` slows its rounds: 1 below 12 nodes, up to 6 from 36 on.
///
/// Every exchange lists all nodes, at about 43 bytes each. The limit keeps the detection of a failure within 36 rounds.
pub(crate) fn slowdown(nodes: usize) -> u32 {
    u32::try_from(nodes / 6).unwrap_or(u32::MAX).clamp(1, 6)
}

/// Each field has its own key, so only changed fields are sent. Keys never change their meaning,
/// because nodes of other releases read them, too.
impl NodeReport {
    /// Returns the keys and values for gossip. Texts longer than [`TEXT_BYTES_MAX`] are cut.
    pub(crate) fn keys(&self) -> [(&'static str, String); 18] {
        [
            ("http_url", cut(&self.http_url)),
            ("http_url_source", cut(&self.http_url_source)),
            ("cluster_name", cut(&self.cluster_name)),
            ("zone", cut(&self.zone)),
            ("role", cut(&self.role)),
            ("version", cut(&self.version)),
            ("applied", self.applied.to_string()),
            ("load", self.load.to_string()),
            ("disk_free_bytes", self.disk_free_bytes.to_string()),
            ("is_disk_stalled", self.is_disk_stalled.to_string()),
            ("is_voteless", self.is_voteless.to_string()),
            ("is_extra_voter", self.is_extra_voter.to_string()),
            ("lacks_writes", self.lacks_writes.to_string()),
            ("lacks_bucket", self.lacks_bucket.to_string()),
            ("corrupt_files", self.corrupt_files.to_string()),
            ("transcoding_problem", cut(&self.transcoding_problem)),
            ("round_trips", write_round_trips(&self.round_trips)),
            ("relays", write_relays(&self.relays)),
        ]
    }

    /// Reads a report. Fields that this release does not understand are empty or zero.
    pub(crate) fn from_keys<'a>(get: impl Fn(&str) -> Option<&'a str>) -> NodeReport {
        fn number<N: FromStr + Default>(text: Option<&str>) -> N {
            text.and_then(|text| text.parse().ok()).unwrap_or_default()
        }
        let text = |key| get(key).map(cut).unwrap_or_default();
        NodeReport {
            http_url: text("http_url"),
            http_url_source: text("http_url_source"),
            cluster_name: text("cluster_name"),
            zone: text("zone"),
            role: text("role"),
            version: text("version"),
            applied: number(get("applied")),
            load: number(get("load")),
            disk_free_bytes: number(get("disk_free_bytes")),
            is_disk_stalled: get("is_disk_stalled") == Some("true"),
            is_voteless: get("is_voteless") == Some("true"),
            is_extra_voter: get("is_extra_voter") == Some("true"),
            lacks_writes: get("lacks_writes") == Some("true"),
            lacks_bucket: get("lacks_bucket") == Some("true"),
            corrupt_files: number(get("corrupt_files")),
            transcoding_problem: text("transcoding_problem"),
            round_trips: get("round_trips").map(read_round_trips).unwrap_or_default(),
            relays: get("relays").map(read_relays).unwrap_or_default(),
        }
    }
}

/// Maximum number of broken links that a node reports. The node at the other end reports them too.
pub const RELAYS_MAX: usize = 16;

/// Writes `peer:relay`, separated by commas.
fn write_relays(relays: &BTreeMap<PeerId, PeerId>) -> String {
    let texts = relays.iter().map(|(peer, relay)| format!("{peer}:{relay}"));
    Vec::from_iter(texts.take(RELAYS_MAX)).join(",")
}

fn read_relays(text: &str) -> BTreeMap<PeerId, PeerId> {
    let pairs = text.split(',').take(RELAYS_MAX).filter_map(|part| {
        let (peer, relay) = part.split_once(':')?;
        Some((PeerId(peer.parse().ok()?), PeerId(relay.parse().ok()?)))
    });
    pairs.collect()
}

/// Maximum number of round trips that a node reports. In a larger cluster, the longest are omitted.
pub const ROUND_TRIPS_MAX: usize = 40;

/// Writes `node:microseconds`, separated by commas, e.g. `2:410,5:82000`. Two digits of each time count, so
/// that a time which hardly changed is not sent again.
fn write_round_trips(round_trips: &BTreeMap<PeerId, Duration>) -> String {
    let mut shortest: Vec<(u128, u64)> = round_trips
        .iter()
        .map(|(peer, time)| (two_digits(time.as_micros()), peer.0))
        .collect();
    shortest.sort_unstable();
    shortest.truncate(ROUND_TRIPS_MAX);
    let texts: Vec<String> = shortest
        .into_iter()
        .map(|(micros, peer)| format!("{peer}:{micros}"))
        .collect();
    texts.join(",")
}

/// Cuts a number to its first two digits: 4187 → 4100.
fn two_digits(number: u128) -> u128 {
    let mut unit = 1;
    while number / unit >= 100 {
        unit *= 10;
    }
    number / unit * unit
}

/// Reads what [`write_round_trips`] wrote. Parts that this release does not understand are omitted.
fn read_round_trips(text: &str) -> BTreeMap<PeerId, Duration> {
    let parts = text.split(',').take(ROUND_TRIPS_MAX);
    let pairs = parts.filter_map(|part| {
        let (peer, micros) = part.split_once(':')?;
        let micros = micros.parse::<u32>().ok()?;
        Some((
            PeerId(peer.parse().ok()?),
            Duration::from_micros(u64::from(micros)),
        ))
    });
    pairs.collect()
}

/// Longest text that a node sends or accepts. Seven such texts and the numbers stay below 2.3 kB, without the round
/// trips.
pub const TEXT_BYTES_MAX: usize = 256;

fn cut(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report() -> NodeReport {
        NodeReport {
            http_url: "http://10.0.0.3:8080".into(),
            http_url_source: "listening".into(),
            cluster_name: "yin-2.example:7001".into(),
            zone: "home".into(),
            role: "voter".into(),
            version: "0.1.0".into(),
            applied: u64::MAX,
            load: 7,
            is_disk_stalled: true,
            disk_free_bytes: 1 << 40,
            is_voteless: true,
            is_extra_voter: true,
            lacks_writes: true,
            lacks_bucket: true,
            corrupt_files: 9,
            transcoding_problem: "no ffmpeg".into(),
            relays: [(PeerId(1), PeerId(2)), (PeerId(4), PeerId(5))].into(),
            round_trips: [
                (PeerId(2), Duration::from_micros(410)),
                (PeerId(5), Duration::from_millis(82)),
            ]
            .into(),
        }
    }

    fn read(keys: &[(&'static str, String)]) -> NodeReport {
        let find = |key: &str| keys.iter().find(|(name, _)| *name == key);
        NodeReport::from_keys(|key| find(key).map(|(_, value)| value.as_str()))
    }

    #[test]
    fn a_report_round_trips() {
        assert_eq!(read(&report().keys()), report());
        assert_eq!(read(&[]), NodeReport::default());
    }

    #[test]
    fn the_shortest_round_trips_are_reported_with_two_digits() {
        let all = (1..=50).map(|id| (PeerId(id), Duration::from_micros(100_007 - id)));
        let text = write_round_trips(&all.collect());
        assert!(text.starts_with("8:99000,9:99000,"), "{text}");
        assert_eq!(read_round_trips(&text).len(), ROUND_TRIPS_MAX);
        assert!(text.len() < 500, "{text}");
        assert_eq!(
            read_round_trips("2:1,x:1,3,4:-1,5:9"),
            read_round_trips("2:1,5:9")
        );
    }

    #[test]
    fn junk_and_long_texts_do_no_harm() {
        let long = "ü".repeat(1000);
        let keys = [
            ("load", "-3".into()),
            ("applied", "many".into()),
            ("zone", long),
        ];
        let read = read(&keys);
        assert_eq!((read.load, read.applied, read.zone.len()), (0, 0, 256));
        let size: usize = report()
            .keys()
            .iter()
            .map(|(key, value)| key.len() + value.len())
            .sum();
        assert!(size + 7 * TEXT_BYTES_MAX < 2300, "{size}");
    }
}
