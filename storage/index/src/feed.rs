//! Trends, similar videos and each user's history, derived from the stored batches of views.
//!
//! The trend is an exact function of the stored batches, so it is the same on a node that has followed the log for
//! weeks and on one that has just started. For that, its counters are integers from which an expired signal is
//! subtracted, and a repeated signal replaces the earlier one.
//!
//! The signals of suspended and deleted users have no weight, nor have those for one's own videos.
#![expect(clippy::cast_possible_truncation, reason = "all are below 2^32")]
mod rank;
mod tuning;

use std::collections::{BTreeMap, VecDeque};
use std::sync::OnceLock;

use hashbrown::{HashMap, HashSet};
use model::engine::event::Event;
use model::engine::key;
use model::engine::read::Read as _;
use model::engine::view::View;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::privacy::visibility::UserState;
use model::time::Timestamp;
use model::video::viewing::{self, BATCH_MAX, CountViews, Group, Signal};

pub use self::rank::{Reason, VideoSet, Viewer};
pub use self::tuning::{SETTINGS, Tuning};
use crate::Index;

/// A view links its video with this many of the user's previous ones.
const LINKED: usize = 8;
/// The links of one video. A new one replaces the weakest.
const LINKS_MAX: usize = 32;
/// A user's further signals are dropped while this many are stored.
const USER_SIGNALS_MAX: usize = 10_000;
/// The weight of a view at the epoch. Weights grow with time instead of fading.
const UNIT: f64 = (1 << 24) as f64;
/// The epoch advances after this many of the shortest half-life, so that no counter overflows.
const EPOCH_HALF_LIVES: u64 = 8;
/// More uncounted views than this wait for [`COUNT_DELAY_MS`], so that a popular video needs one write for many.
const COUNT_AT_ONCE_MAX: usize = 200;
const COUNT_DELAY_MS: u64 = 60_000;
const UNKNOWN: UserId = UserId(0);

/// The index behind the trending and for-you feeds.
#[derive(Debug, Default)]
pub struct FeedIndex {
    tuning: Tuning,
    /// The id of the last batch, which is also the time at which trends are compared.
    last: Timestamp,
    expired: Timestamp,
    counted: Timestamp,
    epoch: Timestamp,
    /// Each user's signals, oldest first.
    users: HashMap<UserId, Vec<Entry>>,
    /// Those of `users` who are suspended or deleted.
    excluded: HashSet<UserId>,
    /// The position of each video in `videos`.
    slots: HashMap<VideoId, u32>,
    videos: Vec<Video>,
    free_slots: Vec<usize>,
    /// The first views in each batch after `counted`.
    uncounted: VecDeque<(Timestamp, Vec<VideoId>)>,
    /// An upper bound of each author's video ids, for the following feed.
    newest: HashMap<UserId, VideoId>,
    /// The best trends, computed on demand after each change.
    trending: OnceLock<Vec<(f64, (u32, VideoId))>>,
}

/// The settings and the epoch, which determine the weight of a signal.
type Scale = (Tuning, Timestamp);

#[derive(Clone, Copy, Debug)]
struct Entry {
    batch: Timestamp,
    slot: u32,
    generation: u16,
    signal: Signal,
    has_weight: bool,
}

#[derive(Debug)]
struct Video {
    id: VideoId,
    /// [`UNKNOWN`] if the index does not follow a state.
    author: UserId,
    /// One counter for each half-life.
    trend: [u64; 3],
    links: Vec<(u32, f32)>,
}

impl Index for FeedIndex {
    fn build(view: &impl View) -> Result<Self, Fault> {
        let mut index = Self::default();
        for entry in view.list::<key::PublishedBy>((), None) {
            let (key, ()) = entry?;
            index.newest.entry(key.author).or_insert(key.video.0);
        }
        index.update(view, &[Event::ViewsChanged])?;
        Ok(index)
    }

