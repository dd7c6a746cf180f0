//! Distinguishes jitter and drift in the timestamps of sound from gaps and overlaps. Times are in microseconds.
//!
//! The *offset* of a frame is its timestamp minus the duration of all earlier samples. A gap or an overlap changes the
//! offset permanently, whereas jitter is reversed within a few frames. ffmpeg's `aresample` sees only one frame at a
//! time, so none of its thresholds both follows small gaps and ignores jitter. *Drift* is a steady change of the offset,
//! due to a clock that runs fast or slow.

use std::ops::Range;

use super::probe::TIME_MAX;
use super::timeline::SECOND;

/// Sound may be this far from where its [`Timing`] puts it. Beyond that, silence is inserted or samples are dropped.
pub(super) const OFFSET_ERROR_MAX: i64 = 3_000;
/// Within a stretch, the offset may wander this far from its median. In Chromium 156, it does so by 5 ms.
const WANDER_MAX: i64 = 6_000;
/// The fastest drift, per second. `aresample` lags by the drift of a second, which must be below [`OFFSET_ERROR_MAX`].
pub(super) const DRIFT_MAX: i64 = 2_500;
/// Larger errors are never taken for jitter.
pub(super) const JITTER_MAX: i64 = 100_000;
/// Smaller errors are due to rounding.
const JITTER_MIN: i64 = 2_000;
/// A change of the offset that is reversed within this time is jitter.
const JITTER_DURATION_MAX: i64 = 400_000;
/// Bounds the work for tracks with frames below 10 ms, whose jitter must be reversed within this many frames.
const NEIGHBOURS_MAX: usize = 40;
/// A gap must explain this many times the variance of the jitter, which is six standard errors.
const SIGNIFICANCE: i128 = 36;
/// Of all tracks together: two hours in frames of 10 ms. The analysis needs 40 bytes for each.
const FRAMES_MAX: usize = 720_000;
/// The most readings that the searches for the gaps of a track may visit, per frame that it may have.
const VISITS_PER_FRAME_MAX: usize = 24;
/// The middle half of a longer range is searched first.
const SHORT_RANGE_MAX: usize = 2_048;
/// Precedes the number of a track in the name of the filter that prints its frames.
pub(super) const PRINTER: &str = "ashowinfo@track";

/// How to place the samples of a track.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Timing {
    /// By their timestamps.
    Exact,
    /// Continuously within each of these stretches.
    Smoothed(Vec<Stretch>),
    /// By their timestamps, within [`JITTER_MAX`]. These jitter or drift, and the stretches are unknown or too many.
    Approximate,
}

/// Samples without a gap or an overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stretch {
    /// The number of its first sample in the track.
    pub(super) first_sample: i64,
    /// The offset of that sample.
    pub(super) offset: i64,
    /// The change of the offset with each sample, in picoseconds.
    pub(super) drift_ps: i64,
}

/// The decoded frames of an audio track.
#[derive(Clone, Default)]
pub(super) struct AudioFrames {
    /// The first `frames_max` frames.
    frames: Vec<Point>,
    frames_max: usize,
    /// The lowest and the highest offset of all frames.
    extremes: Option<(i64, i64)>,
    samples: i64,
    duration_ns: i64,
    /// Frames are missing, or a change of the format has restarted ffmpeg's count.
    is_miscounted: bool,
    is_truncated: bool,
}

/// The offset at a sample.
#[derive(Clone, Copy)]
struct Point {
    sample: i64,
    offset: i64,
}

/// A frame's offset, and the median of the offsets around it.
#[derive(Clone, Copy)]
struct Reading {
    offset: i64,
    usual: i64,
}

impl AudioFrames {
    /// Returns `count` empty tracks, which share [`FRAMES_MAX`].
    pub(super) fn tracks(count: usize) -> Vec<Self> {
        let track = Self {
            frames_max: FRAMES_MAX / count.max(1),
            ..Self::default()
        };
        vec![track; count]
    }

