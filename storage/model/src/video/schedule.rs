//! Scheduled publishing.
//!
//! A scheduled video is an ordinary private video, so the visibility rule needs no clock. The log entry that changes its
//! audience also removes its schedule, so it is published once, whichever leaders propose that.
use serde::{Deserialize, Serialize};

use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::VideoId;
use crate::moderation::bar;
use crate::privacy::Sharing;
use crate::privacy::visibility::{self, Audience, UserState, VideoState};
use crate::social::notification;
use crate::time::Timestamp;
use crate::video::dates::{self, Origin};
use crate::video::{self, following};

/// The maximum number of videos that one [`PublishDue`] handles.
const DUE_MAX: usize = 20;

/// When and for whom a private video will be published.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    pub at: Timestamp,
    /// Never [`Audience::Private`].
    pub audience: Audience,
    /// See [`Sharing::link`].
    pub link: u64,
}

/// An edit of a schedule. The order of variants is the log's format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PublishAt {
    Never,
    Time(Timestamp),
}

/// Publishes the first 20 videos that are due by the leader's clock; log time may be ahead of that. A video that is
/// taken down, or whose author is suspended or deleted, loses its schedule and stays private.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublishDue {}

/// Returns the earliest time for which a video is scheduled.
pub fn next_due(view: &impl View) -> Result<Option<Timestamp>, Fault> {
    let first = view.list::<key::Scheduled>((), None).next().transpose()?;
    Ok(first.map(|(key, ())| key.at))
}

/// Applies an author's choice to the schedule of a stored video. With a time, this takes the audience out of `sharing`.
/// An audience without a time ends the schedule.
pub(super) fn edit(
    tx: &mut Transaction<'_, impl View>,
    (video, record): (VideoId, &mut Video),
    choice: Option<PublishAt>,
    sharing: &mut Sharing,
) -> Result<(), Error> {
    let schedule = match choice {
        None if sharing.audience.is_none() => return Ok(()),
        None | Some(PublishAt::Never) => None,
        Some(PublishAt::Time(_)) if record.access.audience != Audience::Private => {
            return Err(Rejection::AlreadyPublished.into());
        }
        Some(PublishAt::Time(at)) => {
            let author = visibility::standing(&tx.db, record.author)?;
            let default = author.privacy.default_audience;
            let earlier = record.schedule.map_or(default, |it| it.audience);
            let audience = sharing.audience.take().unwrap_or(earlier);
            let link = sharing.link;
            (audience != Audience::Private).then_some(Schedule { at, audience, link })
        }
    };
    set(tx, video, record, schedule);
    Ok(())
}

/// Replaces the schedule of a video. If that is a change, it stores `record`.
pub(crate) fn set(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut Video,
    new: Option<Schedule>,
) {
    if record.schedule == new {
        return;
    }
    if let Some(Schedule { at, .. }) = std::mem::replace(&mut record.schedule, new) {
        tx.db.delete(&key::Scheduled { at, video });
    }
    if let Some(Schedule { at, .. }) = new {
        tx.db.put(&key::Scheduled { at, video }, &());
    }
    tx.db.put(&key::VideoById { video }, record);
}

impl PublishDue {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let first = tx.db.list::<key::Scheduled>((), None).take(DUE_MAX);
        for (key, ()) in first.collect::<Result<Vec<_>, _>>()? {
            if key.at <= tx.stamp {
                release(tx, key.video)?;
            }
        }
        Ok(Reply::Done)
    }
}

fn release(tx: &mut Transaction<'_, impl View>, video: VideoId) -> Result<(), Error> {
    let mut record = video::named(&tx.db, video)?;
    let missing = || Fault(format!("video {video} is due but has no schedule"));
    let schedule = record.schedule.ok_or_else(missing)?;
    let author = record.author;
    set(tx, video, &mut record, None);
    if visibility::standing(&tx.db, author)?.state != UserState::Active
        || record.access.state == VideoState::TakenDown
    {
        return Ok(());
    }
    // Only once, and not for imports: otherwise schedules would fill the feeds without a quota.
    let is_new = record.origin == Origin::Upload;
    if is_new {
        dates::index(tx, author)?;
        dates::renew(tx, video, &mut record)?;
        let position = following::repost_position(tx.totals.videos, tx.next_sequence());
        record.origin = Origin::Released { position };
        tx.db.put(
            &key::ReleasedBy {
                author,
                position: Newest(position),
            },
            &video,
        );
        tx.emit(Event::VideoReleased { video, author });
    }
    let sharing = Sharing {
        audience: Some(schedule.audience),
        comments_off: None,
        link: schedule.link,
    };
    let access = sharing.applied_to(record.access);
    video::set_access(tx, video, &mut record, access)?;
    bar::check(tx, video)?;
    if is_new {
        notification::shown(tx, video, &record)?;
    }
    Ok(())
}
