//! The snapshots on this disk: complete ones, and dropped ones that are still being read.
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use model::error::Fault;
use parking_lot::Mutex;

use super::SnapshotInfo;
use super::common::fault;
use super::files::{sync_dir, write_durably};
use super::snapshot_format::{MANIFEST, Manifest, ManifestError, file_name};

const TEMPORARY: &str = "tmp-";

/// All snapshots of one state. Clones share them.
#[derive(Clone)]
pub(super) struct SnapshotStore {
    dir: PathBuf,
    index: Arc<Mutex<SnapshotIndex>>,
}

#[derive(Default)]
struct SnapshotIndex {
    /// Ordered by when each was begun. Each id occurs once.
    snapshots: BTreeMap<u64, Arc<StoredSnapshot>>,
    next: u64,
}

/// A complete snapshot. Its directory stays until the last reader ends.
pub(super) struct StoredSnapshot {
    pub(super) manifest: Manifest,
    pub(super) info: SnapshotInfo,
    pub(super) path: PathBuf,
    /// Received and checked by this process, and not yet installed.
    is_checked: AtomicBool,
    is_dropped: AtomicBool,
}

impl StoredSnapshot {
    /// Returns whether the files were checked while they arrived. Only the first call may return true:
    /// later the files need a new check.
    pub(super) fn take_checked(&self) -> bool {
        self.is_checked.swap(false, Ordering::Relaxed)
    }
}

impl Drop for StoredSnapshot {
    fn drop(&mut self) {
        if self.is_dropped.load(Ordering::Relaxed)
            && let Err(error) = fs::remove_dir_all(&self.path)
        {
            tracing::warn!(%error, "could not remove an old snapshot");
        }
    }
}

/// The directory of an unfinished snapshot. Removed unless [`UnfinishedSnapshot::finish`] succeeds.
pub(super) struct UnfinishedSnapshot {
    store: SnapshotStore,
    number: u64,
    path: PathBuf,
}

impl Drop for UnfinishedSnapshot {
    fn drop(&mut self) {
        match fs::remove_dir_all(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(%error, "could not remove an incomplete snapshot");
            }
            _ => {}
        }
    }
}

impl UnfinishedSnapshot {
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the manifest durably, then gives the directory its final name. The caller has synced the
    /// files, and checked them if the snapshot `was_received`.
    pub(super) fn finish(
        self,
        manifest: Manifest,
        was_received: bool,
    ) -> Result<SnapshotInfo, Fault> {
        let frame = manifest.encode()?;
        let info = manifest.info(frame.len());
        let path = self.store.dir.join(name(self.number, &info.id));
        write_durably(&self.path.join(MANIFEST), &frame)
            .and_then(|()| fs::rename(&self.path, &path))
            .and_then(|()| sync_dir(&self.store.dir))
            .map_err(|error| fault("the snapshot cannot be stored", &error))?;
        let snapshot = StoredSnapshot {
            manifest,
            info: info.clone(),
            path,
            is_checked: AtomicBool::new(was_received),
            is_dropped: AtomicBool::new(false),
        };
        self.store.add(self.number, snapshot);
        Ok(info)
    }
}

impl SnapshotStore {
    /// Opens the directory and removes unfinished snapshots.
    pub(super) fn open(dir: PathBuf) -> Result<SnapshotStore, Fault> {
        let index = read_dir(&dir).map_err(|error| fault("snapshots cannot be listed", &error))?;
        Ok(SnapshotStore {
            dir,
            index: Arc::new(Mutex::new(index)),
        })
    }

    pub(super) fn list(&self) -> Vec<SnapshotInfo> {
        let index = self.index.lock();
        let snapshots = index.snapshots.values();
        snapshots.map(|snapshot| snapshot.info.clone()).collect()
    }

    fn add(&self, number: u64, snapshot: StoredSnapshot) {
        let replaced = self.index.lock().add(number, snapshot);
        drop(replaced);
    }

    /// Drops a snapshot outside the lock, since this may remove the directory.
    pub(super) fn remove(&self, id: &str) {
        let dropped = self.index.lock().take(id);
        drop(dropped);
    }

