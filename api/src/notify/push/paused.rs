//! Holds the messages whose push service has asked for a pause. They have no text, so that one that is read, deleted or
//! replaced meanwhile is not sent.
use std::collections::BTreeMap;
use std::time::Duration;

use model::id::UserId;
use model::social::push::PushEntry;
use tokio::time::Instant;

use super::sender::Pause;

/// A message is dropped instead of waiting longer at once, or more often.
const LENGTH_MAX: Duration = Duration::from_mins(5);
const PAUSES_MAX: u8 = 3;
/// How many may wait for one user, and in all. Anybody can set up a service, so unknown ones cannot use up the space.
const USER_MAX: usize = 100;
const ALL_MAX: usize = 10_000;
const ALL_MAX_IF_UNKNOWN: usize = 2_000;

/// A message's user, the endpoint of the device, and its tag.
pub(super) type Target = (UserId, String, String);

/// An entry of the queue on its way to one device.
#[derive(Clone)]
pub(super) struct Delivery {
    pub(super) target: Target,
    pub(super) entry: PushEntry,
    /// Its position in the queue.
    pub(super) number: u64,
    /// How often it has waited.
    pub(super) pauses: u8,
}

/// The messages, with the ends of their pauses. A later one replaces an earlier one for the same target.
#[derive(Default)]
pub(super) struct Paused(BTreeMap<Target, (Instant, Delivery)>);

impl Paused {
    /// Returns `false` if the message is dropped.
    pub(super) fn insert(&mut self, mut delivery: Delivery, pause: Pause) -> bool {
        self.0.remove(&delivery.target);
        let user = delivery.target.0;
        let later = self.0.range((user, String::new(), String::new())..);
        let own = later.take_while(|(target, _)| target.0 == user).count();
        let all_max = if pause.is_known {
            ALL_MAX
        } else {
            ALL_MAX_IF_UNKNOWN
        };
        let has_space = own < USER_MAX && self.0.len() < all_max;
        delivery.pauses += 1;
        let is_brief = delivery.pauses <= PAUSES_MAX && pause.end <= Instant::now() + LENGTH_MAX;
        if has_space && is_brief {
            self.0
                .insert(delivery.target.clone(), (pause.end, delivery));
        }
        has_space && is_brief
    }

    pub(super) fn remove(&mut self, target: &Target) {
        self.0.remove(target);
    }

    /// Removes and returns up to `count` messages whose pauses have ended.
    pub(super) fn take_due(&mut self, count: usize) -> Vec<Delivery> {
        let now = Instant::now();
        let due = self.0.extract_if(.., |_, (end, _)| *end <= now);
        due.take(count).map(|(_, (_, delivery))| delivery).collect()
    }
}
