//! The nodes that clients can choose from: their URLs, replication progress and load, and the latencies between
//! them.
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::id::NodeId;

use crate::http::base_url::BaseUrl;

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
    /// Requests in flight.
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
}

impl NodeMap {
    /// Returns the nodes to which clients can be sent. They miss at most `lag_max` log entries.
    pub(crate) fn serving(&self, lag_max: u64) -> impl Iterator<Item = ServingNode<'_>> {
        let newest = self.living().map(|node| node.applied).max().unwrap_or(0);
        self.nodes.iter().filter_map(move |(&id, node)| {
            let lag = newest.saturating_sub(node.applied);
            // Older builds take any text for an address.
            let is_usable =
                node.availability == Availability::Serving && check_url(&node.url).is_ok();
            (is_usable && lag <= lag_max).then_some(ServingNode { id, node, lag })
        })
    }

    /// Returns the members that this node cannot reach. Their `lag` has no meaning.
    pub(crate) fn unreachable(&self) -> impl Iterator<Item = ServingNode<'_>> {
        let all = self
            .nodes
            .iter()
            .map(|(&id, node)| ServingNode { id, node, lag: 0 });
        all.filter(|it| {
            it.node.availability == Availability::Gone && check_url(&it.node.url).is_ok()
        })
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

    /// Returns which addresses of nodes are open to a client that reached this node at `own`, by their source.
    ///
    /// These are the advertised ones, and those with the same source as `own`. All others stay private. For
    /// example, a client behind a balancer never learns where the nodes listen, also while only some of them
    /// have an advertised address.
    pub(crate) fn usable_sources(&self, own: &str) -> BTreeSet<UrlSource> {
        let own = plain(own);
        let same = self.living().filter(|node| node.url == own);
        let sources = same.map(|node| node.url_source);
        sources.chain([UrlSource::Advertised]).collect()
    }

    /// Returns the addresses of the other members, for a client that reached this one at `own`. Addresses
    /// that the client cannot use are omitted. Unreachable members come last: this node may be the one that is cut off.
    pub(crate) fn others(&self, own: &str) -> Vec<String> {
        let usable = self.usable_sources(own);
        let own = plain(own);
        let nodes = self.living().chain(self.unreachable().map(|it| it.node));
        let urls = nodes
            .filter(|node| usable.contains(&node.url_source))
            .map(|node| &node.url);
        let others = urls.filter(|url| **url != own && check_url(url).is_ok());
        // Several nodes can share an address.
        let mut seen = BTreeSet::new();
        others.filter(|url| seen.insert(*url)).cloned().collect()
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
        let url = name.trim_end_matches('/');
        let nodes = self.nodes.iter().filter(|_| !url.is_empty());
        let named = nodes.filter(|(_, node)| node.url == url);
        named.map(|(id, _)| *id).collect()
    }

    pub(crate) fn living(&self) -> impl Iterator<Item = &EdgeNode> {
        let nodes = self.nodes.values();
        nodes.filter(|node| node.availability != Availability::Gone)
    }
}

/// Two names of the own machine are the same place.
fn plain(url: &str) -> String {
    url.replacen("//localhost", "//127.0.0.1", 1)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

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
            assert_eq!(map.others(own).join(" "), others, "{own}");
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
