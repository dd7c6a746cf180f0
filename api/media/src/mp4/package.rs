//! Writes a rendition: one file that is both a progressive MP4 and a stream of fragments.
//!
//! ```text
//! ftyp  moov  mdat[ ftyp moov(mvex) | sidx | moof mdat | moof mdat | … ]
//!                   initialization    index   fragments of about 0.5 s
//! ```
//!
//! The outer `moov` lists the samples inside the fragments, so an ordinary player never sees the inner boxes. An
//! adaptive player requests only the inner ones. Fragments need no edit list, and sound is divided at the same times
//! as the picture, so a player can change between renditions at any key frame. Boxes: ISO/IEC 14496-12, 8.8 and 8.16.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::ops::Range;
use std::path::Path;

use super::box_writer::{MP4_TYPE, part};
use super::boxes::{FourCc, children};
use super::initialization::conforming_initialization;
use super::moov::{self, kept_tracks, read_moov, tracks};
use super::sample_table::Sample;
use super::track::Track;
use crate::clip::{Layout, VideoLimits};
use crate::invalid::InvalidVideo;
use crate::samples::SampleCopier;

/// Chromium plays nothing of an incomplete fragment.
const FRAGMENT_US: i64 = 500_000;
/// Fragments are longer if there would be more. With those at key frames, they fit the index's 16-bit count.
const FRAGMENTS_MAX: i64 = 10_000;
const FRAGMENTED_TYPE: &[u8] = b"\0\0\0\x18ftypiso6\0\0\0\0iso6mp41";
/// Sample flags.
const KEY: u32 = 0x0200_0000;
const NOT_KEY: u32 = 0x0101_0000;
const AAC_FRAME_TICKS: u32 = 1_024;

/// The samples of a track.
struct Samples<'a> {
    track: &'a Track<'a>,
    /// Each with its decoding time.
    list: Vec<(i64, Sample)>,
}

struct Fragment {
    time_us: Range<i64>,
    /// The numbers of its samples in each track.
    runs: Vec<Range<usize>>,
}

/// Returns the presentation times of the frames of a valid, unfragmented file, in ascending order. Blocking.
pub(crate) fn frame_times_us(input: &Path) -> Result<Vec<i64>, InvalidVideo> {
    times_us(input, |_| true)
}

/// Like [`frame_times_us`], for the key frames.
pub(crate) fn key_frame_times_us(input: &Path) -> Result<Vec<i64>, InvalidVideo> {
    times_us(input, |it| it.is_key)
}

fn times_us(input: &Path, is_listed: fn(&Sample) -> bool) -> Result<Vec<i64>, InvalidVideo> {
    let moov = read_moov(&mut File::open(input)?)?;
    let tracks = tracks(&moov)?;
    let video = Samples::read(moov::video(&tracks)?)?;
    let listed = video.list.iter().filter(|it| is_listed(&it.1));
    let mut times: Vec<_> = listed.map(|it| video.shown_us(it)).collect();
    times.sort_unstable();
    Ok(times)
}

