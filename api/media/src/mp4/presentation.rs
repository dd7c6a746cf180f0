//! How players present a track: the matrices that rotate it, and the edit list that selects a part of it.

use std::ops::Range;

use pixels::Orientation;

use super::boxes::{child, list};
use crate::byte_reader::ByteReader;
use crate::invalid::InvalidVideo;

const PAUSES_MAX: usize = 64;

/// What the movie header says for all tracks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct MovieHeader {
    pub(super) matrix: Matrix,
    /// Ticks per second in edit lists; 0 if the file does not say.
    timescale: u32,
}

impl MovieHeader {
    pub(super) fn parse(moov: &[u8]) -> Result<Self, InvalidVideo> {
        let Some(mvhd) = child(moov, b"mvhd")? else {
            return Ok(Self::default());
        };
        let mut reader = ByteReader::new(mvhd);
        let (version, _) = reader.version_and_flags()?;
        reader.take(if version == 0 { 8 } else { 16 })?;
        let timescale = reader.u32()?;
        // Duration, speed, volume, reserved.
        reader.take(4 + 2 + 10 + if version == 0 { 4 } else { 8 })?;
        Ok(Self {
            matrix: Matrix::parse(&mut reader)?,
            timescale,
        })
    }
}

/// The part of a matrix that turns, mirrors and stretches, in 16.16 fixed point. A pixel at (x, y) moves to
/// column `ax + cy` and row `bx + dy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Matrix {
    a: i64,
    b: i64,
    c: i64,
    d: i64,
}

impl Default for Matrix {
    fn default() -> Self {
        const ONE: i64 = 1 << 16;
        Self {
            a: ONE,
            b: 0,
            c: 0,
            d: ONE,
        }
    }
}

impl Matrix {
    /// Reads a matrix of nine numbers.
    pub(super) fn parse(reader: &mut ByteReader<'_>) -> Result<Self, InvalidVideo> {
        let mut numbers = [0_i64; 9];
        for number in &mut numbers {
            *number = reader.i32()?.into();
        }
        let [a, b, _, c, d, ..] = numbers;
        Ok(Self { a, b, c, d })
    }

    /// Applies this matrix first, then `next`. A track's matrix comes before its movie's (`mov_read_tkhd`
    /// in ffmpeg's `libavformat/mov.c`, which browsers use).
    pub(super) fn then(self, next: Self) -> Self {
        let sum = |x: i64, by: i64, y: i64, and: i64| ((x * by) >> 16) + ((y * and) >> 16);
        Self {
            a: sum(self.a, next.a, self.b, next.c),
            b: sum(self.a, next.b, self.b, next.d),
            c: sum(self.c, next.a, self.d, next.c),
            d: sum(self.c, next.b, self.d, next.d),
        }
    }

    /// Phones write quarter turns, and mirror the pictures of their front camera. Any other matrix is
    /// ignored.
    pub(super) fn orientation(self) -> Orientation {
        match [self.a, self.b, self.c, self.d].map(i64::signum) {
            [0, 1, -1, 0] => Orientation::By90,
            [-1, 0, 0, -1] => Orientation::By180,
            [0, -1, 1, 0] => Orientation::By270,
            [-1, 0, 0, 1] => Orientation::Mirrored,
            [0, 1, 1, 0] => Orientation::By90Mirrored,
            [1, 0, 0, -1] => Orientation::By180Mirrored,
            [0, -1, -1, 0] => Orientation::By270Mirrored,
            _ => Orientation::Upright,
        }
    }

    /// Returns width and height of a pixel as a ratio, if the matrix stretches one direction more.
    pub(super) fn pixel(self) -> Option<(u64, u64)> {
        let longer = |one: i64, other: i64| one.unsigned_abs().max(other.unsigned_abs());
        let (width, height) = (longer(self.a, self.c), longer(self.b, self.d));
        (width.abs_diff(height) > height / 100).then_some((width, height))
    }
}

