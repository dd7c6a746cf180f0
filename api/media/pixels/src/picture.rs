//! Generates default images from a number. The same number always produces the same bytes.

use image::codecs::jpeg::JpegEncoder;
use image::codecs::png::{CompressionType, FilterType, PngEncoder};
use image::{ExtendedColorType, ImageEncoder, ImageError, Rgb, RgbImage};

/// A phone's screen at half of its pixels: what a feed shows before the video plays.
pub const COVER_WIDTH_MAX: u32 = 540;
pub const COVER_HEIGHT_MAX: u32 = 960;
const JPEG_QUALITY: u8 = 80;

/// An encoded picture.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Picture {
    /// For `Content-Type`.
    pub content_type: &'static str,
    /// Without the dot.
    pub extension: &'static str,
    pub bytes: Vec<u8>,
}

impl Picture {
    /// Encodes `picture` as a JPEG.
    ///
    /// # Errors
    /// If it is empty, or has more than 65,535 pixels on a side.
    pub fn jpeg(picture: &RgbImage) -> Result<Self, ImageError> {
        let mut bytes = Vec::new();
        let (width, height) = picture.dimensions();
        let mut encoder = JpegEncoder::new_with_quality(&mut bytes, JPEG_QUALITY);
        encoder.encode(picture, width, height, ExtendedColorType::Rgb8)?;
        Ok(Self {
            content_type: "image/jpeg",
            extension: "jpg",
            bytes,
        })
    }
}

/// Returns a cover for a video that can't be decoded: a gradient with a play symbol. It has the shape of
/// `width` and `height`, fits into 540x960, and is a JPEG of some 20 kB.
#[must_use]
pub fn poster(seed: u64, width: u32, height: u32) -> Picture {
    let size = shape(width, height);
    let style = PictureStyle::new(seed);
    let x_mid = size.0 as f32 / 2.0;
    let y_mid = size.1 as f32 / 2.0;
    let radius = 64.0 * size.0.min(size.1) as f32 / COVER_WIDTH_MAX as f32;
    let picture = RgbImage::from_fn(size.0, size.1, |x, y| {
        let (dx, dy) = (x as f32 - x_mid, y as f32 - y_mid);
        // A triangle that points to the right.
        let is_sign =
            dx > -radius * 0.5 && dx < radius * 0.75 && dy.abs() < (radius * 0.75 - dx) * 0.55;
        let color = style.gradient(x as f32 / x_mid / 2.0, y as f32 / y_mid / 2.0);
        if is_sign {
            mix(color, [255.0; 3], 0.9)
        } else if dx.hypot(dy) < radius * 1.4 {
            mix(color, [0.0; 3], 0.35)
        } else {
            rgb(color)
        }
    });
    Picture::jpeg(&picture).expect("a default image has a valid size")
}

/// Returns the largest allowed size with the same shape. A very long shape is shortened, so that there is
/// room for the symbol.
fn shape(width: u32, height: u32) -> (u32, u32) {
    const LONGER_MAX: u32 = 4;
    let width = width.clamp(height / LONGER_MAX, height.saturating_mul(LONGER_MAX));
    let (width, height) = (u64::from(width.max(1)), u64::from(height.max(1)));
    let most_wide = u64::from(COVER_WIDTH_MAX);
    let most_high = u64::from(COVER_HEIGHT_MAX);
    let side = |side: u64| u32::try_from(side).expect("within limits, which are u32");
    if width * most_high >= height * most_wide {
        (COVER_WIDTH_MAX, side(most_wide * height / width))
    } else {
        (side(most_high * width / height), COVER_HEIGHT_MAX)
    }
}

/// Returns a user's default avatar: a symmetric pattern on a plain ground, 160x160, PNG below 1 kB.
#[must_use]
pub fn avatar(seed: u64) -> Picture {
    const CELL: u32 = 24;
    const MARGIN: u32 = 20;
    const SIDE: u32 = 5 * CELL + 2 * MARGIN;
    let style = PictureStyle::new(seed);
    let ground = rgb([242.0, 243.0, 245.0]);
    let ink = rgb(style.from);
    let picture = RgbImage::from_fn(SIDE, SIDE, |x, y| {
        let cell = |at: u32| {
            at.checked_sub(MARGIN)
                .map(|at| at / CELL)
                .filter(|cell| *cell < 5)
        };
        match (cell(x), cell(y)) {
            // Columns 3 and 4 mirror 1 and 0.
            (Some(column), Some(row))
                if style.bits >> (row * 3 + column.min(4 - column)) & 1 == 1 =>
            {
                ink
            }
            _ => ground,
        }
    });
    let mut bytes = Vec::new();
    PngEncoder::new_with_quality(&mut bytes, CompressionType::Default, FilterType::Sub)
        .write_image(&picture, SIDE, SIDE, ExtendedColorType::Rgb8)
        .expect("a picture of fixed size is written to memory");
    Picture {
        content_type: "image/png",
        extension: "png",
        bytes,
    }
}

