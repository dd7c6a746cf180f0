//! Congestion control: a window that follows the measured delivery rate.
//!
//! Cubic, quinn's default, treats every lost packet as congestion. On a long link with random loss, its window stays
//! at a few packets. Here Cubic runs unchanged, but the window is never less than what the path has recently
//! delivered in one round trip. Random loss hardly lowers that amount, whereas a full bottleneck limits it.
//! `overflow.rs` lowers the estimate when the sender causes the loss.
//!
//! The estimate follows BBR (Cardwell et al., ACM Queue 14(5), 2016). `tests/transport/links` tests it.
//! See `docs/decisions/0034-the-window-follows-the-delivery-rate.md`.
mod overflow;

use std::any::Any;
use std::mem::{replace, take};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quinn::congestion::{Controller, ControllerFactory, CubicConfig};
use quinn_proto::RttEstimator;

use self::overflow::{Finding, OverflowDetector, Packets, Sample, TrialLog};

/// The smallest window. It has enough packets that a loss rarely has to wait for a timeout.
const WINDOW_BYTES_MIN: u64 = 8 << 10;
/// The rate that is allowed without a measurement: about 1 Mbit/s.
const BYTES_PER_SECOND_MIN: u64 = 128_000;
/// A longer round trip does not raise the window for that rate, because it may include a queue.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(250);
/// The base round trip is the shortest of the current period and the previous one, because a route can get longer.
const PERIOD: Duration = Duration::from_secs(5);
/// A period does not end while Cubic keeps a queue. A larger rise of the round trip is taken for a longer route.
const QUEUE_DELAY_MAX: Duration = Duration::from_millis(500);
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
/// Above this share of random loss, probes are large unless they have overflowed the bottleneck.
const LOSSY_SHARE: f64 = 0.02;
/// From this share of random loss, a hold keeps the smallest windows, which messages need there.
const VERY_LOSSY_SHARE: f64 = 0.05;
/// The window makes up for random loss up to this share.
const COMPENSATED_SHARE_MAX: f64 = 0.2;
/// Converts bytes to packets, of which only the rough number matters.
const PACKET_BYTES: f64 = 1400.0;

/// Creates the controllers of one node's connections, which may share a bottleneck.
#[derive(Default)]
pub struct CongestionControl {
    trials: Mutex<TrialLog>,
}

impl ControllerFactory for CongestionControl {
    fn build(self: Arc<Self>, now: Instant, current_mtu: u16) -> Box<dyn Controller> {
        let trials = *self.trials.lock();
        Box::new(DeliveryRateController {
            cubic: Arc::new(CubicConfig::default()).build(now, current_mtu),
            path: PathEstimate::new(now, trials),
            node: self,
        })
    }
}

/// Allows the larger of Cubic's window and the estimated one.
struct DeliveryRateController {
    cubic: Box<dyn Controller>,
    path: PathEstimate,
    node: Arc<CongestionControl>,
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
        // Cubic keeps a queue, which would become part of the base. The estimate would then prevent it from draining.
        let base = self.path.base.get();
        let without_queue = bytes_in(base, self.path.rate()).max(2 * WINDOW_BYTES_MIN);
        let may_be_queue = rtt.get().saturating_sub(rtt.min()) < QUEUE_DELAY_MAX;
        if !app_limited && may_be_queue && self.cubic.window() > without_queue {
            self.path.base.period_began = now;
        }
        self.path.base.record(now, rtt);
        self.path.delivered_bytes += bytes;
        if sent >= self.path.round_began && now - self.path.round_began >= rtt.get() {
            let mut trials = self.node.trials.lock();
            self.path
                .end_round(now, rtt.get(), app_limited, &mut trials);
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
            node: self.node.clone(),
        })
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    /// Tries a higher rate.
    Probe,
    /// Empties the bottleneck's queue, so that the base round trip does not rise, and other flows keep their share.
    Drain,
    Cruise,
}

/// The result of a round. Rates are in bytes per second.
#[derive(Clone, Copy, Default)]
struct Round {
    delivered: u64,
    lost: u64,
    has_probed: bool,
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
    overflow: OverflowDetector,
    /// The bytes that may be in flight in this round, regardless of losses.
    window: u64,
}

impl PathEstimate {
    fn new(now: Instant, trials: TrialLog) -> Self {
        Self {
            base: BaseRoundTrip::new(now),
            round_began: now,
            delivered_bytes: 0,
            lost_bytes: 0,
            rounds: [Round::default(); ROUNDS],
            phase: 0,
            is_growing_fast: true,
            overflow: OverflowDetector::new(trials),
            window: WINDOW_BYTES_MIN,
        }
    }

