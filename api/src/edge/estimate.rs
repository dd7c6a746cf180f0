//! Estimates the round-trip time between a client and each node, as a pure function of the measurements.
//!
//! | what is known | the client is from node 3 |
//! |---|---|
//! | the client or node 3 measured 12 ms | 12 ms away |
//! | its neighbours measured 10, 11 and 90 ms | 11 ms away |
//! | it is 85 ms from node 1, which is 80 ms from node 3 | between 5 and 165 ms away, probably 45 |
use std::collections::BTreeMap;
use std::time::Duration;

use model::id::NodeId;
use serde::Serialize;

use crate::edge::measurements::Distances;
use crate::edge::nodes::NodeMap;

/// Two round trips that differ by less may be the same way. Browsers add some milliseconds to what they
/// measure.
const SLACK: Duration = Duration::from_millis(10);
/// The probable round trip is the shortest possible one plus a quarter of the way to the longest one.
/// Operators put nodes near their clients, so a client that is as far from here as another node is often
/// close to that node.
const PROBABLE: u32 = 4;

/// How far a client is from a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Estimate {
    /// The shortest and the longest possible round trip, if no detour is shorter than the direct way.
    pub(crate) shortest: Duration,
    pub(crate) longest: Duration,
    pub(crate) probable: Duration,
    pub(crate) source: EstimateSource,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum EstimateSource {
    /// The client or the node measured it.
    Measured,
    /// Other clients with the same network prefix are so far away.
    Neighbours,
    /// It follows from the ways to other nodes, and from there to this one.
    Calculated,
}

impl Estimate {
    pub(crate) fn measured(round_trip: Duration, source: EstimateSource) -> Self {
        Self {
            shortest: round_trip,
            longest: round_trip,
            probable: round_trip,
            source,
        }
    }
}

/// Estimates the round trip between a client and each node. A node without any sign is omitted.
///
/// `own` has what was measured for the client itself, and `neighbours` the same for other clients of its
/// network prefix.
pub(crate) fn estimates(
    nodes: &NodeMap,
    own: &Distances,
    neighbours: &[Distances],
) -> BTreeMap<NodeId, Estimate> {
    let mut known = own.clone();
    let mut estimates = BTreeMap::new();
    // One prefix can stand for clients in different places.
    let alike = neighbours.iter().filter(|other| are_alike(own, other));
    let alike: Vec<&Distances> = alike.collect();
    for &node in nodes.nodes.keys() {
        let by_neighbours = || {
            let median = median(alike.iter().filter_map(|other| other.get(&node)))?;
            Some(possible(median, bounds(nodes, own, node)))
        };
        let found = match own.get(&node) {
            Some(&measured) => Estimate::measured(measured, EstimateSource::Measured),
            None => match by_neighbours() {
                Some(median) => Estimate::measured(median, EstimateSource::Neighbours),
                None => continue,
            },
        };
        known.insert(node, found.probable);
        estimates.insert(node, found);
    }
    for &node in nodes.nodes.keys() {
        if !known.contains_key(&node)
            && let Some((shortest, longest)) = bounds(nodes, &known, node)
        {
            let estimate = Estimate {
                shortest,
                longest,
                probable: shortest + (longest - shortest) / PROBABLE,
                source: EstimateSource::Calculated,
            };
            estimates.insert(node, estimate);
        }
    }
    estimates
}

/// Returns whether two round trips may be the same way.
pub(crate) fn is_close(one: Duration, other: Duration) -> bool {
    one.abs_diff(other) <= SLACK.max(one.max(other) / 4)
}

/// Returns whether two clients can be in the same place: each node that both have measured is about as far.
fn are_alike(one: &Distances, other: &Distances) -> bool {
    let mut common = one
        .iter()
        .filter_map(|(node, time)| Some((*time, *other.get(node)?)));
    common.all(|(time, others)| is_close(time, others))
}

/// Of an even number, this is the longer one in the middle: a client that claims to be near needs a majority.
fn median<'a>(times: impl Iterator<Item = &'a Duration>) -> Option<Duration> {
    let mut times: Vec<Duration> = times.copied().collect();
    times.sort_unstable();
    times.get(times.len() / 2).copied()
}

/// Corrects what neighbours say, where it contradicts the client's own round trips.
fn possible(round_trip: Duration, bounds: Option<(Duration, Duration)>) -> Duration {
    match bounds {
        Some((shortest, longest)) => {
            round_trip.clamp(shortest.saturating_sub(SLACK), longest + SLACK)
        }
        None => round_trip,
    }
}

