//! Writes the index (`moov`) of a plain file: the old one with new chunk offsets, or one for joined
//! fragments.

use std::mem::take;
use std::ops::Range;

use super::RemuxError;
use super::joined::{JoinedFragments, JoinedTrack, third};
use crate::mp4::boxes::{ByteReader, FourCc, child, children, list, needed};
use crate::mp4::byte_ranges::OffsetMap;
use crate::mp4::sample_table::SampleTable;

/// The first bytes of the new file, as far as they are written.
pub(super) struct MoovWriter<'a> {
    offset_map: &'a OffsetMap,
    /// The new file may exceed 4 GiB, so chunk offsets take 64 bits.
    is_long: bool,
    out: Vec<u8>,
    /// The ranges of `out` that hold chunk offsets. Until the index is finished they count from the first
    /// byte of data, because the size of the index shifts the data.
    chunk_offsets: Vec<Range<usize>>,
    /// How many more samples may be read.
    samples_left: u64,
}

impl<'a> MoovWriter<'a> {
    pub(super) fn new(
        offset_map: &'a OffsetMap,
        is_long: bool,
        out: Vec<u8>,
        samples_max: u64,
    ) -> Self {
        Self {
            offset_map,
            is_long,
            out,
            chunk_offsets: Vec::new(),
            samples_left: samples_max,
        }
    }

    /// Ends the index with the header of the `mdat` that follows, and adds its own size to all chunk
    /// offsets.
    pub(super) fn finish(mut self) -> Vec<u8> {
        let bytes = self.offset_map.bytes;
        if let Ok(size) = u32::try_from(bytes + 8) {
            self.out.extend(size.to_be_bytes());
            self.out.extend(b"mdat");
        } else {
            self.out.extend(b"\0\0\0\x01mdat");
            self.out.extend((bytes + 16).to_be_bytes());
        }
        let start = self.out.len() as u64;
        let width = self.width();
        for list in take(&mut self.chunk_offsets) {
            for offset in self.out[list].chunks_exact_mut(width) {
                let moved = (start + unpacked(offset)).to_be_bytes();
                offset.copy_from_slice(&moved[8 - width..]);
            }
        }
        self.out
    }

    pub(super) fn moov(
        &mut self,
        moov: &[u8],
        mut joined: Option<JoinedFragments>,
    ) -> Result<(), RemuxError> {
        let whole = self.open(b"moov");
        for part in children(moov) {
            let (name, body) = part?;
            match (&name, &mut joined) {
                (b"mvex" | b"free" | b"skip", _) => {}
                (b"cmov" | b"rmra" | b"pssh", _) => {
                    return Err(RemuxError::Unsupported(
                        "it is encrypted, or its index is compressed",
                    ));
                }
                (b"mvhd", Some(joined)) => {
                    self.header(&name, body, Some(joined.scale), joined.duration)?;
                }
                // A track without samples is left out, as in ffmpeg 7.0: behind such a track its reader
                // ignores edit lists (`mov.c`, `mov_read_trak`).
                (b"trak", Some(joined)) => {
                    if let Some(track) = joined.tracks.remove(&third(needed(body, b"tkhd")?)?) {
                        self.trak(body, &mut Some(track))?;
                    }
                }
                (b"trak", None) => self.trak(body, &mut None)?,
                _ => self.copy(&name, body)?,
            }
        }
        self.close(whole);
        Ok(())
    }

    /// Writes a track: the old one with new chunk offsets, or one with the samples of its fragments.
    fn trak(&mut self, trak: &[u8], track: &mut Option<JoinedTrack>) -> Result<(), RemuxError> {
        let whole = self.open(b"trak");
        for part in children(trak) {
            let (name, body) = part?;
            match (&name, &mut *track) {
                (b"tkhd", Some(track)) => self.header(&name, body, None, track.edit.total())?,
                (b"edts", Some(_)) => {}
                (b"mdia", track) => {
                    if let Some(track) = track
                        && track.is_edited
                    {
                        track.edit.write(&mut self.out);
                    }
                    self.mdia(body, track)?;
                }
                _ => self.copy(&name, body)?,
            }
        }
        self.close(whole);
        Ok(())
    }

