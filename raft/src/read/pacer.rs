//! Decides when the next question to the leader leaves. All reads that wait then share it.
//!
//! A read needs a question that leaves after the read arrived: the answer to an earlier one may lack what was
//! committed in between. If the leader is near, the next question waits for the answer to the last one. So
//! each is about many reads, which is cheap. If the leader is far away, questions overlap. Otherwise a read
//! would wait for the answer to other reads before its own question even leaves. An example with 200 ms:
//!
//! ```text
//! 0 ms      read A arrives, question 1 leaves
//! 3 ms      read B arrives
//! 16 ms     question 2 leaves
//! 200 ms    the answer for A
//! 216 ms    the answer for B
//! ```
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// The longest time that a read waits for its question to leave, unless too many are under way.
const PAUSE: Duration = Duration::from_millis(16);
/// Questions under way at once. So many leave in a second, and the farthest leader answers sooner.
const UNDER_WAY_MAX: usize = 64;

pub(crate) struct Pacer {
    /// While fewer questions are under way, the next one leaves without a pause.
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

    /// Returns when the next question may leave. `under_way`: the number of questions without an answer.
    pub(crate) async fn turn(&self, under_way: usize) {
        if under_way >= UNDER_WAY_MAX {
            // The caller asks again after the next answer.
            std::future::pending::<()>().await;
        }
        if under_way >= self.at_once {
            sleep_until(self.last + PAUSE).await;
        }
    }

    /// Notes that a question leaves now.
    pub(crate) fn note(&mut self) {
        self.last = Instant::now();
    }
}