    fn update(&mut self, view: &impl View, events: &[Event]) -> Result<(), Fault> {
        for event in events {
            if let Event::VideoPublished { video, author } = *event {
                self.newest.insert(author, video);
            }
            if let Event::StandingChanged { user, .. } = *event
                && self.users.contains_key(&user)
            {
                self.read_standing(view, user)?;
            }
        }
        let is_relevant = |it| matches!(it, &Event::ViewsChanged | &Event::SettingsChanged);
        if !events.iter().any(is_relevant) {
            return Ok(());
        }
        let progress = viewing::progress(view)?;
        self.rescale(Tuning::read(view)?, progress.last);
        self.counted = progress.counted;
        for entry in viewing::batches(view, self.last.max(progress.expired)) {
            let (key, batch) = entry?;
            for group in &batch.groups {
                self.read_owners(view, group)?;
            }
            self.add(key.id, &batch.groups);
        }
        self.last = progress.last;
        self.expire(progress.expired);
        let done = progress.counted.max(progress.expired);
        self.uncounted.retain(|(batch, _)| *batch > done);
        Ok(())
    }

    fn is_slow(events: &[Event]) -> bool {
        events.iter().any(|it| {
            matches!(
                it,
                Event::ViewsChanged | Event::SettingsChanged | Event::StandingChanged { .. }
            )
        })
    }
}

impl FeedIndex {
    /// Lowers the bounds of [`model::video::feed::followed`] users, and removes those without videos.
    pub fn bound_authors(&self, authors: &mut Vec<(VideoId, UserId)>) {
        authors.retain_mut(|(bound, author)| {
            self.newest
                .get(author)
                .inspect(|it| *bound = **it)
                .is_some()
        });
    }

    /// Adds a batch, whose id must not be less than that of any earlier one.
    pub fn add(&mut self, batch: Timestamp, groups: &[Group]) {
        self.rescale(self.tuning, batch.max(self.epoch));
        (self.last, self.trending) = (batch, OnceLock::new());
        let scale = (self.tuning, self.epoch);
        let strength = growth(batch, self.epoch, self.tuning.similar_half_life_s) as f32;
        let mut viewed = Vec::new();
        for group in groups {
            let mut entries = self.users.remove(&group.user).unwrap_or_default();
            // Doubling would waste a quarter of their memory.
            entries.reserve_exact(group.signals.len());
            for &(video, signal) in &group.signals {
                let (slot, generation) = (self.slot(video), group.generation);
                let has_weight = self.has_weight(group.user, slot);
                if let Some(at) = position(&entries, slot, signal) {
                    entries[at].count(&mut self.videos, scale, u64::wrapping_sub);
                    // It has no weight now, but is still stored, and so counts against the user's limit.
                    entries[at].signal = Signal::Skipped;
                } else if signal == Signal::Watched {
                    viewed.push(video);
                    if has_weight {
                        self.link(slot, &entries, strength);
                    }
                }
                let entry = Entry {
                    batch,
                    slot,
                    generation,
                    signal,
                    has_weight,
                };
                entry.count(&mut self.videos, scale, u64::wrapping_add);
                entries.push(entry);
            }
            self.users.insert(group.user, entries);
        }
        if batch > self.counted && !viewed.is_empty() {
            self.uncounted.push_back((batch, viewed));
        }
    }

    /// Removes the batches up to the id `expired`. Links are left to fade.
    pub fn expire(&mut self, expired: Timestamp) {
        if expired <= self.expired {
            return;
        }
        (self.expired, self.trending) = (expired, OnceLock::new());
        let scale = (self.tuning, self.epoch);
        self.users.retain(|_, entries| {
            let count = entries.iter().take_while(|it| it.batch <= expired).count();
            for entry in entries.drain(..count) {
                entry.count(&mut self.videos, scale, u64::wrapping_sub);
            }
            entries.shrink_to(2 * entries.len());
            !entries.is_empty()
        });
        self.excluded.retain(|user| self.users.contains_key(user));
    }

