//! How many of the newest objects the indexes hold, which determines their memory.
use model::cluster::timeline::IDS_SKIPPED;

const SEARCHED_MAX: u64 = if cfg!(test) { 10_000 } else { 500_000 };
const CONTENTS_MAX: u64 = if cfg!(test) { 100 } else { 20_000 };
const RECOMMENDED_MAX: u64 = 100_000;
/// An estimate for both indexes when they are full of typical texts, without the stored views.
const FULL_BYTES: u64 = 700_000_000;

/// The capacity of the indexes, from 1 to 100 percent of the maximum, and the memory for views. The default is [`Coverage::FULL`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Coverage {
    percent: u64,
    views_bytes: u64,
}

impl Coverage {
    pub const FULL: Self = Self::at(100);

    /// Returns the largest coverage whose [estimate](Self::bytes) is at most `bytes`, or else the smallest one.
    #[must_use]
    pub fn within(bytes: u64) -> Self {
        let mut descending = (1..=100).rev().map(Self::at);
        let found = descending.find(|it| it.bytes() <= bytes && it.survives_restores());
        found.unwrap_or(Self::at(1))
    }

    /// Limits the memory for the stored views, which is otherwise unlimited. The feeds then know only the newest.
    #[must_use]
    pub fn with_views(self, views_bytes: u64) -> Self {
        Self {
            views_bytes,
            ..self
        }
    }

    /// Returns the memory for the stored views, which [`Self::bytes`] does not include.
    #[must_use]
    pub fn views_bytes(self) -> u64 {
        self.views_bytes
    }

    /// Returns the estimated memory of both indexes on a site that fills them.
    #[must_use]
    pub fn bytes(self) -> u64 {
        self.of(FULL_BYTES)
    }

    /// Returns how many of the newest videos, and of the newest users, a search finds.
    #[must_use]
    pub fn searched(self) -> u64 {
        self.of(SEARCHED_MAX)
    }

    /// Returns how many of those videos are also found by their descriptions and captions.
    pub(crate) fn contents(self) -> u64 {
        self.of(CONTENTS_MAX)
    }

    /// Returns how many of the newest videos are recommended even if they have no signals.
    pub(crate) fn recommended(self) -> u64 {
        self.of(RECOMMENDED_MAX)
    }

    /// Returns whether the slots of each ring remain consecutive when a restore skips ids.
    fn survives_restores(self) -> bool {
        IDS_SKIPPED.is_multiple_of(self.searched()) && IDS_SKIPPED.is_multiple_of(self.contents())
    }

    const fn at(percent: u64) -> Self {
        Self {
            percent,
            views_bytes: u64::MAX,
        }
    }

    fn of(self, full: u64) -> u64 {
        full / 100 * self.percent
    }
}

impl Default for Coverage {
    fn default() -> Self {
        Self::FULL
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_coverage_is_rounded_down_to_a_divisor_of_the_skipped_ids() {
        let within = |percent| Coverage::within(FULL_BYTES / 100 * percent).percent;
        assert_eq!(
            [0, 3, 9, 49, 50, 99, 900].map(within),
            [1, 2, 8, 40, 50, 80, 100]
        );
    }
}
