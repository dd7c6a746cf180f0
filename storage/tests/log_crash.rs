//! Tests which data the log has after kills, power cuts and full disks.
//!
//! A power cut is simulated with files. Bytes of the last batch are missing or wrong, and `synced` has
//! an older position, since that file is not synced with each batch.
use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use storage::log::segment::SegmentLog;
use storage::log::{LogOpenError, LogStore as _};

use crate::children;
use crate::tools::{append, copy_dir, create, entry, fill, open, owner, read_all, run, small};

const SEGMENT: u64 = 16 << 10;

/// Copies of a log before and after its last batch, and the place of that batch.
struct LastBatch {
    _dir: tempfile::TempDir,
    before: PathBuf,
    after: PathBuf,
    segment: String,
    begin: usize,
    end: usize,
}

/// Writes several batches of one entry, then one batch of several entries.
fn last_batch() -> LastBatch {
    let dir = tempfile::tempdir().unwrap();
    let live = dir.path().join("live");
    let before = dir.path().join("before");
    let after = dir.path().join("after");
    let log = create(&live, SEGMENT);
    fill(&log, 1..=4, 60);
    run(log.save_vote(Bytes::from_static(b"vote"))).unwrap();
    copy_dir(&live, &before);
    append(
        &log,
        (5..=8).map(|index| (index, entry(index, 70))).collect(),
    )
    .unwrap();
    drop(log);
    copy_dir(&live, &after);
    let segment = "00000000000000000001.segment".to_owned();
    let old = fs::read(before.join(&segment)).unwrap();
    let new = fs::read(after.join(&segment)).unwrap();
    let differ: Vec<usize> = (0..new.len()).filter(|at| old[*at] != new[*at]).collect();
    LastBatch {
        _dir: dir,
        before,
        after,
        segment,
        begin: differ[0] / 8 * 8,
        end: differ.last().unwrap() + 1,
    }
}

impl LastBatch {
    /// Returns a directory with these bytes as its segment. `synced` is the one from before or after
    /// the last batch.
    fn with(&self, bytes: &[u8], is_synced_old: bool) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        copy_dir(&self.after, dir.path());
        if is_synced_old {
            fs::copy(self.before.join("synced"), dir.path().join("synced")).unwrap();
        }
        fs::write(dir.path().join(&self.segment), bytes).unwrap();
        dir
    }

    fn new_bytes(&self) -> Vec<u8> {
        fs::read(self.after.join(&self.segment)).unwrap()
    }
}

fn last_of(dir: &Path) -> u64 {
    let log = open(dir, SEGMENT);
    check(&log)
}

fn check(log: &SegmentLog) -> u64 {
    let entries = read_all(log);
    for (index, bytes) in &entries {
        let size = if *index <= 4 { 60 } else { 70 };
        assert_eq!(*bytes, entry(*index, size));
    }
    assert_eq!(log.status().vote.unwrap(), "vote");
    entries.len() as u64
}

/// Like [`last_of`], but also checks that the log accepts more entries after the cut.
fn last_of_and_on(dir: &Path) -> u64 {
    let log = open(dir, SEGMENT);
    let last = check(&log);
    append(&log, vec![(last + 1, entry(last + 1, 30))]).unwrap();
    drop(log);
    assert_eq!(open(dir, SEGMENT).status().last, Some(last + 1));
    last
}

#[test]
fn a_torn_tail_opens_wherever_it_is_torn() {
    let batch = last_batch();
    let whole = batch.new_bytes();
    assert_eq!(last_of(batch.with(&whole, true).path()), 8);
    for cut in batch.begin..batch.end {
        let mut zeros = whole.clone();
        zeros[cut..].fill(0);
        assert_eq!(last_of(batch.with(&zeros, true).path()), 4, "cut at {cut}");
        if cut % 8 == 0 {
            let mut garbage = whole.clone();
            garbage[cut..].fill(0xa5);
            let garbage = batch.with(&garbage, true);
            assert_eq!(last_of_and_on(garbage.path()), 4, "garbage at {cut}");
            let short = batch.with(&whole[..cut], true);
            assert_eq!(last_of(short.path()), 4, "the file ends at {cut}");
        }
    }
}

#[test]
fn a_hole_in_the_last_batch_is_a_torn_tail_too() {
    let batch = last_batch();
    let whole = batch.new_bytes();
    for hole in (batch.begin..batch.end).step_by(5) {
        let mut bytes = whole.clone();
        bytes[hole] ^= 0x40;
        let dir = batch.with(&bytes, true);
        assert_eq!(
            last_of_and_on(dir.path()),
            4,
            "hole at {hole}: later frames do not return"
        );
    }
}

/// Two torn writes at the same place. The first frame of the second write must not continue with old
/// frames of the first one.
#[test]
fn a_truncated_tail_never_completes_another_batch() {
    let batch = last_batch();
    let whole = batch.new_bytes();
    let mut torn = whole.clone();
    torn[batch.begin] ^= 1;
    let dir = batch.with(&torn, true);
    assert_eq!(last_of(dir.path()), 4);
    let segment = dir.path().join(&batch.segment);
    let mut bytes = fs::read(&segment).unwrap();
    let first_frame = batch.begin..batch.begin + 96;
    bytes[first_frame.clone()].copy_from_slice(&whole[first_frame]);
    fs::write(&segment, bytes).unwrap();
    assert_eq!(last_of(dir.path()), 4);
}

#[test]
fn synced_data_is_never_a_torn_tail() {
    let batch = last_batch();
    let whole = batch.new_bytes();
    for cut in batch.begin..batch.end {
        let mut zeros = whole.clone();
        zeros[cut..].fill(0);
        let dir = batch.with(&zeros, false);
        let opened = SegmentLog::open(dir.path(), &owner(1), small(SEGMENT));
        assert!(
            matches!(opened.err(), Some(LogOpenError::Corrupt { .. })),
            "cut at {cut}"
        );
    }
}

