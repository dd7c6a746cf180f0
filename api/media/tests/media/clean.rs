//! The stored file is the same video, with its index in front and without metadata.

use std::fs::File;
use std::io::{Seek, SeekFrom, Write};
use std::time::{Duration, Instant};

use media::{Cleaned, InvalidVideo, clean_file, compare_samples, inspect};
use proptest::prelude::*;

use crate::{file_of, fixture};

/// What a player gets of a sample. Times count from the first sample of its track.
#[derive(Debug, PartialEq)]
struct PlaybackResult {
    data: Vec<u8>,
    decoded: i64,
    shown: i64,
    is_key: bool,
}

/// Returns the samples of each track, read by re_mp4.
fn samples(file: &[u8]) -> Vec<Vec<PlaybackResult>> {
    let mp4 = re_mp4::Mp4::read_bytes(file).unwrap();
    let tracks = mp4.tracks().values().map(|track| {
        let first = &track.samples[0];
        let seen = track.samples.iter().map(|sample| PlaybackResult {
            data: file[sample.byte_range()].to_vec(),
            decoded: sample.decode_timestamp - first.decode_timestamp,
            shown: sample.composition_timestamp - first.composition_timestamp,
            is_key: sample.is_sync,
        });
        seen.collect()
    });
    tracks.collect()
}

/// Returns the cleaned file, after the checks that hold for every file.
pub(crate) fn cleaned(bytes: &[u8]) -> Result<Vec<u8>, InvalidVideo> {
    let (dir, old) = file_of(bytes);
    let new = dir.path().join("new");
    let again = dir.path().join("again");
    let outcome = clean_file(&old, &new)?;
    let stored = std::fs::read(&new).unwrap();
    assert_eq!(outcome == Cleaned::Already, stored == bytes);
    assert_eq!(compare_samples(&old, &new), Ok(()));
    assert_eq!(clean_file(&new, &again), Ok(Cleaned::Already));
    assert!(inspect(&new).unwrap().is_faststart);
    Ok(stored)
}

fn read(name: &str) -> Vec<u8> {
    std::fs::read(fixture(name)).unwrap()
}

fn find(bytes: &[u8], part: &[u8]) -> usize {
    let found = bytes.windows(part.len()).position(|window| window == part);
    found.unwrap()
}

#[test]
fn cleaning_keeps_the_samples_that_re_mp4_reads() {
    let clips = (1..=8).map(|number| format!("clip{number}.mp4"));
    let others = ["fragmented.mp4", "rotated.mp4", "quicktime.mov", "hevc.mp4"];
    for name in clips.chain(others.map(str::to_owned)) {
        let stored = cleaned(&read(&name)).unwrap();
        assert_eq!(samples(&stored), samples(&read(&name)), "{name}");
        let mut clip = inspect(&fixture(&name)).unwrap();
        clip.is_faststart = true;
        assert_eq!(inspect(&file_of(&stored).1), Ok(clip), "{name}");
    }
}

/// Tests of other crates compare what a node serves with these uploads.
#[test]
fn the_clips_that_tests_upload_are_clean() {
    for name in ["clip1.mp4", "clip3.mp4", "../../node/load/clip.mp4"] {
        let large = harness::clip::with_filler(&read(name), &vec![7; 9 << 20]);
        for bytes in [read(name), large] {
            assert!(cleaned(&bytes).unwrap() == bytes, "{name}");
        }
    }
}

#[test]
fn text_outside_of_the_samples_never_reaches_the_stored_file() {
    for (name, marks) in [
        // Box, offset from its name: brand, dates, preview times, vendor, compressor, handler, unknown boxes.
        (
            "clip2.mp4",
            &[
                ("ftyp", 12),
                ("mvhd", 8),
                ("mvhd", 80),
                ("tkhd", 8),
                ("mdhd", 12),
                ("stsd", 32),
                ("stsd", 64),
                ("hdlr", 16),
                ("hdlr", 28),
                ("mp4a", 16),
                ("btrt", 0),
                ("ilst", 0),
                ("free", 0),
            ][..],
        ),
        ("vp9.webm", &[("Lavf", 0), ("Lavc", 0), ("DURATION", 0)]),
    ] {
        let expected = cleaned(&read(name)).unwrap();
        for (part, offset) in marks {
            let mut bytes = read(name);
            let at = find(&bytes, part.as_bytes()) + offset;
            bytes[at..at + 4].copy_from_slice(b"HOME");
            bytes.extend(b"\0\0\0\x0cfree1234\0\0\0\x03 what a phone adds");
            assert!(cleaned(&bytes).unwrap() == expected, "{part} + {offset}");
        }
    }
}

