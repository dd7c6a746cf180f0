//! Congestion control for lossy links.
//!
//! Cubic, quinn's default, treats every lost packet as congestion and slows down. On a high-latency link it
//! recovers slowly. On a simulated link with 10 MB/s, a round trip of 180 ms and 1 % loss, it reaches 0.1 MB/s,
//! so a learner on another continent falls behind.
//!
//! Here a loss counts only if the link appears congested: more than 2 % of packets are lost, or latency is
//! higher than on the idle link. With the other losses ignored, Cubic reaches 9 MB/s in the same simulation.
//!
//! Under heavier loss, Cubic's window shrinks to a few packets, which is too little for the log of even a quiet
//! site. So the window has a [lower limit](PathStats::window_min) while no queue forms.
//!
//! quinn's BBR has the same goal, but its window grows without limit on a mostly idle connection such as ours.
//! A snapshot transfer would then start with a large burst.
use std::any::Any;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quinn::congestion::{Controller, ControllerFactory, ControllerMetrics, CubicConfig};
use quinn_proto::RttEstimator;

/// On a line with a shorter round trip, Cubic recovers fast, and each loss counts.
const ROUND_TRIP_MIN: Duration = Duration::from_millis(10);
/// The share of lost bytes from which on the line counts as full is one in so many.
const LOST_ONE_IN: u64 = 50;
/// The share is that of about so many sent bytes: a thousand packets.
const MEMORY_BYTES: u64 = 1_450_000;
/// The shortest round trip is that of the current period and the one before. A route can get longer while a
/// connection stays open, for example after a cable broke. That must not count as a queue forever.
const PERIOD: Duration = Duration::from_secs(15);
/// The rate that the lower limit of the window allows: about 1 Mbit/s.
const BYTES_PER_SECOND_MIN: u64 = 128_000;
/// A longer round trip does not raise that limit, because it may include a queue.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(250);

/// Makes the controllers of new connections.
pub(crate) struct LossTolerantConfig;

impl ControllerFactory for LossTolerantConfig {
    fn build(self: Arc<Self>, now: Instant, current_mtu: u16) -> Box<dyn Controller> {
        Box::new(LossTolerant {
            cubic: Arc::new(CubicConfig::default()).build(now, current_mtu),
            line: PathStats::default(),
        })
    }
}

/// Cubic that does not hear of losses on a line with room.
struct LossTolerant {
    cubic: Box<dyn Controller>,
    line: PathStats,
}

/// What is known about a line.
#[derive(Clone, Copy, Debug, Default)]
struct PathStats {
    /// Sent and lost bytes. Both are halved now and then, so that old ones count less.
    sent: u64,
    lost: u64,
    round_trip: Duration,
    /// The shortest round trip recently: without a queue.
    round_trip_min: Duration,
    /// The shortest round trip of the whole connection, which a lasting queue cannot raise.
    propagation: Duration,
    /// When the current period began, and its shortest round trip.
    period: Option<(Instant, Duration)>,
}

impl PathStats {
    fn note_round_trip(&mut self, now: Instant, time: Duration) {
        self.round_trip = time;
        let (begun, shortest) = self.period.unwrap_or((now, time));
        if self.period.is_none() || now - begun >= PERIOD {
            self.round_trip_min = shortest.min(time);
            self.period = Some((now, time));
        } else {
            self.round_trip_min = self.round_trip_min.min(time);
            self.period = Some((begun, shortest.min(time)));
        }
    }

    fn note_sent(&mut self, bytes: u64) {
        self.sent += bytes;
        if self.sent > MEMORY_BYTES {
            self.sent /= 2;
            self.lost /= 2;
        }
    }

    /// Records a loss. Returns whether it is a sign of congestion.
    fn is_full_after(&mut self, lost: u64) -> bool {
        self.lost += lost;
        let is_short = self.round_trip_min < ROUND_TRIP_MIN;
        // Until enough was sent, a few losses say little.
        let sent = self.sent.max(MEMORY_BYTES / 2);
        is_short || self.has_queue() || self.lost * LOST_ONE_IN > sent
    }

    fn has_queue(&self) -> bool {
        self.round_trip > self.round_trip_min + self.round_trip_min / 4
    }

    /// Returns the bytes that may be in flight regardless of losses.
    fn window_min(&self) -> u64 {
        if self.has_queue() {
            return 0;
        }
        let round_trip_ms = self.propagation.min(ROUND_TRIP_MAX).subsec_millis();
        BYTES_PER_SECOND_MIN * u64::from(round_trip_ms) / 1_000
    }
}

impl Controller for LossTolerant {
    fn on_sent(&mut self, now: Instant, bytes: u64, last_packet_number: u64) {
        self.line.note_sent(bytes);
        self.cubic.on_sent(now, bytes, last_packet_number);
    }