/// The part of a track that players show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct EditList {
    /// Where players begin, in the track's timescale. `None` without an edit list: at the first picture.
    pub(super) begins: Option<i64>,
    /// How long players wait before they show the track.
    pub(super) delay_ms: u64,
    /// How long they show it, without that wait; 0 if the file does not say.
    shown_ms: u64,
    /// The number of edits that show something.
    parts: u32,
    /// When nothing is shown after the first part, in milliseconds. Only the first [`PAUSES_MAX`] are listed.
    pub(super) pauses_ms: Vec<Range<u64>>,
    /// It changes the speed, freezes a frame, or has too many pauses.
    pub(super) is_complex: bool,
}

impl EditList {
    pub(super) fn parse(trak: &[u8], movie_header: MovieHeader) -> Result<Self, InvalidVideo> {
        let edts = child(trak, b"edts")?.unwrap_or_default();
        let Some(elst) = child(edts, b"elst")? else {
            return Ok(Self::default());
        };
        let mut reader = ByteReader::new(elst);
        let (version, _) = reader.version_and_flags()?;
        let mut edits = ByteReader::new(list(&mut reader, if version == 0 { 12 } else { 20 })?);
        let mut begins = None;
        let mut delay = 0_u64;
        let mut shown = 0_u64;
        let mut parts = 0;
        let mut end = 0_u64;
        let mut pauses = Vec::new();
        let mut is_complex = false;
        while !edits.rest().is_empty() {
            let duration = edits.u32_or_u64(version)?;
            let from = if version == 0 {
                i64::from(edits.i32()?)
            } else {
                edits.u64()?.cast_signed()
            };
            let speed = edits.u32()?;
            let start = end;
            end = end.saturating_add(duration);
            // A negative start means a pause.
            if from >= 0 {
                shown = end.saturating_sub(delay);
                // Some writers leave the speed of their only edit near 0. Players ignore that.
                let is_unset = speed <= 1 && parts == 0 && edits.rest().is_empty();
                is_complex |= speed.abs_diff(1 << 16) > 1 << 8 && !is_unset;
                begins = begins.or(Some(from));
                parts += 1;
            } else if begins.is_none() {
                delay = end;
            } else if pauses.len() < PAUSES_MAX {
                pauses.push(start..end);
            } else {
                is_complex = true;
            }
        }
        let is_known = movie_header.timescale > 0;
        let known_ms = |ticks| {
            if is_known {
                ms(ticks, movie_header.timescale)
            } else {
                0
            }
        };
        Ok(Self {
            begins,
            delay_ms: known_ms(delay),
            shown_ms: known_ms(shown),
            parts,
            pauses_ms: pauses
                .iter()
                .map(|it| known_ms(it.start)..known_ms(it.end))
                .collect(),
            is_complex,
        })
    }

    /// Returns how long players show a track of which `left_ms` remain from its beginning.
    pub(super) fn duration_ms(&self, left_ms: u64) -> u64 {
        match self.shown_ms {
            // Live recorders don't know the duration and write 0.
            0 => left_ms,
            // Later parts may return to an earlier time.
            shown if self.parts > 1 => shown,
            shown => shown.min(left_ms),
        }
    }

    /// Returns whether players omit the time `first` or `last`, in ticks of `timescale`. A list of several parts is
    /// assumed to omit something.
    pub(super) fn omits(&self, first: i64, last: i64, timescale: u32) -> bool {
        let Some(begins) = self.begins else {
            return false;
        };
        let last_ms = ms(
            last.saturating_sub(begins).try_into().unwrap_or(0),
            timescale,
        );
        self.parts > 1
            || self.is_complex
            || first < begins
            || (1..=last_ms).contains(&self.shown_ms)
    }
}

