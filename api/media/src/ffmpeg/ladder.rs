//! Which renditions a video needs, and their sizes, bit rates and encoder settings.
//!
//! The *height* of a rendition is its shorter side, as in "720p", for portrait videos too. `make bench NAME=transcode` and
//! `make bench NAME=playback` measure the numbers in this file.

use super::key_frames::Groups;
use crate::clip::Clip;

/// The default height of the largest rendition.
pub const DEFAULT_HEIGHT_MAX: u32 = 720;
pub(super) const AUDIO_KBPS: u64 = 128;
/// The bit rate of a [`Purpose::Tile`] is at most this multiple of a rendition's.
pub(super) const TILE_RATE_FACTOR: u64 = 4;
/// The smaller renditions: height, and the highest bit rates of video and audio in kbit/s.
const SMALLER: [(u32, u64, u64); 4] = [
    (720, 2_400, AUDIO_KBPS),
    (480, 1_000, AUDIO_KBPS),
    (360, 560, 64),
    (240, 290, 48),
];
/// A video within this height and bit rate plays on any link.
const SMALL_ENOUGH: (u32, u64) = (540, 420);

/// The video codec of a rendition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Codec {
    H264,
    Av1,
}

/// What an encoded file is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Largest,
    /// It replaces the largest rendition, so size matters more than speed.
    Refined,
    Smaller,
    /// It is encoded again as a part of a remix, so speed and quality matter more than size.
    Tile,
}

/// The settings of one encode.
pub(super) struct Encoder {
    pub(super) codec: Codec,
    /// The highest bit rate of H.264.
    pub(super) kbps: u64,
    /// Determines the level. ffmpeg's own guess can be the inverse of the time base.
    pub(super) frame_rate: i64,
    /// Reordering frames of very different durations leaves holes in a Media Source buffer.
    pub(super) may_reorder: bool,
    pub(super) purpose: Purpose,
    pub(super) groups: Groups,
    pub(super) threads: usize,
}

impl Codec {
    pub(super) fn encoder(self) -> &'static str {
        match self {
            Self::H264 => "libx264",
            Self::Av1 => "libsvtav1",
        }
    }
}

impl Encoder {
    /// Returns ffmpeg's options.
    pub(super) fn args(&self) -> String {
        const FAST: &str = "-preset veryfast -crf 25 -trellis 1 -rc-lookahead";
        let Self {
            kbps,
            frame_rate,
            threads,
            ..
        } = self;
        let b_frames = if self.may_reorder { 5 } else { 0 };
        let h264 = |effort: &str, buffer: u64| {
            format!(
                "{effort} -aq-strength 0.6 -bf {b_frames} -maxrate {kbps}k -bufsize {buffer}k -keyint_min 4000 \
                 -forced-idr 1 -x264-params fps={frame_rate}"
            )
        };
        let options = match (self.codec, self.purpose) {
            (Codec::H264, Purpose::Largest) => h264(&format!("{FAST} 30"), 2 * kbps),
            (Codec::H264, Purpose::Refined) => h264("-preset slow -crf 27", 2 * kbps),
            // A small buffer keeps the first fragments of the small sizes small.
            (Codec::H264, Purpose::Smaller) => h264(&format!("{FAST} 10"), *kbps),
            (Codec::H264, Purpose::Tile) => format!(
                "-preset ultrafast -crf 16 -maxrate {0}k -bufsize {0}k -x264-params fps={frame_rate}",
                TILE_RATE_FACTOR * kbps
            ),
            (Codec::Av1, _) => format!(
                "-preset 6 -crf 39 -svtav1-params lp=1:enable-force-key-frames=1:fps-num={frame_rate}:fps-denom=1"
            ),
        };
        let name = self.codec.encoder();
        let key_frames = self.groups.expression();
        format!("-c:v {name} -threads {threads} -g 9000 -force_key_frames {key_frames} {options}")
    }
}

impl Clip {
    /// Returns whether a file of `size_bytes` is unsuitable for playback as it is: some clients cannot play it, or
    /// its resolution or bit rate is too high for a phone.
    pub fn needs_transcoding(&self, size_bytes: u64, height_max: u32) -> bool {
        let short = self.width.min(self.height);
        let long = self.width.max(self.height);
        !self.plays_everywhere
            || short > height_max
            || long > height_max.saturating_mul(3)
            || size_bytes > rendition_bytes_max(height_max, self.duration_ms).saturating_mul(3) / 2
    }
}

