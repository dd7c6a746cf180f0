//! Selects the audio tracks that are stored.

use super::boxes::{ByteReader, FourCc, children, word};
use super::track::Track;
use crate::InvalidVideo;
use crate::clean::unknown_audio;

const MIXED_MAX: u64 = 8;
/// Codecs that browsers decode.
const COMMON: [&FourCc; 4] = [b"mp4a", b"Opus", b".mp3", b"fLaC"];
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

/// Returns the tracks that the author heard: one of each alternate group, and all enabled ones without a group. Screen
/// recorders store system sound and microphone that way.
///
/// Only known codecs count, and common ones are preferred. An iPhone 16 adds a spatial audio track (`apac`) that only
/// Apple's players decode.
pub(super) fn select<'t, 'a>(
    tracks: &'t [Track<'a>],
    video: &Track<'_>,
) -> Result<Vec<&'t Track<'a>>, InvalidVideo> {
    let audio = tracks.iter().filter(|track| !track.is_video);
    // An editor mutes a video by disabling its sound. Some writers enable no track at all.
    if video.is_enabled && audio.clone().all(|track| !track.is_enabled) {
        return Ok(Vec::new());
    }
    let mut audio = audio.filter_map(|track| Some((track, first_entry(track.stsd)?.0)));
    let known = audio.clone().filter(|(_, codec)| {
        let pcm = PCM.map(|(name, _)| name);
        COMMON.contains(&codec) || OTHER.contains(&codec) || pcm.contains(&codec)
    });
    let mut known: Vec<_> = known.collect();
    known.sort_by_key(|(track, codec)| (!track.is_enabled, !COMMON.contains(&codec)));
    let mut heard: Vec<&Track<'_>> = Vec::new();
    for (track, _) in known {
        let group = track.alternate_group;
        let is_alternative = group != 0 && heard.iter().any(|it| it.alternate_group == group);
        if heard.is_empty() || (track.is_enabled && !is_alternative) {
            heard.push(track);
        }
    }
    InvalidVideo::at_most("the number of audio tracks", heard.len() as u64, MIXED_MAX)?;
    match audio.next() {
        Some((_, codec)) if heard.is_empty() => Err(unknown_audio(&codec)),
        _ => Ok(heard),
    }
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
    let (channels, bits) = (reader.u16().ok()?, reader.u16().ok()?);
    let bytes = match (version, fixed) {
        (2, _) => word(body, 14)?,
        (_, 0) => u32::from(channels) * u32::from(bits / 8),
        _ => u32::from(channels) * fixed,
    };
    (bytes > 0).then_some(bytes)
}

fn first_entry(stsd: &[u8]) -> Option<(FourCc, &[u8])> {
    children(stsd.get(8..)?).next()?.ok()
}
