//! Checks the keys by which sources find their remixes, the availability in each remix's record, and its files.
use super::Audit;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::view::View;
use crate::error::Fault;
use crate::privacy::purge::PurgeId;
use crate::privacy::visibility::{Labels, VideoState};
use crate::video;
use crate::video::remix::{self, Source, review};

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::RemixOf>((), None) {
        let (key, ()) = entry?;
        let source = key.source;
        let video = key.remix.0;
        let claim = "a remix of this source";
        audit.expect_that(&key, &key::VideoById { video }, claim, move |record| {
            linked(record).iter().any(|it| it.video == source)
        })?;
    }
    for entry in audit.view.list::<key::RemixOfAuthor>((), None) {
        let (key, ()) = entry?;
        let key::RemixOfAuthor {
            source_author,
            author,
            remix: video,
        } = key;
        let claim = "a remix by this user of the other's video";
        audit.expect_that(&key, &key::VideoById { video }, claim, move |record| {
            record.author == author && linked(record).iter().any(|it| it.author == source_author)
        })?;
    }
    Ok(())
}

/// Checks a video that was published as a remix, and is not deleted.
pub(super) fn video<V: View>(
    audit: &mut Audit<'_, V>,
    key: &key::VideoById,
    record: &Video,
) -> Result<(), Fault> {
    let view = audit.view;
    let video = key.video;
    let what = |claim: &'static str| move || format!("remix {video} {claim}");
    let is_withheld = record.media.as_ref().is_some_and(|it| it.is_withheld());
    audit.compare(what("withholds its upload"), &is_withheld, &true);
    if record.is_purged_remix() {
        let files = Vec::from_iter(record.blobs());
        audit.compare(what("files"), &files, &vec![&record.video]);
    }

    let inherited = record
        .remix
        .as_ref()
        .map(|it| it.inherited_labels)
        .unwrap_or_default();
    let supplied = record.remix.as_ref().filter(|it| !it.sources.is_empty());
    let supplied = supplied.map(|it| it.source_labels).unwrap_or_default();
    let mut stray = inherited.without(record.access.labels);
    // A restore leaves it to the review to compare them with the sources, and a purged remix has no review.
    if !review::is_due(view)? && !record.is_purged_remix() {
        stray = stray.union(inherited.without(supplied));
    }
    audit.compare(
        what("inherited labels that it or its sources lack"),
        &stray,
        &Labels::default(),
    );

    let awaits_removal = record.remix.as_ref().is_some_and(|it| it.awaits_removal);
    let mut has_sources = true;
    for source in record.remix_sources() {
        let stored = video::record(view, source.video)?;
        let author = stored.as_ref().map(|it| it.author);
        audit.compare(what("author of a source"), &Some(source.author), &author);
        let user = source.author;
        has_sources &= author == Some(user) && view.has(&key::UserById { user })?;
        let is_gone = stored.is_some_and(|it| it.access.state == VideoState::Deleted)
            && !view.has(&PurgeId::of_video(user, source.video).key())?;
        if (is_gone || awaits_removal) && !record.is_purged_remix() {
            let purge = PurgeId::of_remix(record.author, video).key();
            audit.expect_that(key, &purge, "the purge of a remix", |_| true)?;
        }
    }
    for source in linked(record) {
        audit.expect(key, &source.list_key(video), ())?;
        audit.expect(key, &source.author_key(record.author, video), ())?;
    }
    if has_sources && !review::is_due(view)? {
        let stored = !record.access.is_source_unavailable;
        let recounted = remix::is_available(view, record)?;
        let what = || key::describe(&key.encode()) + " is available";
        audit.compare(what, &stored, &recounted);
    }
    Ok(())
}

/// Returns the sources that have keys for `record`.
pub(super) fn linked(record: &Video) -> &[Source] {
    match record.access.state == VideoState::Deleted || record.is_purged_remix() {
        true => &[],
        false => record.remix_sources(),
    }
}
