//! Moves what the feed must not forget from the stored views into the [lasting records](model::video::recall).
//!
//! A signal counts for quality either by itself or in the sums of its video, never in both. It moves as late as
//! possible, because the sums cannot drop the signals of an account that is suspended afterwards.
use std::collections::{BTreeMap, BTreeSet};

use hashbrown::HashSet;
use model::engine::view::View;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::time::{self, Timestamp};
use model::video::recall::{self, Outcomes, RememberOutcomes, RememberSeen, SEEN_MAX, Seen};
use model::video::viewing::{self, BATCH_MAX};

use super::FeedIndex;
use super::entry::REMEMBERED;

/// Batches are remembered in the last part of this many of their time in the index, but at least this long before
/// they expire. The leader sweeps every 30 s.
const LEAD_SHARE: u64 = 8;
const LEAD_MS_MIN: u64 = 120_000;
/// One step ends after about this many signals, videos or users, which bounds the work of its commands.
const SIGNALS_MAX: usize = 10 * BATCH_MAX;
const VIDEOS_MAX: usize = BATCH_MAX / 2;
const USERS_MAX: usize = 1_000;
/// The users in one [`RememberSeen`].
const LISTS_MAX: usize = 10;

/// The oldest batches that are not remembered yet, and will expire soon.
#[derive(Debug)]
pub struct Unremembered {
    batches: (Timestamp, Timestamp),
    /// With their current generations.
    users: BTreeMap<UserId, u16>,
}

/// What a leader has stored of each user. One write takes all of a user's indexed signals, so it lasts for days.
#[derive(Debug, Default)]
pub struct Recall {
    /// The batch up to which the user's list is complete. Without an entry, the list is written again.
    listed: BTreeMap<UserId, Timestamp>,
}

impl Unremembered {
    /// Returns the next step, if one is due. `unindexed` is [`FeedIndex::expired`].
    pub fn read(view: &impl View, unindexed: Timestamp) -> Result<Option<Self>, Fault> {
        let after = recall::remembered(view)?;
        let now = time::request_time(view)?.0;
        // Signals leave early if the state or the index is full.
        let reach_ms = viewing::retention_ms(view)?.min(now.saturating_sub(unindexed.0));
        let lead_ms = (reach_ms / LEAD_SHARE).max(LEAD_MS_MIN);
        let is_due = |id: Timestamp, lead_ms: u64| id.0 + reach_ms <= now + lead_ms;
        let mut until = None;
        let mut signals = 0;
        let mut videos = HashSet::new();
        let mut users = BTreeSet::new();
        for entry in viewing::batches(view, after.max(unindexed)) {
            let (key, batch) = entry?;
            // A step begins a little later than it may, so that it takes many batches.
            if !is_due(key.id, until.map_or(lead_ms * 3 / 4, |_| lead_ms)) {
                break;
            }
            until = Some(key.id);
            for group in &batch.groups {
                users.insert(group.user);
                signals += group.signals.len();
                videos.extend(group.signals.iter().map(|it| it.0));
            }
            if signals >= SIGNALS_MAX || videos.len() >= VIDEOS_MAX || users.len() >= USERS_MAX {
                break;
            }
        }
        let Some(until) = until else {
            return Ok(None);
        };
        let users = users
            .into_iter()
            .map(|user| Ok((user, viewing::preferences(view, user)?.generation)));
        Ok(Some(Self {
            batches: (after, until),
            users: users.collect::<Result<_, Fault>>()?,
        }))
    }
}

impl Recall {
    /// Returns the commands for `step`, of which the last must be proposed last. `index` must be at least as recent
    /// as the view that was read. If a command fails, drop `self`.
    pub fn commands(
        &mut self,
        index: &FeedIndex,
        step: &Unremembered,
    ) -> (Vec<RememberSeen>, RememberOutcomes) {
        let (after, until) = step.batches;
        self.listed.retain(|_, batch| *batch >= until);
        let mut sums = BTreeMap::<VideoId, Outcomes>::new();
        let mut lists = Vec::new();
        for (&user, &generation) in &step.users {
            let entries = index.entries(user);
            let later = &entries[entries.partition_point(|it| it.batch <= after)..];
            for entry in later.iter().take_while(|it| it.batch <= until) {
                let [is_impression, is_long] = entry.outcome();
                if is_impression || is_long {
                    let sum = sums.entry(index.id(entry.slot)).or_default();
                    sum.impressions += u32::from(is_impression);
                    sum.long += u32::from(is_long);
                }
            }
            if self.listed.contains_key(&user) {
                continue;
            }
            self.listed.insert(user, index.last);
            let mut known = HashSet::new();
            let latest = later
                .iter()
                .rev()
                .filter(|it| it.generation == generation && known.insert(it.slot));
            let videos = Vec::from_iter(latest.take(SEEN_MAX).map(|it| index.id(it.slot)));
            if !videos.is_empty() {
                lists.push((user, generation, Seen(videos)));
            }
        }
        let seen = lists
            .chunks(LISTS_MAX)
            .map(|it| RememberSeen { users: it.to_vec() });
        let outcomes = RememberOutcomes {
            batches: step.batches,
            videos: Vec::from_iter(sums),
        };
        (seen.collect(), outcomes)
    }
}

impl FeedIndex {
    /// Reads the sums of a video, if it is indexed.
    pub(super) fn read_outcomes(&mut self, view: &impl View, video: VideoId) -> Result<(), Fault> {
        if let Some(slot) = self.catalog.find(video) {
            self.catalog
                .set_lasting(slot, recall::outcomes(view, video)?);
        }
        Ok(())
    }

    /// Replaces the outcomes of the signals that were just remembered by the new sums of `videos`.
    pub(super) fn follow_outcomes(
        &mut self,
        view: &impl View,
        videos: &[VideoId],
    ) -> Result<(), Fault> {
        videos
            .iter()
            .try_for_each(|it| self.read_outcomes(view, *it))?;
        let until = recall::remembered(view)?;
        let after = std::mem::replace(&mut self.remembered, until);
        for entries in self.users.values_mut() {
            let later = entries.iter_mut().skip_while(|it| it.batch <= after);
            for entry in later.take_while(|it| it.batch <= until) {
                self.catalog
                    .change(entry.slot, |video| entry.count_outcome(video, -1));
                entry.flags |= REMEMBERED;
            }
        }
        Ok(())
    }
}
