//! Checks of this node's disks: their free space, and whether they respond.
use std::fs::File;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use api_video::upload::UploadSpace;
use jobs::{Job, Spec};
use parking_lot::Mutex;
use raft::disk_monitor::DiskMonitor;
use raft::options::DiskSpace;
use rustix::fs::{FallocateFlags, fallocate, statvfs};
use rustix::io::Errno;
use storage::free_space::{self, FreeSpace, Reserve};

use crate::bucket::local;
use crate::config::StorageConfig;

/// With less free space, even essential writes are rejected, so that the log can always begin a segment.
const ESSENTIAL_BYTES_MIN: u64 = 4 << 20;
const BALLAST: &str = "reserved-space";
const BALLAST_BYTES: u64 = 32 << 20;
const TOO_LITTLE: &str = "too little free space";

/// Checks the disk. A disk that does not respond counts as full, because writing to it would stop
/// the node.
pub fn check(reserve: &Reserve) -> FreeSpace {
    reserve.check().unwrap_or_else(|error| {
        tracing::error!(%error, "could not read the free space of the data disk");
        FreeSpace {
            free_bytes: 0,
            is_low: true,
        }
    })
}

/// Returns the size of the volume of the data directory, or of that of its local videos if it is smaller. Neither
/// directory has to exist yet. Returns `u64::MAX` if no size is reported.
#[must_use]
pub fn volume_bytes(data: &Path) -> u64 {
    let paths = [data.to_owned(), data.join(local::DIRECTORY)];
    // Opening the directory reports such an error better.
    let volumes = paths.iter().filter_map(|it| statvfs(existing(it)).ok());
    let sizes = volumes.map(|it| it.f_blocks.saturating_mul(it.f_frsize));
    sizes.filter(|it| *it > 0).min().unwrap_or(u64::MAX)
}

/// Returns the check that the replica calls.
pub fn low_space_check(reserve: &Arc<Reserve>) -> raft::options::DiskProbe {
    let reserve = reserve.clone();
    Arc::new(move || match check(&reserve) {
        space if !space.is_low => DiskSpace::Sufficient,
        space if space.free_bytes >= ESSENTIAL_BYTES_MIN => DiskSpace::Low,
        _ => DiskSpace::Exhausted,
    })
}

/// The disks that uploads use: that of the data directory, and that of local videos, which may be another.
#[derive(Clone)]
pub struct UploadDisks {
    data: PathBuf,
    reserve_bytes: u64,
}

impl UploadDisks {
    pub fn new(data: &Path, storage: &StorageConfig) -> Self {
        Self {
            data: data.to_owned(),
            reserve_bytes: storage.spool_reserve(),
        }
    }

    /// Space is short below twice the reserve.
    pub fn space(&self) -> UploadSpace {
        let spare_bytes = self.fullest().0.saturating_sub(self.reserve_bytes);
        UploadSpace {
            spare_bytes,
            is_short: spare_bytes <= self.reserve_bytes,
        }
    }

    /// Returns the warning for `yin status`, if space is short. `is_low`: the node rejects other writes too.
    pub fn warning(&self, is_low: bool, has_local_videos: bool) -> Option<String> {
        let (free_bytes, path) = self.fullest();
        let space = self.space();
        let effect = match space.spare_bytes {
            _ if is_low => "rejects writes that add content".to_owned(),
            0 => "rejects uploads".to_owned(),
            _ if space.is_short => {
                format!("will reject uploads at {} MiB", self.reserve_bytes >> 20)
            }
            _ => return None,
        };
        let remedy = if has_local_videos {
            "Delete videos in the app or with `yin video delete`, enlarge the disk, or run `yin bucket move`"
        } else {
            "Enlarge the disk"
        };
        Some(format!(
            "this node is low on disk space ({} MiB free) and {effect}. {remedy}. `du -h --max-depth=1 {}` shows the \
             usage; storage.spool_reserve_bytes and storage.disk_reserve_bytes set the limits",
            free_bytes >> 20,
            path.display()
        ))
    }

    /// Keeps a file whose deletion lets the node continue after another program has filled the disk. A node with a
    /// bucket has its media cache for that.
    pub(crate) fn maintain_ballast(&self) -> Result<()> {
        let path = self.data.join(BALLAST);
        let free_bytes = free_space::free_bytes(&self.data)?;
        if free_bytes < 2 * ESSENTIAL_BYTES_MIN {
            release_ballast(&self.data);
        } else if free_bytes > 3 * BALLAST_BYTES && !path.try_exists()? {
            match fallocate(
                File::create(&path)?,
                FallocateFlags::empty(),
                0,
                BALLAST_BYTES,
            ) {
                // Such a file system cannot reserve space.
                Ok(()) | Err(Errno::OPNOTSUPP) => {}
                Err(error) => return Err(error).context("reserving disk space"),
            }
        }
        Ok(())
    }

