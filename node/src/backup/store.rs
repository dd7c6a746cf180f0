//! Reads and writes the files of backups, in a directory or in a bucket.
//!
//! A file appears under its name only once it is complete and durable, in both.
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use storage::blob::{self, Blobs, ByteRange};
use tokio::fs::{self, File};
use tokio::io::AsyncWriteExt as _;
use tokio_util::io::ReaderStream;

use crate::backup::pace::Pace;
use crate::backup::place::BackupPlace;
use crate::backup::stored_file::{FileStream, StoredFile};
use crate::config::settings::S3Config;
use crate::data::bucket;
use crate::random;

const CHUNK_BYTES: usize = 1 << 20;
/// Files are synced in such steps, so that syncs of the Raft log on the same disk wait less.
const SYNC_BYTES: usize = 8 << 20;
/// A file that is read as a whole is never longer: a manifest, or a part of the log.
const WHOLE_BYTES_MAX: usize = 320 << 20;
/// The ending of a file that is being written.
const UNFINISHED: &str = ".new";
const CONTENT_TYPE: &str = "application/octet-stream";

/// An open [`BackupPlace`], or a folder in it. Names have `/` between their parts.
#[derive(Clone)]
pub(crate) enum BackupStore {
    Directory(PathBuf),
    Bucket {
        blobs: Arc<dyn Blobs>,
        folder: String,
    },
}

impl BackupStore {
    /// Opens a place. `s3` says how to reach the server of its bucket.
    ///
    /// # Errors
    /// When a setting or a key is missing. Whether the bucket answers is not known yet.
    pub(crate) fn open(place: &BackupPlace, s3: &S3Config) -> Result<Self> {
        Ok(match place {
            BackupPlace::Directory(path) => Self::Directory(path.clone()),
            BackupPlace::Bucket { bucket, folder } => {
                let s3 = S3Config {
                    bucket: bucket.clone(),
                    ..s3.clone()
                };
                Self::Bucket {
                    blobs: Arc::new(bucket::build(&s3)?),
                    folder: folder.clone(),
                }
            }
        })
    }

    /// Returns one of its folders.
    pub(crate) fn folder(&self, name: &str) -> Self {
        match self {
            Self::Directory(path) => Self::Directory(path.join(name)),
            Self::Bucket { blobs, folder } => Self::Bucket {
                blobs: blobs.clone(),
                folder: join(folder, name),
            },
        }
    }

    /// Returns the names of the files and folders in it, sorted.
    ///
    /// # Errors
    /// When the disk or the bucket does not answer.
    pub(crate) async fn names(&self) -> Result<BTreeSet<String>> {
        let mut names = BTreeSet::new();
        match self {
            Self::Directory(path) => {
                let all = all_names(path).await?.into_iter();
                names.extend(all.filter(|name| !name.ends_with(UNFINISHED)));
            }
            Self::Bucket { blobs, folder } => {
                let prefix = join(folder, "");
                let mut keys = blobs.list(&prefix);
                while let Some((key, _)) = keys.try_next().await? {
                    let name = key.strip_prefix(&prefix).unwrap_or_default();
                    let name = name.split('/').next().unwrap_or_default();
                    if !name.is_empty() {
                        names.insert(name.to_owned());
                    }
                }
            }
        }
        Ok(names)
    }

    /// Returns the bytes of a file; `None` if there is no such file.
    ///
    /// # Errors
    /// When the disk or the bucket does not answer.
    pub(crate) async fn read(&self, name: &str) -> Result<Option<FileStream>> {
        match self {
            Self::Directory(path) => read_file(&path.join(name)).await,
            Self::Bucket { blobs, folder } => {
                match blobs.read(&join(folder, name), ByteRange::Whole).await {
                    Ok(found) => Ok(Some(found.stream.err_into::<anyhow::Error>().boxed())),
                    Err(blob::Error::NotFound { .. }) => Ok(None),
                    Err(error) => Err(error.into()),
                }
            }
        }
    }

