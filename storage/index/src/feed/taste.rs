//! What one viewer prefers. It is computed for each request, in the unit of quality: long views per impression.
use hashbrown::HashMap;
use model::id::{UserId, VideoId};
use model::video::viewing::{Preferences, Signal};

use super::catalog::{Catalog, List, Video};
use super::entry::{LIKE, LONG_VIEW, roles};
use super::similar::Similar;
use super::{FeedIndex, Reason, VideoSet};

/// The number of the latest likes in a taste, and of the latest dismissed videos.
pub const SOURCES_MAX: usize = 16;
/// The same for the links of these, and of long views.
const LINK_SOURCES_MAX: usize = 8;
/// The weight of such a source relative to the next later one.
const SOURCE_FADING: f64 = 0.9;
/// The number of the latest signals in a taste, and the weight of an impression relative to the next later one.
const SIGNALS_MAX: usize = 200;
const IMPRESSION_FADING: f64 = 0.99;
/// The affinity for a topic, and the viewer's own level, are smoothed toward 0 with this many impressions.
const TOPIC_PRIOR: f64 = 10.0;
const LEVEL_PRIOR: f64 = 20.0;
/// The most that likes, a follow and dismissals add to a topic or subtract from it. A single one has half the effect.
const LASTING_WEIGHT: f64 = 0.4;

/// The user for whom videos are ranked.
#[derive(Clone, Debug)]
pub struct Viewer {
    pub user: UserId,
    pub preferences: Preferences,
    /// Signals that the index may not have yet, oldest first.
    pub recent: Vec<(VideoId, Signal)>,
    /// The latest likes and follows, latest first. Unlike signals, they do not expire.
    pub liked: Vec<VideoId>,
    pub followed: Vec<UserId>,
}

#[derive(Default)]
pub(super) struct Taste {
    pub(super) topics: HashMap<List, Interest>,
    /// By slot.
    pub(super) links: HashMap<u32, Similar>,
}

#[derive(Default)]
pub(super) struct Interest {
    pub(super) affinity: f64,
    /// A follow, or else the latest like, or else the latest long view.
    reason: Option<Reason>,
    /// Likes and a follow, less dismissals.
    votes: f64,
    impressions: f64,
    /// Long views, less those that the rates of the videos predict.
    surplus: f64,
}

impl FeedIndex {
    /// Returns the videos that the viewer has seen and that are not in `skip`, most recently seen first, and adds them
    /// to `skip`.
    pub fn seen(&self, viewer: &Viewer, skip: &mut VideoSet) -> Vec<VideoId> {
        skip.reserve(self.entries(viewer.user).len());
        let stored = self.stored(viewer).map(|it| self.catalog[it.0].id);
        let recent = viewer.recent.iter().rev().map(|it| it.0);
        recent.chain(stored).filter(|it| skip.insert(*it)).collect()
    }

    pub(super) fn taste(&self, viewer: Option<&Viewer>) -> Taste {
        let mut taste = Taste::default();
        let catalog = &self.catalog;
        let Some(viewer) = viewer.filter(|it| !it.preferences.is_unpersonalized) else {
            return taste;
        };
        let impressions = self.impressions(viewer);
        let dismissed = &viewer.preferences.dismissed;
        let liked = viewer.liked.iter().filter(|it| !dismissed.contains(it));
        let liked = weighted(liked.filter_map(|it| catalog.get(*it)), 1.0);
        let dismissed = dismissed.iter().rev().take(SOURCES_MAX);
        let dismissed = weighted(dismissed.filter_map(|it| catalog.get(*it)), -1.0);
        let watched = weighted(impressions.iter().filter(|it| it.1).map(|it| it.0), 1.0);

        let videos = impressions.len() + liked.len() + dismissed.len();
        taste.topics.reserve(3 * videos + viewer.followed.len());
        for user in &viewer.followed {
            let interest = taste.topics.entry(List::author(*user)).or_default();
            interest.votes = 1.0;
            interest.reason = Some(Reason::Following);
        }
        for &(video, weight) in liked.iter().chain(&dismissed) {
            taste.update(video, weight > 0.0, |it| it.votes += weight);
        }
        taste.set_affinities(catalog, &impressions);
        let sources = [&liked, &watched, &dismissed].into_iter();
        taste.links =
            self.similar(sources.flat_map(|it| it.iter().take(LINK_SOURCES_MAX).copied()));
        taste
    }

