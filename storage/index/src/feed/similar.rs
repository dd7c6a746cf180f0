//! Item-based collaborative filtering: what the links of a viewer's videos add to the scores of other videos.
//!
//! Most links rest on one or two users, so their strength has only a small effect. A video gains more if its viewers
//! largely coincide with those of the viewer's videos. The constants were tuned with `make bench NAME=feed`.
use hashbrown::HashMap;
use model::id::VideoId;

use super::catalog::Video;
use super::{FeedIndex, LINK_HALF_LIFE_S, growth};

/// What the video with the strongest links gains.
const STRENGTH_WEIGHT: f64 = 0.1;
/// What a video gains at most by overlap. It outweighs any number of likes for an author.
const OVERLAP_WEIGHT: f64 = 0.4;
/// The mean overlap at which that gain begins. It is complete at twice this value.
const OVERLAP_MIN: f64 = 0.05;
/// An overlap is smoothed toward 0 with this many users, and the mean of the overlaps with this many sources.
const USERS_PRIOR: f64 = 8.0;
const SOURCES_PRIOR: f64 = 4.0;
/// The assumed share of two videos' common viewers who link them. The others watched too many videos in between.
const LINKED_SHARE: f64 = 0.5;

/// A video that is linked with at least one of the viewer's.
pub(super) struct Similar {
    /// What it adds to the score, in long views per impression: from -0.1 to 0.5.
    pub(super) gain: f64,
    /// The first of the viewer's videos that is linked with it.
    pub(super) source: VideoId,
    /// Weighted sums over the sources.
    strength: f64,
    overlap: f64,
}

impl FeedIndex {
    /// Returns the videos that are linked with the weighted `sources`, by slot.
    ///
    /// Sources with negative weights must come last, so that they are never the reason for a positive gain.
    pub(super) fn similar<'a>(
        &self,
        sources: impl Iterator<Item = (&'a Video, f64)> + Clone,
    ) -> HashMap<u32, Similar> {
        let count = sources.clone().map(|it| it.0.links.len()).sum();
        let mut found = HashMap::with_capacity(count);
        let strength_per_user = growth(self.last, self.epoch, LINK_HALF_LIFE_S);
        let mut total_weight = SOURCES_PRIOR;
        for (source, weight) in sources {
            total_weight += weight.abs();
            let squares = source.links.iter().map(|it| f64::from(it.1).powi(2));
            let norm = squares.sum::<f64>().sqrt();
            for &(slot, strength) in source.links.iter().filter(|it| it.1 > 0.0) {
                let similar = found.entry(slot).or_insert(Similar {
                    gain: 0.0,
                    source: source.id,
                    strength: 0.0,
                    overlap: 0.0,
                });
                let common = f64::from(strength) / strength_per_user;
                similar.strength += weight / norm * f64::from(strength);
                similar.overlap += weight * self.overlap(source, &self.catalog[slot], common);
            }
        }
        let strengths = found.values().map(|it| it.strength.abs());
        let factor = STRENGTH_WEIGHT / strengths.fold(f64::EPSILON, f64::max);
        for similar in found.values_mut() {
            let confidence = (similar.overlap / total_weight / OVERLAP_MIN - 1.0).clamp(0.0, 1.0);
            similar.gain = factor * similar.strength + OVERLAP_WEIGHT * confidence;
        }
        found
    }

    /// Returns the share of the more popular video's viewers who link it with the other, from 0 to 1. Of the `common`
    /// users who do, it omits as many as the popularity of both videos explains.
    fn overlap(&self, one: &Video, other: &Video, common: f64) -> f64 {
        let one = f64::from(one.outcomes.long);
        let other = f64::from(other.outcomes.long);
        let expected = LINKED_SHARE * one * other / self.users.len().max(1) as f64;
        // Links outlast the views that are counted.
        let viewers = one.max(other).max(common);
        (common - expected).max(0.0) / (viewers + USERS_PRIOR)
    }
}
