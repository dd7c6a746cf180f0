//! Selects the audio track that is stored.

use super::boxes::{ByteReader, FourCc, children, word};
use super::track::Track;
use crate::InvalidVideo;
use crate::clean::unknown_audio;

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

/// Returns the first track with a known codec, preferring enabled tracks and common codecs. An iPhone 16 adds a
/// spatial audio track (`apac`) that only Apple's players decode.
pub(super) fn select<'t, 'a>(
    tracks: &'t [Track<'a>],
) -> Result<Option<&'t Track<'a>>, InvalidVideo> {
    let audio = tracks.iter().filter(|track| !track.is_video);
    let mut audio = audio.filter_map(|track| Some((track, first_entry(track.stsd)?.0)));
    let known = audio.clone().filter(|(_, codec)| {
        let pcm = PCM.map(|(name, _)| name);
        COMMON.contains(&codec) || OTHER.contains(&codec) || pcm.contains(&codec)
    });
    let best = known.min_by_key(|(track, codec)| (!track.is_enabled, !COMMON.contains(&codec)));
    match (best, audio.next()) {
        (Some((track, _)), _) => Ok(Some(track)),
        (None, Some((_, codec))) => Err(unknown_audio(&codec)),
        (None, None) => Ok(None),
    }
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
