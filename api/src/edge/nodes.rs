//! The nodes that clients can choose from: their URLs, replication progress and load, and the latencies between
//! them.
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use api_common::http::base_url::BaseUrl;
use model::id::NodeId;
use url::Url;

const LOCALHOST: &str = "localhost";

/// This node's view of all nodes, including itself.
#[derive(Clone, Debug, Default)]
pub struct NodeMap {
    pub nodes: BTreeMap<NodeId, EdgeNode>,
}

/// One node, as it reports itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EdgeNode {
    /// The base URL for clients, without a trailing slash, e.g. `https://tokyo.yin.example`.
    pub url: String,
    pub url_source: UrlSource,
    /// The operator's label for its location; may be empty.
    pub zone: String,
    pub availability: Availability,
    /// Index of the last applied log entry.
    pub applied: u64,
    /// See [`crate::LoadMeter`].
    pub load: u32,
    /// Smoothed round trips from this node to others.
    pub round_trips: BTreeMap<NodeId, Duration>,
}

/// The source of a node's client URL, which determines which clients can use it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UrlSource {
    /// `http.advertise_url`: this URL always reaches this node.
    Advertised,
    /// `api.public_url`: this URL may reach any node.
    Shared,
    /// The node's listen address, which may be unreachable for clients.
    Listening,
    /// A loopback address of another machine. No client of this node can use it.
    Elsewhere,
}

/// Whether clients can be sent to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    Serving,
    /// It is alive, but draining, joining or corrupt.
    Unready,
    /// It does not respond to this node. Clients may still reach it.
    Gone,
}

/// A node to which clients can be sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServingNode<'a> {
    pub(crate) id: NodeId,
    pub(crate) node: &'a EdgeNode,
    /// Log entries that another node has applied and this one has not.
    pub(crate) lag: u64,
}

/// Validates the URL that a node advertises to clients.
///
/// # Errors
/// If it is not of the form `https://host`, `http://host:port` or `https://host/prefix`. The text reports it.
pub fn check_url(url: &str) -> Result<(), String> {
    BaseUrl::parse(url).map(drop)
}

impl EdgeNode {
    /// Returns a member of which only the address is known.
    #[must_use]
    pub fn unreachable(url: String, url_source: UrlSource, zone: String) -> Self {
        Self {
            url,
            url_source,
            zone,
            availability: Availability::Gone,
            applied: 0,
            load: 0,
            round_trips: BTreeMap::new(),
        }
    }

    /// Returns whether its URL may be given to any client. Older builds take any text for an address.
    fn is_offered(&self) -> bool {
        self.url_source != UrlSource::Elsewhere && check_url(&self.url).is_ok()
    }

    /// Returns whether `url` is this node's URL, however either is spelled.
    pub(crate) fn has_url(&self, url: &str) -> bool {
        self.url_source != UrlSource::Elsewhere
            && canonical(url).is_some_and(|url| Some(url) == canonical(&self.url))
    }

    /// Like [`Self::has_url`], but ignores paths: a request does not show the prefix that a proxy has removed.
    pub(crate) fn has_origin_of(&self, url: &str) -> bool {
        let origin = |url| canonical(url).map(|url| url.origin());
        self.url_source != UrlSource::Elsewhere
            && origin(url).is_some_and(|it| Some(it) == origin(&self.url))
    }
}

