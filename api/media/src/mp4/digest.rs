//! Hashes the samples of the tracks that cleaning keeps; see [`crate::compare_samples`].

use std::fs::File;

use super::fragment::{Fragments, SampleVisitor};
use super::moov::{kept_tracks, tracks};
use super::outline::Outline;
use super::sample_table::Sample;
use super::track::Track;
use crate::clip::VideoLimits;
use crate::invalid::InvalidVideo;
use crate::samples::{SampleCopier, TrackDigest};

/// Returns the digests of the video and the audio tracks of a file that [`super::read`] has accepted.
pub(crate) fn digests(
    file: &mut File,
    limits: &VideoLimits,
) -> Result<Vec<TrackDigest>, InvalidVideo> {
    let outline = Outline::read(file, limits)?;
    let moov = outline.moov(file, limits)?;
    let all = tracks(&moov)?;
    let kept = kept_tracks(&all)?;
    let mut hasher = SampleHasher {
        tracks: &kept,
        copier: SampleCopier::new(file)?,
        bytes_left: outline.bytes,
        states: kept.iter().map(|_| TrackState::default()).collect(),
    };
    for track in &kept {
        for sample in track.samples() {
            hasher.sample(track.id, sample?)?;
        }
    }
    Fragments::new(&moov)?.walk(file, &outline, &mut hasher)?;
    // Cleaning drops a track without samples.
    Ok(hasher
        .states
        .into_iter()
        .filter(|it| it.first.is_some())
        .map(|mut state| {
            state.digest.add_numbers(&[state.duration]);
            state.digest
        })
        .collect())
}

struct SampleHasher<'a> {
    tracks: &'a [&'a Track<'a>],
    copier: SampleCopier,
    /// Bounds the work for a file that lists the same bytes many times.
    bytes_left: u64,
    states: Vec<TrackState>,
}

#[derive(Default)]
struct TrackState {
    digest: TrackDigest,
    /// The decoding times of the first and the next sample.
    first: Option<u64>,
    next: u64,
    /// From the first sample to the end of the last.
    duration: u64,
}

impl SampleVisitor for SampleHasher<'_> {
    fn time(&mut self, track: u32, time: u64) {
        if let Some(index) = self.tracks.iter().position(|kept| kept.id == track) {
            self.states[index].next = time;
        }
    }

    fn sample(&mut self, track: u32, sample: Sample) -> Result<(), InvalidVideo> {
        let Some(index) = self.tracks.iter().position(|kept| kept.id == track) else {
            return Ok(());
        };
        let left = self.bytes_left.checked_sub(sample.bytes);
        self.bytes_left = left.ok_or_else(|| InvalidVideo::corrupt("its samples overlap"))?;
        let track = self.tracks[index];
        let state = &mut self.states[index];
        let time = state
            .next
            .wrapping_sub(*state.first.get_or_insert(state.next));
        state.next = state.next.saturating_add(sample.duration);
        state.duration = time.saturating_add(sample.duration);
        // Audio may be read in whole chunks, whose boundaries can differ between the files.
        if track.is_video {
            let shift = sample.shift.cast_unsigned().into();
            let is_key = sample.is_key.into();
            state
                .digest
                .add_numbers(&[time, shift, is_key, sample.bytes]);
        }
        let range = sample.at..sample.at + sample.bytes;
        let format = track.nal_format();
        Ok(self.copier.copy(range, format, &mut state.digest)?)
    }
}
