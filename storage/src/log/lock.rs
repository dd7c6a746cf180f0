//! Locks a log directory, so that only one log uses it at a time.
use std::fs::{File, OpenOptions};
use std::io;
use std::path::Path;

use rustix::fs::FlockOperation;

use super::segment_file;

const NAME: &str = "lock";

#[derive(Debug)]
pub(super) struct DirectoryLock(File);

impl DirectoryLock {
    pub(super) fn take(dir: &Path) -> io::Result<DirectoryLock> {
        let path = dir.join(NAME);
        let file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(|error| segment_file::named(&path, &error))?;
        rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive).map_err(|error| {
            let what = format!("the log in {} is in use: {error}", dir.display());
            io::Error::new(io::ErrorKind::WouldBlock, what)
        })?;
        Ok(DirectoryLock(file))
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // Closing the file is not enough: a process that is being forked also has it open for a moment.
        if let Err(error) = rustix::fs::flock(&self.0, FlockOperation::Unlock) {
            tracing::warn!(%error, "could not unlock the log; it stays locked until the process exits");
        }
    }
}