    /// Reads a line of [`PRINTER`] into one of `tracks`.
    pub(super) fn read_line(tracks: &mut [Self], line: &str) -> Option<()> {
        let field = |name| -> Option<i64> {
            let value = line.split_once(name)?.1.split(' ').next()?;
            value.parse().ok()
        };
        let (_, number) = line.split_once(" pts:")?.0.rsplit_once("n:")?;
        let number: usize = number.parse().ok()?;
        let track = match field(PRINTER) {
            Some(track) => tracks.get_mut(usize::try_from(track).ok()?)?,
            // ffmpeg omits the filter's name while another thread has printed half a line.
            None => tracks.iter_mut().find(|it| it.frames.len() == number)?,
        };
        let time = field(" pts:")?.clamp(-TIME_MAX, TIME_MAX);
        let samples = field(" nb_samples:").filter(|it| (1..1 << 24).contains(it))?;
        let rate = field(" rate:").filter(|it| *it > 0)?;
        track.is_miscounted |= number != track.frames.len();
        let sample = track.samples;
        let offset = time - track.duration_ns / 1_000;
        let (lowest, highest) = track.extremes.unwrap_or((offset, offset));
        track.extremes = Some((lowest.min(offset), highest.max(offset)));
        let is_in_time = track.duration_ns / 1_000 < TIME_MAX;
        track.is_truncated |= !is_in_time || track.frames.len() == track.frames_max;
        if !track.is_truncated {
            track.frames.push(Point { sample, offset });
            track.samples += samples;
        }
        if is_in_time {
            track.duration_ns += samples * 1_000 * SECOND / rate;
        }
        Some(())
    }

    /// Returns the timing of the track, with at most `stretches_max` stretches.
    pub(super) fn timing(&self, stretches_max: usize) -> Timing {
        let (lowest, highest) = self.extremes.unwrap_or_default();
        if highest - lowest <= OFFSET_ERROR_MAX {
            return Timing::Exact;
        }
        if self.is_truncated {
            return Timing::Approximate;
        }
        let readings = self.readings();
        let visits_max = VISITS_PER_FRAME_MAX * self.frames_max;
        if !self.is_miscounted
            && let Some(parts) = divide(&readings, stretches_max, visits_max)
        {
            return Timing::Smoothed(self.stretches(&readings, &parts));
        }
        match readings.iter().all(|it| it.jitter() < JITTER_MIN) && !self.has_drift() {
            true => Timing::Exact,
            false => Timing::Approximate,
        }
    }

    /// Returns whether changes of the offset that are too small for gaps add up to a cut.
    fn has_drift(&self) -> bool {
        let changes = self.frames.windows(2).map(|it| it[1].offset - it[0].offset);
        let mut sum = 0;
        changes.filter(|it| it.abs() < JITTER_MIN).any(|change| {
            sum += change;
            sum.abs() > OFFSET_ERROR_MAX
        })
    }

    /// Returns a stretch for each part. Where only drift separates two parts, their offsets meet.
    fn stretches(&self, readings: &[Reading], parts: &[Range<usize>]) -> Vec<Stretch> {
        let sample = |at: usize| self.frames.get(at).map_or(self.samples, |it| it.sample);
        let centre = |part: &Range<usize>| Point {
            sample: sample(part.start).midpoint(sample(part.end)),
            offset: median(readings[part.clone()].iter().map(|it| it.offset)),
        };
        let centres: Vec<_> = parts.iter().map(centre).collect();
        let joint = |later: usize| {
            let earlier = later.checked_sub(1)?;
            let boundary = sample(parts.get(later)?.start);
            let range = parts[earlier].start..parts[later].end;
            let line = [centres[earlier], centres[later]];
            self.is_drift(readings, range, boundary, line)
                .then(|| line[0].offset_towards(line[1], boundary))
        };
        let joints: Vec<_> = (0..=parts.len()).map(joint).collect();
        let stretch = |(at, part): (usize, &Range<usize>)| {
            let first_sample = sample(part.start);
            let offset = joints[at].unwrap_or(centres[at].offset);
            let change = joints[at + 1].unwrap_or(centres[at].offset) - offset;
            Stretch {
                first_sample,
                offset,
                drift_ps: change * 1_000_000 / (sample(part.end) - first_sample),
            }
        };
        parts.iter().enumerate().map(stretch).collect()
    }

