//! Writes the sample descriptions (`stsd`) of a cleaned track: what decoders need, without vendor codes and
//! compressor names.

use crate::byte_reader::ByteReader;
use crate::invalid::InvalidVideo;
use crate::mp4::box_writer::part;
use crate::mp4::boxes::{FourCc, children};
use crate::mp4::track::{Track, nal_format};
use crate::samples::flac_without_tags;
use crate::sei::NalFormat;

/// Appends the `stsd` box of `track`, whose old body is `stsd`.
pub(super) fn write(
    out: &mut Vec<u8>,
    stsd: &[u8],
    track: &Track<'_>,
    is_quicktime: bool,
) -> Result<(), InvalidVideo> {
    /// Descriptions are copied several times. Real ones have a few hundred bytes.
    const BYTES_MAX: u64 = 1 << 20;
    let what = "the size of its codec descriptions in bytes";
    InvalidVideo::at_most(what, stsd.len() as u64, BYTES_MAX)?;
    let mut reader = ByteReader::new(stsd);
    let (version, _) = reader.version_and_flags()?;
    let declared = reader.u32()?.max(1);
    let mut entries = Vec::new();
    let mut count = 0;
    let mut first = None;
    for (_, entry) in (0..declared).zip(children(reader.rest())) {
        let (codec, body) = entry?;
        let new = if track.is_video {
            video(body)?
        } else {
            audio(body, is_quicktime || version == 0)?
        };
        let format = nal_format(&codec, body.get(78..).unwrap_or_default());
        if *first.get_or_insert((codec, format)) != (codec, format) {
            return Err(InvalidVideo::uncleanable(
                "one of its tracks changes its codec or is partly encrypted",
            ));
        }
        part(&mut entries, &codec, &[0, 1], &new);
        count += 1;
    }
    part(out, b"stsd", &[u32::from(version) << 24, count], &entries);
    Ok(())
}

/// Returns a video description, without the eight bytes that end with the data reference.
fn video(old: &[u8]) -> Result<Vec<u8>, InvalidVideo> {
    let mut reader = ByteReader::new(old);
    let fixed = reader.take(78)?;
    let mut new = vec![0; 16];
    // Width and height; 72 dpi; one frame per sample; no compressor name; 24 bits, or 32 with alpha; no palette.
    new.extend(&fixed[24..28]);
    new.extend([0, 72, 0, 0, 0, 72, 0, 0, 0, 0, 0, 0, 0, 1]);
    new.extend([0; 32]);
    new.extend([0, if fixed[75] == 32 { 32 } else { 24 }, 0xff, 0xff]);
    for (name, body) in children(reader.rest()).map_while(Result::ok) {
        let bytes_max = match &name {
            b"hvcC" => {
                let mut record = body.to_vec();
                NalFormat::new(true, body).scrub_record(&mut record);
                part(&mut new, &name, &[], &record);
                continue;
            }
            // Decoder configuration.
            b"avcC" | b"lhvC" | b"vpcC" | b"av1C" => usize::MAX,
            // Colour codes. The other form is an ICC profile, which names the display and its serial number.
            b"colr" if body.starts_with(b"nclx") => 11,
            b"colr" if body.starts_with(b"nclc") => 10,
            // Dolby Vision and HDR.
            b"dvcC" | b"dvvC" | b"dvwC" | b"mdcv" => 24,
            b"SmDm" => 28,
            b"CoLL" | b"amve" => 8,
            b"clli" | b"gama" => 4,
            // Geometry.
            b"pasp" => 8,
            b"clap" => 32,
            b"fiel" | b"chrm" => 2,
            _ => continue,
        };
        part(&mut new, &name, &[], &body[..body.len().min(bytes_max)]);
    }
    Ok(new)
}

/// Like [`video`]. `has_extension`: versions 1 and 2 are QuickTime's, which have more fields.
fn audio(old: &[u8], has_extension: bool) -> Result<Vec<u8>, InvalidVideo> {
    let mut reader = ByteReader::new(old);
    reader.take(8)?;
    let version = reader.u16()?;
    // Revision and vendor.
    reader.take(6)?;
    let fields = match version {
        1 if has_extension => 12 + 16,
        2 if has_extension => 12 + 36,
        _ => 12,
    };
    let mut new = [&version.to_be_bytes()[..], &[0; 6], reader.take(fields)?].concat();
    for (name, body) in children(reader.rest()).map_while(Result::ok) {
        if name == *b"wave" {
            let mut wave = Vec::new();
            for (name, body) in children(body).map_while(Result::ok) {
                audio_box(&mut wave, &name, body)?;
            }
            part(&mut new, &name, &[], &wave);
        } else {
            audio_box(&mut new, &name, body)?;
        }
    }
    Ok(new)
}

/// Appends a box of an audio description if it is on the allowlist.
fn audio_box(out: &mut Vec<u8>, name: &FourCc, body: &[u8]) -> Result<(), InvalidVideo> {
    let bytes_max = match name {
        b"dfLa" => {
            part(out, name, &[], &flac_without_tags(body)?);
            return Ok(());
        }
        // AMR's parameters follow a vendor code.
        b"damr" | b"samr" => {
            part(out, name, &[0], body.get(4..9).unwrap_or_default());
            return Ok(());
        }
        // Decoder configuration and channel layout.
        b"esds" | b"dOps" | b"dac3" | b"dec3" | b"alac" | b"chan" | b"chnl" => usize::MAX,
        b"pcmC" | b"srat" => 8,
        // In QuickTime's `wave`: the codec, the byte order and the end mark.
        b"frma" | b"mp4a" | b"enda" => 4,
        [0, 0, 0, 0] => 0,
        _ => return Ok(()),
    };
    part(out, name, &[], &body[..body.len().min(bytes_max)]);
    Ok(())
}
