//! Ranks a bounded set of candidates by quality + freshness + taste, and arranges a varied page with reserved slots.
use hashbrown::HashSet;
use model::id::{UserId, VideoId};
use smallvec::SmallVec;

use super::catalog::{Catalog, List, Video};
use super::taste::{Taste, Viewer};
use super::{FeedIndex, keep_best};

/// A ranking with fewer videos has all that the index can offer.
pub const CANDIDATES_MIN: usize = 40;
/// The most of the site's best videos that are scored to find that many varied ones.
const BEST_MAX: usize = 400;
/// Further candidates are the best videos of the viewer's favourite topics, and the most strongly linked ones.
const TOPICS_MAX: usize = 8;
const LINKED_MAX: usize = 24;
/// A video with a lower taste gets no trial from this viewer, and is not moved up for variety.
const DISLIKED: f64 = -0.05;
/// What a video loses if its author has one of the previous [`AUTHOR_WINDOW`]. It outweighs freshness.
const AUTHOR_PENALTY: f64 = 0.04;
const AUTHOR_WINDOW: usize = 9;
/// A reserved slot tries this many authors, and examines this many entries of a list.
const TRIES: usize = 6;
const SCANNED_MAX: usize = 100;
/// Half of the first trials go to this many authors who began theirs last, so that a backlog delays nobody's start.
const LATEST_AUTHORS: usize = 8;
/// A second trial takes one in this many of its turns, until the video recovers.
const RETRY_TURNS: usize = 8;

pub type VideoSet = HashSet<VideoId>;

model::named! {
    /// Why a video is recommended.
    pub enum Reason {
        /// The viewer liked this other video or gave it a long view. Both have viewers, an author or a hashtag in common.
        Similar(VideoId = VideoId(0)) = "similar",
        /// It gets more long views than is usual for its length.
        Trending = "trending",
        /// It is in a trial.
        New = "new",
        Following = "following",
        /// Neither its quality nor the viewer's taste recommends it.
        Latest = "latest",
        Seen = "seen": "you have seen all videos, and this one longest ago",
    }
}

/// A request for a page of the for-you feed.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    pub viewer: Option<&'a Viewer>,
    /// The videos to omit.
    pub skip: &'a VideoSet,
    /// The videos of the previous pages, in order.
    pub shown: &'a [VideoId],
    pub limit: usize,
    /// Determines the random choices.
    pub seed: u64,
}

#[derive(Clone, Copy)]
struct Candidate<'a> {
    video: &'a Video,
    reason: Reason,
    is_disliked: bool,
}

type Scored<'a> = (f64, Candidate<'a>);

struct Page<'a> {
    index: &'a FeedIndex,
    request: Request<'a>,
    taste: Taste,
    /// The end of the previous page, and then this one.
    placed: Vec<&'a Video>,
}

impl FeedIndex {
    /// Returns a page of `request.limit` videos, and then the other candidates by their score, to replace those that
    /// the viewer may not see. The viewer's own videos are omitted.
    #[must_use]
    pub fn recommend(&self, request: Request<'_>) -> Vec<(VideoId, Reason)> {
        let previous = &request.shown[request.shown.len().saturating_sub(AUTHOR_WINDOW)..];
        let mut placed = Vec::with_capacity(previous.len() + request.limit);
        placed.extend(previous.iter().filter_map(|it| self.catalog.get(*it)));
        let mut page = Page {
            index: self,
            request,
            taste: self.taste(request.viewer),
            placed,
        };
        let mut rest = page.candidates();
        let mut ranked = Vec::with_capacity(request.limit + rest.len());
        for position in (request.shown.len() as u64 + 1..).take(request.limit) {
            let Some((video, reason)) = page.reserved(position).or_else(|| page.best(&rest)) else {
                break;
            };
            if let Some(at) = rest.iter().position(|it| it.1.video.id == video.id) {
                rest.remove(at);
            }
            page.placed.push(video);
            ranked.push((video.id, reason));
        }
        ranked.extend(rest.iter().map(|it| (it.1.video.id, it.1.reason)));
        ranked
    }

