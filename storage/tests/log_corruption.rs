//! Flips single bits in synced data and checks that the log does not open.
use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use storage::log::segment::SegmentLog;
use storage::log::{LogOpenError, LogStore as _};

use crate::tools::{copy_dir, create, entry, fill, flip, open, owner, read_all, run, small};

const SEGMENT: u64 = 8 << 10;

/// Creates a log with every kind of record in three segments. None of them may be missing.
fn log_of_everything(dir: &Path) -> Vec<PathBuf> {
    let log = create(dir, SEGMENT);
    run(log.save_vote(Bytes::from_static(b"vote"))).unwrap();
    fill(&log, 1..=3, 300);
    run(log.purge_to(1, Bytes::from_static(b"purged"))).unwrap();
    run(log.save_committed(Bytes::from_static(b"committed"))).unwrap();
    run(log.truncate_from(3)).unwrap();
    fill(&log, 3..=22, 400);
    let segments = log.segments();
    assert_eq!(segments.len(), 3);
    drop(log);
    segments
}

/// Returns where the frames of a segment end. Payloads contain no zeros, so the zeros begin there.
fn used(bytes: &[u8]) -> usize {
    let last = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    (last + 1).next_multiple_of(8)
}

fn is_corrupt(dir: &Path) -> bool {
    let opened = SegmentLog::open(dir, &owner(1), small(SEGMENT));
    matches!(opened.err(), Some(LogOpenError::Corrupt { .. }))
}

#[test]
fn salvage_corrects_a_flipped_bit_and_never_hides_a_lost_end() {
    let dir = tempfile::tempdir().unwrap();
    let last = log_of_everything(dir.path()).pop().unwrap();
    let salvage = || storage::log::salvage::read(dir.path()).unwrap();
    let intact = salvage();
    let whole = fs::read(&last).unwrap();
    assert!(intact.has_end && intact.corruption.is_none() && intact.entries.len() == 22);
    for offset in (0..used(&whole)).step_by(13) {
        let mut bytes = whole.clone();
        bytes[offset] ^= 1 << (offset % 8);
        fs::write(&last, &bytes).unwrap();
        let log = salvage();
        assert!(
            log.entries == intact.entries && log.has_end && log.corruption.is_some(),
            "{offset}"
        );
        fs::write(&last, &whole[..offset]).unwrap();
        assert!(!salvage().has_end, "{offset}");
    }
}

#[test]
fn later_batches_prove_corruption_when_synced_is_old() {
    let dir = tempfile::tempdir().unwrap();
    let synced = {
        let fresh = tempfile::tempdir().unwrap();
        drop(create(fresh.path(), SEGMENT));
        fs::read(fresh.path().join("synced")).unwrap()
    };
    let segments = log_of_everything(dir.path());
    let last_frame = 24 + 400;
    for (number, segment) in segments.iter().enumerate() {
        let whole = fs::read(segment).unwrap();
        let used = used(&whole);
        let torn_from = if number == 2 { used - last_frame } else { used };
        for at in (0..used).step_by(11) {
            fs::write(dir.path().join("synced"), &synced).unwrap();
            let mut bytes = whole.clone();
            bytes[at] ^= 1 << (at % 8);
            fs::write(segment, bytes).unwrap();
            if at < torn_from {
                assert!(is_corrupt(dir.path()), "{} at {at}", segment.display());
            } else {
                let copy = tempfile::tempdir().unwrap();
                copy_dir(dir.path(), copy.path());
                let log = open(copy.path(), SEGMENT);
                assert_eq!(log.status().last, Some(21), "only the last batch, at {at}");
            }
        }
        fs::write(segment, whole).unwrap();
    }
}

#[test]
fn a_wrong_checksum_of_synced_is_corruption() {
    let dir = tempfile::tempdir().unwrap();
    log_of_everything(dir.path());
    let synced = dir.path().join("synced");
    let whole = fs::read(&synced).unwrap();
    // One of the two slots may be torn …
    for slot in [0, 4096] {
        flip(&synced, slot + 3, 1);
        assert_eq!(read_all(&open(dir.path(), SEGMENT)).len(), 21);
        fs::write(&synced, &whole).unwrap();
    }
    // … but not both, and the file must exist.
    flip(&synced, 3, 1);
    flip(&synced, 4096 + 3, 1);
    assert!(is_corrupt(dir.path()));
    fs::remove_file(&synced).unwrap();
    assert!(is_corrupt(dir.path()));
}

#[test]
fn segments_that_were_swapped_are_corruption() {
    let dir = tempfile::tempdir().unwrap();
    let segments = log_of_everything(dir.path());
    let one = fs::read(&segments[0]).unwrap();
    let two = fs::read(&segments[1]).unwrap();
    fs::write(&segments[0], two).unwrap();
    fs::write(&segments[1], one).unwrap();
    assert!(is_corrupt(dir.path()));
}

#[test]
fn frames_in_a_wrong_place_are_corruption() {
    let dir = tempfile::tempdir().unwrap();
    let segment = log_of_everything(dir.path()).remove(1);
    let mut bytes = fs::read(&segment).unwrap();
    let end = used(&bytes);
    // The last two frames of the segment have the same size.
    let frame = (24_usize + 400).next_multiple_of(8);
    bytes.copy_within(end - frame..end, end - 2 * frame);
    fs::write(&segment, bytes).unwrap();
    assert!(is_corrupt(dir.path()));
}

#[test]
fn an_older_copy_of_a_segment_is_corruption() {
    let dir = tempfile::tempdir().unwrap();
    let log = create(dir.path(), 64 << 10);
    fill(&log, 1..=10, 300);
    let segment = log.segments().remove(0);
    let old = fs::read(&segment).unwrap();
    fill(&log, 11..=12, 300);
    drop(log);
    fs::write(&segment, old).unwrap();
    assert!(is_corrupt(dir.path()));
}

#[test]
fn the_content_of_recycled_files_never_returns() {
    let dir = tempfile::tempdir().unwrap();
    let log = create(dir.path(), SEGMENT);
    for round in 0..12_u64 {
        let first = round * 12 + 1;
        fill(&log, first..=first + 11, 600);
        run(log.purge_to(first + 10, Bytes::from(format!("{first}")))).unwrap();
    }
    drop(log);
    // Bytes after the end of the last segment are from an earlier use of the file.
    let log = open(dir.path(), SEGMENT);
    assert_eq!(log.status().first, Some(144));
    assert_eq!(read_all(&log), [(144, entry(144, 600))]);
    drop(log);
    let log = open(dir.path(), SEGMENT);
    append_two_and_check(&log);
}

fn append_two_and_check(log: &SegmentLog) {
    fill(log, 145..=146, 50);
    assert_eq!(read_all(log).len(), 3);
}
