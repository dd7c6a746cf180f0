//! Reads a video track's codec and presentation.
//!
//! Size, rotation and colours are interpreted as in Chromium (which uses ffmpeg), so that the cover matches the
//! player's first frame.

use pixels::{ColorSpace, Orientation};

use super::ebml::{float, letters, number, parts};
use crate::invalid::InvalidVideo;

pub(super) mod id {
    pub(crate) const NUMBER: u32 = 0xD7;
    pub(crate) const TYPE: u32 = 0x83;
    pub(crate) const CODEC: u32 = 0x86;
    pub(crate) const CODEC_PRIVATE: u32 = 0x63A2;
    pub(crate) const ENCODINGS: u32 = 0x6D80;
    pub(super) const ENCODING: u32 = 0x6240;
    pub(super) const ENCODING_TYPE: u32 = 0x5033;
    pub(crate) const AUDIO: u32 = 0xE1;
    pub(crate) const VIDEO: u32 = 0xE0;
    pub(super) const ALPHA_MODE: u32 = 0x53C0;
    pub(super) const WIDTH: u32 = 0xB0;
    pub(super) const HEIGHT: u32 = 0xBA;
    pub(super) const CROP_BOTTOM: u32 = 0x54AA;
    pub(super) const CROP_TOP: u32 = 0x54BB;
    pub(super) const CROP_LEFT: u32 = 0x54CC;
    pub(super) const CROP_RIGHT: u32 = 0x54DD;
    pub(super) const SHOWN_WIDTH: u32 = 0x54B0;
    pub(super) const SHOWN_HEIGHT: u32 = 0x54BA;
    pub(super) const SHOWN_UNIT: u32 = 0x54B2;
    pub(crate) const COLOR: u32 = 0x55B0;
    pub(super) const MATRIX: u32 = 0x55B1;
    pub(super) const RANGE: u32 = 0x55B9;
    pub(super) const TRANSFER: u32 = 0x55BA;
    pub(super) const PRIMARIES: u32 = 0x55BB;
    pub(crate) const PROJECTION: u32 = 0x7670;
    pub(super) const PROJECTION_TYPE: u32 = 0x7671;
    pub(super) const YAW: u32 = 0x7673;
    pub(super) const PITCH: u32 = 0x7674;
    pub(super) const ROLL: u32 = 0x7675;
}

const VIDEO: u64 = 1;

/// A video track.
#[derive(Debug, PartialEq)]
pub(super) struct VideoTrack {
    /// The number that its blocks begin with.
    pub(super) number: u64,
    /// The name of the codec in MP4, without the additions of RFC 6381.
    pub(super) codec: &'static str,
    /// What the decoder needs first; empty if the pictures contain it.
    pub(super) private: Vec<u8>,
    /// Its blocks are compressed, or lack the first bytes of their pictures.
    pub(super) is_packed: bool,
    pub(super) has_alpha: bool,
    pub(super) display: DisplaySettings,
}

impl VideoTrack {
    /// Returns `None` for other tracks, such as sound, and [`InvalidVideo::Codec`] for codecs that no player
    /// shows.
    pub(super) fn parse(entry: &[u8]) -> Result<Option<Self>, InvalidVideo> {
        let mut kind = 0;
        let mut track_number = 0;
        let mut is_packed = false;
        let mut codec: &[u8] = &[];
        let mut private: &[u8] = &[];
        let mut video: &[u8] = &[];
        let mut is_encrypted = false;
        for part in parts(entry) {
            match part? {
                (id::TYPE, value) => kind = number(value),
                (id::NUMBER, value) => track_number = number(value),
                (id::CODEC, value) => codec = letters(value),
                (id::CODEC_PRIVATE, value) => private = value,
                (id::VIDEO, value) => video = value,
                (id::ENCODINGS, value) => {
                    is_packed = true;
                    is_encrypted = is_encrypted_by(value)?;
                }
                _ => {}
            }
        }
        if kind != VIDEO {
            return Ok(None);
        }
        if is_encrypted {
            // The name in MP4.
            return Err(InvalidVideo::codec(b"encv"));
        }
        let codec = match codec {
            b"V_VP8" => "vp8",
            b"V_VP9" => "vp09",
            b"V_AV1" => "av01",
            b"V_MPEG4/ISO/AVC" => "avc1",
            b"V_MPEGH/ISO/HEVC" => "hvc1",
            // The codec is named as in AVI, by four letters in a Windows header.
            b"V_MS/VFW/FOURCC" => {
                return Err(InvalidVideo::codec(private.get(16..20).unwrap_or(codec)));
            }
            _ => return Err(InvalidVideo::codec(codec)),
        };
        Ok(Some(Self {
            number: track_number,
            codec,
            private: private.to_vec(),
            is_packed,
            has_alpha: whole_parts(video)
                .any(|(id, value)| id == id::ALPHA_MODE && number(value) != 0),
            display: DisplaySettings::parse(video),
        }))
    }
}

