//! Recognises re-encoded copies of videos that were taken down.
//!
//! A takedown queues [`Task::Fingerprint`], which stores perceptual hashes of the video's frames. A later upload gets
//! [`Task::Compare`]. Different takes of one scene can match, so a match is held for review and never rejected.
use serde::{Deserialize, Serialize};

use super::{Subject, Target, bar, enforce, first, named};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::id::VideoId;
use crate::privacy::visibility::{self, Audience, UserState, VideoState};
use crate::video::job::{self, Task};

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
pub struct Fingerprint(Vec<FrameHash>);

impl Fingerprint {
    /// `frames` are consecutive. If there are too many distinct ones, they are thinned evenly.
    #[must_use]
    pub fn new(mut frames: Vec<FrameHash>) -> Self {
        frames.dedup_by(|next, kept| distance(next, kept) <= REDUNDANT_DISTANCE);
        let count = frames.len().min(FRAMES_MAX);
        Self(
            (0..count)
                .map(|index| frames[index * frames.len() / count])
                .collect(),
        )
    }

    /// Returns whether at least 80 % of `samples`, from another video, are frames of this one.
    #[must_use]
    pub fn matches(&self, samples: &[FrameHash]) -> bool {
        let is_unknown = |sample: &&FrameHash| {
            self.0
                .iter()
                .all(|frame| distance(frame, sample) > DISTANCE_MAX)
        };
        !samples.is_empty()
            && samples
                .iter()
                .filter(is_unknown)
                .nth(samples.len() / 5)
                .is_none()
    }
}

/// Returns the first fingerprint after that of `video`.
pub fn next(view: &impl View, video: VideoId) -> Result<Option<(VideoId, Fingerprint)>, Fault> {
    let next = view.list((), Some(&key::FingerprintOf { video })).next();
    Ok(next.transpose()?.map(|(key, it)| (key.video, it)))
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
    let has_hold = record.access.state == VideoState::Held && tx.db.has(&subject.in_force())?;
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

fn distance(one: &FrameHash, other: &FrameHash) -> u32 {
    let words = one.as_chunks().0.iter().zip(other.as_chunks().0);
    words
        .map(|(a, b)| (u64::from_ne_bytes(*a) ^ u64::from_ne_bytes(*b)).count_ones())
        .sum()
}
