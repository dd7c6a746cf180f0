//! Checks the indexes of imported and scheduled videos.
use super::Audit;
use crate::engine::key::{self, Key, Newest};
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::VideoId;
use crate::privacy::visibility::{Audience, VideoState};
use crate::video::dates::{self, Origin};
use crate::video::import;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    index(audit, import_key)?;
    index(audit, release_key)?;
    index(audit, |it| Some(dates::entry(it.author, it.published)))?;
    for entry in audit.view.list((), None) {
        let (key @ key::DatedBy { author, .. }, _) = entry?;
        audit.expect_that(&key, &key::DatedCount { author }, "a count", |_| true)?;
    }
    for entry in audit.view.list((), None) {
        let (key::DatedCount { author }, stored) = entry?;
        let count = audit.view.list::<key::DatedBy>(author, None).count() as u64;
        audit.compare(|| format!("dated videos of user {author}"), &stored, &count);
    }
    for entry in audit.view.list((), None) {
        let (key @ key::Scheduled { at, video }, ()) = entry?;
        let claim = "a private video that is scheduled for that time";
        audit.expect_that(&key, &key::VideoById { video }, claim, move |it| {
            it.schedule.is_some_and(|it| it.at == at) && it.access.audience == Audience::Private
        })?;
    }
    Ok(())
}

/// Checks a video that is not deleted.
pub(super) fn video<V: View>(
    audit: &mut Audit<'_, V>,
    source: &key::VideoById,
    record: &Video,
) -> Result<(), Fault> {
    let video = source.video;
    if let Some(key) = import_key(record) {
        audit.expect(source, &key, video)?;
    }
    if let Some(key) = release_key(record) {
        audit.expect(source, &key, video)?;
    }
    if let Some(at) = record.schedule.map(|it| it.at) {
        audit.expect(source, &key::Scheduled { at, video }, ())?;
    }
    if record.origin != Origin::Upload || dates::is_indexed(audit.view, record.author)? {
        audit.expect(
            source,
            &dates::entry(record.author, record.published),
            video,
        )?;
    }
    Ok(())
}

/// Checks that each key of an index is the one that `key_of` derives from its video.
fn index<V: View, K: Key<Value = VideoId> + 'static>(
    audit: &mut Audit<'_, V>,
    key_of: fn(&Video) -> Option<K>,
) -> Result<(), Fault> {
    for entry in audit.view.list::<K>((), None) {
        let (key, video) = entry?;
        let bytes = key.bytes();
        let claim = "a video with this index entry";
        audit.expect_that(&key, &key::VideoById { video }, claim, move |it| {
            it.access.state != VideoState::Deleted
                && key_of(it).is_some_and(|key| key.bytes() == bytes)
        })?;
    }
    Ok(())
}

fn import_key(record: &Video) -> Option<key::ImportOf> {
    Some(import::index_key(
        record.author,
        record.origin.import_key()?,
    ))
}

fn release_key(record: &Video) -> Option<key::ReleasedBy> {
    let Origin::Released { position } = record.origin else {
        return None;
    };
    let author = record.author;
    let position = Newest(position);
    Some(key::ReleasedBy { author, position })
}
