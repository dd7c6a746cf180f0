//! Blobs as files in one directory. A key is a relative path.
//!
//! A blob is written under a temporary name, synced, and renamed. Then all its directories are synced, because any
//! of them may be new. A file that has its key as its name is therefore always complete.
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::sync::OwnedRwLockReadGuard;

use super::{ByteRange, Download, Error, Writer, bucket};

/// The directory of the files that are being written.
const UNFINISHED: &str = ".unfinished";
/// Begins the name of an empty file there, which marks a blob as unconfirmed. The key follows, with `+` for `/`.
const UNCONFIRMED: &str = "unconfirmed+";
const READ_BYTES: usize = 256 << 10;
/// Files are synced in such steps, so that syncs of the log on the same disk wait less.
const SYNC_BYTES: usize = 8 << 20;

/// A blob on the local disk.
#[derive(Clone, Debug)]
pub struct StoredBlob {
    pub key: String,
    pub bytes: u64,
    pub age_s: u64,
}

pub(super) struct Disk {
    root: PathBuf,
    written: AtomicU64,
    /// Keeps a deletion from removing an empty directory into which a file is about to be renamed.
    directories: Mutex<()>,
}

impl Disk {
    pub(super) fn new(root: PathBuf) -> Arc<Self> {
        Arc::new(Self {
            root,
            written: AtomicU64::new(0),
            directories: Mutex::new(()),
        })
    }

    pub(super) fn create_directory(root: &Path) -> io::Result<()> {
        fs::create_dir_all(root.join(UNFINISHED))?;
        File::open(root)?.sync_all()?;
        File::open(root.join(".."))?.sync_all()
    }

