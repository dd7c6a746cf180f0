//! Creates, names and reads segment files and their headers.
//!
//! ```text
//! "yinlog01" | format u32 | header bytes u32 | SegmentHeader | 0 … | crc32c u32 at the page's end
//! frames from 4096 on
//! ```
//! `SegmentHeader` is encoded with postcard.
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use super::frame::{self, ALIGN, FrameKind, RecordBatch};
use crate::directory_owner::DirectoryOwner;

/// Offset of the first frame.
pub(super) const HEADER_BYTES: usize = 4096;
const MAGIC: &[u8; 8] = b"yinlog01";
const FORMAT: u32 = 1;
const SUFFIX: &str = ".segment";
/// Name of a prepared file that can become the next segment. A reused segment has its old name as a
/// suffix.
pub(super) const SPARE: &str = "spare";
/// Name of a file that the writer itself prepares, when no spare file is there or none is large enough.
pub(super) const ROLLING: &str = "rolling";
const ZEROS_BYTES: usize = 1 << 20;
/// How long the log waits for a free file handle, and how often it tries.
const HANDLE_TIMEOUT: Duration = Duration::from_secs(30);
const HANDLE_PAUSE: Duration = Duration::from_millis(50);
/// Zeros are synced in steps of this size, so that a sync of the log never waits for all of them.
const ZEROS_SYNC_BYTES: u64 = 4 << 20;

/// The contents of a segment's header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SegmentHeader {
    pub(super) sequence: u64,
    /// Where the frames of the previous segment end; 0 if there was none.
    pub(super) previous_end: u64,
    pub(super) owner: DirectoryOwner,
}

/// The payload of a segment's first frame: the state of the log when the segment begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LogSummary {
    /// The oldest segment that is still needed.
    pub(super) base: u64,
    pub(super) next: Option<u64>,
    pub(super) purged: Option<(u64, Vec<u8>)>,
    pub(super) vote: Option<Vec<u8>>,
    pub(super) committed: Option<Vec<u8>>,
}

/// Why a header cannot be used.
#[derive(Debug)]
pub(super) enum BadHeader {
    /// Its checksum is wrong.
    Corrupt,
    /// Its checksum is right, but another version of this program wrote it.
    Unknown,
}

/// Decodes a header page.
pub(super) fn read_header(bytes: &[u8]) -> Result<SegmentHeader, BadHeader> {
    let page = bytes.get(..HEADER_BYTES).ok_or(BadHeader::Corrupt)?;
    let (body, sum) = page.split_at(HEADER_BYTES - 4);
    if crc32c::crc32c(body).to_le_bytes() != sum || !body.starts_with(MAGIC) {
        return Err(BadHeader::Corrupt);
    }
    if body[8..12] != FORMAT.to_le_bytes() {
        return Err(BadHeader::Unknown);
    }
    postcard::take_from_bytes(&body[16..])
        .map(|(header, _)| header)
        .map_err(|_| BadHeader::Unknown)
}

fn write_header(header: &SegmentHeader) -> io::Result<Vec<u8>> {
    let encoded = postcard::to_vec(header).map_err(io::Error::other)?;
    if 16 + encoded.len() + 4 > HEADER_BYTES {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            "the cluster id is too long",
        ));
    }
    let mut page = vec![0; HEADER_BYTES];
    page[..8].copy_from_slice(MAGIC);
    page[8..12].copy_from_slice(&FORMAT.to_le_bytes());
    let encoded_bytes = u32::try_from(encoded.len()).expect("it fits into a page");
    page[12..16].copy_from_slice(&encoded_bytes.to_le_bytes());
    page[16..16 + encoded.len()].copy_from_slice(&encoded);
    let sum = crc32c::crc32c(&page[..HEADER_BYTES - 4]);
    page[HEADER_BYTES - 4..].copy_from_slice(&sum.to_le_bytes());
    Ok(page)
}

/// Returns the first batch of a segment: one frame with the summary.
pub(super) fn summary_batch(summary: &LogSummary, sequence: u64) -> io::Result<Vec<u8>> {
    let payload = postcard::to_vec(summary).map_err(io::Error::other)?;
    let mut batch = RecordBatch::new(Vec::new(), sequence, HEADER_BYTES as u64, 1);
    batch.push(FrameKind::Summary, 0, &payload);
    batch.seal();
    Ok(batch.into_buffer())
}

