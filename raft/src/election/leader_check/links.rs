//! How long a probe may take, judging by the links that a successor would use.
use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// Shorter round trips count as this one: scheduling and delayed acknowledgements then dominate.
const ROUND_TRIP_MIN: Duration = Duration::from_millis(67);
/// The limit without loss. A healthy probe takes up to two round trips, because it waits for the log.
const CLEAN_ROUND_TRIPS: u32 = 3;
/// The limit with loss. At 15 %, 99 of 100 writes take less.
pub(crate) const LOSSY_ROUND_TRIPS: u32 = 16;
/// A link is lossy for this many round trips after it has lost a packet.
const LOSS_MEMORY_ROUND_TRIPS: u32 = 100;

/// What the transport has measured of this node's links to other voters.
#[derive(Default)]
pub(super) struct Links(BTreeMap<u64, Link>);

/// The times from which a leader is slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Limits {
    /// For the response to a probe.
    pub(super) response: Duration,
    /// For an operation of its disk, which packet loss does not explain.
    pub(super) disk: Duration,
}

struct Link {
    round_trip: Duration,
    lost_packets: u64,
    last_loss: Option<Instant>,
}

impl Links {
    /// Replaces the links. Each other voter has its id, its round trip and its connection's count of lost packets.
    pub(super) fn update(&mut self, voters: impl IntoIterator<Item = (u64, Duration, u64)>) {
        let before = std::mem::take(&mut self.0);
        for (node, round_trip, lost_packets) in voters {
            let last_loss = match before.get(&node) {
                // A lower count is that of a new connection, such as the one that a test of the link opens.
                Some(link) if lost_packets > 0 && lost_packets != link.lost_packets => {
                    Some(Instant::now())
                }
                Some(link) => link.last_loss,
                None => None,
            };
            let link = Link {
                round_trip,
                lost_packets,
                last_loss,
            };
            self.0.insert(node, link);
        }
    }

    /// Returns the limits of the worst link that this node needs for a quorum of `voters` without `leader`; `None` if it
    /// has too few links. No link counts as shorter than `distance`.
    pub(super) fn limits(&self, leader: u64, voters: usize, distance: Duration) -> Option<Limits> {
        let others = self.0.iter().filter(|(node, _)| **node != leader);
        let mut limits: Vec<_> = others.map(|(_, link)| link.limits(distance)).collect();
        limits.sort_unstable();
        limits.get((voters / 2).checked_sub(1)?).copied()
    }
}

impl Link {
    fn limits(&self, distance: Duration) -> Limits {
        let round_trip = self.round_trip.max(distance).max(ROUND_TRIP_MIN);
        let is_recent = |loss: Instant| loss.elapsed() < round_trip * LOSS_MEMORY_ROUND_TRIPS;
        let round_trips = if self.last_loss.is_some_and(is_recent) {
            LOSSY_ROUND_TRIPS
        } else {
            CLEAN_ROUND_TRIPS
        };
        Limits {
            response: round_trip * round_trips,
            disk: round_trip * CLEAN_ROUND_TRIPS,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn the_nearest_quorum_without_the_leader_sets_the_limit() {
        let mut links = Links::default();
        links.update([
            (1, ms(60), 0),
            (2, ms(300), 0),
            (3, ms(1), 0),
            (4, ms(100), 0),
        ]);
        let limit = |voters| Some(links.limits(1, voters, ms(0))?.response);
        assert_eq!(limit(3), Some(ms(201)));
        assert_eq!(limit(5), Some(ms(300)));
        assert_eq!(limit(8), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_loss_raises_the_limit_of_responses_for_a_hundred_round_trips() {
        let mut links = Links::default();
        // The count begins at zero again on a new connection.
        for (lost, response_ms) in [
            (7, 300),
            (8, 1_600),
            (8, 1_600),
            (3, 1_600),
            (0, 1_600),
            (0, 300),
        ] {
            links.update([(2, ms(100), lost)]);
            let limits = links.limits(1, 3, ms(0)).unwrap();
            assert_eq!((limits.response, limits.disk), (ms(response_ms), ms(300)));
            tokio::time::advance(ms(6_000)).await;
        }
    }
}
