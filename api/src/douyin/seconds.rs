//! Supports clients that truncate times to seconds.
//!
//! Such a client requests the messages after the second of its last message, and cannot tell which messages of that
//! second it already has. It therefore receives each second as a whole, shortly after that second ends:
//!
//! ```text
//! messages at      12.100  12.900  13.200
//! poll at 12.500   nothing yet
//! poll at 13.400   12.100  12.900            the client keeps 12
//! poll at 14.400   13.200
//! ```
use std::time::Duration;

use model::engine::view::View;
use model::error::Fault;
use model::social::chat::ChatMessage;
use model::time::{self, Timestamp};
use parking_lot::Mutex;
use raft::clock::Clock;

use crate::service::call::precheck::CLOCK_AHEAD_MS_MAX;

/// A conversation has at most one message in each millisecond.
pub(crate) const MESSAGES_PER_SECOND: usize = 1_000;
const SECOND_MS: u64 = 1_000;
/// The leader stamps a message before it is committed. So this node may get the last message of a second this
/// much after the second's end.
const ARRIVAL_MS: u64 = 300;

/// Estimates the time of the leader's stamps, which may differ from this node's clock.
#[derive(Debug, Default)]
pub(crate) struct LeaderTime(Mutex<Option<SeenStamp>>);

/// The last stamp, and this machine's boot clock when it was first seen.
#[derive(Clone, Copy, Debug)]
struct SeenStamp {
    stamp: Timestamp,
    boot: Duration,
}

/// Messages in whole seconds.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct WholeSeconds {
    pub(crate) messages: Vec<ChatMessage>,
    /// When to look again, if there are messages of a second that is not over.
    pub(crate) next_in: Option<Duration>,
}

impl LeaderTime {
    /// Returns the current time by this node's clock, which is `ahead_ms` ahead of the majority's. If the stamps
    /// in `view` show that this is wrong, they count.
    pub(crate) fn now(
        &self,
        view: &impl View,
        clock: &dyn Clock,
        ahead_ms: i64,
    ) -> Result<Timestamp, Fault> {
        let stamp = time::last_stamp(view)?;
        let boot = clock.since_boot();
        let mut seen = self.0.lock();
        let first = seen.filter(|seen| seen.stamp == stamp);
        let first = *seen.insert(first.unwrap_or(SeenStamp { stamp, boot }));
        let passed = boot.saturating_sub(first.boot).as_millis();
        let least = stamp
            .0
            .saturating_add(u64::try_from(passed).unwrap_or(u64::MAX));
        let own = clock.now().0.saturating_add_signed(-ahead_ms);
        let is_right = (least..=least.saturating_add(CLOCK_AHEAD_MS_MAX)).contains(&own);
        Ok(Timestamp(if is_right { own } else { least }))
    }
}

impl WholeSeconds {
    /// Takes the seconds that are complete at `now`, at most `limit` messages. Only if the first second has
    /// more, all of it is taken. `messages` are ascending, and reach at least a second beyond the limit.
    pub(crate) fn of(mut messages: Vec<ChatMessage>, limit: usize, now: Timestamp) -> Self {
        let second = |message: &ChatMessage| message.created.0 / SECOND_MS;
        let arrived = now.0.saturating_sub(ARRIVAL_MS);
        let over = messages.partition_point(|message| second(message) < arrived / SECOND_MS);
        let next_in = messages.get(over).map(|message| {
            let end = (second(message) + 1) * SECOND_MS;
            Duration::from_millis(end.saturating_sub(arrived))
        });
        messages.truncate(over);
        if let Some(cut) = messages.get(limit).map(second) {
            let before = messages.partition_point(|message| second(message) < cut);
            let with = messages.partition_point(|message| second(message) <= cut);
            messages.truncate(if before > 0 { before } else { with });
        }
        Self { messages, next_in }
    }
}

#[cfg(test)]
mod tests {
    use model::engine::memory::Memory;
    use model::engine::record::Message;
    use model::id::{MessageId, UserId};

    use super::*;

    fn whole(times: &[u64], limit: usize, now: u64) -> (Vec<u64>, Option<u64>) {
        let message = |time: &u64| {
            let stored = Message::new(MessageId(*time), UserId(1), String::new(), Timestamp(*time));
            ChatMessage::new(UserId(2), stored)
        };
        let messages = times.iter().map(message).collect();
        let found = WholeSeconds::of(messages, limit, Timestamp(now));
        let times = found.messages.iter().map(|message| message.created.0);
        let next_in = found
            .next_in
            .map(|wait| wait.as_secs() * 1_000 + u64::from(wait.subsec_millis()));
        (times.collect(), next_in)
    }

    #[test]
    fn a_second_comes_when_all_its_messages_are_there() {
        let times = [12_100, 12_900, 13_200];
        assert_eq!(whole(&times, 9, 12_950), (vec![], Some(350)));
        // Another message of 12.990 may still be on its way.
        assert_eq!(whole(&times, 9, 13_010), (vec![], Some(290)));
        assert_eq!(
            whole(&times, 9, 13_300),
            (vec![12_100, 12_900], Some(1_000))
        );
        assert_eq!(whole(&times, 9, 14_300), (times.to_vec(), None));
        assert_eq!(whole(&[], 9, 14_300), (vec![], None));
    }

    #[test]
    fn a_page_ends_between_two_seconds() {
        let times = [12_100, 12_900, 13_200, 13_300, 13_400, 14_000];
        for (limit, count) in [(1, 2), (2, 2), (3, 2), (4, 2), (5, 5), (6, 6)] {
            assert_eq!(whole(&times, limit, 20_000).0, times[..count], "{limit}");
        }
    }

    struct FixedClock(u64);

    impl Clock for FixedClock {
        fn now(&self) -> Timestamp {
            Timestamp(self.0)
        }

        fn since_boot(&self) -> Duration {
            Duration::from_secs(5)
        }
    }

    #[test]
    fn a_wrong_clock_does_not_count() {
        let time = LeaderTime::default();
        let empty = Memory::default();
        let now = |clock, ahead_ms| time.now(&empty, &FixedClock(clock), ahead_ms).unwrap();
        assert_eq!(now(40_000, 0), Timestamp(40_000));
        assert_eq!(now(40_000, 700), Timestamp(39_300));
        assert_eq!(now(90_000, 0), Timestamp(0));
    }
}
