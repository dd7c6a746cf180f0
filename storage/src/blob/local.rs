//! Blobs on the local disk, which can move to a bucket while they are in use.
//!
//! Once there is a bucket, new blobs are written to it. An old blob is copied there, and only then deleted from the
//! disk. Every request therefore tries the disk first and the bucket second, and cannot miss a blob that moves in
//! between. The files that remain are the work that remains, so an interrupted move needs no record of its progress.
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use tokio::sync::RwLock;

use super::disk::Disk;
pub use super::disk::StoredBlob;
use super::{Blobs, ByteRange, Download, Error, Writer};

/// The blobs in one directory, which only one process may use at a time.
pub struct LocalBlobs {
    disk: Arc<Disk>,
    bucket: Arc<OnceLock<Arc<dyn Blobs>>>,
    /// Each writer to the disk holds a read lock.
    writers: Arc<RwLock<()>>,
    /// Each running backup holds a reference.
    backups: Arc<()>,
}

/// Marks a backup as running until it is dropped.
#[must_use]
pub struct BackupGuard {
    _reference: Arc<()>,
}

impl LocalBlobs {
    /// Prepares a new directory for [`LocalBlobs::open`].
    pub fn create_directory(directory: &Path) -> io::Result<()> {
        Disk::create_directory(directory)
    }

    /// Removes the directory after a move.
    ///
    /// # Errors
    /// When it is not empty, or is a mount point.
    pub fn remove_directory(&self) -> io::Result<()> {
        self.disk.remove_directory()
    }

    /// Removes the unfinished files of an earlier run.
    ///
    /// # Errors
    /// When the directory was not prepared, or cannot be written.
    pub fn open(directory: PathBuf) -> io::Result<Self> {
        let disk = Disk::new(directory);
        disk.clean()?;
        Ok(Self {
            disk,
            bucket: Arc::default(),
            writers: Arc::default(),
            backups: Arc::default(),
        })
    }

    /// Announces a backup that will copy blobs. Call this before reading the state that lists them.
    pub fn begin_backup(&self) -> BackupGuard {
        BackupGuard {
            _reference: Arc::clone(&self.backups),
        }
    }

    /// Returns whether a backup may still have to copy blobs that were replaced since it began.
    pub fn is_backup_running(&self) -> bool {
        Arc::strong_count(&self.backups) > 1
    }

    /// Writes new blobs to `bucket` from now on. Only the first call has an effect.
    pub fn begin_move(&self, bucket: Arc<dyn Blobs>) {
        self.bucket.get_or_init(|| bucket);
    }

    /// Returns whether [`LocalBlobs::begin_move`] was called.
    pub fn is_moving(&self) -> bool {
        self.bucket.get().is_some()
    }

    /// Returns the blobs on the disk, after waiting for those that are being written.
    pub async fn unmoved(&self) -> Result<Vec<StoredBlob>, Error> {
        if self.is_moving() {
            drop(self.writers.write().await);
        }
        self.disk.clone().list(String::new()).await
    }

    /// Checks that a file can be created. Blocks.
    ///
    /// # Errors
    /// When the disk is not mounted, is read-only, or has no free inode.
    pub fn probe(&self) -> io::Result<()> {
        self.disk.probe()
    }

    /// Returns the keys of the blobs that were written here and not confirmed since, with their age in seconds. Only
    /// such a blob is known to be left over from an interrupted upload if nothing references it.
    pub async fn unconfirmed(&self) -> Result<Vec<(String, u64)>, Error> {
        self.disk.unconfirmed().await
    }

    /// Records that the state has referenced the blob `key`.
    pub async fn confirm(&self, key: &str) -> Result<(), Error> {
        self.disk.confirm(key).await
    }

    /// Copies a blob to the bucket, and deletes it from the disk. Only one caller may move a given blob.
    ///
    /// # Errors
    /// When the move has not begun, or the disk or the bucket fails. The blob then stays on the disk.
    pub async fn move_blob(&self, key: &str, content_type: &str) -> Result<(), Error> {
        let no_bucket = || Error::unavailable("there is no bucket to move to");
        let bucket = self.bucket.get().ok_or_else(no_bucket)?;
        let Some(mut blob) = self.disk.read(key, ByteRange::Whole).await? else {
            return Ok(());
        };
        let mut writer = bucket.create(key, content_type).await?;
        while let Some(chunk) = blob.stream.try_next().await? {
            writer.write(chunk).await?;
        }
        writer.finish().await?;
        let stored = bucket.size(key).await;
        if stored != Ok(blob.bytes) && self.disk.read(key, ByteRange::Whole).await?.is_some() {
            let reason = format!("it stored {} of {} bytes", stored?, blob.bytes);
            return Err(Error::unavailable(reason));
        }
        if !self.disk.delete(key).await? {
            // The blob was deleted during the copy.
            bucket.delete(key).await?;
        }
        Ok(())
    }

    fn bucket_with(&self, key: &str) -> Result<&Arc<dyn Blobs>, Error> {
        let missing = || Error::NotFound { key: key.into() };
        self.bucket.get().ok_or_else(missing)
    }
}

