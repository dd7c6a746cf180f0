//! Re-encodes an uploaded image as an avatar, or as the site's icon. Runs in the sandboxed child process.
use std::fs::File;

use image::codecs::jpeg::JpegEncoder;
use image::codecs::png::{self, CompressionType, PngEncoder};
use image::imageops::{self, FilterType};
use image::{DynamicImage, GenericImageView, ImageBuffer, Pixel, Rgb, RgbImage};

use crate::decode::{InvalidImage, decode};

/// Maximum width and height of an avatar, in pixels. Smaller images are not enlarged.
const AVATAR_SIDE_MAX: u32 = 400;
/// Maximum size of the decoded input with any amount of memory, in bytes: 130 megapixels in RGB.
const DECODED_BYTES_MAX: u64 = 400 << 20;
/// The memory beside the decoded input: the process, the decoder's rows, and the scaled square.
const SCALING_BYTES: u64 = 8 << 20;
const JPEG_QUALITY: u8 = 85;

/// Returns the centre square of an image as an upright JPEG without metadata. Transparent areas become
/// white. Of an animation, the first frame is used. An image that needs more than `memory_bytes` is rejected.
pub fn encode_avatar(input: File, memory_bytes: u64) -> Result<Vec<u8>, InvalidImage> {
    let mut jpeg = Vec::new();
    JpegEncoder::new_with_quality(&mut jpeg, JPEG_QUALITY).encode_image(&square(
        input,
        AVATAR_SIDE_MAX,
        memory_bytes,
    )?)?;
    Ok(jpeg)
}

/// Like [`encode_avatar`], but returns a PNG file that is at most `side_max` pixels wide. Browsers install no app whose icon
/// is a JPEG.
pub fn encode_icon(input: File, side_max: u32, memory_bytes: u64) -> Result<Vec<u8>, InvalidImage> {
    let mut png = Vec::new();
    let encoder = PngEncoder::new_with_quality(
        &mut png,
        CompressionType::Default,
        png::FilterType::Adaptive,
    );
    square(input, side_max, memory_bytes)?.write_with_encoder(encoder)?;
    Ok(png)
}

fn square(input: File, side_max: u32, memory_bytes: u64) -> Result<RgbImage, InvalidImage> {
    let bytes_max = DECODED_BYTES_MAX.min(memory_bytes.saturating_sub(SCALING_BYTES));
    let (image, orientation) = decode(input, side_max, bytes_max)?;
    let side = image.width().min(image.height());
    if side == 0 {
        return Err(InvalidImage::Corrupt);
    }
    // The fast filter first: the better one would take seconds for a large photo.
    let reduced = side.min(2 * side_max);
    let mut square = match &image {
        DynamicImage::ImageLuma8(image) => centre(image, reduced).into(),
        DynamicImage::ImageRgb8(image) => centre(image, reduced).into(),
        DynamicImage::ImageRgba8(image) => centre(image, reduced).into(),
        // This is slower, because it converts each pixel.
        image => DynamicImage::from(centre(image, reduced)),
    };
    drop(image);
    square.apply_orientation(orientation);
    let mut square = DynamicImage::from(on_white(square));
    if side > side_max {
        square = square.resize_exact(side_max, side_max, FilterType::Triangle);
    }
    Ok(square.into_rgb8())
}

/// Scales the centre square down to `reduced` pixels, without copying it first.
fn centre<P: Pixel<Subpixel = u8> + 'static>(
    image: &impl GenericImageView<Pixel = P>,
    reduced: u32,
) -> ImageBuffer<P, Vec<u8>> {
    let (width, height) = image.dimensions();
    let side = width.min(height);
    let square = imageops::crop_imm(image, (width - side) / 2, (height - side) / 2, side, side);
    imageops::thumbnail(&*square, reduced, reduced)
}

