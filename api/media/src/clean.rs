//! Rewrites an upload into the file that is stored: one video track, the audio that its author heard, no metadata, and the
//! index in front. Nothing is re-encoded.
//!
//! The new file is built from allowlists, so a box or element that this crate does not know is never copied.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use sha2::{Digest, Sha256};

use crate::sei::NalFormat;
use crate::{InvalidVideo, VideoLimits, inspect_file, mp4, webm};

/// Samples are copied in pieces of this size. SEI is searched in the first piece, which holds a whole 8K keyframe.
const PIECE_BYTES_MAX: usize = 4 << 20;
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
        let (mut file, limits) = (File::open(path)?, VideoLimits::default());
        let clip = inspect_file(&mut file, &limits)?;
        let digests = if clip.kind.is_matroska() {
            webm::digests(&mut file, &limits)?.into()
        } else {
            mp4::digests(&mut file, &limits)?
        };
        let digests: Vec<_> = digests
            .into_iter()
            .map(|digest| digest.0.finalize())
            .collect();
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
    let (mut one, mut other) = (open(one)?, open(other)?);
    loop {
        let (left, right) = (one.fill_buf()?, other.fill_buf()?);
        let bytes = left.len().min(right.len());
        if bytes == 0 || left[..bytes] != right[..bytes] {
            return Ok(left.is_empty() && right.is_empty());
        }
        one.consume(bytes);
        other.consume(bytes);
    }
}

/// Copies samples out of a file without moving its cursor.
pub(crate) struct SampleCopier {
    file: File,
    buffer: Vec<u8>,
}

impl SampleCopier {
    pub(crate) fn new(file: &File) -> io::Result<Self> {
        Ok(Self {
            file: file.try_clone()?,
            buffer: Vec::new(),
        })
    }

    /// Copies `range`. With `nal_format`, it is one H.264 or H.265 frame, whose SEI user data is overwritten.
    pub(crate) fn copy(
        &mut self,
        mut range: Range<u64>,
        mut nal_format: Option<NalFormat>,
        out: &mut impl Write,
    ) -> io::Result<()> {
        while !range.is_empty() {
            let left = usize::try_from(range.end - range.start).unwrap_or(usize::MAX);
            let bytes = left.min(PIECE_BYTES_MAX);
            self.buffer.resize(bytes.max(self.buffer.len()), 0);
            let piece = &mut self.buffer[..bytes];
            self.file.read_exact_at(piece, range.start)?;
            if let Some(format) = nal_format.take() {
                format.scrub(piece);
            }
            out.write_all(piece)?;
            range.start += bytes as u64;
        }
        Ok(())
    }
}

/// A hash of the samples of one track.
#[derive(Default)]
pub(crate) struct TrackDigest(Sha256);

impl TrackDigest {
    pub(crate) fn add_numbers(&mut self, numbers: &[u64]) {
        for number in numbers {
            self.0.update(number.to_be_bytes());
        }
    }
}

impl Write for TrackDigest {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns FLAC's stream parameters without the metadata blocks that follow them, such as comments and pictures.
/// `config` has four bytes before the first block, in MP4 and in Matroska.
pub(crate) fn flac_without_tags(config: &[u8]) -> Result<Vec<u8>, InvalidVideo> {
    const IS_LAST_BLOCK: u8 = 0x80;
    let info = config.get(..4 + 4 + 34);
    let info = info.ok_or_else(|| InvalidVideo::corrupt("its FLAC header is too short"))?;
    let mut info = info.to_vec();
    info[4] |= IS_LAST_BLOCK;
    Ok(info)
}

/// The error for a file whose only audio tracks have unknown codecs. Storing it without sound would lose data.
pub(crate) fn unknown_audio(codec: &[u8]) -> InvalidVideo {
    let codec = String::from_utf8_lossy(&codec[..codec.len().min(32)]);
    InvalidVideo::uncleanable(format!("its audio codec {codec:?} is not supported"))
}
