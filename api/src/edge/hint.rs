//! Chooses the node to recommend in `X-Yin-Nearest`: one with a significantly lower latency than this node.
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use http::HeaderName;
use model::id::NodeId;
use tokio::time::Instant;

use crate::edge::estimate::Estimate;
use crate::edge::nodes::NodeMap;
use crate::edge::recent_table::RecentTable;

pub(crate) const NEAREST_HEADER: HeaderName = HeaderName::from_static("x-yin-nearest");

/// Another node is clearly nearer if its round trip is shorter by this much, and by a quarter. A client that
/// changes the node pays one round trip more for its next read, so less is not worth it.
pub(crate) const MARGIN: Duration = Duration::from_millis(20);

/// Loads that differ by less are equal, however small they are.
const LOAD_MARGIN: u32 = 16;

/// How often the hint for a client is computed again.
const DECIDED_FOR: Duration = Duration::from_secs(10);
/// Clients whose hints are remembered: some 10 MB (calculated).
const CLIENTS_MAX: usize = 100_000;

/// The last hint for each client. A client whose ways are about equally long keeps its hint.
pub(crate) struct ClientHints(RecentTable<ClientHint>);

#[derive(Default)]
struct ClientHint {
    /// `None`: this node is good enough.
    node: Option<NodeId>,
    decided: Option<Instant>,
}

impl Default for ClientHints {
    fn default() -> Self {
        Self(RecentTable::new(CLIENTS_MAX))
    }
}

impl ClientHints {
    /// Returns the last hint, and whether this request should compute it again.
    pub(crate) fn last(&mut self, client: IpAddr, now: Instant) -> (Option<NodeId>, bool) {
        let hint = self.0.entry(client, now);
        let is_due = hint.decided.is_none_or(|at| now - at >= DECIDED_FOR);
        if is_due {
            hint.decided = Some(now);
        }
        (hint.node, is_due)
    }

    pub(crate) fn set(&mut self, client: IpAddr, node: Option<NodeId>, now: Instant) {
        self.0.entry(client, now).node = node;
    }

    /// Makes the hint for a client due.
    pub(crate) fn reconsider(&mut self, client: IpAddr, now: Instant) {
        self.0.entry(client, now).decided = None;
    }
}

/// Chooses the node that a client of this node, `me`, should use instead; `None` if it should stay.
///
/// Only what is certain counts: the shortest possible way to this node, and the longest one to the others.
/// `last` is the choice before. It stays while it has at least half of the advantage that a new choice needs,
/// so that the hint does not alternate. A node is skipped while one that is about as near has much less load.
pub(crate) fn choose(
    last: Option<NodeId>,
    me: NodeId,
    estimates: &BTreeMap<NodeId, Estimate>,
    nodes: &NodeMap,
    lag_max: u64,
) -> Option<NodeId> {
    let here = estimates.get(&me)?.shortest;
    let own_url = nodes.nodes.get(&me).map(|node| &node.url);
    let others = nodes
        .serving(lag_max)
        .filter(|other| other.id != me && Some(&other.node.url) != own_url)
        .filter_map(|other| Some((estimates.get(&other.id)?.longest, other)));
    let others: Vec<_> = others.collect();
    let nearest = others.iter().map(|(time, _)| *time).min()?;
    let near = others.iter().filter(|(time, _)| *time < nearest + MARGIN);
    let least = near.map(|(_, other)| other.node.load).min()?;
    let others = others
        .iter()
        .filter(|(_, other)| !is_crowded(other.node.load, least));
    let others: Vec<_> = others.map(|(time, other)| (*time, other.id)).collect();
    let &(nearest, node) = others.iter().min()?;
    let last = others.iter().find(|(_, node)| Some(*node) == last);
    if let Some(&(time, last)) = last
        && is_nearer(time, here, MARGIN / 2, 8)
        && !is_nearer(nearest, time, MARGIN, 4)
    {
        return Some(last);
    }
    is_nearer(nearest, here, MARGIN, 4).then_some(node)
}

/// Returns whether clients should avoid a node with this `load`, if one with the load `least` is about as near.
pub(crate) fn is_crowded(load: u32, least: u32) -> bool {
    load >= least.saturating_mul(2).saturating_add(LOAD_MARGIN)
}