/// Returns the shortest and the longest possible round trip to `node`, for a client with the `known` ones:
/// one side of a triangle is not longer than the other two together.
fn bounds(nodes: &NodeMap, known: &Distances, node: NodeId) -> Option<(Duration, Duration)> {
    let ways = known.iter().filter_map(|(&through, &time)| {
        let rest = nodes.between(through, node)?;
        Some((time.abs_diff(rest), time + rest))
    });
    let (shortest, longest) = ways.reduce(|one, other| (one.0.max(other.0), one.1.min(other.1)))?;
    // Measured times can contradict each other a little.
    Some((shortest.min(longest), shortest.max(longest)))
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use crate::edge::nodes::tests::{map, serving_node};

    fn millis(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn distances(pairs: &[(u64, u64)]) -> Distances {
        let pairs = pairs.iter();
        pairs
            .map(|(node, time)| (NodeId(*node), millis(*time)))
            .collect()
    }

    /// Node 1 is 80 ms from node 3 and 40 ms from node 2.
    fn three_nodes() -> NodeMap {
        map(&[(1, &[(2, 40), (3, 80)]), (2, &[(3, 100)]), (3, &[])])
    }

    fn estimate(node: u64, own: &[(u64, u64)], neighbours: &[&[(u64, u64)]]) -> Option<Estimate> {
        let neighbours = neighbours.iter().map(|pairs| distances(pairs));
        let neighbours: Vec<Distances> = neighbours.collect();
        let all = estimates(&three_nodes(), &distances(own), &neighbours);
        all.get(&NodeId(node)).copied()
    }

    #[test]
    fn the_clients_own_measurement_comes_first() {
        let found = estimate(3, &[(1, 85), (3, 12)], &[&[(3, 14)], &[(3, 15)]]).unwrap();
        assert_eq!(found.source, EstimateSource::Measured);
        assert_eq!((found.probable, found.longest), (millis(12), millis(12)));
    }

    #[test]
    fn the_median_of_the_neighbours_counts() {
        let neighbours: [&[(u64, u64)]; 3] = [&[(3, 10)], &[(3, 11)], &[(3, 90)]];
        let found = estimate(3, &[(1, 85)], &neighbours).unwrap();
        assert_eq!(found.source, EstimateSource::Neighbours);
        assert_eq!(found.probable, millis(11));
    }

    #[test]
    fn neighbours_in_another_location_do_not_count() {
        // They are next to node 1, so their way to node 3 is another one.
        let neighbours: [&[(u64, u64)]; 2] = [&[(1, 2), (3, 81)], &[(1, 85), (3, 4)]];
        let found = estimate(3, &[(1, 85)], &neighbours).unwrap();
        assert_eq!(found.probable, millis(4));
    }

    #[test]
    fn a_lying_neighbour_cannot_claim_the_impossible() {
        // This client is next to node 1, so node 3 is 80 ms away, whatever its neighbour says.
        let found = |claim| estimate(3, &[(1, 2)], &[&[(3, claim)]]).unwrap().probable;
        assert_eq!(found(0), millis(68));
        assert_eq!(found(5_000), millis(92));
    }

    #[test]
    fn the_rest_follows_from_the_latencies_between_the_nodes() {
        let found = estimate(3, &[(1, 85)], &[]).unwrap();
        assert_eq!(found.source, EstimateSource::Calculated);
        assert_eq!((found.probable, found.longest), (millis(45), millis(165)));
        // Two nodes know more than one: from node 2 it is 105 ms, which is 100 ms from node 3.
        let found = estimate(3, &[(1, 85), (2, 105)], &[]).unwrap();
        assert_eq!((found.probable, found.longest), (millis(45), millis(165)));
        let found = estimate(3, &[(1, 5), (2, 45)], &[]).unwrap();
        assert_eq!(
            (found.probable, found.longest),
            (Duration::from_micros(77_500), millis(85))
        );
        assert_eq!(estimate(3, &[], &[]), None);
    }

    /// Seven nodes in three zones, 40 to 180 ms apart, and clients within 10 ms of a node. A client asks any
    /// node. Then it measures the first three nodes of the response and asks again.
    #[test]
    fn the_first_node_is_the_best_or_almost() {
        const ROUNDS: usize = 2_000;
        let mut random = StdRng::seed_from_u64(29);
        let mut good = [0, 0];
        for _ in 0..ROUNDS {
            let places = places(&mut random);
            let nodes = [0, 0, 1, 1, 2, 2, 2].map(|zone: usize| places[zone]);
            let time = |one: (f64, f64), other: (f64, f64)| {
                let way = (one.0 - other.0).hypot(one.1 - other.1);
                Duration::from_secs_f64((way + 0.5) / 1_000.0)
            };
            let mut all = map(&[]);
            for (number, node) in (0..).zip(nodes) {
                let others = (0..).zip(nodes).filter(|(other, _)| *other != number);
                let round_trips = others.map(|(other, place)| (NodeId(other), time(node, place)));
                let round_trips = round_trips.collect();
                all.nodes.insert(NodeId(number), serving_node(round_trips));
            }
            let home = nodes[random.random_range(0..nodes.len())];
            let mut near = |place: f64| place + random.random_range(-7.0..7.0);
            let client = (near(home.0), near(home.1));
            // The last mile, which no node sees.
            let last_mile = Duration::from_micros(random.random_range(200..10_000));
            let real = (0..).zip(nodes);
            let real = real.map(|(number, node)| (NodeId(number), time(client, node) + last_mile));
            let real: Distances = real.collect();
            let best = real.values().min().copied().unwrap();
            let requested = NodeId(random.random_range(0..7));
            let mut own = Distances::from([(requested, real[&requested])]);
            for good in &mut good {
                let mut found: Vec<_> = estimates(&all, &own, &[]).into_iter().collect();
                found.sort_by_key(|(_, estimate)| estimate.probable);
                *good += usize::from(real[&found[0].0] <= best + millis(5));
                own.extend(found[..3].iter().map(|(node, _)| (*node, real[node])));
            }
        }
        let percent = good.map(|good| good * 100 / ROUNDS);
        assert!(percent[0] >= 90 && percent[1] >= 99, "{percent:?}");
    }

    /// Three places in a plane, measured in milliseconds.
    fn places(random: &mut StdRng) -> [(f64, f64); 3] {
        loop {
            let mut place = || {
                (
                    random.random_range(0.0..180.0),
                    random.random_range(0.0..180.0),
                )
            };
            let places: [(f64, f64); 3] = [place(), place(), place()];
            let apart = [(0, 1), (0, 2), (1, 2)].map(|(one, other): (usize, usize)| {
                let one = places[one];
                let other = places[other];
                (one.0 - other.0).hypot(one.1 - other.1)
            });
            if apart.iter().all(|way| (40.0..180.0).contains(way)) {
                return places;
            }
        }
    }
}
