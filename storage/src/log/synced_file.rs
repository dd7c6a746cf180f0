//! Records the position up to which the log has been synced. The file is written after each sync, but is not
//! itself synced.
//!
//! After `kill -9` the position is exact. After a power failure it may be outdated, so it is a lower bound. Log
//! data missing before it is corruption; after it, it may be a torn write. Two slots are written alternately,
//! so that a torn write leaves one intact.
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::segment_file;

const NAME: &str = "synced";
/// The slots are in different sectors.
const SLOT_STRIDE: u64 = 4096;
const SLOT_BYTES: usize = 28;

/// A place in the segments of the log. Later places are greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SegmentOffset {
    pub(super) segment: u64,
    pub(super) offset: u64,
}

/// The file `synced`.
#[derive(Debug)]
pub(super) struct SyncedFile {
    file: File,
    turn: u64,
}

impl SyncedFile {
    /// Creates and syncs the file. The caller must sync the directory.
    pub(super) fn create(dir: &Path) -> io::Result<SyncedFile> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .open(dir.join(NAME))?;
        let mut synced = SyncedFile { file, turn: 0 };
        let start = SegmentOffset {
            segment: 0,
            offset: 0,
        };
        synced.write(start)?;
        synced.write(start)?;
        synced.file.sync_all()?;
        Ok(synced)
    }

    pub(super) fn is_in(dir: &Path) -> io::Result<bool> {
        dir.join(NAME).try_exists()
    }

    /// The position is `None` if no slot has a right checksum.
    pub(super) fn open(dir: &Path) -> io::Result<(SyncedFile, Option<SegmentOffset>)> {
        let path = dir.join(NAME);
        let file = OpenOptions::new().read(true).write(true).open(&path);
        let file = file.map_err(|error| segment_file::named(&path, &error))?;
        let slot =
            |slot| read_slot(&file, slot).map_err(|error| segment_file::named(&path, &error));
        let slots = [slot(0)?, slot(1)?];
        let newest = slots.into_iter().flatten().max();
        let (turn, position) = newest.unzip();
        let synced = SyncedFile {
            file,
            turn: turn.map_or(0, |turn| turn + 1),
        };
        Ok((synced, position))
    }

    /// Returns `None` if the file is missing or no slot has a right checksum.
    pub(super) fn read(dir: &Path) -> io::Result<Option<SegmentOffset>> {
        if !SyncedFile::is_in(dir)? {
            return Ok(None);
        }
        SyncedFile::open(dir).map(|(_, position)| position)
    }

    pub(super) fn write(&mut self, position: SegmentOffset) -> io::Result<()> {
        let mut slot = [0; SLOT_BYTES];
        slot[..8].copy_from_slice(&self.turn.to_le_bytes());
        slot[8..16].copy_from_slice(&position.segment.to_le_bytes());
        slot[16..24].copy_from_slice(&position.offset.to_le_bytes());
        let sum = crc32c::crc32c(&slot[..24]);
        slot[24..].copy_from_slice(&sum.to_le_bytes());
        self.file
            .write_all_at(&slot, (self.turn % 2) * SLOT_STRIDE)?;
        self.turn += 1;
        Ok(())
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}

/// Returns `None` when the slot was never written or its checksum is wrong.
fn read_slot(file: &File, slot: u64) -> io::Result<Option<(u64, SegmentOffset)>> {
    let mut bytes = [0; SLOT_BYTES];
    match file.read_exact_at(&mut bytes, slot * SLOT_STRIDE) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        read => read?,
    }
    let part = |at: usize| -> u64 {
        u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes were cut"))
    };
    let sum = u32::from_le_bytes(bytes[24..].try_into().expect("four bytes were cut"));
    let is_whole = crc32c::crc32c(&bytes[..24]) == sum;
    Ok(is_whole.then(|| {
        let position = SegmentOffset {
            segment: part(8),
            offset: part(16),
        };
        (part(0), position)
    }))
}
