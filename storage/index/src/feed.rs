//! Trends, similar videos and each user's history, derived from the stored batches of views.
//!
//! The trend is an exact function of the stored batches, so it is the same on a node that has followed the log for
//! weeks and on one that has just started. For that, its counters are integers from which an expired signal is
//! subtracted, and a repeated signal replaces the earlier one.
//!
//! The signals of suspended and deleted users have no weight, nor have those for one's own videos.
#![expect(clippy::cast_possible_truncation, reason = "all are below 2^32")]
mod rank;
mod topics;
mod tuning;
mod update;

use std::collections::{BTreeMap, VecDeque};
use std::sync::OnceLock;

use hashbrown::{HashMap, HashSet};
use model::id::{UserId, VideoId};
use model::time::Timestamp;
use model::video::following::{self, Source};
use model::video::viewing::{BATCH_MAX, CountViews, Group, Signal};
use smallvec::SmallVec;

pub use self::rank::{Reason, SOURCES_MAX, VideoSet, Viewer};
use self::topics::Topics;
pub use self::tuning::{SETTINGS, Tuning};

/// A view links its video with this many of the user's previous ones, and with as many of the user's likes.
const LINKED: usize = 8;
/// The links of one video. A new one replaces the weakest.
const LINKS_MAX: usize = 32;
/// A user's further signals are dropped while this many are stored.
const USER_SIGNALS_MAX: usize = 10_000;
/// The weight of a view at the epoch. Weights grow with time instead of fading.
const UNIT: f64 = (1 << 24) as f64;
/// The epoch advances after this many of the shortest half-life, so that no counter overflows.
const EPOCH_HALF_LIVES: u64 = 8;
/// More uncounted views than this, or more than a batch with the sums of plays, wait for [`COUNT_DELAY_MS`], so that a
/// popular video needs one write for many.
const COUNT_AT_ONCE_MAX: usize = 200;
const COUNT_DELAY_MS: u64 = 60_000;
/// One command counts about this many views and sums of plays at most, which bounds what it reads.
const COUNTED_MAX: usize = 20 * BATCH_MAX;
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
    /// The slots of the latest likes of `users`, however old they are.
    likes: HashMap<UserId, Vec<u32>>,
    topics: Topics,
    /// Those of `users` who are suspended or deleted.
    excluded: HashSet<UserId>,
    /// The position of each video in `videos`.
    slots: HashMap<VideoId, u32>,
    videos: Vec<Video>,
    free_slots: Vec<usize>,
    /// For each batch after `counted`: its first views, each with a 1, and the videos of its plays, each with a 0.
    uncounted: VecDeque<(Timestamp, Vec<(VideoId, u64)>)>,
    /// An upper bound of each author's video ids, for the following feed.
    newest: HashMap<UserId, VideoId>,
    /// The same for the positions of each user's reposts.
    reposts: HashMap<UserId, u64>,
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

impl FeedIndex {
    /// Lowers the bounds of the following feed's sources, and removes the empty ones.
    pub fn bound_sources(&self, sources: &mut Vec<Source>) {
        sources.retain_mut(|source| {
            let bound = match source.is_reposts {
                true => self.reposts.get(&source.user).copied(),
                false => self.newest_by(source.user).map(following::position),
            };
            bound.inspect(|it| source.bound = *it).is_some()
        });
    }

    /// Returns the last video that `author` has published. It may be hidden or deleted.
    #[must_use]
    pub fn newest_by(&self, author: UserId) -> Option<VideoId> {
        self.newest.get(&author).copied()
    }

    #[must_use]
    pub fn tuning(&self) -> Tuning {
        self.tuning
    }

