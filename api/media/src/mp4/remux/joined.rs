//! Collects all samples of a fragmented file in one index.

use std::collections::BTreeMap;
use std::fs::File;

use super::edits::Edit;
use super::sample_table_builder::{MemoryBudget, SampleTableBuilder};
use super::{MEMORY_MAX, RemuxError};
use crate::mp4::SampleVisitor;
use crate::mp4::boxes::{ByteReader, children, needed};
use crate::mp4::byte_ranges::OffsetMap;
use crate::mp4::fragment::Fragments;
use crate::mp4::outline::Outline;
use crate::mp4::sample_table::{Sample, SampleTable};
use crate::{InvalidVideo, VideoLimits};

/// What only the index of a plain file contains.
pub(super) struct JoinedFragments {
    /// The movie's timescale, in ticks per second.
    pub(super) scale: u32,
    /// Duration of the longest track, in these ticks.
    pub(super) duration: u64,
    /// Tracks with samples, by track number.
    pub(super) tracks: BTreeMap<u32, JoinedTrack>,
}

pub(super) struct JoinedTrack {
    /// Picture or sound.
    is_played: bool,
    timescale: u32,
    pub(super) edit: Edit,
    /// The track needs an edit list to be shown correctly.
    pub(super) is_edited: bool,
    pub(super) table: SampleTableBuilder,
}

impl JoinedFragments {
    /// Samples in the old index come first. ffmpeg 7.0 writes the first fragment there, except with
    /// `empty_moov` (`movenc.c`, `mov_flush_fragment`).
    pub(super) fn read(
        file: &mut File,
        outline: &Outline,
        moov: &[u8],
        offset_map: &OffsetMap,
        limits: &VideoLimits,
    ) -> Result<Self, RemuxError> {
        let mut collector = SampleCollector {
            offset_map,
            samples: 0,
            // A run without lists can claim any number of samples. Like ffmpeg's reader (commit 0024966,
            // `mov_read_trun`) we accept at most one per byte of the file.
            samples_max: limits.samples_max.min(outline.bytes),
            budget: budget(outline, moov),
            tracks: BTreeMap::new(),
        };
        for part in children(moov) {
            let (name, trak) = part?;
            if name == *b"trak" {
                collector.trak(trak)?;
            }
        }
        let fragments = Fragments::of(moov, collector.tracks.keys().copied())?;
        fragments.walk(file, outline, &mut collector)?;
        let SampleCollector {
            mut budget,
            mut tracks,
            ..
        } = collector;
        tracks.retain(|_, track| track.table.samples > 0);
        for track in tracks.values_mut() {
            track.table.end(&mut budget)?;
            let ms = scaled(track.table.duration(), 1000, track.timescale);
            InvalidVideo::at_most("the duration in ms", ms, limits.duration_ms_max)?;
        }
        Self::settle(third(needed(moov, b"mvhd")?)?, tracks)
    }

    /// Returns the size of all lists.
    pub(super) fn bytes(&self) -> usize {
        self.tracks.values().map(|track| track.table.bytes()).sum()
    }

    /// Sets when each track begins.
    fn settle(scale: u32, mut tracks: BTreeMap<u32, JoinedTrack>) -> Result<Self, RemuxError> {
        // Some writers count in whole seconds, which is too coarse to keep sound and pictures together.
        let finer = if scale < 600 {
            1000_u32.div_ceil(scale.max(1))
        } else {
            1
        };
        let scale = scale.max(1).saturating_mul(finer);
        for track in tracks.values_mut() {
            track.edit.delay = track.edit.delay.saturating_mul(finer.into());
            track.begin(scale)?;
        }
        // A live recording may begin hours after its clock started.
        let played = tracks.values().filter(|track| track.is_played);
        let shared = played.map(|track| track.edit.delay).min().unwrap_or(0);
        let mut duration = 0;
        for track in tracks.values_mut() {
            track.advance(shared, scale)?;
            duration = duration.max(track.edit.total());
        }
        Ok(Self {
            scale,
            duration,
            tracks,
        })
    }
}

impl JoinedTrack {
    /// In a plain file the first sample is decoded at 0. The time before it becomes a pause in the edit
    /// list.
    fn begin(&mut self, scale: u32) -> Result<(), RemuxError> {
        let Ok(first) = u64::try_from(self.table.shown.start) else {
            return Err(RemuxError::Unsupported(
                "it presents a frame before decoding any",
            ));
        };
        let (from, begins) = (self.edit.from, self.table.begins);
        let late = begins.saturating_add(first).saturating_sub(from);
        let late = scaled(late, scale, self.timescale);
        self.edit.delay = self.edit.delay.saturating_add(late);
        self.edit.from = from.saturating_sub(begins).max(first);
        Ok(())
    }

