//! What is known about a video's files: dimensions, processing status and renditions.
//!
//! An imported video has no [`Media`] until its file has been cleaned of private metadata ([`RecordCleaning`]).
use serde::{Deserialize, Serialize};

use crate::cluster::{bucket, import};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::engine::{key, level, record};
use crate::error::{Error, Fault, Rejection};
use crate::id::VideoId;
use crate::moderation;
use crate::moderation::outbox::{self, Hook};
use crate::privacy::visibility::VideoState;
use crate::video::job::{self, Task};
use crate::video::replaced;
use crate::video::{self, BlobRef, consent};

/// The number of hash bytes in a file's [`tag`].
pub const TAG_BYTES: usize = 6;

/// The properties of an uploaded file. Width and height are in pixels as displayed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Properties {
    pub width: u32,
    pub height: u32,
    pub duration_ms: u64,
    pub need: Need,
}

/// Which renditions an uploaded file needs. The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Need {
    #[default]
    Nothing,
    /// It plays everywhere, but is too large for slow connections.
    Smaller,
    /// Some clients cannot play it.
    Playable,
    /// It has hidden parts, and was published before feature level 14, when no node could transcode. It is served
    /// until [`RecordCleaning`] has examined it again.
    Exposed,
    /// It is never served: it has content that its author removed, or could not be cleaned.
    Withheld,
    /// It is clean and playable, but has hidden parts. It is withheld unless its author [agrees](consent).
    Undecided,
    /// It has hidden parts, and its author has agreed that it is served until it has a rendition.
    Agreed,
    /// It is [no longer stored](super::original), and its key is empty. No command contains this.
    Released { was_withheld: bool },
}

/// The part of an upload that its author publishes, in milliseconds from its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trim {
    pub start_ms: u64,
    /// Exclusive. `None`: the end of the upload.
    pub end_ms: Option<u64>,
}

/// The order of variants is a stored format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    Ready,
    /// The video has a [`Task::Transcode`] job, or a [`Task::Backfill`] job while it waits for a transcoder.
    Processing,
    /// The reason is shown to the author.
    Failed(String),
}

/// A progressive MP4 version of a video, with H.264 unless `fragments` names another codec.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rendition {
    pub file: BlobRef,
    pub width: u32,
    pub height: u32,
    /// `None` in the renditions of release 0.9.0.
    pub fragments: Option<Fragments>,
}

/// Where a rendition's file has the parts for adaptive playback, in bytes from its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fragments {
    /// As in RFC 6381.
    pub codecs: String,
    /// The initialization segment reaches from here to the index.
    pub init_start: u64,
    pub index: std::ops::Range<u64>,
}

/// The part of a video's record that describes its files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Media {
    pub original: Properties,
    pub status: Status,
    /// H.264, the largest first, and then AV1.
    pub renditions: Vec<Rendition>,
    /// `original` describes only this part.
    pub trim: Trim,
    /// A small copy of the cover.
    pub thumbnail: Option<BlobRef>,
    /// The video has the largest rendition of this release, or needs none.
    pub is_current: bool,
}

impl Need {
    /// Returns whether nobody may fetch the uploaded file. Only its author's export has it, until it is released.
    #[must_use]
    pub fn is_withheld(self) -> bool {
        matches!(
            self,
            Self::Withheld | Self::Undecided | Self::Released { .. }
        )
    }

    /// Returns the feature level from which a command may contain it.
    pub(crate) fn level(self) -> u32 {
        match self {
            Self::Undecided | Self::Agreed | Self::Released { .. } => level::V0_13,
            Self::Nothing | Self::Smaller | Self::Playable | Self::Exposed | Self::Withheld => {
                level::UNSET
            }
        }
    }
}

impl Rendition {
    #[must_use]
    pub fn is_av1(&self) -> bool {
        self.fragments
            .as_ref()
            .is_some_and(|it| it.codecs.starts_with("av01"))
    }
}

impl Media {
    /// Describes a file that has no renditions yet.
    #[must_use]
    pub fn new(original: Properties, status: Status) -> Self {
        Self {
            original,
            status,
            renditions: Vec::new(),
            trim: Trim::default(),
            thumbnail: None,
            is_current: false,
        }
    }

    /// See [`Need::is_withheld`].
    #[must_use]
    pub fn is_withheld(&self) -> bool {
        self.original.need.is_withheld()
    }