    /// Removes the unfinished files of an earlier run. Fails if the directory was not prepared, as on an unmounted disk.
    pub(super) fn clean(&self) -> io::Result<()> {
        // `cp videos/*` omits hidden directories. A cluster's folder shows that this is the right place.
        if fs::read_dir(&self.root)?
            .flatten()
            .any(|it| it.file_name().len() == 32 && it.path().join("v").metadata().is_ok())
        {
            fs::create_dir_all(self.root.join(UNFINISHED))?;
        }
        for entry in fs::read_dir(self.root.join(UNFINISHED))? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().parse::<u64>().is_ok() {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }

    pub(super) fn probe(&self) -> io::Result<()> {
        let number = self.written.fetch_add(1, Ordering::Relaxed);
        let path = self.root.join(UNFINISHED).join(number.to_string());
        File::create(&path).and_then(|_| fs::remove_file(path))
    }

    pub(super) async fn unconfirmed(&self) -> Result<Vec<(String, u64)>, Error> {
        let directory = self.root.join(UNFINISHED);
        blocking(move || {
            let mut found = Vec::new();
            for entry in if_found(fs::read_dir(directory))?.into_iter().flatten() {
                let entry = entry?;
                if let Some(key) = entry
                    .file_name()
                    .to_string_lossy()
                    .strip_prefix(UNCONFIRMED)
                    && let Some(metadata) = if_found(entry.metadata())?
                {
                    found.push((
                        key.replace('+', "/"),
                        metadata.modified()?.elapsed().unwrap_or_default().as_secs(),
                    ));
                }
            }
            Ok(found)
        })
        .await
    }

    pub(super) async fn confirm(&self, key: &str) -> Result<(), Error> {
        let marker = self.marker(key);
        blocking(move || if_found(fs::remove_file(marker)).map(drop)).await
    }

    fn marker(&self, key: &str) -> PathBuf {
        self.root
            .join(UNFINISHED)
            .join(UNCONFIRMED.to_owned() + &key.replace('/', "+"))
    }

    /// `guard` is held until the file has its name or is removed.
    pub(super) async fn create(
        self: &Arc<Self>,
        key: &str,
        guard: Option<OwnedRwLockReadGuard<()>>,
    ) -> Result<Box<dyn Writer>, Error> {
        let target = self.path(key)?;
        let marker = self.marker(key);
        let number = self.written.fetch_add(1, Ordering::Relaxed);
        let path = self.root.join(UNFINISHED).join(number.to_string());
        let disk = self.clone();
        let create = move || {
            Ok(NewFile {
                file: File::create(&path)?,
                disk,
                path,
                target,
                marker,
                _guard: guard,
            })
        };
        let new = Arc::new(blocking(create).await?);
        Ok(Box::new(DiskWriter { new, unsynced: 0 }))
    }

    /// Returns `None` if there is no such blob. A download outlives the deletion of its blob.
    pub(super) async fn read(
        &self,
        key: &str,
        wanted: ByteRange,
    ) -> Result<Option<Download>, Error> {
        let path = self.path(key)?;
        let open = || if_found(File::open(path).and_then(|file| Ok((file.metadata()?, file))));
        let Some((metadata, file)) = blocking(open).await?.filter(|(it, _)| it.is_file()) else {
            return Ok(None);
        };
        let bytes = metadata.len();
        let file = Arc::new(file);
        let range = wanted.of(bytes);
        let end = range.end;
        let chunks = stream::iter(range.clone().step_by(READ_BYTES)).then(move |at| {
            let file = file.clone();
            blocking(move || {
                let left = usize::try_from(end - at).unwrap_or(usize::MAX);
                let mut chunk = vec![0; left.min(READ_BYTES)];
                file.read_exact_at(&mut chunk, at)?;
                Ok(Bytes::from(chunk))
            })
        });
        Ok(Some(Download {
            bytes,
            range,
            stream: chunks.boxed(),
        }))
    }

    /// Returns whether the blob existed. Not synced: a blob that a power cut brings back is an orphan.
    pub(super) async fn delete(self: &Arc<Self>, key: &str) -> Result<bool, Error> {
        let disk = self.clone();
        let path = self.path(key)?;
        let marker = self.marker(key);
        blocking(move || {
            let existed = if_found(fs::remove_file(&path))?.is_some();
            if_found(fs::remove_file(marker))?;
            let _locked = disk.directories.lock();
            for directory in path.ancestors().skip(1).take_while(|it| *it != disk.root) {
                match if_found(fs::remove_dir(directory)) {
                    Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => break,
                    removed => removed?,
                };
            }
            Ok(existed)
        })
        .await
    }

    /// Returns the blobs whose keys begin with `prefix`, in no particular order.
    pub(super) async fn list(self: Arc<Self>, prefix: String) -> Result<Vec<StoredBlob>, Error> {
        blocking(move || {
            let mut found = Vec::new();
            let mut folders = vec![String::new()];
            while let Some(folder) = folders.pop() {
                let entries = if_found(fs::read_dir(self.root.join(&folder)))?;
                for entry in entries.into_iter().flatten() {
                    let entry = entry?;
                    let key = format!("{folder}{}", entry.file_name().to_string_lossy());
                    let is_wanted = key.starts_with(&prefix);
                    let is_blob = key != UNFINISHED && key != "lost+found";
                    if !is_blob || !(is_wanted || prefix.starts_with(&key)) {
                        continue;
                    }
                    match if_found(entry.metadata())? {
                        Some(it) if it.file_type().is_dir() => folders.push(key + "/"),
                        Some(it) if is_wanted => found.push(StoredBlob {
                            key,
                            bytes: it.len(),
                            age_s: it.modified()?.elapsed().unwrap_or_default().as_secs(),
                        }),
                        _ => {}
                    }
                }
            }
            Ok(found)
        })
        .await
    }

    pub(super) fn remove_directory(&self) -> io::Result<()> {
        fs::remove_dir(self.root.join(UNFINISHED))?;
        fs::remove_dir(&self.root)
    }

    fn path(&self, key: &str) -> Result<PathBuf, Error> {
        // This rejects absolute paths and `..`.
        bucket::path(key).map(|_| self.root.join(key))
    }
}

/// A file under its temporary name, which dropping it removes.
struct NewFile {
    disk: Arc<Disk>,
    file: File,
    path: PathBuf,
    target: PathBuf,
    marker: PathBuf,
    _guard: Option<OwnedRwLockReadGuard<()>>,
}

impl NewFile {
    fn commit(&self) -> io::Result<()> {
        self.file.sync_all()?;
        // Not synced: without its marker, an unused blob is only kept.
        File::create(&self.marker)?;
        let root: &Path = &self.disk.root;
        let parent = self.target.parent().unwrap_or(root);
        let locked = self.disk.directories.lock();
        fs::create_dir_all(parent)?;
        fs::rename(&self.path, &self.target)?;
        drop(locked);
        let mut directories = parent.ancestors().take_while(|it| it.starts_with(root));
        directories.try_for_each(|it| File::open(it)?.sync_all())
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if let Err(error) = if_found(fs::remove_file(&self.path)) {
            tracing::warn!(%error, "an unfinished blob stays on the disk until the next start");
        }
    }
}

struct DiskWriter {
    new: Arc<NewFile>,
    unsynced: usize,
}

impl Writer for DiskWriter {
    fn write(&mut self, chunk: Bytes) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let unsynced = self.unsynced + chunk.len();
            self.unsynced = unsynced % SYNC_BYTES;
            let new = self.new.clone();
            blocking(move || {
                (&new.file).write_all(&chunk)?;
                if unsynced >= SYNC_BYTES {
                    new.file.sync_data()?;
                }
                Ok(())
            })
            .await
        })
    }

    fn finish(self: Box<Self>) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async move { blocking(move || self.new.commit()).await })
    }

    fn abort(self: Box<Self>) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async move { Ok(()) })
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    let done = async { tokio::task::spawn_blocking(work).await? }.await;
    done.map_err(|error: io::Error| Error::unavailable(format!("the local disk failed: {error}")))
}

fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