    /// Returns a short file as a whole; `None` if there is no such file.
    ///
    /// # Errors
    /// When it is too long, or the disk or the bucket does not answer.
    pub(crate) async fn read_whole(&self, name: &str) -> Result<Option<Bytes>> {
        let Some(mut chunks) = self.read(name).await? else {
            return Ok(None);
        };
        let mut whole = Vec::new();
        while let Some(chunk) = chunks.try_next().await? {
            whole.extend_from_slice(&chunk);
            ensure!(whole.len() <= WHOLE_BYTES_MAX, "{name} is too long");
        }
        Ok(Some(whole.into()))
    }

    /// Writes a file, complete or not at all.
    ///
    /// # Errors
    /// When `chunks` fail, or the disk or the bucket does.
    pub(crate) async fn write(
        &self,
        name: &str,
        mut chunks: impl Stream<Item = Result<Bytes>> + Send + Unpin,
    ) -> Result<()> {
        match self {
            Self::Directory(path) => write_file(&path.join(name), chunks).await,
            Self::Bucket { blobs, folder } => {
                let mut blob = blobs.create(&join(folder, name), CONTENT_TYPE).await?;
                while let Some(chunk) = chunks.try_next().await? {
                    blob.write(chunk).await?;
                }
                Ok(blob.finish().await?)
            }
        }
    }

    /// Writes a short file.
    ///
    /// # Errors
    /// As [`BackupStore::write`].
    pub(crate) async fn write_whole(&self, name: &str, bytes: Bytes) -> Result<()> {
        let chunks = futures_util::stream::iter([Ok(bytes)]);
        let written = self.write(name, chunks).await;
        written.with_context(|| format!("writing {name}"))
    }

    /// Deletes a file, if it exists.
    ///
    /// # Errors
    /// When the disk or the bucket does not answer.
    pub(crate) async fn delete(&self, name: &str) -> Result<()> {
        match self {
            Self::Directory(path) => {
                let path = path.join(name);
                match fs::remove_file(&path).await {
                    Err(error) if error.kind() != ErrorKind::NotFound => {
                        Err(error).with_context(|| format!("deleting {}", path.display()))
                    }
                    _ => Ok(()),
                }
            }
            Self::Bucket { blobs, folder } => Ok(blobs.delete(&join(folder, name)).await?),
        }
    }

    /// Deletes files in this folder whose writer was killed. No other writer may be at work. A bucket shows only
    /// complete files.
    ///
    /// # Errors
    /// When the disk fails.
    pub(crate) async fn delete_unfinished(&self) -> Result<()> {
        let Self::Directory(path) = self else {
            return Ok(());
        };
        let names = all_names(path).await?;
        for name in names.iter().filter(|name| name.ends_with(UNFINISHED)) {
            self.delete(name).await?;
        }
        Ok(())
    }

    /// Reads a file and compares it with its checksum.
    ///
    /// # Errors
    /// When it is missing or damaged, or cannot be read.
    pub(crate) async fn check(&self, file: &StoredFile, pace: &Pace) -> Result<()> {
        let name = file.name();
        let Some(chunks) = self.read(&name).await? else {
            bail!("{name} is missing in the backup");
        };
        let found = StoredFile::measure(&file.path, chunks, pace).await?;
        ensure!(
            found == *file,
            "{name} is damaged: its bytes do not fit its name"
        );
        Ok(())
    }

    /// Returns whether `file` is there and can be used again. In a directory its bytes are compared, because
    /// a damaged file would damage all later backups. Bytes in a bucket cost money to read, so there only the
    /// size is compared; a restore compares all.
    ///
    /// # Errors
    /// When the disk or the bucket does not answer.
    pub(crate) async fn holds(&self, file: &StoredFile, pace: &Pace) -> Result<bool> {
        match self {
            Self::Directory(_) => {
                let Some(chunks) = self.read(&file.name()).await? else {
                    return Ok(false);
                };
                let found = StoredFile::measure(&file.path, chunks, pace).await?;
                Ok(found == *file)
            }
            Self::Bucket { blobs, folder } => match blobs.size(&join(folder, &file.name())).await {
                Ok(bytes) => Ok(bytes == file.bytes),
                Err(blob::Error::NotFound { .. }) => Ok(false),
                Err(error) => Err(error.into()),
            },
        }
    }
}

