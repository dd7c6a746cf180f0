//! Finds the stored batches that have signals of one user.
use model::id::UserId;
use model::time::Timestamp;

use super::FeedIndex;

/// What an index knows about the batches of one user. The default knows nothing.
#[derive(Debug, Default)]
pub struct UserBatches {
    /// The index knows the batches after this id.
    after: Timestamp,
    /// Those of them that have signals of the user, and then the first id that the index does not know. Ascending.
    ids: Vec<Timestamp>,
}

impl UserBatches {
    /// Returns the lowest id above `batch` whose batch may have signals of the user.
    #[must_use]
    pub fn next_after(&self, batch: Timestamp) -> Timestamp {
        let later = self.ids.get(self.ids.partition_point(|it| *it <= batch));
        let known = later.filter(|_| batch >= self.after);
        known.copied().unwrap_or(Timestamp(batch.0 + 1))
    }
}

impl FeedIndex {
    #[must_use]
    pub fn batches_of(&self, user: UserId) -> UserBatches {
        let truncated = self.truncated.get(&user).copied().unwrap_or_default();
        let mut ids = Vec::from_iter(self.entries(user).iter().map(|it| it.batch));
        ids.dedup();
        ids.push(Timestamp(self.last.0 + 1));
        UserBatches {
            after: self.expired.max(truncated),
            ids,
        }
    }
}
