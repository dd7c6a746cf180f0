//! A bounded table of measured round-trip times between clients and nodes.
//!
//! Clients with the same network prefix share measurements, so one client must not be able to distort them. Each
//! address contributes one value to its prefix, measurements expire after 30 minutes, and `estimate` uses the
//! median.
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use model::id::NodeId;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::edge::estimate::is_close;
use crate::edge::recent_table::RecentTable;

/// The longest round trip that is stored. A client that needs longer cannot use the node.
pub(crate) const ROUND_TRIP_MAX: Duration = Duration::from_secs(60);

/// How long a measurement counts.
const LIFE: Duration = Duration::from_secs(30 * 60);
/// Network prefixes with measurements: some 40 MB if attackers fill them (calculated).
const NETWORKS_MAX: usize = 10_000;
/// Clients of one prefix. The ones that were measured last count.
const CLIENTS_MAX: usize = 9;
/// Nodes for each client. The farthest one makes space for a new one.
const NODES_MAX: usize = 8;

/// One measured round trip. Nodes send it to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measurement {
    /// An IPv4 address or an IPv6 /64.
    pub client: IpAddr,
    pub node: NodeId,
    pub round_trip: Duration,
    /// The client measured it. Otherwise it is the time of a TCP handshake, as the node's kernel saw it.
    pub is_by_client: bool,
}

/// Round trips to nodes.
pub(crate) type Distances = BTreeMap<NodeId, Duration>;

pub(crate) struct Measurements {
    /// By network prefix; the clients that were measured last are at the end.
    networks: RecentTable<Vec<MeasuredClient>>,
}

struct MeasuredClient {
    address: IpAddr,
    nodes: Vec<MeasuredNode>,
}

struct MeasuredNode {
    node: NodeId,
    round_trip: Duration,
    is_by_client: bool,
    at: Instant,
}

impl Default for Measurements {
    fn default() -> Self {
        Self {
            networks: RecentTable::new(NETWORKS_MAX),
        }
    }
}

impl Measurements {
    /// Adds a measurement. Returns whether it says something new: another handshake of the same client takes
    /// about as long as the last one.
    pub(crate) fn insert(&mut self, measurement: Measurement, now: Instant) -> bool {
        let address = measurement.client;
        let clients = self.networks.entry(network(address), now);
        for client in clients.iter_mut() {
            client.nodes.retain(|it| it.counts(now));
        }
        clients.retain(|client| !client.nodes.is_empty());
        let known = clients.iter().position(|client| client.address == address);
        let mut client = match known {
            Some(place) => clients.remove(place),
            None => MeasuredClient {
                address,
                nodes: Vec::new(),
            },
        };
        let is_news = client.insert(measurement, now);
        if clients.len() == CLIENTS_MAX {
            let own = household(address);
            let alike = clients.iter().position(|it| household(it.address) == own);
            clients.remove(alike.unwrap_or(0));
        }
        clients.push(client);
        is_news
    }

    /// Returns the round trips of a client, and those of each other household with the same network prefix.
    pub(crate) fn around(&self, client: IpAddr, now: Instant) -> (Distances, Vec<Distances>) {
        let mut own = Distances::new();
        let mut neighbours = BTreeMap::<_, Distances>::new();
        for known in self.networks.get(network(client)).into_iter().flatten() {
            let nodes = known.nodes.iter().filter(|it| it.counts(now));
            let distances = nodes.map(|it| (it.node, it.round_trip));
            if known.address == client {
                own = distances.collect();
            } else {
                let neighbour = neighbours.entry(household(known.address));
                neighbour.or_default().extend(distances);
            }
        }
        (own, neighbours.into_values().collect())
    }

    /// Returns all round trips between clients and `node`.
    pub(crate) fn at(&self, node: NodeId, now: Instant) -> Vec<Measurement> {
        let clients = self.networks.values().flatten();
        let measured = clients.filter_map(|client| {
            let mut nodes = client.nodes.iter();
            let found = nodes.find(|it| it.node == node && it.counts(now))?;
            Some(Measurement {
                client: client.address,
                node,
                round_trip: found.round_trip,
                is_by_client: found.is_by_client,
            })
        });
        measured.collect()
    }
}

impl MeasuredClient {
    fn insert(&mut self, measurement: Measurement, now: Instant) -> bool {
        let Measurement {
            node,
            mut round_trip,
            is_by_client,
            ..
        } = measurement;
        round_trip = round_trip.min(ROUND_TRIP_MAX);
        let mut at = now;
        let mut is_news = true;
        if let Some(place) = self.nodes.iter().position(|it| it.node == node) {
            let last = &self.nodes[place];
            // The client knows the whole way. The kernel may see only the way to a proxy that is not trusted.
            if last.is_by_client && !is_by_client {
                return false;
            }
            let is_recent = now - last.at < LIFE / 2;
            if !is_by_client && is_recent && is_close(last.round_trip, round_trip) {
                // Full queues make a way longer, and nothing makes it shorter.
                round_trip = round_trip.min(last.round_trip);
                at = last.at;
                is_news = false;
            }
            self.nodes.swap_remove(place);
        }
        if self.nodes.len() == NODES_MAX {
            self.nodes.sort_by_key(|it| it.round_trip);
            self.nodes.truncate(NODES_MAX - 1);
        }
        self.nodes.push(MeasuredNode {
            node,
            round_trip,
            is_by_client,
            at,
        });
        is_news
    }
}

