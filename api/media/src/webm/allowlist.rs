//! Selects the tracks of a cleaned file, and the elements that describe them. Names, languages and unique ids are
//! dropped.

use super::ebml::{element, letters, number, parts, uint};
use super::id::TRACK;
use super::track::VideoTrack;
use super::track::id::{
    AUDIO, CODEC, CODEC_PRIVATE, COLOR, ENCODINGS, NUMBER, PROJECTION, TYPE, VIDEO,
};
use crate::invalid::InvalidVideo;
use crate::samples::{flac_without_tags, unknown_audio};
use crate::sei::NalFormat;

const UID: u32 = 0x73C5;
const ENABLED: u32 = 0xB9;
const DEFAULT: u32 = 0x88;
const LANGUAGE: u32 = 0x22_B59C;
const MASTERING: u32 = 0x55D0;
const ADDITION_MAPPING: u32 = 0x41E4;
const ADDITIONS: u32 = 0x75A1;
const ADDITION: u32 = 0xA6;
const AUDIO_TYPE: u64 = 2;

/// Prefixes of the audio codecs that are kept, in order of preference.
const AUDIO_CODECS: [&[u8]; 10] = [
    b"A_OPUS",
    b"A_VORBIS",
    b"A_AAC",
    b"A_MPEG/L",
    b"A_FLAC",
    b"A_PCM/",
    b"A_AC3",
    b"A_EAC3",
    b"A_ALAC",
    b"A_DTS",
];

/// Returns the allowlisted children of the element `parent`, up to the first corrupt one.
pub(super) fn filtered(parent: u32, body: &[u8]) -> Vec<u8> {
    let mut kept = Vec::new();
    for (id, value) in parts(body).map_while(Result::ok) {
        let is_kept = match (parent, id) {
            (TRACK, VIDEO | AUDIO | ADDITION_MAPPING)
            | (VIDEO, COLOR | PROJECTION)
            | (COLOR, MASTERING)
            | (ADDITIONS, ADDITION) => {
                kept.extend(element(id, &filtered(id, value)));
                continue;
            }
            // The data of an addition (alpha, HDR10+), and the configuration of Dolby Vision or of a projection.
            (ADDITION, 0xA5) | (ADDITION_MAPPING, 0x41ED) | (PROJECTION, 0x7672) => true,
            // All others are numbers.
            _ if value.len() > 8 => false,
            // Lacing, frame duration, time scale, codec delay, pre-roll, highest addition id.
            (TRACK, TYPE | 0x9C | 0x23_E383 | 0x23_314F | 0x56AA | 0x56BB | 0x55EE) => true,
            // Interlacing, stereo and alpha modes, coded size, cropping, displayed size and its unit.
            (VIDEO, 0x9A | 0x9D | 0x53B8 | 0x53C0 | 0xB0 | 0xBA) => true,
            (VIDEO, 0x54AA | 0x54BB | 0x54CC | 0x54DD | 0x54B0 | 0x54BA | 0x54B2) => true,
            (COLOR, 0x55B1..=0x55BD) | (MASTERING, 0x55D1..=0x55DA) => true,
            // The type, and the rotation around three axes.
            (PROJECTION, 0x7671 | 0x7673..=0x7675) => true,
            // Sampling rates, channels, bits.
            (AUDIO, 0xB5 | 0x78B5 | 0x9F | 0x6264) => true,
            // The id and the type of an addition.
            (ADDITION, 0xEE) | (ADDITION_MAPPING, 0x41F0 | 0x41E7) => true,
            _ => false,
        };
        if is_kept {
            kept.extend(element(id, value));
        }
    }
    kept
}

/// A track of the new file.
pub(super) struct KeptTrack {
    /// Its number in the old file.
    pub(super) number: u64,
    /// Its `TrackEntry` in the new file.
    pub(super) entry: Vec<u8>,
    pub(super) nal_format: Option<NalFormat>,
    /// Its codec stores alpha and HDR10+ in block additions.
    pub(super) has_additions: bool,
}

