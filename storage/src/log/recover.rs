//! Reads the log's segments at startup, and determines whether the log is corrupt.
//!
//! A torn write and corruption both appear as a frame with a wrong checksum. Recovery therefore looks for
//! evidence that the frame had been synced:
//! - the recorded position (`synced`),
//! - a later batch in the same segment,
//! - a later segment, whose header records where the previous one ended,
//! - the summary at the start of the last segment, which lists the required segments.
//!
//! With such evidence, the log is corrupt and the node must not vote. Without it, the frame is a torn write
//! that was never acknowledged, and recovery truncates it.
use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::LogOpenError;
use super::frame::{self, Decoded, FrameKind};
use super::index::{EntrySlot, Location, LogIndex};
use super::segment_file::{self, BadHeader, HEADER_BYTES, LogSummary, SegmentHeader};
use super::synced_file::SegmentOffset;
use crate::directory_owner::DirectoryOwner;

/// The place of the next batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ActiveSegment {
    pub(super) sequence: u64,
    pub(super) end: u64,
    pub(super) capacity: u64,
    pub(super) next_batch: u32,
}

/// The result of the recovery.
#[derive(Debug)]
pub(super) struct Recovered {
    pub(super) index: LogIndex,
    pub(super) files: BTreeMap<u64, Arc<File>>,
    pub(super) active: ActiveSegment,
    pub(super) last_indexes: LastIndexes,
    pub(super) base: u64,
}

/// The highest entry index in each segment; `None` for a segment without entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct LastIndexes(BTreeMap<u64, Option<u64>>);

impl LastIndexes {
    pub(super) fn begin(&mut self, segment: u64) {
        self.0.insert(segment, None);
    }

    pub(super) fn entry(&mut self, segment: u64, index: u64) {
        self.0.insert(segment, Some(index));
    }

    pub(super) fn truncate_from(&mut self, index: u64) {
        for last in self.0.values_mut() {
            *last = last
                .map(|last| last.min(index.saturating_sub(1)))
                .filter(|_| index > 0);
        }
    }

    /// Returns the oldest segment that is still needed after a purge up to `index`. Forgets the older
    /// ones.
    pub(super) fn purge_to(&mut self, index: u64, active: u64) -> u64 {
        while let Some(oldest) = self.0.first_entry() {
            let is_needed = oldest.get().is_some_and(|last| last > index);
            if is_needed || *oldest.key() == active {
                return *oldest.key();
            }
            oldest.remove();
        }
        active
    }
}

/// Reads the segments, checks them, cuts off a torn write and syncs the rest.
pub(super) fn recover(
    dir: &Path,
    owner: &DirectoryOwner,
    synced: Option<SegmentOffset>,
    cache_bytes: usize,
) -> Result<Recovered, LogOpenError> {
    let Some(synced) = synced else {
        return corrupt("the record of the synced position is corrupt".to_owned());
    };
    segment_file::remove_prepared(dir)?;
    let run = needed_run(dir, owner, synced)?;
    let mut replay = Replay::new(cache_bytes);
    let mut files = BTreeMap::new();
    let mut active = None;
    for (at, &sequence) in run.iter().enumerate() {
        let segment = Segment::load(dir, owner, sequence)?;
        if let Some(before) = active.replace(replay.segment(&segment)?)
            && before.end != segment.header.previous_end
        {
            return corrupt(format!(
                "segment {} is readable up to byte {} but should end at {}",
                before.sequence, before.end, segment.header.previous_end
            ));
        }
        let active = active.as_ref().expect("it was put there just now");
        if synced.segment == sequence && active.end < synced.offset {
            return corrupt(format!(
                "segment {sequence} is readable up to byte {} but was synced up to {}",
                active.end, synced.offset
            ));
        }
        if at + 1 == run.len() {
            cut_tail(&segment, active)?;
        }
        files.insert(sequence, Arc::new(segment.file));
    }
    let active = active.ok_or_else(|| missing(dir))?;
    finish(dir, replay, files, active, run[0])
}

fn finish(
    dir: &Path,
    replay: Replay,
    mut files: BTreeMap<u64, Arc<File>>,
    active: ActiveSegment,
    oldest: u64,
) -> Result<Recovered, LogOpenError> {
    if replay.base < oldest {
        return corrupt(format!(
            "segments {} to {} are missing",
            replay.base,
            oldest - 1
        ));
    }
    let range = replay.index.range();
    let first = if range.is_empty() {
        replay.index.next()
    } else {
        Some(range.start)
    };
    if let (Some((purged, _)), Some(first)) = (&replay.index.purged, first)
        && first != purged + 1
    {
        return corrupt(format!(
            "entries {} to {} are missing",
            purged + 1,
            first - 1
        ));
    }
    for sequence in segment_file::list_segments(dir)? {
        if sequence < replay.base {
            files.remove(&sequence);
            segment_file::remove_if_present(&segment_file::segment_path(dir, sequence))?;
        }
    }
    segment_file::sync_dir(dir)?;
    Ok(Recovered {
        index: replay.index,
        files,
        active,
        last_indexes: replay.last_indexes,
        base: replay.base,
    })
}