/// Returns all names in a directory; none if it is missing.
async fn all_names(path: &Path) -> Result<Vec<String>> {
    let what = || format!("listing {}", path.display());
    let mut entries = match fs::read_dir(path).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.with_context(what)?,
    };
    let mut names = Vec::new();
    while let Some(entry) = entries.next_entry().await.with_context(what)? {
        names.push(entry.file_name().to_string_lossy().into_owned());
    }
    Ok(names)
}

/// Returns the bytes of a file on this disk; `None` if there is no such file.
///
/// # Errors
/// When the disk fails.
pub(crate) async fn read_file(path: &Path) -> Result<Option<FileStream>> {
    let shown = path.display().to_string();
    let file = match File::open(path).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        file => file.with_context(|| format!("opening {shown}"))?,
    };
    let chunks = ReaderStream::with_capacity(file, CHUNK_BYTES);
    let chunks = chunks.map(move |chunk| chunk.with_context(|| format!("reading {shown}")));
    Ok(Some(chunks.boxed()))
}

/// Writes a file on this disk durably, and the directories above it.
///
/// # Errors
/// When `chunks` fail, or the disk does.
pub(crate) async fn write_file(
    path: &Path,
    mut chunks: impl Stream<Item = Result<Bytes>> + Send + Unpin,
) -> Result<()> {
    let (Some(directory), Some(name)) = (path.parent(), path.file_name()) else {
        bail!("{} is no path of a file", path.display());
    };
    let what = || format!("writing {}", path.display());
    fs::create_dir_all(directory).await.with_context(what)?;
    // Another node may write the same file at the same time.
    let number = u64::from_ne_bytes(random::bytes());
    let name = name.to_string_lossy();
    let new = directory.join(format!("{name}.{number:016x}{UNFINISHED}"));
    let mut file = File::create(&new).await.with_context(what)?;
    let mut unsynced = 0;
    while let Some(chunk) = chunks.try_next().await? {
        file.write_all(&chunk).await.with_context(what)?;
        unsynced += chunk.len();
        if unsynced >= SYNC_BYTES {
            unsynced = 0;
            file.sync_data().await.with_context(what)?;
        }
    }
    file.flush().await.with_context(what)?;
    file.sync_all().await.with_context(what)?;
    fs::rename(&new, path).await.with_context(what)?;
    let directory = File::open(directory).await.with_context(what)?;
    directory.sync_all().await.with_context(what)
}

fn join(folder: &str, name: &str) -> String {
    if folder.is_empty() {
        return name.to_owned();
    }
    format!("{folder}/{name}")
}

#[cfg(test)]
mod tests {
    use futures_util::stream;
    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn two_nodes_may_write_the_same_file_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let store = &BackupStore::Directory(dir.path().to_owned());
        let (chunks, waiting) = mpsc::channel::<Result<Bytes>>(1);
        let waiting = stream::unfold(waiting, |mut waiting| async move {
            let chunk = waiting.recv().await?;
            Some((chunk, waiting))
        });
        let slow = store.write("files/a", waiting.boxed());
        let quick = async move {
            chunks.send(Ok(Bytes::from_static(b"ab"))).await.unwrap();
            // There is room for the next one once the slow writer has opened its file.
            let next = chunks.reserve().await.unwrap();
            let whole = Bytes::from_static(b"abcd");
            store.write_whole("files/a", whole).await.unwrap();
            next.send(Ok(Bytes::from_static(b"cd")));
        };
        let (slow, ()) = tokio::join!(slow, quick);
        slow.unwrap();
        let read = store.read_whole("files/a").await.unwrap();
        assert_eq!(read.as_deref(), Some(&b"abcd"[..]));
        let names = all_names(&dir.path().join("files")).await.unwrap();
        assert_eq!(names, ["a"]);
    }
}
