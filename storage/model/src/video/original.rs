//! The release of *originals*, the files that authors have uploaded, once their videos have renditions.
//!
//! The leader reads a video's renditions from storage twice, at least [`retention_ms`] apart, and proposes
//! [`ConfirmRenditions`] each time. The second one makes the original a [replaced](super::replaced) blob, so it is
//! deleted when no backup needs it. The record keeps its checksum for bars, and its size for the author's quota.
//! With a retention of zero, the first command suffices, unless a backup has yet to copy the original.
use serde::{Deserialize, Serialize};

use crate::cluster::backup::{self, ReportTime};
use crate::cluster::{setting, site};
use crate::engine::command::Reply;
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::engine::{key, level};
use crate::error::{Fault, Rejection};
use crate::id::VideoId;
use crate::moderation::Subject;
use crate::privacy::visibility::{self, UserState, VideoState};
use crate::time::Timestamp;
use crate::video::job::{self, Task};
use crate::video::media::{self, Media, Need, Status, Trim};
use crate::video::{self, BlobRef};

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Records that storage has all renditions of a video with the right checksums. It releases the original if the first
/// such command is at least [`retention_ms`] old, and backups that copy videos have had time to copy it.
///
/// It is rejected with `JobTaken` unless originals are released, and this one [`is_releasable`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfirmRenditions {
    pub video: VideoId,
}

/// Returns how long an original is kept after its renditions were first verified; `None` if it is kept for ever.
pub fn retention_ms(view: &impl View) -> Result<Option<u64>, Fault> {
    if level::of(view)? < level::V0_13 {
        return Ok(None);
    }
    let value = site::value(view, &site::RELEASE_ORIGINALS)?;
    let days = value.and_then(|it| it.strip_suffix('d')?.parse::<u64>().ok());
    Ok(days.map(|days| days * DAY_MS))
}

/// Returns whether a video plays without its original, and no moderator may need that.
pub fn is_releasable(view: &impl View, video: VideoId, record: &Video) -> Result<bool, Fault> {
    if !record.has_redundant_original() || record.access.state != VideoState::Live {
        return Ok(false);
    }
    let user = record.author;
    let is_needed = view.has(&Task::Downscale.of(user, video).key())?
        || view.has(&Subject::Video(video).open_case())?
        || view.has(&Subject::User(user).open_case())?
        || view.has(&key::LegalHold { user })?
        || visibility::standing(view, user)?.state != UserState::Active;
    Ok(!is_needed)
}

/// Returns whether a [`ConfirmRenditions`] would have an effect at the request time `now`.
pub fn is_due(
    view: &impl View,
    video: VideoId,
    record: &Video,
    retention_ms: u64,
    now: Timestamp,
) -> Result<bool, Fault> {
    if !is_releasable(view, video, record)? {
        return Ok(false);
    }
    let verified = view.read(&key::RenditionsVerified { video })?;
    verified.map_or(Ok(true), |it| has_waited(view, it, retention_ms, now))
}

fn has_waited(
    view: &impl View,
    verified: ReportTime,
    retention_ms: u64,
    now: Timestamp,
) -> Result<bool, Fault> {
    if now.0.saturating_sub(verified.request_time.0) < retention_ms {
        return Ok(false);
    }
    // Backups with videos copy only the files that are in use, and a restore to an earlier time needs the original.
    // The first backup may be one of them.
    let latest = backup::status(view)?.latest;
    let lacks_copy = latest.is_none_or(|it| it.has_blobs && it.written <= verified.stamp);
    Ok(!(lacks_copy && setting::is_set(view, "backup.to")?))
}

/// Removes the time at which the renditions of a video were verified, if there is one.
pub(crate) fn forget(tx: &mut Transaction<'_, impl View>, video: VideoId) -> Result<(), Fault> {
    let key = key::RenditionsVerified { video };
    if tx.db.has(&key)? {
        tx.db.delete(&key);
    }
    Ok(())
}

impl Media {
    /// Returns whether the original was released.
    #[must_use]
    pub fn is_released(&self) -> bool {
        matches!(self.original.need, Need::Released { .. })
    }
}

impl Video {
    /// Returns the best file in storage: the original, or the largest rendition if that was released.
    #[must_use]
    pub fn source(&self) -> &BlobRef {
        match self.media.as_ref().filter(|it| it.is_released()) {
            Some(media) => media::playable(&self.video, Some(media)),
            None => &self.video,
        }
    }

    /// Returns whether the original is stored, and the video has its final largest rendition. A remix needs it for the
    /// removal of its source.
    pub(crate) fn has_redundant_original(&self) -> bool {
        self.remix_sources().is_empty()
            && self.media.as_ref().is_some_and(|it| {
                it.is_current
                    && it.status == Status::Ready
                    && it.smallest().is_some()
                    && !it.is_released()
            })
    }
}

impl ConfirmRenditions {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { video } = self;
        let mut record = video::record(&tx.db, video)?.ok_or(Rejection::JobTaken)?;
        let retention_ms = retention_ms(&tx.db)?.ok_or(Rejection::JobTaken)?;
        if !is_releasable(&tx.db, video, &record)? {
            return Err(Rejection::JobTaken.into());
        }

        let key = key::RenditionsVerified { video };
        let now = tx.request_time;
        let verified = tx.db.read(&key)?.unwrap_or(ReportTime {
            stamp: tx.stamp,
            request_time: now,
        });
        if !has_waited(&tx.db, verified, retention_ms, now)? {
            tx.db.put(&key, &verified);
            return Ok(Reply::Done);
        }

        forget(tx, video)?;
        let task = Task::Refine;
        if !tx.db.has(&key::Optimized { video, task })? {
            job::cancel(tx, task.of(record.author, video))?;
        }
        // No event is emitted and the CDN is not purged: the content is unchanged, and releasing the originals of
        // all existing videos would fill the webhook queues.
        media::disown(tx, video, record.video.clone())?;
        record.video.key.clear();
        if let Some(media) = &mut record.media {
            let was_withheld = media.is_withheld();
            media.original.need = Need::Released { was_withheld };
            // The renditions are already trimmed.
            media.trim = Trim::default();
        }
        tx.db.put(&key::VideoById { video }, &record);
        Ok(Reply::Done)
    }
}
