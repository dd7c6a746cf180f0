//! What users have watched, and their preferences for the "for you" feed.
//!
//! A node gathers views and proposes them as one [`RecordViews`], which is stored as one value. Batches may repeat a
//! view. The leader removes the repeats, and adds the rest to the videos with [`CountViews`].
use serde::{Deserialize, Serialize};

use crate::cluster::setting::{self, SettingKind, SettingSpec};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Key as _};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::privacy::erasure;
use crate::privacy::visibility::{Context, VideoState};
use crate::time::Timestamp;
use crate::video::{self, recall, statistics};

/// The maximum number of signals that a node puts into one batch. A [`CountViews`] names at most twice as many videos.
pub const BATCH_MAX: usize = 5_000;
/// Applies from [`level::V0_13`].
pub(crate) const STORED_MAX: SettingSpec = SettingSpec {
    name: "feed.views_max",
    kind: SettingKind::Number {
        min: 10_000,
        max: 1_000_000_000,
    },
    unit: "views",
    default: Some("50000000"),
    purpose: "The number of stored views, skips and likes above which the oldest expire early. Each takes about 10 \
              bytes on every disk.",
};
/// The limit before that level.
const STORED_MAX_V0_12: u64 = 5_000_000;
/// The watch time of a long view, as in the KuaiRand data set.
pub const LONG_VIEW_MS: u64 = 18_000;
/// The watch time that counts as a view.
const VIEW_MS: u64 = 3_000;
/// A play is complete if it lacks at most one part in this many, because a player's clock stops before the end.
const COMPLETE_PARTS: u64 = 50;
const DISMISSED_MAX: usize = 1_000;
const RETENTION_MS_MAX: u64 = 30 * 86_400_000;

/// What a user did with a video. The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Signal {
    /// Seen, but too briefly to count as a view.
    Skipped,
    /// A long view: it reached the end of the video or [`LONG_VIEW_MS`]. Before level 12: any view.
    Watched,
    Liked,
    /// A view that is not long. Since level 12.
    LeftEarly,
    /// Seen again, with no better outcome than one that is stored. Since level 12.
    Repeated,
}

/// The signals of one user in a batch, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    pub user: UserId,
    /// The user's [`Preferences::generation`] when the signals arrived.
    pub generation: u16,
    pub signals: Vec<(VideoId, Signal)>,
}

/// A stored batch. Its id is the request time, raised if necessary to make it unique.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The leader's clock.
    pub created: Timestamp,
    pub groups: Vec<Group>,
}

/// The bounds of the stored batches, by their ids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The number of stored signals.
    pub stored: u64,
    /// The batches up to this one are deleted.
    pub expired: Timestamp,
    /// The batches up to this one are included in the view counts.
    pub counted: Timestamp,
    pub last: Timestamp,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preferences {
    /// How often the history was cleared, wrapping around. Groups of other generations are hidden.
    pub generation: u16,
    pub is_unpersonalized: bool,
    /// The latest 1,000 videos in which the user is not interested, oldest first.
    pub dismissed: Vec<VideoId>,
    /// Likes up to this sequence number preceded the last clearing, and do not count for the user's taste. This field
    /// came with version 2.
    pub cleared: u64,
}

/// Stores a batch. The proposing node has authenticated the users and applied the visibility rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordViews {
    pub groups: Vec<Group>,
    /// The plays of the same period. Unlike views, they would count again if they were repeated.
    #[serde(skip)]
    pub plays: Option<statistics::PlayList>,
}

/// Adds the views of the batches after the first id, up to the second. Rejected with `JobTaken` unless the first is
/// [`Progress::counted`], so that no batch is counted twice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountViews {
    pub batches: (Timestamp, Timestamp),
    pub views: Vec<(VideoId, u64)>,
}

/// Changes the actor's [`Preferences`]. The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TuneFeed {
    Personalize(bool),
    Dismiss(VideoId),
    Undismiss(VideoId),
    ClearHistory,
}

