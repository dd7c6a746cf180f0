//! Ranks videos for a viewer: (taste ÷ best taste + trend weight) × trend.
use hashbrown::{HashMap, HashSet};
use model::id::{UserId, VideoId};
use model::video::viewing::{Preferences, Signal};

use super::topics::Topic;
use super::{FeedIndex, UNIT, growth};

const TRENDING_MAX: usize = 1_000;
/// The number of videos that one query sorts by their score.
const RANKED_MAX: usize = 200;
/// The number of other videos between two trending ones of the same author.
const AUTHOR_GAP: usize = 3;
/// Taste derives from this many of the latest watched videos, and as many liked and dismissed ones. It also limits the
/// topics of a taste, and the videos of each.
pub const SOURCES_MAX: usize = 16;
/// What the best match through topics adds to a taste, if that through links adds 1.
const TOPIC_WEIGHT: f64 = 0.5;
/// The weight of a source relative to the next later one.
const SOURCE_FADING: f64 = 0.9;

pub type VideoSet = HashSet<VideoId>;

/// Why a video is recommended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Those who watched this other video also watched it, or both have an author or a hashtag in common.
    Similar(VideoId),
    Trending,
    New,
    Following,
    Latest,
    /// The viewer has seen all other videos, too.
    Seen,
}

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

impl Viewer {
    /// Returns the first of `latest` with falling weights, and the latest dismissed videos with negative ones.
    fn sources(&self, latest: impl Iterator<Item = VideoId>) -> Vec<(VideoId, f64)> {
        let weights = |first| {
            std::iter::successors(Some(first), |it| Some(it * SOURCE_FADING)).take(SOURCES_MAX)
        };
        let dismissed = &self.preferences.dismissed;
        let wanted = latest
            .filter(|it| !dismissed.contains(it))
            .zip(weights(1.0));
        wanted
            .chain(dismissed.iter().rev().copied().zip(weights(-1.0)))
            .collect()
    }
}

/// How well a video matches a taste in one respect, and the reason that contributes most.
#[derive(Clone, Copy, Default)]
struct Match {
    sum: f64,
    strongest: (f64, Option<Reason>),
}

/// By video: its match through links, and through topics.
type Matches = HashMap<VideoId, [Match; 2]>;

impl Match {
    fn add(&mut self, part: f64, reason: Reason) {
        self.sum += part;
        if part > self.strongest.0 {
            self.strongest = (part, Some(reason));
        }
    }
}

impl FeedIndex {
    /// Returns the videos that the viewer has seen and that are not in `skip`, most recently seen first, and adds them
    /// to `skip`.
    pub fn seen(&self, viewer: &Viewer, skip: &mut VideoSet) -> Vec<VideoId> {
        self.signals(viewer)
            .map(|it| it.0)
            .filter(|it| skip.insert(*it))
            .collect()
    }

    /// Returns the best 200 videos that are not in `skip`; without a viewer, by their trend. All trending videos
    /// follow unfiltered, in case many are hidden.
    pub fn rank(&self, viewer: Option<&Viewer>, skip: &VideoSet) -> Vec<(VideoId, Reason)> {
        let mut matches = Matches::new();
        if let Some(viewer) = viewer.filter(|it| !it.preferences.is_unpersonalized) {
            self.match_links(viewer, &mut matches);
            self.match_topics(viewer, skip, &mut matches);
            matches.retain(|video, _| !skip.contains(video));
        }
        let best = |part: usize| {
            matches
                .values()
                .map(|it| it[part].sum.abs())
                .fold(f64::MIN_POSITIVE, f64::max)
        };
        let (best, factors) = ([best(0), best(1) / TOPIC_WEIGHT], self.factors());
        let base = self.tuning.trend_percent as f64 / 100.0;
        let half_view: f64 = self
            .tuning
            .half_lives_s
            .iter()
            .map(|it| UNIT / 2.0 / *it as f64)
            .sum();
        let mut scored = Vec::with_capacity(matches.len() + 2 * self.trending().len());
        for (&video, found @ [links, topics]) in &matches {
            let trend = self
                .slots
                .get(&video)
                .map_or(0.0, |slot| self.trend(*slot, factors));
            // A topic can recommend a video that nobody has watched.
            let trend = trend + if topics.sum > 0.0 { half_view } else { 0.0 };
            // The opposite of the taste is ranked low, but stays ahead of videos without any views.
            let score =
                (links.sum / best[0] + topics.sum / best[1] + base).max(base / 100.0) * trend;
            let reason = found
                .iter()
                .find(|it| it.sum > 0.0)
                .and_then(|it| it.strongest.1);
            scored.extend(
                (score > 0.0).then_some((score, (video, reason.unwrap_or(Reason::Trending)))),
            );
        }
        let is_open = |video| !matches.contains_key(&video) && !skip.contains(&video);
        let entry = |it: &(f64, (u32, VideoId))| (base * it.0, (it.1.1, Reason::Trending));
        let trending = self
            .trending()
            .iter()
            .filter(|it| is_open(it.1.1))
            .map(entry);
        scored.extend(trending.take(RANKED_MAX));
        if !matches.is_empty() {
            keep_best(&mut scored, RANKED_MAX, |it| it.0);
        }
        scored.extend(self.trending().iter().map(entry));
        scored.into_iter().map(|it| it.1).collect()
    }

