//! Decides when to send the next read request to the leader. All pending reads share that request.
//!
//! A read needs a request that is sent after the read arrived, because the response to an earlier request may
//! miss entries committed in between. If the leader is near, the next request waits for the previous response,
//! so that each request covers many reads. If the leader is far away, requests overlap; otherwise a read would
//! wait up to a full round trip before its own request was even sent. For example, with a round trip of 200 ms:
//!
//! ```text
//! 0 ms      read A arrives, request 1 is sent
//! 3 ms      read B arrives
//! 16 ms     request 2 is sent
//! 200 ms    response for A
//! 216 ms    response for B
//! ```
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// The longest time that a read waits for its request to leave, unless too many are in progress.
const PAUSE: Duration = Duration::from_millis(16);
/// Requests in progress at once. So many leave in a second, and the farthest leader responds sooner.
const UNDER_WAY_MAX: usize = 64;

pub(crate) struct Pacer {
    /// While fewer requests are in progress, the next one leaves without a pause.
    at_once: usize,
    last: Instant,
}

impl Pacer {
    pub(crate) fn new(at_once: usize) -> Self {
        Self {
            at_once,
            last: Instant::now(),
        }
    }

    /// Returns when the next request may leave. `under_way`: the number of requests without a response.
    pub(crate) async fn turn(&self, under_way: usize) {
        if under_way >= UNDER_WAY_MAX {
            // The caller asks again after the next response.
            std::future::pending::<()>().await;
        }
        if under_way >= self.at_once {
            sleep_until(self.last + PAUSE).await;
        }
    }

    /// Records that a request leaves now.
    pub(crate) fn note(&mut self) {
        self.last = Instant::now();
    }
}
