//! Computes the timestamps that the leader assigns to commands.
//!
//! Tokens expire according to these timestamps, so the leader does not trust its own wall clock. It starts from
//! log time and advances it with its boot clock, which is monotonic. Every two seconds it polls the wall clocks
//! of all voters, and clamps its time to the range that a majority confirms:
//!
//! ```text
//! clocks of three voters   a majority has    a majority has     timestamp
//!                          reached at least  not passed
//! 12:00  12:01  20:00      12:01             12:01              12:00 becomes 12:01
//! 12:00  20:00  (no reply) 12:00             20:00              12:05 stays 12:05
//! ```
//!
//! In the first row, two voters outvote the clock that is 8 hours fast. In the second, either clock may be
//! correct, so neither affects the timestamps.
//!
//! During a term, timestamps gain at most 30 minutes on the leader's boot clock. At the start of a term the
//! clocks may be further ahead, for example after a weekend without power. Log time is then advanced by a
//! command that precedes all writes: see [`crate::members::maintenance`].
use std::time::Duration;

use model::time::Timestamp;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::interface::Error;
use crate::time::clock::Clock;

/// By how much stamps may gain on the boot clock while one leader leads, in milliseconds.
const GAIN_MS_MAX: u64 = 30 * 60 * 1000;
/// How long a new leader at most holds writes back to compare clocks, if its own is far from log time.
const TIMEOUT: Duration = Duration::from_secs(3);

/// A time, and the reading of the boot clock at that moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClockReading {
    pub(crate) time: Timestamp,
    pub(crate) boot: Duration,
}

impl ClockReading {
    /// Reads both clocks now.
    pub(crate) fn now(clock: &dyn Clock) -> Self {
        Self {
            time: clock.now(),
            boot: clock.since_boot(),
        }
    }

    /// Returns the time at which the boot clock says `boot`.
    pub(crate) fn at(&self, boot: Duration) -> Timestamp {
        let passed = boot.saturating_sub(self.boot).as_millis();
        let passed = u64::try_from(passed).unwrap_or(u64::MAX);
        Timestamp(self.time.0.saturating_add(passed))
    }
}

/// The clocks of a majority, as they were at `boot`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MajorityClocks {
    /// The latest time that a majority has reached.
    pub(crate) reached: Timestamp,
    /// The earliest time that a majority has not passed. Later than `reached` when too few clocks
    /// were seen to tell which of them are right.
    pub(crate) not_passed: Timestamp,
    pub(crate) boot: Duration,
}

/// The time of this leader during one term.
#[derive(Clone, Copy, Debug)]
struct TermClock {
    term: u64,
    /// Log time when the term began, or when it last jumped.
    base: ClockReading,
    /// The time that the majority's clocks last set.
    shown: ClockReading,
    /// Writes may be stamped.
    is_open: bool,
    /// The clocks were compared, and log time has jumped if it had to.
    is_settled: bool,
}

/// Makes stamps.
#[derive(Debug, Default)]
pub(crate) struct Stamps {
    term_clock: Mutex<Option<TermClock>>,
    opened: Notify,
}

impl Stamps {
    /// Returns the stamp for a command that is proposed now; `None` when clocks have to be compared first.
    pub(crate) fn stamp(
        &self,
        term: u64,
        clock: &dyn Clock,
        log_time: impl FnOnce() -> Result<Timestamp, Error>,
    ) -> Result<Option<Timestamp>, Error> {
        let now = ClockReading::now(clock);
        let mut term_clock = self.term_clock.lock();
        let term_clock = TermClock::of(&mut term_clock, term, now, log_time)?;
        let is_open =
            term_clock.is_open || now.boot.saturating_sub(term_clock.base.boot) >= TIMEOUT;
        Ok(is_open.then(|| term_clock.stamp(now.boot)))
    }

    /// Like [`Stamps::stamp`], for the leader's own commands, which do not wait.
    pub(crate) fn stamp_at_once(
        &self,
        term: u64,
        clock: &dyn Clock,
        log_time: impl FnOnce() -> Result<Timestamp, Error>,
    ) -> Result<Timestamp, Error> {
        let now = ClockReading::now(clock);
        let mut term_clock = self.term_clock.lock();
        Ok(TermClock::of(&mut term_clock, term, now, log_time)?.stamp(now.boot))
    }

    /// Follows the majority's clocks. If this leader has just begun and they are too far ahead, returns the
    /// time to which log time has to jump first.
    pub(crate) fn follow(&self, term: u64, clocks: MajorityClocks) -> Option<Timestamp> {
        let mut term_clock = self.term_clock.lock();
        let term_clock = term_clock.as_mut().filter(|it| it.term == term)?;
        let furthest = term_clock.furthest(clocks.boot);
        let is_jump = !term_clock.is_settled && clocks.reached > furthest;
        let time = term_clock.shown.at(clocks.boot);
        let time = time.max(clocks.reached).min(clocks.not_passed);
        term_clock.shown = ClockReading {
            time: time.min(furthest),
            boot: clocks.boot,
        };
        is_jump.then_some(clocks.reached)
    }

    /// Continues from `to`, the time to which log time has jumped.
    pub(crate) fn jumped(&self, term: u64, to: ClockReading) {
        let mut term_clock = self.term_clock.lock();
        if let Some(term_clock) = term_clock.as_mut().filter(|it| it.term == term) {
            term_clock.base = to;
            term_clock.shown = to;
        }
    }