    /// Removes the signals that need not be stored: repeats, and those beyond the limit per user.
    pub fn retain_new(&self, group: &mut Group) {
        let entries = self.users.get(&group.user).map_or(&[][..], Vec::as_slice);
        group.signals.retain(|(video, signal)| {
            let slot = self.slots.get(video);
            let old = slot.and_then(|slot| position(entries, *slot, *signal));
            old.is_none_or(|at| entries[at].generation != group.generation)
        });
        let space = USER_SIGNALS_MAX.saturating_sub(entries.len());
        group.signals.truncate(space);
    }

    /// Returns the videos that a user has watched, latest first, each with a unique, descending sort key.
    pub fn history(&self, user: UserId, generation: u16) -> impl Iterator<Item = (u64, VideoId)> {
        let entries = self.users.get(&user).map_or(&[][..], Vec::as_slice);
        let batches = entries.chunk_by(|one, next| one.batch == next.batch);
        let numbered = batches.flat_map(|batch| batch.iter().enumerate()).rev();
        numbered
            .filter(move |(_, it)| it.generation == generation && it.signal == Signal::Watched)
            .map(|(number, it)| ((it.batch.0 << 16) + number as u64, self.id(it.slot)))
    }

    /// Returns the command that counts the next views, if that is due at the request time `now`.
    #[must_use]
    pub fn due_counts(&self, now: Timestamp) -> Option<CountViews> {
        let waiting: usize = self.uncounted.iter().map(|it| it.1.len()).sum();
        let mut until = self.uncounted.front()?.0;
        if waiting > COUNT_AT_ONCE_MAX && now.0 < until.0 + COUNT_DELAY_MS {
            return None;
        }
        let mut views = BTreeMap::new();
        for (batch, videos) in &self.uncounted {
            if views.len() >= BATCH_MAX {
                break;
            }
            until = *batch;
            for video in videos {
                *views.entry(*video).or_default() += 1;
            }
        }
        let (batches, views) = ((self.counted, until), views.into_iter().collect());
        Some(CountViews { batches, views })
    }

    /// Reads the standing of a new user, and the authors of new videos.
    fn read_owners(&mut self, view: &impl View, group: &Group) -> Result<(), Fault> {
        if !self.users.contains_key(&group.user) {
            self.read_standing(view, group.user)?;
        }
        for &(video, _) in &group.signals {
            let slot = self.slot(video) as usize;
            if self.videos[slot].author == UNKNOWN {
                self.videos[slot].author =
                    model::video::record(view, video)?.map_or(UNKNOWN, |it| it.author);
            }
        }
        Ok(())
    }

    /// Removes or restores the weight of a user's signals, according to the user's current standing.
    fn read_standing(&mut self, view: &impl View, user: UserId) -> Result<(), Fault> {
        let record = view.read(&key::UserById { user })?;
        let is_excluded = record.is_some_and(|it| it.standing.state != UserState::Active);
        let is_changed = if is_excluded {
            self.excluded.insert(user)
        } else {
            self.excluded.remove(&user)
        };
        if is_changed && let Some(mut entries) = self.users.remove(&user) {
            self.weigh(&entries, u64::wrapping_sub, -1.0);
            for entry in &mut entries {
                entry.has_weight = self.has_weight(user, entry.slot);
            }
            self.weigh(&entries, u64::wrapping_add, 1.0);
            self.users.insert(user, entries);
            self.trending = OnceLock::new();
        }
        Ok(())
    }

    /// Adds all signals of one user to the trends and links, or subtracts them.
    fn weigh(&mut self, entries: &[Entry], step: fn(u64, u64) -> u64, sign: f32) {
        for (index, entry) in entries.iter().enumerate() {
            entry.count(&mut self.videos, (self.tuning, self.epoch), step);
            if entry.has_weight && entry.signal == Signal::Watched {
                let strength =
                    growth(entry.batch, self.epoch, self.tuning.similar_half_life_s) as f32;
                self.link(entry.slot, &entries[..index], sign * strength);
            }
        }
    }