/// The actor replaces the words and hashtags that the actor's feeds omit. They are already checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MuteWords {
    pub words: Vec<String>,
    /// A [`TuneFeed::Personalize`] of the same request.
    pub personalize: Option<bool>,
}

pub fn muted_words(view: &impl View, user: UserId) -> Result<Vec<String>, Fault> {
    Ok(view.read(&key::MutedWordsOf { user })?.unwrap_or_default())
}

pub fn progress(view: &impl View) -> Result<Progress, Fault> {
    Ok(view.read(&key::ViewProgress {})?.unwrap_or_default())
}

pub fn preferences(view: &impl View, user: UserId) -> Result<Preferences, Fault> {
    Ok(view.read(&key::FeedOf { user })?.unwrap_or_default())
}

/// Returns the batches after the id `after`, oldest first.
pub fn batches(
    view: &impl View,
    after: Timestamp,
) -> impl Iterator<Item = Result<(key::ViewBatch, Batch), Fault>> {
    view.list_from((), key::ViewBatch::prefix(after.0.saturating_add(1)))
}

/// Returns how long a batch is stored, in milliseconds: 6 days with the default erasure deadline. A backup keeps it
/// for another three quarters of the deadline at most, so a view is in no file when the deadline has passed.
pub fn retention_ms(view: &impl View) -> Result<u64, Fault> {
    Ok((erasure::deadline_ms(view)? / 5).min(RETENTION_MS_MAX))
}

/// Returns the number of stored signals above which the oldest batches expire early.
pub fn stored_max(view: &impl View) -> Result<u64, Fault> {
    match level::of(view)? {
        level::V0_13.. => setting::applied(view, &STORED_MAX),
        _ => Ok(STORED_MAX_V0_12),
    }
}

/// Returns the number of signals in `groups`.
#[must_use]
pub fn size(groups: &[Group]) -> u64 {
    groups.iter().map(|it| it.signals.len() as u64).sum()
}

/// Deletes at most `limit` expired batches, and returns their number.
pub(crate) fn sweep(tx: &mut Transaction<'_, impl View>, limit: usize) -> Result<usize, Fault> {
    let Some(mut progress) = tx.db.read(&key::ViewProgress {})? else {
        return Ok(0);
    };
    let retention_ms = retention_ms(&tx.db)?;
    let stored_max = stored_max(&tx.db)?;
    let mut due = Vec::new();
    for entry in batches(&tx.db, progress.expired).take(limit) {
        let (key, batch) = entry?;
        // An early expiry must not lose views that have yet to be counted.
        let may_expire_early = key.id <= progress.counted || !tx.has_v0_13();
        let is_excess = progress.stored > stored_max && may_expire_early;
        if key.id.0 + retention_ms > tx.request_time.0 && !is_excess {
            break;
        }
        progress.stored = progress.stored.saturating_sub(size(&batch.groups));
        progress.expired = key.id;
        due.push(key);
    }
    if !due.is_empty() {
        due.iter().for_each(|key| tx.db.delete(key));
        if tx.has_v0_10() && progress.expired > progress.counted {
            statistics::take(tx, (progress.counted, progress.expired))?;
        }
        store(tx, progress);
    }
    Ok(due.len())
}

/// Hides the user's stored signals, and forgets what the user has seen.
pub(crate) fn clear(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    let mut preferences = preferences(&tx.db, user)?;
    preferences.generation = preferences.generation.wrapping_add(1);
    if tx.has_v0_10() {
        preferences.cleared = tx.totals.sequence;
    }
    tx.db.put(&key::FeedOf { user }, &preferences);
    tx.emit(Event::HistoryCleared { user });
    recall::forget(tx, user)
}

fn store(tx: &mut Transaction<'_, impl View>, progress: Progress) {
    tx.db.put(&key::ViewProgress {}, &progress);
    tx.emit(Event::ViewsChanged);
}

