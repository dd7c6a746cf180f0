//! Distinguishes jitter in the timestamps of sound from gaps and overlaps. All times are in microseconds.
//!
//! The *offset* of a frame is its timestamp minus the duration of all earlier samples. A gap or an overlap changes the
//! offset permanently, whereas jitter is reversed within a few frames. ffmpeg's `aresample` sees only one frame at a
//! time, so none of its thresholds both follows small gaps and ignores jitter.

use std::ops::Range;

use super::probe::{FRAMES_MAX, TIME_MAX};
use super::timeline::SECOND;

/// Sound may be this far from where its [`Timing`] puts it. Beyond that, silence is inserted or samples are dropped.
pub(super) const OFFSET_ERROR_MAX: i64 = 3_000;
/// Within a stretch, the offset may drift this far from its median. In Chromium 156, it does so by 5 ms.
const DRIFT_MAX: i64 = 6_000;
/// Larger errors are never taken for jitter.
pub(super) const JITTER_MAX: i64 = 100_000;
/// Smaller errors are due to rounding.
const JITTER_MIN: i64 = 2_000;
/// A change of the offset that is reversed within this time is jitter.
const JITTER_DURATION_MAX: i64 = 400_000;
/// Bounds the work for tracks with very short frames.
const NEIGHBOURS_MAX: usize = 20;
/// A gap must explain this many times the variance of the jitter, which is six standard errors.
const SIGNIFICANCE: i128 = 36;
/// Bounds the work, and the depth of recursion.
const SPLITS_MAX: usize = 32;
/// Precedes the number of a track in the name of the filter that prints its frames.
pub(super) const PRINTER: &str = "ashowinfo@track";

/// How to place the samples of a track.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Timing {
    /// By their timestamps.
    Exact,
    /// Continuously within each of these stretches.
    Smoothed(Vec<Stretch>),
    /// By their timestamps, within [`JITTER_MAX`]. These jitter, and the stretches are unknown or too many.
    Approximate,
}

/// Samples without a gap or an overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stretch {
    /// The number of its first sample in the track.
    pub(super) first_sample: i64,
    pub(super) offset: i64,
}

/// The decoded frames of an audio track.
#[derive(Clone, Default)]
pub(super) struct AudioFrames {
    frames: Vec<Stretch>,
    samples: i64,
    duration_ns: i64,
    /// Frames are missing, or a change of the format has restarted ffmpeg's count.
    is_miscounted: bool,
}

/// A frame's offset, and the median of the offsets around it.
#[derive(Clone, Copy)]
struct Reading {
    offset: i64,
    usual: i64,
}

impl AudioFrames {
    /// Reads a line of [`PRINTER`] into one of `tracks`.
    pub(super) fn read_line(tracks: &mut [Self], line: &str) -> Option<()> {
        let field = |name| -> Option<i64> {
            let value = line.split_once(name)?.1.split(' ').next()?;
            value.parse().ok()
        };
        let track = tracks.get_mut(usize::try_from(field(PRINTER)?).ok()?)?;
        let time = field(" pts:")?.clamp(-TIME_MAX, TIME_MAX);
        let samples = field(" nb_samples:").filter(|it| (1..1 << 24).contains(it))?;
        let rate = field(" rate:").filter(|it| *it > 0)?;
        track.is_miscounted |= usize::try_from(field(" n:")?) != Ok(track.frames.len());
        if track.frames.len() < FRAMES_MAX && track.duration_ns / 1_000 < TIME_MAX {
            track.frames.push(Stretch {
                first_sample: track.samples,
                offset: time - track.duration_ns / 1_000,
            });
            track.samples += samples;
            track.duration_ns += samples * 1_000 * SECOND / rate;
        }
        Some(())
    }

    /// Returns the timing of the track, with at most `stretches_max` stretches.
    pub(super) fn timing(&self, stretches_max: usize) -> Timing {
        if spread(self.frames.iter().map(|it| it.offset)) <= OFFSET_ERROR_MAX {
            return Timing::Exact;
        }
        let readings = self.readings();
        let mut parts = Vec::new();
        let is_divided = divide(&readings, 0..readings.len(), SPLITS_MAX, &mut parts);
        if self.is_miscounted || !is_divided || parts.len() > stretches_max {
            return match readings.iter().all(|it| it.jitter() < JITTER_MIN) {
                true => Timing::Exact,
                false => Timing::Approximate,
            };
        }
        let stretch = |part: Range<usize>| Stretch {
            first_sample: self.frames[part.start].first_sample,
            offset: median(readings[part].iter().map(|it| it.offset)),
        };
        Timing::Smoothed(parts.into_iter().map(stretch).collect())
    }

    fn readings(&self) -> Vec<Reading> {
        let count = self.frames.len();
        let frames_per_window =
            JITTER_DURATION_MAX * 1_000 * (count as u64).cast_signed() / self.duration_ns.max(1);
        let neighbours = usize::try_from(frames_per_window).unwrap_or(usize::MAX);
        let neighbours = neighbours.clamp(1, NEIGHBOURS_MAX);
        let reading = |at: usize| {
            // A symmetric window makes the median equal to the offset wherever that only rises, or only falls.
            let reach = neighbours.min(at).min(count - 1 - at);
            let window = &self.frames[at - reach..=at + reach];
            Reading {
                offset: self.frames[at].offset,
                usual: median(window.iter().map(|it| it.offset)),
            }
        };
        (0..count).map(reading).collect()
    }
}

impl Reading {
    fn jitter(self) -> i64 {
        (self.offset - self.usual).abs().min(JITTER_MAX)
    }
}