impl NodeMap {
    /// Returns the nodes to which clients can be sent. They miss at most `lag_max` log entries.
    pub(crate) fn serving(&self, lag_max: u64) -> impl Iterator<Item = ServingNode<'_>> {
        let newest = self.living().map(|node| node.applied).max().unwrap_or(0);
        self.nodes.iter().filter_map(move |(&id, node)| {
            let lag = newest.saturating_sub(node.applied);
            let is_usable = node.availability == Availability::Serving && node.is_offered();
            (is_usable && lag <= lag_max).then_some(ServingNode { id, node, lag })
        })
    }

    /// Returns all members whose URLs may be given to clients. Their `lag` has no meaning.
    pub(crate) fn offered(&self) -> impl Iterator<Item = ServingNode<'_>> {
        let offered = self.nodes.iter().filter(|(_, node)| node.is_offered());
        offered.map(|(&id, node)| ServingNode { id, node, lag: 0 })
    }

    /// Returns those of [`Self::offered`] that this node cannot reach.
    pub(crate) fn unreachable(&self) -> impl Iterator<Item = ServingNode<'_>> {
        self.offered()
            .filter(|it| it.node.availability == Availability::Gone)
    }

    /// Returns the round trip between two nodes, if one of them has measured it.
    pub(crate) fn between(&self, one: NodeId, other: NodeId) -> Option<Duration> {
        if one == other {
            return Some(Duration::ZERO);
        }
        let measured = |from: NodeId, to: NodeId| {
            let round_trips = &self.nodes.get(&from)?.round_trips;
            round_trips.get(&to).copied()
        };
        measured(one, other).or_else(|| measured(other, one))
    }

    /// Returns a test for whether a node's URL is open to a client that reached this node at `own`.
    ///
    /// These are the advertised URLs, those with the same source as `own`, and those on loopback only if `own` is. All
    /// others stay private. For example, a client behind a balancer never learns where the nodes listen, also while
    /// only some of them have an advertised address.
    pub(crate) fn usable_from(&self, own: &str) -> impl Fn(&EdgeNode) -> bool + use<> {
        let same = self.living().filter(|node| node.has_origin_of(own));
        let sources: BTreeSet<UrlSource> = same.map(|node| node.url_source).collect();
        let is_local = !sources.is_empty() && is_loopback(own);
        move |node| {
            node.url_source == UrlSource::Advertised
                || match is_loopback(&node.url) {
                    true => is_local,
                    false => sources.contains(&node.url_source),
                }
        }
    }

    /// Returns the nodes that a client calls `name`: an id or an address.
    pub(crate) fn named(&self, name: &str) -> Vec<NodeId> {
        if let Ok(id) = name.parse() {
            let id = NodeId(id);
            return self
                .nodes
                .contains_key(&id)
                .then_some(id)
                .into_iter()
                .collect();
        }
        let named = self.nodes.iter().filter(|(_, node)| node.has_url(name));
        named.map(|(id, _)| *id).collect()
    }

    pub(crate) fn living(&self) -> impl Iterator<Item = &EdgeNode> {
        let nodes = self.nodes.values();
        nodes.filter(|node| node.availability != Availability::Gone)
    }
}

/// Returns the form in which URLs are compared; `None` if `url` is invalid. It has a host in lower case without a final
/// dot, no default port, no trailing slash, and `localhost` for each usual name of the loopback interface.
pub(super) fn canonical(url: &str) -> Option<Url> {
    let mut url = Url::parse(url.trim_end_matches('/')).ok()?;
    let host = match url.host_str()?.trim_end_matches('.') {
        "127.0.0.1" | "[::1]" | "0.0.0.0" | "[::]" => LOCALHOST,
        host => host,
    };
    let host = host.to_owned();
    url.set_host(Some(&host)).ok()?;
    Some(url)
}

