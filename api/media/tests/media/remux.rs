//! The stored file is the same video, with its index in front.

use std::fs::File;
use std::io::{Seek, SeekFrom, Write};
use std::time::{Duration, Instant};

use media::{Remuxed, SNIFF_BYTES, inspect, remux, wants_remux};
use proptest::prelude::*;

use crate::{file_of, fixture};

/// What a player gets of a sample. Times count from the first sample of its track.
#[derive(Debug, PartialEq)]
struct Seen {
    data: Vec<u8>,
    decoded: i64,
    shown: i64,
    is_key: bool,
}

/// Returns the samples of each track, read by re_mp4.
fn samples(file: &[u8]) -> Vec<Vec<Seen>> {
    let mp4 = re_mp4::Mp4::read_bytes(file).unwrap();
    let tracks = mp4.tracks().values().map(|track| {
        let first = &track.samples[0];
        let seen = track.samples.iter().map(|sample| Seen {
            data: file[sample.byte_range()].to_vec(),
            decoded: sample.decode_timestamp - first.decode_timestamp,
            shown: sample.composition_timestamp - first.composition_timestamp,
            is_key: sample.is_sync,
        });
        seen.collect()
    });
    tracks.collect()
}

fn stored(remuxed: &Remuxed, bytes: &[u8]) -> Vec<u8> {
    let mut stored = remuxed.front.clone();
    for part in &remuxed.parts {
        let [start, end] = [part.start, part.end].map(|at| usize::try_from(at).unwrap());
        stored.extend(&bytes[start..end]);
    }
    assert_eq!(remuxed.bytes(), stored.len() as u64);
    stored
}

#[test]
fn every_video_is_stored_with_its_index_in_front() {
    let rows = [
        ("clip1.mp4", false),
        ("clip2.mp4", true),
        ("clip3.mp4", false),
        ("clip4.mp4", false),
        ("clip5.mp4", true),
        ("clip6.mp4", false),
        ("clip7.mp4", false),
        ("clip8.mp4", true),
        ("fragmented.mp4", true),
        ("rotated.mp4", false),
        ("quicktime.mov", true),
        ("hevc.mp4", false),
        ("vp9.webm", false),
    ];
    for (name, is_rewritten) in rows {
        let bytes = std::fs::read(fixture(name)).unwrap();
        let first = &bytes[..bytes.len().min(SNIFF_BYTES)];
        assert_eq!(wants_remux(first), is_rewritten, "{name}");
        let Some(new) = remux(&fixture(name)).unwrap() else {
            assert!(!is_rewritten, "{name}");
            continue;
        };
        assert!(is_rewritten, "{name}");
        let stored = stored(&new, &bytes);
        assert_eq!(samples(&stored), samples(&bytes), "{name}");
        let (_dir, path) = file_of(&stored);
        let mut clip = inspect(&fixture(name)).unwrap();
        clip.is_faststart = true;
        assert_eq!(inspect(&path), Ok(clip), "{name}");
        assert_eq!(remux(&path), Ok(None), "{name}: once is enough");
    }
}

#[test]
fn what_no_player_needs_is_dropped() {
    let mut bytes = std::fs::read(fixture("clip2.mp4")).unwrap();
    let before = remux(&fixture("clip2.mp4")).unwrap();
    bytes.extend(b"\0\0\0\x0cfree1234\0\0\0\x03 what a phone adds");
    let (_dir, path) = file_of(&bytes);
    assert_eq!(remux(&path).unwrap(), before);
}

#[test]
fn samples_in_other_files_and_listed_places_are_left_alone() {
    let bytes = std::fs::read(fixture("clip2.mp4")).unwrap();
    let replaced = |old: &[u8], new: &[u8]| {
        let at = bytes.windows(old.len()).position(|part| part == old);
        let mut bent = bytes.clone();
        bent[at.unwrap()..][..old.len()].copy_from_slice(new);
        let (_dir, path) = file_of(&bent);
        remux(&path)
    };
    assert!(
        replaced(b"url \0\0\0\x01", b"url \0\0\0\x01")
            .unwrap()
            .is_some()
    );
    assert_eq!(replaced(b"url \0\0\0\x01", b"urn \0\0\0\0"), Ok(None));
    // This is in the metadata of the whole movie.
    assert_eq!(replaced(b"ilst", b"iloc"), Ok(None));
}

