//! Writes the start of a cleaned file: `ftyp`, the index (`moov`) and the header of `mdat`.
//!
//! Headers are rebuilt without dates, names and languages. Only the boxes named in this file and in `descriptions`
//! are written.

use std::ops::Range;

use super::descriptions;
use super::joined::{JoinedFragments, JoinedTrack};
use crate::byte_reader::ByteReader;
use crate::invalid::InvalidVideo;
use crate::mp4::box_writer::{Header, MP4_TYPE, part, size};
use crate::mp4::boxes::{FourCc, child, children, list, needed};
use crate::mp4::sample_table::SampleTable;
use crate::mp4::track::Track;

const QUICKTIME_TYPE: &[u8] = b"\0\0\0\x14ftypqt  \0\0\x02\0qt  ";
/// The language `und` and an empty field.
const NO_LANGUAGE: [u8; 4] = [0x55, 0xc4, 0, 0];
/// One data reference, which says that the samples are in this file.
const SELF_REFERENCE: &[u8] = b"\0\0\0\x1cdref\0\0\0\0\0\0\0\x01\0\0\0\x0curl \0\0\0\x01";

/// The sample tables that are a counted list, with the bytes per entry.
const LISTS: [(&FourCc, usize); 5] = [
    (b"stts", 8),
    (b"ctts", 8),
    (b"stss", 4),
    (b"stps", 4),
    (b"stsc", 12),
];
/// The sample groups that decoders use: pre-roll, random access points and temporal layers.
const GROUPS: [&[u8]; 7] = [
    b"roll", b"prol", b"rap ", b"sync", b"tscl", b"tsas", b"stsa",
];

/// A track of the new file.
pub(super) struct KeptTrack<'a> {
    pub(super) track: &'a Track<'a>,
    /// Set if the old file is fragmented.
    pub(super) joined: Option<&'a JoinedTrack>,
    /// All its samples, with their offsets in the old file.
    pub(super) table: SampleTable<'a>,
}

pub(super) struct MoovWriter {
    is_quicktime: bool,
    /// The new file may exceed 4 GiB, so chunk offsets take 64 bits.
    is_long: bool,
    out: Vec<u8>,
    /// For each track, where its chunk offsets begin in `out`. They depend on the size of the index, so `finish`
    /// fills them in.
    chunk_offsets: Vec<usize>,
}

impl MoovWriter {
    pub(super) fn new(is_quicktime: bool, is_long: bool, capacity: usize) -> Self {
        let mut out = Vec::with_capacity(capacity);
        out.extend(if is_quicktime {
            QUICKTIME_TYPE
        } else {
            MP4_TYPE
        });
        Self {
            is_quicktime,
            is_long,
            out,
            chunk_offsets: Vec::new(),
        }
    }

    /// Appends the header of an `mdat` with `data_bytes`, and writes the offsets of `chunks`, which follow it
    /// without gaps.
    pub(super) fn finish(
        mut self,
        data_bytes: u64,
        chunks: impl Iterator<Item = (usize, Range<u64>)>,
    ) -> Vec<u8> {
        if let Ok(size) = u32::try_from(data_bytes + 8) {
            self.out.extend(size.to_be_bytes());
            self.out.extend(b"mdat");
        } else {
            self.out.extend(b"\0\0\0\x01mdat");
            self.out.extend((data_bytes + 16).to_be_bytes());
        }
        let mut offset = self.out.len() as u64;
        let width = self.width();
        for (track, chunk) in chunks {
            let at = &mut self.chunk_offsets[track];
            self.out[*at..][..width].copy_from_slice(&offset.to_be_bytes()[8 - width..]);
            *at += width;
            offset += chunk.end - chunk.start;
        }
        self.out
    }

