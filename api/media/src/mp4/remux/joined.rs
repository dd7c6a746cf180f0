//! Collects all samples of a fragmented file in one index.

use std::collections::BTreeMap;
use std::fs::File;

use super::edits::Edit;
use super::sample_table_builder::{MemoryBudget, SampleTableBuilder};
use crate::clip::VideoLimits;
use crate::invalid::InvalidVideo;
use crate::mp4::box_writer::Header;
use crate::mp4::fragment::{Fragments, SampleVisitor};
use crate::mp4::outline::Outline;
use crate::mp4::sample_table::Sample;
use crate::mp4::track::Track;

/// For the old and the new index together.
pub(super) const MEMORY_MAX: u64 = 48_000_000;

/// What only the index of a plain file contains.
pub(super) struct JoinedFragments {
    /// The movie's timescale, in ticks per second.
    pub(super) scale: u32,
    /// Tracks with samples, by track number.
    pub(super) tracks: BTreeMap<u32, JoinedTrack>,
}

pub(super) struct JoinedTrack {
    timescale: u32,
    pub(super) edit: Edit,
    /// The track needs an edit list to be shown correctly.
    pub(super) is_edited: bool,
    pub(super) table: SampleTableBuilder,
    /// The finished lists of `table`, as boxes.
    pub(super) stbl: Vec<u8>,
}

impl JoinedFragments {
    /// Samples in the old index come first. ffmpeg 7.0 writes the first fragment there, except with
    /// `empty_moov` (`movenc.c`, `mov_flush_fragment`).
    pub(super) fn read(
        file: &mut File,
        outline: &Outline,
        moov: &[u8],
        kept: &[&Track<'_>],
        limits: &VideoLimits,
    ) -> Result<Self, InvalidVideo> {
        let mut collector = SampleCollector {
            samples: 0,
            // A run without lists can claim any number of samples. Like ffmpeg's reader (commit 0024966,
            // `mov_read_trun`) we accept at most one per byte of the file.
            samples_max: limits.samples_max.min(outline.bytes),
            budget: budget(outline, moov),
            tracks: BTreeMap::new(),
        };
        for track in kept {
            collector.track(track)?;
        }
        Fragments::new(moov)?.walk(file, outline, &mut collector)?;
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
            track.stbl = track.table.write();
        }
        Self::settle(Header::parse(moov, b"mvhd")?.number, tracks)
    }

    /// Sets when each track begins.
    fn settle(scale: u32, mut tracks: BTreeMap<u32, JoinedTrack>) -> Result<Self, InvalidVideo> {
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
        let shared = tracks.values().map(|track| track.edit.delay).min();
        for track in tracks.values_mut() {
            track.advance(shared.unwrap_or(0), scale)?;
        }
        Ok(Self { scale, tracks })
    }
}

impl JoinedTrack {
    /// In a plain file the first sample is decoded at 0. The time before it becomes a pause in the edit
    /// list.
    fn begin(&mut self, scale: u32) -> Result<(), InvalidVideo> {
        let Ok(first) = u64::try_from(self.table.shown.start) else {
            return Err(InvalidVideo::uncleanable(
                "it presents a frame before decoding any",
            ));
        };
        let from = self.edit.from;
        let begins = self.table.begins;
        let late = begins.saturating_add(first).saturating_sub(from);
        let late = scaled(late, scale, self.timescale);
        self.edit.delay = self.edit.delay.saturating_add(late);
        self.edit.from = from.saturating_sub(begins).max(first);
        Ok(())
    }

    /// Moves the track forward by the delay that picture and sound share.
    fn advance(&mut self, shared: u64, scale: u32) -> Result<(), InvalidVideo> {
        let edit = &mut self.edit;
        edit.delay = edit.delay.saturating_sub(shared);
        let shown = &self.table.shown;
        let first = shown.start.unsigned_abs();
        let end = shown.end.unsigned_abs();
        if edit.from >= end {
            return Err(InvalidVideo::uncleanable(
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
struct SampleCollector {
    samples: u64,
    samples_max: u64,
    budget: MemoryBudget,
    tracks: BTreeMap<u32, JoinedTrack>,
}

impl SampleCollector {
    /// Adds a track and its samples in the old index.
    fn track(&mut self, track: &Track<'_>) -> Result<(), InvalidVideo> {
        if track.timescale == 0 {
            return Err(InvalidVideo::corrupt("one of its tracks has no timescale"));
        }
        let joined = JoinedTrack {
            timescale: track.timescale,
            edit: Edit::read(track.trak)?,
            is_edited: false,
            table: SampleTableBuilder::default(),
            stbl: Vec::new(),
        };
        let id = track.id;
        self.tracks.insert(id, joined);
        let mut samples = track.table.samples();
        while let Some(sample) = samples.next() {
            self.description(id, samples.description());
            self.sample(id, sample?)?;
        }
        Ok(())
    }
}

impl SampleVisitor for SampleCollector {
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

/// Converts a time to another timescale, rounded up.
fn scaled(time: u64, to: u32, from: u32) -> u64 {
    let time = (u128::from(time) * u128::from(to)).div_ceil(from.into());
    u64::try_from(time).unwrap_or(u64::MAX)
}
