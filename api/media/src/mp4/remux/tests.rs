//! Tests with hand-made files, for cases without a fixture: times that leap, tracks that begin late, two
//! codings.

use std::io::Write;

use super::edits::Edit;
use crate::clean::{Cleaned, clean_file, compare_samples};
use crate::inspect::inspect;
use crate::mp4::boxes::{FourCc, children, needed};
use crate::mp4::sample_table::SampleTable;

fn words(words: &[u32]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_be_bytes()).collect()
}

fn boxed(name: &FourCc, parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    let size = u32::try_from(body.len() + 8).unwrap();
    [&size.to_be_bytes()[..], name, &body].concat()
}

/// A track of a fragmented file, with an edit list of (duration, media time).
struct TestTrack {
    id: u32,
    handler: &'static FourCc,
    coded: &'static FourCc,
    timescale: u32,
    edits: &'static [(u32, i32)],
    /// `stts`, `stsc`, `stsz`, `stco`, without version and flags.
    lists: [Vec<u32>; 4],
}

const VIDEO: u32 = 1;
const SOUND: u32 = 2;

fn track(id: u32, handler: &'static FourCc, timescale: u32) -> TestTrack {
    TestTrack {
        id,
        handler,
        coded: if handler == b"soun" { b"mp4a" } else { b"vp09" },
        timescale,
        edits: &[],
        lists: [vec![0], vec![0], vec![0, 0], vec![0]],
    }
}

impl TestTrack {
    fn build(&self) -> Vec<u8> {
        let mut tkhd = [0; 21];
        tkhd[0] = 3;
        tkhd[3] = self.id;
        (tkhd[19], tkhd[20]) = (64 << 16, 64 << 16);
        let mut coded = [0; 78];
        (coded[25], coded[27]) = (64, 64);
        let entry = boxed(self.coded, &[&coded]);
        let [durations, chunks, sizes, places] = self
            .lists
            .each_ref()
            .map(|list| [words(&[0]), words(list)].concat());
        let stbl = boxed(
            b"stbl",
            &[
                &boxed(b"stsd", &[&words(&[0, 2]), &entry, &entry]),
                &boxed(b"stts", &[&durations]),
                &boxed(b"stsc", &[&chunks]),
                &boxed(b"stsz", &[&sizes]),
                &boxed(b"stco", &[&places]),
            ],
        );
        let mdhd = boxed(b"mdhd", &[&words(&[0, 0, 0, self.timescale, 0, 0])]);
        let hdlr = boxed(b"hdlr", &[&words(&[0, 0]), self.handler, &[0; 13]]);
        let mdia = boxed(b"mdia", &[&mdhd, &hdlr, &boxed(b"minf", &[&stbl])]);
        let mut elst = words(&[0, u32::try_from(self.edits.len()).unwrap()]);
        for (lasts, from) in self.edits {
            elst.extend(words(&[*lasts, from.cast_unsigned(), 0x0001_0000]));
        }
        let edts = boxed(b"edts", &[&boxed(b"elst", &[&elst])]);
        boxed(b"trak", &[&boxed(b"tkhd", &[&words(&tkhd)]), &edts, &mdia])
    }
}

fn moov(tracks: &[TestTrack]) -> Vec<u8> {
    let mut mvhd = [0; 25];
    mvhd[3] = 1000;
    let traks: Vec<_> = tracks.iter().map(TestTrack::build).collect();
    let mvhd = boxed(b"mvhd", &[&words(&mvhd)]);
    boxed(b"moov", &[&mvhd, &traks.concat(), &boxed(b"mvex", &[])])
}

/// Samples of a track in one fragment: (duration, shift from decoding to showing, is a keyframe).
struct TrackRun {
    track: u32,
    time: u64,
    description: u32,
    samples: Vec<(u32, i32, bool)>,
}

fn run(track: u32, time: u64, durations: &[u32]) -> TrackRun {
    TrackRun {
        track,
        time,
        description: 1,
        samples: durations.iter().map(|lasts| (*lasts, 0, true)).collect(),
    }
}