impl Blobs for LocalBlobs {
    fn create<'a>(
        &'a self,
        key: &'a str,
        content_type: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn Writer>, Error>> {
        Box::pin(async move {
            // Before the check, so that `unmoved` cannot miss this writer. It fails only if there is a bucket.
            let guard = self.writers.clone().try_read_owned().ok();
            let Some(bucket) = self.bucket.get() else {
                return self.disk.create(key, guard).await;
            };
            drop(guard);
            bucket.create(key, content_type).await
        })
    }

    fn put<'a>(
        &'a self,
        key: &'a str,
        content_type: &'a str,
        body: Bytes,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let mut writer = self.create(key, content_type).await?;
            writer.write(body).await?;
            writer.finish().await
        })
    }

    fn read<'a>(
        &'a self,
        key: &'a str,
        wanted: ByteRange,
    ) -> BoxFuture<'a, Result<Download, Error>> {
        Box::pin(async move {
            match self.disk.read(key, wanted).await? {
                Some(download) => Ok(download),
                None => self.bucket_with(key)?.read(key, wanted).await,
            }
        })
    }

    fn size<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move {
            match self.disk.read(key, ByteRange::Whole).await? {
                Some(download) => Ok(download.bytes),
                None => self.bucket_with(key)?.size(key).await,
            }
        })
    }

    fn delete<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.disk.delete(key).await?;
            match self.bucket.get() {
                Some(bucket) => bucket.delete(key).await,
                None => Ok(()),
            }
        })
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<(String, u64), Error>> {
        let disk = self.disk.clone();
        let bucket = self.bucket.clone();
        let prefix = prefix.to_owned();
        let both = async move {
            let local = disk.list(prefix.clone()).await?;
            let keys: BTreeSet<_> = local.iter().map(|it| it.key.clone()).collect();
            let moved = stream::iter(bucket.get().map(|it| it.list(&prefix))).flatten();
            let moved = moved.try_filter(move |(key, _)| std::future::ready(!keys.contains(key)));
            let local: Vec<_> = local.into_iter().map(|it| Ok((it.key, it.age_s))).collect();
            Ok::<_, Error>(stream::iter(local).chain(moved))
        };
        stream::once(both).try_flatten().boxed()
    }

    fn silence(&self) -> std::time::Duration {
        self.bucket.get().map(|it| it.silence()).unwrap_or_default()
    }

    fn on_disk(&self) -> Option<&Self> {
        (!self.is_moving()).then_some(self)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;
    use crate::blob::memory::MemoryBlobs;

    async fn keys(blobs: &dyn Blobs, prefix: &str) -> Vec<String> {
        let listed = blobs.list(prefix).map_ok(|(key, _)| key);
        let mut keys: Vec<_> = listed.try_collect().await.unwrap();
        keys.sort();
        keys
    }

    async fn read(blobs: &dyn Blobs, key: &str, wanted: ByteRange) -> Vec<u8> {
        let chunks = blobs.read(key, wanted).await.unwrap().stream;
        chunks.try_collect::<Vec<_>>().await.unwrap().concat()
    }

    #[tokio::test]
    async fn blobs_stay_readable_at_every_step_of_a_move() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("blobs");
        assert!(LocalBlobs::open(dir.path().to_owned()).is_err());
        LocalBlobs::create_directory(&root).unwrap();
        let blobs = LocalBlobs::open(root.clone()).unwrap();
        let body: Bytes = (0..700_000_u32).map(|it| (it % 251) as u8).collect();
        for key in ["a/b/1", "a/bc/2", "a/d/gone"] {
            blobs.put(key, "", body.clone()).await.unwrap();
        }
        assert!(blobs.put("../outside", "", body.clone()).await.is_err());
        blobs.delete("a/d/gone").await.unwrap();
        assert!(!root.join("a/d").exists());
        let missing = blobs.size("a/d/gone").await;
        assert!(matches!(missing, Err(Error::NotFound { .. })));
        drop(blobs.create("a/aborted", "").await.unwrap());
        let mut late = blobs.create("a/late", "").await.unwrap();
        assert_eq!(keys(&blobs, "a/b/").await, ["a/b/1"]);

        let bucket = Arc::new(MemoryBlobs::new(8 << 20));
        blobs.begin_move(bucket.clone());
        blobs.put("a/new", "", body.clone()).await.unwrap();
        // The copy of an interrupted move.
        bucket.put("a/b/1", "", body.clone()).await.unwrap();
        assert!(blobs.writers.write().now_or_never().is_none());
        late.write(body.clone()).await.unwrap();
        late.finish().await.unwrap();
        let all = ["a/b/1", "a/bc/2", "a/late", "a/new"];
        for blob in blobs.unmoved().await.unwrap() {
            assert_eq!(keys(&blobs, "").await, all);
            for key in all {
                let part = read(&blobs, key, ByteRange::Bounded(5, 600_000)).await;
                assert!(part == body[5..=600_000], "{key}");
            }
            blobs.move_blob(&blob.key, "").await.unwrap();
        }
        assert!(blobs.unmoved().await.unwrap().is_empty());
        blobs.remove_directory().unwrap();
        assert_eq!(keys(&*bucket, "").await, all);
        assert!(read(&*bucket, "a/late", ByteRange::Whole).await == body);
    }
}
