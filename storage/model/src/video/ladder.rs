//! The order in which a video gets its files: the largest rendition, then the smaller ones and a thumbnail, automatic
//! captions, and those of a [`popular`] video. A job that has failed is repeated only by an operator.
use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use crate::account::quota;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::engine::{key, level};
use crate::error::{Error, Fault, Rejection};
use crate::id::VideoId;
use crate::moderation::copies;
use crate::moderation::outbox::{self, Hook};
use crate::privacy::visibility::VideoState;
use crate::video::job::{self, Task};
use crate::video::media::{self, Media, Need, Properties, Rendition, Status};
use crate::video::{self, BlobRef, details, popular, remake};

/// A cover up to this size needs no thumbnail.
const SMALL_COVER_BYTES: u64 = 24_000;

/// The result of [`Task::Transcode`] or [`Task::Backfill`]. It replaces all renditions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transcoded {
    pub properties: Properties,
    /// `None` if the upload needs no rendition.
    pub largest: Option<Rendition>,
    /// Replaces the placeholder of a withheld upload.
    pub cover: Option<BlobRef>,
    pub needs_smaller: bool,
}

/// Queues the jobs that a video is [`missing`], or those that have failed. Replies `Swept` with their number. It also
/// corrects an [outdated](quota::is_outdated) size.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueJobs {
    pub video: VideoId,
    pub repeats_failed: bool,
}

/// Returns the tasks that a video needs, and that are neither queued nor have failed.
pub fn missing(view: &impl View, video: VideoId, record: &Video) -> Result<Vec<Task>, Fault> {
    if copies::is_outdated(view, video, record)?
        && !view.has(&Task::Fingerprint.of(record.author, video).key())?
    {
        return Ok(vec![Task::Fingerprint]);
    }
    let is_up = matches!(record.access.state, VideoState::Live | VideoState::Held);
    let Some(media) = record
        .media
        .as_ref()
        .filter(|it| is_up && it.status == Status::Ready)
    else {
        return Ok(Vec::new());
    };
    let is_needed = |task| popular::is_needed(view, video, record, task);
    let needs_refinement = is_needed(Task::Refine)? && level::of(view)? >= level::V0_14;
    let needs_av1 = is_needed(Task::Av1)?;
    let needs_thumbnail =
        media.is_current && media.thumbnail.is_none() && record.cover.bytes > SMALL_COVER_BYTES;
    // Without a transcriber, the queue would only grow.
    let needs_transcript = media.is_current
        && !details::transcribers(view)?.0.is_empty()
        && details::get(view, video)?.wants_transcript();
    let mut tasks = Vec::new();
    for (task, is_needed) in [
        (Task::Backfill, !media.is_current),
        (Task::Thumbnail, needs_thumbnail),
        (Task::Refine, needs_refinement),
        (Task::Av1, needs_av1),
        (Task::Transcribe, needs_transcript),
    ] {
        if is_needed
            && !view.has(&task.of(record.author, video).key())?
            && !view.has(&key::FailedJob { video, task })?
        {
            tasks.push(task);
        }
    }
    Ok(tasks)
}

/// Returns the failed jobs with their reasons, by video.
pub fn failures(view: &impl View) -> impl Iterator<Item = Result<(key::FailedJob, String), Fault>> {
    view.list((), None)
}

/// Returns the number of jobs that it has queued.
pub(crate) fn queue_missing(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &Video,
) -> Result<usize, Fault> {
    let tasks = missing(&tx.db, video, record)?;
    for task in &tasks {
        job::enqueue(tx, task.of(record.author, video), None);
    }
    Ok(tasks.len())
}

/// Like [`queue_missing`], for automatic captions only.
pub(super) fn queue_transcript(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &Video,
) -> Result<(), Fault> {
    if missing(&tx.db, video, record)?.contains(&Task::Transcribe) {
        job::enqueue(tx, Task::Transcribe.of(record.author, video), None);
    }
    Ok(())
}

