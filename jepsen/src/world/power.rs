//! Shuts down an ext4 file system without flushing it. None of our dependencies wraps this ioctl.
use std::fs::File;
use std::io;
use std::path::Path;

use rustix::ioctl::{Setter, ioctl, opcode};

/// `EXT4_IOC_SHUTDOWN`.
const SHUTDOWN: rustix::ioctl::Opcode = opcode::read::<u32>(b'X', 125);
/// `EXT4_GOING_FLAGS_NOLOGFLUSH`: the journal is not flushed either.
const NO_LOG_FLUSH: u32 = 2;

/// Nothing reaches the disk under `mount_point` any more, not even earlier writes that were not
/// synced.
#[allow(
    unsafe_code,
    reason = "rustix offers no safe wrapper for this one request"
)]
pub(crate) fn cut(mount_point: &Path) -> io::Result<()> {
    let directory = File::open(mount_point)?;
    // SAFETY: for this request the kernel's ext4 reads one u32 through the pointer and keeps
    // nothing (fs/ext4/ioctl.c, `ext4_ioctl_shutdown`). Other file systems reject the request.
    unsafe { ioctl(&directory, Setter::<SHUTDOWN, u32>::new(NO_LOG_FLUSH)) }.map_err(Into::into)
}
