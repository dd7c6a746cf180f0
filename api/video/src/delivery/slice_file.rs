//! The file of one cached slice: its name, its verification, and reading it with or without waiting for the disk.
//!
//! The name has the slice's key, length and CRC, so listing the directory rebuilds the index. Files are not synced.
//! One that a crash has truncated fails the verification at its first use after a start.
use std::fs::File;
use std::io::{self, ErrorKind, IoSliceMut};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use api_common::http::sendfile::MappedSlice;
use bytes::Bytes;
use rustix::fs::{CWD, Mode, OFlags, ResolveFlags, openat2};
use rustix::io::{ReadWriteFlags, preadv2};

use crate::delivery::slice::{SLICE_BYTES, SliceKey};

/// File systems allocate space in units of about this size.
const ALLOCATION_BYTES: u64 = 4 << 10;

#[derive(Clone, Copy)]
pub(super) struct SliceFile {
    /// Unique, so that deleting an evicted file cannot hit its successor.
    pub(super) serial: u64,
    pub(super) bytes: usize,
    pub(super) crc: u32,
    pub(super) is_verified: bool,
}

/// What to do with a file.
pub(super) enum Plan {
    Sendfile,
    Read(Range<usize>),
}

pub(super) enum Loaded {
    Mapped(MappedSlice),
    /// Bytes, and their offset in the slice.
    Read(Bytes, usize),
}

impl SliceFile {
    pub(super) fn name(self, key: SliceKey) -> String {
        format!(
            "{}-{:032x}-{}-{}-{}-{:08x}",
            key.owner, key.content, key.index, self.serial, self.bytes, self.crc
        )
    }

    /// The inverse of [`Self::name`].
    pub(super) fn parse(name: &str) -> Option<(SliceKey, Self)> {
        let parts: Vec<&str> = name.split('-').collect();
        let [owner, content, index, serial, bytes, crc] = parts[..] else {
            return None;
        };
        let key = SliceKey {
            owner: owner.parse().ok()?,
            content: u128::from_str_radix(content, 16).ok()?,
            index: index.parse().ok()?,
        };
        let file = Self {
            serial: serial.parse().ok()?,
            bytes: bytes.parse().ok().filter(|it| *it <= SLICE_BYTES)?,
            crc: u32::from_str_radix(crc, 16).ok()?,
            is_verified: false,
        };
        Some((key, file))
    }

    pub(super) fn allocated_bytes(self) -> u64 {
        (self.bytes as u64).next_multiple_of(ALLOCATION_BYTES)
    }

    /// Never waits for the disk. Fails unless the kernel has the path and the pages in memory, and supports such
    /// calls for this file system.
    pub(super) fn load_from_memory(self, path: &Path, plan: &Plan) -> io::Result<Loaded> {
        if !self.is_verified {
            return Err(ErrorKind::WouldBlock.into());
        }
        let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NOATIME;
        let file = openat2(CWD, path, flags, Mode::empty(), ResolveFlags::CACHED)?;
        let loaded = match plan {
            Plan::Sendfile => {
                let slice = MappedSlice::new(file.into(), self.bytes)?;
                slice.is_resident().then_some(Loaded::Mapped(slice))
            }
            Plan::Read(range) => {
                let mut data = vec![0; range.len()];
                let buffers = &mut [IoSliceMut::new(&mut data)];
                let read = preadv2(file, buffers, range.start as u64, ReadWriteFlags::NOWAIT)?;
                (read == range.len()).then(|| Loaded::Read(data.into(), range.start))
            }
        };
        loaded.ok_or_else(|| ErrorKind::WouldBlock.into())
    }

    /// Verifies the file first, if necessary. Blocks.
    pub(super) fn load_from_disk(self, path: &Path, plan: &Plan) -> io::Result<Loaded> {
        if !self.is_verified {
            self.read_verified(path)?;
        }
        match plan {
            Plan::Sendfile => {
                let slice = MappedSlice::new(File::open(path)?, self.bytes)?;
                if !slice.is_resident() {
                    slice.load()?;
                }
                Ok(Loaded::Mapped(slice))
            }
            Plan::Read(range) => Ok(Loaded::Read(read_at(path, range.clone())?, range.start)),
        }
    }

    /// Reads the whole file, and fails if its checksum does not match. Blocks.
    pub(super) fn read_verified(self, path: &Path) -> io::Result<Bytes> {
        let data = read_at(path, 0..self.bytes)?;
        if crc32c::crc32c(&data) != self.crc {
            let reason = format!("{} is corrupt: checksum mismatch", path.display());
            return Err(io::Error::new(ErrorKind::InvalidData, reason));
        }
        Ok(data)
    }
}

fn read_at(path: &Path, range: Range<usize>) -> io::Result<Bytes> {
    let mut data = vec![0; range.len()];
    File::open(path)?.read_exact_at(&mut data, range.start as u64)?;
    Ok(data.into())
}
