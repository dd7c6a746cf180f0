//! Checks the batches of views, statistics, feed preferences, bookmarks and reposts.
//! View counts cannot be recounted, because batches expire.
use super::Audit;
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::record::VideoCounts;
use crate::engine::view::View;
use crate::error::Fault;
use crate::privacy::visibility::VideoRef;
use crate::video::{recall, viewing};

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let progress = viewing::progress(audit.view)?;
    let mut stored = 0;
    for entry in audit.view.list::<key::ViewBatch>((), None) {
        stored += viewing::size(&entry?.1.groups);
    }
    audit.compare(|| "stored views".to_owned(), &progress.stored, &stored);
    for entry in audit.view.list((), None) {
        let (key @ key::FeedOf { user }, _) = entry?;
        // The purge removes the name and the preferences together.
        let owner = key::UserById { user };
        let claim = "a user who is not purged";
        audit.expect_that(&key, &owner, claim, |it| !it.name.is_empty())?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::MutedWordsOf { user }, _) = entry?;
        audit.expect_that(&key, &key::UserById { user }, "a user", |_| true)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::PlayBatch { id }, _) = entry?;
        let claim = "a batch that is not counted";
        audit.expect_that(&key, &key::ViewBatch { id }, claim, move |_| {
            id > progress.counted
        })?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::StatisticsOf { video }, statistics) = entry?;
        let is_same = move |it: &VideoCounts| it.guest_play_count == statistics.plays.guests;
        audit.expect_that(
            &key,
            &key::VideoCount { video },
            "the same plays of guests",
            is_same,
        )?;
    }
    recalled(audit, progress)?;
    saved(audit)
}

fn recalled<V: View>(audit: &mut Audit<'_, V>, progress: viewing::Progress) -> Result<(), Fault> {
    let remembered = recall::remembered(audit.view)?;
    let name = || "the last remembered batch of views".to_owned();
    audit.compare(name, &remembered.0, &remembered.min(progress.last).0);
    for entry in audit.view.list((), None) {
        let (key @ key::OutcomesOf { video }, sums) = entry?;
        let is_bounded = sums.impressions.max(sums.long) <= recall::OUTCOMES_MAX;
        let claim = "a video with bounded sums";
        audit.expect_that(&key, &key::VideoById { video }, claim, move |_| is_bounded)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::SeenBy { user }, _) = entry?;
        let claim = "a user who is not purged";
        audit.expect_that(&key, &key::UserById { user }, claim, |it| {
            !it.name.is_empty()
        })?;
    }
    Ok(())
}

fn saved<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let claim = "the same bookmark or repost";
    for entry in audit.view.list((), None) {
        let (key @ key::SavedOf { user, video }, saved) = entry?;
        let is_same = move |it: &VideoRef| it.id == video;
        if let position @ Newest(1..) = Newest(saved.bookmark) {
            audit.expect_that(&key, &key::BookmarkBy { user, position }, claim, is_same)?;
        }
        if let position @ Newest(1..) = Newest(saved.repost) {
            audit.expect_that(&key, &key::RepostBy { user, position }, claim, is_same)?;
        }
    }
    for entry in audit.view.list((), None) {
        let (key @ key::BookmarkBy { user, position }, VideoRef { id: video, .. }) = entry?;
        audit.expect_that(&key, &key::SavedOf { user, video }, claim, move |it| {
            it.bookmark == position.0
        })?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::RepostBy { user, position }, VideoRef { id: video, .. }) = entry?;
        audit.expect_that(&key, &key::SavedOf { user, video }, claim, move |it| {
            it.repost == position.0
        })?;
    }
    Ok(())
}
