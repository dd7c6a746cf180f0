//! Which videos are announced to the subscribers of their authors, and the queue of those announcements.
//!
//! A video has one chance: when its upload, its processing, an approval or its schedule first makes it visible. Until
//! then it has an `Unannounced` key. Anything else that makes it visible, such as an edit, only removes that key. So an
//! old video that is reviewed or processed again is never announced.
use serde::{Deserialize, Serialize};

use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::privacy::visibility::{self, Audience, UserState, VideoState};
use crate::video;
use crate::video::dates::Origin;
use crate::video::media::Status;

/// The minimum log time between two announcements of one author that notify somebody, in milliseconds.
pub const INTERVAL_MS: u64 = 60 * 60 * 1000;
/// The maximum number of queued videos of one author. Further ones are not announced.
pub const QUEUED_MAX: usize = 20;

/// A video whose author's subscribers are not all visited yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    pub video: VideoId,
    /// Subscriptions with a higher sequence number began after the video became visible.
    pub sequence: u64,
    /// The subscribers with lower ids have been visited.
    pub from: UserId,
    pub has_notified: bool,
}

/// A video was just uploaded.
pub(crate) fn uploaded(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &Video,
) -> Result<(), Fault> {
    if !tx.has_v0_14() || tx.is_import() || record.is_import() {
        return Ok(());
    }
    if is_visible(record) {
        return enqueue(tx, video, record);
    }
    tx.db.put(&key::Unannounced { video }, &());
    Ok(())
}

/// Gives a chance to the videos from before level 15 that their schedules will publish as new ones.
pub(crate) fn upgrade(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    let listed = tx.db.list::<key::Scheduled>((), None);
    let videos = listed.map(|entry| entry.map(|(key, ())| key.video));
    for video in videos.collect::<Result<Vec<_>, _>>()? {
        if video::named(&tx.db, video)?.origin == Origin::Upload {
            tx.db.put(&key::Unannounced { video }, &());
        }
    }
    Ok(())
}

/// A video was processed or approved, or its schedule has ended.
pub(crate) fn shown(tx: &mut Transaction<'_, impl View>, video: VideoId) -> Result<(), Fault> {
    match take_chance(tx, video)? {
        Some(record) => enqueue(tx, video, &record),
        None => Ok(()),
    }
}

/// Ends the chance of the videos that the running command has made visible in another way.
pub(crate) fn follow_events(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    for index in 0..tx.events.len() {
        if let Event::VideoAccessChanged { video, .. } | Event::VideoEdited { video } =
            tx.events[index]
        {
            take_chance(tx, video)?;
        }
    }
    Ok(())
}

/// Removes the key of a deleted video.
pub(crate) fn forget_video(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
) -> Result<(), Fault> {
    if tx.db.has(&key::Unannounced { video })? {
        tx.db.delete(&key::Unannounced { video });
    }
    Ok(())
}

/// Leaves the remaining subscribers of the queued videos of `author` without an alert.
pub(crate) fn cancel(tx: &mut Transaction<'_, impl View>, author: UserId) -> Result<(), Fault> {
    if tx.db.has(&key::QueuedAnnouncements { author })? {
        tx.db.delete(&key::QueuedAnnouncements { author });
    }
    Ok(())
}

/// Removes the announcements of a deleted user.
pub(crate) fn forget_user(
    tx: &mut Transaction<'_, impl View>,
    author: UserId,
) -> Result<(), Fault> {
    cancel(tx, author)?;
    if tx.db.has(&key::LastAnnounced { author })? {
        tx.db.delete(&key::LastAnnounced { author });
    }
    Ok(())
}

/// Returns whether a video has reached its audience.
fn is_visible(record: &Video) -> bool {
    let media = record.media.as_ref();
    media.is_none_or(|it| it.status == Status::Ready && !it.is_unavailable())
        && record.access.state == VideoState::Live
        && record.access.audience != Audience::Private
        && !record.access.is_source_unavailable
}

/// Returns the record of a video that is visible for the first time, and removes its key.
fn take_chance(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
) -> Result<Option<Video>, Fault> {
    if !tx.has_v0_14() || !tx.db.has(&key::Unannounced { video })? {
        return Ok(None);
    }
    let record = Some(video::named(&tx.db, video)?).filter(is_visible);
    if record.is_some() {
        tx.db.delete(&key::Unannounced { video });
    }
    Ok(record)
}

/// Queues a video. The work does not depend on the number of subscribers.
fn enqueue(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &Video,
) -> Result<(), Fault> {
    let author = record.author;
    let first = tx.db.list::<key::Subscriber>(author, None).next();
    if first.transpose()?.is_none()
        || record.access.audience == Audience::Unlisted
        || visibility::standing(&tx.db, author)?.state != UserState::Active
    {
        return Ok(());
    }
    let last = tx.db.read(&key::LastAnnounced { author })?;
    let key = key::QueuedAnnouncements { author };
    let mut queue = tx.db.read(&key)?.unwrap_or_default();
    let is_too_soon = last.is_some_and(|it| tx.now.0 < it.0.saturating_add(INTERVAL_MS));
    if !is_too_soon && queue.len() < QUEUED_MAX {
        queue.push(Announcement {
            video,
            sequence: tx.totals.sequence,
            from: UserId(0),
            has_notified: false,
        });
        tx.db.put(&key, &queue);
    }
    Ok(())
}