    /// Returns whether the video waits for a rendition without its hidden parts, or for its author's [`consent`].
    #[must_use]
    pub fn is_undecided(&self) -> bool {
        self.original.need == Need::Undecided && self.renditions.is_empty()
    }

    /// Returns whether there is no file to serve yet.
    #[must_use]
    pub fn is_unavailable(&self) -> bool {
        self.is_withheld() && self.renditions.is_empty()
    }

    /// Returns the smallest rendition with H.264.
    #[must_use]
    pub fn smallest(&self) -> Option<&Rendition> {
        self.renditions.iter().rfind(|it| !it.is_av1())
    }
}

/// Records that the file of a video without [`Media`] is clean, and queues the jobs that it needs.
/// The video stays ready meanwhile, unless it is [`Need::Undecided`].
///
/// From feature level 14, it also accepts a [`Need::Exposed`] video. Release 0.12.0 gave that need to some files
/// without hidden parts, so each one is examined again. It accepts a video below [`key::ExamineBelow`] once, which
/// keeps its status and its jobs unless it has hidden parts and no rendition. A failed video always keeps them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordCleaning {
    pub video: VideoId,
    /// Replaces the file. `None` if that was already clean.
    pub cleaned: Option<BlobRef>,
    pub properties: Properties,
}

/// The author requests the frame at `time_ms` as the cover. This supersedes an unfinished request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChooseCover {
    pub video: VideoId,
    pub time_ms: u64,
}

/// Returns the best file that plays everywhere, or `original` if there is none, even if that is withheld.
#[must_use]
pub fn playable<'a>(original: &'a BlobRef, media: Option<&'a Media>) -> &'a BlobRef {
    let media = media.filter(|media| !matches!(media.original.need, Need::Nothing | Need::Smaller));
    let best = media.and_then(|media| media.renditions.first());
    best.map_or(original, |best| &best.file)
}

/// Returns the 48 bits of a file's hash that identify it among the files of its video.
#[must_use]
pub fn tag(file: &BlobRef) -> u64 {
    let bytes = file.sha256.iter().take(TAG_BYTES);
    bytes.fold(0, |tag, byte| tag << 8 | u64::from(*byte))
}

/// Returns whether the video had a file or cover with this [`tag`] that was replaced.
pub fn is_former(view: &impl View, video: VideoId, tag: u64) -> Result<bool, Fault> {
    view.has(&key::FormerFile { video, tag })
}

impl record::Video {
    /// Returns the uploaded file, even if it was released, followed by its renditions.
    pub fn sources(&self) -> impl Iterator<Item = &BlobRef> {
        let renditions = self.media.iter().flat_map(|media| &media.renditions);
        std::iter::once(&self.video).chain(renditions.map(|it| &it.file))
    }

    /// Returns the cover, if there is one, followed by its thumbnail.
    pub fn covers(&self) -> impl Iterator<Item = &BlobRef> {
        let cover = Some(&self.cover).filter(|it| !it.key.is_empty());
        cover
            .into_iter()
            .chain(self.media.iter().flat_map(|it| &it.thumbnail))
    }

    /// Returns every blob that the video references. A stub references none.
    pub fn blobs(&self) -> impl Iterator<Item = &BlobRef> {
        let all = self.sources().chain(self.covers());
        all.filter(|blob| !blob.key.is_empty())
    }

    /// Returns whether the video awaits a [`RecordCleaning`].
    #[must_use]
    pub fn needs_cleaning(&self) -> bool {
        self.media.is_none() && self.access.state != VideoState::Deleted
    }
}

/// Returns the videos that [need cleaning](record::Video::needs_cleaning). From level 14 on, only an import adds such
/// videos, so the later ones are not read.
pub fn uncleaned(view: &impl View) -> Result<impl Iterator<Item = Result<VideoId, Fault>>, Fault> {
    let last = view
        .read(&key::ExamineBelow {})?
        .max(import::last_video(view)?);
    let records = video::records(view, VideoId(0));
    let records = records.take_while(move |it| !matches!(it, Ok((id, _)) if Some(*id) > last));
    Ok(records.filter_map(|entry| {
        let found = entry.map(|(id, record)| record.needs_cleaning().then_some(id));
        found.transpose()
    }))
}

/// Makes `video` the owner of a new blob.
pub(crate) fn attach(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    file: &BlobRef,
) -> Result<(), Error> {
    bucket::check_unreferenced(&tx.db, &file.key)?;
    let key = file.key.clone();
    tx.db.put(&key::UsedBlob { key }, &video);
    Ok(())
}

