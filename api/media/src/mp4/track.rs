//! Reads a track: its kind, codec, size and duration, and how players show its pictures.

use std::ops::Range;

use pixels::{ColorSpace, Orientation};

use super::audio::{is_aac, pcm_frame_bytes};
use super::boxes::{FourCc, child, children, needed, word};
use super::presentation::{EditList, Matrix, MovieHeader, ms};
use super::sample_table::{SampleTable, Samples};
use crate::avc::Avc;
use crate::byte_reader::ByteReader;
use crate::invalid::InvalidVideo;
use crate::sei::NalFormat;
use crate::sps::Sps;

pub(super) struct Track<'a> {
    /// The bodies of its `trak` and `stsd` boxes.
    pub(super) trak: &'a [u8],
    pub(super) stsd: &'a [u8],
    pub(super) id: u32,
    pub(super) is_video: bool,
    /// Players prefer enabled tracks.
    pub(super) is_enabled: bool,
    /// Of the tracks with the same number, players choose one. 0: it has no alternatives.
    pub(super) alternate_group: u16,
    pub(super) table: SampleTable<'a>,
    /// Ticks per second of its samples.
    pub(super) timescale: u32,
    pub(super) edits: EditList,
    /// The matrix of the track, followed by that of the movie.
    matrix: Matrix,
    /// The size to show, before turning; 0 if the file does not say.
    shown: (u32, u32),
    duration: u64,
    /// The format of the first sample description, such as `mp4a`.
    format: Option<FourCc>,
    /// The first sample description.
    description: Option<SampleDescription<'a>>,
}

struct SampleDescription<'a> {
    codec: FourCc,
    width: u32,
    height: u32,
    /// The boxes behind the fixed part.
    rest: &'a [u8],
    nal_format: Option<NalFormat>,
}

/// The contents of `tkhd`.
struct TrackHeader {
    id: u32,
    is_enabled: bool,
    alternate_group: u16,
    matrix: Matrix,
    shown: (u32, u32),
}

impl<'a> Track<'a> {
    /// Returns `None` for tracks that are ignored: those without picture or sound (captions, positions),
    /// and sound with a corrupt index, which players skip as well.
    pub(super) fn parse(
        trak: &'a [u8],
        movie_header: MovieHeader,
    ) -> Result<Option<Self>, InvalidVideo> {
        let mdia = needed(trak, b"mdia")?;
        let mut hdlr = ByteReader::new(needed(mdia, b"hdlr")?);
        hdlr.version_and_flags()?;
        hdlr.u32()?;
        let is_video = match hdlr.take(4)? {
            b"vide" => true,
            b"soun" => false,
            _ => return Ok(None),
        };
        match Self::read(trak, mdia, is_video, movie_header) {
            Err(_) if !is_video => Ok(None),
            track => track.map(Some),
        }
    }

    fn read(
        trak: &'a [u8],
        mdia: &'a [u8],
        is_video: bool,
        movie_header: MovieHeader,
    ) -> Result<Self, InvalidVideo> {
        let header = tkhd(needed(trak, b"tkhd")?)?;
        let (timescale, duration) = mdhd(needed(mdia, b"mdhd")?)?;
        let stbl = needed(needed(mdia, b"minf")?, b"stbl")?;
        let stsd = needed(stbl, b"stsd")?;
        let description = if is_video { description(stsd)? } else { None };
        let mut table = SampleTable::parse(stbl)?;
        if !is_video && let Some(bytes) = pcm_frame_bytes(stsd) {
            table.set_pcm_size(bytes);
        }
        // Players ignore corrupt edit lists and show the whole track.
        let edits = EditList::parse(trak, movie_header).unwrap_or_default();
        Ok(Self {
            trak,
            stsd,
            id: header.id,
            is_video,
            is_enabled: header.is_enabled,
            alternate_group: header.alternate_group,
            table,
            timescale,
            edits,
            matrix: header.matrix.then(movie_header.matrix),
            shown: header.shown,
            duration,
            format: first_format(stbl),
            description,
        })
    }

