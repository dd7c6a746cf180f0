//! Keeps the signals of the index within their share of the memory budget, by removing the oldest.
use model::engine::view::View;
use model::error::Fault;
use model::time::Timestamp;
use model::video::viewing;

use super::FeedIndex;

/// Estimates that include the allocator's overhead. A video counts only if it is indexed because of its signals.
const SIGNAL_BYTES: u64 = 24;
const USER_BYTES: u64 = 200;
const VIDEO_BYTES: u64 = 600;
/// A full index removes at least one signal in this many, because freeing their videos reads all signals.
const REMOVED_SHARE: u64 = 16;
/// It does so in steps of one part in this many of the time that its signals span.
const STEP_SHARE: u64 = 32;

impl FeedIndex {
    /// Returns the id of the batch, which is a request time, up to which the index has no signals.
    #[must_use]
    pub fn expired(&self) -> Timestamp {
        self.expired
    }

    /// Lets a new index begin after the stored batches that cannot fit.
    pub(super) fn skip_oldest(&mut self, view: &impl View) -> Result<(), Fault> {
        let progress = viewing::progress(view)?;
        let capacity = self.catalog.coverage.views_bytes() / SIGNAL_BYTES;
        let mut excess = progress.stored.saturating_sub(capacity);
        let mut batches = viewing::batches(view, progress.expired);
        while excess > 0
            && let Some((key, batch)) = batches.next().transpose()?
        {
            excess = excess.saturating_sub(viewing::size(&batch.groups));
            self.last = key.id;
            self.expired = key.id;
        }
        Ok(())
    }

    /// Removes the oldest batches until the others fit.
    pub(super) fn trim(&mut self) {
        while self.signals > 0 && self.views_bytes() > self.catalog.coverage.views_bytes() {
            let kept = self.signals - self.signals.div_ceil(REMOVED_SHARE);
            while self.signals > kept {
                let firsts = self.users.values().filter_map(|entries| entries.first());
                let oldest = firsts.map(|it| it.batch).fold(self.last, Timestamp::min);
                let step_ms = (self.last.0 - oldest.0) / STEP_SHARE;
                self.remove_until(Timestamp(oldest.0 + step_ms));
            }
            self.free_unused_videos();
        }
    }

    fn views_bytes(&self) -> u64 {
        SIGNAL_BYTES * self.signals
            + USER_BYTES * self.users.len() as u64
            + VIDEO_BYTES * self.catalog.older_count() as u64
    }
}