/// Creates a log of several segments. Its file `synced` still has the first position.
fn rolled(dir: &Path) -> Vec<PathBuf> {
    let log = create(dir, 8 << 10);
    let synced = fs::read(dir.join("synced")).unwrap();
    fill(&log, 1..=40, 500);
    let segments = log.segments();
    drop(log);
    fs::write(dir.join("synced"), synced).unwrap();
    segments
}

fn opens_with(dir: &Path) -> Result<u64, LogOpenError> {
    SegmentLog::open(dir, &owner(1), small(8 << 10)).map(|log| log.status().last.unwrap_or(0))
}

#[test]
fn a_roll_that_was_cut_short_is_undone() {
    let dir = tempfile::tempdir().unwrap();
    let segments = rolled(dir.path());
    let next = dir
        .path()
        .join(format!("{:020}.segment", segments.len() + 1));
    for left in [
        Vec::new(),
        vec![0; 100],
        vec![0; 8 << 10],
        vec![0xa5; 8 << 10],
    ] {
        fs::write(&next, left).unwrap();
        assert_eq!(opens_with(dir.path()).unwrap(), 40);
        assert!(!next.exists(), "it was never in use");
    }
    for leftover in ["spare", "spare-00000000000000000001", "rolling"] {
        fs::write(dir.path().join(leftover), vec![0xa5; 100]).unwrap();
    }
    assert_eq!(opens_with(dir.path()).unwrap(), 40);
    let purged = dir.path().join("spare-00000000000000000001");
    assert!(!purged.exists(), "nobody would use it again");
    let log = open(dir.path(), 8 << 10);
    fill(&log, 41..=80, 500);
    drop(log);
    assert_eq!(opens_with(dir.path()).unwrap(), 80);
}

#[test]
fn a_lost_segment_is_corruption_when_there_is_a_proof() {
    let dir = tempfile::tempdir().unwrap();
    let segments = rolled(dir.path());
    assert!(segments.len() >= 3);
    for (number, lost) in segments.iter().enumerate() {
        let bytes = fs::read(lost).unwrap();
        fs::remove_file(lost).unwrap();
        let is_last = number + 1 == segments.len();
        let opened = opens_with(dir.path());
        match opened {
            // `synced` is so old that nothing proves the existence of the last segment.
            Ok(last) => assert!(is_last && last < 40),
            Err(LogOpenError::Corrupt { .. }) => assert!(!is_last),
            Err(other) => panic!("{other}"),
        }
        fs::write(lost, bytes).unwrap();
    }
    // This opening has written the exact position again.
    let last = segments.last().unwrap();
    assert_eq!(opens_with(dir.path()).unwrap(), 40);
    fs::remove_file(last).unwrap();
    assert!(matches!(
        opens_with(dir.path()),
        Err(LogOpenError::Corrupt { .. })
    ));
}

#[test]
fn segments_that_a_purge_left_behind_are_removed() {
    let dir = tempfile::tempdir().unwrap();
    let log = create(dir.path(), 8 << 10);
    fill(&log, 1..=40, 500);
    let old: Vec<_> = log.segments().into_iter().take(2).collect();
    let bytes: Vec<_> = old.iter().map(|path| fs::read(path).unwrap()).collect();
    run(log.purge_to(38, Bytes::from_static(b"p"))).unwrap();
    log.close().unwrap();
    drop(log);
    assert!(!old[0].exists() && !old[1].exists());
    for (path, bytes) in old.iter().zip(&bytes) {
        // A single old segment leaves a gap before the others. Both together leave none.
        fs::write(path, bytes).unwrap();
        assert_eq!(opens_with(dir.path()).unwrap(), 40);
        assert!(!path.exists());
    }
    for (path, bytes) in old.iter().zip(&bytes) {
        fs::write(path, bytes).unwrap();
    }
    assert_eq!(opens_with(dir.path()).unwrap(), 40);
    assert!(!old[0].exists() && !old[1].exists());
}

#[test]
fn an_interrupted_creation_can_be_repeated() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("rolling"), b"half").unwrap();
    fs::write(dir.path().join("synced"), b"half").unwrap();
    let log = create(dir.path(), 8 << 10);
    fill(&log, 1..=3, 10);
    drop(log);
    assert_eq!(opens_with(dir.path()).unwrap(), 3);
    // No new log can be created where one existed.
    fs::remove_file(dir.path().join("00000000000000000001.segment")).unwrap();
    let created = SegmentLog::create(dir.path(), &owner(1), small(8 << 10));
    assert!(matches!(created.err(), Some(LogOpenError::Corrupt { .. })));
    assert!(matches!(
        opens_with(dir.path()),
        Err(LogOpenError::Corrupt { .. })
    ));
}

#[test]
fn a_full_disk_ends_the_log_clearly_and_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut child = children::start_limited("append until it fails", dir.path(), 128);
    let output: Vec<String> = std::iter::from_fn(|| child.hear()).collect();
    let (entries, rest) = output.split_at(output.len().min(20));
    assert_eq!(entries.last().unwrap(), "entry 20", "{output:?}");
    assert_eq!(rest[0], "failed FileTooLarge");
    assert!(
        rest[1].starts_with("vote FileTooLarge the log cannot be written"),
        "{rest:?}"
    );
    assert_eq!(rest[2], "late FileTooLarge FileTooLarge");
    assert_eq!(rest[3], "close true");
    let log = open(dir.path(), 16 << 10);
    assert_eq!(log.status().last, Some(20));
    fill(&log, 21..=60, 500);
    assert_eq!(read_all(&log).len(), 60);
}
