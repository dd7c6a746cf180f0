//! Tells the loss that a sender causes from random loss.
//!
//! Random loss takes the same share at any rate, whereas an overflow of the bottleneck ends when the sender slows
//! down. So loss far above the known random share starts a trial at a lower rate. If the trial loses as much, the
//! loss is random. Otherwise the sender holds a rate below the bottleneck's for a while.
//!
//! If only one of several senders slows down, the others fill the bottleneck, and the loss goes on. So the connections
//! of a node join each other's trials when they lose packets too.
use std::time::Duration;

/// A round is expected to lose at most twice the random share, up to this, plus [`TOLERANCE_MARGIN`].
const TOLERANCE_MAX: f64 = 0.4;
const TOLERANCE_MARGIN: f64 = 0.01;
/// This many unexpected losses start a trial on a path without loss.
const ALARM_PACKETS: f64 = 2.5;
/// Lossy paths vary more, so they need up to this many more, which they reach at [`NOISY_SHARE`].
const NOISE_PACKETS: f64 = 6.0;
const NOISY_SHARE: f64 = 0.15;
/// The part of an alarm that one round can supply. One burst of loss is thus never enough, but the two rounds of a
/// probe are.
const PROBE_EVIDENCE_MAX: f64 = 0.67;
const EVIDENCE_MAX: f64 = 0.4;
const TRIAL_ROUNDS: u32 = 5;
/// The first rounds of a trial still report the losses of earlier packets.
const SETTLING_ROUNDS: u32 = 2;
/// A bottleneck drops a similar share of each flow. A sender joins a trial if it loses this part of the suspected share.
const SIMILAR_LOSS_PART: f64 = 0.5;
/// A trial has found a longer route if its round trips stay above this multiple of the base, its rate falls below
/// [`REROUTED_RATE_PERCENT`] of the limit, and a similar share is still lost.
const REROUTED_ROUND_TRIPS: f64 = 1.15;
const REROUTED_RATE_PERCENT: u64 = 70;
/// The length of a hold without random loss, in which Cubic finds the fair share.
const HOLD: Duration = Duration::from_secs(6);
/// Random loss stops Cubic, so it shortens a hold: this share halves it.
const HOLD_SHORTENING_SHARE: f64 = 0.05;
/// The part of the bottleneck's rate that a hold keeps. The rest is room for other flows.
const HOLD_PERCENT: u64 = 90;
/// Probes stay small for this many rounds after a hold, unless the rate exceeds [`OUTGROWN_PERCENT`] of the limit.
const CAUTIOUS_ROUNDS: u32 = 64;
const OUTGROWN_PERCENT: u64 = 150;
/// In an average, a larger round counts as this many packets, so that one overshoot does not dominate it.
const WEIGHT_PACKETS_MAX: f64 = 20.0;

/// What happened in a round. Rates are in bytes per second.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    pub(super) packets: Packets,
    pub(super) elapsed: Duration,
    /// The smoothed one, at the end of the round.
    pub(super) round_trip: Duration,
    pub(super) base_round_trip: Duration,
    /// Delivered or lost.
    pub(super) sent_rate: u64,
    /// The higher delivery rate of this round and the previous one.
    pub(super) recent_rate: u64,
    /// The estimate before this round.
    pub(super) estimated_rate: u64,
    pub(super) follows_probe: bool,
    pub(super) has_grown_fast: bool,
    /// The sender had too little data to fill its window.
    pub(super) is_light: bool,
}

/// How the estimated rate must change.
pub(super) enum Finding {
    /// A trial begins. The path delivers this rate at most.
    Suspected(u64),
    /// The sender has caused the loss, and must stay below this rate.
    Confirmed(u64),
    /// The loss was random, so this rate from before the trial is valid.
    Refuted(u64),
    /// As `Refuted`, and the route has this longer round trip. With the old base, a hold's rate would keep falling.
    Rerouted(u64, Duration),
}

#[derive(Clone, Copy, Default)]
pub(super) struct Packets {
    pub(super) sent: f64,
    pub(super) lost: f64,
}

impl Packets {
    fn lost_share(self) -> f64 {
        self.lost / self.sent.max(f64::MIN_POSITIVE)
    }

