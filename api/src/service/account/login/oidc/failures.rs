//! Tells the operator why logins fail: each reason in the log, and repeated failures as a warning.
use std::time::Duration;

use tokio::time::Instant;

/// The number of failures without a success in between that cause a warning.
const REPEATS_MIN: u64 = 3;
/// On a small site, logins are hours apart.
const WARNING_LIFETIME: Duration = Duration::from_secs(24 * 3_600);
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The number of different reasons that are logged in one interval.
const LOGGED_MAX: usize = 20;
const REASON_CHARACTERS_MAX: usize = 400;

#[derive(Default)]
pub(super) struct Failures {
    /// The number of failures since the last success, and the time and reason of the latest.
    series: Option<(u64, Instant, String)>,
    logged: Vec<(Instant, String)>,
}

impl Failures {
    pub(super) fn add(&mut self, reason: &str) {
        self.log(reason);
        let count = self.series.as_ref().map_or(0, |it| it.0);
        self.series = Some((count + 1, Instant::now(), one_line(reason)));
    }

    pub(super) fn clear(&mut self) {
        self.series = None;
    }

    /// Logs a failure without counting it. Returns false if that was omitted as a repetition.
    pub(super) fn log(&mut self, reason: &str) -> bool {
        let reason = one_line(reason);
        // Times and request ids differ between repetitions.
        let words = reason
            .split(' ')
            .filter(|it| !it.contains(|it: char| it.is_ascii_digit()));
        let kind = String::from_iter(words);
        self.logged.retain(|it| it.0.elapsed() < LOG_INTERVAL);
        let is_new = self.logged.len() < LOGGED_MAX && self.logged.iter().all(|it| it.1 != kind);
        if is_new {
            tracing::warn!(reason, "a login with OpenID Connect has failed");
            self.logged.push((Instant::now(), kind));
        }
        is_new
    }

    pub(super) fn warning(&self, what: &str) -> Option<String> {
        let (count, latest, reason) = self.series.as_ref()?;
        let is_due = *count >= REPEATS_MIN && latest.elapsed() < WARNING_LIFETIME;
        is_due.then(|| format!("the last {count} {what} with OpenID Connect have failed: {reason}"))
    }
}

fn one_line(reason: &str) -> String {
    String::from_iter(reason.chars().take(REASON_CHARACTERS_MAX)).replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_is_logged_once() {
        let mut failures = Failures::default();
        let reasons = ["expired at 10:00", "invalid_client", "expired at 10:01"];
        assert_eq!(reasons.map(|it| failures.log(it)), [true, true, false]);
    }
}
