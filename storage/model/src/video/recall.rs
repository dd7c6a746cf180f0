//! What the "for you" feed recalls after the [stored views](super::viewing) have expired.
//!
//! Sums for a video name no user, so they last as long as the video. The list of what a user has seen has no times and
//! no outcomes, and ends with the account or with a clearing of the history. The leader derives both from its index,
//! shortly before the views expire.
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::privacy::visibility::{UserState, VideoState};
use crate::time::Timestamp;
use crate::video::viewing::{Group, Signal};
use crate::video::{self, viewing};

/// The encoded ids of one [`Seen`] take at most this much, so the record stays within 8 kB.
const SEEN_BYTES_MAX: u32 = 7_990;
/// No [`Seen`] has space for more videos.
pub const SEEN_MAX: usize = 4_000;
/// Above this, both sums of a video are halved, so that later viewers still have weight.
pub(crate) const OUTCOMES_MAX: u32 = 2_000;

/// Sums over the impressions of one video.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcomes {
    pub impressions: u32,
    /// Those with a long view or a like.
    pub long: u32,
}

/// The videos that a user has seen, latest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen(pub Vec<VideoId>);

/// Puts videos at the head of users' lists. A repeat changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RememberSeen {
    /// With the [generation](viewing::Preferences::generation) in which they were seen.
    pub users: Vec<(UserId, u16, Seen)>,
}

/// Adds the outcomes of the batches after the first id, up to the second. Rejected with `JobTaken` unless the first
/// is [`remembered`], so that no batch is added twice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RememberOutcomes {
    pub batches: (Timestamp, Timestamp),
    pub videos: Vec<(VideoId, Outcomes)>,
}

/// Returns the id of the last batch that is included in the videos' [`outcomes`].
pub fn remembered(view: &impl View) -> Result<Timestamp, Fault> {
    Ok(view.read(&key::ViewsRemembered {})?.unwrap_or_default())
}

pub fn outcomes(view: &impl View, video: VideoId) -> Result<Outcomes, Fault> {
    Ok(view.read(&key::OutcomesOf { video })?.unwrap_or_default())
}

pub fn seen(view: &impl View, user: UserId) -> Result<Seen, Fault> {
    Ok(view.read(&key::SeenBy { user })?.unwrap_or_default())
}

/// Turns the skips of videos that the user has seen before into repeats. Otherwise the regulars of a small site would
/// wear down its best videos, by passing them again whenever their stored views have expired.
pub fn mark_repeats(view: &impl View, group: &mut Group) -> Result<(), Fault> {
    let is_skip = |it: &&mut (VideoId, Signal)| it.1 == Signal::Skipped;
    let mut skips = group.signals.iter_mut().filter(is_skip).peekable();
    if skips.peek().is_some() {
        let Seen(earlier) = seen(view, group.user)?;
        for (_, signal) in skips.filter(|it| earlier.contains(&it.0)) {
            *signal = Signal::Repeated;
        }
    }
    Ok(())
}

/// Deletes what `user` has seen.
pub(crate) fn forget(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    if tx.db.has(&key::SeenBy { user })? {
        tx.db.delete(&key::SeenBy { user });
    }
    Ok(())
}

/// Deletes the sums of `video`.
pub(crate) fn forget_video(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
) -> Result<(), Fault> {
    if tx.db.has(&key::OutcomesOf { video })? {
        tx.db.delete(&key::OutcomesOf { video });
    }
    Ok(())
}

impl RememberSeen {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        for (user, generation, Seen(latest)) in self.users {
            let record = tx.db.read(&key::UserById { user })?;
            if record.is_none_or(|it| it.standing.state == UserState::Deleted)
                || viewing::preferences(&tx.db, user)?.generation != generation
            {
                continue;
            }
            let Seen(earlier) = seen(&tx.db, user)?;
            let moved = BTreeSet::from_iter(&latest);
            let rest = earlier.iter().filter(|it| !moved.contains(it));
            let mut bytes = 0;
            let fitting = latest.iter().chain(rest).take_while(|it| {
                // A varint has seven bits in each byte.
                bytes += it.0.max(1).ilog2() / 7 + 1;
                bytes <= SEEN_BYTES_MAX
            });
            let list = Vec::from_iter(fitting.copied());
            if list != earlier {
                tx.db.put(&key::SeenBy { user }, &Seen(list));
            }
        }
        Ok(Reply::Done)
    }
}

impl RememberOutcomes {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let (after, until) = self.batches;
        let last = viewing::progress(&tx.db)?.last;
        if after != remembered(&tx.db)? || until <= after || until > last {
            return Err(Rejection::JobTaken.into());
        }
        let mut videos = Vec::with_capacity(self.videos.len());
        for (video, new) in self.videos {
            let stored = tx.db.read(&key::OutcomesOf { video })?;
            // The purge of a deleted video removes stored sums, but nothing may be added behind it.
            if stored.is_none()
                && video::record(&tx.db, video)?
                    .is_none_or(|it| it.access.state == VideoState::Deleted)
            {
                continue;
            }
            let mut sums = stored.unwrap_or_default();
            sums.impressions = sums.impressions.saturating_add(new.impressions);
            sums.long = sums.long.saturating_add(new.long);
            while sums.impressions.max(sums.long) > OUTCOMES_MAX {
                sums.impressions /= 2;
                sums.long /= 2;
            }
            tx.db.put(&key::OutcomesOf { video }, &sums);
            videos.push(video);
        }
        tx.db.put(&key::ViewsRemembered {}, &until);
        tx.emit(Event::OutcomesRemembered { videos });
        Ok(Reply::Done)
    }
}
