//! Prevents repeated failures from flooding the log, for example from an app that polls with an expired token.
//!
//! The first failure of a kind is logged immediately. Later ones are counted and summarized once a minute. After a
//! minute without one, the next is logged immediately again.
use std::collections::HashMap;
use std::mem;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::{self, Instant};

const EVERY: Duration = Duration::from_secs(60);

/// The causes that were logged recently. Causes are logged where they are turned into an error, without
/// access to the state of a node.
static CAUSES: LazyLock<LogThrottle> = LazyLock::new(LogThrottle::default);

/// Returns whether to log a cause of failures: once a minute. How many requests fail is counted elsewhere.
pub fn is_new_cause(what: &'static str) -> bool {
    CAUSES.count((what, 0), EVERY)
}

/// What failed, and its code.
type FailureKind = (&'static str, u16);

/// The kinds that failed recently: at most each route with each code.
#[derive(Clone, Debug, Default)]
pub struct LogThrottle(Arc<Mutex<HashMap<FailureKind, Repeated>>>);

#[derive(Debug)]
struct Repeated {
    /// Failures that were not logged.
    left_out: u64,
    /// From then on the next failure is a first one again.
    until: Instant,
}

impl LogThrottle {
    /// Counts a failure. Returns whether the caller should log it.
    pub fn is_first(&self, what: &'static str, code: u16) -> bool {
        // The task sums up earlier than that, unless its runtime has ended.
        let is_first = self.count((what, code), 2 * EVERY);
        if is_first {
            tokio::spawn(self.clone().sum_up((what, code)));
        }
        is_first
    }

    fn count(&self, kind: FailureKind, rest: Duration) -> bool {
        let now = Instant::now();
        let mut kinds = self.lock();
        if let Some(repeated) = kinds.get_mut(&kind)
            && now < repeated.until
        {
            repeated.left_out += 1;
            return false;
        }
        let repeated = Repeated {
            left_out: 0,
            until: now + rest,
        };
        kinds.insert(kind, repeated);
        true
    }

    async fn sum_up(self, kind: FailureKind) {
        loop {
            time::sleep(EVERY).await;
            let Some(times) = self.take_count(kind) else {
                return;
            };
            let (what, code) = kind;
            tracing::info!(
                target: "access",
                what,
                code,
                times,
                "repeated within the last minute"
            );
        }
    }

    /// Returns how many failures were left out, and counts again. `None` if there were none.
    fn take_count(&self, kind: FailureKind) -> Option<u64> {
        let mut kinds = self.lock();
        let repeated = kinds.get_mut(&kind)?;
        if repeated.left_out == 0 {
            kinds.remove(&kind);
            return None;
        }
        repeated.until = Instant::now() + 2 * EVERY;
        Some(mem::take(&mut repeated.left_out))
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<FailureKind, Repeated>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_first_is_logged_and_the_others_are_counted() {
        let repeats = LogThrottle::default();
        let poll = || repeats.is_first("/douyin/message/chat", 2002);
        assert_eq!((0..600).filter(|_| poll()).count(), 1);
        assert!(repeats.is_first("/douyin/message/chat", 3001));
        assert!(repeats.is_first("/douyin/feed", 2002));
        let counted = repeats.take_count(("/douyin/message/chat", 2002));
        assert_eq!(counted, Some(599));
        assert!(!poll());
        // The tasks have summed up twice, and found nothing the second time.
        time::sleep(3 * EVERY).await;
        assert!(repeats.lock().is_empty());
        assert!(poll());
    }

    #[tokio::test(start_paused = true)]
    async fn a_cause_is_logged_once_a_minute() {
        assert!(is_new_cause("a test"));
        assert!(!is_new_cause("a test"));
        time::sleep(EVERY).await;
        assert!(is_new_cause("a test"));
    }
}