fn on_white(image: DynamicImage) -> RgbImage {
    let image = image.into_rgba8();
    RgbImage::from_fn(image.width(), image.height(), |x, y| {
        let [red, green, blue, alpha] = image.get_pixel(x, y).0;
        Rgb([red, green, blue].map(|sample| {
            let ink = u16::from(u8::MAX - sample) * u16::from(alpha) / u16::from(u8::MAX);
            u8::MAX - u8::try_from(ink).unwrap_or(u8::MAX)
        }))
    })
}

#[cfg(test)]
mod tests {
    use std::io::{Cursor, Seek as _, Write as _};

    use image::{ImageEncoder, ImageFormat, Rgba, RgbaImage};

    use super::*;

    fn encode(bytes: &[u8]) -> Result<Vec<u8>, InvalidImage> {
        encode_within(bytes, u64::MAX)
    }

    fn encode_within(bytes: &[u8], memory_bytes: u64) -> Result<Vec<u8>, InvalidImage> {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(bytes).unwrap();
        file.rewind().unwrap();
        encode_avatar(file, memory_bytes)
    }

    fn avatar(file: &[u8]) -> RgbImage {
        let jpeg = encode(file).unwrap();
        assert!(!jpeg.windows(4).any(|it| it == b"Exif" || it == b"home"));
        let decoded = image::load_from_memory_with_format(&jpeg, ImageFormat::Jpeg);
        decoded.unwrap().into_rgb8()
    }

    #[test]
    fn a_photo_is_turned_upright_cropped_and_loses_its_metadata() {
        let dark_left =
            RgbImage::from_fn(1200, 900, |x, _| Rgb([if x < 600 { 0 } else { 255 }; 3]));
        // Big-endian TIFF with one tag: orientation 6, a quarter turn clockwise.
        let exif = b"MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0\x06\0\0\0\0\0\0home";
        let mut file = Vec::new();
        let mut encoder = JpegEncoder::new(&mut file);
        encoder.set_exif_metadata(exif.to_vec()).unwrap();
        encoder.encode_image(&dark_left).unwrap();

        let avatar = avatar(&file);
        assert_eq!(avatar.dimensions(), (400, 400));
        assert!(avatar.get_pixel(390, 10)[0] < 20 && avatar.get_pixel(10, 390)[0] > 235);
    }

    #[test]
    fn only_a_jpeg_may_have_more_pixels_than_fit_into_memory() {
        let image = RgbImage::from_pixel(1600, 1600, Rgb([9; 3]));
        let file = |format| {
            let mut file = Cursor::new(Vec::new());
            image.write_to(&mut file, format).unwrap();
            file.into_inner()
        };
        let memory_bytes = SCALING_BYTES + image.len() as u64 / 4;
        let jpeg = file(ImageFormat::Jpeg);
        assert_eq!(encode_within(&jpeg, memory_bytes).map(drop), Ok(()));
        let too_large = Err(InvalidImage::TooLarge);
        assert_eq!(encode_within(&jpeg, SCALING_BYTES + (1 << 20)), too_large);
        assert_eq!(
            encode_within(&file(ImageFormat::Png), memory_bytes),
            too_large
        );
    }

    #[test]
    fn transparency_becomes_white_and_small_images_keep_their_size() {
        for format in [ImageFormat::Png, ImageFormat::WebP, ImageFormat::Gif] {
            let mut file = Cursor::new(Vec::new());
            let clear = RgbaImage::from_pixel(30, 50, Rgba([0; 4]));
            clear.write_to(&mut file, format).unwrap();
            let avatar = avatar(file.get_ref());
            assert_eq!(avatar.dimensions(), (30, 30), "{format:?}");
            assert!(avatar.get_pixel(15, 15)[0] > 250, "{format:?}");

            let half = &file.get_ref()[..file.get_ref().len() / 2];
            assert_eq!(encode(half), Err(InvalidImage::Corrupt));
        }
        for other in [&b""[..], b"<svg/>", b"\0\0\0\x18ftypheic\0\0\0\0mif1heic"] {
            assert_eq!(encode(other), Err(InvalidImage::Unsupported));
        }
    }
}
