//! Parses MP4 and QuickTime files: a clip's metadata and the samples for its cover.
//!
//! No existing crate handled both real and malicious files. The tests compare this parser with re_mp4.
//!
//! `boxes` is the syntax, and `outline` the top level of a file. `track` and `sample_table` read the index of a
//! plain file, and `fragment` that of a fragmented one. `presentation` covers rotation and edit lists, `opening`
//! selects the frames for a cover, `avc` has the H.264 specifics, and `package` writes renditions.
//! Tables are read in place, and no allocation
//! is sized by a number from the file.

mod audio;
mod avc;
mod boxes;
mod digest;
mod fragment;
mod opening;
#[cfg(test)]
mod oracle;
mod outline;
mod package;
mod presentation;
mod remux;
mod sample_table;
mod track;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::ops::Range;
use std::path::Path;

pub(crate) use avc::{Avc, units_between_start_codes};
pub(crate) use digest::digests;
pub(crate) use package::{frame_times_us, package};
pub(crate) use remux::remux;
pub(crate) use track::stretched;

use self::boxes::children;
use self::fragment::Fragments;
use self::opening::Opening;
use self::outline::{Outline, body};
use self::presentation::MovieHeader;
use self::sample_table::Sample;
use self::track::Track;
use crate::clip::{FRAME_RATE_MAX, check};
use crate::movie::{CodedPicture, Movie};
use crate::sps::Sps;
use crate::{Clip, Container, InvalidVideo, VideoLimits};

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

/// Returns the pauses in the edit list of each track of a cleaned file, in microseconds. ffmpeg 5.1 and 9.0 play the
/// beginning of the track there, even if it was removed. They also ignore the speed of an edit: this then returns `None`.
pub(crate) fn pauses_us(path: &Path) -> Result<Option<Vec<Vec<Range<i64>>>>, InvalidVideo> {
    let moov = read_moov(&mut File::open(path)?)?;
    let micros = |ms: u64| i64::from(u32::try_from(ms).unwrap_or(u32::MAX)) * 1_000;
    let pauses = |track: &Track<'_>| {
        track
            .edits
            .pauses_ms
            .iter()
            .map(|it| micros(it.start)..micros(it.end))
            .collect()
    };
    Ok(kept_tracks(&tracks(&moov)?)?
        .into_iter()
        .map(|it| (!it.edits.is_complex).then(|| pauses(it)))
        .collect())
}

fn read_moov(file: &mut File) -> Result<Vec<u8>, InvalidVideo> {
    let limits = VideoLimits::default();
    Outline::read(file, &limits)?.moov(file, &limits)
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

fn tracks(moov: &[u8]) -> Result<Vec<Track<'_>>, InvalidVideo> {
    const TRACKS_MAX: usize = 64;
    let movie_header = MovieHeader::parse(moov)?;
    let mut tracks = Vec::new();
    for part in children(moov) {
        let (name, body) = part?;
        if name == *b"trak" {
            InvalidVideo::at_most(
                "the number of tracks",
                tracks.len() as u64 + 1,
                TRACKS_MAX as u64,
            )?;
            tracks.extend(Track::parse(body, movie_header)?);
        }
    }
    Ok(tracks)
}

/// Returns the tracks of the cleaned file: the video track, then the audio tracks.
fn kept_tracks<'t, 'a>(tracks: &'t [Track<'a>]) -> Result<Vec<&'t Track<'a>>, InvalidVideo> {
    let video = video(tracks)?;
    let kept = [vec![video], audio::select(tracks, video)?].concat();
    if kept.iter().map(|it| it.id).collect::<BTreeSet<_>>().len() < kept.len() {
        return Err(InvalidVideo::corrupt(
            "two of its tracks have the same number",
        ));
    }
    Ok(kept)
}

/// Returns the first playable video track, preferring those that are enabled and are not a single frame. Phones
/// add tracks with cover art, depth maps and the still image of a motion photo, and editors keep disabled tracks.
fn video<'t, 'a>(tracks: &'t [Track<'a>]) -> Result<&'t Track<'a>, InvalidVideo> {
    let videos = || tracks.iter().filter(|track| track.is_video);
    let playable = videos().filter(|track| track.codec().is_ok());
    match playable.min_by_key(|track| (!track.is_enabled, track.table.len() == 1)) {
        Some(track) => Ok(track),
        None => {
            let first = videos().next().ok_or(InvalidVideo::NoVideoTrack)?;
            first.codec().map(|_| first)
        }
    }
}

/// Gets each sample of a file once; those of a track come in decoding order.
trait SampleVisitor {
    /// Sets the decoding time of the track's next sample, in its timescale. Without a call, a sample
    /// follows the previous one.
    fn time(&mut self, track: u32, time: u64);
    /// Sets the number of the sample description for the track's next samples, from 1 on.
    fn description(&mut self, _track: u32, _number: u32) {}
    fn sample(&mut self, track: u32, sample: Sample) -> Result<(), InvalidVideo>;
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
            // Apple's AAC encoder adds 2,112 samples at any rate, and HE-AAC adds 118 ms.
            let padding = 2_112.clamp(second / 8, second * 3 / 10);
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
        let (mut start, mut end) = (u64::MAX, 0);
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
