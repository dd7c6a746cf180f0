//! A real ext4 file system in an image file, which can lose power, fill up and be corrupted.
use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use harness::wait;

use super::power;

/// The image is sparse, so only written blocks take memory.
const BYTES: u64 = 512 << 20;
/// Less than the node's reserve.
const LEFT_FREE: u64 = 8 << 20;

#[derive(Debug)]
pub(crate) struct Disk {
    image: PathBuf,
    at: PathBuf,
}

impl Disk {
    /// Makes a file system in `image` and mounts it at `at`.
    pub(crate) async fn make(image: PathBuf, at: PathBuf) -> Result<Self> {
        std::fs::create_dir_all(&at).with_context(|| format!("creating {}", at.display()))?;
        let file = File::create(&image).with_context(|| format!("creating {}", image.display()))?;
        file.set_len(BYTES).context("sizing the disk image")?;
        super::run("mkfs.ext4", &["-q", "-F", super::text(&image)]).await?;
        let disk = Self { image, at };
        disk.mount().await?;
        Ok(disk)
    }

    /// From now on nothing reaches the disk. After [`Disk::power_up`], [`Disk::was_canary_lost`]
    /// tells whether any data was lost.
    pub(crate) fn cut_power(&self) -> Result<()> {
        std::fs::write(self.canary(), [7; 4_096]).context("writing the canary")?;
        power::cut(&self.at).context("cutting the power")
    }

    /// Mounts the disk again. No process may use the file system any more.
    pub(crate) async fn power_up(&self) -> Result<()> {
        self.unmount().await?;
        self.mount().await
    }

    /// Returns whether the last power cut lost unsynced data. Removes the canary.
    pub(crate) fn was_canary_lost(&self) -> bool {
        let kept = std::fs::read(self.canary()).unwrap_or_default();
        let is_gone = std::fs::remove_file(self.canary()).is_err();
        is_gone || kept.is_empty()
    }

    /// Allocates almost all free space. Writing it would take seconds, which would count against the fault's budget.
    pub(crate) fn fill(&self) -> Result<()> {
        let file = File::create(self.ballast()).context("creating the ballast file")?;
        let bytes = self.free_bytes()?.saturating_sub(LEFT_FREE) + 1;
        rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, bytes)
            .context("filling the disk")
    }

    /// Removes the file that fills the disk.
    pub(crate) fn free(&self) -> Result<()> {
        std::fs::remove_file(self.ballast()).context("removing the ballast")?;
        // Otherwise a power cut could bring the file back.
        let at = File::open(&self.at).context("opening the disk")?;
        at.sync_all()
            .context("syncing the removal of the ballast file")
    }

    pub(crate) fn free_bytes(&self) -> Result<u64> {
        let free = rustix::fs::statvfs(&self.at).context("reading the free disk space")?;
        Ok(free.f_bavail * free.f_frsize)
    }

    fn canary(&self) -> PathBuf {
        self.at.join("canary")
    }

    fn ballast(&self) -> PathBuf {
        self.at.join("ballast")
    }

    async fn mount(&self) -> Result<()> {
        let image = super::text(&self.image);
        let at = super::text(&self.at);
        super::run("mount", &["-o", "loop", image, at]).await
    }

    async fn unmount(&self) -> Result<()> {
        let unmount = || async { super::run("umount", &[super::text(&self.at)]).await };
        // The ffmpeg of a killed node closes its files a moment later.
        match wait::within(wait::TIMEOUT, || async { unmount().await.ok() }).await {
            Some(()) => Ok(()),
            None => unmount().await,
        }
    }
}

/// Changes one bit of a file in place.
pub(crate) fn flip_bit(path: &Path, offset: u64, bit: u32) -> Result<()> {
    use std::os::unix::fs::FileExt as _;
    let file = File::options().read(true).write(true).open(path);
    let file = file.with_context(|| format!("opening {}", path.display()))?;
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)
        .context("reading the byte to corrupt")?;
    byte[0] ^= 1 << (bit % 8);
    file.write_all_at(&byte, offset)
        .context("corrupting the byte")?;
    file.sync_all().context("syncing the corruption")
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_flipped_bit_is_one_bit() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        std::fs::write(&path, [0, 0xff, 0]).unwrap();
        super::flip_bit(&path, 1, 4).unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), [0, 0xef, 0]);
        assert!(super::flip_bit(&path, 3, 4).is_err());
    }
}
