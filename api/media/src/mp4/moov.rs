//! Reads the tracks of the index (`moov`), and selects those that are kept.

use std::collections::BTreeSet;
use std::fs::File;
use std::ops::Range;
use std::path::Path;

use super::audio::{COMMON, first_entry, is_known};
use super::boxes::children;
use super::outline::Outline;
use super::presentation::MovieHeader;
use super::track::Track;
use crate::clip::VideoLimits;
use crate::invalid::InvalidVideo;
use crate::samples::unknown_audio;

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

pub(super) fn read_moov(file: &mut File) -> Result<Vec<u8>, InvalidVideo> {
    let limits = VideoLimits::default();
    Outline::read(file, &limits)?.moov(file, &limits)
}

pub(super) fn tracks(moov: &[u8]) -> Result<Vec<Track<'_>>, InvalidVideo> {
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
pub(super) fn kept_tracks<'t, 'a>(
    tracks: &'t [Track<'a>],
) -> Result<Vec<&'t Track<'a>>, InvalidVideo> {
    let video = video(tracks)?;
    let kept = [vec![video], audio(tracks, video)?].concat();
    if kept.iter().map(|it| it.id).collect::<BTreeSet<_>>().len() < kept.len() {
        return Err(InvalidVideo::corrupt(
            "two of its tracks have the same number",
        ));
    }
    Ok(kept)
}

/// Returns the first playable video track, preferring those that are enabled and are not a single frame. Phones
/// add tracks with cover art, depth maps and the still image of a motion photo, and editors keep disabled tracks.
pub(super) fn video<'t, 'a>(tracks: &'t [Track<'a>]) -> Result<&'t Track<'a>, InvalidVideo> {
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

/// Returns the tracks that the author heard: one of each alternate group, and all enabled ones without a group. Screen
/// recorders store system sound and microphone that way.
///
/// Only known codecs count, and common ones are preferred. An iPhone 16 adds a spatial audio track (`apac`) that only
/// Apple's players decode.
fn audio<'t, 'a>(
    tracks: &'t [Track<'a>],
    video: &Track<'_>,
) -> Result<Vec<&'t Track<'a>>, InvalidVideo> {
    const MIXED_MAX: u64 = 8;
    let audio = tracks.iter().filter(|track| !track.is_video);
    // An editor mutes a video by disabling its sound. Some writers enable no track at all.
    if video.is_enabled && audio.clone().all(|track| !track.is_enabled) {
        return Ok(Vec::new());
    }
    let mut audio = audio.filter_map(|track| Some((track, first_entry(track.stsd)?.0)));
    let known = audio.clone().filter(|(_, codec)| is_known(codec));
    let mut known: Vec<_> = known.collect();
    known.sort_by_key(|(track, codec)| (!track.is_enabled, !COMMON.contains(&codec)));
    let mut heard: Vec<&Track<'_>> = Vec::new();
    for (track, _) in known {
        let group = track.alternate_group;
        let is_alternative = group != 0 && heard.iter().any(|it| it.alternate_group == group);
        if heard.is_empty() || (track.is_enabled && !is_alternative) {
            heard.push(track);
        }
    }
    InvalidVideo::at_most("the number of audio tracks", heard.len() as u64, MIXED_MAX)?;
    match audio.next() {
        Some((_, codec)) if heard.is_empty() => Err(unknown_audio(&codec)),
        _ => Ok(heard),
    }
}
