//! The login throttling policy, without clock or network: counts wrong passwords per name, and decides when the
//! next attempt may begin.
//!
//! An attempt counts as failed until its password is verified, so concurrent attempts gain nothing over sequential
//! ones. The first ten failures cause no delay; each further one doubles it. An address from which the name has
//! logged in before gets ten attempts of its own, which other addresses cannot consume.
use std::cmp::Ordering;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use tokio::time::Instant;

use super::{LoginAttempt, LoginOutcome, Verdict};

/// Wrong tries without a pause.
const FREE: f64 = 10.0;
/// A wrong try counts half after this time. An attacker that uses every chance gets some 110 tries a day.
const HALF_LIFE: Duration = Duration::from_secs(3 * 3_600);
const PAUSE_MAX: Duration = Duration::from_secs(15 * 60);
/// A try that has not ended after this time never will: its node died, or could not report it.
const LOST_AFTER: Duration = Duration::from_secs(60);
/// How many names are remembered, and how many addresses: some 10 MB each (calculated).
const KEPT_MAX: usize = 100_000;

pub(crate) struct LoginThrottle {
    keys: RandomState,
    /// Tries from unknown addresses, by name.
    names: Counts,
    /// Tries from addresses where the name has logged in before, by both.
    homes: Counts,
}

/// A bounded number of counts.
struct Counts {
    most: usize,
    by: HashMap<u64, Count>,
}

#[derive(Clone, Copy)]
struct Count {
    /// As of `last`; older tries count less. Running ones are included.
    wrong: f64,
    under_way: u32,
    /// When the last try began.
    last: Instant,
    /// When the current pause began: with the last try, unless that was revoked.
    since: Instant,
    /// The same, without running tries.
    settled: Instant,
}

impl Default for LoginThrottle {
    fn default() -> Self {
        Self::new(KEPT_MAX)
    }
}

impl LoginThrottle {
    fn new(most: usize) -> Self {
        let counts = || Counts {
            most,
            by: HashMap::new(),
        };
        Self {
            keys: RandomState::new(),
            names: counts(),
            homes: counts(),
        }
    }

    /// Returns whether this name has logged in from this address before.
    pub(crate) fn knows(&self, attempt: LoginAttempt) -> bool {
        self.homes.by.contains_key(&self.home(attempt))
    }

    /// Returns whether this attempt may begin. A rejected one changes nothing.
    pub(crate) fn begin(&mut self, attempt: LoginAttempt, now: Instant) -> Verdict {
        let home = self.home(attempt);
        if attempt.is_known {
            self.homes.of(home, now);
        }
        let mut may_shrink = false;
        if let Some(its) = self.homes.by.get_mut(&home) {
            if !is_used_up(its.left(now)) {
                its.begin(now);
                return Verdict::Pass {
                    pause: Duration::ZERO,
                };
            }
            may_shrink = its.may_shrink(now);
        }
        let its = self.names.of(self.keys.hash_one(attempt.name), now);
        let after = its.pause().saturating_sub(now - its.since);
        if after.is_zero() {
            its.begin(now);
            return Verdict::Pass { pause: its.pause() };
        }
        if may_shrink || its.may_shrink(now) {
            return Verdict::Later;
        }
        Verdict::Rejected { after }
    }

    /// Records the outcome of a try that passed.
    pub(crate) fn end(&mut self, attempt: LoginAttempt, outcome: LoginOutcome, now: Instant) {
        let home = self.home(attempt);
        if outcome != LoginOutcome::Registered {
            let is_wrong = outcome == LoginOutcome::Wrong;
            let its = self.homes.by.get_mut(&home);
            // It may have begun before the address was known, and counts for the name then. In sum each end
            // belongs to one beginning.
            if !its.is_some_and(|its| its.end(is_wrong, now)) {
                self.names
                    .end(self.keys.hash_one(attempt.name), is_wrong, now);
            }
        }
        if matches!(outcome, LoginOutcome::Right | LoginOutcome::Registered) {
            let its = self.homes.of(home, now);
            its.touch(now);
            // The owner logged in: earlier tries from this address no longer count.
            its.wrong = its.wrong.min(f64::from(its.under_way));
        }
    }

