//! Congestion control: a window that follows the measured delivery rate.
//!
//! Cubic, quinn's default, treats every lost packet as congestion. On a long link with random loss, its window stays
//! at a few packets. Here Cubic runs unchanged, but the window is never less than what the path has recently
//! delivered in one round trip. Random loss hardly lowers that amount, whereas a full bottleneck limits it.
//!
//! The estimate follows BBR (Cardwell et al., ACM Queue 14(5), 2016). `tests/transport/links` tests it.
//! See `docs/decisions/0034-the-window-follows-the-delivery-rate.md`.
use std::any::Any;
use std::mem::{replace, take};
use std::sync::Arc;
use std::time::{Duration, Instant};

use quinn::congestion::{Controller, ControllerFactory, CubicConfig};
use quinn_proto::RttEstimator;

/// The smallest window. It has enough packets that a loss rarely has to wait for a timeout.
const WINDOW_BYTES_MIN: u64 = 8 << 10;
/// The rate that is allowed without a measurement: about 1 Mbit/s.
const BYTES_PER_SECOND_MIN: u64 = 128_000;
/// A longer round trip does not raise the window for that rate, because it may include a queue.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(250);
/// The base round trip is the shortest of the current period and the previous one, because a route can get longer.
const PERIOD: Duration = Duration::from_secs(5);
/// The delivery rate is the highest of this many rounds, which include a whole [`CYCLE`].
const ROUNDS: usize = 10;
/// The phases of successive rounds. A probe takes two, because its acknowledgements arrive a round later.
const CYCLE: [Phase; 8] = {
    use Phase::{Cruise, Drain, Probe};
    [Probe, Probe, Drain, Cruise, Cruise, Cruise, Cruise, Cruise]
};
const DRAIN_INDEX: usize = 2;
/// A rate that grows by this much restarts the cycle.
const GROWTH_PERCENT: u64 = 10;
/// A rate that grows by this much is probably far below that of the path.
const FAST_GROWTH_PERCENT: u64 = 25;
/// A path is lossy if this many rounds of a cycle lose packets. Probes alone cause fewer such rounds.
const LOSSY_ROUNDS: usize = 7;

/// Creates the controllers of new connections.
pub(crate) struct DeliveryRateConfig;

impl ControllerFactory for DeliveryRateConfig {
    fn build(self: Arc<Self>, now: Instant, current_mtu: u16) -> Box<dyn Controller> {
        Box::new(DeliveryRateController {
            cubic: Arc::new(CubicConfig::default()).build(now, current_mtu),
            path: PathEstimate::new(now),
        })
    }
}

/// Allows the larger of Cubic's window and the estimated one.
struct DeliveryRateController {
    cubic: Box<dyn Controller>,
    path: PathEstimate,
}

impl Controller for DeliveryRateController {
    fn on_ack(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: u64,
        app_limited: bool,
        rtt: &RttEstimator,
    ) {
        self.path.base.record(now, rtt);
        self.path.delivered_bytes += bytes;
        if sent >= self.path.round_began && now - self.path.round_began >= rtt.get() {
            self.path.end_round(now, app_limited);
        }
        self.cubic.on_ack(now, sent, bytes, app_limited, rtt);
    }

    fn on_congestion_event(
        &mut self,
        now: Instant,
        sent: Instant,
        is_persistent_congestion: bool,
        lost_bytes: u64,
    ) {
        // Without lost bytes, a router has reported congestion (ECN). That is never random.
        if lost_bytes == 0 {
            self.path.phase = DRAIN_INDEX;
            self.path.update_window();
        }
        self.path.lost_bytes += lost_bytes;
        self.cubic
            .on_congestion_event(now, sent, is_persistent_congestion, lost_bytes);
    }

    fn on_mtu_update(&mut self, new_mtu: u16) {
        self.cubic.on_mtu_update(new_mtu);
    }

