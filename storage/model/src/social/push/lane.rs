//! The two queues of pushes. One video can cause thousands of alerts, which must neither delay nor displace messages.
use super::{PushBounds, PushEntry, QUEUED_MAX, SETTLED_MAX};
use crate::engine::command::Operation;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;

/// Selects a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Lane {
    /// Messages, and all notifications but those of the other lane.
    #[default]
    Main,
    /// Alerts for new posts.
    Alerts,
}

impl Lane {
    pub const ALL: [Self; 2] = [Self::Main, Self::Alerts];

    /// Returns the lane for what `operation` gives users to read.
    pub(crate) fn of(operation: &Operation) -> Self {
        match operation {
            Operation::SendAlerts(_) => Self::Alerts,
            _ => Self::Main,
        }
    }

    /// Returns the bounds of the queue.
    pub fn bounds(self, view: &impl View) -> Result<PushBounds, Fault> {
        let stored = match self {
            Self::Main => view.read(&key::PushQueue {})?,
            Self::Alerts => view.read(&key::AlertPushQueue {})?,
        };
        Ok(stored.unwrap_or_default())
    }

    /// Returns the entries of the queue from the number `from` on, with their numbers.
    pub fn queued(
        self,
        view: &impl View,
        from: u64,
    ) -> Box<dyn Iterator<Item = Result<(u64, PushEntry), Fault>> + '_> {
        match self {
            Self::Main => {
                let from = key::QueuedPush { number: from }.encode();
                let listed = view.list_from::<key::QueuedPush>((), from);
                Box::new(listed.map(|it| it.map(|(key, entry)| (key.number, entry))))
            }
            Self::Alerts => {
                let from = key::QueuedAlertPush { number: from }.encode();
                let listed = view.list_from::<key::QueuedAlertPush>((), from);
                Box::new(listed.map(|it| it.map(|(key, entry)| (key.number, entry))))
            }
        }
    }

    /// Adds an entry. In a full queue, it replaces the oldest.
    pub(super) fn append(
        self,
        tx: &mut Transaction<'_, impl View>,
        entry: PushEntry,
    ) -> Result<(), Fault> {
        let mut queue = self.bounds(&tx.db)?;
        if queue.next - queue.first >= QUEUED_MAX {
            self.delete(tx, queue.first);
            queue.first += 1;
        }
        let number = queue.next;
        match self {
            Self::Main => tx.db.put(&key::QueuedPush { number }, &entry),
            Self::Alerts => tx.db.put(&key::QueuedAlertPush { number }, &entry),
        }
        queue.next += 1;
        self.store(tx, queue);
        Ok(())
    }

    /// Removes the entries with numbers below `until`, at most [`SETTLED_MAX`].
    pub(super) fn settle(
        self,
        tx: &mut Transaction<'_, impl View>,
        until: u64,
    ) -> Result<(), Fault> {
        let mut queue = self.bounds(&tx.db)?;
        let until = until.min(queue.next).min(queue.first + SETTLED_MAX);
        if until > queue.first {
            for number in queue.first..until {
                self.delete(tx, number);
            }
            queue.first = until;
            self.store(tx, queue);
        }
        Ok(())
    }

    fn delete(self, tx: &mut Transaction<'_, impl View>, number: u64) {
        match self {
            Self::Main => tx.db.delete(&key::QueuedPush { number }),
            Self::Alerts => tx.db.delete(&key::QueuedAlertPush { number }),
        }
    }

    fn store(self, tx: &mut Transaction<'_, impl View>, queue: PushBounds) {
        match self {
            Self::Main => tx.db.put(&key::PushQueue {}, &queue),
            Self::Alerts => tx.db.put(&key::AlertPushQueue {}, &queue),
        }
    }
}