/// Returns the newest segments that follow each other without a gap.
fn needed_run(
    dir: &Path,
    owner: &DirectoryOwner,
    synced: SegmentOffset,
) -> Result<Vec<u64>, LogOpenError> {
    let mut present = segment_file::list_segments(dir)?;
    if let Some(&last) = present.last()
        && last > synced.segment
        && was_never_in_use(dir, owner, last)?
    {
        tracing::warn!(segment = last, "removing an unused log segment");
        fs::remove_file(segment_file::segment_path(dir, last))?;
        present.pop();
    }
    let Some(&last) = present.last() else {
        return Err(if synced.segment == 0 {
            missing(dir)
        } else {
            LogOpenError::Corrupt {
                what: "all its segments are missing".to_owned(),
            }
        });
    };
    if last < synced.segment {
        return corrupt(format!("segment {} is missing", synced.segment));
    }
    let hole = present
        .windows(2)
        .rposition(|pair| pair[0] + 1 != pair[1])
        .map_or(0, |at| at + 1);
    Ok(present.split_off(hole))
}

/// Returns true if a segment was never used. A segment gets its name only after its header and first
/// batch are synced. If both are missing, a crash interrupted its creation on a disk that does not keep
/// the order of writes.
fn was_never_in_use(
    dir: &Path,
    owner: &DirectoryOwner,
    sequence: u64,
) -> Result<bool, LogOpenError> {
    let bytes = segment_file::read(&segment_file::segment_path(dir, sequence))?;
    match segment_file::read_header(&bytes) {
        Ok(header) => check_owner(dir, owner, &header).map(|()| false),
        // `Segment::load` reports this later.
        Err(BadHeader::Unknown) => Ok(false),
        Err(BadHeader::Corrupt) => Ok(!frame::has_frame_after(
            &bytes,
            0,
            sequence,
            HEADER_BYTES as u64,
        )),
    }
}

/// One segment, read completely.
struct Segment {
    header: SegmentHeader,
    bytes: Vec<u8>,
    file: File,
}

impl Segment {
    fn load(dir: &Path, owner: &DirectoryOwner, sequence: u64) -> Result<Segment, LogOpenError> {
        let path = segment_file::segment_path(dir, sequence);
        let bytes = segment_file::read(&path)?;
        let file = OpenOptions::new().read(true).write(true).open(&path);
        let file = file.map_err(|error| segment_file::named(&path, &error))?;
        let header = match segment_file::read_header(&bytes) {
            Ok(header) => header,
            Err(BadHeader::Corrupt) => {
                return corrupt(format!("the header of segment {sequence} is corrupt"));
            }
            Err(BadHeader::Unknown) => return Err(unsupported_version_error(&path).into()),
        };
        check_owner(dir, owner, &header)?;
        if header.sequence != sequence {
            return corrupt(format!(
                "the file of segment {sequence} contains segment {}",
                header.sequence
            ));
        }
        Ok(Segment {
            header,
            bytes,
            file,
        })
    }
}

fn check_owner(
    dir: &Path,
    owner: &DirectoryOwner,
    header: &SegmentHeader,
) -> Result<(), LogOpenError> {
    if header.owner == *owner {
        return Ok(());
    }
    Err(LogOpenError::Foreign {
        dir: dir.display().to_string(),
        found: header.owner.to_string(),
        expected: owner.to_string(),
    })
}

/// Checks the bytes after the last complete batch of the last segment, and overwrites them with zeros.
fn cut_tail(segment: &Segment, active: &ActiveSegment) -> Result<(), LogOpenError> {
    let sequence = active.sequence;
    let unfinished = active.next_batch;
    if frame::has_frame_after(&segment.bytes, unfinished, sequence, active.end) {
        return corrupt(format!(
            "segment {sequence} is not readable at byte {}, and later writes follow it",
            active.end
        ));
    }
    let end = usize::try_from(active.end).unwrap_or(usize::MAX);
    let tail = segment.bytes.get(end..).unwrap_or_default();
    if tail.iter().any(|byte| *byte != 0) {
        if frame::has_frame_after(&segment.bytes, unfinished - 1, sequence, active.end) {
            tracing::warn!(
                segment = sequence,
                offset = active.end,
                "truncating a torn write at the end of the log; it was never acknowledged"
            );
        } else {
            tracing::debug!(
                segment = sequence,
                offset = active.end,
                "clearing leftover data at the end of the log"
            );
        }
        // Otherwise old frames of the torn batch could follow a shorter new batch and count as valid
        // again.
        segment_file::write_zeros(&segment.file, active.end, active.capacity)?;
    }
    // After a kill, written bytes may only be in the page cache.
    segment.file.sync_data()?;
    Ok(())
}

/// The log as described by the frames that were read so far.
struct Replay {
    index: LogIndex,
    last_indexes: LastIndexes,
    base: u64,
    segments: u64,
}