/// Whether players need a key for the pictures.
fn is_encrypted_by(encodings: &[u8]) -> Result<bool, InvalidVideo> {
    for encoding in parts(encodings) {
        let (id::ENCODING, encoding) = encoding? else {
            continue;
        };
        for part in parts(encoding) {
            if matches!(part?, (id::ENCODING_TYPE, value) if number(value) == 1) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// Returns the parts before the first corruption. webm-muxer 5.1 writes unknown colour values without a size,
/// and Chromium still shows such pictures if there is no sound.
fn whole_parts(body: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    parts(body).map_while(Result::ok)
}

/// How players show the pictures of a track.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct DisplaySettings {
    /// Width and height of the coded pictures.
    pub(super) coded: (u32, u32),
    /// The same with square pixels, before turning; `None` if the file gives no plausible shape.
    pub(super) shown: Option<(u32, u32)>,
    pub(super) orientation: Orientation,
    pub(super) color: Option<ColorSpace>,
}

impl DisplaySettings {
    fn parse(video: &[u8]) -> Self {
        let mut coded = (0, 0);
        let mut cropped = (0, 0);
        let mut shown = (None, None);
        let mut unit = 0;
        let mut orientation = Orientation::Upright;
        let mut color = None;
        for (id, value) in whole_parts(video) {
            let side = || u32::try_from(number(value)).unwrap_or(u32::MAX);
            match id {
                id::WIDTH => coded.0 = side(),
                id::HEIGHT => coded.1 = side(),
                id::CROP_LEFT | id::CROP_RIGHT => cropped.0 = side().saturating_add(cropped.0),
                id::CROP_TOP | id::CROP_BOTTOM => cropped.1 = side().saturating_add(cropped.1),
                id::SHOWN_WIDTH => shown.0 = Some(side()),
                id::SHOWN_HEIGHT => shown.1 = Some(side()),
                id::SHOWN_UNIT => unit = number(value),
                id::COLOR => color = color_of(value),
                id::PROJECTION => orientation = orientation_of(value),
                _ => {}
            }
        }
        let left = (
            coded.0.saturating_sub(cropped.0),
            coded.1.saturating_sub(cropped.1),
        );
        let shown = (shown.0.unwrap_or(left.0), shown.1.unwrap_or(left.1));
        // 4 means "unknown".
        let shape = (unit < 4).then_some((shown, left));
        Self {
            coded,
            shown: shape.and_then(|(shown, left)| square(coded, shown, left)),
            orientation,
            color,
        }
    }

    /// Returns width and height as shown.
    pub(super) fn turned_size(&self) -> (u32, u32) {
        let (width, height) = self.shown.unwrap_or(self.coded);
        if self.orientation.is_sideways() {
            (height, width)
        } else {
            (width, height)
        }
    }
}

/// Returns the size of `coded` pictures with square pixels. The file says that the part `left` is shown as
/// `shown`, in pixels or as a ratio. Browsers take only the shape of the pixels from that, and also show
/// what should be cropped.
fn square(coded: (u32, u32), shown: (u32, u32), left: (u32, u32)) -> Option<(u32, u32)> {
    let wide = u128::from(shown.0) * u128::from(left.1);
    let high = u128::from(shown.1) * u128::from(left.0);
    // A false size must not make a picture huge or flat.
    if wide == 0 || high == 0 || wide > 4 * high || high > 4 * wide {
        return None;
    }
    let stretched = |side: u32, by: u128, of: u128| {
        u32::try_from((u128::from(side) * by + of / 2) / of).unwrap_or(u32::MAX)
    };
    Some(if wide > high {
        (stretched(coded.0, wide, high), coded.1)
    } else {
        (coded.0, stretched(coded.1, high, wide))
    })
}

/// Browsers use a description of colours only if it has primaries, transfer and matrix.
fn color_of(body: &[u8]) -> Option<ColorSpace> {
    const UNKNOWN: u8 = 2;
    const FULL_RANGE: u64 = 2;
    let mut primaries = UNKNOWN;
    let mut transfer = UNKNOWN;
    let mut matrix = UNKNOWN;
    let mut is_full_range = false;
    for (id, value) in whole_parts(body) {
        let code = || u8::try_from(number(value)).unwrap_or(UNKNOWN);
        match id {
            id::PRIMARIES => primaries = code(),
            id::TRANSFER => transfer = code(),
            id::MATRIX => matrix = code(),
            id::RANGE => is_full_range = number(value) == FULL_RANGE,
            _ => {}
        }
    }
    ColorSpace::described([primaries, transfer, matrix], is_full_range)
}

/// ffmpeg writes a phone's quarter turn as the roll of a flat projection, counterclockwise. It writes a
/// mirrored picture as one that is seen from behind. Other projections are meant for a headset.
fn orientation_of(projection: &[u8]) -> Orientation {
    let mut is_flat = true;
    let mut is_mirrored = false;
    let mut roll = 0.0;
    for part in whole_parts(projection) {
        match part {
            (id::PROJECTION_TYPE, value) => is_flat &= number(value) == 0,
            (id::PITCH, value) => is_flat &= float(value) == 0.0,
            (id::YAW, value) => {
                is_mirrored = float(value).abs() == 180.0;
                is_flat &= is_mirrored || float(value) == 0.0;
            }
            (id::ROLL, value) => roll = float(value),
            _ => {}
        }
    }
    let is_by = |degrees: f64| is_flat && (roll - degrees).rem_euclid(360.0) == 0.0;
    let quarters = [0.0, 90.0, 180.0, 270.0].into_iter().position(is_by);
    match (quarters, is_mirrored) {
        (Some(1), false) => Orientation::By270,
        (Some(2), false) => Orientation::By180,
        (Some(3), false) => Orientation::By90,
        (Some(0), true) => Orientation::Mirrored,
        (Some(1), true) => Orientation::By90Mirrored,
        (Some(2), true) => Orientation::By180Mirrored,
        (Some(3), true) => Orientation::By270Mirrored,
        _ => Orientation::Upright,
    }
}
