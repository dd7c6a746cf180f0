//! The stages that take a deleted video out of its remixes.
use super::{Ended, Step};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::id::VideoId;
use crate::privacy::purge::{Pending, Position, PurgeId};
use crate::video::{self, remix};

/// Hiding a remix costs about as much as this many other keys.
const REMIX_COST: usize = 5;

impl<V: View> Step<'_, '_, V> {
    /// Queues a purge of each remix of `source`. That has its own owner, so it waits for that remix's reports
    /// without delaying the others.
    pub(super) fn remixes(&mut self, source: VideoId) -> Ended {
        self.each(source, |step, key: key::RemixOf, ()| {
            let video = key.remix.0;
            step.budget = step.budget.saturating_sub(REMIX_COST - 1);
            // Its review may still be queued, and must not count it down after the source's counters are gone.
            remix::review::update(step.tx, video)?;
            let author = video::named(&step.tx.db, video)?.author;
            let purge = PurgeId::of_remix(author, video).key();
            if !step.tx.db.has(&purge)? {
                // The erasure deadline counts from the deletion of the source.
                let pending = Pending {
                    position: Position::default(),
                    skipped: None,
                    ..step.pending
                };
                step.tx.db.put(&purge, &pending);
            }
            Ok(())
        })
    }

    pub(super) fn remix_files(&mut self, video: VideoId) -> Ended {
        remix::purge(self.tx, video)?;
        Ok(true)
    }
}
