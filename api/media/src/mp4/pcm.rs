//! Restates the format of uncompressed sound in MP4 (ISO/IEC 23003-5) for ffmpeg 5.1.
//!
//! That version ignores the sample size in `pcmC` and the rate in `srat`, and so decodes noise without an error. It
//! does not know `fpcm` either. Only the transcoder's copy is changed, so stored files still conform to the standard.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::audio::first_entry;
use super::boxes::{child, word};
use super::moov::tracks;
use super::outline::{body, visit_boxes};
use super::track::Track;
use crate::clip::VideoLimits;
use crate::invalid::InvalidVideo;

/// Offsets in the body of a sound description.
const BITS_AT: usize = 19;
const RATE_AT: usize = 24;
const BOXES_AT: usize = 28;

/// New bytes at an offset in the body of `moov`.
type Patch = (usize, Vec<u8>);

/// Writes a copy of `input` whose sound all supported versions of ffmpeg decode, if it needs one, and returns whether it
/// did. The file may be truncated, uncleaned, or in another container.
pub(crate) fn restate_pcm(input: &Path, output: &Path) -> Result<bool, InvalidVideo> {
    let mut file = File::open(input)?;
    let limits = VideoLimits::default();
    let mut index = None;
    visit_boxes(&mut file, &limits, |name, body| {
        if name == *b"moov" {
            index.get_or_insert(body);
        }
    })?;
    let Some(index) = index.filter(|it| it.end - it.start <= limits.index_bytes_max) else {
        return Ok(false);
    };
    let moov = body(&mut file, &index)?;
    let tracks = tracks(&moov)?;
    let patches = Vec::from_iter(tracks.iter().filter_map(|it| patches(&moov, it)).flatten());
    if patches.is_empty() {
        return Ok(false);
    }
    let mut copy = File::create(output)?;
    std::io::copy(&mut File::open(input)?, &mut copy)?;
    for (at, bytes) in patches {
        copy.write_all_at(&bytes, index.start + at as u64)?;
    }
    Ok(true)
}

/// Returns `None` for a track with another codec.
fn patches(moov: &[u8], track: &Track<'_>) -> Option<Vec<Patch>> {
    let (codec, entry) = first_entry(track.stsd).filter(|it| matches!(&it.0, b"ipcm" | b"fpcm"))?;
    let offset = |body: &[u8]| body.as_ptr().addr() - moov.as_ptr().addr();
    let find = |name| child(entry.get(BOXES_AT..)?, name).ok()?;
    let configuration = find(b"pcmC")?;
    let [.., flags, bits] = *configuration.first_chunk::<6>()?;
    let mut patches = Vec::new();
    if entry[BITS_AT] != bits {
        patches.push((offset(entry) + BITS_AT, vec![bits]));
    }
    // The field cannot hold more than 65,535 Hz. If it is 0, ffmpeg uses the timescale.
    if find(b"srat").and_then(|it| word(it, 1)) == Some(track.timescale) {
        patches.push((offset(entry) + RATE_AT, vec![0; 4]));
    }
    // QuickTime's names for the codec and for the box with the byte order. A name precedes its body.
    if codec == *b"fpcm" && matches!(bits, 32 | 64) {
        let byte_order = [&b"enda"[..], &[0, flags & 1]].concat();
        patches.push((offset(entry) - 4, format!("fl{bits}").into_bytes()));
        patches.push((offset(configuration) - 4, byte_order));
    }
    Some(patches)
}
