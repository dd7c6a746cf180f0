//! The three zones and the latencies between them.
use std::time::Duration;

/// Their labels, as operators would choose them.
pub(crate) const ZONES: [&str; 3] = ["amsterdam", "new-york", "singapore"];
/// Half a round trip between two zones, in microseconds. So the round trips are 40, 120 and 180 ms.
const ONE_WAY_US: [[u64; 3]; 3] = [
    [200, 20_000, 90_000],
    [20_000, 200, 60_000],
    [90_000, 60_000, 200],
];

/// Returns the zone of the node with this number, from 0. Any number of nodes is spread evenly.
pub(crate) fn zone_of(node: usize) -> usize {
    node % ZONES.len()
}

/// Returns the round trip between two zones, or within one.
pub(crate) fn round_trip(one: usize, other: usize) -> Duration {
    2 * Duration::from_micros(ONE_WAY_US[one][other])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_spread_evenly() {
        let in_zone = |zone| (0..7).filter(|node| zone_of(*node) == zone).count();
        assert_eq!([0, 1, 2].map(in_zone), [3, 2, 2]);
    }

    #[test]
    fn latency_is_symmetric() {
        for one in 0..ZONES.len() {
            for other in 0..ZONES.len() {
                assert_eq!(round_trip(one, other), round_trip(other, one));
                assert_eq!(
                    one == other,
                    round_trip(one, other) < Duration::from_millis(1)
                );
            }
        }
    }
}
