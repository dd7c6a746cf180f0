//! A stored signal, and what it counts for.
//!
//! A user may have several signals for one video. Each *role* belongs to the latest signal that can have it. It thus
//! counts once, and until the last such signal expires.
use model::time::Timestamp;
use model::video::viewing::Signal;

use super::catalog::{Catalog, Video};
use super::{HALF_LIVES_S, Scale, UNIT, growth};

pub(super) const IMPRESSION: u8 = 1;
pub(super) const VIEW: u8 = 1 << 1;
pub(super) const LONG_VIEW: u8 = 1 << 2;
pub(super) const LIKE: u8 = 1 << 3;
/// A long view or a like.
pub(super) const APPROVAL: u8 = 1 << 4;
/// Not a role: the user is active, and not the video's author.
pub(super) const WEIGHT: u8 = 1 << 5;
/// Not a role: when it was added, the index had no other view of this video by this user.
pub(super) const FIRST_VIEW: u8 = 1 << 6;
/// Not a role: its batch is included in the lasting sums, so it adds only to the trend.
pub(super) const REMEMBERED: u8 = 1 << 7;

#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) batch: Timestamp,
    pub(super) slot: u32,
    pub(super) generation: u16,
    pub(super) signal: Signal,
    /// The roles that no later signal has taken, [`WEIGHT`], [`FIRST_VIEW`] and [`REMEMBERED`].
    pub(super) flags: u8,
}

pub(super) fn roles(signal: Signal) -> u8 {
    match signal {
        Signal::Repeated => 0,
        Signal::Skipped => IMPRESSION,
        Signal::LeftEarly => IMPRESSION | VIEW,
        Signal::Watched => IMPRESSION | VIEW | LONG_VIEW | APPROVAL,
        Signal::Liked => IMPRESSION | LIKE | APPROVAL,
    }
}

/// Returns the positions of the `entries` that have one of `slots`, and of a few others. A user has thousands of
/// entries, so they are scanned once for a whole group of signals.
pub(super) fn candidates(entries: &[Entry], slots: impl Iterator<Item = u32>) -> Vec<usize> {
    const BUCKETS: usize = 1_024;
    let mut is_wanted = [false; BUCKETS];
    slots.for_each(|it| is_wanted[it as usize % BUCKETS] = true);
    let positions = 0..entries.len();
    Vec::from_iter(positions.filter(|at| is_wanted[entries[*at].slot as usize % BUCKETS]))
}

impl Entry {
    pub(super) fn has(self, flags: u8) -> bool {
        self.flags & flags == flags
    }

    /// Adds this signal to the counters of its video if `sign` is 1, and subtracts it if that is -1.
    pub(super) fn count(self, catalog: &mut Catalog, scale: Scale, sign: i32) {
        catalog.change(self.slot, |video| {
            self.count_outcome(video, sign);
            self.count_trend(video, scale, sign);
        });
    }

    /// Returns whether it adds an impression to the quality of its video, and whether it adds a long one.
    pub(super) fn outcome(self) -> [bool; 2] {
        [IMPRESSION, APPROVAL].map(|role| self.has(WEIGHT | role) && !self.has(REMEMBERED))
    }

    pub(super) fn count_outcome(self, video: &mut Video, sign: i32) {
        let [is_impression, is_long] = self.outcome();
        video.outcomes.impressions += sign * i32::from(is_impression);
        video.outcomes.long += sign * i32::from(is_long);
        video.outcomes.forget_removed();
    }

    pub(super) fn count_trend(self, video: &mut Video, (tuning, epoch): Scale, sign: i32) {
        let factor = if self.has(WEIGHT | LONG_VIEW) {
            1
        } else if self.has(WEIGHT | LIKE) {
            tuning.like_weight.cast_signed()
        } else {
            return;
        };
        for (counter, half_life_s) in video.trend.iter_mut().zip(HALF_LIVES_S) {
            let weight = (UNIT * growth(self.batch, epoch, half_life_s)) as i64;
            *counter = counter.wrapping_add_signed(weight * factor * i64::from(sign));
        }
    }
}
