//! Checks the batches of views and the feed preferences. View counts cannot be recounted, because batches expire.
use super::Audit;
use crate::error::Fault;
use crate::key;
use crate::read::Read;
use crate::view::View;
use crate::viewing;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let (progress, mut stored) = (viewing::progress(audit.view)?, 0);
    for entry in audit.view.list((), None) {
        let (key::ViewBatch { id }, batch) = entry?;
        stored += viewing::size(&batch.groups);
        let is_within = progress.expired < id && id <= progress.last;
        audit.compare(
            || format!("view batch {} is current", id.0),
            &is_within,
            &true,
        );
    }
    audit.compare(|| "stored views".to_owned(), &progress.stored, &stored);
    for entry in audit.view.list((), None) {
        let (key @ key::FeedOf { user }, _) = entry?;
        // The purge removes the name and the preferences together.
        let claim = "a user who is not purged";
        audit.expect_that(&key, &key::UserById { user }, claim, |it| {
            !it.name.is_empty()
        })?;
    }
    Ok(())
}