impl Replay {
    fn new(cache_bytes: usize) -> Replay {
        Replay {
            index: LogIndex::new(cache_bytes, None),
            last_indexes: LastIndexes::default(),
            base: 0,
            segments: 0,
        }
    }

    /// Applies the complete batches of a segment. Returns where they end.
    fn segment(&mut self, segment: &Segment) -> Result<ActiveSegment, LogOpenError> {
        let sequence = segment.header.sequence;
        self.last_indexes.begin(sequence);
        let mut done = ActiveSegment {
            sequence,
            end: HEADER_BYTES as u64,
            capacity: segment.bytes.len() as u64,
            next_batch: 1,
        };
        let mut at = HEADER_BYTES;
        let mut batch = Vec::new();
        while let Decoded::Frame(frame) = frame::decode(&segment.bytes[at..], sequence, at as u64) {
            if frame.batch != done.next_batch {
                break;
            }
            let is_last = frame.is_last;
            let bytes = frame::frame_bytes(frame.payload.len());
            batch.push((at as u64, frame));
            at += bytes;
            if is_last {
                for (offset, frame) in batch.drain(..) {
                    self.frame(sequence, offset, &frame)?;
                }
                done.end = at as u64;
                done.next_batch += 1;
            }
        }
        if done.next_batch == 1 {
            return corrupt(format!("the summary of segment {sequence} is corrupt"));
        }
        self.segments += 1;
        Ok(done)
    }

    fn frame(
        &mut self,
        sequence: u64,
        offset: u64,
        frame: &frame::LogFrame<'_>,
    ) -> Result<(), LogOpenError> {
        let index = frame.index;
        let payload = || Bytes::copy_from_slice(frame.payload);
        match frame.kind {
            FrameKind::Summary => return self.summary(sequence, frame.payload),
            FrameKind::Entry => {
                if let Err(error) = self.index.check_next(index) {
                    return corrupt(format!("segment {sequence}: {error}"));
                }
                let location = Location {
                    segment: sequence,
                    offset,
                    payload_bytes: u32::try_from(frame.payload.len())
                        .expect("a frame's length has 32 bits"),
                };
                self.index.append(index, EntrySlot::Written(location), None);
                self.last_indexes.entry(sequence, index);
            }
            FrameKind::Vote => self.index.vote = Some(payload()),
            FrameKind::Committed => self.index.committed = Some(payload()),
            FrameKind::Truncate => {
                self.index.truncate_from(index);
                self.last_indexes.truncate_from(index);
            }
            FrameKind::Purge => {
                let Some((base, marker)) = frame.payload.split_first_chunk() else {
                    return corrupt(format!("a purge record in segment {sequence} is too short"));
                };
                self.base = u64::from_le_bytes(*base);
                self.last_indexes.purge_to(index, sequence);
                self.index.purge_to(index, Bytes::copy_from_slice(marker));
            }
        }
        Ok(())
    }

    fn summary(&mut self, sequence: u64, payload: &[u8]) -> Result<(), LogOpenError> {
        // The frame's checksum was right, so only another version can have written this.
        let summary: LogSummary = postcard::from_bytes(payload)
            .map_err(|_| unsupported_version_error(Path::new(&format!("segment {sequence}"))))?;
        if self.segments == 0 {
            self.index = LogIndex::new(self.index.cache_bytes_max(), summary.next);
            self.index.purged = summary.purged.map(|(at, marker)| (at, marker.into()));
            self.index.vote = summary.vote.map(Into::into);
            self.index.committed = summary.committed.map(Into::into);
        } else if summary.next != self.index.next() {
            return corrupt(format!(
                "segment {sequence} begins after entry {:?}, but the previous segment ends at \
                 {:?}",
                summary.next,
                self.index.next()
            ));
        }
        self.base = summary.base;
        Ok(())
    }
}

/// The error for undamaged data in an unknown format.
fn unsupported_version_error(path: &Path) -> io::Error {
    io::Error::new(
        io::ErrorKind::Unsupported,
        format!(
            "{} was written by a different version of yin: start that version",
            path.display()
        ),
    )
}

fn missing(dir: &Path) -> LogOpenError {
    LogOpenError::Missing {
        dir: dir.display().to_string(),
    }
}

fn corrupt<T>(what: String) -> Result<T, LogOpenError> {
    Err(LogOpenError::Corrupt { what })
}

impl ActiveSegment {
    pub(super) fn position(&self) -> SegmentOffset {
        SegmentOffset {
            segment: self.sequence,
            offset: self.end,
        }
    }
}

/// Decodes an entry's frame and checks it.
pub(super) fn entry_of(bytes: &[u8], location: &Location, index: u64) -> io::Result<Bytes> {
    match frame::decode(bytes, location.segment, location.offset) {
        Decoded::Frame(frame) if frame.kind == FrameKind::Entry && frame.index == index => {
            Ok(Bytes::copy_from_slice(frame.payload))
        }
        _ => Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!(
                "entry {index} in segment {} at byte {} is corrupt",
                location.segment, location.offset
            ),
        )),
    }
}
