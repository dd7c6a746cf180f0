//! The built-in H.264 decoder for covers.
//!
//! `rust_h264` decodes what cameras record: 8 or 10 bits, 4:2:0 or 4:2:2, interlaced or progressive. Everything
//! else is left to ffmpeg. It reads untrusted input, so call it only in a sandboxed process ([`crate::worker`]).

use std::borrow::Cow;
use std::panic::{AssertUnwindSafe, catch_unwind};

use pixels::{Plane, YuvFrame};
use rust_h264::decoder::Frame as RustH264Frame;
use rust_h264::nal::{NalUnit, NalUnitType, parse_annex_b};

use crate::avc::Avc;
use crate::cover_outcome::CoverError;

/// Decodes the pictures of one video in the order in which they are coded.
pub(crate) struct RustH264(rust_h264::decoder::Decoder);

/// Version 0.6.0 copies the whole picture for each of its slices. If the copies would have more pixels, the
/// picture is left to ffmpeg. The limit is an estimate: 8K may have 9 slices, and 1080p may have 143.
const COPIED_PIXELS_MAX: u64 = 300_000_000;

impl RustH264 {
    pub(crate) fn new(avc: &Avc) -> Self {
        let mut new = Self(rust_h264::decoder::Decoder::new());
        for unit in parse_annex_b(&avc.parameters) {
            new.send_parameters(&unit);
        }
        new
    }

    fn send(&mut self, unit: &NalUnit<'_>) -> Result<Option<RustH264Frame>, CoverError> {
        without_panic(|| self.0.decode_nal(unit))?.map_err(CoverError::undecodable)
    }

    fn send_parameters(&mut self, unit: &NalUnit<'_>) {
        // Some files have parameter sets that no picture uses. If one is missing, a picture is rejected.
        let _ = self.send(unit);
    }
}

/// Turns a panic of the decoder into an error, so that earlier pictures can still be used.
fn without_panic<T>(decode: impl FnOnce() -> T) -> Result<T, CoverError> {
    let decoded = catch_unwind(AssertUnwindSafe(decode));
    decoded.map_err(|_| CoverError::undecodable("the decoder failed"))
}

fn is_slice(unit: &NalUnit<'_>) -> bool {
    let kind = unit.nal_unit_type;
    kind == NalUnitType::Slice || kind == NalUnitType::SliceIdr
}

/// Rejects the slices of a sample if `rust_h264` would take too long for them, or return a part of the picture.
fn check_slices(avc: &Avc, units: &[NalUnit<'_>]) -> Result<(), CoverError> {
    let slices = || units.iter().filter(|unit| is_slice(unit));
    if (slices().count() as u64).saturating_mul(avc.pixels()) > COPIED_PIXELS_MAX {
        return Err(CoverError::undecodable("a frame has too many slices"));
    }
    // A slice begins with the number of its first block, and 0 is written as the bit 1.
    match slices().next().and_then(|first| first.rbsp.first()) {
        Some(0..0x80) => Err(CoverError::undecodable("its slices are out of order")),
        _ => Ok(()),
    }
}

impl RustH264 {
    /// Decodes one sample, and calls `on_picture` for its picture. After an error, later pictures may be corrupt.
    pub(crate) fn decode(
        &mut self,
        avc: &Avc,
        sample: &[u8],
        on_picture: &mut dyn FnMut(&YuvFrame<'_>),
    ) -> Result<(), CoverError> {
        let mut stream = Vec::new();
        avc.append(sample, &mut stream)?;
        let units = parse_annex_b(&stream);
        check_slices(avc, &units)?;
        for unit in &units {
            if !is_slice(unit) {
                self.send_parameters(unit);
            } else if let Some(earlier) = self.send(unit)? {
                convert(&earlier, on_picture);
            }
        }
        // Otherwise the picture comes only with the next sample. If a sample has one field, the picture has every
        // second row, which is enough for a cover.
        if let Some(picture) = without_panic(|| self.0.flush())? {
            convert(&picture, on_picture);
        }
        Ok(())
    }
}

fn convert(picture: &RustH264Frame, on_picture: &mut dyn FnMut(&YuvFrame<'_>)) {
    let lost = u32::from(picture.bit_depth.saturating_sub(8));
    let planes = [&picture.y, &picture.u, &picture.v];
    let [luma, blue, red] = planes.map(|plane| in_eight_bits(plane, lost));
    let size = (picture.width as usize, picture.height as usize);
    let luma = Plane::new(&luma, size.0, size);
    let size = (
        picture.chroma_width() as usize,
        picture.chroma_height() as usize,
    );
    let chroma = [&blue, &red].map(|numbers| Plane::new(numbers, size.0, size));
    if let Some(frame) = YuvFrame::new(luma, Some(chroma)) {
        on_picture(&frame);
    }
}

/// Numbers of more than 8 bits come as two bytes each, the lower one first. They lose the last bits.
fn in_eight_bits(numbers: &[u8], lost: u32) -> Cow<'_, [u8]> {
    if lost == 0 {
        return Cow::Borrowed(numbers);
    }
    let pairs = numbers.as_chunks::<2>().0.iter();
    let narrow = |pair: &[u8; 2]| {
        let number = u16::from_le_bytes(*pair) >> lost;
        u8::try_from(number).unwrap_or(u8::MAX)
    };
    Cow::Owned(pairs.map(narrow).collect())
}
