//! What follows when an owner regains an account, by a password reset or by securing it.
//!
//! The state cannot tell a thief's commands from the owner's. So everything that would still take effect is stopped
//! without deleting anything that was stored, and the owner is shown what was stopped.
//!
//! Anybody who has the account can repeat this with codes of their own. Only a code from staff therefore renews
//! allowances without a limit.
use serde::{Deserialize, Serialize};

use crate::account::{quota, rename, ticket};
use crate::engine::key;
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::federation::member;
use crate::id::{UserId, VideoId};
use crate::moderation::queue::Queue;
use crate::moderation::{Subject, action, reversal};
use crate::privacy::visibility::{Access, Audience, VideoState};
use crate::social::post_alert::announcement;
use crate::social::relation;
use crate::time::Timestamp;
use crate::video::job::{self, Task};
use crate::video::media::{Need, Status};
use crate::video::statistics::DAY_MS;
use crate::video::{self, remix, schedule, upload};

/// How long the owner is shown what was stopped, in milliseconds. A recovery within this time adds to it.
pub const SHOWN_MS: u64 = 7 * DAY_MS;
/// Minimum log time between two renewals of a daily allowance without staff, in milliseconds.
pub const RENEWAL_INTERVAL_MS: u64 = 30 * DAY_MS;
/// Maximum length of [`Stopped::videos`].
pub const LISTED_VIDEOS_MAX: usize = 500;

/// The latest recovery of an account. It is removed when the account is deleted. All times are log times.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Regained {
    pub at: Timestamp,
    pub means: Means,
    pub stopped: Stopped,
    /// From when a recovery without staff renews the daily quotas again.
    pub next_quota_renewal: Timestamp,
    /// The same for the allowance of withdrawals from other servers.
    pub next_withdrawal_renewal: Timestamp,
}

/// How an account was regained. The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Means {
    /// A recovery code or a mailed code. The other ways to log in remain, including those that a thief has added.
    #[default]
    OwnCode,
    /// A code from an operator or an admin.
    StaffCode,
    /// [`super::SecureAccount`].
    Secured,
}

/// What would have taken effect after a recovery.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stopped {
    /// The first [`LISTED_VIDEOS_MAX`] of the videos that `video_count` counts. They may have been deleted since.
    pub videos: Vec<VideoId>,
    /// Videos that became or stay private: they were scheduled, or awaited processing or a review. Below level 15,
    /// also those under appeal.
    pub video_count: u64,
    /// Covers that were chosen but not made yet.
    pub covers: u64,
    /// Unfinished resumable uploads.
    pub uploads: u64,
    /// Unanswered requests to follow other users.
    pub follow_requests: u64,
}

/// Returns the latest recovery of `user`, if there was one from level 14 on.
pub fn latest(view: &impl View, user: UserId) -> Result<Option<Regained>, Fault> {
    view.read(&key::RegainedOf { user })
}

impl Regained {
    /// Returns whether it is less than [`SHOWN_MS`] old at the log time `now`.
    #[must_use]
    pub fn is_recent(&self, now: Timestamp) -> bool {
        now.0 < self.at.0.saturating_add(SHOWN_MS)
    }
}

/// Stops what the account has pending, and renews its allowances. It reads the record of each of the user's videos.
pub(super) fn apply(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    means: Means,
) -> Result<(), Error> {
    let mut record = latest(&tx.db, user)?.unwrap_or_default();
    if !record.is_recent(tx.now) {
        record.stopped = Stopped::default();
    }
    record.at = tx.now;
    record.means = means;
    record.stopped.stop_videos(tx, user)?;
    record.stopped.covers += cancel_covers(tx, user)?;
    record.stopped.uploads += upload::end_unfinished(tx, user)?;
    record.stopped.follow_requests += relation::withdraw_requests(tx, user)?;
    relation::approval::cancel(tx, user)?;
    announcement::cancel(tx, user)?;
    ticket::end_all(tx, user)?;

    let is_by_staff = means == Means::StaffCode;
    let next_renewal = Timestamp(tx.now.0.saturating_add(RENEWAL_INTERVAL_MS));
    if (is_by_staff || record.next_quota_renewal <= tx.now) && quota::renew(tx, user, is_by_staff)?
    {
        record.next_quota_renewal = next_renewal;
    }
    if (is_by_staff || record.next_withdrawal_renewal <= tx.now)
        && member::renew_allowance(tx, user)?
    {
        record.next_withdrawal_renewal = next_renewal;
    }
    if is_by_staff {
        action::allow_appeals_again(tx, user)?;
    }
    rename::allow_return(tx, user, is_by_staff)?;
    tx.db.put(&key::RegainedOf { user }, &record);
    Ok(())
}

