//! Files with parts that an editor has only hidden. Nobody gets such a file until its author agrees.
//!
//! The upload is [`Need::Undecided`]: it is withheld, and the visibility rule treats its video as private, whatever
//! its audience or schedule. That ends with a rendition, which lacks those parts, or with [`GiveConsent`].
use serde::{Deserialize, Serialize};

use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::slot;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::engine::{key, level};
use crate::error::Fault;
use crate::id::VideoId;
use crate::privacy::visibility::{Access, Audience, VideoState};
use crate::social::notification::{self, Kind};
use crate::time::Timestamp;
use crate::video::job::{self, Task};
use crate::video::media::{Media, Need, Status};
use crate::{moderation, video};

/// How the reason of a failure begins if the video exceeds the site's duration. Consent does not lift that limit.
pub const TOO_LONG: &str = "the video lasts";

/// The author agrees that the upload is served with its hidden parts, until a transcoder has made a rendition.
/// It changes nothing unless consent [`is_needed`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GiveConsent {
    pub video: VideoId,
}

/// Returns whether only its author's consent can publish a video at the request time `now`: its file has hidden
/// parts, and no node transcodes, or the job has failed.
pub fn is_needed(
    view: &impl View,
    access: &Access,
    media: &Media,
    now: Timestamp,
) -> Result<bool, Fault> {
    if !media.is_undecided() || access.state == VideoState::TakenDown {
        return Ok(false);
    }
    match &media.status {
        Status::Failed(reason) => Ok(!reason.starts_with(TOO_LONG)),
        Status::Processing | Status::Ready => Ok(!job::has_transcoder(view, now)?),
    }
}

/// Returns whether a video awaits a [`RecordCleaning`](super::media::RecordCleaning) at the feature level `level`.
pub fn awaits_examination(
    view: &impl View,
    level: u32,
    video: VideoId,
    record: &Video,
) -> Result<bool, Fault> {
    Ok(record.needs_cleaning()
        || (level >= level::V0_13 && record.is_exposed())
        || is_unexamined(view, video, record)?)
}

/// Returns whether an earlier release may have overlooked hidden parts in a video, and nobody has looked since.
fn is_unexamined(view: &impl View, video: VideoId, record: &Video) -> Result<bool, Fault> {
    if !record.may_be_exposed() {
        return Ok(false);
    }
    let end = view.read(&key::ExamineBelow {})?;
    Ok(end.is_some_and(|end| video < end) && !view.has(&key::Examined { video })?)
}

/// Records which videos are from earlier releases. It reads none of them.
pub(crate) fn upgrade(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    if tx.totals.videos > 0 {
        let end = VideoId(slot::id(tx.totals.videos + 1, 0)?);
        tx.db.put(&key::ExamineBelow {}, &end);
    }
    Ok(())
}

/// Marks a video as examined, unless its new `record` or its id shows that already.
pub(super) fn mark(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &Video,
) -> Result<(), Fault> {
    if is_unexamined(&tx.db, video, record)? {
        tx.db.put(&key::Examined { video }, &());
    }
    Ok(())
}

/// Removes the [`mark`] of a video that is transcoded or deleted.
pub(crate) fn unmark(tx: &mut Transaction<'_, impl View>, video: VideoId) -> Result<(), Fault> {
    let key = key::Examined { video };
    if tx.db.has(&key)? {
        tx.db.delete(&key);
    }
    Ok(())
}

/// Returns the access by which the visibility rule judges a video.
pub(crate) fn restrict(access: Access, media: Option<&Media>) -> Access {
    match media.is_some_and(Media::is_undecided) {
        true => Access {
            audience: Audience::Private,
            ..access
        },
        false => access,
    }
}

/// Notifies the author of an undecided video for which no transcoder exists. Imports notify nobody.
pub(super) fn ask(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &Video,
) -> Result<(), Fault> {
    if record.is_undecided()
        && !record.is_import()
        && !job::has_transcoder(&tx.db, tx.request_time)?
    {
        notification::add(tx, record.author, Kind::Upload.about(Some(video), 0), None)?;
    }
    Ok(())
}

impl Video {
    /// See [`Media::is_undecided`].
    #[must_use]
    pub fn is_undecided(&self) -> bool {
        self.media.as_ref().is_some_and(Media::is_undecided)
    }

    /// Returns whether an earlier release has published the file with hidden parts, without asking its author.
    fn is_exposed(&self) -> bool {
        let is_served = |it: &Media| it.original.need == Need::Exposed && it.renditions.is_empty();
        self.media.as_ref().is_some_and(is_served) && self.access.state != VideoState::Deleted
    }

    /// Returns whether the file is served although no transcoder has examined it. Release 0.9.0, and the cleaning of
    /// imports before level 14, did not record hidden parts.
    pub(crate) fn may_be_exposed(&self) -> bool {
        let is_unproven = |it: &Media| {
            !it.is_current
                && matches!(
                    it.original.need,
                    Need::Nothing | Need::Smaller | Need::Playable
                )
        };
        self.media.as_ref().is_some_and(is_unproven) && self.access.state != VideoState::Deleted
    }
}

impl GiveConsent {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { video } = self;
        let author = tx.active_actor()?;
        let mut record = video::own(tx, video)?;
        let Some(media) = &mut record.media else {
            return Ok(Reply::Done);
        };
        if !is_needed(&tx.db, &record.access, media, tx.request_time)? {
            return Ok(Reply::Done);
        }

        media.original.need = Need::Agreed;
        media.status = Status::Ready;
        // No moderator could watch the video so far. The stored record must still be undecided here, or the video
        // would count as an approved one of its author.
        moderation::review_again(tx, video, &mut record)?;
        tx.db.put(&key::VideoById { video }, &record);
        tx.emit(Event::VideoEdited { video });
        for task in [Task::Transcode, Task::Backfill] {
            job::cancel(tx, task.of(author, video))?;
        }
        job::enqueue(tx, Task::Backfill.of(author, video), None);
        // The cover may be a placeholder, unless the author has chosen one.
        let cover = Task::Cover.of(author, video);
        if !tx.db.has(&cover.key())? {
            job::enqueue(tx, cover, None);
        }
        notification::shown(tx, video, &record)?;
        Ok(Reply::Done)
    }
}
