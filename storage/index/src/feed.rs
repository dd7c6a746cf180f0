//! The quality and trend of videos, similar videos and each user's history, derived from the stored batches of views.
//!
//! Quality and trend are exact functions of the indexed batches and the lasting sums. If all fit, they are the same on a node that has
//! followed the log for weeks and on one that has just started. For that, their counters are integers from which an
//! expired signal is subtracted, and a repeated signal replaces the earlier one.
//!
//! The signals of suspended and deleted users have no weight, nor have those for one's own videos.
#![expect(clippy::cast_possible_truncation, reason = "all are below 2^32")]
mod batches;
mod capacity;
mod catalog;
mod count;
mod entry;
mod quality;
mod rank;
mod recall;
mod similar;
mod taste;
mod trend;
mod tuning;
mod update;

use std::sync::OnceLock;

use hashbrown::{HashMap, HashSet};
use model::id::{UserId, VideoId};
use model::time::Timestamp;
use model::video::following::Source;
use model::video::viewing::{Group, Signal};
use smallvec::SmallVec;

pub use self::batches::UserBatches;
pub use self::catalog::Description;
use self::catalog::{Catalog, Video};
pub use self::count::Uncounted;
use self::entry::{
    APPROVAL, Entry, FIRST_VIEW, IMPRESSION, LONG_VIEW, REMEMBERED, VIEW, WEIGHT, candidates, roles,
};
pub use self::rank::{CANDIDATES_MIN, Reason, Request, VideoSet};
pub use self::recall::{Recall, Unremembered};
pub use self::taste::{SOURCES_MAX, Viewer};
pub use self::tuning::{SETTINGS, Tuning};

/// A long view links its video with this many of the user's previous ones, and with as many of the user's likes.
const LINKED: usize = 8;
/// The links of one video. A new one replaces the weakest.
const LINKS_MAX: usize = 32;
/// A user's further signals are dropped while this many are stored.
const USER_SIGNALS_MAX: usize = 10_000;
/// An index that lacks some of the stored signals scales that limit down, but leaves this much for one busy day.
const USER_SIGNALS_MIN: usize = 3_000;
/// The index ignores a user's signals beyond this many, because each costs time for all earlier ones. Only nodes that
/// do not know all of a user's signals can store so many.
const USER_INDEXED_MAX: usize = 2 * USER_SIGNALS_MAX;
/// The weight of a view at the epoch. Weights grow with time instead of fading.
const UNIT: f64 = (1 << 24) as f64;
/// The half-lives of a view in the trend: two hours, a day and a week.
const HALF_LIVES_S: [u64; 3] = [7_200, 86_400, 604_800];
/// The half-life of the links between videos.
const LINK_HALF_LIFE_S: u64 = HALF_LIVES_S[2];
/// The epoch advances after this many of the shortest half-life, so that no counter overflows.
const EPOCH_HALF_LIVES: u64 = 8;
const UNKNOWN: UserId = UserId(0);

/// The index behind the trending and for-you feeds.
#[derive(Debug, Default)]
pub struct FeedIndex {
    tuning: Tuning,
    /// The id of the last batch, which is also the time at which trends are compared.
    last: Timestamp,
    /// The batches up to this id have expired, or did not fit.
    expired: Timestamp,
    /// The batches up to this id are included in the lasting sums.
    remembered: Timestamp,
    epoch: Timestamp,
    /// Each user's signals, oldest first.
    users: HashMap<UserId, Vec<Entry>>,
    /// For each user with more than [`USER_INDEXED_MAX`] signals, the latest batch of which some were ignored.
    truncated: HashMap<UserId, Timestamp>,
    /// The number of entries in `users`.
    signals: u64,
    /// The number of signals in the state.
    stored: u64,
    /// The slots of the latest likes of `users`, however old they are.
    likes: HashMap<UserId, Vec<u32>>,
    catalog: Catalog,
    /// Those of `users` who are suspended or deleted.
    excluded: HashSet<UserId>,
    /// Each author's latest position in the following feed, and the video there.
    newest: HashMap<UserId, (u64, VideoId)>,
    /// The same for the positions of each user's reposts.
    reposts: HashMap<UserId, u64>,
    /// The best trends, computed on demand after each change.
    trending: OnceLock<Vec<(f64, (u32, VideoId))>>,
}