/// Cancels the covers that `author` has chosen and that are not made yet. Returns their number.
pub(crate) fn cancel_covers(
    tx: &mut Transaction<'_, impl View>,
    author: UserId,
) -> Result<u64, Fault> {
    let mut chosen = Vec::new();
    for entry in job::list(&tx.db, Task::Cover, author) {
        let (id, queued) = entry?;
        if id.author != author {
            break;
        }
        if queued.cover_ms.is_some() {
            chosen.push(id);
        }
    }
    for &id in &chosen {
        job::cancel(tx, id)?;
        // The choice may have replaced the automatic job.
        if may_have_placeholder(&tx.db, id.video)? {
            job::enqueue(tx, id, None);
        }
    }
    Ok(chosen.len() as u64)
}

/// Returns whether a video needs transcoding to play everywhere, and still has its first cover.
///
/// The state does not say which covers are placeholders. Other videos normally have a real one, which must stay.
fn may_have_placeholder(view: &impl View, id: VideoId) -> Result<bool, Fault> {
    let media = video::record(view, id)?.and_then(|it| it.media);
    let former = view.list::<key::FormerFile>(id, None).next().transpose()?;
    Ok(former.is_none() && media.is_some_and(|it| it.original.need == Need::Playable))
}

/// Removes the record of a deleted user.
pub(crate) fn forget_user(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    if tx.db.has(&key::RegainedOf { user })? {
        tx.db.delete(&key::RegainedOf { user });
    }
    Ok(())
}

impl Stopped {
    fn stop_videos(
        &mut self,
        tx: &mut Transaction<'_, impl View>,
        author: UserId,
    ) -> Result<(), Fault> {
        let listed = tx.db.list::<key::PublishedBy>(author, None);
        let videos = listed.map(|entry| entry.map(|(key, ())| key.video.0));
        for id in videos.collect::<Result<Vec<_>, _>>()? {
            let mut record = video::named(&tx.db, id)?;
            if !appears_later(&tx.db, id, &record)? {
                continue;
            }
            let private = Access {
                audience: Audience::Private,
                link: 0,
                ..record.access
            };
            schedule::set(tx, id, &mut record, None);
            video::set_access(tx, id, &mut record, private)?;
            self.add_video(id);
        }
        Ok(())
    }

    fn add_video(&mut self, id: VideoId) {
        if self.videos.contains(&id) {
            return;
        }
        self.video_count += 1;
        if self.videos.len() < LISTED_VIDEOS_MAX {
            self.videos.push(id);
        }
    }
}

/// Returns whether a video can reach an audience without another command of its author.
///
/// From level 15 on, a published video whose takedown is appealed does not count: the appeal must be able to restore it.
fn appears_later(view: &impl View, id: VideoId, record: &Video) -> Result<bool, Fault> {
    if record.access.audience == Audience::Private {
        return Ok(record.schedule.is_some());
    }
    // An admin can repeat a job that has failed.
    let awaits_file = record
        .media
        .as_ref()
        .is_some_and(|it| it.status != Status::Ready || it.is_unavailable());
    let is_unfinished = || {
        Ok::<_, Fault>(awaits_file || remix::current_access(view, record)?.is_source_unavailable)
    };
    Ok(match record.access.state {
        VideoState::Live => is_unfinished()?,
        VideoState::Held => true,
        VideoState::TakenDown => match view.read(&Subject::Video(id).in_force())? {
            Some(takedown) if view.has(&Queue::Appeals.key(takedown))? => {
                level::of(view)? < level::V0_14
                    || reversal::was_held(view, takedown)?
                    || is_unfinished()?
            }
            _ => false,
        },
        VideoState::Deleted => false,
    })
}
