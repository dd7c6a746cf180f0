//! The indexed videos, their quality, and the sorted lists from which a page takes its candidates.
//!
//! A video's position in the lists is updated after each of its impressions, and in rotation, because its age and the
//! site's rates change too. Positions only select candidates: a page computes their scores again.
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Index, IndexMut};

use hashbrown::HashMap;
use model::id::{ID_MAX, UserId, VideoId};
use model::time::Timestamp;
use model::video::recall;
use smallvec::SmallVec;

use super::UNKNOWN;
use super::quality::{Outcomes, Rates, Trial, length_class};
use crate::{Coverage, search};

/// Further hashtags of a video are ignored, so that a long list reaches no more users.
const TAGS_MAX: usize = 5;
/// What a video that was just published adds to its score, and the age at which it adds half of that.
const FRESHNESS: f64 = 0.03;
const FRESHNESS_HALF_MS: f64 = 3.0 * 86_400_000.0;
/// Older videos get no reserved slots.
pub(super) const NEW_MS_MAX: u64 = 7 * 86_400_000;
/// The number of unchanged videos whose positions one refresh updates.
const ROTATION: usize = 256;
/// The lists sort by the score in steps of 1 ÷ this, and then by the id.
const GRADES: f64 = 128.0;

/// What the ranking knows about a video apart from its signals.
#[derive(Clone, Debug)]
pub struct Description<'a> {
    /// `UserId(0)` if unknown.
    pub author: UserId,
    pub published: Timestamp,
    /// 0 if unknown.
    pub duration_ms: u64,
    /// Without `#`. Only the first five count.
    pub tags: Vec<&'a str>,
    /// Whether the feed of a guest may show it.
    pub is_listed: bool,
}

/// Names a list of videos. The *topics* of a video are the lists of its author and its hashtags.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct List(pub(super) u64);

#[derive(Debug)]
pub(super) struct Video {
    pub(super) id: VideoId,
    pub(super) author: UserId,
    pub(super) tags: SmallVec<List, 3>,
    pub(super) outcomes: Outcomes,
    /// The part of `outcomes` that is from the lasting sums.
    lasting: recall::Outcomes,
    /// One counter for each half-life.
    pub(super) trend: [u64; 3],
    pub(super) links: Vec<(u32, f32)>,
    pub(super) is_listed: bool,
    /// Whether a signal, like or link may refer to its slot.
    pub(super) is_used: bool,
    is_newest: bool,
    is_changed: bool,
    published: Timestamp,
    class: u8,
    /// The grade and the trial under which it is in the lists.
    position: Option<(u16, Trial)>,
}

/// Videos by their *slot*, which is shorter than an id.
#[derive(Debug, Default)]
pub(super) struct Catalog {
    pub(super) coverage: Coverage,
    pub(super) videos: Vec<Video>,
    /// The authors who have a video in its first trial, in the order in which that began.
    pub(super) trial_authors: Vec<UserId>,
    slots: HashMap<VideoId, u32>,
    free_slots: Vec<u32>,
    newest: VecDeque<u32>,
    /// The number has a video's grade above its id.
    lists: BTreeSet<(List, u64)>,
    tag_sizes: HashMap<List, u32>,
    /// The hashtags of the videos that are unlisted only because their author is hidden, by author and slot.
    withheld: BTreeMap<(UserId, u32), SmallVec<List, 3>>,
    rates: Rates,
    changed: Vec<u32>,
    rotation: usize,
    now: Timestamp,
}

impl List {
    pub(super) const ALL: Self = Self(1 << 60);
    /// Sorted by the id alone.
    pub(super) const SECOND_TRIALS: Self = Self(2 << 60);

    pub(super) fn first_trials(author: UserId) -> Self {
        Self((3 << 60) | author.0)
    }

    pub(super) fn author(author: UserId) -> Self {
        Self(author.0)
    }

    fn tag(tag: &str) -> Self {
        Self((1 << 63) | search::tag_hash(tag))
    }
}

impl Catalog {
    pub(super) fn find(&self, id: VideoId) -> Option<u32> {
        self.slots.get(&id).copied()
    }

    pub(super) fn get(&self, id: VideoId) -> Option<&Video> {
        self.find(id).map(|slot| &self[slot])
    }

    /// Returns the slot of a video, which stays valid while [`Video::is_used`] is set.
    pub(super) fn hold(&mut self, id: VideoId) -> u32 {
        let slot = self.slot(id);
        self[slot].is_used = true;
        slot
    }

    /// Returns the number of videos that are indexed only because of their signals.
    pub(super) fn older_count(&self) -> usize {
        self.slots.len() - self.newest.len()
    }

    /// Returns the videos of a list, best first.
    pub(super) fn list(&self, list: List) -> impl Iterator<Item = VideoId> {
        let entries = self.lists.range((list, 0)..=(list, u64::MAX));
        entries.rev().map(|it| VideoId(it.1 & ID_MAX))
    }

