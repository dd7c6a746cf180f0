//! A circuit breaker: while a service is too slow, requests to it fail immediately. Callers do not wait, and
//! the service is not overloaded when it recovers.
//!
//! One breaker guards the bucket, and another guards client requests that need the leader. An example with the
//! default rules for the bucket:
//!
//! ```text
//! 0 s    the bucket hangs, and 8 callers start reads
//! 3 s    no response has started, so 8 of 8 calls are slow: the breaker opens, and further calls fail
//! 6 s    it is half-open: the next call is a trial, and the others still fail immediately
//! 7 s    the trial succeeded after 1 s: the breaker closes, and all calls are allowed again
//! ```
//!
//! A quiet node makes too few calls for that. So the bucket's breaker also opens in an *outage*: a call has failed, and
//! none has got a response for [`OUTAGE_AFTER`] since.
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// The window is counted in so many parts, and forgotten part by part.
const PARTS: u64 = 10;

/// The longest restart of a service. A longer silence is an outage.
pub const OUTAGE_AFTER: Duration = Duration::from_secs(10);

/// When a breaker opens, and for how long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BreakerRules {
    /// A call is slow if its response starts later than this, or if it fails.
    pub slow_ms: u64,
    /// The sliding window in which completed calls are counted.
    pub window_ms: u64,
    /// The breaker opens when at least this share of the calls in the window were slow.
    pub slow_percent: u64,
    /// With fewer calls, it stays closed. With 0, it never opens.
    pub calls_min: u64,
    /// How long the breaker stays open before it allows a trial call.
    pub recovery_ms: u64,
}

/// The state of a circuit breaker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BreakerStatus {
    /// All calls are allowed.
    Closed,
    /// One trial call is allowed; the others fail immediately.
    HalfOpen,
    /// All calls fail immediately.
    Open,
}

/// A breaker that callers share. Clones are the same breaker.
#[derive(Clone, Debug)]
pub struct CircuitBreaker {
    shared: Arc<SharedBreaker>,
}

#[derive(Debug)]
struct SharedBreaker {
    detects_outages: AtomicBool,
    /// When the first call since the last response failed or became slow.
    silent_since: Mutex<Option<Instant>>,
    began: Instant,
    state: Mutex<BreakerState>,
}

/// A call that the breaker admitted. If it is dropped without an outcome, it is not counted, and
/// the next call may be the trial.
#[derive(Debug)]
#[must_use]
pub struct BreakerCall {
    breaker: CircuitBreaker,
    phase: u64,
    is_reported: bool,
}

/// The rules as a state machine without a clock: `now` is the time since the breaker was made.
#[derive(Debug)]
struct BreakerState {
    name: &'static str,
    rules: BreakerRules,
    gate: Gate,
    /// The number of changes of `gate`. What a call tells only counts in the phase in which it began.
    phase: u64,
}

#[derive(Debug)]
enum Gate {
    Closed(CallCounts),
    Open { until: Duration },
    HalfOpen,
}

/// The calls of one window.
#[derive(Debug, Default)]
struct CallCounts(VecDeque<PartCounts>);

#[derive(Debug)]
struct PartCounts {
    /// Counted from the start of the breaker.
    part: u64,
    calls: u64,
    slow: u64,
}

impl BreakerRules {
    /// Returns the default rules: the breaker opens for 3 s if half of the calls within 5 s are
    /// slow.
    #[must_use]
    pub const fn new(slow_ms: u64, calls_min: u64) -> Self {
        Self {
            slow_ms,
            window_ms: 5_000,
            slow_percent: 50,
            calls_min,
            recovery_ms: 3_000,
        }
    }
}

impl BreakerStatus {
    /// Returns the name in metrics and in `yin status`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Closed => "closed",
            Self::HalfOpen => "half-open",
            Self::Open => "open",
        }
    }
}