/// Returns the track `video`, followed by the best audio track in `tracks` if there is one.
pub(super) fn kept_tracks(
    tracks: &[u8],
    video: &VideoTrack,
) -> Result<Vec<KeptTrack>, InvalidVideo> {
    let entries = || {
        let parts = parts(tracks).map_while(Result::ok);
        parts.filter_map(|(id, entry)| (id == TRACK).then_some(entry))
    };
    let is_video = |entry: &&[u8]| number(field(entry, NUMBER)) == video.number;
    let mut videos = entries().filter(is_video);
    let (Some(video), None) = (videos.next(), videos.next()) else {
        return Err(InvalidVideo::corrupt(
            "two of its tracks have the same number",
        ));
    };
    let mut kept = vec![kept_track(video, 1)?];
    let audio = || entries().filter(|entry| number(field(entry, TYPE)) == AUDIO_TYPE);
    let known = audio().filter_map(|entry| {
        let rank = AUDIO_CODECS
            .iter()
            .position(|it| field(entry, CODEC).starts_with(it))?;
        // Both flags are set by default.
        let unset = [ENABLED, DEFAULT].map(|id| field(entry, id) == [0]);
        Some(((unset, rank), entry))
    });
    match (known.min_by_key(|it| it.0).map(|it| it.1), audio().next()) {
        (Some(entry), _) => kept.push(kept_track(entry, 2)?),
        (None, Some(entry)) => return Err(unknown_audio(letters(field(entry, CODEC)))),
        (None, None) => {}
    }
    Ok(kept)
}

fn kept_track(old: &[u8], new_number: u64) -> Result<KeptTrack, InvalidVideo> {
    if !field(old, ENCODINGS).is_empty() {
        return Err(InvalidVideo::uncleanable(
            "one of its tracks is encrypted, or compressed by the container",
        ));
    }
    let codec = letters(field(old, CODEC));
    let private = field(old, CODEC_PRIVATE);
    let is_hevc = codec == b"V_MPEGH/ISO/HEVC";
    let nal_format =
        (is_hevc || codec == b"V_MPEG4/ISO/AVC").then(|| NalFormat::new(is_hevc, private));
    let mut private = match codec {
        b"A_FLAC" => flac_without_tags(private)?,
        b"A_VORBIS" => vorbis_without_tags(private)
            .ok_or_else(|| InvalidVideo::corrupt("its Vorbis headers are incomplete"))?,
        _ => private.to_vec(),
    };
    if let Some(format) = nal_format {
        format.scrub_record(&mut private);
    }
    let mut entry = [NUMBER, UID].map(|id| uint(id, new_number)).concat();
    entry.extend(element(LANGUAGE, b"und"));
    entry.extend(element(CODEC, codec));
    entry.extend(filtered(TRACK, old));
    if !private.is_empty() {
        entry.extend(element(CODEC_PRIVATE, &private));
    }
    Ok(KeptTrack {
        number: number(field(old, NUMBER)),
        entry: element(TRACK, &entry),
        nal_format,
        has_additions: matches!(codec, b"V_VP8" | b"V_VP9"),
    })
}

/// Returns the value of the last child with this id; empty if there is none.
fn field(entry: &[u8], id: u32) -> &[u8] {
    let found = parts(entry)
        .map_while(Result::ok)
        .filter(|part| part.0 == id);
    found.last().map_or(&[], |(_, value)| value)
}

/// Returns the three Vorbis headers with an empty comment header in the middle.
fn vorbis_without_tags(private: &[u8]) -> Option<Vec<u8>> {
    const NO_COMMENTS: &[u8; 16] = b"\x03vorbis\0\0\0\0\0\0\0\0\x01";
    // The number of headers minus one, and the sizes of the first two. A size continues after a byte of 255.
    let rest = private.strip_prefix(&[2, 30])?;
    let (size, rest) = rest.split_at(rest.iter().position(|byte| *byte != 255)? + 1);
    let comment_bytes: usize = size.iter().map(|byte| usize::from(*byte)).sum();
    let identification = rest.get(..30)?;
    let setup = rest.get(30 + comment_bytes..)?;
    Some([&[2, 30, 16], identification, NO_COMMENTS, setup].concat())
}