impl MeasuredNode {
    fn counts(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.at) < LIFE
    }
}

/// Returns the prefix that an address shares with its neighbours: a /24, or a /48 of IPv6.
fn network(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(address) => Ipv4Addr::from_bits(address.to_bits() & (u32::MAX << 8)).into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 80)).into(),
    }
}

/// Returns what one household has: an IPv4 address, or a /56 of IPv6. It is many clients, but one voice.
fn household(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 72)).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(client: &str, node: u64, millis: u64) -> Measurement {
        Measurement {
            client: client.parse().unwrap(),
            node: NodeId(node),
            round_trip: Duration::from_millis(millis),
            is_by_client: true,
        }
    }

    fn handshake(client: &str, node: u64, millis: u64) -> Measurement {
        Measurement {
            is_by_client: false,
            ..measured(client, node, millis)
        }
    }

    fn distances(pairs: &[(u64, u64)]) -> Distances {
        let pairs = pairs.iter();
        pairs
            .map(|(node, millis)| (NodeId(*node), Duration::from_millis(*millis)))
            .collect()
    }

    #[test]
    fn clients_of_one_prefix_are_neighbours() {
        let now = Instant::now();
        let mut table = Measurements::default();
        for measurement in [
            measured("10.0.0.1", 1, 10),
            measured("10.0.0.1", 2, 20),
            measured("10.0.0.200", 2, 21),
            measured("10.0.1.1", 2, 99),
            measured("2001:db8:1:1::", 1, 5),
            measured("2001:db8:1:2::", 1, 6),
            measured("2001:db8:2::", 1, 99),
        ] {
            assert!(table.insert(measurement, now));
        }
        let around = |client: &str| table.around(client.parse().unwrap(), now);
        let first = distances(&[(1, 10), (2, 20)]);
        assert_eq!(
            around("10.0.0.1"),
            (first.clone(), vec![distances(&[(2, 21)])])
        );
        let (own, neighbours) = around("10.0.0.7");
        assert_eq!((own.len(), neighbours.len()), (0, 2));
        assert!(neighbours.contains(&first));
        assert_eq!(around("2001:db8:1:1::").1, [distances(&[(1, 6)])]);
        assert_eq!(table.at(NodeId(2), now).len(), 3);
    }

    #[test]
    fn a_household_with_many_addresses_has_one_voice() {
        let now = Instant::now();
        let mut table = Measurements::default();
        table.insert(measured("2001:db8:1:100::", 2, 80), now);
        table.insert(measured("2001:db8:1:200::", 2, 81), now);
        for number in 10..99 {
            table.insert(measured(&format!("2001:db8:1:3{number}::"), 2, 1), now);
        }
        let (_, neighbours) = table.around("2001:db8:1:400::".parse().unwrap(), now);
        let expected = [80, 81, 1].map(|millis| distances(&[(2, millis)]));
        assert_eq!(neighbours, expected);
    }

    #[test]
    fn a_measurement_is_forgotten_even_if_others_come() {
        let begun = Instant::now();
        let mut table = Measurements::default();
        table.insert(measured("10.0.0.1", 1, 1), begun);
        table.insert(measured("10.0.0.1", 2, 1), begun + LIFE / 2);
        table.insert(measured("10.0.0.2", 1, 80), begun + LIFE / 2);
        let (own, neighbours) = table.around([10, 0, 0, 1].into(), begun + LIFE);
        assert_eq!(own, distances(&[(2, 1)]));
        assert_eq!(neighbours, [distances(&[(1, 80)])]);
        assert!(table.at(NodeId(2), begun + LIFE * 2).is_empty());
    }

    #[test]
    fn only_news_are_news() {
        let begun = Instant::now();
        let mut table = Measurements::default();
        let mut insert = |measurement, after: Duration| table.insert(measurement, begun + after);
        let soon = Duration::from_secs(1);
        assert!(insert(handshake("10.0.0.1", 1, 50), Duration::ZERO));
        assert!(
            !insert(handshake("10.0.0.1", 1, 45), soon),
            "about the same"
        );
        assert!(insert(handshake("10.0.0.1", 1, 90), soon), "another way");
        assert!(
            insert(handshake("10.0.0.1", 1, 90), LIFE / 2 + soon),
            "renewed"
        );
        assert!(insert(measured("10.0.0.1", 1, 91), LIFE / 2 + soon));
        assert!(!insert(handshake("10.0.0.1", 1, 2), LIFE / 2 + soon * 2));
        let (own, _) = table.around([10, 0, 0, 1].into(), begun + LIFE / 2 + soon * 2);
        assert_eq!(own, distances(&[(1, 91)]));
    }

    #[test]
    fn a_prefix_has_space_for_some_clients_and_their_nearest_nodes() {
        let now = Instant::now();
        let mut table = Measurements::default();
        for client in 0..=255 {
            for node in 1..=20 {
                table.insert(measured(&format!("10.0.0.{client}"), node, 100 - node), now);
            }
        }
        let (own, neighbours) = table.around([10, 0, 0, 255].into(), now);
        assert_eq!(neighbours.len(), CLIENTS_MAX - 1);
        let nearest = own.keys().map(|node| node.0);
        assert_eq!(
            nearest.collect::<Vec<_>>(),
            [13, 14, 15, 16, 17, 18, 19, 20]
        );
    }
}
