//! What the MP4 and Matroska writers share: copying and hashing samples, and the rules for audio.

use std::fs::File;
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;

use sha2::{Digest, Sha256};

use crate::invalid::InvalidVideo;
use crate::sei::NalFormat;

/// Samples are copied in pieces of this size. SEI is searched in the first piece, which holds a whole 8K keyframe.
const PIECE_BYTES_MAX: usize = 4 << 20;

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
    pub(crate) fn finish(self) -> [u8; 32] {
        self.0.finalize().into()
    }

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