impl CircuitBreaker {
    /// Creates a closed breaker. `name` is its label in the metrics.
    #[must_use]
    pub fn new(name: &'static str, rules: BreakerRules) -> Self {
        let state = BreakerState {
            name,
            rules,
            gate: Gate::Closed(CallCounts::default()),
            phase: 0,
        };
        Self {
            shared: Arc::new(SharedBreaker {
                began: Instant::now(),
                detects_outages: AtomicBool::new(false),
                silent_since: Mutex::default(),
                state: Mutex::new(state),
            }),
        }
    }

    /// Makes the breaker open in an outage too. Something must then retry a failed call, to end the silence.
    #[must_use]
    pub fn with_outages(self) -> Self {
        self.shared.detects_outages.store(true, Ordering::Relaxed);
        self
    }

    /// Returns for how long calls have only failed or been slow; zero if the breaker is disabled.
    #[must_use]
    pub fn silence(&self) -> Duration {
        let since = *self.shared.silent_since.lock();
        since
            .filter(|_| self.lock().rules.calls_min > 0)
            .map_or(Duration::ZERO, |it| it.elapsed())
    }

    /// Opens the breaker if an outage has begun. Returns whether there is one.
    fn check_outage(&self) -> bool {
        let is_outage = self.silence() >= OUTAGE_AFTER;
        if is_outage
            && let mut state = self.lock()
            && matches!(state.gate, Gate::Closed(_))
        {
            state.change(Gate::Open { until: self.now() });
        }
        is_outage
    }

    /// Admits a call.
    ///
    /// # Errors
    /// If the breaker is open. The value is the time until the next trial call.
    pub fn admit(&self) -> Result<BreakerCall, Duration> {
        self.check_outage();
        let phase = self.lock().admit(self.now())?;
        Ok(BreakerCall {
            breaker: self.clone(),
            phase,
            is_reported: false,
        })
    }

    /// Returns the latency above which a call is slow.
    #[must_use]
    pub fn slow_after(&self) -> Duration {
        Duration::from_millis(self.lock().rules.slow_ms)
    }

    /// Records that a response was interrupted after it had started.
    pub fn broke_off(&self) {
        let now = self.now();
        let mut state = self.lock();
        if matches!(state.gate, Gate::Closed(_)) {
            let phase = state.phase;
            state.ended(phase, true, now);
        }
    }

    /// Records that the service responded to a request that bypassed the breaker. The next call may
    /// be a trial.
    pub fn is_back(&self) {
        *self.shared.silent_since.lock() = None;
        let now = self.now();
        if let Gate::Open { until } = &mut self.lock().gate {
            *until = now;
        }
    }

    /// Closes the breaker and clears its history, because the service has moved to another machine.
    pub fn reset(&self) {
        self.lock().reset();
    }

    /// Replaces the rules. If they differ, the breaker is reset.
    pub fn set_rules(&self, rules: BreakerRules) {
        let mut state = self.lock();
        if state.rules != rules {
            state.rules = rules;
            state.reset();
        }
    }

    #[must_use]
    pub fn name(&self) -> &'static str {
        self.lock().name
    }

    #[must_use]
    pub fn status(&self) -> BreakerStatus {
        if self.check_outage() {
            return BreakerStatus::Open;
        }
        let now = self.now();
        match self.lock().gate {
            Gate::Closed(_) => BreakerStatus::Closed,
            Gate::Open { until } if now < until => BreakerStatus::Open,
            // The next call tries.
            Gate::Open { .. } | Gate::HalfOpen => BreakerStatus::HalfOpen,
        }
    }

    /// Updates this breaker's gauge in the metrics.
    pub fn report(&self) {
        let status = match self.status() {
            BreakerStatus::Closed => 0.0,
            BreakerStatus::HalfOpen => 1.0,
            BreakerStatus::Open => 2.0,
        };
        metrics::gauge!("yin_breaker_state", "breaker" => self.name()).set(status);
    }

    fn now(&self) -> Duration {
        self.shared.began.elapsed()
    }

    fn lock(&self) -> MutexGuard<'_, BreakerState> {
        self.shared.state.lock()
    }
}

