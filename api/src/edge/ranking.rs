//! Chooses the few nodes that a client learns of: near ones that have room, and some in other zones.
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use model::id::NodeId;

use crate::edge::estimate::Estimate;
use crate::edge::hint::{MARGIN, is_crowded};
use crate::edge::nodes::{Availability, NodeMap, ServingNode, canonical};

/// Round trips that differ by less are the same, so a client need not move for them.
const SAME: Duration = Duration::from_millis(2);
/// Added to loads before they are compared, because a few requests more or less mean nothing.
const LOAD_BASE: u64 = 8;
/// The bytes of all URLs that a page names, with its own. Its policy repeats them three times, so its headers stay below
/// 2,500 bytes.
const PAGE_URL_BYTES_MAX: usize = 360;
/// A near node and one in another zone are named in any case. With the longest host names, the headers still fit the
/// 4,096 bytes that nginx accepts.
const PAGE_NODES_MIN: usize = 2;

/// Orders the nodes for one client.
pub(crate) struct Ranking<'a> {
    pub(crate) nodes: &'a NodeMap,
    /// The node that responds.
    pub(crate) me: NodeId,
    /// If there are none, the client is assumed to be at `me`.
    pub(crate) estimates: &'a BTreeMap<NodeId, Estimate>,
    /// `me` reaches no leader, so the nodes that it cannot reach may be the ones that work.
    pub(crate) is_cut_off: bool,
    /// A random number, which decides among equal nodes.
    pub(crate) seed: u64,
}

/// A node in the result of [`Ranking::rank`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct RankedNode<'a> {
    pub(crate) found: ServingNode<'a>,
    /// A node that is about as near has much less load.
    is_crowded: bool,
}

/// The other nodes that a page names.
#[derive(Debug, Default)]
pub(crate) struct Offer {
    /// In the order in which they are tried.
    pub(crate) urls: Vec<String>,
    /// The page's node is crowded, and the first of `urls` has room.
    pub(crate) is_first_better: bool,
}

