//! The growing pause after failures of the mail server.
use std::time::Duration;

use tokio::time::Instant;

const FIRST: Duration = Duration::from_mins(1);
const LONGEST: Duration = Duration::from_hours(2);

/// The last failure, and the pause after it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backoff(Option<(Instant, Duration)>);

impl Backoff {
    pub(super) fn is_waiting(self) -> bool {
        self.0.is_some_and(|(since, pause)| since.elapsed() < pause)
    }

    /// Begins a pause that is twice as long as the last. Attempts that overlapped count as one.
    pub(super) fn fail(&mut self) {
        if !self.is_waiting() {
            let pause = self.0.map_or(FIRST, |(_, pause)| LONGEST.min(2 * pause));
            self.0 = Some((Instant::now(), pause));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_day_of_failures_has_few_attempts() {
        let mut backoff = Backoff::default();
        let mut attempts = Vec::new();
        for minute in 0..24 * 60 {
            if !backoff.is_waiting() {
                attempts.push(minute);
            }
            backoff.fail();
            tokio::time::advance(FIRST).await;
        }
        assert_eq!(attempts[..9], [0, 1, 3, 7, 15, 31, 63, 127, 247]);
        assert_eq!(attempts.len(), 18);
    }
}
