//! Who has sent a group's latest messages. From this the inbox finds previews and unread counts, without reading the
//! messages.
//!
//! Consecutive messages of one sender form a run. So a member who is hidden from a reader cannot displace the other
//! senders by a flood.
use serde::{Deserialize, Serialize};

use crate::id::UserId;

/// Maximum number of runs, and the number of each run's latest messages that can count as unread.
pub const RECENT_MAX: usize = u128::BITS as usize;

/// The latest runs, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recent(pub Vec<Run>);

/// Consecutive messages of one sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    pub from: UserId,
    /// The number of messages. Never zero.
    pub length: u64,
    /// Bit `n` is set if the message that is `n` before the run's last one has a text or a video.
    pub content: u128,
}

impl Recent {
    /// Adds the group's next message.
    pub(crate) fn push(&mut self, from: UserId, has_content: bool) {
        let content = u128::from(has_content);
        if let Some(run) = self.0.last_mut().filter(|it| it.from == from) {
            run.length += 1;
            run.content = run.content << 1 | content;
            return;
        }
        if self.0.len() == RECENT_MAX {
            self.0.remove(0);
        }
        let length = 1;
        self.0.push(Run {
            from,
            length,
            content,
        });
    }

    /// Records that a message has lost its content. `later` is the number of messages that follow it.
    pub(super) fn remove_content(&mut self, mut later: u64) {
        for run in self.0.iter_mut().rev() {
            if later < run.length {
                run.content &= lowest_bits(later) | !lowest_bits(later + 1);
                return;
            }
            later -= run.length;
        }
    }

    /// Returns the number of messages in all runs.
    pub(super) fn message_count(&self) -> u64 {
        self.0.iter().map(|it| it.length).sum()
    }

    /// Returns the runs from the message `first` on, latest first, each with the number of its last message. Their
    /// `content` omits earlier messages. `end` is the number of the group's next message.
    pub(super) fn since(&self, first: u64, end: u64) -> impl Iterator<Item = (u64, Run)> {
        self.0.iter().rev().scan(end, move |end, run| {
            let wanted = end.checked_sub(first).filter(|it| *it > 0)?;
            let last = *end - 1;
            *end = end.saturating_sub(run.length);
            let content = run.content & lowest_bits(wanted);
            Some((last, Run { content, ..*run }))
        })
    }
}

/// Returns a mask of the lowest `count` bits, or of all.
fn lowest_bits(count: u64) -> u128 {
    if count >= RECENT_MAX as u64 {
        return u128::MAX;
    }
    (1 << count) - 1
}