    fn home(&self, attempt: LoginAttempt) -> u64 {
        self.keys.hash_one((attempt.name, attempt.address))
    }
}

impl Counts {
    fn of(&mut self, key: u64, now: Instant) -> &mut Count {
        if self.by.len() >= self.most && !self.by.contains_key(&key) {
            self.make_space(now);
        }
        self.by.entry(key).or_insert(Count {
            wrong: 0.0,
            under_way: 0,
            last: now,
            since: now,
            settled: now,
        })
    }

    /// A successful login leaves no entry.
    fn end(&mut self, key: u64, is_wrong: bool, now: Instant) {
        let Some(its) = self.by.get_mut(&key) else {
            return;
        };
        its.end(is_wrong, now);
        if its.under_way == 0 && its.left(now) < 0.5 {
            self.by.remove(&key);
        }
    }

    /// Forgets a quarter: the lowest counts, and of equal ones the oldest. So trying many names brings no new
    /// free tries for one of them.
    fn make_space(&mut self, now: Instant) {
        let mut ranks: Vec<Rank> = self.by.values().map(|its| its.rank(now)).collect();
        let quarter = ranks.len() / 4;
        let (_, limit, _) = ranks.select_nth_unstable_by(quarter, order);
        let limit = *limit;
        let mut gone = 0;
        self.by.retain(|_, its| {
            let goes = gone <= quarter && order(&its.rank(now), &limit).is_le();
            gone += usize::from(goes);
            !goes
        });
    }
}

/// The count, and the time of the last try.
type Rank = (f64, Instant);

fn order(one: &Rank, other: &Rank) -> Ordering {
    one.0.total_cmp(&other.0).then(one.1.cmp(&other.1))
}

/// Returns whether the undelayed attempts are used up. The limit is a little lower, because the first of ten counts less than the
/// last.
fn is_used_up(wrong: f64) -> bool {
    wrong > FREE - 0.5
}

impl Count {
    fn left(&self, now: Instant) -> f64 {
        self.wrong * (-(now - self.last).div_duration_f64(HALF_LIFE)).exp2()
    }

    fn rank(&self, now: Instant) -> Rank {
        (self.left(now), self.last)
    }

    /// How long after the last try the next one has to wait.
    fn pause(&self) -> Duration {
        if !is_used_up(self.wrong) {
            return Duration::ZERO;
        }
        let seconds = (self.wrong - FREE).exp2();
        Duration::from_secs_f64(seconds.min(PAUSE_MAX.as_secs_f64()))
    }

    fn under_way(&self, now: Instant) -> u32 {
        if now - self.last < LOST_AFTER {
            self.under_way
        } else {
            0
        }
    }

    /// Returns whether undelayed attempts would remain if all running ones succeeded.
    fn may_shrink(&self, now: Instant) -> bool {
        let under_way = self.under_way(now);
        under_way > 0 && !is_used_up(self.wrong - f64::from(under_way))
    }

    fn touch(&mut self, now: Instant) {
        self.wrong = self.left(now);
        self.under_way = self.under_way(now);
        self.last = now;
    }

    fn begin(&mut self, now: Instant) {
        self.touch(now);
        self.wrong += 1.0;
        self.under_way += 1;
        self.since = now;
    }

