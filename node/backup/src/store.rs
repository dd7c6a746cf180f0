//! Reads and writes the files of backups, in a directory or in a bucket, with optional encryption.
//!
//! A file appears under its name only once it is complete and durable.
mod access;

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use storage::blob::bucket::S3Bucket;
use storage::blob::{self, Blobs as _, ByteRange};
use tokio::fs::{self, File};
use tokio::io::AsyncWriteExt as _;
use tokio_util::io::ReaderStream;
use yin_data::random;

pub use self::access::BackupAccess;
use crate::encryption::{BackupKey, MAGIC};
use crate::stored_file::{Checksum, FileStream, StoredFile};
use crate::throttle::Throttle;

const CHUNK_BYTES: usize = 1 << 20;
/// Files are synced in such steps, so that syncs of the Raft log on the same disk wait less.
const SYNC_BYTES: usize = 8 << 20;
/// The limit for a file that is read as a whole: a manifest, or a segment of the log.
const WHOLE_BYTES_MAX: usize = 320 << 20;
/// The suffix of a file that is being written.
const UNFINISHED: &str = ".new";
const CONTENT_TYPE: &str = "application/octet-stream";

/// An open backup location, or a folder in it. Names have `/` between their parts.
#[derive(Clone)]
pub struct BackupStore {
    backend: Backend,
    key: Option<Arc<BackupKey>>,
}

#[derive(Clone)]
enum Backend {
    Directory(PathBuf),
    Bucket { blobs: S3Bucket, folder: String },
}

impl BackupStore {
    #[cfg(test)]
    pub(crate) fn in_directory(path: &Path) -> Self {
        let backend = Backend::Directory(path.to_owned());
        Self { backend, key: None }
    }

    /// Returns one of its folders.
    pub fn folder(&self, name: &str) -> Self {
        let backend = match &self.backend {
            Backend::Directory(path) => Backend::Directory(path.join(name)),
            Backend::Bucket { blobs, folder } => Backend::Bucket {
                blobs: blobs.clone(),
                folder: join(folder, name),
            },
        };
        let key = self.key.clone();
        Self { backend, key }
    }

    /// Returns its path; `None` in a bucket.
    pub(crate) fn directory(&self) -> Option<&Path> {
        match &self.backend {
            Backend::Directory(path) => Some(path),
            Backend::Bucket { .. } => None,
        }
    }

    /// Returns the fingerprint of the key with which new files are encrypted, if they are.
    pub(crate) fn key_fingerprint(&self) -> Option<String> {
        self.key.as_ref().map(|key| key.fingerprint.clone())
    }

    /// Returns the names of the files and folders in it, sorted.
    pub(crate) async fn names(&self) -> Result<BTreeSet<String>> {
        Ok(match &self.backend {
            Backend::Directory(path) => {
                let all = all_names(path).await?.into_iter();
                all.filter(|name| !name.ends_with(UNFINISHED)).collect()
            }
            Backend::Bucket { blobs, folder } => {
                BTreeSet::from_iter(blobs.children(&join(folder, "")).await?)
            }
        })
    }

    /// Returns the names of the files in it that begin with `start`.
    pub(crate) async fn names_from(&self, start: &str) -> Result<BTreeSet<String>> {
        let Backend::Bucket { blobs, folder } = &self.backend else {
            return Ok(self
                .names()
                .await?
                .into_iter()
                .filter(|it| it.starts_with(start))
                .collect());
        };
        let name_at = join(folder, "").len();
        let keys = blobs.list(&join(folder, start));
        Ok(keys
            .map_ok(|(key, _)| key[name_at..].to_owned())
            .try_collect()
            .await?)
    }

    /// Returns the names in one of its folders that `parse` accepts.
    pub(crate) async fn parse_names<T, C: FromIterator<T>>(
        &self,
        folder: &str,
        parse: fn(&str) -> Option<T>,
    ) -> Result<C> {
        let names = self.folder(folder).names().await?;
        Ok(names.iter().filter_map(|name| parse(name)).collect())
    }

    /// Returns the plaintext of a file, and whether it is stored encrypted; `None` if there is no such file.
    ///
    /// # Errors
    /// When the key is missing or wrong, or the disk or the bucket fails.
    pub(crate) async fn open_file(&self, name: &str) -> Result<Option<(FileStream, bool)>> {
        let stored = match &self.backend {
            Backend::Directory(path) => read_file(&path.join(name)).await?,
            Backend::Bucket { blobs, folder } => {
                match blobs.read(&join(folder, name), ByteRange::Whole).await {
                    Ok(found) => Some(found.stream.err_into::<anyhow::Error>().boxed()),
                    Err(blob::Error::NotFound { .. }) => None,
                    Err(error) => return Err(error.into()),
                }
            }
        };
        let Some(mut rest) = stored.map(|chunks| chunks.fuse()) else {
            return Ok(None);
        };
        let mut head = Vec::new();
        while head.len() < MAGIC.len()
            && let Some(chunk) = rest.try_next().await?
        {
            head.extend_from_slice(&chunk);
        }
        let is_encrypted = head.starts_with(MAGIC);
        let chunks = stream::iter([Ok(head.into())]).chain(rest).boxed();
        match (is_encrypted, self.key.clone()) {
            (false, _) => Ok(Some((chunks, false))),
            (true, Some(key)) => Ok(Some((key.decrypt(name, chunks).await?, true))),
            (true, None) => bail!(
                "{name} is encrypted, and no key is configured: set key_file in the section [backup] of the \
                 configuration file, or pass --key-file"
            ),
        }
    }

