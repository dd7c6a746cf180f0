//! Reads where the segments of a rendition are; `package` has written that file.

use std::ops::Range;

use super::boxes::{list, needed};
use super::moov;
use crate::byte_reader::ByteReader;
use crate::invalid::InvalidVideo;

/// The fragments of a rendition from one key frame to the next. Offsets count from the start of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Segment {
    pub bytes: Range<u64>,
    /// The end of its first frame.
    pub key_frame_end: u64,
    pub duration_ms: u64,
    /// Its mean frame rate, in frames per 1,000 seconds.
    pub millihertz: u64,
}

/// Returns the segments of a rendition; at least one. `head` is its file up to the end of [`crate::Layout::index`],
/// which begins at `index_start`. Takes time in proportion to the size of `head`.
///
/// # Errors
/// [`InvalidVideo`] if it is not a rendition with fragments.
pub fn segments(head: &[u8], index_start: u64) -> Result<Vec<Segment>, InvalidVideo> {
    let mismatch = || InvalidVideo::corrupt("its index does not match its frames");
    let index = usize::try_from(index_start)
        .ok()
        .and_then(|it| head.get(it..));
    let mut segments = indexed(index.ok_or_else(mismatch)?, head.len() as u64)?;
    let tracks = moov::tracks(needed(head, b"moov")?)?;
    let video = moov::video(&tracks)?;
    let frames: Vec<_> = video
        .table
        .samples()
        .take(head.len())
        .collect::<Result<_, _>>()?;
    let mut groups = frames.chunk_by(|_, next| !next.is_key);
    for segment in &mut segments {
        let group = groups.next().filter(|it| segment.bytes.contains(&it[0].at));
        let group = group.ok_or_else(mismatch)?;
        let ticks: u64 = group.iter().map(|it| it.duration).sum();
        segment.key_frame_end = group[0].at + group[0].bytes;
        segment.millihertz =
            (group.len() as u64 * 1_000).saturating_mul(video.timescale.into()) / ticks.max(1);
    }
    Some(segments)
        .filter(|it| !it.is_empty())
        .ok_or_else(mismatch)
}

/// Reads the bytes and durations from a `sidx` box, whose fragments begin at `offset`.
fn indexed(index: &[u8], mut offset: u64) -> Result<Vec<Segment>, InvalidVideo> {
    let mut reader = ByteReader::new(needed(index, b"sidx")?);
    // Version 0, the track, a timescale of 1,000, and no initial time or offset.
    reader.take(20)?;
    let mut segments = Vec::<Segment>::new();
    for mut row in list(&mut reader, 12)?.chunks(12).map(ByteReader::new) {
        let end = offset + u64::from(row.u32()?);
        let duration_ms = u64::from(row.u32()?);
        let is_key = row.u32()? != 0;
        match segments.last_mut() {
            Some(last) if !is_key => {
                last.bytes.end = end;
                last.duration_ms += duration_ms;
            }
            _ => segments.push(Segment {
                bytes: offset..end,
                duration_ms,
                ..Segment::default()
            }),
        }
        offset = end;
    }
    Ok(segments)
}
