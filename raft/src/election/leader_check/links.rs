//! How long a probe may take, judging by the links that a successor would use.
use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use transport::network::PacketCounts;

/// Shorter round trips count as this one: scheduling and delayed acknowledgements then dominate.
const ROUND_TRIP_MIN: Duration = Duration::from_millis(67);
/// The limit without loss. A healthy probe takes up to two round trips, because it waits for the log.
const CLEAN_ROUND_TRIPS: u32 = 3;
/// The limit from [`LOSS_MAX`] on. At 15 %, 99 of 100 writes take less.
pub(crate) const LOSSY_ROUND_TRIPS: u32 = 16;
/// Up to this share of lost packets, the limit grows with its square: only repeated losses make many probes slow.
const LOSS_MAX: f64 = 0.1;
/// Only the packets of this many round trips count.
const MEMORY_ROUND_TRIPS: u32 = 100;
/// Losses are a share of at least this many packets, so that one loss on an idle link counts little.
const PACKETS_MIN: u64 = 60;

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

#[derive(Default)]
struct Link {
    /// `None` without a connection.
    round_trip: Option<Duration>,
    counts: PacketCounts,
    /// How much the counts have grown at each recent update.
    recent: Vec<(Instant, PacketCounts)>,
}

impl Links {
    /// Replaces the links. Each has the voter's id, and the round trip and the counts of its connection.
    pub(super) fn update(
        &mut self,
        links: impl IntoIterator<Item = (u64, Option<Duration>, PacketCounts)>,
    ) {
        let mut before = std::mem::take(&mut self.0);
        for (node, round_trip, counts) in links {
            // The packets before the first update may be of any age.
            let mut link = before.remove(&node).unwrap_or(Link {
                counts,
                ..Link::default()
            });
            link.update(round_trip, counts);
            self.0.insert(node, link);
        }
    }

    /// Returns the limits of the worst link that this node needs for a quorum of `voters` without `leader`. No link
    /// counts as shorter than `distance`. With too few connections, it assumes a clean one with the round trip `assumed`.
    pub(super) fn limits(
        &self,
        leader: u64,
        voters: usize,
        distance: Duration,
        assumed: Duration,
    ) -> Limits {
        let others = self.0.iter().filter(|(node, _)| **node != leader);
        let mut limits: Vec<_> = others
            .filter_map(|(_, link)| Some(Limits::new(link.round_trip?.max(distance), link.loss())))
            .collect();
        limits.sort_unstable();
        let needed = limits.get((voters / 2).saturating_sub(1));
        needed.copied().unwrap_or(Limits::new(assumed, 0.0))
    }
}

impl Limits {
    fn new(round_trip: Duration, loss: f64) -> Self {
        let round_trip = round_trip.max(ROUND_TRIP_MIN);
        let clean = round_trip * CLEAN_ROUND_TRIPS;
        let retransmissions = round_trip * LOSSY_ROUND_TRIPS - clean;
        let share = loss.min(LOSS_MAX) / LOSS_MAX;
        Self {
            response: clean + retransmissions.mul_f64(share * share),
            disk: clean,
        }
    }
}

impl Link {
    fn update(&mut self, round_trip: Option<Duration>, counts: PacketCounts) {
        let mut before = std::mem::replace(&mut self.counts, counts);
        // A lower count is that of a new connection, such as the one that a test of the link opens.
        if counts.sent < before.sent || counts.lost < before.lost {
            before = PacketCounts::default();
        }
        let growth = PacketCounts {
            sent: counts.sent - before.sent,
            lost: counts.lost - before.lost,
        };
        self.recent.push((Instant::now(), growth));
        let memory = round_trip.unwrap_or_default().max(ROUND_TRIP_MIN) * MEMORY_ROUND_TRIPS;
        self.recent.retain(|(time, _)| time.elapsed() < memory);
        self.round_trip = round_trip;
    }

    fn loss(&self) -> f64 {
        let sent: u64 = self.recent.iter().map(|(_, it)| it.sent).sum();
        let lost: u64 = self.recent.iter().map(|(_, it)| it.lost).sum();
        lost as f64 / sent.max(PACKETS_MIN) as f64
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
        let round_trips = [
            (1, Some(60)),
            (2, Some(300)),
            (3, Some(1)),
            (4, Some(100)),
            (5, None),
        ];
        links.update(round_trips.map(|(node, it)| (node, it.map(ms), PacketCounts::default())));
        let limit = |voters| links.limits(1, voters, ms(0), ms(250)).response;
        assert_eq!(limit(3), ms(201));
        assert_eq!(limit(5), ms(300));
        assert_eq!(limit(7), ms(900));
        assert_eq!(limit(9), ms(750));
    }

    #[tokio::test(start_paused = true)]
    async fn the_limit_of_responses_follows_the_recent_share_of_lost_packets() {
        let mut links = Links::default();
        for (after_s, sent, lost, response_ms) in [
            (0, 1_000, 500, 300),
            (0, 1_020, 501, 336),
            (0, 1_100, 505, 625),
            (0, 1_200, 540, 1_600),
            // A new connection.
            (0, 100, 0, 1_600),
            (0, 3_800, 0, 313),
            (9, 3_800, 0, 313),
            (1, 3_800, 0, 300),
        ] {
            tokio::time::advance(Duration::from_secs(after_s)).await;
            links.update([(2, Some(ms(100)), PacketCounts { sent, lost })]);
            let limits = links.limits(1, 3, ms(0), ms(0));
            assert!(
                limits.response.abs_diff(ms(response_ms)) < ms(1),
                "{limits:?}"
            );
            assert_eq!(limits.disk, ms(300));
        }
    }
}
