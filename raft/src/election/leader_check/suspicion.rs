//! Decides from a series of probes when to test this node's links, and when to replace the leader.
use std::time::Duration;

use tokio::time::Instant;

/// The pause before another test. It doubles up to 3.4 minutes.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const DOUBLINGS_MAX: u32 = 11;
/// A needless election costs more than a failed test, which doubles the pause once.
const DOUBLINGS_PER_REPLACEMENT: u32 = 4;
/// The backoff ends when all probes of this many intervals were fast.
const HEALTHY_INTERVALS: u32 = 20;

/// The evidence against a leader.
///
/// At a quarter of `grace_period`, this node agrees with others that the leader is slow. At half, it stays until a test
/// succeeds. At the whole, it replaces the leader.
pub(super) struct Suspicion {
    interval: Duration,
    grace_period: Duration,
    /// The time spent in slow probes, less half of that in fast ones.
    slow_for: Duration,
    /// What the latest slow probe has added, until fast ones have cancelled it.
    last_slow: Duration,
    /// What the fast probes since then have yet to subtract.
    credit: Duration,
    is_tested: bool,
    /// The time since the latest slow probe. No probe counts for more than `interval`.
    fast_for: Duration,
    doublings: u32,
    next_test: Option<Instant>,
}

/// What to do after a slow probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Wait,
    Test,
    Replace,
}

impl Suspicion {
    pub(super) fn new(interval: Duration, grace_period: Duration) -> Self {
        Self {
            interval,
            grace_period,
            slow_for: Duration::ZERO,
            last_slow: Duration::ZERO,
            credit: Duration::ZERO,
            is_tested: false,
            fast_for: Duration::ZERO,
            doublings: 0,
            next_test: None,
        }
    }

    pub(super) fn is_clear(&self) -> bool {
        self.slow_for.is_zero()
    }

    pub(super) fn wants_leader(&self) -> bool {
        self.slow_for >= self.grace_period / 4
    }

    /// Records a slow probe that stands for `time`. No backoff protects a leader whose disk `is_hung`.
    pub(super) fn on_slow(&mut self, time: Duration, is_hung: bool) -> Action {
        let (threshold, action) = if self.is_tested {
            (self.grace_period, Action::Replace)
        } else if is_hung || self.next_test <= Some(Instant::now()) {
            (self.grace_period / 2, Action::Test)
        } else {
            (self.grace_period / 2, Action::Wait)
        };
        self.fast_for = Duration::ZERO;
        self.credit = Duration::ZERO;
        self.last_slow = self.weight(time);
        self.slow_for = threshold.min(self.slow_for + self.last_slow);
        if self.slow_for == threshold {
            action
        } else {
            Action::Wait
        }
    }

    /// Records a fast probe that stands for `time`.
    ///
    /// If sampling `is_dense`, several probes pass between two cuts of a flapping link. They count only once they
    /// outweigh the latest slow probe, so stalls that would add up in the end do so at once.
    pub(super) fn on_fast(&mut self, time: Duration, is_dense: bool) {
        self.credit += self.weight(time) / 2;
        if !is_dense || self.credit >= self.last_slow {
            self.slow_for = self
                .slow_for
                .saturating_sub(std::mem::take(&mut self.credit));
            self.last_slow = Duration::ZERO;
        }
        self.is_tested &= self.wants_leader();
        self.fast_for += time.min(self.interval);
        if self.fast_for >= self.interval * HEALTHY_INTERVALS {
            self.doublings = 0;
            self.next_test = None;
        }
    }

    /// Records a slow probe during which the other followers were as slow. It is no evidence either way.
    pub(super) fn on_excused(&mut self) {
        self.fast_for = Duration::ZERO;
    }

    pub(super) fn on_test(&mut self, is_passed: bool) {
        self.is_tested = is_passed;
        if !is_passed {
            self.back_off(1);
        }
    }

    /// Discards the evidence, because the leader has changed or is about to.
    pub(super) fn restart(&mut self) {
        // If the next leader is slow too, the cause is not the leader.
        if std::mem::take(&mut self.is_tested) {
            self.back_off(DOUBLINGS_PER_REPLACEMENT);
        }
        self.slow_for = Duration::ZERO;
        self.fast_for = Duration::ZERO;
    }

    /// On long links, one unlucky probe can outlast the grace period. So a replacement needs at least four.
    fn weight(&self, time: Duration) -> Duration {
        time.min(self.grace_period / 4)
    }

    fn back_off(&mut self, doublings: u32) {
        self.doublings = DOUBLINGS_MAX.min(self.doublings + doublings);
        self.next_test = Some(Instant::now() + PAUSE_MIN * (1 << self.doublings));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(500);
    const GRACE_PERIOD: Duration = Duration::from_secs(2);

    /// Records slow (`s`) and fast (`.`) probes of a minute each, and fast ones of dense sampling (`,`) of 250 ms.
    /// Passes each test. Returns the probes with `T` for those that cause a test, and `R` for a replacement.
    fn actions(suspicion: &mut Suspicion, probes: &str) -> String {
        let time = Duration::from_secs(60);
        let record = |probe| {
            if probe == '.' {
                suspicion.on_fast(time, false);
                return probe;
            }
            if probe == ',' {
                suspicion.on_fast(INTERVAL / 2, true);
                return probe;
            }
            match suspicion.on_slow(time, false) {
                Action::Wait => probe,
                Action::Test => {
                    suspicion.on_test(true);
                    'T'
                }
                Action::Replace => {
                    suspicion.restart();
                    'R'
                }
            }
        };
        probes.chars().map(record).collect()
    }

    #[test]
    fn only_lasting_slowness_replaces_a_leader() {
        for (probes, expected, case) in [
            ("ssss", "sTsR", "always slow"),
            ("s.s.s.s.s.s.s", "s.s.T.s.s.s.R", "flapping"),
            ("s..s..s..s..s", "s..s..s..s..s", "sometimes slow"),
            ("s,,,s,,,s,,,s", "s,,,T,,,s,,,R", "densely sampled flapping"),
            ("s,,,,s,,,,s,,,,s", "s,,,,s,,,,s,,,,s", "rare stalls"),
            ("ss....ssss", "sT....sTsR", "a recovery cancels the test"),
        ] {
            let mut suspicion = Suspicion::new(INTERVAL, GRACE_PERIOD);
            assert_eq!(actions(&mut suspicion, probes), expected, "{case}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn attempts_back_off_until_a_leader_is_healthy() {
        let mut suspicion = Suspicion::new(INTERVAL, GRACE_PERIOD);
        assert_eq!(actions(&mut suspicion, "ssssssss"), "sTsRssss");
        tokio::time::advance(Duration::from_secs(2)).await;
        assert_eq!(actions(&mut suspicion, "sss"), "TsR");
        tokio::time::advance(Duration::from_secs(20)).await;
        assert_eq!(actions(&mut suspicion, "ssss"), "ssss");
        actions(&mut suspicion, &".".repeat(20));
        assert_eq!(actions(&mut suspicion, "ssss"), "sTsR");
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_test_delays_the_next_unless_the_disk_hangs() {
        let mut suspicion = Suspicion::new(INTERVAL, GRACE_PERIOD);
        suspicion.on_test(false);
        assert_eq!(actions(&mut suspicion, "ssss"), "ssss");
        assert_eq!(suspicion.on_slow(GRACE_PERIOD, true), Action::Test);
    }
}