/// Returns the minimum size of a segment that has a summary of `summary_bytes` and one payload of
/// `payload_bytes`.
pub(super) fn bytes_needed(summary_bytes: usize, payload_bytes: usize) -> u64 {
    (HEADER_BYTES + summary_bytes + frame::frame_bytes(payload_bytes))
        .next_multiple_of(HEADER_BYTES) as u64
}

/// Turns a prepared file into segment `header.sequence`. It is synced first and gets its final name
/// last.
pub(super) fn activate(
    dir: &Path,
    prepared: &Path,
    file: &File,
    header: &SegmentHeader,
    summary_batch: &[u8],
) -> io::Result<()> {
    let mut start = write_header(header)?;
    start.extend_from_slice(summary_batch);
    file.write_all_at(&start, 0)?;
    file.sync_data()?;
    fs::rename(prepared, segment_path(dir, header.sequence))?;
    sync_dir(dir)
}

/// Creates a file and fills it with zeros. So later writes change no metadata of the file system.
pub(super) fn prepare(path: &Path, bytes: u64) -> io::Result<File> {
    let file = create(path)?;
    write_zeros(&file, 0, bytes)?;
    file.sync_all()?;
    Ok(file)
}

/// Creates an empty file, or empties the existing one.
pub(super) fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    let options = options.read(true).write(true).create(true).truncate(true);
    with_handle(|| options.open(path))
}

/// Opens a file. If this process has no free file handle, it tries again for up to 30 s. After one
/// failure the log would reject all further writes, and a lack of file handles usually passes.
fn with_handle(mut open: impl FnMut() -> io::Result<File>) -> io::Result<File> {
    let begun = Instant::now();
    loop {
        let error = match open() {
            Ok(file) => return Ok(file),
            Err(error) => error,
        };
        let errno = Errno::from_io_error(&error);
        let is_transient = matches!(errno, Some(Errno::MFILE | Errno::NFILE));
        if !is_transient || begun.elapsed() >= HANDLE_TIMEOUT {
            return Err(error);
        }
        thread::sleep(HANDLE_PAUSE);
    }
}

pub(super) fn write_zeros(file: &File, from: u64, to: u64) -> io::Result<()> {
    let zeros = vec![0; ZEROS_BYTES];
    let mut at = from;
    let mut unsynced = 0;
    while at < to {
        let bytes = (to - at).min(zeros.len() as u64);
        file.write_all_at(&zeros[..usize::try_from(bytes).unwrap_or(ZEROS_BYTES)], at)?;
        at += bytes;
        unsynced += bytes;
        if unsynced >= ZEROS_SYNC_BYTES {
            file.sync_data()?;
            unsynced = 0;
        }
    }
    file.sync_data()
}

pub(super) fn segment_path(dir: &Path, sequence: u64) -> PathBuf {
    dir.join(format!("{sequence:020}{SUFFIX}"))
}

/// Reads a whole file.
///
/// # Errors
/// The error names the file.
pub(super) fn read(path: &Path) -> io::Result<Vec<u8>> {
    fs::read(path).map_err(|error| named(path, &error))
}

/// Adds the file's path to an error.
pub(super) fn named(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// Returns the sequence numbers of the segments in `dir`, in rising order.
pub(super) fn list_segments(dir: &Path) -> io::Result<Vec<u64>> {
    let mut sequences = Vec::new();
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        let sequence = name
            .to_str()
            .and_then(|name| name.strip_suffix(SUFFIX))
            .and_then(|number| number.parse::<u64>().ok());
        sequences.extend(sequence);
    }
    sequences.sort_unstable();
    Ok(sequences)
}

/// Removes the prepared files that did not become segments.
pub(super) fn remove_prepared(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        let is_prepared = name
            .to_str()
            .is_some_and(|name| name == ROLLING || name.starts_with(SPARE));
        if is_prepared {
            remove_if_present(&dir.join(name))?;
        }
    }
    Ok(())
}

/// Removes a file, if it exists.
pub(super) fn remove_if_present(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

pub(super) fn sync_dir(dir: &Path) -> io::Result<()> {
    with_handle(|| File::open(dir))?.sync_all()
}

const _: () = assert!(HEADER_BYTES.is_multiple_of(ALIGN));
