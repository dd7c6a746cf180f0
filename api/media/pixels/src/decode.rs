//! Decodes an uploaded image within a limit on memory. Its header decides, before any pixel is decoded.
use std::fs::File;
use std::io::{BufReader, Read};

use image::metadata::Orientation;
use image::{
    DynamicImage, GrayImage, ImageDecoder, ImageError, ImageFormat, ImageReader, Limits, RgbImage,
};
use serde::{Deserialize, Serialize};
use zune_jpeg::errors::DecodeErrors;
use zune_jpeg::zune_core::bytestream::ZCursor;
use zune_jpeg::zune_core::colorspace::ColorSpace;
use zune_jpeg::zune_core::options::DecoderOptions;
use zune_jpeg::{JpegDecoder, JpegScale};

/// Why a file cannot be an avatar. The messages are for the uploader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum InvalidImage {
    #[error(
        "the file is not a JPEG, PNG, WebP or GIF image: export HEIC and other formats as JPEG"
    )]
    Unsupported,
    #[error("the image is corrupt or incomplete: export it again")]
    Corrupt,
    #[error("the image has too many pixels for this server's memory: scale it down")]
    TooLarge,
}

impl From<ImageError> for InvalidImage {
    fn from(error: ImageError) -> Self {
        match error {
            ImageError::Unsupported(_) => Self::Unsupported,
            ImageError::Limits(_) => Self::TooLarge,
            _ => Self::Corrupt,
        }
    }
}

impl From<DecodeErrors> for InvalidImage {
    fn from(error: DecodeErrors) -> Self {
        match error {
            DecodeErrors::Unsupported(_) => Self::Unsupported,
            DecodeErrors::LargeDimensions(_) => Self::TooLarge,
            _ => Self::Corrupt,
        }
    }
}

/// Returns the first frame, and how it must be turned. A JPEG may be scaled down, as long as both sides keep
/// `side_min` pixels.
pub(crate) fn decode(
    input: File,
    side_min: u32,
    bytes_max: u64,
) -> Result<(DynamicImage, Orientation), InvalidImage> {
    let reader = ImageReader::new(BufReader::new(input)).with_guessed_format();
    let mut reader = reader.map_err(ImageError::from)?;
    // These decoders have further buffers of the image's size.
    let buffers = match reader.format() {
        Some(ImageFormat::Jpeg) => {
            let mut file = Vec::new();
            let read = reader.into_inner().read_to_end(&mut file);
            read.map_err(ImageError::from)?;
            file.shrink_to_fit();
            return decode_jpeg(&file, side_min, bytes_max);
        }
        Some(ImageFormat::WebP) => 3,
        Some(ImageFormat::Gif) => 2,
        _ => 1,
    };
    let mut limits = Limits::default();
    limits.max_alloc = Some(bytes_max);
    reader.limits(limits);
    let mut decoder = reader.into_decoder()?;
    if decoder.total_bytes() > bytes_max / buffers {
        return Err(InvalidImage::TooLarge);
    }
    // Unreadable Exif data is no reason to reject the pixels.
    let orientation = decoder.orientation().unwrap_or(Orientation::NoTransforms);
    Ok((DynamicImage::from_decoder(decoder)?, orientation))
}

/// Scales while it decodes, which `image` cannot do. A photo of 50 megapixels then takes 7 MB instead of 150.
fn decode_jpeg(
    file: &[u8],
    side_min: u32,
    bytes_max: u64,
) -> Result<(DynamicImage, Orientation), InvalidImage> {
    let options = DecoderOptions::default()
        .set_strict_mode(false)
        .set_max_width(usize::MAX)
        .set_max_height(usize::MAX);
    let mut decoder = JpegDecoder::new_with_options(ZCursor::new(file), options);
    decoder.decode_headers()?;
    let scales = [JpegScale::Eighth, JpegScale::Quarter, JpegScale::Half];
    let scale = scales.into_iter().find(|scale| {
        let size = decoder.scaled_dimensions(*scale);
        size.is_some_and(|(width, height)| width.min(height) >= side_min as usize)
    });
    let color = match decoder.input_colorspace() {
        Some(ColorSpace::Luma) => ColorSpace::Luma,
        _ => ColorSpace::RGB,
    };
    decoder.set_options(options.jpeg_set_scale(scale).jpeg_set_out_colorspace(color));
    let size = decoder.output_dimensions();
    let size = size.filter(|(width, height)| *width > 0 && *height > 0);
    let (width, height) = size.ok_or(InvalidImage::Corrupt)?;
    let planes = decoder.raw_output().layout().ok_or(InvalidImage::Corrupt)?;
    let planes = planes.iter().map(|it| it.byte_size).filter(|it| *it > 0);
    let mut bytes = file.len() + width * height * color.num_components();
    if scale.is_some() {
        bytes += planes.clone().count() * width * height * size_of::<i16>();
    }
    // A progressive JPEG keeps two bytes and a bit for each sample, at any scale.
    if decoder.buffers_all_coefficients() == Some(true) {
        bytes += planes.sum::<usize>() * 17 / 8;
    }
    if bytes as u64 > bytes_max {
        return Err(InvalidImage::TooLarge);
    }
    let samples = decoder.decode()?;
    let [width, height] = [width, height].map(|it| u32::try_from(it).expect("a side has 16 bits"));
    let image = match color {
        ColorSpace::Luma => GrayImage::from_raw(width, height, samples).map(DynamicImage::from),
        _ => RgbImage::from_raw(width, height, samples).map(DynamicImage::from),
    };
    let exif = decoder.exif();
    let orientation = exif.and_then(|it| Orientation::from_exif_chunk(it));
    Ok((
        image.ok_or(InvalidImage::Corrupt)?,
        orientation.unwrap_or(Orientation::NoTransforms),
    ))
}