    fn end_round(
        &mut self,
        now: Instant,
        round_trip: Duration,
        is_app_limited: bool,
        trials: &mut TrialLog,
    ) {
        let elapsed = now - replace(&mut self.round_began, now);
        let delivered_bytes = take(&mut self.delivered_bytes);
        let lost_bytes = take(&mut self.lost_bytes);
        let sent_bytes = delivered_bytes + lost_bytes;
        // quinn also reports a sender as limited while it waits for flow control.
        let is_light = is_app_limited && sent_bytes < self.window / 4 * 3;
        let round = Round {
            delivered: per_second(delivered_bytes, elapsed),
            lost: per_second(lost_bytes, elapsed),
            has_probed: self.current_phase() == Phase::Probe && !is_light,
        };
        let rate = self.rate();
        let has_grown_by = |percent| round.delivered > rate + rate / 100 * percent;
        let is_growing = has_grown_by(GROWTH_PERCENT) && !self.overflow.is_holding();
        self.phase += 1;
        if self.phase == CYCLE.len() || is_app_limited || is_growing {
            self.phase = 0;
            self.is_growing_fast = has_grown_by(FAST_GROWTH_PERCENT);
        }
        // The path has become much slower. Until the old rate expires, most heartbeats would be lost too.
        let is_mostly_lost = |it: Round| it.lost > it.delivered;
        if is_mostly_lost(round) && is_mostly_lost(self.rounds[0]) {
            self.cap_rate(0);
        }
        let sample = Sample {
            packets: Packets {
                sent: sent_bytes as f64 / PACKET_BYTES,
                lost: lost_bytes as f64 / PACKET_BYTES,
            },
            elapsed,
            round_trip,
            base_round_trip: self.base.get(),
            sent_rate: round.delivered + round.lost,
            recent_rate: round.delivered.max(self.rounds[0].delivered),
            estimated_rate: rate,
            follows_probe: self.rounds[0].has_probed || self.rounds[1].has_probed,
            has_grown_fast: has_grown_by(FAST_GROWTH_PERCENT),
            is_light,
        };
        self.classify_loss(&sample, trials);
        self.rounds.rotate_right(1);
        self.rounds[0] = round;
        self.update_window();
    }

    fn classify_loss(&mut self, sample: &Sample, trials: &mut TrialLog) {
        // A cycle begins when the sender may probe again.
        if self.overflow.is_in_trial() || self.overflow.is_holding() {
            self.phase = 0;
        }
        match self.overflow.end_round(sample, trials) {
            Some(Finding::Suspected(rate) | Finding::Confirmed(rate)) => self.cap_rate(rate),
            Some(Finding::Refuted(rate)) => self.restore_rate(rate),
            Some(Finding::Rerouted(rate, round_trip)) => {
                self.base = BaseRoundTrip {
                    current: round_trip,
                    ..BaseRoundTrip::new(self.round_began)
                };
                self.restore_rate(rate);
            }
            None => {}
        }
    }

    fn restore_rate(&mut self, bytes_per_second: u64) {
        self.rounds[0].delivered = bytes_per_second;
        self.is_growing_fast = true;
    }

    fn current_phase(&self) -> Phase {
        match CYCLE[self.phase] {
            _ if self.overflow.is_in_trial() => Phase::Drain,
            Phase::Probe if self.overflow.is_holding() => Phase::Cruise,
            phase => phase,
        }
    }

    fn update_window(&mut self) {
        let overflow = &self.overflow;
        let random_share = overflow.random_share().min(COMPENSATED_SHARE_MAX);
        let is_bold = self.is_growing_fast || random_share > LOSSY_SHARE;
        let gain = match self.current_phase() {
            Phase::Probe if is_bold && !overflow.is_cautious() => 2.0,
            Phase::Probe => 1.35 + random_share,
            Phase::Drain => 0.75,
            // Without probes, random loss would lower the rate from round to round.
            Phase::Cruise if overflow.is_holding() => 1.0 + random_share,
            Phase::Cruise => 1.0,
        };
        let base = self.base.get();
        #[expect(clippy::cast_possible_truncation, reason = "a fraction of a byte")]
        let measured = (bytes_in(base, self.rate()) as f64 * gain) as u64;
        let assumed = bytes_in(base.min(ROUND_TRIP_MAX), BYTES_PER_SECOND_MIN);
        let smallest = assumed.max(WINDOW_BYTES_MIN);
        let is_backing_off =
            overflow.is_in_trial() || (overflow.is_holding() && random_share < VERY_LOSSY_SHARE);
        // On a narrow line, even the smallest window overflows the bottleneck.
        self.window = match is_backing_off && bytes_in(base, overflow.limit()) < smallest {
            true => measured,
            false => measured.max(smallest),
        };
    }

    fn rate(&self) -> u64 {
        self.rounds.iter().map(|it| it.delivered).fold(0, u64::max)
    }

    fn cap_rate(&mut self, bytes_per_second: u64) {
        for round in &mut self.rounds {
            round.delivered = round.delivered.min(bytes_per_second);
        }
    }
}

/// The round trip without a queue: the shortest smoothed one of the last two periods. Unlike the shortest sample,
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