    /// Returns the codec in the form of RFC 6381, or why it is rejected.
    pub(super) fn codec(&self) -> Result<String, InvalidVideo> {
        let Some(description) = &self.description else {
            return Err(InvalidVideo::corrupt("it does not specify its codec"));
        };
        let name = String::from_utf8_lossy(&description.codec).into_owned();
        match &description.codec {
            b"avc1" | b"avc3" => {
                let profile = child(description.rest, b"avcC")?.and_then(|avcc| avcc.get(1..4));
                Ok(match profile {
                    Some([profile, flags, level]) => {
                        format!("{name}.{profile:02x}{flags:02x}{level:02x}")
                    }
                    _ => name,
                })
            }
            b"hvc1" | b"hev1" | b"dvh1" | b"vp08" | b"vp09" | b"av01" => Ok(name),
            _ => Err(InvalidVideo::Codec { codec: name }),
        }
    }

    /// Like [`Self::codec`], with the profile and level of 8-bit AV1 in the main tier.
    pub(super) fn rendition_codec(&self) -> Result<String, InvalidVideo> {
        let av1 = self
            .description
            .as_ref()
            .and_then(|it| it.parts(b"av1C").next()?.get(1));
        av1.map_or_else(
            || self.codec(),
            |byte| Ok(format!("av01.{}.{:02}M.08", byte >> 5, byte & 31)),
        )
    }

    /// Returns whether all players support its format and its matrix. Some cannot mirror.
    pub(super) fn plays_everywhere(&self) -> bool {
        let has_one_description = word(self.stsd, 1) <= Some(1);
        (self.format == Some(*b"avc1") || is_aac(self.stsd))
            && has_one_description
            && !self.orientation().is_mirrored()
    }

    /// Returns what an H.264 decoder needs first; `None` for other codecs.
    pub(super) fn avc(&self) -> Result<Option<Avc>, InvalidVideo> {
        let Some(description) = &self.description else {
            return Ok(None);
        };
        if !matches!(&description.codec, b"avc1" | b"avc3") {
            return Ok(None);
        }
        needed(description.rest, b"avcC")
            .and_then(Avc::parse)
            .map(Some)
    }

    /// Returns the frames of a video track. Audio samples of equal size are returned in whole chunks.
    pub(super) fn samples(&self) -> Samples<'_> {
        if self.is_video {
            self.table.samples()
        } else {
            self.table.pieces()
        }
    }

    /// Returns `None` unless the codec is H.264 or H.265.
    pub(super) fn nal_format(&self) -> Option<NalFormat> {
        self.description.as_ref()?.nal_format
    }

    /// Returns how its pictures must be turned.
    pub(super) fn orientation(&self) -> Orientation {
        self.matrix.orientation()
    }

    /// Returns the size of its pictures with square pixels, before turning.
    ///
    /// The shape of a pixel comes from the first plausible source: the `pasp` box, the matrix, the size in
    /// the track's header, the H.264 stream. Browsers do the same (`mov_read_trak` in ffmpeg's
    /// `libavformat/mov.c`).
    pub(super) fn size(&self, sps: Option<&Sps>) -> (u32, u32) {
        let Some(description) = &self.description else {
            return (0, 0);
        };
        let coded = (description.width, description.height);
        let by_size = (
            u64::from(self.shown.0) * u64::from(coded.1),
            u64::from(self.shown.1) * u64::from(coded.0),
        );
        let pixels = [
            description.pixel(),
            self.matrix.pixel(),
            (self.shown != coded).then_some(by_size),
            sps.and_then(|sps| sps.pixel),
        ];
        let size = sps.map_or(coded, |sps| sps.size);
        let mut square = pixels.into_iter().flatten();
        square
            .find_map(|pixel| stretched(size, pixel))
            .unwrap_or(size)
    }

    /// Returns the colours that the container describes.
    pub(super) fn color(&self) -> Option<ColorSpace> {
        self.description.as_ref()?.color()
    }

    /// Returns when players show a track with samples shown from `first` to `end`, in its timescale. The
    /// samples count more than the header, in which live recorders leave a zero.
    pub(super) fn span_ms(&self, first: i64, end: i64) -> Range<u64> {
        let ticks = |from: i64, to: i64| u64::try_from(to.saturating_sub(from)).unwrap_or(0);
        let begins = self.edits.begins.unwrap_or(0);
        let samples = ticks(first.max(self.edits.begins.unwrap_or(first)), end);
        let duration = if samples > 0 { samples } else { self.duration };
        let lasts = self.edits.duration_ms(ms(duration, self.timescale));
        let start = self.edits.delay_ms;
        let start = start.saturating_add(ms(ticks(begins, first), self.timescale));
        start..start.saturating_add(lasts)
    }
}