/// The settings and the epoch, which determine the weight of a signal.
type Scale = (Tuning, Timestamp);

impl FeedIndex {
    /// Lowers the bounds of the following feed's sources, and removes the empty ones.
    pub fn bound_sources(&self, sources: &mut Vec<Source>) {
        sources.retain_mut(|source| {
            let bound = match source.is_reposts {
                true => self.reposts.get(&source.user).copied(),
                false => self.newest.get(&source.user).map(|it| it.0),
            };
            bound.inspect(|it| source.bound = *it).is_some()
        });
    }

    /// Returns the last video that `author` has published. It may be hidden or deleted.
    fn newest_by(&self, author: UserId) -> Option<VideoId> {
        self.newest.get(&author).map(|it| it.1)
    }

    /// Adds a video that is newer than all others.
    pub fn publish(&mut self, video: VideoId, description: &Description<'_>) {
        self.catalog.push_newest(video);
        self.catalog.describe(video, description);
    }

    /// Lets the ranking reflect the preceding changes, and the ages of videos at the Unix time `now`.
    pub fn refresh(&mut self, now: Timestamp) {
        self.catalog.refresh(now);
    }

    /// Sets the latest likes of a user, with which the user's next views are linked.
    pub fn set_likes(&mut self, user: UserId, latest: &[VideoId]) {
        let slots = latest
            .iter()
            .take(LINKED)
            .map(|it| self.catalog.hold(*it))
            .collect();
        self.likes.insert(user, slots);
    }

    /// Adds a batch, whose id must not be less than that of any earlier one.
    pub fn add(&mut self, batch: Timestamp, groups: &[Group]) {
        self.rescale(self.tuning, batch.max(self.epoch));
        self.last = batch;
        self.trending = OnceLock::new();
        let remembered = REMEMBERED * u8::from(batch <= self.remembered);
        for group in groups {
            let mut entries = self.users.remove(&group.user).unwrap_or_default();
            let count = group.signals.len().min(USER_INDEXED_MAX - entries.len());
            if count < group.signals.len() {
                self.truncated.insert(group.user, batch);
            }
            // Doubling would waste a quarter of their memory.
            entries.reserve_exact(count);
            self.signals += count as u64;
            let signals = &group.signals[..count];
            let slots = Vec::from_iter(signals.iter().map(|it| self.catalog.hold(it.0)));
            let mut earlier = candidates(&entries, slots.iter().copied());
            for (&slot, &(_, signal)) in slots.iter().zip(signals) {
                let entry = Entry {
                    batch,
                    slot,
                    generation: group.generation,
                    signal,
                    flags: roles(signal) | self.weight(group.user, slot) | remembered,
                };
                self.push(group.user, &mut entries, &earlier, entry);
                earlier.push(entries.len() - 1);
            }
            self.users.insert(group.user, entries);
        }
    }

    /// Removes the batches up to the id `expired`. Links are left to fade.
    pub fn expire(&mut self, expired: Timestamp) {
        if expired > self.expired {
            self.remove_until(expired);
        }
    }

    fn remove_until(&mut self, expired: Timestamp) {
        self.expired = expired;
        self.trending = OnceLock::new();
        let scale = (self.tuning, self.epoch);
        self.users.retain(|_, entries| {
            let count = entries.iter().take_while(|it| it.batch <= expired).count();
            for entry in entries.drain(..count) {
                entry.count(&mut self.catalog, scale, -1);
            }
            self.signals -= count as u64;
            entries.shrink_to(entries.len() + entries.len() / 4);
            !entries.is_empty()
        });
        self.truncated.retain(|_, batch| *batch > expired);
        self.excluded.retain(|user| self.users.contains_key(user));
        self.likes.retain(|user, _| self.users.contains_key(user));
    }