#[test]
fn places_beyond_4_gib_take_64_bits() {
    // The pictures of clip2, and a hole of 5 GiB behind them that takes no space on the disk.
    const HOLE: u64 = 5 << 30;
    let bytes = std::fs::read(fixture("clip2.mp4")).unwrap();
    let find = |name: &[u8]| bytes.windows(4).position(|part| part == name).unwrap() - 4;
    let (mdat, moov) = (find(b"mdat"), find(b"moov"));
    let (_dir, path) = file_of(&bytes[..moov]);
    let mut file = File::options().write(true).open(&path).unwrap();
    // The writer left eight bytes free before the header, for a long size.
    file.seek(SeekFrom::Start(mdat as u64 - 8)).unwrap();
    file.write_all(b"\0\0\0\x01mdat").unwrap();
    let size = (moov - mdat + 8) as u64 + HOLE;
    file.write_all(&size.to_be_bytes()).unwrap();
    file.seek(SeekFrom::Start(moov as u64 + HOLE)).unwrap();
    file.write_all(&bytes[moov..]).unwrap();

    let Remuxed { mut front, parts } = remux(&path).unwrap().unwrap();
    assert!(front.windows(4).any(|name| name == b"co64"));
    assert_eq!(parts.len(), 1);
    assert_eq!(parts[0], mdat as u64 + 8..moov as u64 + HOLE);
    let bytes_before_hole = front.len() + moov - mdat - 8;
    front.extend(&bytes[mdat + 8..moov]);
    let (_dir, stored) = file_of(&front);
    let file = File::options().write(true).open(&stored).unwrap();
    file.set_len(bytes_before_hole as u64 + HOLE).unwrap();
    let mut clip = inspect(&path).unwrap();
    clip.is_faststart = true;
    assert_eq!(inspect(&stored), Ok(clip));
}

#[test]
fn a_count_that_lies_costs_nothing() {
    let mut bytes = std::fs::read(fixture("fragmented.mp4")).unwrap();
    let trun = bytes.windows(4).position(|name| name == b"trun").unwrap() + 4;
    // No lists, and four billion samples that are empty by the track's defaults.
    bytes[trun..trun + 8].copy_from_slice(&[0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff]);
    let tfhd = bytes.windows(4).position(|name| name == b"tfhd").unwrap() + 4;
    bytes[tfhd + 12..tfhd + 16].copy_from_slice(&[0; 4]);
    let (_dir, path) = file_of(&bytes);
    let start = Instant::now();
    assert_eq!(remux(&path), Ok(None));
    assert!(start.elapsed() < Duration::from_secs(2));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..ProptestConfig::default() })]

    /// Random changes in the index: no panic, no huge front, and the stored file is still a video.
    #[test]
    fn bent_files_are_stored_well_or_as_they_came(
        name in prop::sample::select(vec!["clip2.mp4", "fragmented.mp4", "quicktime.mov"]),
        bends in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..8),
    ) {
        let mut bytes = std::fs::read(fixture(name)).unwrap();
        let moov = bytes.windows(4).position(|part| part == b"moov").unwrap();
        let index = moov..bytes.len().min(moov + 3000);
        for (at, byte) in bends {
            bytes[index.start + at.index(index.len())] = byte;
        }
        let (_dir, path) = file_of(&bytes);
        if let Some(new) = remux(&path).unwrap() {
            prop_assert!(new.front.len() < 10 * bytes.len());
            if let Ok(mut clip) = inspect(&path) {
                clip.is_faststart = true;
                let (_dir, path) = file_of(&stored(&new, &bytes));
                let found = inspect(&path).unwrap();
                // If a track begins between two milliseconds, the lengths may be rounded differently.
                prop_assert!(found.duration_ms.abs_diff(clip.duration_ms) <= 1, "{found:?}, {clip:?}");
                clip.duration_ms = found.duration_ms;
                prop_assert_eq!(found, clip);
                prop_assert_eq!(remux(&path), Ok(None));
            }
        }
    }
}