/// Replaces `current`, a file or the cover of `video`.
pub(crate) fn replace(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    current: &mut BlobRef,
    new: BlobRef,
) -> Result<(), Error> {
    attach(tx, video, &new)?;
    Ok(detach(tx, video, std::mem::replace(current, new))?)
}

/// Ends the bar on a file that is leaving a video in this `state`.
pub(super) fn unbar(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    state: VideoState,
    file: &BlobRef,
) {
    if state == VideoState::TakenDown {
        let sha256 = file.sha256;
        tx.db.delete(&key::BarredFile { sha256, video });
    }
}

/// Marks a blob of `video` as replaced, and queues a purge of the video from the CDN.
pub(crate) fn detach(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    old: BlobRef,
) -> Result<(), Fault> {
    disown(tx, video, old)?;
    outbox::push(tx, Hook::Cdn, outbox::Subject::VideoHidden(video))?;
    Ok(())
}

/// Marks a blob of `video` as replaced. Its URL then redirects.
pub(super) fn disown(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    old: BlobRef,
) -> Result<(), Fault> {
    let tag = tag(&old);
    tx.db.put(&key::FormerFile { video, tag }, &());
    let author = video::named(&tx.db, video)?.author;
    replaced::add_of_video(tx, author, video, old)
}

impl RecordCleaning {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self {
            video,
            cleaned,
            properties,
        } = self;
        let key = key::VideoById { video };
        let record = tx
            .db
            .read(&key)?
            .filter(|it| it.access.state != VideoState::Deleted);
        let mut record = record.ok_or(Rejection::VideoNotFound)?;
        if !consent::awaits_examination(&tx.db, tx.totals.level, video, &record)? {
            return Err(Rejection::JobTaken.into());
        }

        let is_described = record.may_be_exposed();
        let has_hidden_parts = properties.need == Need::Undecided;
        match &mut record.media {
            Some(_) if is_described && !has_hidden_parts => {}
            Some(media) if !media.renditions.is_empty() => media.original.need = Need::Withheld,
            Some(media) if matches!(media.status, Status::Failed(_)) => {
                media.original.need = properties.need;
            }
            _ => describe(tx, video, &mut record, properties)?,
        }
        consent::mark(tx, video, &record)?;
        if let Some(cleaned) = cleaned {
            // A takedown now bars the cleaned file instead, which is what an upload would become.
            unbar(tx, video, record.access.state, &record.video);
            replace(tx, video, &mut record.video, cleaned)?;
        }
        if has_hidden_parts {
            outbox::push(tx, Hook::Cdn, outbox::Subject::VideoHidden(video))?;
        }
        tx.db.put(&key, &record);
        consent::ask(tx, video, &record)?;
        moderation::track(tx, video, &record)?;
        tx.emit(Event::VideoEdited { video });
        Ok(Reply::Done)
    }
}

/// Gives a video without renditions the status and the jobs that a file with these `properties` needs.
fn describe(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut record::Video,
    properties: Properties,
) -> Result<(), Fault> {
    let id = |task: Task| task.of(record.author, video);
    let former = tx.db.list::<key::FormerFile>(video, None).next();
    let is_cover_chosen = former.transpose()?.is_some() || tx.db.has(&id(Task::Cover).key())?;
    // The import could not decode such a file, so its cover may be a placeholder.
    if properties.need == Need::Playable && !is_cover_chosen {
        job::enqueue(tx, id(Task::Cover), None);
    }
    for task in [Task::Transcode, Task::Backfill] {
        job::cancel(tx, id(task))?;
    }
    if properties.need != Need::Nothing {
        job::enqueue(tx, id(Task::Backfill), None);
    }
    let status = match properties.need == Need::Undecided {
        true => Status::Processing,
        false => Status::Ready,
    };
    record.media = Some(Media::new(properties, status));
    Ok(())
}

impl ChooseCover {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { video, time_ms } = self;
        let author = tx.active_actor()?;
        let record = video::own(tx, video)?;

        // A remix may have lost its renditions since the request was checked, and its upload must not be shown.
        if record.remix.is_some() && record.media.is_some_and(|it| it.is_unavailable()) {
            return Ok(Reply::Done);
        }
        let id = Task::Cover.of(author, video);
        // A repeat of an earlier failure would replace this job.
        job::forget_failure(tx, id)?;
        job::enqueue(tx, id, Some(time_ms));
        Ok(Reply::Done)
    }
}