    /// Returns the viewer's stored signals with their slots, latest first.
    fn stored(&self, viewer: &Viewer) -> impl Iterator<Item = (u32, Signal)> {
        let entries = self.entries(viewer.user).iter().rev();
        let current = entries.filter(|it| it.generation == viewer.preferences.generation);
        current.map(|it| (it.slot, it.signal))
    }

    /// Returns the videos that the viewer saw last, latest first, and whether each had a long view.
    fn impressions(&self, viewer: &Viewer) -> Vec<(&Video, bool)> {
        let recent = viewer.recent.iter().rev();
        let recent = recent.filter_map(|it| Some((self.catalog.find(it.0)?, it.1)));
        let signals = recent.chain(self.stored(viewer));
        let count = SIGNALS_MAX.min(viewer.recent.len() + self.entries(viewer.user).len());
        let mut slots = Vec::with_capacity(count);
        let mut all = HashMap::with_capacity(count);
        for (slot, signal) in signals.filter(|it| it.1 != Signal::Repeated).take(count) {
            *all.entry(slot).or_insert_with(|| {
                slots.push(slot);
                0
            }) |= roles(signal);
        }
        let dismissed = viewer.preferences.dismissed.iter().rev().take(count);
        for slot in dismissed.filter_map(|it| self.catalog.find(*it)) {
            all.remove(&slot);
        }
        let outcome = |slot: &u32| {
            let video = &self.catalog[*slot];
            let roles = all.get(slot)? & (LIKE | LONG_VIEW);
            // A liked video was not skipped. The like itself counts through `Viewer::liked`, until it is removed.
            (roles != LIKE && !video.is_by(viewer.user)).then_some((video, roles != 0))
        };
        slots.iter().filter_map(outcome).collect()
    }
}

impl Taste {
    /// Returns what the taste adds to the score of a video, and the reason for the largest positive part.
    pub(super) fn of(&self, catalog: &Catalog, slot: u32) -> (f64, Option<Reason>) {
        let video = &catalog[slot];
        let mut sum = 0.0;
        let mut largest = (0.0, None);
        let mut add = |part: f64, reason: Option<Reason>| {
            sum += part;
            if part > largest.0 && reason.is_some() {
                largest = (part, reason);
            }
        };
        if let Some(author) = self.topics.get(&List::author(video.author)) {
            add(author.affinity, author.reason);
        }
        // The hashtags of a video overlap in meaning, so their affinities are not independent.
        for tag in video.tags.iter().filter_map(|it| self.topics.get(it)) {
            add(tag.affinity / (video.tags.len() as f64).sqrt(), tag.reason);
        }
        if let Some(similar) = self.links.get(&slot) {
            // Short videos get more long views, and so more links.
            add(
                similar.gain / catalog.length_advantage(video),
                Some(Reason::Similar(similar.source)),
            );
        }
        (sum, largest.1)
    }

    fn update(&mut self, video: &Video, is_approved: bool, edit: impl Fn(&mut Interest)) {
        video.topics().for_each(|topic| {
            let interest = self.topics.entry(topic).or_default();
            edit(interest);
            if is_approved {
                interest.reason.get_or_insert(Reason::Similar(video.id));
            }
        });
    }

    fn set_affinities(&mut self, catalog: &Catalog, impressions: &[(&Video, bool)]) {
        let mut weight = 1.0;
        let mut overall = Interest::default();
        for &(video, is_long) in impressions {
            let surplus = f64::from(is_long) - catalog.rate(video);
            let add = |it: &mut Interest| {
                it.impressions += weight;
                it.surplus += weight * surplus;
            };
            add(&mut overall);
            self.update(video, is_long, add);
            weight *= IMPRESSION_FADING;
        }
        // Some viewers finish few videos of any topic.
        let level = overall.surplus / (overall.impressions + LEVEL_PRIOR);
        for (topic, it) in &mut self.topics {
            it.affinity = (it.surplus - level * it.impressions) / (it.impressions + TOPIC_PRIOR);
            if it.votes != 0.0 {
                let votes = it.votes / (it.votes.abs() + 1.0);
                it.affinity += LASTING_WEIGHT * votes * catalog.rarity(*topic);
            }
        }
    }
}

/// Returns the first videos with weights that fade from `first`.
fn weighted<'a>(videos: impl Iterator<Item = &'a Video>, first: f64) -> Vec<(&'a Video, f64)> {
    let weights = std::iter::successors(Some(first), |it| Some(it * SOURCE_FADING));
    videos.zip(weights).take(SOURCES_MAX).collect()
}