    /// Adds a round to a moving average, in which the earlier ones keep the part `memory` of their weight.
    fn record(&mut self, round: Self, memory: f64) {
        let weight = round.sent.min(WEIGHT_PACKETS_MAX);
        self.sent = self.sent * memory + weight;
        self.lost = self.lost * memory + weight * round.lost_share();
    }
}

#[derive(Clone, Copy)]
struct Trial {
    rounds: u32,
    /// The share that the two rounds before it lost.
    suspect_share: f64,
    earlier_rate: u64,
    shortest_round_trip: Duration,
    /// Its rounds that sent too little to cause loss.
    harmless: Packets,
}

/// The trials of all connections of a node.
#[derive(Clone, Copy, Default)]
pub(super) struct TrialLog {
    begun: u64,
    /// Those of them that did not join another one.
    alarms: u64,
    /// The suspected share of the last alarm.
    suspect_share: f64,
}

#[derive(Clone, Copy, Default)]
pub(super) struct OverflowDetector {
    /// The rounds that sent too little to cause loss.
    harmless: Packets,
    all: Packets,
    previous: Packets,
    /// The cumulative sum (CUSUM) of unexpected losses. At 1, a trial begins.
    evidence: f64,
    trial: Option<Trial>,
    /// Whether another connection took part in the last trial.
    is_joint: bool,
    /// The log at the end of the previous round.
    seen: TrialLog,
    /// The delivery rate when the last trial began.
    limit: u64,
    hold_left: Duration,
    cautious_rounds_left: u32,
}

impl OverflowDetector {
    pub(super) fn new(log: TrialLog) -> Self {
        Self {
            seen: log,
            ..Self::default()
        }
    }

    pub(super) fn end_round(&mut self, sample: &Sample, log: &mut TrialLog) -> Option<Finding> {
        self.all.record(sample.packets, 0.98);
        let finding = match self.trial {
            Some(trial) => {
                self.is_joint |= log.begun != self.seen.begun;
                self.continue_trial(trial, sample)
            }
            None => self.watch(sample, log),
        };
        self.seen = *log;
        self.previous = sample.packets;
        finding
    }

    /// Returns the share of packets that the path loses at any rate. The average of all rounds is an upper bound, which
    /// corrects a trial that other flows have disturbed.
    pub(super) fn random_share(&self) -> f64 {
        self.harmless.lost_share().min(self.all.lost_share())
    }

    pub(super) fn is_in_trial(&self) -> bool {
        self.trial.is_some()
    }

    pub(super) fn is_holding(&self) -> bool {
        !self.hold_left.is_zero()
    }

    /// Returns whether the rate is near one that has recently overflowed the bottleneck.
    pub(super) fn is_cautious(&self) -> bool {
        self.cautious_rounds_left > 0
    }

    pub(super) fn limit(&self) -> u64 {
        self.limit
    }

    fn tolerated_share(&self) -> f64 {
        (2.0 * self.random_share()).min(TOLERANCE_MAX) + TOLERANCE_MARGIN
    }

    fn record_harmless(&mut self, sample: &Sample) {
        self.harmless.record(sample.packets, 0.9);
    }

    fn watch(&mut self, sample: &Sample, log: &mut TrialLog) -> Option<Finding> {
        self.weigh(sample);
        let suspects = Packets {
            sent: self.previous.sent + sample.packets.sent,
            lost: self.previous.lost + sample.packets.lost,
        };
        let suspect_share = suspects.lost_share();
        let is_called = log.alarms != self.seen.alarms;
        let is_affected =
            self.evidence > 0.0 || suspect_share > SIMILAR_LOSS_PART * log.suspect_share;
        if self.evidence > 1.0 || (is_called && is_affected && !sample.is_light) {
            self.is_joint = log.begun != self.seen.begun;
            log.begun += 1;
            if !is_called {
                log.alarms += 1;
                log.suspect_share = suspect_share;
            }
            self.evidence = 0.0;
            self.limit = sample.recent_rate;
            self.trial = Some(Trial {
                rounds: 0,
                suspect_share,
                earlier_rate: sample.estimated_rate,
                shortest_round_trip: sample.round_trip,
                harmless: Packets::default(),
            });
            return Some(Finding::Suspected(self.limit));
        }
        if sample.is_light || (self.is_holding() && sample.sent_rate <= self.limit) {
            self.record_harmless(sample);
        }
        // During a joint hold, a gain is only the room that the others leave.
        let has_outgrown = sample.estimated_rate > self.limit / 100 * OUTGROWN_PERCENT;
        if has_outgrown && !(self.is_joint && self.is_holding()) {
            self.hold_left = Duration::ZERO;
            self.cautious_rounds_left = 0;
        } else if self.is_holding() {
            let speed = 1.0 + self.random_share() / HOLD_SHORTENING_SHARE;
            self.hold_left = self.hold_left.saturating_sub(sample.elapsed.mul_f64(speed));
        } else {
            self.cautious_rounds_left = self.cautious_rounds_left.saturating_sub(1);
        }
        None
    }

