//! Takes a source out of a remix: for its author, who keeps the own part, or after the source's deletion.
use serde::{Deserialize, Serialize};

use super::{count, review, unlink};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::record::Video;
use crate::engine::transaction::{RuleResult, Transaction, down};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::VideoId;
use crate::moderation;
use crate::privacy::purge::{self as purges, PurgeId};
use crate::privacy::visibility::{Access, Labels};
use crate::social::notification::{self, Kind};
use crate::video::job::{self, Task};
use crate::video::media::{self, Status};
use crate::video::{self, BlobRef, details, ladder};

/// The reason in the [`Status`] of a remix that is purged.
pub const SOURCE_DELETED: &str =
    "a video that this remix contained was deleted: remove the source to keep your own part";

/// The author makes a remix an ordinary video with only the own part. Its files are released now, and it is processing
/// until it has new ones. It changes nothing unless the video is a remix.
///
/// While a moderator may need those files, the remix is only hidden, and a [`purge`] does the rest. A rejection would
/// reveal the report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveSource {
    pub video: VideoId,
}

impl RemoveSource {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { video } = self;
        tx.active_actor()?;
        let mut record = video::own(tx, video)?;

        if record.remix_sources().is_empty() {
            return Ok(Reply::Done);
        }
        let id = PurgeId::of_remix(record.author, video);
        match !record.is_purged_remix() && purges::would_wait(&tx.db, id, tx.now)? {
            true => defer_removal(tx, video, &mut record)?,
            false => remove_source(tx, video, &mut record)?,
        }
        Ok(Reply::Done)
    }
}

/// Hides a remix that is not purged, and queues the purge that takes out its sources. It stores `record`.
pub(crate) fn defer_removal(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut Video,
) -> Result<(), Fault> {
    let Some(remix) = record.remix.as_mut().filter(|it| !it.awaits_removal) else {
        return Ok(());
    };
    remix.awaits_removal = true;
    tx.db.put(&key::VideoById { video }, record);
    purges::enqueue(tx, PurgeId::of_remix(record.author, video))?;
    let access = Access {
        is_source_unavailable: true,
        ..record.access
    };
    video::set_access(tx, video, record, access)
}

/// Takes the sources out of a remix now, and stores `record`.
pub(crate) fn remove_source(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut Video,
) -> Result<(), Fault> {
    if record.access.is_published() {
        count(tx, record, down)?;
        // A block that no review has recorded yet may be hiding its own remixes, and ends for them now.
        review::enqueue_source(tx, video)?;
    }
    unlink(tx, video, record);
    let labels = record.chosen_labels();
    if let Some(remix) = &mut record.remix {
        remix.sources.clear();
        remix.inherited_labels = Labels::default();
        remix.is_purged = false;
        remix.awaits_removal = false;
        details::remove_start(tx, video, remix.recipe.added_ms())?;
    }
    release_files(tx, video, record, Status::Processing)?;
    job::enqueue(tx, Task::Transcode.of(record.author, video), None);
    let access = Access {
        is_source_unavailable: false,
        labels,
        ..record.access
    };
    video::set_access(tx, video, record, access)?;
    // The source may have covered the own sound when a moderator approved the video.
    moderation::review_again(tx, video, record)
}

/// Releases all files of an unavailable remix except its upload, and notifies its author. If the author has
/// asked for that, it removes the source instead.
pub(crate) fn purge(tx: &mut Transaction<'_, impl View>, video: VideoId) -> Result<(), Fault> {
    let mut record = video::named(&tx.db, video)?;
    if record.remix.as_ref().is_some_and(|it| it.awaits_removal) {
        return remove_source(tx, video, &mut record);
    }
    unlink(tx, video, &record);
    if let Some(remix) = &mut record.remix {
        remix.is_purged = true;
    }
    let status = Status::Failed(SOURCE_DELETED.to_owned());
    release_files(tx, video, &mut record, status)?;
    notification::add(tx, record.author, Kind::Upload.about(Some(video), 0), None)
}

/// Releases what was made from the source: renditions, covers and automatic captions. It cancels the jobs that make
/// them, and stores `record` with this `status`.
fn release_files(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut Video,
    status: Status,
) -> Result<(), Fault> {
    for task in Task::ALL {
        // These two keep no content, and a bar needs them.
        if !matches!(task, Task::Fingerprint | Task::Compare) {
            job::cancel(tx, task.of(record.author, video))?;
        }
    }
    if let Some(media) = &mut record.media {
        for rendition in std::mem::take(&mut media.renditions) {
            media::detach(tx, video, rendition.file)?;
        }
        media.status = status;
        media.is_current = false;
    }
    ladder::release_cover(tx, video, record, BlobRef::default())?;
    details::remove_transcript(tx, video)?;
    tx.db.put(&key::VideoById { video }, record);
    moderation::track(tx, video, record)?;
    tx.emit(Event::VideoEdited { video });
    Ok(())
}
