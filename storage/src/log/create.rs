//! Creates the first segment of a new log.
use std::fs::File;
use std::io;
use std::path::Path;

use super::recover::ActiveSegment;
use super::segment_file::{self, HEADER_BYTES, LogSummary, SegmentHeader};
use crate::directory_owner::DirectoryOwner;

/// The first segment is small, so that a new log is ready quickly.
const FIRST_SEGMENT_BYTES: u64 = 1 << 20;

/// Writes an empty segment of at most `segment_bytes`. Returns its file, and the place of the first batch.
pub(super) fn first_segment(
    dir: &Path,
    owner: &DirectoryOwner,
    segment_bytes: u64,
) -> io::Result<(File, ActiveSegment)> {
    let summary = LogSummary {
        base: 1,
        ..LogSummary::default()
    };
    let summary_batch = segment_file::summary_batch(&summary, 1)?;
    let header = SegmentHeader {
        sequence: 1,
        previous_end: 0,
        owner: owner.clone(),
    };
    let capacity = segment_bytes
        .min(FIRST_SEGMENT_BYTES)
        .max(segment_file::bytes_needed(summary_batch.len(), 0));
    let path = dir.join(segment_file::ROLLING);
    let file = segment_file::prepare(&path, capacity)?;
    segment_file::activate(dir, &path, &file, &header, &summary_batch)?;
    let active = ActiveSegment {
        sequence: 1,
        end: (HEADER_BYTES + summary_batch.len()) as u64,
        capacity,
        next_batch: 2,
    };
    Ok((file, active))
}
