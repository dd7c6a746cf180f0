//! Fragmented files: many `moof` boxes list the samples, instead of one index.

use std::collections::BTreeMap;
use std::fs::File;

use super::boxes::{child, children, needed};
use super::outline::{Outline, body};
use super::sample_table::Sample;
use crate::byte_reader::ByteReader;
use crate::invalid::InvalidVideo;

/// Gets each sample of a file once; those of a track come in decoding order.
pub(super) trait SampleVisitor {
    /// Sets the decoding time of the track's next sample, in its timescale. Without a call, a sample
    /// follows the previous one.
    fn time(&mut self, track: u32, time: u64);
    /// Sets the number of the sample description for the track's next samples, from 1 on.
    fn description(&mut self, _track: u32, _number: u32) {}
    fn sample(&mut self, track: u32, sample: Sample) -> Result<(), InvalidVideo>;
}

/// Flags of `tfhd`.
const BASE_OFFSET: u32 = 0x01;
const DESCRIPTION: u32 = 0x02;
const DEFAULT_DURATION: u32 = 0x08;
const DEFAULT_SIZE: u32 = 0x10;
const DEFAULT_FLAGS: u32 = 0x20;
const BASE_IS_MOOF: u32 = 0x02_0000;

/// Flags of `trun`.
const DATA_OFFSET: u32 = 0x001;
const FIRST_FLAGS: u32 = 0x004;
const DURATIONS: u32 = 0x100;
const SIZES: u32 = 0x200;
const FLAGS: u32 = 0x400;
const COMPOSITION: u32 = 0x800;

/// Flag of a sample that needs others to be decoded.
const IS_NOT_KEY: u32 = 0x0001_0000;

/// The values of a sample if its run does not contain them.
#[derive(Clone, Copy, Default)]
struct SampleDefaults {
    description: u32,
    duration: u32,
    bytes: u32,
    flags: u32,
}

/// The default values of each track.
pub(super) struct Fragments {
    tracks: BTreeMap<u32, SampleDefaults>,
}

impl Fragments {
    pub(super) fn new(moov: &[u8]) -> Result<Self, InvalidVideo> {
        const TRACKS_MAX: u64 = 1024;
        let mut tracks = BTreeMap::new();
        for part in children(child(moov, b"mvex")?.unwrap_or_default()) {
            let (name, trex) = part?;
            if name != *b"trex" {
                continue;
            }
            let mut reader = ByteReader::new(trex);
            reader.version_and_flags()?;
            let track = reader.u32()?;
            let defaults = SampleDefaults {
                description: reader.u32()?,
                duration: reader.u32()?,
                bytes: reader.u32()?,
                flags: reader.u32()?,
            };
            tracks.insert(track, defaults);
            InvalidVideo::at_most("the number of tracks", tracks.len() as u64, TRACKS_MAX)?;
        }
        Ok(Self { tracks })
    }

    /// Calls `visitor` for every sample of every fragment.
    pub(super) fn walk(
        &self,
        file: &mut File,
        outline: &Outline,
        visitor: &mut impl SampleVisitor,
    ) -> Result<(), InvalidVideo> {
        for (start, range) in &outline.moofs {
            let moof = body(file, range)?;
            // Without an offset, the data of a track begins behind that of the previous one.
            let mut next = *start;
            for part in children(&moof) {
                let (name, traf) = part?;
                if name == *b"traf" {
                    next = self.track(traf, *start, next, visitor)?;
                }
            }
        }
        Ok(())
    }

    /// Reads one track of a fragment and returns where its data ends.
    fn track(
        &self,
        traf: &[u8],
        moof: u64,
        next: u64,
        visitor: &mut impl SampleVisitor,
    ) -> Result<u64, InvalidVideo> {
        let mut tfhd = ByteReader::new(needed(traf, b"tfhd")?);
        let (_, flags) = tfhd.version_and_flags()?;
        let track = tfhd.u32()?;
        let mut defaults = self.tracks.get(&track).copied().unwrap_or_default();
        let base = match flags {
            flags if flags & BASE_OFFSET != 0 => tfhd.u64()?,
            flags if flags & BASE_IS_MOOF != 0 => moof,
            _ => next,
        };
        for (flag, field) in [
            (DESCRIPTION, &mut defaults.description),
            (DEFAULT_DURATION, &mut defaults.duration),
            (DEFAULT_SIZE, &mut defaults.bytes),
            (DEFAULT_FLAGS, &mut defaults.flags),
        ] {
            if flags & flag != 0 {
                *field = tfhd.u32()?;
            }
        }
        visitor.description(track, defaults.description);
        if let Some(tfdt) = child(traf, b"tfdt")? {
            let mut tfdt = ByteReader::new(tfdt);
            let (version, _) = tfdt.version_and_flags()?;
            visitor.time(track, tfdt.u32_or_u64(version)?);
        }
        let mut at = base;
        for part in children(traf) {
            let (name, trun) = part?;
            if name == *b"trun" {
                at = run(trun, track, defaults, base, at, visitor)?;
            }
        }
        Ok(at)
    }
}

/// Reads one run of samples and returns where its data ends.
fn run(
    trun: &[u8],
    track: u32,
    defaults: SampleDefaults,
    base: u64,
    next: u64,
    visitor: &mut impl SampleVisitor,
) -> Result<u64, InvalidVideo> {
    let mut reader = ByteReader::new(trun);
    let (_, flags) = reader.version_and_flags()?;
    let samples = reader.u32()?;
    let mut at = next;
    if flags & DATA_OFFSET != 0 {
        let offset = reader.i32()?;
        at = base
            .checked_add_signed(offset.into())
            .ok_or_else(|| InvalidVideo::corrupt("a fragment begins before the file"))?;
    }
    let first_flags = if flags & FIRST_FLAGS != 0 {
        Some(reader.u32()?)
    } else {
        None
    };
    // The count may be false, and costs nothing in a run without lists. The visitor refuses too
    // many samples.
    for number in 0..samples {
        let mut sample = defaults;
        if flags & DURATIONS != 0 {
            sample.duration = reader.u32()?;
        }
        if flags & SIZES != 0 {
            sample.bytes = reader.u32()?;
        }
        if flags & FLAGS != 0 {
            sample.flags = reader.u32()?;
        } else if let (0, Some(first)) = (number, first_flags) {
            sample.flags = first;
        }
        let shift = if flags & COMPOSITION != 0 {
            reader.i32()?
        } else {
            0
        };
        let bytes = u64::from(sample.bytes);
        let sample = Sample {
            at,
            bytes,
            is_key: sample.flags & IS_NOT_KEY == 0,
            duration: sample.duration.into(),
            shift,
        };
        visitor.sample(track, sample)?;
        at = at.saturating_add(bytes);
    }
    Ok(at)
}