/// Writes `input`, an unfragmented file that [`super::read`] has accepted, as a rendition. Blocking.
pub(crate) fn package(
    input: &Path,
    duration_ms: u64,
    output: &Path,
) -> Result<Layout, InvalidVideo> {
    let mut file = File::open(input)?;
    let moov = read_moov(&mut file)?;
    let all = tracks(&moov)?;
    let tracks = kept_tracks(&all)?.into_iter().map(Samples::read);
    let tracks = tracks.collect::<Result<Vec<_>, _>>()?;
    let data_bytes: u64 = tracks.iter().map(|it| it.bytes(0..it.list.len())).sum();
    InvalidVideo::at_most(
        "the size of its samples",
        data_bytes,
        file.metadata()?.len(),
    )?;
    let fragments = divide(&tracks, duration_ms.cast_signed() * 1_000);
    let headers: Vec<_> = (1..)
        .zip(&fragments)
        .map(|(number, it)| it.header(number, &tracks))
        .collect();
    let init = initialization(&moov, &tracks)?;
    let index = index(&fragments, &headers, &tracks);

    // The offset and the number of samples of each track's chunks.
    let mut chunks = vec![Vec::new(); tracks.len()];
    let mut inner_bytes = (init.len() + index.len()) as u64;
    for (fragment, header) in fragments.iter().zip(&headers) {
        inner_bytes += header.len() as u64;
        for ((run, track), chunks) in fragment.runs.iter().zip(&tracks).zip(&mut chunks) {
            chunks.extend((!run.is_empty()).then_some((inner_bytes, run.len())));
            inner_bytes += track.bytes(run.clone());
        }
    }
    let start = progressive_head(&moov, &chunks, 0, inner_bytes)?.len() as u64;
    let mut out = BufWriter::new(File::create(output)?);
    out.write_all(&progressive_head(&moov, &chunks, start, inner_bytes)?)?;
    out.write_all(&init)?;
    out.write_all(&index)?;
    let mut copier = SampleCopier::new(&file)?;
    for (fragment, header) in fragments.iter().zip(&headers) {
        out.write_all(header)?;
        for (run, track) in fragment.runs.iter().zip(&tracks) {
            for (_, sample) in &track.list[run.clone()] {
                copier.copy(sample.at..sample.at + sample.bytes, None, &mut out)?;
            }
        }
    }
    out.flush()?;
    let index_start = start + init.len() as u64;
    Ok(Layout {
        codecs: tracks[0].track.rendition_codec()?
            + if tracks.len() > 1 { ",mp4a.40.2" } else { "" },
        init_start: start,
        index: index_start..index_start + index.len() as u64,
    })
}

impl<'a> Samples<'a> {
    fn read(track: &'a Track<'a>) -> Result<Self, InvalidVideo> {
        let samples_max = VideoLimits::default().samples_max;
        InvalidVideo::at_most(
            "the number of samples",
            track.table.len().into(),
            samples_max,
        )?;
        let mut list = Vec::new();
        let mut time = 0_i64;
        for sample in track.table.samples() {
            let sample = sample?;
            list.push((time, sample));
            time = time.saturating_add_unsigned(sample.duration);
        }
        Ok(Self { track, list })
    }

    /// The encoder's delay in ticks: reordered frames, or the priming of AAC.
    fn delay(&self) -> i64 {
        self.track.edits.begins.unwrap_or(0).min(i32::MAX.into())
    }

    fn shown_us(&self, (decoded, sample): &(i64, Sample)) -> i64 {
        let ticks = decoded + i64::from(sample.shift) - self.delay();
        ticks.saturating_mul(1_000_000) / i64::from(self.track.timescale.max(1))
    }

    /// Returns the number of audio samples that begin before `time_us`.
    fn before(&self, time_us: i64) -> usize {
        self.list.partition_point(|it| self.shown_us(it) < time_us)
    }

    fn bytes(&self, run: Range<usize>) -> u64 {
        self.list[run].iter().map(|(_, sample)| sample.bytes).sum()
    }

    /// Appends the `traf` of `run`, whose data begins `offset` bytes after the start of the `moof`.
    fn write_run(&self, out: &mut Vec<u8>, run: &Range<usize>, offset: u64) {
        const BASE_IS_MOOF: u32 = 0x02_0000;
        // Only the progressive file has the priming.
        let priming = if self.track.is_video {
            0
        } else {
            self.before(0)
        };
        let first = priming.clamp(run.start, run.end);
        let samples @ [(time, head), ..] = &self.list[first..run.end] else {
            return;
        };
        let count = word(samples.len());
        let offset = word(offset + self.bytes(run.start..first));
        let (time, fields): (_, Vec<_>) = if self.track.is_video {
            let shift = |it: &Sample| it.shift.cast_unsigned().wrapping_sub(word(self.delay()));
            let rows = samples
                .iter()
                .flat_map(|(_, it)| [word(it.duration), word(it.bytes), shift(it)]);
            let flags = if head.is_key { KEY } else { NOT_KEY };
            (
                *time,
                [0x0100_0b05, count, offset, flags]
                    .into_iter()
                    .chain(rows)
                    .collect(),
            )
        } else {
            let rows = samples.iter().map(|(_, it)| word(it.bytes));
            (
                time - self.delay(),
                [0x0201, count, offset].into_iter().chain(rows).collect(),
            )
        };
        let mut traf = Vec::new();
        part(&mut traf, b"tfhd", &[BASE_IS_MOOF, self.track.id], &[]);
        part(&mut traf, b"tfdt", &[1 << 24], &time.to_be_bytes());
        part(&mut traf, b"trun", &fields, &[]);
        part(out, b"traf", &[], &traf);
    }
}

