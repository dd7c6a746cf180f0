//! Recognizes audio codecs.

use super::boxes::{FourCc, children, word};
use crate::byte_reader::ByteReader;

/// Codecs that browsers decode.
pub(super) const COMMON: [&FourCc; 4] = [b"mp4a", b"Opus", b".mp3", b"fLaC"];
/// Codecs that only some players decode, and that ffmpeg can transcode.
const OTHER: [&FourCc; 5] = [b"ac-3", b"ec-3", b"alac", b"samr", b"sawb"];
/// Uncompressed audio, with the bytes per channel. 0: the description has that number.
const PCM: [(&FourCc, u32); 13] = [
    (b"sowt", 0),
    (b"twos", 0),
    (b"raw ", 0),
    (b"NONE", 0),
    (b"lpcm", 0),
    (b"ipcm", 0),
    (b"fpcm", 0),
    (b"ulaw", 1),
    (b"alaw", 1),
    (b"in24", 3),
    (b"in32", 4),
    (b"fl32", 4),
    (b"fl64", 8),
];

pub(super) fn is_known(codec: &FourCc) -> bool {
    COMMON.contains(&codec) || OTHER.contains(&codec) || PCM.iter().any(|it| it.0 == codec)
}

/// Returns whether a track has AAC. The tag `mp4a` also stands for MP3, Vorbis and others (ISO/IEC 14496-1, 7.2.6).
pub(super) fn is_aac(stsd: &[u8]) -> bool {
    /// Skips the tag and the variable-length size of a descriptor.
    fn body(descriptor: &[u8]) -> Option<&[u8]> {
        let size = descriptor.get(1..)?;
        size.get(size.iter().position(|byte| byte & 0x80 == 0)? + 1..)
    }
    let object_type = || {
        let (_, entry) = first_entry(stsd).filter(|(codec, _)| codec == b"mp4a")?;
        // QuickTime nests the box, at an offset that depends on the description's version.
        let esds = entry.windows(4).position(|name| name == b"esds")?;
        let stream = body(entry.get(esds + 8..)?)?;
        let optional_fields = (stream.get(2)? & 0xa0).count_ones() as usize;
        body(stream.get(3 + 2 * optional_fields..)?)?.first()
    };
    matches!(object_type(), Some(0x40 | 0x67))
}

/// Returns the bytes of one sample of all channels; `None` for compressed audio.
pub(super) fn pcm_frame_bytes(stsd: &[u8]) -> Option<u32> {
    let (codec, body) = first_entry(stsd)?;
    let (_, fixed) = PCM.into_iter().find(|(name, _)| **name == codec)?;
    let mut reader = ByteReader::new(body.get(8..)?);
    let version = reader.u16().ok()?;
    reader.take(6).ok()?;
    let channels = reader.u16().ok()?;
    let bits = reader.u16().ok()?;
    let bytes = match (version, fixed) {
        (2, _) => word(body, 14)?,
        (_, 0) => u32::from(channels) * u32::from(bits / 8),
        _ => u32::from(channels) * fixed,
    };
    (bytes > 0).then_some(bytes)
}

pub(super) fn first_entry(stsd: &[u8]) -> Option<(FourCc, &[u8])> {
    children(stsd.get(8..)?).next()?.ok()
}
