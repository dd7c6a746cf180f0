//! The metadata of a video file, and its limits.

use serde::{Deserialize, Serialize};

use crate::container::Container;
use crate::invalid::InvalidVideo;

/// Higher frame rates are divided. This is 60, with room for jitter.
pub(crate) const FRAME_RATE_MAX: u32 = 65;

/// What players and feeds need to know about a video.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clip {
    pub kind: Container,
    /// As in RFC 6381 if the file tells enough (`avc1.64001f`), otherwise the short name (`hvc1`,
    /// `vp09`, `av01`, `vp8`).
    pub codec: String,
    /// Pixels as shown, after rotation.
    pub width: u32,
    /// Pixels as shown, after rotation.
    pub height: u32,
    pub duration_ms: u64,
    /// Whether players can start before they have the end of the file.
    pub is_faststart: bool,
    /// Whether every client plays it alike: MP4 or MOV, not mirrored, with progressive 8-bit 4:2:0 SDR H.264 of one size
    /// and at most 65 frames per second, and at most one AAC track. [`Clip::needs_transcoding`] also considers
    /// resolution and bit rate.
    pub plays_everywhere: bool,
    /// Whether the file has frames or sound that its edit list omits, or pixels behind an alpha channel.
    pub has_hidden_content: bool,
}

/// What an adaptive player needs to know about a rendition. Offsets are in bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    /// As in RFC 6381, for example `avc1.64001f,mp4a.40.2`.
    pub codecs: String,
    /// The initialization segment reaches from here to the index.
    pub init_start: u64,
    /// The `sidx` box. The fragments follow it.
    pub index: std::ops::Range<u64>,
}

/// Limits for the numbers in a file. A file beyond them is rejected.
#[derive(Clone, Copy, Debug)]
pub struct VideoLimits {
    /// Size of the index (`moov`, all `moof`, WebM's `Tracks`), which is read into memory.
    pub index_bytes_max: u64,
    /// Pictures and pieces of sound. They take most of the time.
    pub samples_max: u64,
    /// Boxes or elements at the top of the file.
    pub parts_max: u64,
    /// Width and height in pixels.
    pub side_px_max: u32,
    pub duration_ms_max: u64,
}

impl Default for VideoLimits {
    fn default() -> Self {
        Self {
            index_bytes_max: 32 << 20,
            samples_max: 4_000_000,
            parts_max: 1_000_000,
            side_px_max: 8192,
            duration_ms_max: 24 * 60 * 60 * 1000,
        }
    }
}

/// Checks the limits that hold for every container.
pub(crate) fn check(clip: &Clip, limits: &VideoLimits) -> Result<(), InvalidVideo> {
    if clip.width == 0 || clip.height == 0 {
        return Err(InvalidVideo::corrupt("its frames have no size"));
    }
    InvalidVideo::at_most("the width", clip.width.into(), limits.side_px_max.into())?;
    InvalidVideo::at_most("the height", clip.height.into(), limits.side_px_max.into())?;
    if clip.duration_ms > limits.duration_ms_max {
        return Err(InvalidVideo::TooLong {
            hours_max: limits.duration_ms_max / 3_600_000,
        });
    }
    Ok(())
}