    /// False when none of these tries is running.
    fn end(&mut self, is_wrong: bool, now: Instant) -> bool {
        if self.under_way(now) == 0 {
            return false;
        }
        self.under_way -= 1;
        if is_wrong {
            self.settled = self.since;
        } else {
            self.wrong = (self.wrong - 1.0).max(0.0);
            if self.under_way == 0 {
                self.since = self.settled;
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn attempt(name: u8, address: u8) -> LoginAttempt {
        LoginAttempt {
            name: [name; 16],
            address: [10, 0, 0, address].into(),
            is_known: false,
        }
    }

    /// Tries a wrong password: returns the next pause, or how long this try has to wait.
    fn wrong(
        throttle: &mut LoginThrottle,
        attempt: LoginAttempt,
        now: Instant,
    ) -> Result<Duration, Duration> {
        match throttle.begin(attempt, now) {
            Verdict::Pass { pause } => {
                throttle.end(attempt, LoginOutcome::Wrong, now);
                Ok(pause)
            }
            Verdict::Rejected { after } => Err(after),
            Verdict::Later => panic!("nothing is under way"),
        }
    }

    /// Uses up the free tries of unknown addresses.
    fn use_up(throttle: &mut LoginThrottle, name: u8, now: Instant) {
        for address in 1..=10 {
            wrong(throttle, attempt(name, address), now).unwrap();
        }
        let next = wrong(throttle, attempt(name, 11), now);
        assert_eq!(next, Err(SECOND));
    }

    #[test]
    fn ten_are_free_and_then_each_pause_is_twice_the_last() {
        let mut throttle = LoginThrottle::default();
        let mut now = Instant::now();
        for _ in 0..9 {
            assert_eq!(wrong(&mut throttle, attempt(1, 1), now), Ok(Duration::ZERO));
        }
        let mut pause = wrong(&mut throttle, attempt(1, 1), now).unwrap();
        for expected in [1.0, 2.0, 4.0, 8.0, 16.0] {
            assert!((pause.as_secs_f64() / expected - 1.0).abs() < 0.05);
            // Rejected tries do not lengthen it, from whatever address.
            for address in 1..100 {
                let rejected = wrong(&mut throttle, attempt(1, address), now);
                assert_eq!(rejected, Err(pause));
            }
            wrong(&mut throttle, attempt(2, 1), now).unwrap();
            now += pause;
            pause = wrong(&mut throttle, attempt(1, 1), now).unwrap();
        }
        let many = Count {
            wrong: 1e9,
            under_way: 0,
            last: now,
            since: now,
            settled: now,
        };
        assert_eq!(many.pause(), PAUSE_MAX);
    }

    #[test]
    fn waiting_out_every_pause_allows_a_hundred_attempts_a_day() {
        let mut throttle = LoginThrottle::default();
        let begun = Instant::now();
        let mut now = begun;
        let mut count = 0;
        while now - begun < Duration::from_secs(10 * 24 * 3_600) {
            match wrong(&mut throttle, attempt(1, 1), now) {
                Ok(_) => count += 1,
                Err(after) => now += after,
            }
        }
        assert!((900..1_200).contains(&count), "{count} in ten days");
        // Some hours later the tries are almost forgotten.
        now += 4 * HALF_LIFE;
        assert_eq!(wrong(&mut throttle, attempt(1, 1), now), Ok(Duration::ZERO));
    }

    #[test]
    fn a_thousand_at_once_are_ten() {
        let mut throttle = LoginThrottle::default();
        let now = Instant::now();
        let begun = (0..1_000).map(|_| throttle.begin(attempt(1, 1), now));
        let passed = begun.filter(|verdict| matches!(verdict, Verdict::Pass { .. }));
        assert_eq!(passed.count(), 10);
        for _ in 0..9 {
            throttle.end(attempt(1, 1), LoginOutcome::Wrong, now);
            assert_eq!(throttle.begin(attempt(1, 1), now), Verdict::Later);
        }
        throttle.end(attempt(1, 1), LoginOutcome::Wrong, now);
        assert_eq!(wrong(&mut throttle, attempt(1, 1), now), Err(SECOND));
    }

    #[test]
    fn successful_attempts_leave_no_record() {
        let mut throttle = LoginThrottle::default();
        let now = Instant::now();
        for address in 1..=200 {
            for outcome in [LoginOutcome::GivenUp, LoginOutcome::Right] {
                let verdict = throttle.begin(attempt(1, address), now);
                assert!(matches!(verdict, Verdict::Pass { .. }));
                throttle.end(attempt(1, address), outcome, now);
            }
        }
        assert!(throttle.names.by.is_empty());
        // A right one lets all pass that wait at the same address.
        for _ in 0..10 {
            throttle.begin(attempt(2, 1), now);
        }
        assert_eq!(throttle.begin(attempt(2, 1), now), Verdict::Later);
        throttle.end(attempt(2, 1), LoginOutcome::Right, now);
        for _ in 0..10 {
            let verdict = throttle.begin(attempt(2, 1), now);
            assert!(matches!(verdict, Verdict::Pass { .. }));
        }
    }

    #[test]
    fn where_the_name_logged_in_before_outsiders_use_up_nothing() {
        let mut throttle = LoginThrottle::default();
        let now = Instant::now();
        let home = attempt(1, 50);
        throttle.end(home, LoginOutcome::Registered, now);
        assert!(
            throttle.knows(home)
                && !throttle.knows(attempt(2, 50))
                && !throttle.knows(attempt(1, 51))
        );
        use_up(&mut throttle, 1, now);
        for _ in 0..100 {
            assert!(matches!(throttle.begin(home, now), Verdict::Pass { .. }));
            throttle.end(home, LoginOutcome::Right, now);
        }
        for _ in 0..10 {
            assert_eq!(wrong(&mut throttle, home, now), Ok(Duration::ZERO));
        }
        assert_eq!(wrong(&mut throttle, home, now), Err(SECOND));
        // Only another node remembers this address.
        let elsewhere = LoginAttempt {
            is_known: true,
            ..attempt(1, 60)
        };
        assert_eq!(wrong(&mut throttle, elsewhere, now), Ok(Duration::ZERO));
    }

    #[test]
    fn a_withdrawn_attempt_starts_no_pause() {
        let mut throttle = LoginThrottle::default();
        let mut now = Instant::now();
        use_up(&mut throttle, 1, now);
        now += SECOND;
        for address in 20..30 {
            let verdict = throttle.begin(attempt(1, address), now);
            assert!(matches!(verdict, Verdict::Pass { .. }), "{address}");
            throttle.end(attempt(1, address), LoginOutcome::GivenUp, now);
        }
        wrong(&mut throttle, attempt(1, 30), now).unwrap();
        assert!(wrong(&mut throttle, attempt(1, 31), now).is_err());
    }

    #[test]
    fn abandoned_attempts_count_as_failures() {
        let mut throttle = LoginThrottle::default();
        let now = Instant::now();
        for _ in 0..10 {
            throttle.begin(attempt(1, 1), now);
        }
        assert_eq!(throttle.begin(attempt(1, 1), now), Verdict::Later);
        let later = now + LOST_AFTER;
        wrong(&mut throttle, attempt(1, 1), later).unwrap();
        assert!(wrong(&mut throttle, attempt(1, 1), later).is_err());
    }

    #[test]
    fn memory_is_bounded_and_keeps_the_most_tried() {
        let mut throttle = LoginThrottle::new(20);
        let begun = Instant::now();
        use_up(&mut throttle, 0, begun);
        for number in 1..=200 {
            let now = begun + Duration::from_millis(number.into());
            wrong(&mut throttle, attempt(number, 1), now).unwrap();
            throttle.end(attempt(number, 1), LoginOutcome::Right, now);
            assert!(throttle.names.by.len() <= 20 && throttle.homes.by.len() <= 20);
        }
        assert!(throttle.knows(attempt(200, 1)) && !throttle.knows(attempt(1, 1)));
        let now = begun + Duration::from_millis(201);
        assert!(wrong(&mut throttle, attempt(0, 1), now).is_err());
    }
}