#[test]
fn a_file_that_cannot_be_cleaned_is_rejected_with_the_reason() {
    for (name, old, new, reason) in [
        (
            "clip2.mp4",
            &b"url \0\0\0\x01"[..],
            &b"urn \0\0\0\0"[..],
            "its samples are in another file",
        ),
        (
            "clip2.mp4",
            b"mp4a",
            b"enca",
            r#"its audio codec "enca" is not supported"#,
        ),
        (
            "vp9.webm",
            b"A_OPUS",
            b"A_WHAT",
            r#"its audio codec "A_WHAT" is not supported"#,
        ),
    ] {
        let mut bytes = read(name);
        let at = find(&bytes, old);
        bytes[at..][..old.len()].copy_from_slice(new);
        let cause = cleaned(&bytes).unwrap_err().to_string();
        assert!(
            cause.contains(reason) && cause.contains("export it"),
            "{cause}"
        );
    }
}

#[test]
fn the_comparison_finds_a_changed_byte_in_any_sample_and_a_changed_time() {
    for name in ["clip2.mp4", "fragmented.mp4", "vp9.webm", "recorded.mkv"] {
        let stored = cleaned(&read(name)).unwrap();
        let mut offsets = vec![stored.len() - 12];
        if name.ends_with(".mp4") {
            let last_samples = samples(&stored)
                .into_iter()
                .map(|mut track| track.pop().unwrap());
            offsets.extend(
                last_samples.map(|sample| find(&stored, &sample.data) + sample.data.len() - 1),
            );
            offsets.push(find(&stored, b"stts") + 19);
        }
        for at in offsets {
            let mut changed = stored.clone();
            changed[at] ^= 1;
            let compared = compare_samples(&fixture(name), &file_of(&changed).1);
            let is_found = matches!(compared, Err(InvalidVideo::Uncleanable { .. }));
            assert!(is_found, "{name} at {at}: {compared:?}");
        }
    }
}

#[test]
#[ignore = "long: writes 4 GiB"]
fn offsets_beyond_4_gib_take_64_bits() {
    // The last frame of clip2 grows by almost 4 GiB, which takes no space in the input.
    const GROWTH: u32 = u32::MAX - 10_000;
    let mut bytes = read("clip2.mp4");
    let word = |at: usize| u32::from_be_bytes(*bytes[at..].first_chunk().unwrap());
    let count = find(&bytes, b"stsz") + 12;
    let last = count + 4 * word(count) as usize;
    let size = word(last) + GROWTH;
    bytes[last..last + 4].copy_from_slice(&size.to_be_bytes());
    let (dir, old) = file_of(&bytes);
    let mut file = File::options().write(true).open(&old).unwrap();
    file.seek(SeekFrom::End(GROWTH.into())).unwrap();
    file.write_all(&[0]).unwrap();
    let new = dir.path().join("new");
    assert_eq!(clean_file(&old, &new), Ok(Cleaned::Written));
    assert!(new.metadata().unwrap().len() > u32::MAX.into());
    assert_eq!(compare_samples(&old, &new), Ok(()));
}

#[test]
fn a_count_that_lies_costs_nothing() {
    let mut bytes = read("fragmented.mp4");
    let trun = find(&bytes, b"trun") + 4;
    // No lists, and four billion samples that are empty by the track's defaults.
    bytes[trun..trun + 8].copy_from_slice(&[0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff]);
    let tfhd = find(&bytes, b"tfhd") + 4;
    bytes[tfhd + 12..tfhd + 16].copy_from_slice(&[0; 4]);
    let start = Instant::now();
    assert!(matches!(cleaned(&bytes), Err(InvalidVideo::TooMuch { .. })));
    harness::tier::assert_fast(start.elapsed(), Duration::from_secs(10));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 600, failure_persistence: None, ..ProptestConfig::default() })]

    /// Random changes in the index cause no panic and no huge output. `cleaned` checks every accepted file.
    #[test]
    fn slow_mutated_files_are_cleaned_or_rejected(
        name in prop::sample::select(vec![
            "clip2.mp4", "fragmented.mp4", "quicktime.mov", "hevc.mp4", "vp9.webm", "recorded.mkv",
        ]),
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..8),
    ) {
        let mut bytes = read(name);
        let moov = bytes.windows(4).position(|part| part == b"moov");
        let index = moov.map_or(0..1000, |moov| moov..bytes.len().min(moov + 3000));
        for (at, byte) in changes {
            bytes[index.start + at.index(index.len())] = byte;
        }
        match cleaned(&bytes) {
            Ok(stored) => prop_assert!(stored.len() < 3 * bytes.len()),
            Err(reason) => prop_assert!(!matches!(reason, InvalidVideo::Unreadable { .. }), "{reason}"),
        }
    }
}