    /// Removes the signals that need not be stored. A repeat only records that its video was seen again, unless all of
    /// `group` repeats the user's latest signals, or half of the limit per user is used.
    pub fn retain_new(&self, group: &mut Group) {
        let entries = self.entries(group.user);
        let latest = &entries[entries.len().saturating_sub(group.signals.len())..];
        let is_latest =
            |(video, _): &(VideoId, Signal)| latest.iter().any(|it| self.id(it.slot) == *video);
        let limit = self.user_limit();
        let keeps_repeats = entries.len() < limit / 2 && !group.signals.iter().all(is_latest);
        let slots = group
            .signals
            .iter()
            .filter_map(|it| self.catalog.find(it.0));
        let earlier = candidates(entries, slots);
        group.signals.retain_mut(|(video, signal)| {
            let key = (self.catalog.find(*video), group.generation);
            let old = earlier
                .iter()
                .map(|at| &entries[*at])
                .filter(|it| (Some(it.slot), it.generation) == key);
            let is_new = old.fold(roles(*signal), |new, it| new & !roles(it.signal)) != 0;
            if !is_new {
                *signal = Signal::Repeated;
            }
            is_new || keeps_repeats
        });
        let space = limit.saturating_sub(entries.len());
        group.signals.truncate(space);
    }

    /// Returns how many signals of one user this index may have. Without the scaling, a few accounts could push each
    /// other's signals out of a small index, and then store any number.
    fn user_limit(&self) -> usize {
        let scaled = (USER_SIGNALS_MAX as u64 * self.signals).checked_div(self.stored);
        scaled.map_or(USER_SIGNALS_MAX, |it| {
            (it as usize).clamp(USER_SIGNALS_MIN, USER_SIGNALS_MAX)
        })
    }

    /// Returns the videos that a user has watched, latest first, each with a unique, descending sort key.
    pub fn history(&self, user: UserId, generation: u16) -> impl Iterator<Item = (u64, VideoId)> {
        let entries = self.entries(user);
        let batches = entries.chunk_by(|one, next| one.batch == next.batch);
        let numbered = batches.flat_map(|batch| batch.iter().enumerate()).rev();
        numbered
            .filter(move |(_, it)| it.generation == generation && it.has(VIEW))
            .map(|(number, it)| ((it.batch.0 << 16) + number as u64, self.id(it.slot)))
    }

    /// Appends a signal to the user's `entries`, and counts it. Those of its video are among the positions `earlier`.
    fn push(
        &mut self,
        user: UserId,
        entries: &mut Vec<Entry>,
        earlier: &[usize],
        mut entry: Entry,
    ) {
        let scale = (self.tuning, self.epoch);
        let taken = roles(entry.signal);
        entry.count(&mut self.catalog, scale, 1);
        // Keeps the roles that no earlier signal had.
        let mut first = entry;
        for &at in earlier {
            let old = &mut entries[at];
            if old.slot == entry.slot && old.flags & taken != 0 {
                let flags = old.flags & (taken | WEIGHT | REMEMBERED);
                Entry { flags, ..*old }.count(&mut self.catalog, scale, -1);
                first.flags &= !(old.flags & taken);
                old.flags &= !taken;
            }
        }
        if first.has(WEIGHT | IMPRESSION) || first.has(WEIGHT | APPROVAL) {
            self.catalog.observe(entry.slot, first.has(APPROVAL));
        }
        self.link(user, first, entries, 1);
        if first.has(VIEW) {
            entry.flags |= FIRST_VIEW;
        }
        entries.push(entry);
    }

    /// Adds all signals of one user to the counters and links, or subtracts them.
    fn weigh(&mut self, user: UserId, entries: &[Entry], sign: i32) {
        for (index, entry) in entries.iter().enumerate() {
            entry.count(&mut self.catalog, (self.tuning, self.epoch), sign);
            self.link(user, *entry, &entries[..index], sign);
        }
    }

    /// Links the video of a long view with the latest of the user's `previous` ones, and with the user's latest likes.
    fn link(&mut self, user: UserId, entry: Entry, previous: &[Entry], sign: i32) {
        if !entry.has(WEIGHT | LONG_VIEW) {
            return;
        }
        let weight = growth(entry.batch, self.epoch, LINK_HALF_LIFE_S);
        let slot = entry.slot;
        let strength = (f64::from(sign) * weight) as f32;
        let latest = previous.iter().rev().take(8 * LINKED);
        let watched =
            latest.filter(|it| it.has(WEIGHT | LONG_VIEW) && it.generation == entry.generation);
        let mut others: SmallVec<u32, { 2 * LINKED }> =
            watched.take(LINKED).map(|it| it.slot).collect();
        for liked in self.likes.get(&user).into_iter().flatten() {
            if *liked != slot && !others.contains(liked) && !self.catalog[*liked].is_by(user) {
                others.push(*liked);
            }
        }
        for other in others {
            self.catalog[slot].link(other, strength);
            self.catalog[other].link(slot, strength);
        }
    }

