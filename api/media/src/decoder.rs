//! The two H.264 decoders for covers.
//!
//! `rust_h264` is fast and decodes what cameras record: 8 or 10 bits, 4:2:0 or 4:2:2, interlaced or progressive.
//! `oxideav-h264` is several times slower and needs twice the memory, but supports every profile, including 4:4:4
//! and lossless coding. It is the fallback when the first rejects a frame.
//!
//! Both read untrusted input. Call them only in a sandboxed process ([`crate::worker`]).

use std::borrow::Cow;
use std::panic::{AssertUnwindSafe, catch_unwind};

use oxideav_core::{CodecId, Decoder as _, Frame as OxideavFrame, Packet, TimeBase, VideoFrame};
use oxideav_h264::h264_decoder::H264CodecDecoder;
use rust_h264::decoder::Frame as RustH264Frame;
use rust_h264::nal::{NalUnit, NalUnitType, parse_annex_b};

use crate::CoverError;
use crate::mp4::{Avc, push, units_between_start_codes};
use crate::sps::Sps;
use crate::yuv_frame::{Plane, YuvFrame};

/// Decodes the pictures of one video in the order in which they are coded.
pub(crate) trait Decoder {
    /// Decodes one sample. Calls `on_picture` if that completes a picture. The two fields of an interlaced
    /// one may be two samples: then a decoder may wait for the second, or return each at half the height.
    ///
    /// # Errors
    /// When the sample is no H.264 or the decoder refuses it. Later pictures may then be damaged.
    fn decode(
        &mut self,
        avc: &Avc,
        sample: &[u8],
        on_picture: &mut dyn FnMut(&YuvFrame<'_>),
    ) -> Result<(), CoverError>;

    /// Calls `on_picture` for a picture that the decoder still holds.
    fn finish(&mut self, on_picture: &mut dyn FnMut(&YuvFrame<'_>));
}

/// The fast decoder.
pub(crate) struct RustH264(rust_h264::decoder::Decoder);

/// Version 0.6.0 copies the whole picture for each of its slices. If the copies would have more pixels, the
/// other decoder gets the picture. The limit is an estimate: 8K may have 9 slices, and 1080p may have 143.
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
        // Some files have parameter sets that no picture uses. If one is missing, a picture is refused.
        let _ = self.send(unit);
    }
}

/// Turns a panic of the decoder into an error, so that the other decoder gets its turn.
fn without_panic<T>(decode: impl FnOnce() -> T) -> Result<T, CoverError> {
    let decoded = catch_unwind(AssertUnwindSafe(decode));
    decoded.map_err(|_| CoverError::undecodable("the decoder failed"))
}

fn is_slice(unit: &NalUnit<'_>) -> bool {
    let kind = unit.nal_unit_type;
    kind == NalUnitType::Slice || kind == NalUnitType::SliceIdr
}

/// Refuses the slices of a sample if `rust_h264` would take too long for them, or return a part of the picture.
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

impl Decoder for RustH264 {
    fn decode(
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
                convert_rust_h264(&earlier, on_picture);
            }
        }
        // Otherwise the picture comes only with the next sample. If a sample has one field, the picture has every
        // second row, which is enough for a cover.
        if let Some(picture) = without_panic(|| self.0.flush())? {
            convert_rust_h264(&picture, on_picture);
        }
        Ok(())
    }

    /// Does nothing, since [`RustH264::decode`] holds no picture back.
    fn finish(&mut self, _: &mut dyn FnMut(&YuvFrame<'_>)) {}
}

fn convert_rust_h264(picture: &RustH264Frame, on_picture: &mut dyn FnMut(&YuvFrame<'_>)) {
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

/// The decoder for every profile.
pub(crate) struct Oxideav {
    decoder: H264CodecDecoder,
}

impl Oxideav {
    pub(crate) fn new(avc: &Avc) -> Self {
        let mut decoder = H264CodecDecoder::new(CodecId::new("h264"));
        // After the end of a stream it returns each picture as soon as it is complete. Before, it holds back
        // up to 16 of them, to return them in the order in which they are shown.
        let _ = decoder.flush();
        let mut new = Self { decoder };
        for unit in units_between_start_codes(&avc.parameters) {
            new.send_parameters(unit);
        }
        new
    }

    /// Each unit is a packet of its own, since an error makes the decoder skip the rest of a packet.
    fn send(&mut self, unit: &[u8]) -> Result<(), CoverError> {
        let mut stream = Vec::new();
        push(unit, &mut stream);
        let packet = Packet::new(0, TimeBase::new(1, 1), stream);
        let sent = self.decoder.send_packet(&packet);
        sent.map_err(CoverError::undecodable)
    }

    fn send_parameters(&mut self, unit: &[u8]) {
        let changed = Sps::with_gaps(unit);
        // Some files have parameter sets that no picture uses. If one is missing, a picture is refused.
        let _ = self.send(changed.as_deref().unwrap_or(unit));
    }

    fn take_pictures(&mut self, on_picture: &mut dyn FnMut(&YuvFrame<'_>)) {
        while let Ok(OxideavFrame::Video(picture)) = self.decoder.receive_frame() {
            // A file may have several parameter sets, so that the first one does not tell.
            let sps = self.decoder.active_sps();
            let more = sps.map(|sps| (sps.bit_depth_luma_minus8, sps.bit_depth_chroma_minus8));
            convert_oxideav(&picture, more.unwrap_or_default(), on_picture);
        }
    }
}

impl Decoder for Oxideav {
    fn decode(
        &mut self,
        avc: &Avc,
        sample: &[u8],
        on_picture: &mut dyn FnMut(&YuvFrame<'_>),
    ) -> Result<(), CoverError> {
        /// An access unit delimiter: the picture before it is complete.
        const END: [u8; 2] = [9, 0xf0];
        let mut stream = Vec::new();
        avc.append(sample, &mut stream)?;
        let errors = self.decoder.decode_error_count();
        let mut sent = Ok(());
        for unit in units_between_start_codes(&stream) {
            match unit.first().map(|first| first & 0x1f) {
                // Parts of a picture.
                Some(1..=5) => sent = sent.and(self.send(unit)),
                Some(7 | 8) => self.send_parameters(unit),
                // All others say nothing about how a picture looks.
                _ => {}
            }
        }
        sent = sent.and(self.send(&END));
        self.take_pictures(on_picture);
        if self.decoder.decode_error_count() > errors {
            sent = sent.and(Err(CoverError::undecodable("a slice was rejected")));
        }
        sent
    }

    fn finish(&mut self, on_picture: &mut dyn FnMut(&YuvFrame<'_>)) {
        // What it complains of now belongs to a picture that is missing then.
        let _ = self.decoder.flush();
        self.take_pictures(on_picture);
    }
}

/// `more_bits` are those beyond 8 of each number for light, and for colours.
fn convert_oxideav(
    picture: &VideoFrame,
    more_bits: (u32, u32),
    on_picture: &mut dyn FnMut(&YuvFrame<'_>),
) {
    let planes = picture.image_planes();
    let eight_bits = |number: usize| {
        let plane = planes.get(number)?;
        let lost = if number == 0 {
            more_bits.0
        } else {
            more_bits.1
        };
        let numbers = in_eight_bits(&plane.data, lost);
        let width = if lost > 0 {
            plane.stride / 2
        } else {
            plane.stride
        };
        let height = numbers.len().checked_div(width)?;
        Some((numbers, width, height))
    };
    let [luma, blue, red] = [0, 1, 2].map(eight_bits);
    fn plane<'a>((numbers, width, height): &'a (Cow<'_, [u8]>, usize, usize)) -> Plane<'a> {
        Plane::new(numbers, *width, (*width, *height))
    }
    let chroma = blue.as_ref().zip(red.as_ref());
    let chroma = chroma.map(|(blue, red)| [plane(blue), plane(red)]);
    if let Some(frame) = luma
        .as_ref()
        .and_then(|it| YuvFrame::new(plane(it), chroma))
    {
        on_picture(&frame);
    }
}

/// Numbers of more than 8 bits come as two bytes each, the lower one first. They lose the last bits.
fn in_eight_bits(numbers: &[u8], lost: u32) -> Cow<'_, [u8]> {
    if lost == 0 {
        return Cow::Borrowed(numbers);
    }
    let pairs = numbers.chunks_exact(2);
    let narrow = |pair: &[u8]| {
        let number = u16::from_le_bytes([pair[0], pair[1]]) >> lost;
        u8::try_from(number).unwrap_or(u8::MAX)
    };
    Cow::Owned(pairs.map(narrow).collect())
}