    /// Sets the latest likes of a user, with which the user's next views are linked.
    pub fn set_likes(&mut self, user: UserId, latest: &[VideoId]) {
        let slots = latest
            .iter()
            .take(LINKED)
            .map(|it| self.slot(*it))
            .collect();
        self.likes.insert(user, slots);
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
                    viewed.push((video, 1));
                    if has_weight {
                        self.link(group.user, slot, &entries, strength);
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
            self.leave_uncounted(batch, viewed);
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
        self.likes.retain(|user, _| self.users.contains_key(user));
    }

    /// Removes the signals that need not be stored. A repeat only records that its video was seen again, unless all of
    /// `group` repeats the user's latest signals, or half of the limit per user is used.
    pub fn retain_new(&self, group: &mut Group) {
        let entries = self.users.get(&group.user).map_or(&[][..], Vec::as_slice);
        let latest = &entries[entries.len().saturating_sub(group.signals.len())..];
        let is_latest =
            |(video, _): &(VideoId, Signal)| latest.iter().any(|it| self.id(it.slot) == *video);
        let keeps_repeats =
            entries.len() < USER_SIGNALS_MAX / 2 && !group.signals.iter().all(is_latest);
        group.signals.retain_mut(|(video, signal)| {
            let old = self
                .slots
                .get(video)
                .and_then(|slot| position(entries, *slot, *signal));
            let is_new = old.is_none_or(|at| entries[at].generation != group.generation);
            if !is_new {
                *signal = Signal::Skipped;
            }
            is_new || keeps_repeats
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
        let listed = self.uncounted.iter().flat_map(|it| &it.1);
        let is_view = |it: &&(VideoId, u64)| it.1 > 0;
        let is_many = listed.clone().nth(BATCH_MAX).is_some()
            || listed.filter(is_view).nth(COUNT_AT_ONCE_MAX).is_some();
        let mut until = self.uncounted.front()?.0;
        if is_many && now.0 < until.0 + COUNT_DELAY_MS {
            return None;
        }
        let (mut views, mut size) = (BTreeMap::new(), 0);
        for (batch, videos) in &self.uncounted {
            if views.len() >= BATCH_MAX || size >= COUNTED_MAX {
                break;
            }
            (until, size) = (*batch, size + videos.len());
            for (video, count) in videos {
                *views.entry(*video).or_default() += count;
            }
        }
        views.retain(|_, count| *count > 0);
        let (batches, views) = ((self.counted, until), views.into_iter().collect());
        Some(CountViews { batches, views })
    }

    fn leave_uncounted(
        &mut self,
        batch: Timestamp,
        videos: impl IntoIterator<Item = (VideoId, u64)>,
    ) {
        match self.uncounted.back_mut() {
            Some((last, listed)) if *last == batch => listed.extend(videos),
            _ => self.uncounted.push_back((batch, Vec::from_iter(videos))),
        }
    }

    /// Adds all signals of one user to the trends and links, or subtracts them.
    fn weigh(&mut self, user: UserId, entries: &[Entry], step: fn(u64, u64) -> u64, sign: f32) {
        for (index, entry) in entries.iter().enumerate() {
            entry.count(&mut self.videos, (self.tuning, self.epoch), step);
            if entry.has_weight && entry.signal == Signal::Watched {
                let strength =
                    growth(entry.batch, self.epoch, self.tuning.similar_half_life_s) as f32;
                self.link(user, entry.slot, &entries[..index], sign * strength);
            }
        }
    }

    /// Links a watched video with the latest of the user's `previous` ones, and with the user's latest likes.
    fn link(&mut self, user: UserId, slot: u32, previous: &[Entry], strength: f32) {
        let latest = previous.iter().rev().take(8 * LINKED);
        let watched = latest.filter(|it| it.has_weight && it.signal == Signal::Watched);
        let mut others: SmallVec<[u32; 2 * LINKED]> =
            watched.take(LINKED).map(|it| it.slot).collect();
        for liked in self.likes.get(&user).into_iter().flatten() {
            if *liked != slot && !others.contains(liked) && !self.is_by(user, *liked) {
                others.push(*liked);
            }
        }
        for other in others {
            self.videos[slot as usize].link(other, strength);
            self.videos[other as usize].link(slot, strength);
        }
    }

    fn has_weight(&self, user: UserId, slot: u32) -> bool {
        !self.is_by(user, slot) && !self.excluded.contains(&user)
    }

    fn is_by(&self, user: UserId, slot: u32) -> bool {
        user != UNKNOWN && self.videos[slot as usize].author == user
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

    /// If the settings or the epoch of `now` differ, recomputes the trends and frees the videos without signals or likes.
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
        self.likes
            .values()
            .flatten()
            .for_each(|slot| is_used[*slot as usize] = true);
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