    /// Returns [`WEIGHT`] or 0.
    fn weight(&self, user: UserId, slot: u32) -> u8 {
        WEIGHT * u8::from(!self.catalog[slot].is_by(user) && !self.excluded.contains(&user))
    }

    fn entries(&self, user: UserId) -> &[Entry] {
        self.users.get(&user).map_or(&[], Vec::as_slice)
    }

    fn id(&self, slot: u32) -> VideoId {
        self.catalog[slot].id
    }

    /// If the settings or the epoch of `now` differ, recomputes the trends and frees the unused videos.
    fn rescale(&mut self, tuning: Tuning, now: Timestamp) {
        let shortest_ms = 1_000 * HALF_LIVES_S[0];
        let epoch = Timestamp(now.0 - now.0 % (shortest_ms * EPOCH_HALF_LIVES));
        if tuning.like_weight == self.tuning.like_weight && epoch == self.epoch {
            self.tuning = tuning;
            return;
        }
        let fading = growth(self.epoch, epoch, LINK_HALF_LIFE_S).min(UNIT) as f32;
        self.tuning = tuning;
        self.epoch = epoch;
        self.trending = OnceLock::new();
        let videos = &mut self.catalog.videos;
        for video in videos.iter_mut() {
            video.trend = [0; 3];
            video.links.iter_mut().for_each(|it| it.1 *= fading);
        }
        for entry in self.users.values().flatten() {
            entry.count_trend(&mut videos[entry.slot as usize], (tuning, epoch), 1);
        }
        self.free_unused_videos();
    }

    /// Removes the links of the videos without signals or likes, and frees those that are not among the newest.
    fn free_unused_videos(&mut self) {
        let mut is_used = vec![false; self.catalog.videos.len()];
        for entry in self.users.values().flatten() {
            is_used[entry.slot as usize] = true;
        }
        for slot in self.likes.values().flatten() {
            is_used[*slot as usize] = true;
        }
        for slot in 0..is_used.len() as u32 {
            let video = &mut self.catalog[slot];
            video.links.retain(|(other, _)| is_used[*other as usize]);
            if !is_used[slot as usize] {
                video.is_used = false;
                video.links = Vec::new();
                self.catalog.free_if_unused(slot);
            }
        }
    }
}

impl Video {
    fn link(&mut self, other: u32, strength: f32) {
        if let Some(link) = self.links.iter_mut().find(|it| it.0 == other) {
            link.1 += strength;
            // What remains after the last contribution is subtracted is a rounding error.
            if link.1 < -strength / 100.0 {
                link.1 = 0.0;
            }
        } else if strength < 0.0 {
            // The link was replaced before.
        } else if self.links.len() < LINKS_MAX {
            self.links.push((other, strength));
        } else if let Some(weakest) = self.links.iter_mut().min_by_key(|it| it.1.to_bits()) {
            *weakest = (other, strength);
        }
    }
}

/// Keeps the `count` highest scores, in descending order. The higher `key` wins a tie.
fn keep_best<T>(scored: &mut Vec<(f64, T)>, count: usize, key: impl Fn(&T) -> u64) {
    let order = |one: &(f64, T), other: &(f64, T)| {
        let by_score = other.0.total_cmp(&one.0);
        by_score.then_with(|| key(&other.1).cmp(&key(&one.1)))
    };
    if scored.len() > count {
        scored.select_nth_unstable_by(count, order);
        scored.truncate(count);
    }
    scored.sort_unstable_by(order);
}

/// Returns the weight of a signal at `time`, relative to one at `epoch`.
fn growth(time: Timestamp, epoch: Timestamp, half_life_s: u64) -> f64 {
    ((time.0 as f64 - epoch.0 as f64) / (1e3 * half_life_s as f64)).exp2()
}
