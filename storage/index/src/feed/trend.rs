//! Ranks videos by their recent long views and likes.
use model::id::VideoId;

use super::{FeedIndex, HALF_LIVES_S, growth, keep_best};

const TRENDING_MAX: usize = 1_000;
/// The number of other videos between two of the same author, among the first [`SPREAD_MAX`].
const AUTHOR_GAP: usize = 3;
const SPREAD_MAX: usize = 200;

impl FeedIndex {
    /// Returns the 1,000 videos with the highest trends, including hidden ones.
    pub fn trending(&self) -> impl Iterator<Item = VideoId> {
        self.trends().iter().map(|it| it.1.1)
    }

    fn trends(&self) -> &[(f64, (u32, VideoId))] {
        self.trending.get_or_init(|| {
            let factors = self.factors();
            let slots = (0..).take(self.catalog.videos.len());
            let scored = slots.map(|slot| (self.trend(slot, factors), (slot, self.id(slot))));
            let mut scored: Vec<_> = scored.filter(|it| it.0 > 0.0).collect();
            keep_best(&mut scored, TRENDING_MAX, |it| it.1.0);
            self.spread_authors(&mut scored);
            scored
        })
    }

    /// Defers videos until their author has none among the previous [`AUTHOR_GAP`], as long as other authors remain.
    fn spread_authors(&self, ranked: &mut [(f64, (u32, VideoId))]) {
        let author = |it: &(f64, (u32, VideoId))| self.catalog[it.1.0].author;
        for index in 1..ranked.len().min(SPREAD_MAX) {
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
        HALF_LIVES_S.map(factor)
    }

    fn trend(&self, slot: u32, factors: [f64; 3]) -> f64 {
        let counters = self.catalog[slot].trend.into_iter().zip(factors);
        counters.map(|(count, factor)| count as f64 * factor).sum()
    }
}