impl Signal {
    /// Classifies a play. A view takes `VIEW_MS` or half of the duration, which is `None` if unknown.
    #[must_use]
    pub fn of_play(watched_ms: u64, duration_ms: Option<u64>) -> Self {
        let end_ms = duration_ms.filter(|it| *it > 0).unwrap_or(u64::MAX);
        if watched_ms < duration_ms.map_or(VIEW_MS, |it| VIEW_MS.min(it / 2)) {
            Self::Skipped
        } else if watched_ms < LONG_VIEW_MS.min(end_ms - end_ms / COMPLETE_PARTS) {
            Self::LeftEarly
        } else {
            Self::Watched
        }
    }

    /// Returns whether it counts in `view_count` and appears in the history.
    #[must_use]
    pub fn is_view(self) -> bool {
        matches!(self, Self::Watched | Self::LeftEarly)
    }
}

impl Group {
    #[must_use]
    pub fn new(user: UserId, generation: u16, signals: Vec<(VideoId, Signal)>) -> Self {
        Self {
            user,
            generation,
            signals,
        }
    }
}

impl RecordViews {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut progress = progress(&tx.db)?;
        let created = tx.stamp;
        let groups = self.groups;
        let id = tx.request_time.max(Timestamp(progress.last.0 + 1));
        progress.last = id;
        progress.stored += size(&groups);
        tx.db
            .put(&key::ViewBatch { id }, &Batch { created, groups });
        if let Some(plays) = &self.plays {
            tx.db.put(&key::PlayBatch { id }, plays);
        }
        store(tx, progress);
        Ok(Reply::Done)
    }
}

impl CountViews {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut progress = progress(&tx.db)?;
        let (after, until) = self.batches;
        if after != progress.counted || !(after..=progress.last).contains(&until) {
            return Err(Rejection::JobTaken.into());
        }

        let mut plays = statistics::take(tx, self.batches)?;
        let mut counted: Vec<_> = self
            .views
            .into_iter()
            .map(|(id, views)| (id, views, plays.remove(&id)))
            .collect();
        counted.extend(plays.into_iter().map(|(id, plays)| (id, 0, Some(plays))));
        for (id, views, plays) in counted {
            if let Some(record) =
                video::record(&tx.db, id)?.filter(|it| it.access.state != VideoState::Deleted)
            {
                let plays = plays.unwrap_or_default();
                tx.count_video(id, |counts| {
                    counts.view_count += views;
                    counts.guest_play_count += plays.guests;
                    Ok(())
                })?;
                if tx.has_v0_10() {
                    statistics::add(tx, id, views, &plays)?;
                }
                if record.media.as_ref().is_some_and(|it| it.is_current) {
                    video::ladder::queue_missing(tx, id, &record)?;
                }
            }
        }
        progress.counted = until;
        store(tx, progress);
        Ok(Reply::Done)
    }
}

impl MuteWords {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let key = key::MutedWordsOf { user: tx.actor()? };
        match self.words.is_empty() {
            true => tx.db.delete(&key),
            false => tx.db.put(&key, &self.words),
        }
        self.personalize
            .map_or(Ok(Reply::Done), |it| TuneFeed::Personalize(it).apply(tx))
    }
}

impl TuneFeed {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        let mut preferences = preferences(&tx.db, user)?;
        let dismissed = &mut preferences.dismissed;
        match self {
            Self::Personalize(is_on) => preferences.is_unpersonalized = !is_on,
            Self::Dismiss(video) => {
                tx.visible_video(user, video, Context::Direct)?;
                dismissed.retain(|it| *it != video);
                dismissed.push(video);
                dismissed.drain(..dismissed.len().saturating_sub(DISMISSED_MAX));
            }
            Self::Undismiss(video) => dismissed.retain(|it| *it != video),
            Self::ClearHistory => return Ok(clear(tx, user).map(|()| Reply::Done)?),
        }
        tx.db.put(&key::FeedOf { user }, &preferences);
        Ok(Reply::Done)
    }
}
