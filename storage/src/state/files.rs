//! Writes small files durably, and distinguishes a missing file from an unreadable one.
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use model::error::Fault;

/// Returns whether a file exists. If the system cannot tell, that is an error and not `false`.
pub(super) fn is_there(path: &Path) -> Result<bool, Fault> {
    path.try_exists().map_err(|error| unreadable(path, &error))
}

/// Makes the fault for a file that the system does not let this process read.
pub(super) fn unreadable(path: &Path, error: &io::Error) -> Fault {
    Fault(format!("{} cannot be read: {error}", path.display()))
}

/// Replaces a file atomically. After a crash it has either the old or the new contents.
pub(super) fn write_durably(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let new = path.with_extension("new");
    let mut file = File::create(&new)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&new, path)?;
    match path.parent() {
        Some(dir) => sync_dir(dir),
        None => Ok(()),
    }
}

pub(super) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}