/// Returns a user's default background: soft bands of two colours, 960x400, JPEG of some 15 kB.
#[must_use]
pub fn background(seed: u64) -> Picture {
    const SIZE: (u32, u32) = (960, 400);
    let style = PictureStyle::new(seed);
    let picture = RgbImage::from_fn(SIZE.0, SIZE.1, |x, y| {
        let (x, y) = (x as f32 / SIZE.0 as f32, y as f32 / SIZE.1 as f32);
        let color = style.gradient(x, y);
        // Two flat waves make the part below them lighter.
        let wave =
            |phase: f32, level: f32| y > level + 0.12 * (x * 5.0 + phase + style.phase).sin();
        let light = [wave(0.0, 0.55), wave(1.7, 0.75)]
            .into_iter()
            .filter(|is_below| *is_below)
            .count();
        mix(color, [255.0; 3], light as f32 * 0.12)
    });
    Picture::jpeg(&picture).expect("a default image has a valid size")
}

/// The values that a seed is turned into.
struct PictureStyle {
    bits: u64,
    /// Colours as red, green, blue from 0 to 255.
    from: [f32; 3],
    to: [f32; 3],
    /// From 0 to 2 pi.
    phase: f32,
}

impl PictureStyle {
    fn new(seed: u64) -> Self {
        // SplitMix64, so that neighbouring seeds look different.
        let mut state = seed;
        let mut next = || {
            state = state.wrapping_add(0x9E37_79B9_7F4A_7C15);
            let mixed = (state ^ (state >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
            let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
            mixed ^ (mixed >> 31)
        };
        let bits = next();
        let hue = (next() % 360) as f32;
        let phase = (next() % 628) as f32 / 100.0;
        Self {
            bits,
            from: color(hue, 0.55, 0.48),
            to: color((hue + 50.0) % 360.0, 0.6, 0.3),
            phase,
        }
    }

    /// Returns the colour at a place. `x` and `y` go from 0 to 1.
    fn gradient(&self, x: f32, y: f32) -> [f32; 3] {
        let part = (x * 0.35 + y * 0.65).clamp(0.0, 1.0);
        std::array::from_fn(|channel| {
            self.from[channel] + (self.to[channel] - self.from[channel]) * part
        })
    }
}

/// Takes the hue in degrees, saturation and lightness from 0 to 1.
fn color(hue: f32, saturation: f32, lightness: f32) -> [f32; 3] {
    let spread = saturation * lightness.min(1.0 - lightness);
    [0.0, 8.0, 4.0].map(|offset: f32| {
        let k = (offset + hue / 30.0) % 12.0;
        255.0 * (lightness - spread * (k - 3.0).min(9.0 - k).clamp(-1.0, 1.0))
    })
}

fn mix(color: [f32; 3], with: [f32; 3], part: f32) -> Rgb<u8> {
    rgb(std::array::from_fn(|channel| {
        color[channel] * (1.0 - part) + with[channel] * part
    }))
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "floats saturate"
)]
fn rgb(color: [f32; 3]) -> Rgb<u8> {
    Rgb(color.map(|channel| channel.round() as u8))
}

#[cfg(test)]
mod tests {
    use super::{Picture, avatar, background, poster, shape};

    fn upright(seed: u64) -> Picture {
        poster(seed, 1080, 1920)
    }

    #[test]
    fn the_same_seed_gives_the_same_bytes_and_another_seed_others() {
        for make in [upright, avatar, background] {
            assert_eq!(make(7), make(7));
            assert_ne!(make(7), make(8));
        }
    }

    #[test]
    fn sizes_and_types() {
        for (picture, width, height, bytes_max) in [
            (upright(1), 540, 960, 40_000),
            (poster(1, 1920, 1080), 540, 303, 20_000),
            (avatar(2), 160, 160, 4_000),
            (background(3), 960, 400, 40_000),
        ] {
            let decoded = image::load_from_memory(&picture.bytes).unwrap();
            assert_eq!((decoded.width(), decoded.height()), (width, height));
            assert!(
                picture.bytes.len() < bytes_max,
                "{} bytes",
                picture.bytes.len()
            );
            let format = image::guess_format(&picture.bytes).unwrap();
            assert_eq!(format.to_mime_type(), picture.content_type);
        }
    }

    #[test]
    fn a_poster_has_the_shape_of_its_video() {
        assert_eq!(shape(90, 160), (540, 960), "as large as may be");
        assert_eq!(shape(480, 480), (540, 540));
        assert_eq!(shape(1080, 2400), (432, 960));
        assert_eq!(shape(8192, 1), (540, 135));
        assert_eq!(shape(1, 8192), (240, 960));
        assert_eq!(shape(0, 0), (540, 540));
    }

    #[test]
    fn every_seed_draws_something() {
        for seed in [0, 1, u64::MAX, 1 << 63] {
            let decoded = image::load_from_memory(&avatar(seed).bytes)
                .unwrap()
                .to_rgb8();
            let colors: std::collections::BTreeSet<_> =
                decoded.pixels().map(|pixel| pixel.0).collect();
            assert_eq!(colors.len(), 2, "seed {seed}");
        }
    }
}