    /// Returns the estimated probability of a long view.
    pub(super) fn rate(&self, video: &Video) -> f64 {
        video.outcomes.rate(self.rates.usual(video.class))
    }

    /// Returns by how much the rate exceeds that of other videos of this length, from -1 to 1.
    pub(super) fn quality(&self, video: &Video) -> f64 {
        // The rates of short videos are higher and so differ more, which would put more of them on top.
        video.outcomes.quality(self.rates.usual(video.class)) / self.length_advantage(video)
    }

    /// Returns how many times the site's rate is usual for this length, but at least 1.
    pub(super) fn length_advantage(&self, video: &Video) -> f64 {
        (self.rates.usual(video.class) / self.rates.site).max(1.0)
    }

    pub(super) fn freshness(&self, video: &Video) -> f64 {
        let age_ms = self.now.0.saturating_sub(video.published.0) as f64;
        FRESHNESS * FRESHNESS_HALF_MS / (FRESHNESS_HALF_MS + age_ms)
    }

    pub(super) fn is_new(&self, video: &Video) -> bool {
        self.now.0.saturating_sub(video.published.0) < NEW_MS_MAX
    }

    /// Returns the share of the videos that lack this hashtag; 1 for an author.
    pub(super) fn rarity(&self, topic: List) -> f64 {
        let size = self.tag_sizes.get(&topic).copied().unwrap_or(0);
        1.0 - f64::from(size) / (self.slots.len() + 1) as f64
    }

    /// Makes a video the latest of those that are indexed even without signals.
    pub(super) fn push_newest(&mut self, id: VideoId) {
        let slot = self.slot(id);
        if !std::mem::replace(&mut self[slot].is_newest, true) {
            self.newest.push_back(slot);
        }
        if self.newest.len() as u64 > self.coverage.recommended()
            && let Some(oldest) = self.newest.pop_front()
        {
            self[oldest].is_newest = false;
            self.free_if_unused(oldest);
        }
    }

    pub(super) fn describe(&mut self, id: VideoId, new: &Description<'_>) {
        let slot = self.slot(id);
        self.unlist(slot);
        let tags = new.tags.iter().take(TAGS_MAX).map(|it| List::tag(it));
        self.set_tags(slot, tags.collect());
        self.now = self.now.max(new.published);
        self.change(slot, |video| {
            video.author = new.author;
            video.published = new.published;
            video.class = length_class(new.duration_ms);
            video.is_listed = new.is_listed;
        });
    }

    /// Unlists a video until [`Self::set_hidden`] shows its author again.
    pub(super) fn withhold(&mut self, id: VideoId) {
        if let Some(slot) = self.find(id).filter(|it| self[*it].is_listed) {
            let tags = self.unlist(slot);
            self.withheld.insert((self[slot].author, slot), tags);
        }
    }

    /// Withholds the videos of an author, or lists them again.
    pub(super) fn set_hidden(&mut self, author: UserId, is_hidden: bool) {
        if is_hidden {
            self.sort_changed();
            for id in Vec::from_iter(self.list(List::author(author))) {
                self.withhold(id);
            }
            return;
        }
        let own = (author, 0)..=(author, u32::MAX);
        for ((_, slot), tags) in Vec::from_iter(self.withheld.extract_if(own, |_, _| true)) {
            self.set_tags(slot, tags);
            self.change(slot, |video| video.is_listed = true);
        }
    }

    /// Edits the outcomes or the class of a video. The lists follow with [`Self::sort_changed`].
    pub(super) fn change(&mut self, slot: u32, edit: impl FnOnce(&mut Video)) {
        let video = &mut self.videos[slot as usize];
        self.rates.count(video.class, video.outcomes, -1);
        edit(video);
        self.rates.count(video.class, video.outcomes, 1);
        if !std::mem::replace(&mut video.is_changed, true) {
            self.changed.push(slot);
        }
    }

    pub(super) fn set_lasting(&mut self, slot: u32, new: recall::Outcomes) {
        if self[slot].lasting != new {
            self.change(slot, |video| {
                let old = std::mem::replace(&mut video.lasting, new);
                video.outcomes.impressions +=
                    new.impressions.cast_signed() - old.impressions.cast_signed();
                video.outcomes.long += new.long.cast_signed() - old.long.cast_signed();
            });
        }
    }

    /// Records the outcome of an impression that has just been counted.
    pub(super) fn observe(&mut self, slot: u32, is_long: bool) {
        let usual = self.rates.estimate(self[slot].class);
        self[slot].outcomes.observe(is_long, usual);
    }

    pub(super) fn sort_changed(&mut self) {
        if !self.changed.is_empty() {
            self.rates.refresh();
        }
        for slot in std::mem::take(&mut self.changed) {
            self[slot].is_changed = false;
            self.sort(slot);
        }
    }