    /// Lets writes continue, because the clocks were compared and log time is right.
    pub(crate) fn settle(&self, term: u64) {
        let mut term_clock = self.term_clock.lock();
        if let Some(term_clock) = term_clock.as_mut().filter(|it| it.term == term) {
            term_clock.is_open = true;
            term_clock.is_settled = true;
        }
        self.opened.notify_one();
    }

    /// Waits until writes may be stamped, but not for longer than `pause`.
    pub(crate) async fn opened(&self, pause: Duration) {
        // Opened or not, the caller checks again.
        let _ = tokio::time::timeout(pause, self.opened.notified()).await;
    }
}

impl TermClock {
    /// Returns the `TermClock` of this term, which begins now if it is new.
    fn of(
        known: &mut Option<Self>,
        term: u64,
        now: ClockReading,
        log_time: impl FnOnce() -> Result<Timestamp, Error>,
    ) -> Result<&mut Self, Error> {
        if known.is_none_or(|known| known.term != term) {
            *known = Some(Self::begin(term, now, log_time()?));
        }
        Ok(known.as_mut().expect("it was just put there"))
    }

    fn begin(term: u64, now: ClockReading, log_time: Timestamp) -> Self {
        // Before the first command there is no log time to start from.
        let is_new = log_time.0 == 0;
        let is_near = is_new || now.time.0.abs_diff(log_time.0) <= GAIN_MS_MAX;
        let base = ClockReading {
            time: if is_new { now.time } else { log_time },
            boot: now.boot,
        };
        Self {
            term,
            base,
            shown: if is_near { now } else { base },
            is_open: is_near,
            is_settled: false,
        }
    }

    /// Returns the latest stamp that this leader may make when the boot clock says `boot`.
    fn furthest(&self, boot: Duration) -> Timestamp {
        Timestamp(self.base.at(boot).0.saturating_add(GAIN_MS_MAX))
    }

    fn stamp(&self, boot: Duration) -> Timestamp {
        self.shown.at(boot).min(self.furthest(boot))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::support::clock::TestClock;

    const HOUR_MS: i64 = 3_600_000;
    const HALF_MS: u64 = 1_800_000;

    async fn passes(ms: u64) {
        tokio::time::advance(Duration::from_millis(ms)).await;
    }

    fn stamp(stamps: &Stamps, clock: &TestClock, log_time: Timestamp) -> Option<Timestamp> {
        stamps.stamp(1, clock, || Ok(log_time)).unwrap()
    }

    /// A single node: its own clock is the majority's.
    fn look(stamps: &Stamps, clock: &TestClock) -> Option<Timestamp> {
        let now = ClockReading::now(clock);
        let jump = stamps.follow(
            1,
            MajorityClocks {
                reached: now.time,
                not_passed: now.time,
                boot: now.boot,
            },
        );
        stamps.settle(1);
        jump
    }

    #[tokio::test(start_paused = true)]
    async fn stamps_follow_the_clocks_by_half_an_hour_and_come_back() {
        let stamps = Stamps::default();
        let clock = TestClock::new();
        let start = clock.now();
        assert_eq!(stamp(&stamps, &clock, start), Some(start));
        assert_eq!(look(&stamps, &clock), None);
        // Between two checks the wall clock does not count.
        clock.set_ahead(8 * HOUR_MS);
        passes(1_000).await;
        let expected = Timestamp(start.0 + 1_000);
        assert_eq!(stamp(&stamps, &clock, start), Some(expected));
        assert_eq!(look(&stamps, &clock), None, "only a new leader leaps");
        let expected = Timestamp(start.0 + 1_000 + HALF_MS);
        assert_eq!(stamp(&stamps, &clock, start), Some(expected));
        for ahead_ms in [0, -8 * HOUR_MS, 60_000] {
            clock.set_ahead(ahead_ms);
            look(&stamps, &clock);
            assert_eq!(stamp(&stamps, &clock, start), Some(clock.now()));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_leader_after_a_weekend_leaps_before_it_stamps() {
        let stamps = Stamps::default();
        let clock = TestClock::new();
        let friday = clock.now();
        clock.set_ahead(60 * HOUR_MS);
        assert_eq!(stamp(&stamps, &clock, friday), None);
        let monday = clock.now();
        let jump = stamps.follow(
            1,
            MajorityClocks {
                reached: monday,
                not_passed: monday,
                boot: clock.since_boot(),
            },
        );
        assert_eq!(jump, Some(monday));
        assert_eq!(stamp(&stamps, &clock, friday), None, "not yet");
        stamps.jumped(1, ClockReading::now(&clock));
        stamps.settle(1);
        assert_eq!(stamp(&stamps, &clock, friday), Some(monday));
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_majority_of_clocks_writes_continue_by_log_time() {
        let stamps = Stamps::default();
        let clock = TestClock::new();
        let friday = clock.now();
        clock.set_ahead(60 * HOUR_MS);
        assert_eq!(stamp(&stamps, &clock, friday), None);
        passes(3_000).await;
        let expected = Timestamp(friday.0 + 3_000);
        assert_eq!(stamp(&stamps, &clock, friday), Some(expected));
    }

    #[tokio::test(start_paused = true)]
    async fn of_two_clocks_that_disagree_neither_moves_the_stamps() {
        let stamps = Stamps::default();
        let clock = TestClock::new();
        let start = clock.now();
        assert_eq!(stamp(&stamps, &clock, start), Some(start));
        let doubt = MajorityClocks {
            reached: Timestamp(start.0 - 9_000_000),
            not_passed: Timestamp(start.0 + 9_000_000),
            boot: clock.since_boot(),
        };
        assert_eq!(stamps.follow(1, doubt), None);
        assert_eq!(stamp(&stamps, &clock, start), Some(start));
    }
}