/// Returns whether one round trip is shorter than another by `margin`, and by a fraction of it. `part`: 4 is a quarter.
fn is_nearer(one: Duration, other: Duration, margin: Duration, part: u32) -> bool {
    one + margin.max(other / part) <= other
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::edge::estimate::EstimateSource;
    use crate::edge::nodes::Availability;
    use crate::edge::nodes::tests::map;

    fn exactly(millis: u64) -> Estimate {
        let time = Duration::from_millis(millis);
        Estimate::measured(time, EstimateSource::Measured)
    }

    /// The choice of node 1 for a client with these round trips in ms to the nodes 1, 2 and 3.
    fn choice(last: Option<u64>, times: [u64; 3]) -> Option<u64> {
        let estimates = (1..)
            .zip(times)
            .map(|(id, millis)| (NodeId(id), exactly(millis)));
        let nodes = map(&[(1, &[]), (2, &[]), (3, &[])]);
        let last = last.map(NodeId);
        choose(last, NodeId(1), &estimates.collect(), &nodes, 100).map(|node| node.0)
    }

    #[test]
    fn a_clearly_nearer_node_is_named() {
        assert_eq!(choice(None, [80, 60, 90]), Some(2));
        assert_eq!(choice(None, [80, 50, 10]), Some(3));
        assert_eq!(choice(None, [80, 61, 90]), None, "less than 20 ms");
        assert_eq!(choice(None, [200, 160, 190]), None, "less than a quarter");
        assert_eq!(choice(None, [5, 1, 1]), None);
    }

    #[test]
    fn a_hint_stays_until_it_is_clearly_wrong() {
        assert_eq!(choice(Some(2), [80, 69, 90]), Some(2));
        assert_eq!(choice(Some(2), [80, 71, 90]), None);
        assert_eq!(choice(Some(2), [80, 50, 35]), Some(2));
        assert_eq!(choice(Some(2), [80, 50, 30]), Some(3));
    }

    #[test]
    fn a_node_that_does_not_serve_is_not_named() {
        let estimates = BTreeMap::from([(NodeId(1), exactly(80)), (NodeId(2), exactly(1))]);
        let mut nodes = map(&[(1, &[]), (2, &[])]);
        let choice = |nodes: &NodeMap| choose(Some(NodeId(2)), NodeId(1), &estimates, nodes, 100);
        assert_eq!(choice(&nodes), Some(NodeId(2)));
        let second = nodes.nodes.get_mut(&NodeId(2)).unwrap();
        second.availability = Availability::Unready;
        assert_eq!(choice(&nodes), None);
    }

    #[test]
    fn of_two_near_nodes_the_one_with_room_is_named() {
        let times = [(1, 80), (2, 5), (3, 9)];
        let estimates = times.map(|(id, millis)| (NodeId(id), exactly(millis)));
        let estimates = BTreeMap::from(estimates);
        let mut nodes = map(&[(1, &[]), (2, &[]), (3, &[])]);
        for (load, named) in [(15, 2), (16, 3)] {
            nodes.nodes.get_mut(&NodeId(2)).unwrap().load = load;
            let choice = choose(Some(NodeId(2)), NodeId(1), &estimates, &nodes, 100);
            assert_eq!(choice, Some(NodeId(named)));
        }
    }

    #[test]
    fn a_guess_moves_no_client() {
        let guess = |shortest, longest| Estimate {
            shortest: Duration::from_millis(shortest),
            probable: Duration::from_millis(shortest),
            longest: Duration::from_millis(longest),
            source: EstimateSource::Calculated,
        };
        let nodes = map(&[(1, &[]), (2, &[])]);
        let choice = |here, there| {
            let estimates = BTreeMap::from([(NodeId(1), here), (NodeId(2), there)]);
            choose(None, NodeId(1), &estimates, &nodes, 100)
        };
        assert_eq!(choice(exactly(85), guess(5, 165)), None);
        assert_eq!(choice(guess(15, 165), exactly(10)), None);
        assert_eq!(choice(guess(75, 85), guess(5, 10)), Some(NodeId(2)));
    }

    #[test]
    fn a_hint_is_computed_once_in_a_while() {
        let begun = Instant::now();
        let client = IpAddr::from([10, 0, 0, 1]);
        let mut hints = ClientHints::default();
        assert_eq!(hints.last(client, begun), (None, true));
        assert_eq!(hints.last(client, begun), (None, false));
        hints.set(client, Some(NodeId(2)), begun);
        let soon = begun + DECIDED_FOR / 2;
        let later = begun + DECIDED_FOR;
        assert_eq!(hints.last(client, soon), (Some(NodeId(2)), false));
        assert_eq!(hints.last(client, later), (Some(NodeId(2)), true));
        hints.reconsider(client, later);
        assert_eq!(hints.last(client, later), (Some(NodeId(2)), true));
    }
}
