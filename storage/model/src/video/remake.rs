//! Makes a lost file of a video again, if it is *derived* from another one, its *source*.
//!
//! | File | Source |
//! |---|---|
//! | the largest rendition | the upload, unless that was released |
//! | a smaller rendition | the largest one |
//! | AV1 | the upload, or after its release the largest rendition |
//! | the cover | the upload, or if that is withheld the largest rendition |
//! | the thumbnail | the cover |
use serde::{Deserialize, Serialize};

use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::engine::{key, level};
use crate::error::{Fault, Rejection};
use crate::id::VideoId;
use crate::moderation;
use crate::privacy::visibility::VideoState;
use crate::video::job::{self, Task};
use crate::video::media::{self, Status};
use crate::video::{self, BlobRef, original};

/// Records that the blob `key` is missing or corrupt although its source is intact, and queues the job that makes it.
/// The video stops naming the blob at once, unless it is the cover or the only rendition with H.264.
///
/// It is rejected with `JobTaken` unless [`derivation`] finds the blob.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemakeFile {
    pub key: String,
}

/// Records that the blob `key` is intact again, so that a legal hold keeps it once it is replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfirmFile {
    pub key: String,
}

/// How a file is made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Derivation {
    pub video: VideoId,
    pub task: Task,
    pub source: BlobRef,
    /// The keys of the other files that the result replaces.
    pub dependents: Vec<String>,
}

/// Returns whether a video names the blob `key` although [`RemakeFile`] has recorded its loss.
pub fn is_lost(view: &impl View, key: &str) -> Result<bool, Fault> {
    view.has(&key::LostBlob { key: key.into() })
}

/// Returns how the blob `key` can be made again. Returns `None` if it has no source, or if its job has failed.
pub fn derivation(view: &impl View, key: &str) -> Result<Option<Derivation>, Fault> {
    let Some(video) = view.read(&key::UsedBlob { key: key.into() })? else {
        return Ok(None);
    };
    let record = video::named(view, video)?;
    let Some((task, source)) = source_of(&record, key) else {
        return Ok(None);
    };
    let can_run = level::of(view)? >= level::V0_14 && !view.has(&key::FailedJob { video, task })?;
    Ok(can_run.then(|| Derivation {
        video,
        task,
        source: source.clone(),
        dependents: dependents(&record, task),
    }))
}

fn dependents(record: &Video, task: Task) -> Vec<String> {
    let files = match (task, &record.media) {
        (Task::Cover, Some(media)) => Vec::from_iter(&media.thumbnail),
        (Task::Backfill, Some(media)) => media.renditions[1..].iter().map(|it| &it.file).collect(),
        _ => Vec::new(),
    };
    files.into_iter().map(|it| it.key.clone()).collect()
}

fn source_of<'a>(record: &'a Video, key: &str) -> Option<(Task, &'a BlobRef)> {
    let media = record.media.as_ref()?;
    if media.status != Status::Ready || record.access.state == VideoState::Deleted {
        return None;
    }
    let largest = media.renditions.first().map(|it| &it.file);
    if record.cover.key == key {
        return match media.is_withheld() {
            true => Some((Task::Cover, largest?)),
            false => Some((Task::Cover, &record.video)),
        };
    }
    if media.thumbnail.as_ref().is_some_and(|it| it.key == key) {
        return Some((Task::Thumbnail, &record.cover));
    }
    match media.renditions.iter().position(|it| it.file.key == key)? {
        0 if media.is_released() => None,
        0 => Some((Task::Backfill, &record.video)),
        at if media.renditions[at].is_av1() => Some((Task::Av1, record.source())),
        _ => Some((Task::Downscale, largest?)),
    }
}

/// Returns the time of the frame that a video's cover shows, if its author has chosen it at level 15 or later.
pub fn cover_frame(view: &impl View, video: VideoId) -> Result<Option<u64>, Fault> {
    view.read(&key::CoverFrame { video })
}

pub(crate) fn set_cover_frame(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    time_ms: Option<u64>,
) -> Result<(), Fault> {
    let key = key::CoverFrame { video };
    match time_ms {
        _ if !tx.has_v0_14() => {}
        Some(time_ms) => tx.db.put(&key, &time_ms),
        None if tx.db.has(&key)? => tx.db.delete(&key),
        None => {}
    }
    Ok(())
}

impl RemakeFile {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let found = derivation(&tx.db, &self.key)?;
        let Derivation { video, task, .. } = found.ok_or(Rejection::JobTaken)?;
        let mut record = video::named(&tx.db, video)?;
        let author = record.author;
        let media = record.media.as_mut().ok_or(Rejection::JobTaken)?;

        let is_only = media.smallest() == media.renditions.first();
        let dropped = match task {
            Task::Cover => None,
            Task::Backfill if is_only => None,
            Task::Thumbnail => media.thumbnail.take(),
            _ => {
                let mut lost = media
                    .renditions
                    .extract_if(.., |it| it.file.key == self.key);
                lost.next().map(|it| it.file)
            }
        };
        tx.db.put(&key::LostBlob { key: self.key }, &());
        if let Some(file) = dropped {
            media::detach(tx, video, file)?;
        }
        match task {
            Task::Backfill => {
                media.is_current = false;
                original::forget(tx, video)?;
                for later in Task::AFTER_LARGEST {
                    job::cancel(tx, later.of(author, video))?;
                }
            }
            // A running job would not know of this loss.
            Task::Downscale | Task::Av1 => job::cancel(tx, task.of(author, video))?,
            _ => {}
        }
        // Otherwise the jobs that follow the new largest rendition make the file.
        let is_due = media.is_current || matches!(task, Task::Backfill | Task::Cover);
        if is_due && !tx.db.has(&task.of(author, video).key())? {
            job::enqueue(tx, task.of(author, video), None);
        }
        tx.db.put(&key::VideoById { video }, &record);
        moderation::track(tx, video, &record)?;
        tx.emit(Event::VideoEdited { video });
        Ok(Reply::Done)
    }
}

impl ConfirmFile {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        if is_lost(&tx.db, &self.key)? {
            tx.db.delete(&key::LostBlob { key: self.key });
        }
        Ok(Reply::Done)
    }
}