/// A fragment begins at each key frame, and in between only where no frames are reordered across the boundary.
fn divide(tracks: &[Samples<'_>], duration_us: i64) -> Vec<Fragment> {
    let video = &tracks[0];
    let length_us = FRAGMENT_US.max(duration_us / FRAGMENTS_MAX);
    let mut earliest: Vec<_> = video.list.iter().map(|it| video.shown_us(it)).collect();
    for number in (1..earliest.len()).rev() {
        earliest[number - 1] = earliest[number - 1].min(earliest[number]);
    }
    let mut starts = Vec::<(usize, i64)>::new();
    let mut latest = i64::MIN;
    for (number, (frame, time)) in video.list.iter().zip(earliest).enumerate() {
        let is_due = starts
            .last()
            .is_none_or(|it| time / length_us > it.1 / length_us);
        if number == 0 || frame.1.is_key || (is_due && time > latest) {
            starts.push((number, time));
        }
        latest = latest.max(video.shown_us(frame));
    }
    starts.push((video.list.len(), duration_us.max(latest)));
    let mut ends = vec![0; tracks.len()];
    let fragments = starts.windows(2).map(|pair| {
        let (frame, time) = pair[1];
        let runs = tracks.iter().zip(&mut ends).map(|(samples, end)| {
            let next = match samples.track.is_video {
                true => frame,
                false if frame == video.list.len() => samples.list.len(),
                false => samples.before(time).max(*end),
            };
            std::mem::replace(end, next)..next
        });
        Fragment {
            time_us: pair[0].1..time,
            runs: runs.collect(),
        }
    });
    fragments.collect()
}

impl Fragment {
    fn data_bytes(&self, tracks: &[Samples<'_>]) -> u64 {
        tracks
            .iter()
            .zip(&self.runs)
            .map(|(it, run)| it.bytes(run.clone()))
            .sum()
    }

    /// Returns the `moof` and the header of the `mdat`.
    fn header(&self, number: u32, tracks: &[Samples<'_>]) -> Vec<u8> {
        let write = |mut offset: u64| {
            let mut moof = Vec::new();
            let mut out = Vec::new();
            part(&mut moof, b"mfhd", &[0, number], &[]);
            for (samples, run) in tracks.iter().zip(&self.runs) {
                samples.write_run(&mut moof, run, offset);
                offset += samples.bytes(run.clone());
            }
            part(&mut out, b"moof", &[], &moof);
            out.extend([word(self.data_bytes(tracks) + 8).to_be_bytes(), *b"mdat"].concat());
            out
        };
        write(write(0).len() as u64)
    }
}

/// Returns a `sidx` of version 0, in milliseconds.
fn index(fragments: &[Fragment], headers: &[Vec<u8>], tracks: &[Samples<'_>]) -> Vec<u8> {
    const STARTS_WITH_KEY: u32 = 0x9000_0000;
    let mut fields = vec![0, tracks[0].track.id, 1_000, 0, 0, word(fragments.len())];
    for (it, header) in fragments.iter().zip(headers) {
        let is_key = tracks[0].list[it.runs[0].start].1.is_key;
        fields.extend([
            word(header.len() as u64 + it.data_bytes(tracks)),
            word(it.time_us.end / 1_000 - it.time_us.start / 1_000),
            if is_key { STARTS_WITH_KEY } else { 0 },
        ]);
    }
    let mut out = Vec::new();
    part(&mut out, b"sidx", &fields, &[]);
    out
}

/// Returns the initialization segment: the tracks without their samples.
fn initialization(moov: &[u8], tracks: &[Samples<'_>]) -> Result<Vec<u8>, InvalidVideo> {
    let mut body = rewrite(moov, 0, &mut |out, name, body| match name {
        b"stts" | b"stsc" => part(out, name, &[0, 0], &[]),
        b"stco" | b"co64" => part(out, b"stco", &[0, 0], &[]),
        b"stsz" => part(out, name, &[0, 0, 0], &[]),
        b"edts" | b"ctts" | b"stss" | b"sdtp" | b"sgpd" | b"sbgp" => {}
        _ => part(out, name, &[], body),
    })?;
    let mut mvex = Vec::new();
    let mut out = FRAGMENTED_TYPE.to_vec();
    for Samples { track, .. } in tracks {
        let (duration, flags) = if track.is_video {
            (0, NOT_KEY)
        } else {
            (AAC_FRAME_TICKS, KEY)
        };
        part(
            &mut mvex,
            b"trex",
            &[0, track.id, 1, duration, 0, flags],
            &[],
        );
    }
    part(&mut body, b"mvex", &[], &mvex);
    part(&mut out, b"moov", &[], &body);
    conforming_initialization(&out)
}

/// Returns everything before the content of the outer `mdat`, which begins at `start` and has `bytes`.
fn progressive_head(
    moov: &[u8],
    chunks: &[Vec<(u64, usize)>],
    start: u64,
    bytes: u64,
) -> Result<Vec<u8>, InvalidVideo> {
    let mut tracks = chunks.iter();
    let is_long = bytes > 1 << 31;
    let body = rewrite(moov, 0, &mut |out, name, body| match name {
        b"stsc" => {}
        b"stco" | b"co64" => {
            let chunks = tracks.next().map_or(&[][..], Vec::as_slice);
            let head = [0, word(chunks.len())];
            let runs = (1..)
                .zip(chunks)
                .flat_map(|(number, it)| [number, word(it.1), 1]);
            part(
                out,
                b"stsc",
                &head.into_iter().chain(runs).collect::<Vec<_>>(),
                &[],
            );
            let (name, skipped) = if is_long { (b"co64", 0) } else { (b"stco", 4) };
            let offsets = chunks
                .iter()
                .flat_map(|it| (start + it.0).to_be_bytes().into_iter().skip(skipped));
            part(out, name, &head, &offsets.collect::<Vec<_>>());
        }
        _ => part(out, name, &[], body),
    })?;
    let mut out = MP4_TYPE.to_vec();
    part(&mut out, b"moov", &[], &body);
    out.extend(match is_long {
        true => [*b"\0\0\0\x01mdat", (bytes + 16).to_be_bytes()].concat(),
        false => [word(bytes + 8).to_be_bytes(), *b"mdat"].concat(),
    });
    Ok(out)
}

/// Copies the boxes that lead to the sample tables, and lets `write` append all others except metadata.
fn rewrite(
    parent: &[u8],
    depth: usize,
    write: &mut impl FnMut(&mut Vec<u8>, &FourCc, &[u8]),
) -> Result<Vec<u8>, InvalidVideo> {
    const PATH: [FourCc; 4] = [*b"trak", *b"mdia", *b"minf", *b"stbl"];
    let mut out = Vec::new();
    for child in children(parent) {
        let (name, body) = child?;
        if PATH.get(depth) == Some(&name) {
            part(&mut out, &name, &[], &rewrite(body, depth + 1, write)?);
        } else if name != *b"udta" {
            write(&mut out, &name, body);
        }
    }
    Ok(out)
}

/// The limits of the bit rate and the duration keep every number within 32 bits.
fn word(number: impl TryInto<u32>) -> u32 {
    number.try_into().unwrap_or(u32::MAX)
}
