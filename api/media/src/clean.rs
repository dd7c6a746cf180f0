//! Rewrites an upload into the file that is stored: one video track, the audio that its author heard, no metadata, and the
//! index in front. Nothing is re-encoded.
//!
//! The new file is built from allowlists, so a box or element that this crate does not know is never copied.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::Path;

use crate::clip::VideoLimits;
use crate::inspect::inspect_file;
use crate::invalid::InvalidVideo;
use crate::samples::TrackDigest;
use crate::{mp4, webm};

const BUFFER_BYTES: usize = 256 << 10;

/// The result of [`clean_file`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cleaned {
    /// The input was clean: the output has the same bytes.
    Already,
    /// The output differs from the input.
    Written,
}

/// Validates the video at `input` and writes its cleaned form to `output`, in the same container format.
///
/// The output depends only on the input's bytes, and cleaning it again changes nothing. Its samples are no larger
/// than the input file. Blocking; needs about 50 MB of memory at most.
///
/// # Errors
/// [`InvalidVideo::Unreadable`] if a file cannot be read or written. Any other error means that the input is not an
/// acceptable video or cannot be cleaned. After an error, `output` is incomplete.
pub fn clean_file(input: &Path, output: &Path) -> Result<Cleaned, InvalidVideo> {
    let mut file = File::open(input)?;
    let limits = VideoLimits::default();
    let kind = inspect_file(&mut file, &limits)?.kind;
    let mut out = BufWriter::with_capacity(BUFFER_BYTES, File::create(output)?);
    if kind.is_matroska() {
        webm::remux(&mut file, kind, &limits, &mut out)?;
    } else {
        mp4::remux(&mut file, kind, &limits, &mut out)?;
    }
    out.flush()?;
    Ok(if have_same_bytes(input, output)? {
        Cleaned::Already
    } else {
        Cleaned::Written
    })
}

/// Checks that `new` is a valid video with the samples of the tracks that cleaning keeps from `old`.
///
/// It compares the bytes of all samples, the time and keyframe flag of every frame, the length of the audio, the
/// codec, and the displayed size. SEI user data that cleaning overwrites is ignored. Both files are read by the
/// parsers, not by the code that writes a cleaned file. Blocking.
///
/// # Errors
/// [`InvalidVideo::Uncleanable`] if they differ, or the reason why one of them is not a valid video.
pub fn compare_samples(old: &Path, new: &Path) -> Result<(), InvalidVideo> {
    let summary = |path: &Path| {
        let mut file = File::open(path)?;
        let limits = VideoLimits::default();
        let clip = inspect_file(&mut file, &limits)?;
        let digests = if clip.kind.is_matroska() {
            webm::digests(&mut file, &limits)?.into()
        } else {
            mp4::digests(&mut file, &limits)?
        };
        let digests: Vec<_> = digests.into_iter().map(TrackDigest::finish).collect();
        Ok::<_, InvalidVideo>((clip.kind, clip.codec, clip.width, clip.height, digests))
    };
    if summary(old)? != summary(new)? {
        return Err(InvalidVideo::uncleanable(
            "the cleaned copy has different samples",
        ));
    }
    Ok(())
}

fn have_same_bytes(one: &Path, other: &Path) -> io::Result<bool> {
    let open = |path| File::open(path).map(|file| BufReader::with_capacity(BUFFER_BYTES, file));
    let mut one = open(one)?;
    let mut other = open(other)?;
    loop {
        let left = one.fill_buf()?;
        let right = other.fill_buf()?;
        let bytes = left.len().min(right.len());
        if bytes == 0 || left[..bytes] != right[..bytes] {
            return Ok(left.is_empty() && right.is_empty());
        }
        one.consume(bytes);
        other.consume(bytes);
    }
}