    pub(super) fn refresh(&mut self, now: Timestamp) {
        let newest = self.newest.back().map(|slot| self[*slot].published);
        self.now = now.max(newest.unwrap_or_default());
        self.sort_changed();
        for _ in 0..ROTATION.min(self.videos.len()) {
            self.rotation = (self.rotation + 1) % self.videos.len();
            self.sort(self.rotation as u32);
        }
    }

    pub(super) fn free_if_unused(&mut self, slot: u32) {
        let video = &self[slot];
        let id = video.id;
        if !video.is_used && !video.is_newest && self.find(id) == Some(slot) {
            self.unlist(slot);
            self.set_lasting(slot, recall::Outcomes::default());
            self[slot] = Video::new(id);
            self.slots.remove(&id);
            self.free_slots.push(slot);
        }
    }

    fn slot(&mut self, id: VideoId) -> u32 {
        *self.slots.entry(id).or_insert_with(|| {
            let slot = self.free_slots.pop().unwrap_or(self.videos.len() as u32);
            match self.videos.get_mut(slot as usize) {
                Some(free) => free.id = id,
                None => self.videos.push(Video::new(id)),
            }
            slot
        })
    }

    /// Removes a video from all lists, and returns its hashtags.
    fn unlist(&mut self, slot: u32) -> SmallVec<List, 3> {
        self.set_position(slot, None);
        self.withheld.remove(&(self[slot].author, slot));
        self[slot].is_listed = false;
        let tags = std::mem::take(&mut self[slot].tags);
        for tag in &tags {
            if let Some(size @ 2..) = self.tag_sizes.remove(tag) {
                self.tag_sizes.insert(*tag, size - 1);
            }
        }
        tags
    }

    /// The video must have none.
    fn set_tags(&mut self, slot: u32, mut tags: SmallVec<List, 3>) {
        tags.sort_unstable();
        tags.dedup();
        for tag in &tags {
            *self.tag_sizes.entry(*tag).or_default() += 1;
        }
        self[slot].tags = tags;
    }

    fn sort(&mut self, slot: u32) {
        let video = &self[slot];
        let grade = ((1.0 + self.quality(video) + self.freshness(video)) * GRADES) as u16;
        let trial = match self.is_new(video) {
            true => video.outcomes.trial(self.rates.usual(video.class)),
            false => Trial::Over,
        };
        self.set_position(slot, video.is_listed.then_some((grade, trial)));
    }

    fn set_position(&mut self, slot: u32, position: Option<(u16, Trial)>) {
        if self[slot].position == position {
            return;
        }
        let author = self[slot].author;
        let has_trial = |it: &Self| it.list(List::first_trials(author)).next().is_some();
        let is_first = |it: Option<(u16, Trial)>| it.is_some_and(|it| it.1 == Trial::First);
        let was_first = is_first(self[slot].position);
        if !was_first && is_first(position) && !has_trial(self) {
            self.trial_authors.push(author);
        }
        let video = &mut self.videos[slot as usize];
        for entry in video.list_entries() {
            self.lists.remove(&entry);
        }
        video.position = position;
        self.lists.extend(video.list_entries());
        if was_first && !is_first(position) && !has_trial(self) {
            self.trial_authors.retain(|it| *it != author);
        }
    }
}

impl Index<u32> for Catalog {
    type Output = Video;

    fn index(&self, slot: u32) -> &Video {
        &self.videos[slot as usize]
    }
}

impl IndexMut<u32> for Catalog {
    fn index_mut(&mut self, slot: u32) -> &mut Video {
        &mut self.videos[slot as usize]
    }
}

impl Video {
    pub(super) fn is_by(&self, user: UserId) -> bool {
        user != UNKNOWN && self.author == user
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = List> {
        let author = (self.author != UNKNOWN).then_some(List::author(self.author));
        self.tags.iter().copied().chain(author)
    }

    fn new(id: VideoId) -> Self {
        Self {
            id,
            author: UNKNOWN,
            tags: SmallVec::new(),
            outcomes: Outcomes::default(),
            lasting: recall::Outcomes::default(),
            trend: [0; 3],
            links: Vec::new(),
            is_listed: false,
            is_used: false,
            is_newest: false,
            is_changed: false,
            published: Timestamp(0),
            class: 0,
            position: None,
        }
    }

    fn list_entries(&self) -> impl Iterator<Item = (List, u64)> {
        self.position.into_iter().flat_map(|(grade, trial)| {
            let key = u64::from(grade) * (ID_MAX + 1) + self.id.0;
            let trial = match trial {
                Trial::First => Some((List::first_trials(self.author), key)),
                Trial::Second => Some((List::SECOND_TRIALS, self.id.0)),
                Trial::Over => None,
            };
            let lists = self.topics().chain([List::ALL]);
            lists.map(move |list| (list, key)).chain(trial)
        })
    }
}
