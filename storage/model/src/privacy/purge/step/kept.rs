//! The stages that follow the release of a legal hold.
use super::{Ended, Step};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::id::UserId;

/// A copy counts as one more key for each this many bytes, because captions are large.
const BYTES_PER_KEY: usize = 4_096;

impl<V: View> Step<'_, '_, V> {
    /// Makes the kept files count as replaced now, because the backups from the time of the hold reference them.
    pub(super) fn kept_files(&mut self, user: UserId) -> Ended {
        self.each(user, |step, key::ReplacedOf { key, .. }, _| {
            step.tx.db.put(&key::ReplacedBlob { key }, &step.tx.now);
            Ok(())
        })
    }

    pub(super) fn kept_copies(&mut self, user: UserId) -> Ended {
        let from = self.pending.position.from.clone();
        let mut due = Vec::new();
        for entry in self.tx.db.list_from::<key::KeptCopy>(user, from) {
            if self.budget == 0 {
                break;
            }
            let (key, copy) = entry?;
            let cost = 1 + copy.value.len() / BYTES_PER_KEY;
            self.budget = self.budget.saturating_sub(cost);
            due.push(key);
        }
        for key in due {
            self.tx.db.delete(&key);
            self.continue_after(&key);
        }
        Ok(self.budget > 0)
    }
}