impl SampleDescription<'_> {
    /// Returns the optional boxes with this name. Boxes behind corruption count as missing.
    fn parts(&self, name: &'static FourCc) -> impl Iterator<Item = &[u8]> {
        let parts = children(self.rest).map_while(Result::ok);
        parts.filter_map(move |(found, body)| (found == *name).then_some(body))
    }

    /// Width and height of a pixel, as a ratio.
    fn pixel(&self) -> Option<(u64, u64)> {
        let mut pasp = ByteReader::new(self.parts(b"pasp").next()?);
        Some((pasp.u32().ok()?.into(), pasp.u32().ok()?.into()))
    }

    fn color(&self) -> Option<ColorSpace> {
        self.parts(b"colr").find_map(|colr| {
            // MP4 (`nclx`) also declares whether the range is full, QuickTime (`nclc`) does not.
            let (kind, codes) = colr.split_at_checked(4)?;
            let [0, primaries, 0, transfer, 0, matrix, range @ ..] = codes else {
                return None;
            };
            let is_full_range = match kind {
                b"nclx" => range.first().is_some_and(|range| range & 0x80 != 0),
                b"nclc" => false,
                _ => return None,
            };
            ColorSpace::described([*primaries, *transfer, *matrix], is_full_range)
        })
    }
}

/// Returns the size of pictures with square pixels. As in browsers, one side grows and none shrinks. `None`
/// for a false ratio that would make the picture huge or flat.
pub(crate) fn stretched(size: (u32, u32), pixel: (u64, u64)) -> Option<(u32, u32)> {
    const LONGER_MAX: u128 = 4;
    let (width, height) = (u128::from(pixel.0), u128::from(pixel.1));
    let is_sane =
        width > 0 && height > 0 && width <= LONGER_MAX * height && height <= LONGER_MAX * width;
    let longer = |side: u32, by: u128, than: u128| {
        let side = (u128::from(side) * by + than / 2) / than;
        u32::try_from(side).unwrap_or(u32::MAX)
    };
    is_sane.then(|| {
        if width >= height {
            (longer(size.0, width, height), size.1)
        } else {
            (size.0, longer(size.1, height, width))
        }
    })
}

fn tkhd(body: &[u8]) -> Result<TrackHeader, InvalidVideo> {
    const ENABLED: u32 = 1;
    let mut reader = ByteReader::new(body);
    let (version, flags) = reader.version_and_flags()?;
    reader.take(if version == 0 { 8 } else { 16 })?;
    let id = reader.u32()?;
    // Reserved, duration, reserved, layer.
    reader.take(4 + if version == 0 { 4 } else { 8 } + 8 + 2)?;
    let alternate_group = reader.u16()?;
    // Volume, reserved.
    reader.take(4)?;
    let matrix = Matrix::parse(&mut reader)?;
    // 16.16 fixed point.
    let shown = (reader.u32()? >> 16, reader.u32()? >> 16);
    Ok(TrackHeader {
        id,
        is_enabled: flags & ENABLED != 0,
        alternate_group,
        matrix,
        shown,
    })
}