    pub(super) fn moov(
        &mut self,
        moov: &[u8],
        joined: Option<&JoinedFragments>,
        tracks: &[KeptTrack<'_>],
    ) -> Result<(), InvalidVideo> {
        let mut longest = 0;
        for kept in tracks {
            longest = longest.max(kept.header()?.duration);
        }
        let mut header = Header::parse(moov, b"mvhd")?;
        if let Some(joined) = joined {
            header.number = joined.scale;
        }
        // The longest track of the old file may have been dropped.
        if joined.is_some() || (1..header.duration).contains(&longest) {
            header.duration = longest;
        }
        // Speed, volume and matrix stay. QuickTime's preview and selection times do not.
        let mut rest = [0; 80];
        let old = ByteReader::new(header.rest).take(52)?;
        rest[..6].copy_from_slice(&old[..6]);
        rest[16..52].copy_from_slice(&old[16..]);
        // The next free track number.
        rest[76..].copy_from_slice(&size(tracks.len().max(2) + 1));
        let whole = self.open(b"moov");
        header.write(&mut self.out, b"mvhd", &rest);
        for (id, kept) in (1..).zip(tracks) {
            self.trak(id, kept)?;
        }
        self.close(whole);
        Ok(())
    }

    fn trak(&mut self, id: u32, kept: &KeptTrack<'_>) -> Result<(), InvalidVideo> {
        let trak = kept.track.trak;
        let whole = self.open(b"trak");
        let mut header = kept.header()?;
        header.number = id;
        // Eight reserved bytes, then layer, group, volume, matrix and size.
        let rest = [&[0; 8], &ByteReader::new(header.rest).take(60)?[8..]].concat();
        header.write(&mut self.out, b"tkhd", &rest);
        match kept.joined {
            Some(joined) if joined.is_edited => joined.edit.write(&mut self.out),
            Some(_) => {}
            None => {
                if let Some(elst) = edit_list(trak) {
                    let edts = self.open(b"edts");
                    part(&mut self.out, b"elst", &[], elst);
                    self.close(edts);
                }
            }
        }
        self.mdia(needed(trak, b"mdia")?, kept)?;
        self.close(whole);
        Ok(())
    }

    fn mdia(&mut self, mdia: &[u8], kept: &KeptTrack<'_>) -> Result<(), InvalidVideo> {
        let minf = needed(mdia, b"minf")?;
        if !is_in_this_file(child(minf, b"dinf")?.unwrap_or_default())? {
            return Err(InvalidVideo::uncleanable("its samples are in another file"));
        }
        let whole = self.open(b"mdia");
        let mut header = Header::parse(mdia, b"mdhd")?;
        if let Some(joined) = kept.joined {
            header.duration = joined.table.duration();
        }
        header.write(&mut self.out, b"mdhd", &NO_LANGUAGE);
        let is_video = kept.track.is_video;
        self.handler(b"mhlr", if is_video { b"vide" } else { b"soun" });
        let information = self.open(b"minf");
        if is_video {
            part(&mut self.out, b"vmhd", &[1, 0, 0], &[]);
        } else {
            part(&mut self.out, b"smhd", &[0, 0], &[]);
        }
        if self.is_quicktime {
            self.handler(b"dhlr", b"url ");
        }
        part(&mut self.out, b"dinf", &[], SELF_REFERENCE);
        self.stbl(needed(minf, b"stbl")?, kept)?;
        self.close(information);
        self.close(whole);
        Ok(())
    }

    /// Writes a handler with an empty name. Only QuickTime has the `component` type.
    fn handler(&mut self, component: &FourCc, kind: &FourCc) {
        let component = if self.is_quicktime {
            *component
        } else {
            [0; 4]
        };
        let numbers = [[0; 4], component, *kind].map(u32::from_be_bytes);
        part(&mut self.out, b"hdlr", &numbers, &[0; 13]);
    }

    fn stbl(&mut self, old: &[u8], kept: &KeptTrack<'_>) -> Result<(), InvalidVideo> {
        let whole = self.open(b"stbl");
        let stsd = needed(old, b"stsd")?;
        descriptions::write(&mut self.out, stsd, kept.track, self.is_quicktime)?;
        let tables = kept.joined.map_or(old, |joined| &joined.stbl);
        for (name, entry_bytes) in LISTS {
            if let Some(body) = child(tables, name)? {
                part(&mut self.out, name, &[], counted(body, 4, entry_bytes)?);
            }
        }
        if let Some(stsz) = child(tables, b"stsz")? {
            let has_list = stsz.get(4..8) == Some(&[0; 4]);
            let stsz = counted(stsz, 8, if has_list { 4 } else { 0 })?;
            part(&mut self.out, b"stsz", &[], stsz);
        } else {
            part(&mut self.out, b"stz2", &[], needed(tables, b"stz2")?);
        }
        let count = kept.table.chunks().count();
        let name = if self.is_long { b"co64" } else { b"stco" };
        let offsets = self.open(name);
        self.out.extend([0; 4]);
        self.out.extend(size(count));
        self.chunk_offsets.push(self.out.len());
        self.out.resize(self.out.len() + count * self.width(), 0);
        self.close(offsets);
        for (name, body) in children(old).map_while(Result::ok) {
            let is_kept = match &name {
                // Groups count samples from the first one, so those from before the fragments stay right.
                b"sgpd" | b"sbgp" => body.get(4..8).is_some_and(|kind| GROUPS.contains(&kind)),
                // Dependencies between frames, and the range of `ctts`.
                b"sdtp" | b"cslg" => kept.joined.is_none(),
                _ => false,
            };
            if is_kept {
                part(&mut self.out, &name, &[], body);
            }
        }
        self.close(whole);
        Ok(())
    }

    /// Begins a box and returns its position. `close` writes its size.
    fn open(&mut self, name: &FourCc) -> usize {
        let at = self.out.len();
        part(&mut self.out, name, &[], &[]);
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

impl KeptTrack<'_> {
    /// Returns its `tkhd`, with the duration in the new file.
    fn header(&self) -> Result<Header<'_>, InvalidVideo> {
        let mut header = Header::parse(self.track.trak, b"tkhd")?;
        if let Some(joined) = self.joined {
            header.duration = joined.edit.total();
        }
        Ok(header)
    }
}

/// Returns a box's body up to the end of its list, whose counter is at `count_at`.
fn counted(body: &[u8], count_at: usize, entry_bytes: usize) -> Result<&[u8], InvalidVideo> {
    let mut reader = ByteReader::new(body);
    reader.take(count_at)?;
    list(&mut reader, entry_bytes)?;
    Ok(&body[..body.len() - reader.rest().len()])
}

/// Returns the body of a track's `elst`; `None` also for a corrupt one, which players ignore.
fn edit_list(trak: &[u8]) -> Option<&[u8]> {
    let elst = child(child(trak, b"edts").ok()??, b"elst").ok()??;
    counted(elst, 4, if *elst.first()? == 0 { 12 } else { 20 }).ok()
}

/// Whether a track's samples are in this file: a flag says so, or an empty address.
fn is_in_this_file(dinf: &[u8]) -> Result<bool, InvalidVideo> {
    let dref = child(dinf, b"dref")?.unwrap_or_default();
    for part in children(dref.get(8..).unwrap_or_default()) {
        let (name, body) = part?;
        let is_flagged = body.get(3).is_some_and(|flags| flags & 1 == 1);
        let has_address = name != *b"url " || body.iter().skip(4).any(|byte| *byte != 0);
        if !is_flagged && has_address {
            return Ok(false);
        }
    }
    Ok(true)
}