    fn on_ack(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: u64,
        app_limited: bool,
        rtt: &RttEstimator,
    ) {
        self.line.note_round_trip(now, rtt.get());
        // Before its first measurement quinn has only a guess, which may be too short.
        self.line.round_trip_min = self.line.round_trip_min.max(rtt.min());
        self.line.propagation = rtt.min();
        self.cubic.on_ack(now, sent, bytes, app_limited, rtt);
    }

    fn on_end_acks(
        &mut self,
        now: Instant,
        in_flight: u64,
        app_limited: bool,
        largest_packet_num_acked: Option<u64>,
    ) {
        self.cubic
            .on_end_acks(now, in_flight, app_limited, largest_packet_num_acked);
    }

    fn on_congestion_event(
        &mut self,
        now: Instant,
        sent: Instant,
        is_persistent_congestion: bool,
        lost_bytes: u64,
    ) {
        // Without lost bytes, a router on the way reports congestion.
        let is_reported = is_persistent_congestion || lost_bytes == 0;
        if self.line.is_full_after(lost_bytes) || is_reported {
            self.cubic
                .on_congestion_event(now, sent, is_persistent_congestion, lost_bytes);
        }
    }

    fn on_mtu_update(&mut self, new_mtu: u16) {
        self.cubic.on_mtu_update(new_mtu);
    }

    fn window(&self) -> u64 {
        self.cubic.window().max(self.line.window_min())
    }

    fn metrics(&self) -> ControllerMetrics {
        self.cubic.metrics()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self {
            cubic: self.cubic.clone_box(),
            line: self.line,
        })
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKET: u64 = 1_450;

    fn line(round_trip_ms: u64, round_trip_min_ms: u64) -> PathStats {
        PathStats {
            round_trip: Duration::from_millis(round_trip_ms),
            round_trip_min: Duration::from_millis(round_trip_min_ms),
            ..PathStats::default()
        }
    }

    /// Returns how many of 100 losses count, when one packet in `one_in` gets lost.
    fn count(mut line: PathStats, one_in: u64) -> usize {
        let losses = (0..100).filter(|_| {
            (0..one_in).for_each(|_| line.note_sent(PACKET));
            line.is_full_after(PACKET)
        });
        losses.count()
    }

    #[test]
    fn a_long_line_may_lose_one_packet_in_a_hundred() {
        assert_eq!(count(line(185, 180), 100), 0);
        assert!(count(line(185, 180), 30) > 60);
    }

    #[test]
    fn a_queue_or_a_short_line_makes_each_loss_count() {
        assert_eq!(count(line(240, 180), 1_000), 100);
        assert_eq!(count(line(1, 1), 1_000), 100);
    }

    #[test]
    fn a_route_that_got_longer_is_no_queue_after_half_a_minute() {
        let start = Instant::now();
        let mut line = PathStats::default();
        let mut pass = |seconds: std::ops::Range<u64>, round_trip_ms| {
            for second in seconds {
                let now = start + Duration::from_secs(second);
                line.note_round_trip(now, Duration::from_millis(round_trip_ms));
            }
            count(line, 100)
        };
        assert_eq!(pass(0..100, 80), 0);
        assert_eq!(pass(100..114, 180), 100);
        assert_eq!(pass(114..131, 180), 0);
        assert_eq!(pass(131..132, 80), 0);
        assert_eq!(pass(132..133, 180), 100);
    }

    #[test]
    fn heavy_loss_leaves_a_usable_window_unless_a_queue_forms() {
        let window = |mut line: PathStats, propagation_ms| {
            line.propagation = Duration::from_millis(propagation_ms);
            let start = Instant::now();
            let cubic = Arc::new(CubicConfig::default()).build(start, 1_450);
            let mut controller = LossTolerant { cubic, line };
            for second in 1..50 {
                let now = start + Duration::from_secs(second);
                controller.on_congestion_event(now, now, false, PACKET);
            }
            controller.window()
        };
        assert_eq!(window(line(185, 180), 180), 23_040);
        assert_eq!(window(line(240, 180), 180), 2 * PACKET);
        // Queues that never drain: one formed after the handshake, and one before it.
        assert_eq!(window(line(900, 900), 1), 2 * PACKET);
        assert_eq!(window(line(900, 900), 900), 32_000);
    }

    #[test]
    fn cubic_does_not_hear_of_noise() {
        let start = Instant::now();
        let mut controller = Arc::new(LossTolerantConfig).build(start, 1_450);
        let window = controller.window();
        // Before the first response, the line counts as short.
        controller.on_congestion_event(start, start, false, PACKET);
        assert!(controller.window() < window);
        let mut far = LossTolerant {
            cubic: Arc::new(CubicConfig::default()).build(start, 1_450),
            line: line(180, 180),
        };
        far.on_congestion_event(start, start, false, PACKET);
        assert_eq!(far.window(), window);
        // A router's report always counts.
        far.on_congestion_event(start, start, false, 0);
        assert!(far.clone_box().window() < window);
    }
}