/// Returns whether `url` leads to the machine on which it is used.
#[must_use]
pub fn is_loopback(url: &str) -> bool {
    canonical(url).is_some_and(|url| {
        let host = url.host_str().unwrap_or_default();
        host == LOCALHOST || host.parse().is_ok_and(|it: Ipv4Addr| it.is_loopback())
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use std::iter::repeat;

    use super::*;
    use crate::edge::ranking::Ranking;

    impl NodeMap {
        /// Returns what the page names that a client has requested at `own`.
        fn others(&self, own: &str) -> Vec<String> {
            let ranking = Ranking {
                nodes: self,
                me: NodeId(0),
                estimates: &BTreeMap::new(),
                is_cut_off: false,
                seed: 0,
            };
            ranking.offer(own, usize::MAX, 100).urls
        }
    }

    pub(crate) fn serving_node(round_trips: BTreeMap<NodeId, Duration>) -> EdgeNode {
        EdgeNode {
            url: String::new(),
            url_source: UrlSource::Listening,
            zone: String::new(),
            availability: Availability::Serving,
            applied: 1_000,
            load: 0,
            round_trips,
        }
    }

    /// Returns nodes `http://127.0.0.1:ID` with their round trips to others in ms.
    pub(crate) fn map(nodes: &[(u64, &[(u64, u64)])]) -> NodeMap {
        let nodes = nodes.iter().map(|&(id, round_trips)| {
            let round_trips = round_trips.iter();
            let round_trips =
                round_trips.map(|(to, millis)| (NodeId(*to), Duration::from_millis(*millis)));
            let node = EdgeNode {
                url: format!("http://127.0.0.1:{id}"),
                ..serving_node(round_trips.collect())
            };
            (NodeId(id), node)
        });
        NodeMap {
            nodes: nodes.collect(),
        }
    }

    #[test]
    fn clients_are_sent_only_to_nodes_that_serve_and_keep_up() {
        let mut map = map(&[
            (1, &[]),
            (2, &[]),
            (3, &[]),
            (4, &[]),
            (5, &[]),
            (6, &[]),
            (7, &[]),
        ]);
        let mut change = |id, change: fn(&mut EdgeNode)| {
            change(map.nodes.get_mut(&NodeId(id)).unwrap());
        };
        change(2, |node| node.availability = Availability::Unready);
        change(3, |node| node.availability = Availability::Gone);
        change(4, |node| node.url.clear());
        change(5, |node| node.applied = 899);
        change(6, |node| node.applied = 900);
        // A redirect there would lead back to this node.
        change(7, |node| node.url = "tokyo.yin.example".to_owned());
        // What a dead node had applied is of no interest.
        change(3, |node| node.applied = 9_999);
        let serving = map.serving(100).map(|found| (found.id.0, found.lag));
        assert_eq!(serving.collect::<Vec<_>>(), [(1, 0), (6, 100)]);
    }

    #[test]
    fn a_node_on_the_loopback_of_another_machine_counts_only_for_the_lag() {
        let mut map = map(&[(1, &[]), (2, &[])]);
        let other = map.nodes.get_mut(&NodeId(2)).unwrap();
        other.url_source = UrlSource::Elsewhere;
        other.applied += 5;
        let serving = map.serving(100).map(|found| (found.id.0, found.lag));
        assert_eq!(serving.collect::<Vec<_>>(), [(1, 5)]);
        assert!(map.others("http://127.0.0.1:1").is_empty());
        assert!(map.named("http://127.0.0.1:2").is_empty());
    }

    #[test]
    fn the_latency_between_two_nodes_is_known_if_one_has_measured_it() {
        let map = map(&[(1, &[(2, 40)]), (2, &[]), (3, &[])]);
        let between = |one, other| map.between(NodeId(one), NodeId(other));
        assert_eq!(between(1, 2), Some(Duration::from_millis(40)));
        assert_eq!(between(2, 1), between(1, 2));
        assert_eq!(between(3, 3), Some(Duration::ZERO));
        assert_eq!(between(1, 3), None);
    }

    #[test]
    fn other_nodes_are_named_only_to_clients_that_can_reach_them() {
        let mut map = map(&[(1, &[]), (2, &[])]);
        assert_eq!(map.others("http://127.0.0.1:1"), ["http://127.0.0.1:2"]);
        assert_eq!(map.others("http://localhost:2"), ["http://127.0.0.1:1"]);
        assert!(map.others("https://balancer.example").is_empty());
        for node in map.nodes.values_mut() {
            node.url_source = UrlSource::Advertised;
        }
        assert_eq!(map.others("https://balancer.example").len(), 2);
    }

    #[test]
    fn a_node_is_recognized_however_its_url_is_spelled() {
        let loopback = [
            "localhost",
            "LocalHost.",
            "127.0.0.1",
            "[::1]",
            "[0::1]",
            "0.0.0.0",
        ];
        let loopback = loopback.map(|host| format!("http://{host}:8080"));
        let named = ["a.example", "A.Example", "a.example:443", "a.example."];
        let named = named.map(|host| format!("https://{host}"));
        for spellings in [&loopback[..], &named] {
            for (configured, reached) in spellings.iter().flat_map(|it| repeat(it).zip(spellings)) {
                for source in [
                    UrlSource::Advertised,
                    UrlSource::Shared,
                    UrlSource::Listening,
                ] {
                    let mut map = map(&[(1, &[]), (2, &[])]);
                    for (node, url) in map
                        .nodes
                        .values_mut()
                        .zip([configured.as_str(), "https://b.example"])
                    {
                        node.url = url.to_owned();
                        node.url_source = source;
                    }
                    let case = format!("{configured} ({source:?}) as {reached}");
                    assert_eq!(map.others(reached), ["https://b.example"], "{case}");
                    assert_eq!(map.named(reached), [NodeId(1)], "{case}");
                }
            }
        }
    }

    #[test]
    fn a_path_prefix_does_not_hide_the_other_nodes() {
        let mut map = map(&[(1, &[]), (2, &[])]);
        for (id, node) in &mut map.nodes {
            node.url = format!("https://n{id}.example/yin");
            node.url_source = UrlSource::Shared;
        }
        let others = map.others("https://n1.example");
        assert!(others.contains(&"https://n2.example/yin".to_owned()));
    }

    #[test]
    fn a_client_on_this_machine_may_use_all_nodes_on_loopback() {
        let mut map = map(&[(1, &[]), (2, &[]), (3, &[])]);
        map.nodes.get_mut(&NodeId(1)).unwrap().url_source = UrlSource::Shared;
        map.nodes.get_mut(&NodeId(3)).unwrap().url = "http://10.0.0.3:3".to_owned();
        assert_eq!(map.others("http://localhost:1"), ["http://127.0.0.1:2"]);
        assert!(map.others("http://localhost:9").is_empty(), "a proxy");
        assert!(map.others("http://10.0.0.3:3").is_empty(), "elsewhere");
    }

    #[test]
    fn unreachable_members_come_last_and_stay_private() {
        let mut map = map(&[(1, &[]), (2, &[]), (3, &[])]);
        map.nodes.get_mut(&NodeId(2)).unwrap().availability = Availability::Gone;
        assert_eq!(
            map.others("http://127.0.0.1:1"),
            ["http://127.0.0.1:3", "http://127.0.0.1:2"]
        );
        assert!(map.others("https://balancer.example").is_empty());
    }

    #[test]
    fn private_addresses_stay_private_while_only_some_nodes_have_public_ones() {
        let mut map = map(&[(1, &[]), (2, &[]), (3, &[]), (4, &[])]);
        let mut change = |id, url: &str, source| {
            let node = map.nodes.get_mut(&NodeId(id)).unwrap();
            node.url = url.to_owned();
            node.url_source = source;
        };
        change(1, "https://one.example", UrlSource::Advertised);
        change(2, "https://all.example", UrlSource::Shared);
        for (own, others) in [
            ("https://one.example", ""),
            ("https://all.example", "https://one.example"),
            ("https://other.example", "https://one.example"),
            // This client is where the nodes listen.
            (
                "http://127.0.0.1:3",
                "https://one.example http://127.0.0.1:4",
            ),
        ] {
            let mut named = map.others(own);
            named.sort_by(|one, other| other.cmp(one));
            assert_eq!(named.join(" "), others, "{own}");
        }
    }

    #[test]
    fn a_node_has_its_id_and_its_address_as_names() {
        let map = map(&[(1, &[]), (2, &[])]);
        assert_eq!(map.named("2"), [NodeId(2)]);
        assert_eq!(map.named("http://127.0.0.1:2/"), [NodeId(2)]);
        for unknown in ["3", "http://127.0.0.1:3", "", "-1"] {
            assert!(map.named(unknown).is_empty(), "{unknown}");
        }
    }
}
