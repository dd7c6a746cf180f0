//! Holds the messages that wait for another attempt. They have no text, so that one that is read, deleted or replaced
//! meanwhile is not sent.
use std::collections::BTreeMap;
use std::time::Duration;

use model::id::UserId;
use model::social::push::PushEntry;
use tokio::time::Instant;

use super::sender::Retry;

/// The delays before the retries, in seconds, unless the service asks for a longer pause.
const DELAYS_S: [u64; 3] = [2, 8, 30];
/// A message is dropped instead of waiting out a longer pause.
const PAUSE_MAX: Duration = Duration::from_mins(5);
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
    pub(super) begun: Instant,
    pub(super) retries: usize,
}

/// The messages, with the times at which they are due. Each target keeps only its latest one.
#[derive(Default)]
pub(super) struct Retries(BTreeMap<Target, (Instant, Delivery)>);

impl Retries {
    /// Returns `false` if the message is given up.
    pub(super) fn insert(&mut self, mut delivery: Delivery, retry: &Retry) -> bool {
        let other = self.0.get(&delivery.target);
        if other.is_some_and(|(_, it)| it.number > delivery.number) {
            return true;
        }
        let user = delivery.target.0;
        let later = self.0.range((user, String::new(), String::new())..);
        let own = later.take_while(|(target, _)| target.0 == user).count();
        let all_max = if retry.is_known {
            ALL_MAX
        } else {
            ALL_MAX_IF_UNKNOWN
        };
        let Some(delay_s) = DELAYS_S.get(delivery.retries) else {
            return false;
        };
        let now = Instant::now();
        let due = (now + Duration::from_secs(*delay_s)).max(retry.paused_until.unwrap_or(now));
        if own >= USER_MAX || self.0.len() >= all_max || due > now + PAUSE_MAX {
            return false;
        }
        delivery.retries += 1;
        self.0.insert(delivery.target.clone(), (due, delivery));
        true
    }

    pub(super) fn remove(&mut self, target: &Target) {
        self.0.remove(target);
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Delivery> {
        self.0.values().map(|(_, delivery)| delivery)
    }

    /// Removes and returns up to `count` messages that are due.
    pub(super) fn take_due(&mut self, count: usize) -> Vec<Delivery> {
        let now = Instant::now();
        let due = self.0.extract_if(.., |_, (due, _)| *due <= now);
        due.take(count).map(|(_, (_, delivery))| delivery).collect()
    }
}
