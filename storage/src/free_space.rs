//! Measures free disk space.
//!
//! A full disk stops the log permanently, because a failed write is never retried. The node therefore rejects
//! writes earlier, while a reserve remains, and accepts them again once space is freed.
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

/// After space was low, it counts as low until this percentage of the reserve is free.
const RETURN_PERCENT: u64 = 110;

/// The result of one check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FreeSpace {
    /// Bytes that this process may still write.
    pub free_bytes: u64,
    /// Whether the node should reject writes.
    pub is_low: bool,
}

/// Watches the file system of one directory.
#[derive(Debug)]
pub struct Reserve {
    path: PathBuf,
    reserve_bytes: u64,
    was_low: AtomicBool,
}

impl Reserve {
    /// Watches the file system that holds `path`. At least `reserve_bytes` should stay free there.
    #[must_use]
    pub fn new(path: &Path, reserve_bytes: u64) -> Reserve {
        Reserve {
            path: path.to_owned(),
            reserve_bytes,
            was_low: AtomicBool::new(false),
        }
    }

    /// Returns how much should stay free.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.reserve_bytes
    }

    /// Measures the free space. Once set, `is_low` is cleared only at 110 % of the reserve, so that
    /// it does not flap.
    pub fn check(&self) -> io::Result<FreeSpace> {
        Ok(self.evaluate(free_bytes(&self.path)?))
    }

    fn evaluate(&self, free_bytes: u64) -> FreeSpace {
        let needed = if self.was_low.load(Ordering::Relaxed) {
            self.reserve_bytes.saturating_mul(RETURN_PERCENT) / 100
        } else {
            self.reserve_bytes
        };
        let is_low = free_bytes < needed;
        self.was_low.store(is_low, Ordering::Relaxed);
        FreeSpace { free_bytes, is_low }
    }
}

/// Returns the bytes that this process may still write on the file system that holds `path`.
pub fn free_bytes(path: &Path) -> io::Result<u64> {
    let found = rustix::fs::statvfs(path)?;
    Ok(found.f_bavail.saturating_mul(found.f_frsize))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn low_space_ends_only_with_a_margin() {
        let reserve = Reserve::new(Path::new("/"), 1000);
        let is_low = |free| reserve.evaluate(free).is_low;
        assert!(!is_low(1000));
        assert!(is_low(999));
        assert!(is_low(1050), "not yet clearly more");
        assert!(!is_low(1100));
        assert!(!is_low(1050), "it did not become low again");
    }

    #[test]
    fn the_free_space_of_a_real_disk_is_read() {
        let dir = tempfile::tempdir().unwrap();
        assert!(free_bytes(dir.path()).unwrap() > 0);
        assert!(Reserve::new(dir.path(), u64::MAX).check().unwrap().is_low);
        assert!(free_bytes(&dir.path().join("absent")).is_err());
    }
}
