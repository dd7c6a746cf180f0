//! Checks the batches of views and the feed preferences. View counts cannot be recounted, because batches expire.
use super::Audit;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::video::viewing;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let (progress, mut stored) = (viewing::progress(audit.view)?, 0);
    for entry in audit.view.list::<key::ViewBatch>((), None) {
        stored += viewing::size(&entry?.1.groups);
    }
    audit.compare(|| "stored views".to_owned(), &progress.stored, &stored);
    for entry in audit.view.list((), None) {
        let (key @ key::FeedOf { user }, _) = entry?;
        // The purge removes the name and the preferences together.
        let (owner, claim) = (key::UserById { user }, "a user who is not purged");
        audit.expect_that(&key, &owner, claim, |it| !it.name.is_empty())?;
    }
    Ok(())
}