/// Appends the parts of `range` between its gaps, by binary segmentation. Returns `false` if that needs more than
/// `splits_max` nested splits.
fn divide(
    readings: &[Reading],
    range: Range<usize>,
    splits_max: usize,
    parts: &mut Vec<Range<usize>>,
) -> bool {
    let Some(at) = clearest_gap(&readings[range.clone()]) else {
        parts.push(range);
        return true;
    };
    let at = range.start + at;
    splits_max > 0
        && divide(readings, range.start..at, splits_max - 1, parts)
        && divide(readings, at..range.end, splits_max - 1, parts)
}

/// Returns the position at which a gap or an overlap explains most of the variance of the offsets, unless one offset
/// suits them all or jitter can explain as much.
fn clearest_gap(readings: &[Reading]) -> Option<usize> {
    let offsets = || readings.iter().map(|it| it.offset);
    let middle = median(offsets());
    let must_split = offsets().any(|it| (it - middle).abs() > JITTER_MAX);
    if !must_split
        && readings
            .iter()
            .all(|it| (it.usual - middle).abs() <= DRIFT_MAX)
    {
        return None;
    }
    let count = readings.len() as i128;
    let total: i128 = offsets().map(i128::from).sum();
    let mut sum = 0;
    let explained = (1..count).zip(offsets()).map(|(before, offset)| {
        sum += i128::from(offset);
        let excess = sum - total * before / count;
        excess * excess / before * count / (count - before)
    });
    let (at, explained) = (1..).zip(explained).max_by_key(|it| it.1)?;
    let squares: i128 = readings
        .iter()
        .map(|it| i128::from(it.jitter()).pow(2))
        .sum();
    (must_split || explained > SIGNIFICANCE * squares / count).then_some(at)
}

fn spread(values: impl Iterator<Item = i64> + Clone) -> i64 {
    values.clone().max().unwrap_or(0) - values.min().unwrap_or(0)
}

/// Returns the median of at least one value.
fn median(values: impl Iterator<Item = i64>) -> i64 {
    let mut values: Vec<_> = values.collect();
    let middle = values.len() / 2;
    *values.select_nth_unstable(middle).1
}

#[cfg(test)]
mod tests {
    use super::{AudioFrames, Timing};

    /// Returns frames of 20 ms with these offsets in milliseconds. ffmpeg's count restarts after `period` frames.
    fn frames(offsets_ms: impl Iterator<Item = i64>, period: i64) -> AudioFrames {
        let mut tracks = [AudioFrames::default()];
        for (number, offset_ms) in (0..).zip(offsets_ms) {
            let line = format!(
                "[ashowinfo@track0 @ 0x1] n:{} pts:{} pts_time:0 rate:48000 nb_samples:960 checksum:0",
                number % period,
                (20 * number + offset_ms) * 1_000
            );
            AudioFrames::read_line(&mut tracks, &line).unwrap();
        }
        let [track] = tracks;
        track
    }

    /// Returns pseudorandom numbers from -15 to 15.
    fn noise() -> impl Iterator<Item = i64> {
        let states = std::iter::successors(Some(1), |it| Some(it * 48_271 % 0x7fff_ffff));
        states.map(|it: i64| it % 31 - 15)
    }

    #[test]
    fn ten_minutes_of_jitter_are_cut_only_at_their_gaps() {
        let offset_ms =
            |frame: i64| [0, 80, 60, 2_000, 2_012][usize::try_from(frame / 6_000).unwrap()];
        let offsets = (0..30_000).zip(noise()).map(|it| offset_ms(it.0) + it.1);
        let Timing::Smoothed(stretches) = frames(offsets, i64::MAX).timing(100) else {
            panic!("the jitter was not found");
        };
        assert_eq!(stretches.len(), 5, "{stretches:?}");
        for (frame, stretch) in (0..).step_by(6_000).zip(stretches) {
            assert!(
                (stretch.first_sample / 960 - frame).abs() <= 5,
                "{stretch:?}"
            );
            assert!((stretch.offset - 1_000 * offset_ms(frame)).abs() <= 1_000);
        }
    }

    /// In Chromium 156, the offsets of sound from Web Audio rise by 10 ms in 4 s, and fall back.
    #[test]
    fn wandering_timestamps_are_not_cut() {
        for spike_ms in [0, 40] {
            let offsets = (0..3_000).map(|it| it % 200 / 19 + spike_ms * i64::from(it == 700));
            let timing = frames(offsets, i64::MAX).timing(100);
            assert!(
                matches!(&timing, Timing::Smoothed(it) if it.len() == 1),
                "{timing:?}"
            );
        }
    }

    #[test]
    fn a_long_gap_is_kept_even_if_an_overlap_follows() {
        let offsets = (0..500).map(|it| 300 * i64::from((250..255).contains(&it)));
        let timing = frames(offsets, i64::MAX).timing(100);
        assert!(
            matches!(&timing, Timing::Smoothed(it) if it.len() == 3),
            "{timing:?}"
        );
    }

    #[test]
    fn timestamps_without_jitter_are_followed() {
        let rounded = (0..500).map(|it| it % 2);
        assert_eq!(frames(rounded, i64::MAX).timing(100), Timing::Exact);
        let gaps = || (0..500).map(|it| it / 3 * 10);
        assert_eq!(frames(gaps(), i64::MAX).timing(100), Timing::Exact);
        assert_eq!(frames(gaps(), 250).timing(1_000), Timing::Exact);
        assert_eq!(AudioFrames::default().timing(100), Timing::Exact);
    }

    #[test]
    fn jitter_is_tolerated_where_it_cannot_be_removed() {
        let offsets = || (0..500).zip(noise()).map(|it| it.0 / 100 * 80 + it.1);
        assert_eq!(frames(offsets(), 250).timing(100), Timing::Approximate);
        assert_eq!(frames(offsets(), i64::MAX).timing(4), Timing::Approximate);
    }
}