    fn weigh(&mut self, sample: &Sample) {
        // A full bottleneck would not deliver much more. Near a known limit, though, the gain is other flows' loss.
        if sample.is_light || (sample.has_grown_fast && !self.is_cautious()) {
            self.evidence = 0.0;
            return;
        }
        let unexpected = sample.packets.lost - sample.packets.sent * self.tolerated_share();
        let noise = NOISE_PACKETS * (self.all.lost_share() / NOISY_SHARE).min(1.0);
        let most = match sample.follows_probe {
            true => PROBE_EVIDENCE_MAX,
            false => EVIDENCE_MAX,
        };
        let added = (unexpected / (ALARM_PACKETS + noise)).min(most);
        self.evidence = (self.evidence + added).max(0.0);
    }

    fn continue_trial(&mut self, mut trial: Trial, sample: &Sample) -> Option<Finding> {
        trial.rounds += 1;
        trial.shortest_round_trip = trial.shortest_round_trip.min(sample.round_trip);
        // Cubic's window may still be too large.
        if trial.rounds > SETTLING_ROUNDS && sample.sent_rate <= self.limit {
            self.record_harmless(sample);
            trial.harmless.record(sample.packets, 1.0);
        }
        self.trial = (trial.rounds < TRIAL_ROUNDS).then_some(trial);
        if self.is_in_trial() {
            return None;
        }
        // The loss ended when all slowed down, so what had seemed random was caused by the others.
        if self.is_joint && trial.harmless.sent > 0.0 && trial.harmless.lost == 0.0 {
            self.harmless.lost = 0.0;
        }
        if trial.shortest_round_trip > sample.base_round_trip.mul_f64(REROUTED_ROUND_TRIPS)
            && sample.sent_rate < self.limit / 100 * REROUTED_RATE_PERCENT
            && trial.harmless.lost_share() >= SIMILAR_LOSS_PART * trial.suspect_share
        {
            return Some(Finding::Rerouted(
                trial.earlier_rate,
                trial.shortest_round_trip,
            ));
        }
        // After a recent overflow, the loss of a trial is more likely that of other flows.
        if trial.suspect_share <= self.tolerated_share() && !self.is_cautious() {
            return Some(Finding::Refuted(trial.earlier_rate));
        }
        self.hold_left = HOLD;
        self.cautious_rounds_left = CAUTIOUS_ROUNDS;
        Some(Finding::Confirmed(self.limit / 100 * HOLD_PERCENT))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_that_loses(percent: f64) -> Sample {
        Sample {
            packets: Packets {
                sent: 100.0,
                lost: percent,
            },
            elapsed: Duration::from_millis(100),
            round_trip: Duration::from_millis(100),
            base_round_trip: Duration::from_millis(100),
            sent_rate: 1_000_000,
            recent_rate: 1_000_000,
            estimated_rate: 1_000_000,
            follows_probe: false,
            has_grown_fast: false,
            is_light: false,
        }
    }

    #[test]
    fn only_transfers_that_lose_packets_too_join_a_trial() {
        let mut log = TrialLog::default();
        let earlier = OverflowDetector::new(log);
        let mut first = OverflowDetector::new(log);
        while !first.is_in_trial() {
            first.end_round(&round_that_loses(20.0), &mut log);
        }
        let joins = |mut detector: OverflowDetector, sample| {
            detector.end_round(&sample, &mut log.clone());
            detector.is_in_trial()
        };
        let lossy = round_that_loses(20.0);
        let light = Sample {
            is_light: true,
            ..lossy
        };
        assert!(joins(earlier, lossy));
        assert!(!joins(earlier, round_that_loses(1.0)));
        assert!(!joins(earlier, light));
        assert!(!joins(OverflowDetector::new(log), lossy));
    }
}