fn mdhd(body: &[u8]) -> Result<(u32, u64), InvalidVideo> {
    let mut reader = ByteReader::new(body);
    let (version, _) = reader.version_and_flags()?;
    reader.take(if version == 0 { 8 } else { 16 })?;
    let timescale = reader.u32()?;
    let duration = reader.u32_or_u64(version)?;
    // All ones mean "unknown".
    let is_unknown = duration
        == if version == 0 {
            u64::from(u32::MAX)
        } else {
            u64::MAX
        };
    Ok((timescale, if is_unknown { 0 } else { duration }))
}

/// Reads the NAL format from the `boxes` of a video description; `None` unless the codec is H.264 or H.265.
pub(super) fn nal_format(codec: &FourCc, boxes: &[u8]) -> Option<NalFormat> {
    let (is_hevc, name) = match codec {
        b"avc1" | b"avc3" => (false, b"avcC"),
        b"hvc1" | b"hev1" | b"dvh1" => (true, b"hvcC"),
        _ => return None,
    };
    let record = child(boxes, name).ok().flatten();
    Some(NalFormat::new(is_hevc, record.unwrap_or_default()))
}

fn first_format(stbl: &[u8]) -> Option<FourCc> {
    // Version, flags and the number of entries come first.
    let entries = needed(stbl, b"stsd").ok()?.get(8..)?;
    Some(children(entries).next()?.ok()?.0)
}

fn description(stsd: &[u8]) -> Result<Option<SampleDescription<'_>>, InvalidVideo> {
    let mut reader = ByteReader::new(stsd);
    reader.version_and_flags()?;
    reader.u32()?;
    let Some(entry) = children(reader.rest()).next() else {
        return Ok(None);
    };
    let (codec, body) = entry?;
    let mut reader = ByteReader::new(body);
    // Reserved and data reference, then QuickTime's version and vendor words.
    reader.take(8 + 16)?;
    let (width, height) = (reader.u16()?.into(), reader.u16()?.into());
    // Resolutions, data size, frame count, compressor name, depth, colour table.
    reader.take(4 + 4 + 4 + 2 + 32 + 2 + 2)?;
    Ok(Some(SampleDescription {
        codec,
        width,
        height,
        rest: reader.rest(),
        nal_format: nal_format(&codec, reader.rest()),
    }))
}

#[cfg(test)]
mod tests {
    use super::{ColorSpace, SampleDescription, stretched};

    #[test]
    fn the_longer_side_of_a_pixel_makes_a_picture_longer() {
        assert_eq!(stretched((240, 180), (4, 3)), Some((320, 180)));
        assert_eq!(stretched((320, 135), (3, 4)), Some((320, 180)));
        assert_eq!(stretched((720, 576), (64, 45)), Some((1024, 576)));
        assert_eq!(stretched((360, 640), (7, 7)), Some((360, 640)));
        for pixel in [(0, 1), (1, 0), (5, 1), (1, u64::MAX)] {
            assert_eq!(stretched((360, 640), pixel), None, "{pixel:?}");
        }
    }

    #[test]
    fn colours_of_both_kinds_of_files() {
        let color = |colr: &[u8]| {
            let mut rest = vec![0, 0, 0, u8::try_from(colr.len() + 8).unwrap()];
            rest.extend(b"colr");
            rest.extend(colr);
            let description = SampleDescription {
                codec: *b"avc1",
                width: 1,
                height: 1,
                rest: &rest,
                nal_format: None,
            };
            description.color()
        };
        let known = |matrix, is_full_range| {
            Some(ColorSpace {
                matrix,
                is_full_range,
                primaries: matrix,
            })
        };
        assert_eq!(color(b"nclx\0\x01\0\x01\0\x01\x80"), known(1, true));
        assert_eq!(color(b"nclx\0\x06\0\x06\0\x06\0"), known(6, false));
        assert_eq!(color(b"nclc\0\x09\0\x0e\0\x09"), known(9, false));
        assert_eq!(color(b"nclx\0\x02\0\x02\0\x01\0"), None, "a half");
        assert_eq!(color(b"prof1234567"), None);
        assert_eq!(color(b""), None);
    }
}
