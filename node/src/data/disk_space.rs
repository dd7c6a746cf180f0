//! Free space on this node's disk.
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use storage::free_space::{self, FreeSpace, Reserve};

/// Checks the disk. A disk that does not answer counts as full, because writing to it would stop
/// the node.
pub(crate) fn check(reserve: &Reserve) -> FreeSpace {
    reserve.check().unwrap_or_else(|error| {
        tracing::error!(%error, "could not read the free space of the data disk");
        FreeSpace {
            free_bytes: 0,
            is_low: true,
        }
    })
}

/// Returns the check that the replica calls.
pub(crate) fn low_space_check(reserve: &Arc<Reserve>) -> raft::options::Room {
    let reserve = reserve.clone();
    Arc::new(move || check(&reserve).is_low)
}

/// Checks that the disk of `path` has room for `bytes` more, and that `spare_bytes` stay free then.
///
/// # Errors
/// Says how much is missing. Also when the disk does not answer.
pub(crate) fn check_room(path: &Path, bytes: u64, spare_bytes: u64) -> Result<()> {
    let free = free_space::free_bytes(existing(path));
    let free = free.with_context(|| format!("reading the free space of {}", path.display()))?;
    ensure!(
        free >= bytes.saturating_add(spare_bytes),
        "the disk of {} has too little free space: {} MiB are free, {} MiB are needed, and {} MiB are reserved",
        path.display(),
        free >> 20,
        bytes.div_ceil(1 << 20),
        spare_bytes >> 20
    );
    Ok(())
}

/// Returns whether two paths are on the same disk. Neither has to exist yet.
///
/// # Errors
/// When a disk does not answer.
pub(crate) fn is_same_disk(one: &Path, other: &Path) -> Result<bool> {
    let disk = |path: &Path| {
        let metadata = existing(path).metadata();
        let metadata =
            metadata.with_context(|| format!("reading the metadata of {}", path.display()))?;
        anyhow::Ok(metadata.dev())
    };
    Ok(disk(one)? == disk(other)?)
}

/// Returns the path, or the nearest folder above it that exists.
fn existing(path: &Path) -> &Path {
    // If this cannot be told, the caller gets the error.
    let is_there = |path: &&Path| path.try_exists().unwrap_or(true);
    // A relative path may have no such folder above it.
    path.ancestors()
        .find(is_there)
        .unwrap_or_else(|| Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_must_leave_the_reserve_free() {
        let dir = tempfile::tempdir().unwrap();
        let new = dir.path().join("not/there/yet");
        assert!(is_same_disk(dir.path(), &new).unwrap());
        assert!(!is_same_disk(&new, Path::new("/proc")).unwrap());
        for path in [new.as_path(), Path::new("not-there-yet")] {
            check_room(path, 1, 0).unwrap();
        }
        for (bytes, spare_bytes) in [(u64::MAX, 0), (0, u64::MAX), (u64::MAX, u64::MAX)] {
            let why = check_room(&new, bytes, spare_bytes).unwrap_err();
            assert!(why.to_string().contains("too little free space"), "{why}");
        }
    }
}
