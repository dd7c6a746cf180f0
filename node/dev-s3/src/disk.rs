//! Syncs files to the disk. This is a trait, so that tests can count syncs and make them fail.

use std::fs::File;
use std::io;
use std::path::Path;

/// Syncs files. The server waits for this before it responds.
pub trait Disk: Send + Sync + 'static {
    /// Returns when the bytes of a file, or the names in a directory, survive a power cut. This call
    /// blocks.
    fn sync(&self, path: &Path) -> io::Result<()>;
}

/// The real disk of this machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemDisk;

impl Disk for SystemDisk {
    fn sync(&self, path: &Path) -> io::Result<()> {
        // On Linux a directory can be opened for reading and synced like a file.
        File::open(path)?.sync_all()
    }
}
