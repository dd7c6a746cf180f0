//! Corrupts a node's files.
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

/// Changes one bit of a file in place.
///
/// # Panics
/// When the file is shorter or the disk rejects.
pub fn flip_bit(path: &Path, offset: u64) {
    try_flip_bit(path, offset).expect("a bit of the file can be flipped");
}

/// Like [`flip_bit`], for a file that its owner may remove at any moment.
pub fn try_flip_bit(path: &Path, offset: u64) -> io::Result<()> {
    let file: File = OpenOptions::new().read(true).write(true).open(path)?;
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)?;
    byte[0] ^= 0x10;
    file.write_all_at(&byte, offset)?;
    file.sync_all()
}
