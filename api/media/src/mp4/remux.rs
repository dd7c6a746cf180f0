//! Writes the cleaned form of an MP4 or MOV: `ftyp`, a new `moov`, and one `mdat` with the samples of the kept
//! tracks.
//!
//! `moov_writer` writes the index and `descriptions` its sample descriptions; both copy only allowlisted boxes. For
//! a fragmented file, `joined` first collects the samples in `sample_table_builder`, and `edits` reports when each
//! track begins.
//!
//! Example: two fragments of one video track, with 1000 ticks per second, become a plain file.
//!
//! ```text
//! uploaded   ftyp  moov  moof  mdat: 1108..1608   moof  mdat: 1708..1958
//!            1st fragment: at time 0,   samples of 300 and 200 bytes, 40 ticks each
//!            2nd fragment: at time 100, one sample of 250 bytes, 40 ticks
//!
//! stored     ftyp  moov  header of one mdat (say 900 bytes in all), then 1108..1608 and 1708..1958
//! new moov   stsz (sizes)      300, 200, 250
//!            stco (offsets)    900, 1400            two chunks: 900 + 0 and 900 + 500
//!            stts (durations)  40, 60, 40           the gap from 80 to 100 extends the second sample
//! ```

mod descriptions;
mod edits;
mod joined;
mod moov_writer;
mod sample_table_builder;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::Write;
use std::ops::Range;

use self::joined::{JoinedFragments, MEMORY_MAX};
use self::moov_writer::{KeptTrack, MoovWriter};
use super::boxes::child;
use super::moov::{kept_tracks, tracks};
use super::outline::Outline;
use super::sample_table::SampleTable;
use crate::clip::VideoLimits;
use crate::container::Container;
use crate::invalid::InvalidVideo;
use crate::samples::SampleCopier;

/// Writes the cleaned form of a file that [`super::read`] has accepted.
pub(crate) fn remux(
    file: &mut File,
    kind: Container,
    limits: &VideoLimits,
    out: &mut impl Write,
) -> Result<(), InvalidVideo> {
    let outline = Outline::read(file, limits)?;
    let moov = outline.moov(file, limits)?;
    let all = tracks(&moov)?;
    let tracks = kept_tracks(&all)?;
    let is_fragmented = child(&moov, b"mvex")?.is_some() || !outline.moofs.is_empty();
    let joined = is_fragmented
        .then(|| JoinedFragments::read(file, &outline, &moov, &tracks, limits))
        .transpose()?;
    let mut kept = Vec::new();
    for track in tracks {
        let joined = joined.as_ref().and_then(|all| all.tracks.get(&track.id));
        let table = match joined {
            Some(joined) => SampleTable::parse(&joined.stbl)?,
            None => track.table,
        };
        // After a track without samples, ffmpeg 7.0 ignores edit lists (`mov.c`, `mov_read_trak`).
        if table.len() > 0 {
            kept.push(KeptTrack {
                track,
                joined,
                table,
            });
        }
    }

    let sizes = chunks(&kept).map(|(_, chunk)| chunk.end - chunk.start);
    let data_bytes = sizes.fold(0, u64::saturating_add);
    // Otherwise a small file could list the same bytes millions of times and fill the disk.
    if data_bytes > outline.bytes {
        return Err(InvalidVideo::corrupt("its samples overlap"));
    }
    let is_long = data_bytes + MEMORY_MAX > u64::from(u32::MAX);
    let lists = kept.iter().filter_map(|kept| kept.joined);
    let old = moov.len() + lists.map(|joined| joined.stbl.len()).sum::<usize>();
    // Chunk offsets may need twice the space.
    let new = old + if is_long { moov.len() } else { 0 } + 4096;
    let memory = (old + new) as u64;
    InvalidVideo::at_most("the memory for its index in bytes", memory, MEMORY_MAX)?;
    let mut writer = MoovWriter::new(kind == Container::MOV, is_long, new);
    writer.moov(&moov, joined.as_ref(), &kept)?;
    out.write_all(&writer.finish(data_bytes, chunks(&kept)))?;
    copy_samples(file, &kept, out)
}

/// Returns the chunks of all tracks, each with the index of its track, in the order of the new file. That is the
/// order of the old file, so audio and video stay interleaved.
fn chunks(tracks: &[KeptTrack<'_>]) -> impl Iterator<Item = (usize, Range<u64>)> {
    let lists = tracks.iter().map(|kept| kept.table.chunks().peekable());
    let mut lists: Vec<_> = lists.collect();
    std::iter::from_fn(move || {
        let heads = lists
            .iter_mut()
            .enumerate()
            .filter_map(|(index, list)| list.peek().map(|chunk| (chunk.start, chunk.end, index)));
        let (_, _, index) = heads.min()?;
        Some((index, lists[index].next()?))
    })
}

fn copy_samples(
    file: &File,
    tracks: &[KeptTrack<'_>],
    out: &mut impl Write,
) -> Result<(), InvalidVideo> {
    let mut copier = SampleCopier::new(file)?;
    let mut samples: Vec<_> = tracks.iter().map(|kept| kept.table.pieces()).collect();
    let formats = tracks.iter().map(|kept| kept.track.nal_format());
    let formats: Vec<_> = formats.collect();
    // Frames are scrubbed one at a time, even if they all have the same size.
    if let Some(video) = tracks.first() {
        samples[0] = video.table.samples();
    }
    for (index, mut chunk) in chunks(tracks) {
        while !chunk.is_empty() {
            let sample = samples[index].next();
            let sample =
                sample.ok_or_else(|| InvalidVideo::corrupt("a chunk has no samples"))??;
            copier.copy(sample.at..sample.at + sample.bytes, formats[index], out)?;
            chunk.start += sample.bytes;
        }
    }
    Ok(())
}