/// Creates a fragment. Each sample has four bytes: 0xda, its track, the last byte of its run's time, its
/// number in the run.
fn fragment(runs: &[TrackRun]) -> Vec<u8> {
    let build = |mut at: u32| {
        let mut trafs = Vec::new();
        for run in runs {
            let flags = 0x02_0002;
            let tfhd = boxed(b"tfhd", &[&words(&[flags, run.track, run.description])]);
            let tfdt = boxed(b"tfdt", &[&words(&[1 << 24]), &run.time.to_be_bytes()]);
            let count = u32::try_from(run.samples.len()).unwrap();
            let mut trun = words(&[0x0100_0f01, count, at]);
            for (lasts, shift, is_key) in &run.samples {
                let flags = if *is_key { 0 } else { 0x0001_0000 };
                trun.extend(words(&[*lasts, 4, flags, shift.cast_unsigned()]));
            }
            at += count * 4;
            trafs.push(boxed(b"traf", &[&tfhd, &tfdt, &boxed(b"trun", &[&trun])]));
        }
        boxed(b"moof", &[&trafs.concat()])
    };
    let mut data = Vec::new();
    for run in runs {
        let [.., time] = run.time.to_be_bytes();
        for (number, _) in (0..).zip(&run.samples) {
            data.extend([0xda, u8::try_from(run.track).unwrap(), time, number]);
        }
    }
    let moof = build(0).len();
    [
        build(u32::try_from(moof).unwrap() + 8),
        boxed(b"mdat", &[&data]),
    ]
    .concat()
}

fn file(parts: &[&[u8]]) -> Vec<u8> {
    let ftyp = boxed(b"ftyp", &[b"iso5\0\0\0\0iso6"]);
    [&ftyp[..], &parts.concat()].concat()
}

fn written(bytes: &[u8]) -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(bytes).unwrap();
    file
}

/// Returns the stored file, after checks that hold for every file.
fn stored(bytes: &[u8]) -> Vec<u8> {
    let old = written(bytes);
    let new = written(&[]);
    assert_eq!(clean_file(old.path(), new.path()), Ok(Cleaned::Written));
    assert_eq!(compare_samples(old.path(), new.path()), Ok(()));
    let again = clean_file(new.path(), written(&[]).path());
    assert_eq!(again, Ok(Cleaned::Already));
    assert_eq!(inspect(new.path()), inspect(old.path()));
    std::fs::read(new.path()).unwrap()
}

#[track_caller]
fn is_rejected(bytes: &[u8], reason: &str) {
    let cause = clean_file(written(bytes).path(), written(&[]).path()).unwrap_err();
    assert!(cause.to_string().contains(reason), "{cause}");
}

#[derive(Debug, PartialEq, Eq)]
struct StoredSample {
    data: Vec<u8>,
    decoded: u64,
    shift: i32,
    is_key: bool,
    description: u32,
}

/// Returns the edit list and the samples of each track, as the reader of plain files sees them.
fn tracks(file: &[u8]) -> Vec<(Edit, Vec<StoredSample>)> {
    let mut tracks = Vec::new();
    for part in children(needed(file, b"moov").unwrap()) {
        let (name, trak) = part.unwrap();
        if name != *b"trak" {
            continue;
        }
        let minf = needed(needed(trak, b"mdia").unwrap(), b"minf").unwrap();
        let table = SampleTable::parse(needed(minf, b"stbl").unwrap()).unwrap();
        let mut samples = table.samples();
        let mut decoded = 0;
        let mut seen = Vec::new();
        while let Some(sample) = samples.next() {
            let sample = sample.unwrap();
            let at = usize::try_from(sample.at).unwrap();
            seen.push(StoredSample {
                data: file[at..at + usize::try_from(sample.bytes).unwrap()].to_vec(),
                decoded,
                shift: sample.shift,
                is_key: sample.is_key,
                description: samples.description(),
            });
            decoded += sample.duration;
        }
        tracks.push((Edit::read(trak).unwrap(), seen));
    }
    tracks
}

fn times(seen: &[StoredSample]) -> Vec<u64> {
    seen.iter().map(|sample| sample.decoded).collect()
}

#[test]
fn gaps_and_small_overlaps_keep_their_times() {
    let bytes = file(&[
        &moov(&[track(VIDEO, b"vide", 1000)]),
        &fragment(&[run(VIDEO, 0, &[10, 10, 10])]),
        &fragment(&[run(VIDEO, 35, &[10, 10])]),
        &fragment(&[run(VIDEO, 52, &[0])]),
    ]);
    let found = tracks(&stored(&bytes));
    let (edit, seen) = &found[0];
    assert_eq!(*edit, Edit::default());
    assert_eq!(times(seen), [0, 10, 20, 35, 45, 52]);
    let data: Vec<_> = seen
        .iter()
        .map(|sample| sample.data[2..].to_vec())
        .collect();
    assert_eq!(data, [[0, 0], [0, 1], [0, 2], [35, 0], [35, 1], [52, 0]]);
}

#[test]
fn time_that_goes_back_is_rejected() {
    let moov = moov(&[track(VIDEO, b"vide", 1000)]);
    let first = fragment(&[run(VIDEO, 100, &[10, 10, 10])]);
    for time in [0, 119] {
        let second = fragment(&[run(VIDEO, time, &[10])]);
        is_rejected(&file(&[&moov, &first, &second]), "discontinuous");
    }
}