/// Replaces the cover, and drops the thumbnail of the old one.
pub(crate) fn set_cover(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut Video,
    cover: BlobRef,
) -> Result<(), Error> {
    media::attach(tx, video, &cover)?;
    Ok(release_cover(tx, video, record, cover)?)
}

/// Releases the cover, if there is one, and its thumbnail. `new` is already attached, or empty.
pub(super) fn release_cover(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut Video,
    new: BlobRef,
) -> Result<(), Fault> {
    let old = std::mem::replace(&mut record.cover, new);
    if !old.key.is_empty() {
        media::detach(tx, video, old)?;
    }
    remake::set_cover_frame(tx, video, None)?;
    job::cancel(tx, Task::Thumbnail.of(record.author, video))?;
    match record.media.as_mut().and_then(|it| it.thumbnail.take()) {
        Some(old) => media::detach(tx, video, old),
        None => Ok(()),
    }
}

/// Adds renditions.
pub(super) fn add(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    media: &mut Media,
    renditions: impl IntoIterator<Item = Rendition>,
) -> Result<(), Error> {
    for rendition in renditions {
        media::attach(tx, video, &rendition.file)?;
        media.renditions.push(rendition);
    }
    // A size that was lost arrives after the others.
    if tx.has_v0_14() {
        let order = |it: &Rendition| (it.is_av1(), Reverse(it.width.max(it.height)));
        media.renditions.sort_by_key(order);
    }
    Ok(())
}

impl Transcoded {
    pub(super) fn store(
        self,
        tx: &mut Transaction<'_, impl View>,
        video: VideoId,
        record: &mut Video,
    ) -> Result<(), Error> {
        let media = record.media.as_mut().ok_or(Rejection::JobTaken)?;
        video::consent::unmark(tx, video)?;
        if media.is_unavailable() {
            // The earlier comparison saw the upload, and not the part that is published.
            copies::compare(tx, video)?;
        } else if self.properties.need == Need::Withheld {
            outbox::push(tx, Hook::Cdn, outbox::Subject::VideoHidden(video))?;
        }
        let old = std::mem::take(&mut media.renditions);
        add(tx, video, media, self.largest)?;
        for Rendition { file, .. } in old {
            if !tx.has_v0_14() {
                media::unbar(tx, video, record.access.state, &file);
            }
            media::detach(tx, video, file)?;
        }
        let need = if media.is_withheld() {
            Need::Withheld
        } else {
            self.properties.need
        };
        media.original = Properties {
            need,
            ..self.properties
        };
        media.status = Status::Ready;
        media.is_current = true;
        if self.needs_smaller {
            job::enqueue(tx, Task::Downscale.of(record.author, video), None);
        }
        self.cover
            .map_or(Ok(()), |cover| set_cover(tx, video, record, cover))
    }
}

impl QueueJobs {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let video = self.video;
        let record =
            video::record(&tx.db, video)?.filter(|it| it.access.state != VideoState::Deleted);
        let mut record = record.ok_or(Rejection::VideoNotFound)?;

        if tx.has_v0_14() {
            quota::count(tx, video, &record)?;
        }
        // Only its author can give a purged remix new files.
        if !self.repeats_failed || record.is_purged_remix() {
            return Ok(Reply::Swept {
                removed: queue_missing(tx, video, &record)? as u64,
            });
        }
        let mut tasks = Vec::new();
        for task in Task::ALL {
            if tx.db.has(&key::FailedJob { video, task })? {
                tx.db.delete(&key::FailedJob { video, task });
                tasks.push(task);
            }
        }
        // Release 0.9.0 recorded a failure only in the status.
        if let Some(media) = record
            .media
            .as_mut()
            .filter(|it| matches!(it.status, Status::Failed(_)))
        {
            media.status = Status::Processing;
            tasks.retain(|it| *it == Task::Cover);
            tasks.push(Task::Transcode);
            tx.db.put(&key::VideoById { video }, &record);
            tx.emit(Event::VideoEdited { video });
        }
        for task in &tasks {
            job::enqueue(tx, task.of(record.author, video), None);
        }
        Ok(Reply::Swept {
            removed: tasks.len() as u64,
        })
    }
}