    /// Returns a snapshot. Its directory exists while the result is held.
    pub(super) fn find(&self, id: &str) -> Result<Arc<StoredSnapshot>, Fault> {
        let index = self.index.lock();
        let mut snapshots = index.snapshots.values();
        snapshots
            .find(|snapshot| snapshot.info.id == id)
            .cloned()
            .ok_or_else(|| Fault(format!("snapshot {id} does not exist")))
    }

    pub(super) fn begin(&self) -> Result<UnfinishedSnapshot, Fault> {
        let number = self.index.lock().take_number();
        let path = self.create_temporary(&number.to_string())?;
        Ok(UnfinishedSnapshot {
            store: self.clone(),
            number,
            path,
        })
    }

    /// Creates an empty directory beside the snapshots, and first deletes an older one of that name.
    pub(super) fn create_temporary(&self, purpose: &str) -> Result<PathBuf, Fault> {
        let path = self.dir.join(format!("{TEMPORARY}{purpose}"));
        match fs::remove_dir_all(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => fs::create_dir(&path),
        }
        .map_err(|error| fault("a snapshot directory cannot be created", &error))?;
        Ok(path)
    }
}

impl SnapshotIndex {
    fn take_number(&mut self) -> u64 {
        self.next += 1;
        self.next - 1
    }

    /// Adds a snapshot. Returns the one that it replaces: the same snapshot, begun at another time.
    fn add(&mut self, number: u64, snapshot: StoredSnapshot) -> Option<Arc<StoredSnapshot>> {
        let replaced = self.take(&snapshot.info.id);
        self.snapshots.insert(number, Arc::new(snapshot));
        replaced
    }

    fn take(&mut self, id: &str) -> Option<Arc<StoredSnapshot>> {
        let mut snapshots = self.snapshots.iter();
        let (&number, _) = snapshots.find(|(_, snapshot)| snapshot.info.id == id)?;
        let taken = self.snapshots.remove(&number)?;
        taken.is_dropped.store(true, Ordering::Relaxed);
        Some(taken)
    }
}

fn name(number: u64, id: &str) -> String {
    format!("{number:020}-{id}")
}

fn read_dir(dir: &Path) -> io::Result<SnapshotIndex> {
    fs::create_dir_all(dir)?;
    let mut index = SnapshotIndex::default();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        let number = name.and_then(|name| name.split_once('-')?.0.parse().ok());
        let snapshot = match number {
            Some(_) => read_snapshot(&path)?,
            None if name.is_some_and(|name| name.starts_with(TEMPORARY)) => None,
            // Not written by this program.
            None => continue,
        };
        let Some((number, snapshot)) = number.zip(snapshot) else {
            tracing::info!(path = %path.display(), "removing an incomplete snapshot");
            fs::remove_dir_all(&path)?;
            continue;
        };
        index.next = index.next.max(number + 1);
        drop(index.add(number, snapshot));
    }
    Ok(index)
}

/// Returns `None` when the snapshot is unfinished or corrupt.
///
/// # Errors
/// When it cannot be read. It may be undamaged and needed.
fn read_snapshot(path: &Path) -> io::Result<Option<StoredSnapshot>> {
    let manifest = path.join(MANIFEST);
    let Some(frame) = if_there(&manifest, fs::read(&manifest))? else {
        return Ok(None);
    };
    let (manifest, frame_bytes) = match Manifest::decode(&frame) {
        Ok(Some(decoded)) => decoded,
        Ok(None) | Err(ManifestError::Corrupt(_)) => return Ok(None),
        Err(unknown @ ManifestError::Unknown) => {
            return Err(named(&manifest, io::Error::other(Fault::from(unknown))));
        }
    };
    for (number, expected) in manifest.files.iter().enumerate() {
        let file = path.join(file_name(number));
        let metadata = if_there(&file, fs::metadata(&file))?;
        if metadata.is_none_or(|metadata| metadata.len() != expected.bytes) {
            return Ok(None);
        }
    }
    Ok(Some(StoredSnapshot {
        info: manifest.info(frame_bytes),
        manifest,
        path: path.to_owned(),
        is_checked: AtomicBool::new(false),
        is_dropped: AtomicBool::new(false),
    }))
}

/// Returns `None` if there is no such file.
fn if_there<T>(path: &Path, read: io::Result<T>) -> io::Result<Option<T>> {
    match read {
        Ok(read) => Ok(Some(read)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(named(path, error)),
    }
}

fn named(path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