impl<'a> Ranking<'a> {
    /// Sorts the `candidates`, best first. Distance decides, but within [`MARGIN`] the crowded nodes come last. Of
    /// equally near nodes, this one is first, and less load makes an early place more likely. Loads are seconds
    /// old, so a strict order would send all clients to one node.
    pub(crate) fn rank(
        &self,
        candidates: impl Iterator<Item = ServingNode<'a>>,
    ) -> Vec<RankedNode<'a>> {
        let distances = candidates.map(|found| (found, self.distance(found.id)));
        let distances: Vec<_> = distances.collect();
        let nearest = distances.iter().map(|(_, time)| *time).min();
        let band = |time: Duration| {
            let excess = time.saturating_sub(nearest.unwrap_or_default());
            excess.as_micros() / MARGIN.as_micros()
        };
        let mut least_loads = BTreeMap::new();
        for (found, time) in &distances {
            let least = least_loads.entry(band(*time)).or_insert(u32::MAX);
            *least = found.node.load.min(*least);
        }
        let keyed = distances.into_iter().map(|(found, time)| {
            let is_crowded = is_crowded(found.node.load, least_loads[&band(time)]);
            let steps = time.as_micros() / SAME.as_micros();
            let is_other = found.id != self.me;
            let key = (band(time), is_crowded, steps, is_other, self.weight(found));
            (key, RankedNode { found, is_crowded })
        });
        let mut keyed: Vec<_> = keyed.collect();
        keyed.sort_by_key(|(key, _)| *key);
        keyed.into_iter().map(|(_, node)| node).collect()
    }

    /// Returns the indexes in `ranked` of up to `limit` nodes, which `accept` takes one after the other. Every second
    /// place goes to a zone that has none yet, so that a short list outlives the loss of a zone. A node that is cut off
    /// gives those places to the nodes that it cannot reach.
    pub(crate) fn select(
        &self,
        ranked: &[RankedNode<'a>],
        limit: usize,
        mut accept: impl FnMut(ServingNode<'a>) -> bool,
    ) -> Vec<usize> {
        let own = self.nodes.nodes.get(&self.me);
        let mut zones: BTreeSet<&str> = own.iter().map(|node| node.zone.as_str()).collect();
        let mut is_tried = vec![false; ranked.len()];
        let mut selected = Vec::new();
        while selected.len() < limit {
            let mut left = Vec::from_iter((0..ranked.len()).filter(|index| !is_tried[*index]));
            if selected.len() % 2 == 1 {
                left.sort_by_cached_key(|index| {
                    let node = ranked[*index].found.node;
                    let is_gone = node.availability == Availability::Gone;
                    (
                        is_gone != self.is_cut_off,
                        zones.contains(node.zone.as_str()),
                    )
                });
            }
            let taken = left.into_iter().find(|index| {
                is_tried[*index] = true;
                accept(ranked[*index].found)
            });
            let Some(index) = taken else { break };
            zones.insert(&ranked[index].found.node.zone);
            selected.push(index);
        }
        selected
    }

    /// Returns up to `limit` other nodes for a page that was requested at `own`. Nodes that do not serve, or miss more
    /// than `lag_max` log entries, get the places that are left: they may be back when they are needed.
    pub(crate) fn offer(&self, own: &str, limit: usize, lag_max: u64) -> Offer {
        let is_usable = self.nodes.usable_from(own);
        let is_candidate = |found: &ServingNode<'_>| found.id == self.me || is_usable(found.node);
        let mut ranked = self.rank(self.nodes.serving(lag_max).filter(is_candidate));
        let serving: BTreeSet<NodeId> = ranked.iter().map(|it| it.found.id).collect();
        let rest = self.nodes.offered();
        let mut rest = self.rank(rest.filter(|it| !serving.contains(&it.id) && is_candidate(it)));
        rest.sort_by_key(|it| it.found.node.availability == Availability::Gone);
        ranked.extend(rest);

        // Several nodes can share an address. A request does not show the prefix that a proxy has removed.
        let me = self.nodes.nodes.get(&self.me);
        let alias = me.filter(|me| me.has_origin_of(own));
        let mut seen = BTreeSet::from([canonical(own)]);
        seen.extend(alias.map(|me| canonical(&me.url)));
        let mut bytes = own.len();
        let mut count = 0;
        let selected = self.select(&ranked, limit, |found| {
            let url = &found.node.url;
            let fits = count < PAGE_NODES_MIN || bytes + url.len() <= PAGE_URL_BYTES_MAX;
            let is_taken = fits && is_usable(found.node) && seen.insert(canonical(url));
            if is_taken {
                bytes += url.len();
                count += 1;
            }
            is_taken
        });
        let is_first_better = selected.first().is_some_and(|&first| {
            let mut later = ranked[..serving.len()].iter().skip(first + 1);
            !ranked[first].is_crowded && later.any(|it| it.found.id == self.me && it.is_crowded)
        });
        let urls = selected.iter().map(|it| ranked[*it].found.node.url.clone());
        Offer {
            urls: urls.collect(),
            is_first_better,
        }
    }

    fn distance(&self, node: NodeId) -> Duration {
        let known = match self.estimates.is_empty() {
            true => self.nodes.between(self.me, node),
            false => self.estimates.get(&node).map(|it| it.probable),
        };
        known.unwrap_or(Duration::MAX)
    }

    /// Returns the node's load, times a random factor between 1 and 2.
    fn weight(&self, found: ServingNode<'_>) -> u64 {
        const ONE: u64 = 1 << 16;
        let mut hasher = DefaultHasher::new();
        (self.seed, found.id.0).hash(&mut hasher);
        (u64::from(found.node.load) + LOAD_BASE) * (ONE + hasher.finish() % ONE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::edge::nodes::tests::map;

    /// Returns the ports of the nodes that node 1 offers.
    fn offered(nodes: &NodeMap, limit: usize, is_cut_off: bool) -> Vec<u64> {
        let ranking = Ranking {
            nodes,
            me: NodeId(1),
            estimates: &BTreeMap::new(),
            is_cut_off,
            seed: 1,
        };
        let urls = ranking.offer("http://127.0.0.1:1", limit, 100).urls;
        let ports = urls.iter().map(|url| url.rsplit(':').next().unwrap());
        ports.map(|port| port.parse().unwrap()).collect()
    }

    #[test]
    fn unreachable_members_get_spare_places_or_half_of_those_of_a_cut_off_node() {
        let nodes: Vec<(u64, &[(u64, u64)])> = (1..=9).map(|id| (id, &[][..])).collect();
        let mut nodes = map(&nodes);
        for (_, node) in nodes.nodes.range_mut(NodeId(6)..) {
            node.availability = Availability::Gone;
        }
        let are_gone = |limit, is_cut_off| {
            let ids = offered(&nodes, limit, is_cut_off);
            Vec::from_iter(ids.into_iter().map(|id| id >= 6))
        };
        assert_eq!(are_gone(5, false), [false, false, false, false, true]);
        assert_eq!(are_gone(4, true), [false, true, false, true]);
    }
}
