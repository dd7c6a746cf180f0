//! Where renditions have their key frames. A player changes the size only there, so all files of a video must agree.

use super::timeline::SECOND;

/// Players accept this difference between the key frames of two renditions, in microseconds.
const DIFFERENCE_MAX: u64 = 40_000;

/// The length of a rendition's groups of pictures. A scene change never begins one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Groups {
    /// Key frames at 0, 2, 4, ... seconds, as in the renditions from before feature level 15.
    Short,
    /// Key frames at 0, 2, 6, 10, ... seconds. The short first group lets a player raise the size early.
    #[default]
    Long,
}

impl Groups {
    /// Returns the groups of a rendition with key frames at these times, in microseconds.
    pub(super) fn of(key_frames: &[i64]) -> Self {
        match key_frames.get(2) {
            Some(third) if *third < 5 * SECOND => Self::Short,
            _ => Self::Long,
        }
    }

    /// Returns the value of ffmpeg's `-force_key_frames`.
    pub(super) fn expression(self) -> &'static str {
        match self {
            Self::Short => "expr:gte(t,n_forced*2)",
            Self::Long => "expr:gte(t+2,n_forced*4)",
        }
    }
}

/// Returns whether a player can change between renditions with these key frames.
pub(super) fn are_aligned(one: &[i64], other: &[i64]) -> bool {
    let is_close = |(one, other): (&i64, &i64)| one.abs_diff(*other) <= DIFFERENCE_MAX;
    one.len() == other.len() && one.iter().zip(other).all(is_close)
}
