//! Checks every sample of a file, and derives its metadata.

use std::collections::BTreeMap;
use std::fs::File;

use super::fragment::{Fragments, SampleVisitor};
use super::moov::{tracks, video};
use super::opening::Opening;
use super::outline::{Outline, body};
use super::sample_table::Sample;
use super::track::Track;
use crate::avc::Avc;
use crate::clip::{Clip, FRAME_RATE_MAX, VideoLimits, check};
use crate::container::Container;
use crate::invalid::InvalidVideo;
use crate::movie::{CodedPicture, Movie};
use crate::sps::Sps;

/// Reads the index of a file, checks the place of every sample, and returns the movie.
pub(crate) fn read(
    file: &mut File,
    kind: Container,
    limits: &VideoLimits,
) -> Result<Movie, InvalidVideo> {
    let outline = Outline::read(file, limits)?;
    let moov = outline.moov(file, limits)?;
    let tracks = tracks(&moov)?;
    let track = video(&tracks)?;

    let mut scan = SampleScan::new(track, &tracks, outline.bytes, limits);
    for track in &tracks {
        for sample in track.samples() {
            scan.sample(track.id, sample?)?;
        }
    }
    Fragments::new(&moov)?.walk(file, &outline, &mut scan)?;
    if scan.pictures == 0 {
        return Err(InvalidVideo::corrupt("its video track is empty"));
    }
    let duration_ms = scan.duration_ms(&tracks);
    let has_hidden_content = tracks.iter().any(|track| scan.has_hidden_samples(track));
    let is_fast = scan.frames_per_second_max > FRAME_RATE_MAX;
    let opening = scan.opening.pictures();
    let Some(first) = opening.first() else {
        return Err(InvalidVideo::corrupt("its video track has no keyframe"));
    };

    let avc = avc(track, file, first)?;
    let sps = avc.as_ref().and_then(|avc| avc.sps.as_ref());
    let shown = track.size(sps);
    let (width, height) = if track.orientation().is_sideways() {
        (shown.1, shown.0)
    } else {
        shown
    };
    let clip = Clip {
        kind,
        codec: track.codec()?,
        width,
        height,
        duration_ms,
        is_faststart: outline.is_faststart,
        plays_everywhere: tracks.iter().all(Track::plays_everywhere)
            && tracks.len() <= 2
            && !is_fast
            && !has_hidden_content
            && sps.is_some_and(Sps::plays_everywhere),
        has_hidden_content,
    };
    check(&clip, limits)?;
    Ok(Movie {
        clip,
        orientation: track.orientation(),
        shown: Some(shown),
        avc,
        color: track.color(),
        opening,
    })
}

/// Returns what an H.264 decoder needs first. If the index lacks sizes and colours, they come from the
/// start of the first picture.
fn avc(
    track: &Track<'_>,
    file: &mut File,
    first: &CodedPicture,
) -> Result<Option<Avc>, InvalidVideo> {
    /// Parameter sets and whatever precedes them are smaller.
    const HEAD_BYTES_MAX: u64 = 64 << 10;
    let mut avc = track.avc()?;
    if let Some(avc) = &mut avc
        && avc.sps.is_none()
    {
        let head = first.at..first.at + first.bytes.min(HEAD_BYTES_MAX);
        avc.learn(&body(file, &head)?);
    }
    Ok(avc)
}

/// Checks the place of every sample and finds the first pictures.
struct SampleScan<'b> {
    video: u32,
    bytes: u64,
    limits: &'b VideoLimits,
    samples: u64,
    pictures: u64,
    timescale: u32,
    /// The second of the latest frame, and the number of frames in it.
    second: (u64, u32),
    frames_per_second_max: u32,
    /// Times of picture and sound tracks, by track number.
    times: BTreeMap<u32, TrackTimes>,
    opening: Opening,
}

