//! Statistics for authors: views by day, plays of guests, and how long a video was watched.
//!
//! Only sums are stored, and no ranking reads them. They arrive with a [batch of views](super::viewing), and are added to
//! their videos when that batch is counted.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::VideoId;
use crate::time::Timestamp;

/// The counts by day are kept for this many days.
pub const DAYS_MAX: u64 = 90;
pub const DAY_MS: u64 = 86_400_000;

/// Sums over any number of plays of one video.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plays {
    /// The plays of guests that lasted as long as a view.
    pub guests: u64,
    /// Over the plays in `ends`. One play counts for at most the video's duration.
    pub watched_ms: u64,
    /// How many plays ended after 0, 1, … 10 tenths of the video.
    pub ends: [u64; 11],
}

/// At most [`super::viewing::BATCH_MAX`] videos with their plays.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlayList(pub Vec<(VideoId, Plays)>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statistics {
    pub plays: Plays,
    /// The views and the plays of guests, by days since the Unix epoch.
    pub days: BTreeMap<u64, (u64, u64)>,
}

/// Returns the statistics of a video. The caller checks that the viewer is its author.
pub fn of(view: &impl View, video: VideoId) -> Result<Statistics, Fault> {
    Ok(view.read(&key::StatisticsOf { video })?.unwrap_or_default())
}

impl Plays {
    /// Returns one play. Its length is unknown if `duration_ms` is zero.
    #[must_use]
    pub fn one(watched_ms: u64, duration_ms: u64) -> Self {
        let mut play = Self {
            watched_ms: watched_ms.min(duration_ms),
            ..Self::default()
        };
        // Rounded, because a player's clock stops shortly before the end.
        if let Some(twentieths) = play.watched_ms.saturating_mul(20).checked_div(duration_ms) {
            play.ends[usize::try_from(twentieths.div_ceil(2)).unwrap_or(10)] = 1;
        }
        play
    }

    pub fn add(&mut self, other: &Self) {
        self.guests = self.guests.saturating_add(other.guests);
        self.watched_ms = self.watched_ms.saturating_add(other.watched_ms);
        for (sum, count) in self.ends.iter_mut().zip(other.ends) {
            *sum = sum.saturating_add(count);
        }
    }
}

/// Removes the plays of the batches after the id `after`, up to `until`, and returns their sums.
pub(super) fn take(
    tx: &mut Transaction<'_, impl View>,
    (after, until): (Timestamp, Timestamp),
) -> Result<BTreeMap<VideoId, Plays>, Fault> {
    let mut sums = BTreeMap::<_, Plays>::new();
    let mut keys = Vec::new();
    for entry in tx.db.list((), Some(&key::PlayBatch { id: after })) {
        let (key, PlayList(list)) = entry?;
        if key.id > until {
            break;
        }
        list.iter()
            .for_each(|(video, plays)| sums.entry(*video).or_default().add(plays));
        keys.push(key);
    }
    keys.iter().for_each(|key| tx.db.delete(key));
    Ok(sums)
}

/// Adds views and plays to the current day of a video.
pub(super) fn add(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    views: u64,
    plays: &Plays,
) -> Result<(), Fault> {
    let mut statistics = of(&tx.db, video)?;
    let today = tx.stamp.0 / DAY_MS;
    statistics.plays.add(plays);
    let counts = statistics.days.entry(today).or_default();
    *counts = (counts.0 + views, counts.1 + plays.guests);
    // By their number, so that a wrong clock cannot remove all days.
    while statistics.days.len() as u64 > DAYS_MAX {
        statistics.days.pop_first();
    }
    tx.db.put(&key::StatisticsOf { video }, &statistics);
    Ok(())
}
