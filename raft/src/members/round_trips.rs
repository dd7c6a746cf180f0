//! Measured round-trip times between nodes.
use std::collections::BTreeMap;
use std::time::Duration;

use model::id::NodeId;

/// The minimum round-trip time for each pair of nodes. Load only adds latency, so the minimum is
/// the best estimate of the link's own latency.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoundTrips(BTreeMap<(NodeId, NodeId), Duration>);

impl RoundTrips {
    /// Records a `time` that one of the two nodes measured.
    pub fn note(&mut self, one: NodeId, other: NodeId, time: Duration) {
        let known = self.0.entry(pair(one, other)).or_insert(time);
        *known = time.min(*known);
    }

    /// Returns the time between two nodes, in either direction; `None` if neither has measured it.
    #[must_use]
    pub fn between(&self, one: NodeId, other: NodeId) -> Option<Duration> {
        self.0.get(&pair(one, other)).copied()
    }

    /// Returns each pair once, with its time.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, NodeId, Duration)> {
        let pairs = self.0.iter();
        pairs.map(|((one, other), time)| (*one, *other, *time))
    }
}

fn pair(one: NodeId, other: NodeId) -> (NodeId, NodeId) {
    (one.min(other), one.max(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shorter_time_counts_in_both_directions() {
        let mut times = RoundTrips::default();
        let [two, one] = [2, 1].map(NodeId);
        times.note(two, one, Duration::from_millis(82));
        times.note(one, two, Duration::from_millis(80));
        times.note(two, one, Duration::from_millis(95));
        assert_eq!(times.between(two, one), Some(Duration::from_millis(80)));
        assert_eq!(times.between(one, NodeId(3)), None);
        assert_eq!(times.iter().count(), 1);
    }
}