    /// Returns whether a clock can drift along the line through the centres of two parts, and a step at the sample
    /// `boundary` does not suit their frames in `range` significantly better.
    fn is_drift(
        &self,
        readings: &[Reading],
        range: Range<usize>,
        boundary: i64,
        [earlier, later]: [Point; 2],
    ) -> bool {
        let distance_ns = i128::from(later.sample - earlier.sample) * i128::from(self.duration_ns)
            / i128::from(self.samples);
        let change_max = distance_ns * i128::from(DRIFT_MAX) / 1_000_000_000;
        if i128::from((later.offset - earlier.offset).abs()) >= change_max {
            return false;
        }
        let advantage_of_step = |it: &Point| {
            let step = if it.sample < boundary { earlier } else { later };
            let line = earlier.offset_towards(later, it.sample);
            i128::from(it.offset - line).pow(2) - i128::from(it.offset - step.offset).pow(2)
        };
        let frames = &self.frames[range.clone()];
        let advantage = frames.iter().map(advantage_of_step).sum();
        !is_significant(advantage, &readings[range])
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

impl Point {
    /// Returns the offset at `sample` on the line to a `later` point.
    fn offset_towards(self, later: Self, sample: i64) -> i64 {
        let change = i128::from(later.offset - self.offset) * i128::from(sample - self.sample)
            / i128::from(later.sample - self.sample);
        self.offset + i64::try_from(change).unwrap_or(0)
    }
}

impl Reading {
    fn jitter(self) -> i64 {
        (self.offset - self.usual).abs().min(JITTER_MAX)
    }
}

/// Returns the parts between the gaps, by binary segmentation, unless that exceeds one of the limits.
fn divide(readings: &[Reading], parts_max: usize, visits_max: usize) -> Option<Vec<Range<usize>>> {
    let mut parts = Vec::new();
    let mut pending = Vec::new();
    pending.push(0..readings.len());
    let mut visits = 0;
    while let Some(range) = pending.pop() {
        let mut search = |range: Range<usize>| {
            visits += range.len();
            clearest_gap(&readings[range.clone()]).map(|at| range.start + at)
        };
        // If gaps and overlaps alternate, the clearest is the outermost, so each would cost a search of the whole.
        let quarter = range.len() / 4;
        let gap = (range.len() > SHORT_RANGE_MAX)
            .then(|| search(range.start + quarter..range.end - quarter))
            .flatten()
            .or_else(|| search(range.clone()));
        match gap {
            Some(at) => pending.extend([at..range.end, range.start..at]),
            None => parts.push(range),
        }
        if parts.len() + pending.len() > parts_max || visits > visits_max {
            return None;
        }
    }
    Some(parts)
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
            .all(|it| (it.usual - middle).abs() <= WANDER_MAX)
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
    (must_split || is_significant(explained, readings)).then_some(at)
}

/// Returns whether the jitter of `readings` cannot explain a sum of squares.
fn is_significant(explained: i128, readings: &[Reading]) -> bool {
    let squares: i64 = readings.iter().map(|it| it.jitter().pow(2)).sum();
    explained > SIGNIFICANCE * i128::from(squares) / readings.len() as i128
}

/// Returns the median of at least one value.
fn median(values: impl Iterator<Item = i64>) -> i64 {
    let mut values: Vec<_> = values.collect();
    let middle = values.len() / 2;
    *values.select_nth_unstable(middle).1
}

#[cfg(test)]
mod tests;