/// Returns the heights to pass to [`super::Transcoder::downscale`] for a file of this size, largest first.
pub fn smaller_heights((width, height): (u32, u32), size_bytes: u64, duration_ms: u64) -> Vec<u32> {
    let short = width.min(height);
    let is_heavy = size_bytes * 8 / duration_ms.max(1_000) > SMALL_ENOUGH.1;
    let is_useful = |it: &u32| short > it + it / 4 || *it == SMALLER[3].0;
    let heights = SMALLER.iter().map(|it| it.0).filter(is_useful);
    heights
        .filter(|_| is_heavy || short > SMALL_ENOUGH.0)
        .collect()
}

/// Returns the highest bit rates of video and audio for one of [`smaller_heights`].
pub(super) fn smaller_kbps(height: u32) -> (u64, u64) {
    let (_, video, audio) = SMALLER
        .into_iter()
        .find(|it| it.0 <= height)
        .unwrap_or(SMALLER[3]);
    (video, audio)
}

/// Returns the highest bit rate of the largest rendition: 3 Mbit/s at 720p, and otherwise in proportion to the pixels.
pub(super) fn largest_kbps(height: u32) -> u64 {
    3000 * u64::from(height.clamp(240, 4320)).pow(2) / (720 * 720)
}

/// Returns the size of a rendition at its highest bit rate, including the encoder's buffer of two seconds.
pub fn rendition_bytes_max(height: u32, duration_ms: u64) -> u64 {
    (largest_kbps(height) + AUDIO_KBPS).saturating_mul(duration_ms.saturating_add(2000)) / 8
}

/// Returns even sides in the proportions of `size`, within `height` and 16/9 of it. A picture is never enlarged.
pub fn fit(size: (u32, u32), height: u32) -> (u32, u32) {
    let short = f64::from(size.0.min(size.1));
    let long = f64::from(size.0.max(size.1));
    let factor = (f64::from(height) / short)
        .min(f64::from(height) * 16.0 / 9.0 / long)
        .min(1.0);
    scaled(size, factor)
}

/// Returns the largest even sides in the proportions of `size` within `frame`, whose sides are even.
pub(super) fn contain(size: (u32, u32), frame: (u32, u32)) -> (u32, u32) {
    let ratio = |frame: u32, side: u32| f64::from(frame) / f64::from(side.max(1));
    scaled(size, ratio(frame.0, size.0).min(ratio(frame.1, size.1)))
}

fn scaled(size: (u32, u32), factor: f64) -> (u32, u32) {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "about a side at most"
    )]
    let side = |side: u32| 2 * ((f64::from(side) * factor / 2.0).round() as u32).max(1);
    (side(size.0), side(size.1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Container;

    #[test]
    fn only_unplayable_heavy_or_large_videos_get_renditions() {
        for (plays_everywhere, size, kbps, height_max, is_transcoded, smaller) in [
            (true, (464, 848), 400, 720, false, &[][..]),
            (false, (464, 848), 400, 720, true, &[]),
            (true, (464, 848), 1_500, 720, false, &[360, 240]),
            (true, (320, 180), 16_000, 720, true, &[240]),
            (true, (720, 1280), 3_000, 720, false, &[480, 360, 240]),
            (
                true,
                (1920, 1080),
                3_000,
                1080,
                false,
                &[720, 480, 360, 240],
            ),
            (true, (1920, 1080), 3_000, 480, true, &[360, 240]),
            (true, (4000, 200), 100, 720, true, &[]),
        ] {
            let clip = Clip {
                kind: Container::MP4,
                codec: String::new(),
                width: size.0,
                height: size.1,
                duration_ms: 8_000,
                is_faststart: true,
                plays_everywhere,
                has_hidden_content: false,
            };
            assert_eq!(
                clip.needs_transcoding(kbps * 1_000, height_max),
                is_transcoded,
                "{clip:?}"
            );
            assert_eq!(
                smaller_heights(fit(size, height_max), kbps * 1_000, 8_000),
                smaller,
                "{clip:?}"
            );
        }
    }
}
