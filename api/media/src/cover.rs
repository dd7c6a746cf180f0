//! Extracts the first displayed frame as a small JPEG.
//!
//! H.264 only. The decoder reads untrusted input: call this in a sandboxed process ([`crate::worker`]), never in
//! the server.

use std::fs::File;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use image::RgbImage;
use pixels::{COVER_HEIGHT_MAX, COVER_WIDTH_MAX, ColorSpace, Picture, YuvFrame, turned};

use crate::avc::Avc;
use crate::clip::{Clip, VideoLimits};
use crate::cover_outcome::CoverError;
use crate::decoder::RustH264;
use crate::inspect::read;
use crate::invalid::InvalidVideo;
use crate::movie::{CodedPicture, Movie};
use crate::sps::Sps;

/// Decodes the picture that players begin with, or the first light one of a video that fades in: H.264
/// only, turned upright, at most 540x960, as a JPEG.
pub fn cover(path: &Path) -> Result<Picture, CoverError> {
    let mut file = File::open(path).map_err(InvalidVideo::from)?;
    let (_, found) = inspect_with_cover(&mut file, &VideoLimits::default())?;
    Ok(found?.picture)
}

/// The result of the search for a cover.
pub(crate) struct FoundCover {
    pub(crate) picture: Picture,
    /// The picture is dark, and the search ended early. So a faster decoder may find a light one.
    pub(crate) is_dark_so_far: bool,
}

/// The facts of an open file and, if it can be decoded, its cover.
pub(crate) fn inspect_with_cover(
    file: &mut File,
    limits: &VideoLimits,
) -> Result<(Clip, Result<FoundCover, CoverError>), InvalidVideo> {
    let mut movie = read(file, limits)?;
    drop_leading(&mut movie.opening);
    let cover = find_cover(&movie, file);
    Ok((movie.clip, cover))
}

/// Drops the pictures that are coded behind the first one and shown before it. A video that was cut without
/// encoding may have some: they need pictures in front of the cut, and players don't show them.
fn drop_leading(opening: &mut Vec<CodedPicture>) {
    let first = opening.first().map(|picture| picture.shown_us);
    opening.retain(|picture| Some(picture.shown_us) >= first);
}

/// Decodes the opening of `movie`, and makes a JPEG of its best picture.
fn find_cover(movie: &Movie, file: &mut File) -> Result<FoundCover, CoverError> {
    let Some(avc) = &movie.avc else {
        return Err(CoverError::Codec {
            codec: movie.clip.codec.clone(),
        });
    };
    if needs_ffmpeg(avc) {
        return Err(CoverError::undecodable(
            "it is larger than 8K, or has a high dynamic range",
        ));
    }
    let mut search = CoverSearch::new(movie, avc);
    let all = 0..movie.opening.len();
    let end = search.run(file, all.clone());
    let is_complete = end.is_ok() && search.next == all.end;
    if end.is_ok() {
        search.run_later_keyframes(file);
    }
    match search.best {
        // Corruption behind it does not matter.
        Some(best) => Ok(FoundCover {
            is_dark_so_far: best.lightness < DARK && !is_complete,
            picture: Picture::jpeg(&turned(best.picture, movie.orientation))
                .map_err(CoverError::undecodable)?,
        }),
        None => Err(end
            .err()
            .unwrap_or_else(|| CoverError::undecodable("there is none"))),
    }
}

/// Pixels of the largest pictures up to level 5.2, in which 4K is.
const FRAME_4K: u64 = 36_864 * 256;

/// Pixels of the largest pictures of all levels, in which 8K is.
const FRAME_8K: u64 = 139_264 * 256;

/// Whether the decoder would need too much memory, or its pictures would have wrong colours. Then a
/// drawn poster is better, and ffmpeg may decode them.
fn needs_ffmpeg(avc: &Avc) -> bool {
    // The light is counted for screens of a high dynamic range (ITU-T H.273). On others it looks grey. Cameras
    // record that with 10 bits. Videos with 8 bits get their first picture whatever their codes say.
    let sps = avc.sps.as_ref().filter(|sps| sps.bit_depth > 8);
    avc.pixels() > FRAME_8K || sps.is_some_and(Sps::is_hdr)
}

/// Returns whether the decoder needs `sample` for later pictures: it has a reference picture or parameter
/// sets (`nal_ref_idc` is not 0; ITU-T H.264, 7.4.1).
fn is_needed_later(avc: &Avc, sample: &[u8]) -> Result<bool, InvalidVideo> {
    let mut is_needed = false;
    avc.each_unit(sample, |unit| {
        is_needed |= unit.first().is_some_and(|header| header & 0x60 != 0);
    })?;
    Ok(is_needed)
}

/// Goes through the opening of a movie until it has the picture for its cover.
struct CoverSearch<'m> {
    movie: &'m Movie,
    avc: &'m Avc,
    /// Number of the picture that players show first.
    first: usize,
    /// Number of the first picture that was not decoded yet.
    next: usize,
    /// The pictures are so large that the process can decode only 10 to 20 of them. So the search skips pictures
    /// that no later picture needs, except for the first shown picture.
    is_large: bool,
    /// A picture that is as light as that ends the search.
    enough: u8,
    started: Instant,
    best: Option<CoverCandidate>,
}

/// A decoded picture that may become the cover.
struct CoverCandidate {
    picture: RgbImage,
    lightness: u8,
}

/// A picture is of one dark tone if no more than a hundredth of it is lighter than that, of 255.
const DARK: u8 = 32;

/// A video that begins with such a picture has faded in once another one is as light as that.
const LIGHT: u8 = 128;