    /// Returns the scores by which [`Self::recommend`] sorts these videos; 0 for one that is not indexed.
    #[must_use]
    pub fn scores(&self, viewer: Option<&Viewer>, videos: &[VideoId]) -> Vec<f64> {
        let catalog = &self.catalog;
        let taste = self.taste(viewer);
        let slots = videos.iter().map(|it| catalog.find(*it));
        slots
            .map(|it| it.map_or(0.0, |slot| score(catalog, &taste, slot).0))
            .collect()
    }
}

impl<'a> Page<'a> {
    /// Returns the candidates, best first.
    fn candidates(&self) -> Vec<Scored<'a>> {
        let catalog = &self.index.catalog;
        let Request { limit, seed, .. } = self.request;
        let best_of = |list| catalog.list(list).filter_map(|it| self.candidate(it));
        let mut missing = CANDIDATES_MIN.max(limit);
        let mut found = Vec::<Scored<'a>>::with_capacity(4 * missing);
        for next @ (_, Candidate { video, .. }) in best_of(List::ALL).take(BEST_MAX) {
            let is_alike = |(_, last): &Scored<'_>| {
                video.is_by(last.video.author) || share_tag(video, last.video, last.video)
            };
            missing -= usize::from(!next.1.is_disliked && !found.last().is_some_and(is_alike));
            found.push(next);
            if missing == 0 {
                break;
            }
        }
        // Otherwise, all videos are candidates already.
        if missing == 0 || found.len() == BEST_MAX {
            let topics = self
                .taste
                .topics
                .iter()
                .map(|(topic, it)| (it.affinity, *topic));
            let mut topics = Vec::from_iter(topics.filter(|it| it.0 > 0.0));
            // Followed authors often tie.
            keep_best(&mut topics, TOPICS_MAX, |it| it.0.wrapping_mul(seed | 1));
            for (rank, (_, topic)) in topics.into_iter().enumerate() {
                found.extend(best_of(topic).take(2 + 2 * limit / (rank + 2)));
            }
            let linked = self
                .taste
                .links
                .iter()
                .map(|(slot, it)| (it.gain, catalog[*slot].id));
            let mut linked = Vec::from_iter(linked.filter(|it| !self.request.skip.contains(&it.1)));
            keep_best(&mut linked, LINKED_MAX, |it| it.0);
            found.extend(linked.iter().filter_map(|it| self.candidate(it.1)));
        }
        keep_best(&mut found, usize::MAX, |it| it.video.id.0);
        found.dedup_by_key(|it| it.1.video.id);
        found
    }

    fn candidate(&self, id: VideoId) -> Option<Scored<'a>> {
        if self.request.skip.contains(&id) {
            return None;
        }
        let catalog = &self.index.catalog;
        let slot = catalog.find(id)?;
        let is_own = self
            .request
            .viewer
            .is_some_and(|it| catalog[slot].is_by(it.user));
        (catalog[slot].is_listed && !is_own).then(|| score(catalog, &self.taste, slot))
    }

    /// Returns the best of the sorted candidates that keeps the page varied, as far as there is one.
    fn best(&self, rest: &[Scored<'a>]) -> Option<(&'a Video, Reason)> {
        let window = &self.placed[self.placed.len().saturating_sub(AUTHOR_WINDOW)..];
        let is_varied = |it: &&Scored<'_>| !self.repeats_author(it.1.video);
        let mut rest_varied = rest.iter().filter(is_varied).peekable();
        let first = rest_varied.peek().copied().or(rest.first())?;
        let mut allowed = rest_varied.filter(|it| {
            (first.1.is_disliked || !it.1.is_disliked) && !self.repeats_tag(it.1.video)
        });
        let best = allowed.next().unwrap_or(first);
        let close = allowed.take_while(|it| it.0 > best.0 - AUTHOR_PENALTY);
        let is_other = |it: &&Scored<'_>| !window.iter().any(|old| old.is_by(it.1.video.author));
        let (_, chosen) = std::iter::once(best)
            .chain(close)
            .find(is_other)
            .unwrap_or(best);
        Some((chosen.video, chosen.reason))
    }

    fn repeats_author(&self, video: &Video) -> bool {
        self.placed.last().is_some_and(|it| it.is_by(video.author))
    }

    fn repeats_tag(&self, video: &Video) -> bool {
        matches!(self.placed[..], [.., one, other] if share_tag(video, one, other))
    }

    /// Fills the slot at this position, counted from 1, if it is reserved.
    fn reserved(&mut self, position: u64) -> Option<(&'a Video, Reason)> {
        // With the default shares: the 5th of 10 videos is new, and the 3rd of 5 is by a followed user.
        let is_slot = |percent, offset| (position + offset) * percent % 100 < percent;
        if is_slot(self.index.tuning.new_percent, 5)
            && let Some(video) = self.second_trial().or_else(|| self.first_trial())
        {
            return Some((video, Reason::New));
        }
        let viewer = self.request.viewer?;
        if !is_slot(self.index.tuning.following_percent, 2) {
            return None;
        }
        (0..TRIES).find_map(|_| {
            let author = self.draw(&viewer.followed)?;
            let found = self.for_slot(self.index.newest_by(author)?)?;
            Some((found.video, Reason::Following))
        })
    }

    /// Draws an author, so that more uploads get no more exposure.
    fn first_trial(&mut self) -> Option<&'a Video> {
        let catalog = &self.index.catalog;
        let all = &catalog.trial_authors[..];
        let latest = &all[all.len().saturating_sub(LATEST_AUTHORS)..];
        (0..TRIES).find_map(|_| {
            let authors = [all, latest][self.below(2)];
            let list = List::first_trials(self.draw(authors)?);
            catalog
                .list(list)
                .take(SCANNED_MAX)
                .find_map(|it| self.for_trial(it))
        })
    }

    /// Offers every other slot to the newest videos that began badly, one of each author.
    fn second_trial(&mut self) -> Option<&'a Video> {
        if self.below(2) == 0 {
            return None;
        }
        let catalog = &self.index.catalog;
        let mut authors = SmallVec::<UserId, 16>::new();
        for id in catalog.list(List::SECOND_TRIALS).take(SCANNED_MAX) {
            if let Some(video) = self
                .for_trial(id)
                .filter(|it| !authors.contains(&it.author))
            {
                if video.outcomes.is_recovering() || self.below(RETRY_TURNS) == 0 {
                    return Some(video);
                }
                authors.push(video.author);
            }
        }
        None
    }

    fn for_trial(&self, id: VideoId) -> Option<&'a Video> {
        self.for_slot(id)
            .filter(|it| !it.is_disliked)
            .map(|it| it.video)
    }

    fn for_slot(&self, id: VideoId) -> Option<Candidate<'a>> {
        let (_, found) = self.candidate(id)?;
        let fits = self.index.catalog.is_new(found.video)
            && !self.repeats_author(found.video)
            && (!self.repeats_tag(found.video) || self.is_uniform())
            && self.placed.iter().all(|it| it.id != id);
        fits.then_some(found)
    }

    /// Returns whether the last three videos share a hashtag, as on a site where all videos have it.
    fn is_uniform(&self) -> bool {
        matches!(self.placed[..], [.., first, second, third] if share_tag(first, second, third))
    }

    fn draw(&mut self, from: &[UserId]) -> Option<UserId> {
        from.get(self.below(from.len())).copied()
    }

    /// Returns a random number below `end`, or 0. The generator is Knuth's, from MMIX.
    fn below(&mut self, end: usize) -> usize {
        let state = &mut self.request.seed;
        *state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (((*state >> 32) * end as u64) >> 32) as usize
    }
}

fn score<'a>(catalog: &'a Catalog, taste: &Taste, slot: u32) -> Scored<'a> {
    let video = &catalog[slot];
    let quality = catalog.quality(video);
    let (affinity, reason) = taste.of(catalog, slot);
    let reason = match reason {
        Some(reason) if affinity > quality.max(0.0) / 2.0 => reason,
        _ if quality > 0.0 => Reason::Trending,
        _ => Reason::Latest,
    };
    let candidate = Candidate {
        video,
        reason,
        is_disliked: affinity < DISLIKED,
    };
    (quality + catalog.freshness(video) + affinity, candidate)
}

fn share_tag(first: &Video, second: &Video, third: &Video) -> bool {
    first
        .tags
        .iter()
        .any(|it| second.tags.contains(it) && third.tags.contains(it))
}