impl BreakerCall {
    /// Waits for `response`. If `late` completes first, the call counts as slow immediately, because
    /// the response may never arrive.
    pub async fn watch<T>(
        &mut self,
        late: impl Future<Output = ()>,
        response: impl Future<Output = T>,
    ) -> T {
        tokio::pin!(response);
        tokio::select! {
            biased;
            in_time = &mut response => return in_time,
            () = late => self.failed(),
        }
        response.await
    }

    /// Records that the service responded. After [`Self::failed`], the call still counts as slow.
    pub fn on_response(&mut self) {
        self.record_outcome(false);
    }

    /// Records that the service was too slow, or failed.
    pub fn failed(&mut self) {
        self.record_outcome(true);
    }

    fn record_outcome(&mut self, is_slow: bool) {
        let shared = &self.breaker.shared;
        if shared.detects_outages.load(Ordering::Relaxed) {
            let mut since = shared.silent_since.lock();
            *since = is_slow.then(|| since.unwrap_or_else(Instant::now));
        }
        if !std::mem::replace(&mut self.is_reported, true) {
            let now = self.breaker.now();
            self.breaker.lock().ended(self.phase, is_slow, now);
        }
    }
}

impl Drop for BreakerCall {
    fn drop(&mut self) {
        if !self.is_reported {
            let now = self.breaker.now();
            self.breaker.lock().gave_up(self.phase, now);
        }
    }
}

impl BreakerState {
    /// Returns the phase of a call that may pass, or how long the others have to wait.
    fn admit(&mut self, now: Duration) -> Result<u64, Duration> {
        match self.gate {
            Gate::Closed(_) => {}
            Gate::Open { until } if now < until => return Err(until - now),
            Gate::Open { .. } => self.change(Gate::HalfOpen),
            Gate::HalfOpen => return Err(Duration::ZERO),
        }
        Ok(self.phase)
    }

    fn ended(&mut self, phase: u64, is_slow: bool, now: Duration) {
        if phase != self.phase {
            return;
        }
        let is_too_slow = match &mut self.gate {
            Gate::Closed(counts) => {
                let (calls, slow) = counts.add(&self.rules, is_slow, now);
                let is_enough = self.rules.calls_min > 0 && calls >= self.rules.calls_min;
                // A fast call may be the first after a stall, so it never opens the breaker.
                is_slow && is_enough && slow * 100 >= calls * self.rules.slow_percent
            }
            Gate::HalfOpen => is_slow,
            Gate::Open { .. } => return,
        };
        if is_too_slow {
            let until = now + Duration::from_millis(self.rules.recovery_ms);
            self.change(Gate::Open { until });
        } else if matches!(self.gate, Gate::HalfOpen) {
            self.change(Gate::Closed(CallCounts::default()));
        }
    }

    fn gave_up(&mut self, phase: u64, now: Duration) {
        if phase == self.phase && matches!(self.gate, Gate::HalfOpen) {
            self.change(Gate::Open { until: now });
        }
    }

    fn reset(&mut self) {
        let closed = Gate::Closed(CallCounts::default());
        if matches!(self.gate, Gate::Closed(_)) {
            // Calls that are in progress belong to what was before, too.
            self.phase += 1;
            self.gate = closed;
        } else {
            self.change(closed);
        }
    }

    fn change(&mut self, gate: Gate) {
        let to = match gate {
            Gate::Open { .. } => BreakerStatus::Open,
            Gate::HalfOpen => BreakerStatus::HalfOpen,
            Gate::Closed(_) => BreakerStatus::Closed,
        };
        if to == BreakerStatus::Closed {
            tracing::info!(
                breaker = self.name,
                "circuit breaker closed; calls are allowed again"
            );
        } else if matches!(self.gate, Gate::Closed(_)) {
            tracing::warn!(
                breaker = self.name,
                "circuit breaker opened after too many slow calls; calls fail immediately until \
                 a trial call succeeds"
            );
        }
        metrics::counter!("yin_breaker_changes_total", "breaker" => self.name, "to" => to.name())
            .increment(1);
        self.phase += 1;
        self.gate = gate;
    }
}