    /// Writes the media box of a track. `track` has the samples and the duration of its fragments, if there
    /// are any.
    fn mdia(&mut self, mdia: &[u8], track: &mut Option<JoinedTrack>) -> Result<(), RemuxError> {
        let whole = self.open(b"mdia");
        for part in children(mdia) {
            let (name, body) = part?;
            match (&name, &mut *track) {
                (b"mdhd", Some(track)) => {
                    self.header(&name, body, None, track.table.duration())?;
                }
                (b"minf", track) => self.minf(body, track)?,
                _ => self.copy(&name, body)?,
            }
        }
        self.close(whole);
        Ok(())
    }

    fn minf(&mut self, minf: &[u8], track: &mut Option<JoinedTrack>) -> Result<(), RemuxError> {
        let whole = self.open(b"minf");
        for part in children(minf) {
            let (name, body) = part?;
            match &name {
                b"stbl" => self.stbl(body, track)?,
                b"dinf" if !is_in_this_file(body)? => {
                    return Err(RemuxError::Unsupported("its samples lie in another file"));
                }
                _ => self.copy(&name, body)?,
            }
        }
        self.close(whole);
        Ok(())
    }

    fn stbl(&mut self, stbl: &[u8], track: &mut Option<JoinedTrack>) -> Result<(), RemuxError> {
        if track.is_none() {
            let table = SampleTable::parse(stbl)?;
            for sample in table.pieces() {
                self.offset_map.check(&sample?)?;
                self.samples_left = self
                    .samples_left
                    .checked_sub(1)
                    .ok_or(RemuxError::Unsupported("it has too many samples"))?;
            }
        }
        let whole = self.open(b"stbl");
        for part in children(stbl) {
            let (name, body) = part?;
            match (&name, &track) {
                (b"stsd", _) if is_encrypted(body)? => {
                    return Err(RemuxError::Unsupported("it is encrypted"));
                }
                (b"saio", _) => {
                    return Err(RemuxError::Unsupported("it has data beside its samples"));
                }
                (b"stco", None) => self.chunks(entries(body, 4)?, 4),
                (b"co64", None) => self.chunks(entries(body, 8)?, 8),
                // Groups count samples from the first one, so those from before the fragments stay right.
                (b"stsd" | b"sgpd" | b"sbgp", _) | (_, None) => self.copy(&name, body)?,
                _ => {}
            }
        }
        if let Some(track) = track {
            let offsets = track.table.write(&mut self.out);
            self.chunks(&offsets, 8);
        }
        self.close(whole);
        Ok(())
    }

    /// Writes the chunk offsets of a track. `old` has `bytes` bytes for each.
    fn chunks(&mut self, old: &[u8], bytes: usize) {
        let name = if self.is_long { b"co64" } else { b"stco" };
        let width = self.width();
        let whole = self.open(name);
        let count = u32::try_from(old.len() / bytes).unwrap_or(0);
        self.out.extend([0; 4]);
        self.out.extend(count.to_be_bytes());
        let start = self.out.len();
        for offset in old.chunks_exact(bytes) {
            // A chunk that is not copied is empty; otherwise the check of its samples would have failed.
            let offset = self.offset_map.new_offset(unpacked(offset)).unwrap_or(0);
            self.out.extend(&offset.to_be_bytes()[8 - width..]);
        }
        self.chunk_offsets.push(start..self.out.len());
        self.close(whole);
    }