#[test]
fn tracks_that_begin_late_stay_together() {
    // Both begin an hour after their clocks started, and the sound half a second after the pictures.
    let bytes = file(&[
        &moov(&[track(VIDEO, b"vide", 1000), track(SOUND, b"soun", 48_000)]),
        &fragment(&[
            run(VIDEO, 3_600_000, &[40; 25]),
            run(SOUND, 3600 * 48_000 + 24_000, &[1024; 20]),
        ]),
    ]);
    let found = tracks(&stored(&bytes));
    let edits: Vec<_> = found
        .iter()
        .map(|(edit, _)| (edit.delay, edit.from))
        .collect();
    assert_eq!(edits, [(0, 0), (500, 0)]);
    assert_eq!(times(&found[1].1)[..3], [0, 1024, 2048]);
}

#[test]
fn an_edit_without_an_end_gets_one() {
    // Shown at 20, 40 and 30; the last one until 50.
    let samples = vec![(10, 20, true), (10, 30, false), (10, 10, false)];
    for time in [0, 5000] {
        let mut video = track(VIDEO, b"vide", 1000);
        video.edits = &[(0, 20)];
        let mut run = run(VIDEO, time, &[]);
        run.samples.clone_from(&samples);
        let stored = stored(&file(&[&moov(&[video]), &fragment(&[run])]));
        let elst = boxed(b"elst", &[&words(&[0, 1, 30, 20, 0x0001_0000])]);
        assert!(
            stored.windows(elst.len()).any(|part| part == elst),
            "from {time}"
        );
        let seen = &tracks(&stored)[0].1;
        let found: Vec<_> = seen
            .iter()
            .map(|sample| (sample.shift, sample.is_key))
            .collect();
        assert_eq!(found, [(20, true), (30, false), (10, false)]);
    }
}

#[test]
fn fragments_with_several_edits_are_rejected() {
    let mut video = track(VIDEO, b"vide", 1000);
    video.edits = &[(20, 0), (20, 60)];
    let fragment = fragment(&[run(VIDEO, 0, &[40; 25])]);
    is_rejected(&file(&[&moov(&[video]), &fragment]), "several parts");
}

#[test]
fn pictures_may_be_shown_before_their_time_of_decoding() {
    let mut run = run(VIDEO, 0, &[]);
    run.samples = vec![(10, 0, true), (10, 10, false), (10, -10, false)];
    let moov = moov(&[track(VIDEO, b"vide", 1000)]);
    let found = tracks(&stored(&file(&[&moov, &fragment(&[run])])));
    let shifts: Vec<_> = found[0].1.iter().map(|sample| sample.shift).collect();
    assert_eq!(shifts, [0, 10, -10]);
}

#[test]
fn samples_of_the_index_come_before_those_of_fragments() {
    let build = |index: usize| {
        let mut video = track(VIDEO, b"vide", 1000);
        // Two samples of 10 ticks in one chunk, coded as the second description says.
        let index = u32::try_from(index).unwrap();
        video.lists = [vec![1, 2, 10], vec![1, 1, 2, 2], vec![4, 2], vec![1, index]];
        file(&[&moov(&[video])])
    };
    let first = boxed(b"mdat", &[b"onlytwo!"]);
    let rest = fragment(&[run(VIDEO, 20, &[10, 10])]);
    let bytes = [build(build(0).len() + 8), first, rest].concat();
    let found = tracks(&stored(&bytes));
    let seen = &found[0].1;
    assert_eq!(times(seen), [0, 10, 20, 30]);
    assert_eq!(
        (&seen[0].data[..], &seen[1].data[..]),
        (&b"only"[..], &b"two!"[..])
    );
    let coded: Vec<_> = seen.iter().map(|sample| sample.description).collect();
    assert_eq!(coded, [2, 2, 1, 1]);
}

#[test]
fn text_tracks_and_empty_tracks_are_dropped() {
    let bytes = file(&[
        &moov(&[
            track(SOUND, b"soun", 48_000),
            track(VIDEO, b"vide", 1000),
            track(3, b"text", 1000),
        ]),
        &fragment(&[run(VIDEO, 0, &[40; 5]), run(3, 0, &[200])]),
    ]);
    let stored = stored(&bytes);
    assert_eq!(tracks(&stored).len(), 1);
    let frames: Vec<_> = (0..5).flat_map(|number| [0xda, 1, 0, number]).collect();
    assert_eq!(needed(&stored, b"mdat").unwrap(), frames);
}

#[test]
fn samples_that_share_their_bytes_cannot_fill_the_disk() {
    let mut video = track(VIDEO, b"vide", 1000);
    // 100 chunks at offset 0, each with one sample of 500 bytes.
    let offsets = [vec![100], vec![0; 100]].concat();
    video.lists = [vec![1, 100, 10], vec![1, 1, 1, 1], vec![500, 100], offsets];
    is_rejected(&file(&[&moov(&[video])]), "its samples overlap");
}