/// Converts ticks to milliseconds.
pub(super) fn ms(ticks: u64, timescale: u32) -> u64 {
    let ms = u128::from(ticks) * 1000 / u128::from(timescale.max(1));
    u64::try_from(ms).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use pixels::Orientation;

    use super::{EditList, Matrix, MovieHeader};

    const ONE: i64 = 1 << 16;

    fn matrix(a: i64, b: i64, c: i64, d: i64) -> Matrix {
        Matrix { a, b, c, d }
    }

    #[test]
    fn eight_matrices_turn_and_mirror() {
        let rows = [
            ((1, 0, 0, 1), Orientation::Upright),
            ((0, 1, -1, 0), Orientation::By90),
            ((-1, 0, 0, -1), Orientation::By180),
            ((0, -1, 1, 0), Orientation::By270),
            ((-1, 0, 0, 1), Orientation::Mirrored),
            ((0, 1, 1, 0), Orientation::By90Mirrored),
            ((1, 0, 0, -1), Orientation::By180Mirrored),
            ((0, -1, -1, 0), Orientation::By270Mirrored),
        ];
        for ((a, b, c, d), orientation) in rows {
            let one = matrix(a * ONE, b * ONE, c * ONE, d * ONE);
            assert_eq!((one.orientation(), one.pixel()), (orientation, None));
            let twice = matrix(a * 2 * ONE, b * 2 * ONE, c * 2 * ONE, d * 2 * ONE);
            assert_eq!((twice.orientation(), twice.pixel()), (orientation, None));
            assert_eq!(one.then(Matrix::default()), one);
            assert_eq!(Matrix::default().then(one), one);
        }
        let skewed = matrix(ONE, ONE, -ONE, ONE);
        assert_eq!(skewed.orientation(), Orientation::Upright, "shown as it is");
        assert_eq!(matrix(2 * ONE, 0, 0, ONE).pixel(), Some((131_072, 65_536)));
    }

    #[test]
    fn a_movie_turns_what_its_track_has_turned() {
        let quarter = matrix(0, ONE, -ONE, 0);
        let mirrored = matrix(-ONE, 0, 0, ONE);
        assert_eq!(quarter.then(quarter).orientation(), Orientation::By180);
        assert_eq!(
            quarter.then(mirrored).orientation(),
            Orientation::By90Mirrored
        );
        assert_eq!(
            mirrored.then(quarter).orientation(),
            Orientation::By270Mirrored
        );
        let largest = matrix(i32::MIN.into(), i32::MIN.into(), 0, i32::MIN.into());
        assert_eq!(largest.then(largest).a, 1 << 46, "no overflow");
    }

    fn edits(version: u8, entries: u32, edits: &[u8]) -> EditList {
        let mut elst = vec![version, 0, 0, 0];
        elst.extend(entries.to_be_bytes());
        elst.extend(edits);
        let boxed = |name: &[u8; 4], body: &[u8]| {
            let bytes = u32::try_from(body.len() + 8).unwrap().to_be_bytes();
            [&bytes[..], name, body].concat()
        };
        let movie_header = MovieHeader {
            timescale: 1000,
            ..MovieHeader::default()
        };
        EditList::parse(&boxed(b"edts", &boxed(b"elst", &elst)), movie_header).unwrap()
    }

    #[test]
    fn the_first_edit_that_shows_something_is_the_beginning() {
        let words = |words: &[i32]| -> Vec<u8> {
            words.iter().flat_map(|word| word.to_be_bytes()).collect()
        };
        // Half a second of pause, then 1.8 s from 11264 on, then a second from the start.
        let three = words(&[500, -1, 1 << 16, 1800, 11264, 1 << 16, 1000, 0, 1 << 16]);
        let found = edits(0, 3, &three);
        assert_eq!(found.begins, Some(11264));
        assert_eq!(found.delay_ms, 500);
        assert_eq!(found.duration_ms(10_000), 2800);
        assert_eq!(found.duration_ms(2000), 2800, "a part is repeated");
        assert_eq!(
            edits(0, 2, &three).duration_ms(900),
            900,
            "not longer than it is"
        );

        let long = words(&[0, 0, 1, 7, 1 << 16]);
        let found = edits(1, 1, &long);
        assert_eq!(found.begins, Some((1 << 32) + 7));
        assert_eq!(found.duration_ms(2000), 2000, "live recorders don't know");
        assert_eq!(edits(0, 0, &[]), EditList::default());
    }
}