    /// Returns the plaintext of a file.
    ///
    /// # Errors
    /// As [`BackupStore::open_file`]. Also when the file is missing.
    pub(crate) async fn read(&self, name: &str) -> Result<FileStream> {
        let opened = self.open_file(name).await?;
        Ok(opened
            .with_context(|| format!("{name} is missing in the backup location"))?
            .0)
    }

    /// Returns a short file as a whole.
    ///
    /// # Errors
    /// As [`BackupStore::read`]. Also when the file is too long.
    pub(crate) async fn read_whole(&self, name: &str) -> Result<Bytes> {
        let mut chunks = self.read(name).await?;
        let mut whole = Vec::new();
        while let Some(chunk) = chunks.try_next().await? {
            whole.extend_from_slice(&chunk);
            ensure!(whole.len() <= WHOLE_BYTES_MAX, "{name} is too long");
        }
        Ok(whole.into())
    }

    /// Returns a short file whose checksum must begin with the digits `sha256`.
    ///
    /// # Errors
    /// As [`BackupStore::read_whole`]. Also when the file is corrupt.
    pub(crate) async fn read_checked(&self, name: &str, sha256: &str) -> Result<Bytes> {
        let bytes = self.read_whole(name).await?;
        ensure!(
            Checksum::of(&bytes).starts_with(sha256),
            "{name} is corrupt: checksum mismatch"
        );
        Ok(bytes)
    }

    /// Reads a file and compares it with its checksum.
    pub(crate) async fn check(&self, file: &StoredFile, throttle: &Throttle) -> Result<()> {
        let name = file.name();
        let found = StoredFile::measure(&file.path, self.read(&name).await?, throttle).await?;
        ensure!(found == *file, "{name} is corrupt: checksum mismatch");
        Ok(())
    }

    /// Checks that a file is not truncated, without reading it. Encryption only adds bytes.
    ///
    /// # Errors
    /// When it is missing or too short, or the disk or the bucket fails.
    pub(crate) async fn check_size(&self, file: &StoredFile) -> Result<()> {
        let name = file.name();
        let bytes = self.size(&name).await?;
        // age adds a header of more than 100 bytes, and 16 bytes to each chunk of 64 KiB.
        let is_whole =
            bytes == file.bytes || bytes > file.bytes + 100 + 16 * file.bytes.div_ceil(1 << 16);
        ensure!(is_whole, "{name} is truncated");
        Ok(())
    }

    /// Returns the stored size of a file in bytes.
    pub(crate) async fn size(&self, name: &str) -> Result<u64> {
        Ok(match &self.backend {
            Backend::Directory(path) => fs::metadata(path.join(name)).await?.len(),
            Backend::Bucket { blobs, folder } => blobs.size(&join(folder, name)).await?,
        })
    }

    /// Writes a file, completely or not at all. The caller must read it back.
    ///
    /// # Errors
    /// When `chunks` fail, or the disk or the bucket does.
    pub(crate) async fn write(
        &self,
        name: &str,
        chunks: BoxStream<'_, Result<Bytes>>,
    ) -> Result<()> {
        let mut chunks = match &self.key {
            Some(key) => key.encrypt(chunks)?,
            None => chunks,
        };
        match &self.backend {
            Backend::Directory(path) => write_file(&path.join(name), chunks).await,
            Backend::Bucket { blobs, folder } => {
                let mut blob = blobs.create(&join(folder, name), CONTENT_TYPE).await?;
                while let Some(chunk) = chunks.try_next().await? {
                    blob.write(chunk).await?;
                }
                Ok(blob.finish().await?)
            }
        }
    }

    /// Writes a short file, and reads it back.
    ///
    /// # Errors
    /// As [`BackupStore::write`]. Also when other bytes come back; then the file is deleted, if possible.
    pub(crate) async fn write_whole(&self, name: &str, bytes: Bytes) -> Result<()> {
        let written = self
            .write(name, stream::iter([Ok(bytes.clone())]).boxed())
            .await;
        written.with_context(|| format!("writing {name}"))?;
        let read = self.read_whole(name).await;
        if read.with_context(|| format!("reading {name} back"))? != bytes {
            self.discard(name).await;
            bail!("{name} was read back with other contents than were written");
        }
        Ok(())
    }

