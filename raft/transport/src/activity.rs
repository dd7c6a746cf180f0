//! Chooses how often a connection is pinged.
//!
//! Gossip connects every node to every other one. Pinging all those connections each second would cost traffic that
//! grows with the square of the nodes, so only those with regular requests are pinged that often. quinn fixes the
//! timers at the handshake, so a change of activity dials a new connection.
use std::time::Duration;

use tokio::time::Instant;

/// Two requests within this time make a peer busy.
const BUSY_GAP: Duration = Duration::from_secs(4);
/// It stays busy for this long.
const BUSY_FOR: Duration = Duration::from_secs(30);

/// How much a connection is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    Busy,
    /// Only gossip and occasional requests. A failure shows when a message is not acknowledged.
    Quiet,
}

impl Activity {
    /// Returns the interval of pings, and the silence after which the connection is closed.
    pub(crate) fn timers(self) -> (Duration, Duration) {
        match self {
            Self::Busy => (Duration::from_secs(1), Duration::from_secs(5)),
            // Many NATs forget a UDP flow after 30 s.
            Self::Quiet => (Duration::from_secs(25), Duration::from_secs(60)),
        }
    }
}

/// The recent requests to one peer. A new peer is busy.
pub(crate) struct ActivityTracker {
    last_request: Instant,
    last_busy: Instant,
}

impl ActivityTracker {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            last_request: now,
            last_busy: now,
        }
    }

    pub(crate) fn on_request(&mut self, now: Instant) {
        if now < std::mem::replace(&mut self.last_request, now) + BUSY_GAP {
            self.last_busy = now;
        }
    }

    pub(crate) fn at(&self, now: Instant) -> Activity {
        if now < self.last_busy + BUSY_FOR {
            Activity::Busy
        } else {
            Activity::Quiet
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_regular_requests_keep_a_peer_busy() {
        let start = Instant::now();
        let mut tracker = ActivityTracker::new(start);
        let is_busy = [10, 31, 40, 42, 60, 80].map(|second| {
            let now = start + Duration::from_secs(second);
            tracker.on_request(now);
            tracker.at(now) == Activity::Busy
        });
        assert_eq!(is_busy, [true, false, false, true, true, false]);
    }
}
