//! Recognises re-encoded copies of videos that were taken down.
//!
//! A takedown queues [`Task::Fingerprint`], which stores perceptual hashes of the video's frames. A later upload gets
//! [`Task::Compare`]. Different takes of one scene can match, so a match is held for review and never rejected.
//!
//! Both use only what a video's author has contributed, so the source of a [remix](crate::video::remix) neither hides a
//! copy nor becomes one. Release 0.13.0 hashed the mixed picture, and its fingerprints are [made again](is_outdated).
use serde::{Deserialize, Serialize};

use super::{Subject, Target, bar, enforce, first, named};
use crate::engine::read::Read;
use crate::engine::record::{self, Record, Video};
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::engine::{key, level};
use crate::error::{Error, Fault};
use crate::id::VideoId;
use crate::privacy::visibility::{self, Audience, UserState, VideoState};
use crate::video::details;
use crate::video::job::{self, Task};
use crate::video::remix::{Kind, STITCH_MS_MAX};

/// The frames per second of a fingerprint.
pub const FINGERPRINT_RATE: u32 = 30;
/// The frames per second that are compared with it.
pub const SAMPLE_RATE: u32 = 1;
/// Frames match up to this Hamming distance, as PDQ's authors recommend.
const DISTANCE_MAX: u32 = 31;
/// A frame this close to the previous stored one adds nothing.
const REDUNDANT_DISTANCE: u32 = 6;
/// Limits a fingerprint to 64 kB.
const FRAMES_MAX: usize = 2000;

/// The PDQ hash of one frame.
pub type FrameHash = [u8; 32];

/// The distinct frames of a video that was taken down. Like the bar on its files, it outlives the video. It is
/// empty if the video could not be decoded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint {
    frames: Vec<FrameHash>,
    /// For how long viewers saw the source of a stitch before these frames. It is set when the fingerprint is stored from
    /// level 15 on, and came with version 2. Without it, the frames may begin with those of that source.
    #[serde(skip)]
    source_ms: Option<u64>,
}

/// The log has only the frames, like version 1.
impl Record for Fingerprint {
    const VERSION: u8 = 2;

    fn encode(&self) -> Vec<u8> {
        match self.source_ms {
            Some(source_ms) => record::encode_as(Self::VERSION, &(self, source_ms)),
            None => record::encode_as(1, self),
        }
    }

    fn decode(bytes: &[u8]) -> Result<Self, Fault> {
        match record::split_version(bytes)? {
            (1, body) => record::read_body(body),
            (Self::VERSION, body) => {
                let (frames, source_ms) = record::read_body(body)?;
                let source_ms = Some(source_ms);
                Ok(Self { frames, source_ms })
            }
            (version, _) => Err(record::unknown_version(version, Self::VERSION)),
        }
    }
}

impl Fingerprint {
    /// `frames` are consecutive. If there are too many distinct ones, they are thinned evenly.
    #[must_use]
    pub fn new(mut frames: Vec<FrameHash>) -> Self {
        frames.dedup_by(|next, kept| distance(next, kept) <= REDUNDANT_DISTANCE);
        let count = frames.len().min(FRAMES_MAX);
        Self {
            frames: (0..count)
                .map(|index| frames[index * frames.len() / count])
                .collect(),
            source_ms: None,
        }
    }

    /// Returns whether at least 80 % of `samples`, from another video, are frames of this one. In a copy of a whole
    /// stitch, the samples of the source do not count.
    fn matches(&self, samples: &[FrameHash]) -> bool {
        let own = after(samples, self.source_ms.unwrap_or(0), SAMPLE_RATE);
        has_most(&self.frames, samples)
            || (own.len() < samples.len() && has_most(&self.frames, own))
    }
}

/// Returns whether `video`, which has these `samples`, is a copy of `original`, which has this `fingerprint`, and whether
/// that bar applies to it.
pub fn is_copy(
    view: &impl View,
    video: VideoId,
    samples: &[FrameHash],
    original: VideoId,
    fingerprint: &Fingerprint,
) -> Result<bool, Fault> {
    if !fingerprint.matches(samples) || bar::is_exempt(view, video, original)? {
        return Ok(false);
    }
    // A source is older than its remix.
    if fingerprint.source_ms.is_some() || original < video {
        return Ok(true);
    }
    let record = named(view, &key::VideoById { video: original })?;
    let source_ms = if record.blobs().next().is_some() {
        source_ms(&record)
    } else if details::get(view, video)?.allows_remixes
        || named(view, &key::VideoById { video })?.author == record.author
    {
        // A purge leaves no files to hash again, and no sign of whether the video was a stitch of this one.
        STITCH_MS_MAX
    } else {
        0
    };
    Ok(has_most(
        after(&fingerprint.frames, source_ms, FINGERPRINT_RATE),
        samples,
    ))
}