    /// Deletes a file, if it exists.
    pub(crate) async fn delete(&self, name: &str) -> Result<()> {
        let deleted = match &self.backend {
            Backend::Directory(path) => match fs::remove_file(path.join(name)).await {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    Err(anyhow::Error::from(error))
                }
                _ => Ok(()),
            },
            Backend::Bucket { blobs, folder } => {
                blobs.delete(&join(folder, name)).await.map_err(Into::into)
            }
        };
        deleted.with_context(|| format!("deleting {name}"))
    }

    /// Deletes a file that nothing needs. A failure is only logged, because a location may forbid deletion.
    pub(crate) async fn discard(&self, name: &str) {
        if let Err(error) = self.delete(name).await {
            tracing::warn!(
                error = format!("{error:#}"),
                "could not delete an unused file from the backup location"
            );
        }
    }

    /// Deletes files in this folder whose writer was killed. No other writer may be at work. A bucket shows only
    /// complete files.
    pub(crate) async fn delete_unfinished(&self) -> Result<()> {
        let Some(path) = self.directory() else {
            return Ok(());
        };
        let names = all_names(path).await?;
        for name in names.iter().filter(|name| name.ends_with(UNFINISHED)) {
            self.delete(name).await?;
        }
        Ok(())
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
        bail!("{} is not a file path", path.display());
    };
    let what = || format!("writing {}", path.display());
    let created = directory
        .ancestors()
        .take_while(|it| matches!(it.try_exists(), Ok(false)))
        .count();
    fs::create_dir_all(directory).await.with_context(what)?;
    // Another node may write the same file at the same time.
    let number = u64::from_ne_bytes(random::bytes());
    let name = name.to_string_lossy();
    let new = directory.join(format!("{name}.{number:016x}{UNFINISHED}"));
    let mut file = File::create(&new).await.with_context(what)?;
    let _partial = PartialFile(&new);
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
    for directory in directory.ancestors().take(created + 1) {
        let directory = File::open(directory.join(".")).await.with_context(what)?;
        directory.sync_all().await.with_context(what)?;
    }
    Ok(())
}

/// Removes the file unless it was renamed, so that repeated failures do not fill the disk.
struct PartialFile<'a>(&'a Path);

impl Drop for PartialFile<'_> {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_file(self.0)
            && error.kind() != ErrorKind::NotFound
        {
            tracing::warn!(%error, "could not delete an incomplete file");
        }
    }
}

fn join(folder: &str, name: &str) -> String {
    if folder.is_empty() {
        return name.to_owned();
    }
    format!("{folder}/{name}")
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;
    use yin_data::backup_location::BackupLocation;

    use super::*;

    #[tokio::test]
    async fn two_nodes_may_write_the_same_file_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let store = &BackupStore::in_directory(dir.path());
        let (chunks, waiting) = mpsc::channel::<Result<Bytes>>(1);
        let waiting = stream::unfold(waiting, |mut waiting| async move {
            let chunk = waiting.recv().await?;
            Some((chunk, waiting))
        });
        let slow = store.write("files/a", waiting.boxed());
        let quick = async move {
            chunks.send(Ok(Bytes::from_static(b"ab"))).await.unwrap();
            // There is space for the next one once the slow writer has opened its file.
            let next = chunks.reserve().await.unwrap();
            let whole = Bytes::from_static(b"abcd");
            store.write_whole("files/a", whole).await.unwrap();
            next.send(Ok(Bytes::from_static(b"cd")));
        };
        let (slow, ()) = tokio::join!(slow, quick);
        slow.unwrap();
        let read = store.read_whole("files/a").await.unwrap();
        assert_eq!(read, "abcd");
        let names = all_names(&dir.path().join("files")).await.unwrap();
        assert_eq!(names, ["a"]);
    }

    #[tokio::test]
    async fn an_encrypted_file_needs_its_key_and_all_its_bytes() {
        let dir = tempfile::tempdir().unwrap();
        let [right, wrong] = ["right", "wrong"].map(|name| {
            let mut access = BackupAccess::default();
            let path = dir.path().join(name);
            BackupKey::generate(&path).unwrap();
            assert!(
                BackupKey::generate(&path).is_err(),
                "a key is never replaced"
            );
            access.backup.key_file = Some(path);
            access
                .open(&BackupLocation::Directory(dir.path().to_owned()))
                .unwrap()
        });
        // Two whole chunks of the format, each with a tag of 16 bytes.
        let plain = Bytes::from(b"password".repeat(16_384));
        right.write_whole("empty", Bytes::new()).await.unwrap();
        right.write_whole("a", plain).await.unwrap();
        let stored = std::fs::read(dir.path().join("a")).unwrap();
        assert!(!stored.windows(8).any(|it| it == b"password"));
        std::fs::write(dir.path().join("cut"), &stored[..stored.len() - 65_552]).unwrap();
        for (store, name, expected) in [
            (wrong, "a", "wrong key"),
            (
                BackupStore::in_directory(dir.path()),
                "a",
                "no key is configured",
            ),
            (right, "cut", "corrupt"),
        ] {
            let error = store.read_whole(name).await.unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
