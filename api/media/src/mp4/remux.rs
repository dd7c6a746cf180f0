//! How an MP4 is stored: the samples stay as they are, behind one index that players get first.
//!
//! `joined` collects the samples of a fragmented file in `sample_table_builder`, `edits` says when each track
//! begins, and `moov_writer` writes the new `moov`. `byte_ranges`, in the folder above, computes where the
//! bytes go.
//!
//! Example: two fragments of one video track, with 1000 ticks per second, become a plain file.
//!
//! ```text
//! uploaded   ftyp  moov  moof  mdat: 1108..1608   moof  mdat: 1708..1958
//!            1st fragment: at time 0,   samples of 300 and 200 bytes, 40 ticks each
//!            2nd fragment: at time 100, one sample of 250 bytes, 40 ticks
//!
//! stored     front: ftyp  moov  header of one mdat  (say 900 bytes)
//!            parts: 1108..1608, 1708..1958          (copied from the uploaded file)
//! new moov   stsz (sizes)      300, 200, 250
//!            stco (places)     900, 1400            two chunks: 900 + 0 and 900 + 500
//!            stts (durations)  40, 60, 40           the gap from 80 to 100 extends the second sample
//! ```

mod edits;
mod joined;
mod moov_writer;
mod sample_table_builder;
#[cfg(test)]
mod tests;

use std::fs::File;

use self::joined::JoinedFragments;
use self::moov_writer::{MoovWriter, has_file_offsets};
use super::boxes::{child, children, header, long_size};
use super::outline::{Outline, body};
use crate::{InvalidVideo, Remuxed, SNIFF_BYTES, VideoLimits};

/// For the old and the new index together.
const MEMORY_MAX: u64 = 48_000_000;

/// Why a file is stored unchanged.
#[derive(Debug, thiserror::Error)]
enum RemuxError {
    #[error("{0}")]
    Unsupported(&'static str),
    #[error(transparent)]
    Invalid(#[from] InvalidVideo),
}

/// Returns how to store an MP4 or MOV; see [`crate::remux`].
pub(crate) fn remux(
    file: &mut File,
    limits: &VideoLimits,
) -> Result<Option<Remuxed>, InvalidVideo> {
    match remuxed(file, limits) {
        Ok(remuxed) => Ok(remuxed),
        Err(RemuxError::Invalid(error)) => Err(error),
        Err(why) => {
            tracing::debug!(%why, "a video is stored unchanged");
            Ok(None)
        }
    }
}

/// See [`crate::wants_remux`].
pub(crate) fn wants_remux(first: &[u8]) -> bool {
    let mut rest = first;
    while let Some((short, name)) = header(rest) {
        let (start, size) = match short {
            1 => (16, long_size(rest)),
            short => (8, Some(short.into())),
        };
        let size = size.and_then(|size| usize::try_from(size).ok());
        let size = size.filter(|size| *size >= start);
        match (&name, size) {
            (b"mdat", _) => return true,
            (b"moov", Some(size)) => {
                let moov = rest.get(start..size.min(rest.len())).unwrap_or_default();
                // The box may continue behind these bytes.
                let mut parts = children(moov).map_while(Result::ok);
                return parts.any(|(name, _)| name == *b"mvex");
            }
            _ => {}
        }
        let Some(next) = size.and_then(|size| rest.get(size..)) else {
            // Recorders reserve space for the index in front. If it is still there, the index did not fit
            // in.
            return matches!(&name, b"free" | b"skip" | b"uuid");
        };
        rest = next;
    }
    false
}

fn remuxed(file: &mut File, limits: &VideoLimits) -> Result<Option<Remuxed>, RemuxError> {
    let outline = Outline::read(file, limits)?;
    let moov = outline.moov(file, limits)?;
    let is_fragmented = child(&moov, b"mvex")?.is_some();
    if outline.is_faststart && !is_fragmented {
        return Ok(None);
    }
    if !is_fragmented && !outline.moofs.is_empty() {
        return Err(RemuxError::Unsupported(
            "its index does not announce its fragments",
        ));
    }
    if let Some(meta) = &outline.meta {
        InvalidVideo::at_most(
            "the size of its metadata in bytes",
            meta.end - meta.start,
            1 << 20,
        )?;
        if has_file_offsets(&body(file, meta)?) {
            return Err(RemuxError::Unsupported("it names places beside its tracks"));
        }
    }

    let offset_map = outline.data.offset_map();
    let is_long = offset_map.bytes + MEMORY_MAX > u64::from(u32::MAX);
    let joined = if is_fragmented {
        Some(JoinedFragments::read(
            file,
            &outline,
            &moov,
            &offset_map,
            limits,
        )?)
    } else {
        None
    };

    // Chunk offsets may need twice the space. Headers may grow, and a joined track gets a few more of them.
    let old = if is_long { moov.len() * 2 } else { moov.len() };
    let new = old + joined.as_ref().map_or(0, JoinedFragments::bytes) + SNIFF_BYTES * 8;
    let memory = moov.len() as u64 + new as u64;
    InvalidVideo::at_most("the memory for its index in bytes", memory, MEMORY_MAX)?;
    let mut front = Vec::with_capacity(new);
    front.extend(file_type(file, &outline, is_fragmented)?);
    let mut writer = MoovWriter::new(&offset_map, is_long, front, limits.samples_max);
    writer.moov(&moov, joined)?;
    Ok(Some(Remuxed {
        front: writer.finish(),
        parts: outline.data.into_parts(),
    }))
}

/// Returns the new `ftyp`: the old one, but without brands that promise fragments.
fn file_type(
    file: &mut File,
    outline: &Outline,
    is_fragmented: bool,
) -> Result<Vec<u8>, InvalidVideo> {
    /// `iso4` allows a picture to be shown before its decoding time (`ctts` of version 1).
    const JOINED: &[u8] = b"\0\0\0\x20ftypisom\0\0\x02\0isomiso2iso4mp41";
    let Some(ftyp) = &outline.ftyp else {
        return Ok(Vec::new());
    };
    let bytes = ftyp.end - ftyp.start;
    InvalidVideo::at_most("the size of its type in bytes", bytes, SNIFF_BYTES as u64)?;
    let ftyp = body(file, ftyp)?;
    let is_quicktime = ftyp.get(8..12) == Some(b"qt  ".as_slice());
    Ok(if is_fragmented && !is_quicktime {
        JOINED.to_vec()
    } else {
        ftyp
    })
}