    fn window(&self) -> u64 {
        self.cubic.window().max(self.path.window)
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self {
            cubic: self.cubic.clone_box(),
            path: self.path,
        })
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[derive(Clone, Copy)]
enum Phase {
    /// Tries a higher rate.
    Probe,
    /// Empties the bottleneck's queue, so that the base round trip does not rise, and other flows keep their share.
    Drain,
    Cruise,
}

/// The result of a round, in bytes per second.
#[derive(Clone, Copy, Default)]
struct Round {
    delivered: u64,
    lost: u64,
}

/// Measures a path in rounds. A round lasts at least one smoothed round trip, and ends when a packet that was sent
/// in it is acknowledged.
#[derive(Clone, Copy)]
struct PathEstimate {
    base: BaseRoundTrip,
    round_began: Instant,
    /// Acknowledged in the current round.
    delivered_bytes: u64,
    /// Declared lost in the current round.
    lost_bytes: u64,
    /// The last rounds, newest first.
    rounds: [Round; ROUNDS],
    /// The index into [`CYCLE`].
    phase: usize,
    /// Whether this cycle began with [`FAST_GROWTH_PERCENT`].
    is_growing_fast: bool,
    /// The bytes that may be in flight in this round, regardless of losses.
    window: u64,
}

impl PathEstimate {
    fn new(now: Instant) -> Self {
        Self {
            base: BaseRoundTrip::new(now),
            round_began: now,
            delivered_bytes: 0,
            lost_bytes: 0,
            rounds: [Round::default(); ROUNDS],
            phase: 0,
            is_growing_fast: true,
            window: WINDOW_BYTES_MIN,
        }
    }

    fn end_round(&mut self, now: Instant, is_app_limited: bool) {
        let elapsed = now - replace(&mut self.round_began, now);
        let round = Round {
            delivered: per_second(take(&mut self.delivered_bytes), elapsed),
            lost: per_second(take(&mut self.lost_bytes), elapsed),
        };
        let rate = self.rate();
        let has_grown_by = |percent| round.delivered > rate + rate / 100 * percent;
        self.phase += 1;
        if self.phase == CYCLE.len() || is_app_limited || has_grown_by(GROWTH_PERCENT) {
            self.phase = 0;
            self.is_growing_fast = has_grown_by(FAST_GROWTH_PERCENT);
        }
        // The path has become much slower. Until the old rate expires, most heartbeats would be lost too.
        let is_mostly_lost = |it: Round| it.lost > it.delivered;
        if is_mostly_lost(round) && is_mostly_lost(self.rounds[0]) {
            for earlier in &mut self.rounds {
                earlier.delivered = 0;
            }
        }
        self.rounds.rotate_right(1);
        self.rounds[0] = round;
        self.update_window();
    }

    fn update_window(&mut self) {
        let gain_percent = match CYCLE[self.phase] {
            // On a lossy path, a probe must also make up for the losses.
            Phase::Probe if self.is_growing_fast || self.is_lossy() => 200,
            Phase::Probe => 135,
            Phase::Drain => 75,
            Phase::Cruise => 100,
        };
        let base = self.base.get();
        let measured = bytes_in(base, self.rate()) * gain_percent / 100;
        let assumed = bytes_in(base.min(ROUND_TRIP_MAX), BYTES_PER_SECOND_MIN);
        self.window = measured.max(assumed).max(WINDOW_BYTES_MIN);
    }

    fn rate(&self) -> u64 {
        self.rounds.iter().map(|it| it.delivered).fold(0, u64::max)
    }

    fn is_lossy(&self) -> bool {
        let cycle = &self.rounds[..CYCLE.len()];
        cycle.iter().filter(|it| it.lost > 0).count() >= LOSSY_ROUNDS
    }
}

/// The round trip without a queue: the shortest smoothed one of the last 5 to 10 s. Unlike the shortest sample,
/// it includes the usual jitter.
#[derive(Clone, Copy)]
struct BaseRoundTrip {
    period_began: Instant,
    current: Duration,
    previous: Duration,
}

impl BaseRoundTrip {
    fn new(now: Instant) -> Self {
        Self {
            period_began: now,
            current: Duration::MAX,
            previous: Duration::MAX,
        }
    }

    fn record(&mut self, now: Instant, rtt: &RttEstimator) {
        if now - self.period_began >= PERIOD {
            self.period_began = now;
            self.previous = self.current;
            self.current = Duration::MAX;
        }
        // Before its first measurement quinn has only a guess, which may be too short.
        self.current = self.current.min(rtt.get()).max(rtt.min());
    }

    fn get(&self) -> Duration {
        self.current.min(self.previous)
    }
}

fn bytes_in(time: Duration, bytes_per_second: u64) -> u64 {
    bytes_per_second.saturating_mul(micros(time)) / 1_000_000
}

fn per_second(bytes: u64, time: Duration) -> u64 {
    bytes.saturating_mul(1_000_000) / micros(time).max(1)
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}