impl CallCounts {
    /// Returns the calls of the window, and how many of them were slow.
    fn add(&mut self, rules: &BreakerRules, is_slow: bool, now: Duration) -> (u64, u64) {
        let part_ms = (rules.window_ms / PARTS).max(1);
        let part = u64::try_from(now.as_millis()).unwrap_or(u64::MAX) / part_ms;
        while self.0.front().is_some_and(|it| it.part + PARTS <= part) {
            self.0.pop_front();
        }
        if self.0.back().is_none_or(|it| it.part < part) {
            self.0.push_back(PartCounts {
                part,
                calls: 0,
                slow: 0,
            });
        }
        if let Some(last) = self.0.back_mut() {
            last.calls += 1;
            last.slow += u64::from(is_slow);
        }
        let counts = self.0.iter();
        counts.fold((0, 0), |(calls, slow), it| {
            (calls + it.calls, slow + it.slow)
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const RULES: BreakerRules = BreakerRules {
        slow_ms: 10,
        window_ms: 1_000,
        slow_percent: 50,
        calls_min: 4,
        recovery_ms: 100,
    };

    fn breaker(rules: BreakerRules) -> BreakerState {
        BreakerState {
            name: "test",
            rules,
            gate: Gate::Closed(CallCounts::default()),
            phase: 0,
        }
    }

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Runs calls one after the other.
    fn call(breaker: &mut BreakerState, at_ms: u64, slow: &[bool]) {
        for is_slow in slow {
            let phase = breaker.admit(ms(at_ms)).unwrap();
            breaker.ended(phase, *is_slow, ms(at_ms));
        }
    }

    #[test]
    fn opens_at_half_of_enough_calls_rests_tries_and_closes() {
        let mut breaker = breaker(RULES);
        call(&mut breaker, 0, &[true, false, false]);
        assert_eq!(breaker.admit(ms(1)), Ok(0), "too few calls");
        call(&mut breaker, 2, &[true]);
        assert_eq!(breaker.admit(ms(52)), Err(ms(50)));
        let trial = breaker.admit(ms(102)).unwrap();
        assert_eq!(breaker.admit(ms(103)), Err(ms(0)), "one at a time");
        breaker.ended(trial, true, ms(110));
        assert_eq!(breaker.admit(ms(209)), Err(ms(1)));
        let trial = breaker.admit(ms(210)).unwrap();
        breaker.ended(trial, false, ms(211));
        call(&mut breaker, 212, &[true, true, true]);
        assert!(breaker.admit(ms(213)).is_ok(), "it counts anew");
    }

    #[test]
    fn fewer_slow_calls_than_half_and_old_ones_do_not_open_it() {
        let mut breaker = breaker(RULES);
        call(&mut breaker, 0, &[false, true, false, false, true]);
        assert!(breaker.admit(ms(1)).is_ok(), "2 of 5 are slow");
        call(&mut breaker, 1_000, &[true, true, true]);
        assert!(breaker.admit(ms(1_001)).is_ok(), "3 calls in the window");
        call(&mut breaker, 1_002, &[true]);
        assert!(breaker.admit(ms(1_003)).is_err());
    }

    #[test]
    fn it_does_not_open_after_a_stall_has_ended() {
        let mut breaker = breaker(RULES);
        call(&mut breaker, 0, &[true, true, true, false]);
        assert!(breaker.admit(ms(1)).is_ok());
    }

    #[test]
    fn a_call_of_an_earlier_phase_is_ignored() {
        let mut breaker = breaker(RULES);
        let old = breaker.admit(ms(0)).unwrap();
        call(&mut breaker, 0, &[true; 4]);
        let trial = breaker.admit(ms(100)).unwrap();
        breaker.ended(old, false, ms(101));
        breaker.gave_up(old, ms(101));
        assert_eq!(breaker.admit(ms(101)), Err(ms(0)), "the trial goes on");
        breaker.gave_up(trial, ms(102));
        assert!(breaker.admit(ms(102)).is_ok(), "the next one tries");
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_without_a_response_counts_when_it_is_late() {
        let rules = BreakerRules {
            calls_min: 1,
            ..RULES
        };
        let breaker = CircuitBreaker::new("test", rules);
        let mut hanging = breaker.admit().unwrap();
        let late = tokio::time::sleep(breaker.slow_after());
        let never = hanging.watch(late, std::future::pending::<()>());
        assert!(tokio::time::timeout(ms(11), never).await.is_err());
        assert_eq!(breaker.status(), BreakerStatus::Open);
        assert!(breaker.admit().is_err());
        breaker.is_back();
        let mut trial = breaker.admit().unwrap();
        assert_eq!(breaker.status(), BreakerStatus::HalfOpen);
        let late = tokio::time::sleep(breaker.slow_after());
        assert_eq!(trial.watch(late, async { 7 }).await, 7);
        trial.on_response();
        assert_eq!(breaker.status(), BreakerStatus::Closed);
    }

    #[derive(Clone, Copy, Debug)]
    enum Step {
        Admit,
        /// Ends the oldest or the newest request in flight; `None`: it is dropped.
        End {
            is_oldest: bool,
            is_slow: Option<bool>,
        },
        Wait {
            ms: u64,
        },
    }

    fn step() -> impl Strategy<Value = Step> {
        let is_slow = prop_oneof![1 => Just(None), 1 => Just(Some(false)), 3 => Just(Some(true))];
        prop_oneof![
            4 => Just(Step::Admit),
            4 => (any::<bool>(), is_slow).prop_map(|(is_oldest, is_slow)| Step::End { is_oldest, is_slow }),
            1 => (0..150_u64).prop_map(|ms| Step::Wait { ms }),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        /// Checks these rules for any order of calls: at most one request tries. Requests are rejected no
        /// longer than `recovery_ms` without a trial, and never without enough slow calls.
        #[test]
        fn laws(calls_min in 0..4_u64, steps in prop::collection::vec(step(), 0..200)) {
            let mut breaker = breaker(BreakerRules { calls_min, ..RULES });
            let mut now = ms(0);
            let mut in_flight = Vec::new();
            let mut slow = 0_u64;
            for step in steps {
                match step {
                    Step::Admit => match breaker.admit(now) {
                        Ok(phase) => in_flight.push(phase),
                        Err(wait) => {
                            prop_assert!(calls_min > 0 && slow * 2 >= calls_min, "refused without reason");
                            prop_assert!(wait <= ms(RULES.recovery_ms));
                            let trials = in_flight.iter().filter(|it| **it == breaker.phase).count();
                            prop_assert_eq!(trials, usize::from(wait == ms(0)), "all wait for one trial");
                        }
                    },
                    Step::End { is_oldest, is_slow } => {
                        let Some(phase) = (if is_oldest && !in_flight.is_empty() {
                            Some(in_flight.remove(0))
                        } else {
                            in_flight.pop()
                        }) else { continue };
                        match is_slow {
                            Some(is_slow) => breaker.ended(phase, is_slow, now),
                            None => breaker.gave_up(phase, now),
                        }
                        slow += u64::from(is_slow == Some(true));
                    }
                    Step::Wait { ms: time } => now += ms(time),
                }
            }
            // In any state, a working service is used again after one recovery.
            now += ms(RULES.recovery_ms);
            for phase in in_flight {
                breaker.gave_up(phase, now);
            }
            prop_assert!(breaker.admit(now).is_ok(), "stays open for ever");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_failure_and_then_silence_is_an_outage_until_a_trial_succeeds() {
        let breaker = CircuitBreaker::new("bucket", BreakerRules::new(3_000, 5)).with_outages();
        // Restarts do not add up.
        for (seconds, status) in [
            (9, BreakerStatus::Closed),
            (9, BreakerStatus::Closed),
            (10, BreakerStatus::Open),
        ] {
            breaker.admit().unwrap().failed();
            tokio::time::advance(Duration::from_secs(seconds)).await;
            assert_eq!(breaker.status(), status);
            let mut trial = breaker.admit().unwrap();
            assert_eq!(breaker.admit().is_ok(), status == BreakerStatus::Closed);
            trial.on_response();
            assert_eq!(breaker.status(), BreakerStatus::Closed);
        }
    }
}