    /// Returns the job that syncs one byte on each disk, so that an idle node also notices a disk that hangs.
    pub fn probe_job(self, disk: DiskMonitor) -> Box<dyn Job> {
        let spec = Spec::every_node("probe-disk").every(Duration::from_secs(3));
        let files = Arc::new(Mutex::new(Vec::new()));
        spec.run(move || {
            let disks = self.clone();
            let disk = disk.clone();
            let files = Arc::clone(&files);
            let probing = tokio::task::spawn_blocking(move || {
                let _operation = disk.begin_sync();
                // An error is a response too. Full and failing disks have their own warnings.
                if let Err(error) = disks.probe(&mut files.lock()) {
                    tracing::debug!(%error, "could not write to the data disk");
                }
            });
            async move { Ok(probing.await?) }
        })
    }

    /// Overwrites `files`, after creating an unnamed one on each disk if there are none.
    fn probe(&self, files: &mut Vec<File>) -> std::io::Result<()> {
        if files.is_empty() {
            let videos = self.data.join(local::DIRECTORY);
            files.push(tempfile::tempfile_in(&self.data)?);
            if existing(&videos).metadata()?.dev() != self.data.metadata()?.dev() {
                files.push(tempfile::tempfile_in(videos)?);
            }
        }
        files
            .iter()
            .try_for_each(|file| file.write_all_at(&[0], 0).and_then(|()| file.sync_data()))
    }

    fn fullest(&self) -> (u64, PathBuf) {
        let paths = [
            self.data.clone(),
            existing(&self.data.join(local::DIRECTORY)).to_owned(),
        ];
        let [data, videos] = paths.map(|path| (check(&Reserve::new(&path, 0)).free_bytes, path));
        data.min(videos)
    }
}

/// Deletes the ballast in the data directory. Returns whether there was one.
pub fn release_ballast(data: &Path) -> bool {
    let removed = std::fs::remove_file(data.join(BALLAST));
    match &removed {
        Ok(()) => tracing::warn!("the disk is full, so the node has released its last reserve"),
        Err(error) => tracing::debug!(%error, "no ballast was released"),
    }
    removed.is_ok()
}

/// Checks that the disk of `path` has space for `bytes` more, and that `spare_bytes` stay free then.
///
/// # Errors
/// Reports how much is missing. Also when the disk does not respond.
pub fn check_space(path: &Path, bytes: u64, spare_bytes: u64) -> Result<()> {
    let free = free_space::free_bytes(existing(path));
    let free = free.with_context(|| format!("reading the free space of {}", path.display()))?;
    ensure!(
        free >= bytes.saturating_add(spare_bytes),
        "the disk of {} has {TOO_LITTLE}: {} MiB are free, {} MiB are needed, and {} MiB are reserved",
        path.display(),
        free >> 20,
        bytes.div_ceil(1 << 20),
        spare_bytes >> 20
    );
    Ok(())
}

/// Returns whether `error` is from [`check_space`], or from a write to a full disk. RocksDB reports the latter only as
/// text: no space, no inodes, or a quota reached.
pub fn is_full(error: &anyhow::Error) -> bool {
    let text = format!("{error:#}");
    let causes = ["No space left on device", "Disk quota exceeded", TOO_LITTLE];
    causes.iter().any(|cause| text.contains(cause))
}

/// Returns whether two paths are on the same disk. Neither has to exist yet.
pub fn is_same_disk(one: &Path, other: &Path) -> Result<bool> {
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
    fn a_full_disk_is_recognised_by_its_words() {
        let error = anyhow::anyhow!("IO error: No space left on device: While appending to file");
        assert!(is_full(&error.context("creating the state")));
        let errors = [Errno::NOSPC, Errno::DQUOT, Errno::ACCESS].map(std::io::Error::from);
        assert_eq!(
            errors.map(|error| is_full(&error.into())),
            [true, true, false]
        );
    }

    #[test]
    fn a_file_must_leave_the_reserve_free() {
        let dir = tempfile::tempdir().unwrap();
        let new = dir.path().join("not/there/yet");
        assert!(is_same_disk(dir.path(), &new).unwrap());
        assert!(volume_bytes(&new) < u64::MAX);
        assert_eq!(volume_bytes(Path::new("/proc")), u64::MAX);
        assert!(!is_same_disk(&new, Path::new("/proc")).unwrap());
        for path in [new.as_path(), Path::new("not-there-yet")] {
            check_space(path, 1, 0).unwrap();
        }
        for (bytes, spare_bytes) in [(u64::MAX, 0), (0, u64::MAX), (u64::MAX, u64::MAX)] {
            let reason = check_space(&new, bytes, spare_bytes).unwrap_err();
            assert!(is_full(&reason));
            assert!(
                reason.to_string().contains("too little free space"),
                "{reason}"
            );
        }
    }
}