    /// Moves the track forward by the delay that picture and sound share.
    fn advance(&mut self, shared: u64, scale: u32) -> Result<(), RemuxError> {
        let edit = &mut self.edit;
        // Subtitles may begin before them.
        let early = scaled(shared.saturating_sub(edit.delay), self.timescale, scale);
        edit.from = edit.from.saturating_add(early);
        edit.delay = edit.delay.saturating_sub(shared);
        let shown = &self.table.shown;
        let (first, end) = (shown.start.unsigned_abs(), shown.end.unsigned_abs());
        if edit.from >= end {
            return Err(RemuxError::Unsupported(
                "one of its tracks ends before it begins",
            ));
        }
        edit.lasts = scaled(end - edit.from, scale, self.timescale);
        // Without an edit list, the first picture may be shown later than the first sample is decoded.
        let is_on_time = edit.delay == scaled(edit.from, scale, self.timescale);
        self.is_edited = edit.from > first || !is_on_time;
        Ok(())
    }
}

/// Collects samples.
struct SampleCollector<'a> {
    offset_map: &'a OffsetMap,
    samples: u64,
    samples_max: u64,
    budget: MemoryBudget,
    tracks: BTreeMap<u32, JoinedTrack>,
}

impl SampleCollector<'_> {
    /// Adds a track and its samples in the old index.
    fn trak(&mut self, trak: &[u8]) -> Result<(), RemuxError> {
        const TRACKS_MAX: u64 = 64;
        let id = third(needed(trak, b"tkhd")?)?;
        let mdia = needed(trak, b"mdia")?;
        let mut hdlr = ByteReader::new(needed(mdia, b"hdlr")?);
        hdlr.take(8)?;
        let track = JoinedTrack {
            is_played: matches!(hdlr.take(4)?, b"vide" | b"soun"),
            timescale: third(needed(mdia, b"mdhd")?)?,
            edit: Edit::read(trak)?,
            is_edited: false,
            table: SampleTableBuilder::default(),
        };
        if track.timescale == 0 || self.tracks.insert(id, track).is_some() {
            return Err(RemuxError::Unsupported(
                "its tracks have no timescale, or duplicate ids",
            ));
        }
        InvalidVideo::at_most("the number of tracks", self.tracks.len() as u64, TRACKS_MAX)?;
        let table = SampleTable::parse(needed(needed(mdia, b"minf")?, b"stbl")?)?;
        let mut samples = table.samples();
        while let Some(sample) = samples.next() {
            self.description(id, samples.description());
            self.sample(id, sample?)?;
        }
        Ok(())
    }
}

impl SampleVisitor for SampleCollector<'_> {
    fn time(&mut self, track: u32, time: u64) {
        if let Some(track) = self.tracks.get_mut(&track) {
            track.table.time(time);
        }
    }

    fn description(&mut self, track: u32, number: u32) {
        if let Some(track) = self.tracks.get_mut(&track) {
            track.table.description = number;
        }
    }

    fn sample(&mut self, track: u32, sample: Sample) -> Result<(), InvalidVideo> {
        self.samples += 1;
        InvalidVideo::at_most("the number of samples", self.samples, self.samples_max)?;
        self.offset_map.check(&sample)?;
        match self.tracks.get_mut(&track) {
            Some(track) => track.table.push(&sample, &mut self.budget),
            None => Ok(()),
        }
    }
}

/// Returns the memory for lists. Each may hold a quarter more than it needs, and is copied once into the
/// new index.
fn budget(outline: &Outline, moov: &[u8]) -> MemoryBudget {
    const PLACE_OF_MOOF: u64 = 48;
    let moofs = outline.moofs.iter().map(|(_, moof)| moof.end - moof.start);
    let read = moov.len() as u64 * 2
        + moofs.max().unwrap_or(0)
        + outline.moofs.len() as u64 * PLACE_OF_MOOF;
    let left = MEMORY_MAX.saturating_sub(read) / 9 * 4;
    MemoryBudget {
        bytes: usize::try_from(left).unwrap_or(0),
    }
}

/// Returns the number behind the two dates of a header: the track number in `tkhd`, the timescale in
/// others.
pub(super) fn third(header: &[u8]) -> Result<u32, InvalidVideo> {
    let mut reader = ByteReader::new(header);
    let (version, _) = reader.version_and_flags()?;
    reader.take(if version == 0 { 8 } else { 16 })?;
    reader.u32()
}

/// Converts a time to another timescale, rounded up.
fn scaled(time: u64, to: u32, from: u32) -> u64 {
    let time = (u128::from(time) * u128::from(to)).div_ceil(from.into());
    u64::try_from(time).unwrap_or(u64::MAX)
}