/// A picture has to be lighter by so much to take the place of another: each costs some milliseconds.
const LIGHTER: u8 = 8;

/// After that time the search continues with keyframes only: the process that decodes may take 8 s of processor
/// time, and the server waits 10 s for it.
const DECODING_MAX: Duration = Duration::from_secs(4);

/// After that time the best picture so far is the cover.
const KEYFRAMES_MAX: Duration = Duration::from_secs(6);

impl<'m> CoverSearch<'m> {
    fn new(movie: &'m Movie, avc: &'m Avc) -> Self {
        let shown = movie.opening.iter().enumerate();
        let shown = shown.filter(|(_, picture)| picture.shown_us >= 0);
        let first = shown.min_by_key(|(_, picture)| picture.shown_us);
        Self {
            movie,
            avc,
            first: first.map_or(usize::MAX, |(number, _)| number),
            next: 0,
            is_large: avc.pixels() > FRAME_4K,
            enough: DARK,
            started: Instant::now(),
            best: None,
        }
    }

    /// Decodes the keyframes that [`CoverSearch::run`] did not reach, each with a new decoder.
    fn run_later_keyframes(&mut self, file: &mut File) {
        let later = self.movie.opening.iter().enumerate().skip(self.next);
        for (number, _) in later.filter(|(_, picture)| picture.is_key) {
            if self.is_found() || self.started.elapsed() > KEYFRAMES_MAX {
                break;
            }
            // If this keyframe is corrupt, the next one may still be good.
            let _ = self.run(file, number..number + 1);
        }
    }

    /// Decodes these `pictures` of the opening, until one is good enough. The first must be a keyframe.
    fn run(&mut self, file: &mut File, pictures: Range<usize>) -> Result<(), CoverError> {
        let movie = self.movie;
        let avc = self.avc;
        let mut decoder = RustH264::new(avc);
        for number in pictures.clone() {
            let Some(sample) = movie.picture(file, number)? else {
                break;
            };
            let is_last = number + 1 == pictures.end || self.started.elapsed() > DECODING_MAX;
            self.next = number + 1;
            let may_skip =
                self.is_large && !is_last && (number < self.first || self.best.is_some());
            if may_skip && !is_needed_later(avc, &sample)? {
                continue;
            }
            // Pictures behind an error are often corrupt, and the decoder returns them without another one.
            decoder.decode(avc, &sample, &mut |frame| {
                self.consider(number, frame, is_last);
            })?;
            if is_last || self.is_found() {
                break;
            }
        }
        Ok(())
    }

    /// Whether there is a picture that needs no better one.
    fn is_found(&self) -> bool {
        let best = self.best.as_ref();
        best.is_some_and(|best| best.lightness >= self.enough)
    }

    /// Keeps a decoded picture if players show it and it is better than what there is. The last picture
    /// counts as shown.
    fn consider(&mut self, number: usize, frame: &YuvFrame<'_>, is_last: bool) {
        let coded = self.movie.opening.get(number);
        let is_shown = number >= self.first && coded.is_some_and(|coded| coded.shown_us >= 0);
        // A decoder may return more than one at once, so that there may be enough already.
        if !(is_shown || is_last) || self.is_found() {
            return;
        }
        let sps = self.avc.sps.as_ref();
        let shown = self.movie.shown.unwrap_or(frame.size());
        let color = ColorSpace::of(sps.and_then(|sps| sps.signal), self.movie.color, shown.1);
        let lightness = frame.lightness(color);
        let is_better = match &self.best {
            None => true,
            Some(best) => {
                let lighter = best.lightness.saturating_add(LIGHTER).max(DARK);
                lightness >= lighter.min(LIGHT)
            }
        };
        if !is_better {
            return;
        }
        let limits = match self.movie.orientation.is_sideways() {
            false => (COVER_WIDTH_MAX, COVER_HEIGHT_MAX),
            true => (COVER_HEIGHT_MAX, COVER_WIDTH_MAX),
        };
        if let Some(picture) = frame.scaled(fit(shown, limits), color) {
            // It fades in, or else it is a dark video, whose first picture stays. Large pictures take too
            // long to wait for the end of a fade: one that is not dark is enough.
            if lightness < DARK && !self.is_large {
                self.enough = LIGHT;
            }
            self.best = Some(CoverCandidate { picture, lightness });
        }
    }
}

/// The largest size of the same shape within limits; never larger than it is.
fn fit(size: (u32, u32), limits: (u32, u32)) -> (u32, u32) {
    let (width, height) = (u64::from(size.0.max(1)), u64::from(size.1.max(1)));
    let most_wide = u64::from(limits.0);
    let most_high = u64::from(limits.1);
    let fitted = if width <= most_wide && height <= most_high {
        (width, height)
    } else if width * most_high >= height * most_wide {
        (most_wide, height * most_wide / width)
    } else {
        (width * most_high / height, most_high)
    };
    let side = |side: u64| u32::try_from(side.max(1)).expect("within limits, which are u32");
    (side(fitted.0), side(fitted.1))
}

#[cfg(test)]
mod tests {
    use super::fit;

    #[test]
    fn fits_without_growing() {
        let limits = (540, 960);
        assert_eq!(fit((360, 640), limits), (360, 640));
        assert_eq!(fit((1080, 1920), limits), (540, 960));
        assert_eq!(fit((1920, 1080), limits), (540, 303));
        assert_eq!(fit((1080, 2400), limits), (432, 960));
        assert_eq!(fit((8192, 1), limits), (540, 1));
        assert_eq!(fit((0, 0), limits), (1, 1));
    }
}