    /// Returns the viewer's signals, latest first.
    fn signals(&self, viewer: &Viewer) -> impl Iterator<Item = (VideoId, Signal)> {
        let entries = self.users.get(&viewer.user).into_iter().flatten();
        let stored = entries.filter(|it| it.generation == viewer.preferences.generation);
        let stored = stored.map(|it| (self.id(it.slot), it.signal));
        stored.chain(viewer.recent.iter().copied()).rev()
    }

    fn match_links(&self, viewer: &Viewer, matches: &mut Matches) {
        let watched = self
            .signals(viewer)
            .filter(|it| it.1 == Signal::Watched)
            .map(|it| it.0);
        let mut sources = viewer.sources(watched);
        let recent = sources.len();
        for liked in viewer.sources(viewer.liked.iter().copied()) {
            if sources[..recent].iter().all(|it| it.0 != liked.0) {
                sources.push(liked);
            }
        }
        for (source, weight) in sources {
            let Some(&slot) = self.slots.get(&source) else {
                continue;
            };
            let links = &self.videos[slot as usize].links;
            let squares = links.iter().map(|it| f64::from(it.1).powi(2));
            let length = squares.sum::<f64>().sqrt();
            for &(other, strength) in links.iter().filter(|it| it.1 > 0.0) {
                let part = weight * f64::from(strength) / length;
                matches.entry(self.id(other)).or_default()[0].add(part, Reason::Similar(source));
            }
        }
    }

    /// Matches the newest videos with the authors and hashtags of the viewer's likes, and those of followed users.
    fn match_topics(&self, viewer: &Viewer, skip: &VideoSet, matches: &mut Matches) {
        let mut interests =
            HashMap::<Topic, Match>::with_capacity(SOURCES_MAX + viewer.followed.len());
        for user in &viewer.followed {
            interests
                .entry(Topic::Author(*user))
                .or_default()
                .add(1.0, Reason::Following);
        }
        for (source, weight) in viewer.sources(viewer.liked.iter().copied()) {
            for topic in self.topics.of(source) {
                interests
                    .entry(*topic)
                    .or_default()
                    .add(weight, Reason::Similar(source));
            }
        }
        let weighted = interests.into_iter().filter_map(|(topic, interest)| {
            let videos = self.topics.videos(topic);
            let weight = interest.sum * self.topics.rarity(videos.len());
            Some((
                weight.abs(),
                (*videos.last()?, topic, weight, interest.strongest.1),
            ))
        });
        let mut weighted: Vec<_> = weighted.collect();
        // The map's order must not decide a tie.
        weighted.sort_unstable_by(|one, other| {
            other
                .0
                .total_cmp(&one.0)
                .then((other.1.0, other.1.1).cmp(&(one.1.0, one.1.1)))
        });
        for (_, (_, topic, weight, reason)) in weighted.into_iter().take(SOURCES_MAX) {
            let newest = self.topics.videos(topic).iter().rev().take(RANKED_MAX);
            for video in newest.filter(|it| !skip.contains(*it)).take(SOURCES_MAX) {
                matches.entry(*video).or_default()[1]
                    .add(weight, reason.unwrap_or(Reason::Trending));
            }
        }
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
