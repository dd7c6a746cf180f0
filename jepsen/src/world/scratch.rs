//! The directories of a run, with the disks of its nodes. They are removed at the end, or by the
//! next run.
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

const PREFIX: &str = "yin-jepsen-";
/// With less free memory, images go to the temporary directory.
const MEMORY_WANTED: u64 = 4 << 30;

#[derive(Debug)]
pub(crate) struct Scratch {
    /// Mount points, or the nodes' directories themselves. The path is short, because sockets lie
    /// in it.
    pub(crate) plain: PathBuf,
    /// In memory if there is enough space.
    pub(crate) images: PathBuf,
}

impl Scratch {
    pub(crate) fn make() -> Result<Self> {
        let temporary = std::env::temp_dir();
        let memory = Path::new("/dev/shm");
        for place in [&*temporary, memory] {
            remove_leftovers(place);
        }
        let name = format!("{PREFIX}{}", std::process::id());
        let images = if has_capacity(memory) {
            memory
        } else {
            &temporary
        };
        let scratch = Self {
            plain: temporary.join(&name),
            images: images.join(format!("{name}-images")),
        };
        for dir in [&scratch.plain, &scratch.images] {
            std::fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
        }
        Ok(scratch)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // A mounted disk would prevent the removal. Lazy, because a dying node may still use it.
        for entry in std::fs::read_dir(&self.plain)
            .into_iter()
            .flatten()
            .flatten()
        {
            let path = entry.path();
            if path.is_dir() && is_mount_point(&path) {
                report("unmounting", &path, unmount(&path));
            }
        }
        for dir in [&self.plain, &self.images] {
            report("removing", dir, std::fs::remove_dir_all(dir));
        }
    }
}

fn report(what: &str, path: &Path, result: std::io::Result<()>) {
    if let Err(error) = result {
        eprintln!("{what} {}: {error}", path.display());
    }
}

fn unmount(path: &Path) -> std::io::Result<()> {
    let status = std::process::Command::new("umount")
        .arg("--lazy")
        .arg(path)
        .status()?;
    if status.success() {
        Ok(())
    } else {
        Err(std::io::Error::other(format!("umount: {status}")))
    }
}

/// It is on another device than its parent.
fn is_mount_point(path: &Path) -> bool {
    let device = |path: &Path| rustix::fs::stat(path).map(|stat| stat.st_dev).ok();
    path.parent().map(device) != Some(device(path))
}

fn has_capacity(place: &Path) -> bool {
    rustix::fs::statvfs(place).is_ok_and(|free| free.f_bavail * free.f_frsize > MEMORY_WANTED)
}

/// Removes the directories of killed runs.
fn remove_leftovers(place: &Path) {
    for entry in std::fs::read_dir(place).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let Some(rest) = name.to_str().and_then(|name| name.strip_prefix(PREFIX)) else {
            continue;
        };
        let pid = rest.trim_end_matches("-images");
        if pid.parse::<u32>().is_ok() && !Path::new("/proc").join(pid).exists() {
            report(
                "removing",
                &entry.path(),
                std::fs::remove_dir_all(entry.path()),
            );
        }
    }
}