impl<'b> SampleScan<'b> {
    fn new(video: &Track<'_>, tracks: &[Track<'_>], bytes: u64, limits: &'b VideoLimits) -> Self {
        Self {
            video: video.id,
            bytes,
            limits,
            samples: 0,
            pictures: 0,
            timescale: video.timescale,
            second: (0, 0),
            frames_per_second_max: 0,
            times: tracks
                .iter()
                .map(|track| (track.id, TrackTimes::new()))
                .collect(),
            opening: Opening::new(video.edits.begins, video.timescale),
        }
    }

    /// Returns whether the edit list omits a whole frame, or more sound than an encoder's priming and padding.
    fn has_hidden_samples(&self, track: &Track<'_>) -> bool {
        let times = self.times.get(&track.id).filter(|it| it.first < i64::MAX);
        times.is_some_and(|times| {
            let second = i64::from(track.timescale);
            // Apple's AAC encoder adds 2,112 samples at any rate, and TikTok's HE-AACv2 encoder 7,106.
            let padding = 8_192.clamp(second / 8, second * 3 / 10);
            let (first, last) = match track.is_video {
                true => (
                    times.first_end.saturating_sub(1).max(times.first),
                    times.last,
                ),
                false => (
                    times.first.saturating_add(padding),
                    times.end.saturating_sub(padding),
                ),
            };
            track.edits.omits(first, last, track.timescale)
        })
    }

    /// Returns the time from the start of the first track to the end of the last one, as players count it.
    fn duration_ms(&self, tracks: &[Track<'_>]) -> u64 {
        let mut start = u64::MAX;
        let mut end = 0;
        for track in tracks {
            let Some(times) = self.times.get(&track.id) else {
                continue;
            };
            let span = track.span_ms(times.first, times.end);
            // If only the sound claims to last for days, the video is accepted all the same.
            let is_heard = !track.is_video
                && times.first < i64::MAX
                && span.end - span.start <= self.limits.duration_ms_max;
            if is_heard || track.id == self.video {
                (start, end) = (start.min(span.start), end.max(span.end));
            }
        }
        end.saturating_sub(start)
    }
}

/// When the samples of a track are shown or heard, in its timescale.
struct TrackTimes {
    /// Decoding time of the next sample.
    next: u64,
    first: i64,
    first_end: i64,
    last: i64,
    /// When the last sample ends.
    end: i64,
}

impl TrackTimes {
    fn new() -> Self {
        Self {
            next: 0,
            first: i64::MAX,
            first_end: i64::MAX,
            last: i64::MIN,
            end: 0,
        }
    }

    /// Adds the next sample and returns when it is shown.
    fn add(&mut self, sample: &Sample) -> i64 {
        let decoded = i64::try_from(self.next).unwrap_or(i64::MAX);
        self.next = self.next.saturating_add(sample.duration);
        let shown = decoded.saturating_add(sample.shift.into());
        self.first = self.first.min(shown);
        self.first_end = self
            .first_end
            .min(shown.saturating_add_unsigned(sample.duration));
        if shown >= self.last {
            self.last = shown;
            self.end = shown.saturating_add_unsigned(sample.duration);
        }
        shown
    }
}

impl SampleVisitor for SampleScan<'_> {
    fn time(&mut self, track: u32, time: u64) {
        if let Some(times) = self.times.get_mut(&track) {
            times.next = time;
        }
    }

    fn sample(&mut self, track: u32, sample: Sample) -> Result<(), InvalidVideo> {
        self.samples += 1;
        InvalidVideo::at_most(
            "the number of samples",
            self.samples,
            self.limits.samples_max,
        )?;
        let end = sample.at.checked_add(sample.bytes);
        if end.is_none_or(|end| end > self.bytes) {
            return Err(InvalidVideo::SampleOutside {
                at: sample.at,
                bytes: self.bytes,
            });
        }
        let Some(times) = self.times.get_mut(&track) else {
            return Ok(());
        };
        let second = times.next / u64::from(self.timescale.max(1));
        let shown = times.add(&sample);
        if track == self.video {
            self.pictures += 1;
            let earlier = if self.second.0 == second {
                self.second.1
            } else {
                0
            };
            self.second = (second, earlier + 1);
            self.frames_per_second_max = self.frames_per_second_max.max(earlier + 1);
            self.opening.add(sample, shown);
        }
        Ok(())
    }
}
