//! Ranks videos for a viewer: (taste ÷ best taste + trend weight) × trend.
use hashbrown::{HashMap, HashSet};
use model::id::{UserId, VideoId};
use model::video::viewing::{Preferences, Signal};

use super::{FeedIndex, growth};

const TRENDING_MAX: usize = 1_000;
/// The number of videos that one query sorts by their score.
const RANKED_MAX: usize = 200;
/// The number of other videos between two trending ones of the same author.
const AUTHOR_GAP: usize = 3;
/// Taste derives from this many of the latest watched or liked videos, and as many dismissed ones.
const SOURCES_MAX: usize = 16;
/// The weight of a source relative to the next later one.
const SOURCE_FADING: f64 = 0.9;

pub type VideoSet = HashSet<VideoId>;

/// Why a video is recommended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Those who watched this other video also watched it.
    Similar(VideoId),
    Trending,
    New,
    Following,
    Latest,
}

/// The user for whom videos are ranked.
#[derive(Clone, Debug)]
pub struct Viewer {
    pub user: UserId,
    pub preferences: Preferences,
    /// Signals that the index may not have yet, oldest first.
    pub recent: Vec<(VideoId, Signal)>,
}

/// How well a video matches a taste, and the source that contributes most.
#[derive(Clone, Copy, Default)]
struct Match {
    sum: f64,
    strongest: (f64, u32),
}

impl FeedIndex {
    /// Returns the best 200 videos that are not in `skip`; without a viewer, by their trend. All trending videos
    /// follow unfiltered, in case many are hidden. It adds the videos that the viewer has seen to `skip`.
    pub fn rank(&self, viewer: Option<&Viewer>, skip: &mut VideoSet) -> Vec<(VideoId, Reason)> {
        let mut matches = viewer.map_or_else(HashMap::new, |viewer| self.taste(viewer, skip));
        matches.retain(|slot, _| !skip.contains(&self.id(*slot)));
        let sums = matches.values().map(|it| it.sum.abs());
        let (best, factors) = (sums.fold(0.0, f64::max), self.factors());
        let base = self.tuning.trend_percent as f64 / 100.0;
        let mut scored = Vec::with_capacity(matches.len() + RANKED_MAX);
        for (&slot, found) in &matches {
            // The opposite of the taste is ranked low, but stays ahead of videos without any views.
            let score = (found.sum / best + base).max(base / 100.0) * self.trend(slot, factors);
            let similar = (found.sum > 0.0).then(|| Reason::Similar(self.id(found.strongest.1)));
            scored.push((score, (self.id(slot), similar.unwrap_or(Reason::Trending))));
        }
        let is_open = |(slot, id)| !matches.contains_key(&slot) && !skip.contains(&id);
        let entry = |it: &(f64, (u32, VideoId))| (base * it.0, (it.1.1, Reason::Trending));
        let trending = self.trending().iter().filter(|it| is_open(it.1)).map(entry);
        scored.extend(trending.take(RANKED_MAX));
        if !matches.is_empty() {
            keep_best(&mut scored, RANKED_MAX, |it| it.0);
        }
        scored.extend(self.trending().iter().map(entry));
        scored.into_iter().map(|it| it.1).collect()
    }

    fn taste(&self, viewer: &Viewer, skip: &mut VideoSet) -> HashMap<u32, Match> {
        let preferences = &viewer.preferences;
        let entries = self.users.get(&viewer.user).into_iter().flatten();
        let stored = entries.filter(|it| it.generation == preferences.generation);
        let stored = stored.map(|it| (self.id(it.slot), it.signal));
        let mut sources = Vec::with_capacity(SOURCES_MAX);
        for (video, signal) in stored.chain(viewer.recent.iter().copied()).rev() {
            skip.insert(video);
            let is_source = sources.len() < SOURCES_MAX && signal != Signal::Skipped;
            if is_source && !sources.contains(&video) && !preferences.dismissed.contains(&video) {
                sources.push(video);
            }
        }
        if preferences.is_unpersonalized {
            return HashMap::new();
        }
        let mut matches = HashMap::<u32, Match>::with_capacity(32 * sources.len());
        let weights = |first| std::iter::successors(Some(first), |it| Some(it * SOURCE_FADING));
        let dismissed = preferences.dismissed.iter().rev().take(SOURCES_MAX);
        let liked = sources.iter().zip(weights(1.0));
        for (video, weight) in liked.chain(dismissed.zip(weights(-1.0))) {
            let Some(&source) = self.slots.get(video) else {
                continue;
            };
            let links = &self.videos[source as usize].links;
            let squares = links.iter().map(|it| f64::from(it.1).powi(2));
            let length = squares.sum::<f64>().sqrt();
            for &(slot, strength) in links.iter().filter(|it| it.1 > 0.0) {
                let part = weight * f64::from(strength) / length;
                let found = matches.entry(slot).or_default();
                found.sum += part;
                if part > found.strongest.0 {
                    found.strongest = (part, source);
                }
            }
        }
        matches
    }

    fn trending(&self) -> &[(f64, (u32, VideoId))] {
        self.trending.get_or_init(|| {
            let (factors, slots) = (self.factors(), (0..).take(self.videos.len()));
            let scored = slots.map(|slot| (self.trend(slot, factors), (slot, self.id(slot))));
            let mut scored: Vec<_> = scored.filter(|it| it.0 > 0.0).collect();
            keep_best(&mut scored, TRENDING_MAX, |it| it.1);
            self.spread_authors(&mut scored);
            scored
        })
    }

    /// Defers videos until their author has none among the previous [`AUTHOR_GAP`], as long as other authors remain.
    fn spread_authors(&self, ranked: &mut [(f64, (u32, VideoId))]) {
        let author = |it: &(f64, (u32, VideoId))| self.videos[it.1.0 as usize].author;
        for index in 1..ranked.len().min(RANKED_MAX) {
            let (before, rest) = ranked.split_at_mut(index);
            let first_with_gap = |gap| {
                rest.iter().position(|it| {
                    author(it) == super::UNKNOWN
                        || before
                            .iter()
                            .rev()
                            .take(gap)
                            .all(|other| author(other) != author(it))
                })
            };
            let Some(next) = (1..=AUTHOR_GAP).rev().find_map(first_with_gap) else {
                return;
            };
            rest[..=next].rotate_right(1);
        }
    }

    /// Returns what converts each counter to a rate of views at the time of the last batch.
    fn factors(&self) -> [f64; 3] {
        let factor = |half_life_s| growth(self.epoch, self.last, half_life_s) / half_life_s as f64;
        self.tuning.half_lives_s.map(factor)
    }

    fn trend(&self, slot: u32, factors: [f64; 3]) -> f64 {
        let counters = self.videos[slot as usize].trend.into_iter().zip(factors);
        counters.map(|(count, factor)| count as f64 * factor).sum()
    }
}

/// Keeps the `count` highest scores, in descending order. The newer video wins a tie.
fn keep_best<T>(scored: &mut Vec<(f64, T)>, count: usize, id: impl Fn(&T) -> VideoId) {
    let order = |one: &(f64, T), other: &(f64, T)| {
        let by_score = other.0.total_cmp(&one.0);
        by_score.then_with(|| id(&other.1).cmp(&id(&one.1)))
    };
    if scored.len() > count {
        scored.select_nth_unstable_by(count, order);
        scored.truncate(count);
    }
    scored.sort_unstable_by(order);
}