/// Returns the first fingerprint after that of `video`.
pub fn next(view: &impl View, video: VideoId) -> Result<Option<(VideoId, Fingerprint)>, Fault> {
    let next = view.list((), Some(&key::FingerprintOf { video })).next();
    Ok(next.transpose()?.map(|(key, it)| (key.video, it)))
}

/// Returns whether a duet or a stitch has a fingerprint from before level 15, which [`Task::Fingerprint`] can correct now.
pub(crate) fn is_outdated(view: &impl View, video: VideoId, record: &Video) -> Result<bool, Fault> {
    let is_mixed = record
        .remix
        .as_ref()
        .is_some_and(|it| it.recipe.kind != Kind::Sound);
    if !is_mixed || record.access.state != VideoState::TakenDown || level::of(view)? < level::V0_14
    {
        return Ok(false);
    }
    let stored = view.read(&key::FingerprintOf { video })?;
    Ok(stored.is_some_and(|it| it.source_ms.is_none()))
}

/// Stores the result of [`Task::Fingerprint`].
pub(crate) fn store(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &Video,
    mut new: Fingerprint,
) -> Result<(), Fault> {
    let key = key::FingerprintOf { video };
    if tx.has_v0_14() {
        let source_ms = source_ms(record);
        // The job may have failed, or the remix may have lost its renditions since.
        if let Some(old) = tx.db.read(&key)? {
            new.frames
                .extend(after(&old.frames, source_ms, FINGERPRINT_RATE));
            new = Fingerprint::new(new.frames);
        }
        new.source_ms = Some(source_ms);
    }
    tx.db.put(&key, &new);
    Ok(())
}

/// Queues the comparison of a video that its author has begun to share.
pub(crate) fn compare(tx: &mut Transaction<'_, impl View>, video: VideoId) -> Result<(), Fault> {
    if is_any_barred(&tx.db)? && job::has_transcoder(&tx.db, tx.request_time)? {
        let record = named(&tx.db, &key::VideoById { video })?;
        if is_shared(&record) {
            job::enqueue(tx, Task::Compare.of(record.author, video), None);
        }
    }
    Ok(())
}

/// Holds `video`, which matches the fingerprint of `original`, unless that bar has ended or does not apply to it.
pub(crate) fn hold_match(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    original: VideoId,
) -> Result<(), Error> {
    if tx.db.has(&key::FingerprintOf { video: original })?
        && !bar::is_exempt(&tx.db, video, original)?
    {
        hold(tx, video, original)?;
    }
    Ok(())
}

/// Holds a shared video as a copy of `original`, with a notice that its author can appeal.
pub(super) fn hold(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    original: VideoId,
) -> Result<(), Error> {
    let record = named(&tx.db, &key::VideoById { video })?;
    let user = record.author;
    let subject = Subject::Video(video);
    let standing = visibility::standing(&tx.db, user)?;
    // A second hold would replace the first, whose appeal could then release nothing.
    let has_hold = tx.has_v0_11()
        && record.access.state == VideoState::Held
        && tx.db.has(&subject.in_force())?;
    if is_shared(&record) && standing.state != UserState::Deleted && !has_hold {
        enforce::hold_copy(tx, Target { user, subject }, standing, original)?;
    }
    Ok(())
}

pub(super) fn is_any_barred(view: &impl View) -> Result<bool, Fault> {
    Ok(!first(view.list::<key::BarredFile>((), None), 1)?.is_empty())
}

fn is_shared(record: &Video) -> bool {
    record.access.audience != Audience::Private
        && matches!(record.access.state, VideoState::Live | VideoState::Held)
}

fn source_ms(record: &Video) -> u64 {
    record.remix.as_ref().map_or(0, |it| it.recipe.added_ms())
}

/// Returns the `frames`, of which there are at most `rate` per second, that cannot be from the first `skipped_ms`.
fn after(frames: &[FrameHash], skipped_ms: u64, rate: u32) -> &[FrameHash] {
    let skipped = skipped_ms.saturating_mul(rate.into()).div_ceil(1_000);
    let rest = usize::try_from(skipped)
        .ok()
        .and_then(|it| frames.get(it..));
    rest.unwrap_or_default()
}

/// Returns whether at least 80 % of `samples` are among `frames`.
fn has_most(frames: &[FrameHash], samples: &[FrameHash]) -> bool {
    let is_unknown =
        |sample: &&FrameHash| frames.iter().all(|it| distance(it, sample) > DISTANCE_MAX);
    let mut unknown = samples.iter().filter(is_unknown);
    !samples.is_empty() && unknown.nth(samples.len() / 5).is_none()
}

fn distance(one: &FrameHash, other: &FrameHash) -> u32 {
    let words = one.as_chunks().0.iter().zip(other.as_chunks().0);
    words
        .map(|(a, b)| (u64::from_ne_bytes(*a) ^ u64::from_ne_bytes(*b)).count_ones())
        .sum()
}
