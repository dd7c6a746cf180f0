//! Reads the intact entries of a corrupt log, for `yin repair`. Changes no file.
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use bytes::Bytes;

use super::frame::{self, ALIGN, Decoded, FRAME_HEADER_BYTES, FrameKind};
use super::segment_file::{self, HEADER_BYTES};
use super::synced_file::{SegmentOffset, SyncedFile};
use crate::directory_owner::DirectoryOwner;

/// A flipped bit is corrected in frames of up to this size. The search takes quadratic time, and accepts other
/// corruption with a probability of at most 2⁻¹⁶.
const CORRECTED_BYTES_MAX: usize = 8 << 10;

/// What is left of a log.
#[derive(Debug, Default)]
pub struct SalvagedLog {
    /// `None` if no segment has an intact header.
    pub owner: Option<DirectoryOwner>,
    /// By index. There may be gaps.
    pub entries: BTreeMap<u64, Bytes>,
    /// Whether it is certain that no entry after the last one was acknowledged.
    pub has_end: bool,
    /// The first corruption that was found.
    pub corruption: Option<String>,
}

/// Reads every frame with a valid checksum in the log directory `dir`, which may be missing.
///
/// # Errors
/// When the directory cannot be listed, or access to a file is denied.
pub fn read(dir: &Path) -> io::Result<SalvagedLog> {
    let mut log = SalvagedLog::default();
    let sequences = if dir.try_exists()? {
        segment_file::list_segments(dir)?
    } else {
        Vec::new()
    };
    let mut end = SegmentOffset {
        segment: 0,
        offset: 0,
    };
    for segment in sequences {
        let bytes = match segment_file::read(&segment_file::segment_path(dir, segment)) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Err(error),
            Err(error) => {
                log.record_gap(error.to_string());
                continue;
            }
        };
        match segment_file::read_header(&bytes) {
            Ok(header) => {
                if end.segment > 0
                    && (end.segment + 1, end.offset) != (segment, header.previous_end)
                {
                    log.record_gap(format!("data before segment {segment} is missing"));
                }
                if log
                    .owner
                    .as_ref()
                    .is_some_and(|owner| *owner != header.owner)
                {
                    return Err(io::Error::other(
                        "the log contains segments of different nodes: move the foreign ones away",
                    ));
                }
                log.owner = Some(header.owner);
            }
            Err(_) => log.record_gap(format!("the header of segment {segment} is corrupt")),
        }
        end = SegmentOffset {
            segment,
            offset: log.read_frames(segment, bytes) as u64,
        };
    }
    match SyncedFile::read(dir)? {
        _ if end.segment == 0 => log.record_gap("it is missing".to_owned()),
        Some(synced) if synced <= end => {}
        Some(_) => log.record_gap("its end is missing".to_owned()),
        None => {
            log.record_gap("the record of the synced position is missing or corrupt".to_owned());
        }
    }
    Ok(log)
}

impl SalvagedLog {
    fn record_gap(&mut self, description: String) {
        self.has_end = false;
        self.corruption.get_or_insert(description);
    }

    /// Returns the offset after the last valid frame.
    fn read_frames(&mut self, segment: u64, mut bytes: Vec<u8>) -> usize {
        let mut offset = HEADER_BYTES;
        let mut end = HEADER_BYTES;
        while let Some(rest) = bytes.get_mut(offset..) {
            let is_bad =
                offset == end && frame::decode(rest, segment, offset as u64) == Decoded::Bad;
            if is_bad && correct_bit(rest, segment, offset as u64) {
                self.corruption.get_or_insert(format!(
                    "segment {segment} has a flipped bit, which can be corrected"
                ));
            }
            let Decoded::Frame(frame) = frame::decode(rest, segment, offset as u64) else {
                offset += ALIGN;
                continue;
            };
            if offset > end {
                self.record_gap(format!(
                    "bytes {end} to {offset} of segment {segment} are corrupt"
                ));
            }
            if matches!(frame.kind, FrameKind::Entry | FrameKind::Truncate) {
                self.entries.split_off(&frame.index);
            }
            if frame.kind == FrameKind::Entry {
                self.entries
                    .insert(frame.index, Bytes::copy_from_slice(frame.payload));
            }
            self.has_end |= frame.kind == FrameKind::Entry || self.corruption.is_none();
            offset += frame::frame_bytes(frame.payload.len());
            end = offset;
        }
        end
    }
}

/// Flips the one bit that makes the frame at the start of `bytes` valid, if there is one. CRC-32C detects any two
/// flipped bits, so that bit is unique.
fn correct_bit(bytes: &mut [u8], segment: u64, offset: u64) -> bool {
    let claimed =
        frame::frame_bytes(u32::from_le_bytes([bytes[4], bytes[5], bytes[6], bytes[7]]) as usize);
    let searched = if claimed <= CORRECTED_BYTES_MAX.min(bytes.len()) {
        claimed
    } else {
        FRAME_HEADER_BYTES
    };
    for bit in 0..searched * 8 {
        bytes[bit / 8] ^= 1 << (bit % 8);
        if matches!(frame::decode(bytes, segment, offset), Decoded::Frame(_)) {
            return true;
        }
        bytes[bit / 8] ^= 1 << (bit % 8);
    }
    false
}
