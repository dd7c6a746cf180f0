//! The input for cover extraction, independent of the container format.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};

use pixels::{ColorSpace, Orientation};

use crate::avc::Avc;
use crate::clip::Clip;
use crate::invalid::InvalidVideo;

/// The contents of a checked file.
pub(crate) struct Movie {
    pub(crate) clip: Clip,
    /// How the decoded picture must be turned.
    pub(crate) orientation: Orientation,
    /// The size to show, with square pixels and before turning; `None` if the file names no plausible one.
    pub(crate) shown: Option<(u32, u32)>,
    /// Set for H.264.
    pub(crate) avc: Option<Avc>,
    /// The colours in the container. Those in the H.264 stream count more.
    pub(crate) color: Option<ColorSpace>,
    /// The first pictures, in decoding order. The first of them is a keyframe.
    pub(crate) opening: Vec<CodedPicture>,
}

/// The place of a coded picture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CodedPicture {
    /// Offset in the file.
    pub(crate) at: u64,
    pub(crate) bytes: u64,
    /// When players show it, counted from the moment at which they begin. Below 0 they don't show it.
    pub(crate) shown_us: i64,
    /// It is a keyframe: a decoder can begin with it.
    pub(crate) is_key: bool,
}

impl Movie {
    /// Reads one picture of the opening; `None` after the last.
    pub(crate) fn picture(
        &self,
        file: &mut File,
        number: usize,
    ) -> Result<Option<Vec<u8>>, InvalidVideo> {
        /// For one H.264 picture. Even an 8K keyframe is smaller.
        const PICTURE_BYTES_MAX: u64 = 16 << 20;
        let Some(picture) = self.opening.get(number) else {
            return Ok(None);
        };
        InvalidVideo::at_most("the size of a frame", picture.bytes, PICTURE_BYTES_MAX)?;
        file.seek(SeekFrom::Start(picture.at))?;
        let mut bytes = Vec::new();
        file.by_ref().take(picture.bytes).read_to_end(&mut bytes)?;
        Ok(Some(bytes))
    }
}