    /// Links a watched video with the latest of the user's `previous` ones.
    fn link(&mut self, slot: u32, previous: &[Entry], strength: f32) {
        let latest = previous.iter().rev().take(8 * LINKED);
        for other in latest
            .filter(|it| it.has_weight && it.signal == Signal::Watched)
            .take(LINKED)
        {
            self.videos[slot as usize].link(other.slot, strength);
            self.videos[other.slot as usize].link(slot, strength);
        }
    }

    fn has_weight(&self, user: UserId, slot: u32) -> bool {
        let author = self.videos[slot as usize].author;
        (author == UNKNOWN || author != user) && !self.excluded.contains(&user)
    }

    fn id(&self, slot: u32) -> VideoId {
        self.videos[slot as usize].id
    }

    fn slot(&mut self, id: VideoId) -> u32 {
        *self.slots.entry(id).or_insert_with(|| {
            let (trend, links) = Default::default();
            let slot = self.free_slots.pop().unwrap_or(self.videos.len());
            match self.videos.get_mut(slot) {
                Some(free) => (free.id, free.author) = (id, UNKNOWN),
                None => self.videos.push(Video {
                    id,
                    author: UNKNOWN,
                    trend,
                    links,
                }),
            }
            slot as u32
        })
    }

    /// If the settings or the epoch of `now` differ, recomputes the trends and frees the videos without signals.
    fn rescale(&mut self, tuning: Tuning, now: Timestamp) {
        let half_lives = tuning.half_lives_s.into_iter();
        let shortest_ms = 1_000 * half_lives.fold(tuning.similar_half_life_s, u64::min);
        let epoch = Timestamp(now.0 - now.0 % (shortest_ms * EPOCH_HALF_LIVES));
        let weights = |it: Tuning| (it.half_lives_s, it.like_weight);
        if (weights(tuning), epoch) == (weights(self.tuning), self.epoch) {
            self.tuning = tuning;
            return;
        }
        let fading = growth(self.epoch, epoch, tuning.similar_half_life_s).min(UNIT) as f32;
        (self.tuning, self.epoch, self.trending) = (tuning, epoch, OnceLock::new());
        let (scale, mut is_used) = ((tuning, epoch), vec![false; self.videos.len()]);
        self.videos.iter_mut().for_each(|it| it.trend = [0; 3]);
        for entry in self.users.values().flatten() {
            is_used[entry.slot as usize] = true;
            entry.count(&mut self.videos, scale, u64::wrapping_add);
        }
        self.slots.retain(|_, slot| is_used[*slot as usize]);
        self.free_slots.clear();
        for (slot, video) in self.videos.iter_mut().enumerate() {
            video.links.retain_mut(|(other, strength)| {
                *strength *= fading;
                is_used[*other as usize]
            });
            if !is_used[slot] {
                video.links = Vec::new();
                self.free_slots.push(slot);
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

impl Entry {
    /// Adds this signal to the trend of its video, or subtracts it.
    fn count(self, videos: &mut [Video], (tuning, epoch): Scale, step: fn(u64, u64) -> u64) {
        let factor = match self.signal {
            _ if !self.has_weight => return,
            Signal::Skipped => return,
            Signal::Watched => 1,
            Signal::Liked => tuning.like_weight,
        };
        let counters = videos[self.slot as usize].trend.iter_mut();
        for (counter, half_life_s) in counters.zip(tuning.half_lives_s) {
            let weight = (UNIT * growth(self.batch, epoch, half_life_s)) as u64;
            *counter = step(*counter, weight * factor);
        }
    }
}

fn position(entries: &[Entry], slot: u32, signal: Signal) -> Option<usize> {
    let is_same = |it: &Entry| it.slot == slot && it.signal == signal;
    entries.iter().rposition(is_same)
}

/// Returns the weight of a signal at `time`, relative to one at `epoch`.
fn growth(time: Timestamp, epoch: Timestamp, half_life_s: u64) -> f64 {
    ((time.0 as f64 - epoch.0 as f64) / (1e3 * half_life_s as f64)).exp2()
}