    /// Copies a header (`mvhd`, `tkhd`, `mdhd`) with another duration, which may need more bytes.
    fn header(
        &mut self,
        name: &FourCc,
        body: &[u8],
        scale: Option<u32>,
        duration: u64,
    ) -> Result<(), RemuxError> {
        let mut reader = ByteReader::new(body);
        let (version, flags) = reader.version_and_flags()?;
        let dates = [reader.u32_or_u64(version)?, reader.u32_or_u64(version)?];
        // The timescale, or the track's number and four empty bytes.
        let between = reader.take(if name == b"tkhd" { 8 } else { 4 })?;
        reader.u32_or_u64(version)?;
        // All ones would mean "unknown".
        let is_long = version > 0 || duration >= u64::from(u32::MAX);

        let whole = self.open(name);
        let version_and_flags = u32::from(is_long) << 24 | flags;
        self.out.extend(version_and_flags.to_be_bytes());
        for date in dates {
            number(&mut self.out, date, is_long);
        }
        match scale {
            Some(scale) => self.out.extend(scale.to_be_bytes()),
            None => self.out.extend(between),
        }
        number(&mut self.out, duration, is_long);
        self.out.extend(reader.rest());
        self.close(whole);
        Ok(())
    }

    fn copy(&mut self, name: &FourCc, body: &[u8]) -> Result<(), RemuxError> {
        if matches!(name, b"meta" | b"udta") && has_file_offsets(body) {
            return Err(RemuxError::Unsupported(
                "it names offsets beside its tracks",
            ));
        }
        part(&mut self.out, name, &[], body);
        Ok(())
    }

    /// Begins a box and returns its position. `close` writes its size.
    fn open(&mut self, name: &FourCc) -> usize {
        let at = self.out.len();
        self.out.extend([0; 4]);
        self.out.extend(name);
        at
    }

    fn close(&mut self, at: usize) {
        let size = size(self.out.len() - at);
        self.out[at..at + 4].copy_from_slice(&size);
    }

    /// Bytes per chunk offset.
    fn width(&self) -> usize {
        if self.is_long { 8 } else { 4 }
    }
}

/// Writes a box with some numbers and a list.
pub(super) fn part(out: &mut Vec<u8>, name: &FourCc, numbers: &[u32], list: &[u8]) {
    out.extend(size(8 + numbers.len() * 4 + list.len()));
    out.extend(name);
    out.extend(numbers.iter().flat_map(|number| number.to_be_bytes()));
    out.extend(list);
}

/// Writes a number with 64 or 32 bits.
pub(super) fn number(out: &mut Vec<u8>, number: u64, is_long: bool) {
    let skipped = if is_long { 0 } else { 4 };
    out.extend(&number.to_be_bytes()[skipped..]);
}

/// Returns the size of a box. The whole index is far below 4 GiB.
fn size(bytes: usize) -> [u8; 4] {
    u32::try_from(bytes).unwrap_or(u32::MAX).to_be_bytes()
}

/// Reads a big-endian number of at most 8 bytes.
fn unpacked(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// Returns the entries of a list, each of which has `bytes` bytes.
fn entries(body: &[u8], bytes: usize) -> Result<&[u8], RemuxError> {
    let mut reader = ByteReader::new(body);
    reader.version_and_flags()?;
    Ok(list(&mut reader, bytes)?)
}

/// Returns the boxes behind a version, flags and a counter.
fn listed(body: &[u8]) -> &[u8] {
    body.get(8..).unwrap_or_default()
}

fn is_encrypted(stsd: &[u8]) -> Result<bool, RemuxError> {
    for part in children(listed(stsd)) {
        let (coded, _) = part?;
        if coded.starts_with(b"enc") || coded.starts_with(b"drm") {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a track's samples are in this file: a flag says so, or an empty address.
fn is_in_this_file(dinf: &[u8]) -> Result<bool, RemuxError> {
    for part in children(listed(child(dinf, b"dref")?.unwrap_or_default())) {
        let (name, body) = part?;
        let is_flagged = body.get(3).is_some_and(|flags| flags & 1 == 1);
        let has_address = name != *b"url " || body.iter().skip(4).any(|letter| *letter != 0);
        if !is_flagged && has_address {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether metadata contains file offsets (`iloc`), which would have to be changed too.
pub(super) fn has_file_offsets(meta: &[u8]) -> bool {
    meta.windows(4).any(|name| name == b"iloc")
}
