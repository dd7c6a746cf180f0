//! Reads the servers' resource usage from the kernel.
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};

/// The kernel's unit in `/proc/diskstats` for every disk.
const SECTOR_BYTES: u64 = 512;

/// The disk that the servers write to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Disk {
    major: u32,
    minor: u32,
}

impl Disk {
    /// Returns the disk that holds `folder`.
    pub(crate) fn of(folder: &Path) -> Result<Self> {
        let device = std::fs::metadata(folder)
            .with_context(|| format!("looking at {}", folder.display()))?
            .dev();
        Ok(Self {
            major: rustix::fs::major(device),
            minor: rustix::fs::minor(device),
        })
    }

    /// Returns the bytes that all processes wrote since the machine started, or 0 without a disk.
    /// The kernel's counters per process count whole folios, up to a hundred times the bytes on the
    /// disk.
    fn written_bytes(self) -> u64 {
        let stats = std::fs::read_to_string("/proc/diskstats").unwrap_or_default();
        sectors(&stats, self.major, self.minor).unwrap_or_default() * SECTOR_BYTES
    }
}

/// What the servers and the disk have used so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    /// User and system time of all threads and of ended children.
    pub(crate) cpu: Duration,
    /// Written by the whole disk. On a shared machine that includes other programs.
    pub(crate) written_bytes: u64,
    pub(crate) resident_bytes: u64,
}

impl Usage {
    /// A process that has ended adds nothing.
    pub(crate) fn of(pids: &[u32], disk: Disk) -> Self {
        let cpu = pids.iter().filter_map(|&pid| load::cpu::of_family(pid));
        let resident = pids.iter().filter_map(|&pid| resident_bytes(pid));
        Self {
            cpu: cpu.sum(),
            written_bytes: disk.written_bytes(),
            resident_bytes: resident.sum(),
        }
    }

    /// Returns the usage since `earlier`; memory is the current value.
    pub(crate) fn since(self, earlier: Self) -> Self {
        Self {
            cpu: self.cpu.saturating_sub(earlier.cpu),
            written_bytes: self.written_bytes.saturating_sub(earlier.written_bytes),
            resident_bytes: self.resident_bytes,
        }
    }
}

/// Returns the resident memory (`VmRSS`).
pub(crate) fn resident_bytes(pid: u32) -> Option<u64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    Some(number_behind(&text, "VmRSS:")? * 1_024)
}

fn number_behind(text: &str, name: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_whitespace().next()?.parse().ok()
}

/// The number of written sectors is the tenth column.
fn sectors(stats: &str, major: u32, minor: u32) -> Option<u64> {
    stats.lines().find_map(|line| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let is_it = columns.first()?.parse() == Ok(major) && columns.get(1)?.parse() == Ok(minor);
        is_it.then(|| columns.get(9)?.parse().ok())?
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_found_by_name_and_device() {
        assert_eq!(number_behind("VmRSS:\t  12 kB\n", "VmRSS:"), Some(12));
        assert_eq!(number_behind("VmHWM: 1 kB\n", "VmRSS:"), None);
        let stats = " 254 0 vda 1 2 3 4 5 6 700 8 9\n 254 1 vda1 1 2 3 4 5 6 800 8 9\n";
        assert_eq!(sectors(stats, 254, 1), Some(800));
        assert_eq!(sectors(stats, 7, 0), None);
    }

    #[test]
    fn a_write_reaches_the_disk() {
        let folder = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).unwrap();
        let pids = [std::process::id()];
        let disk = Disk::of(folder.path()).unwrap();
        let before = Usage::of(&pids, disk);
        let path = folder.path().join("file");
        std::fs::write(&path, vec![7; 1 << 20]).unwrap();
        std::fs::File::open(&path).unwrap().sync_all().unwrap();
        let used = Usage::of(&pids, disk).since(before);
        // Overlay and tmpfs have no disk of their own, so nothing is counted there.
        let is_counted = disk.written_bytes() > 0;
        assert!(!is_counted || used.written_bytes >= 1 << 20, "{used:?}");
        assert!(used.resident_bytes > 1 << 20, "{used:?}");
    }
}
