//! Reads entries back from their segment file.
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use bytes::Bytes;

use super::index::Location;
use super::shared::SharedLog;
use super::{frame, recover, segment_file};

/// Reads consecutive entries of one segment with one system call.
pub(super) fn read_entries(
    file: &File,
    locations: &[Location],
    first: u64,
    entries: &mut Vec<(u64, Bytes)>,
) -> io::Result<()> {
    let (Some(start), Some(end)) = (locations.first(), locations.last()) else {
        return Ok(());
    };
    let end = end.offset + frame::frame_bytes(end.payload_bytes as usize) as u64;
    let bytes = usize::try_from(end - start.offset).map_err(io::Error::other)?;
    let mut buffer = vec![0; bytes];
    file.read_exact_at(&mut buffer, start.offset)?;
    for location in locations {
        let at = usize::try_from(location.offset - start.offset).map_err(io::Error::other)?;
        let index = first + entries.len() as u64;
        entries.push((index, recover::entry_of(&buffer[at..], location, index)?));
    }
    Ok(())
}

/// Adds the name of the segment to a read error, and remembers corruption. All these entries were synced,
/// so a missing entry or a wrong checksum is corruption.
pub(super) fn read_error(shared: &SharedLog, segment: u64, error: &io::Error) -> io::Error {
    let error = segment_file::named(&segment_file::segment_path(&shared.dir, segment), error);
    let is_corruption = matches!(
        error.kind(),
        io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
    );
    if is_corruption && shared.corruption.set(error.to_string()).is_ok() {
        tracing::error!(%error, "the log is corrupt; this node stops using it");
    }
    error
}
