//! Whether this node's bucket is the site's, and the client that acts on it. `yin_backup::site_bucket` decides.
//!
//! Uploads, media jobs, sweeps and backups all use that client. So none of them can change another bucket, or take a
//! file for lost because another bucket lacks it.
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use storage::blob::local::LocalBlobs;
use storage::blob::{Blobs, ByteRange, Download, Error, Writer};
use tokio::sync::watch;

use super::MonitoredBucket;
use crate::directory::{DataDirectory, StoredIdentity};

/// How long a request waits for the first check after a start.
const CHECK_WAIT: Duration = Duration::from_secs(10);
/// The data directories of earlier feature levels do not record their bucket.
const RECORDED_FROM_LEVEL: u32 = 13;

/// What a node knows about the identity of its bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Standing {
    /// Not checked since the start. The node is new, or its settings name another bucket than before.
    Unknown,
    /// Not checked since the start, but the settings are unchanged. That suffices for reading.
    #[default]
    Presumed,
    /// The bucket is the site's, or the videos are on the local disk.
    Confirmed,
    /// It is another bucket, or the node cannot tell. The text gives the cause and the remedy.
    Doubted(String),
}

impl Standing {
    /// Returns whether a file that the bucket lacks is missing from the site.
    #[must_use]
    pub fn is_authoritative(&self) -> bool {
        matches!(self, Self::Presumed | Self::Confirmed)
    }
}

impl MonitoredBucket {
    /// Reads the findings of earlier runs, and derives the initial standing from them.
    pub fn load_findings(&self, directory: &DataDirectory, identity: &StoredIdentity) {
        self.integrity.load(directory);
        if identity.is_established && identity.level < RECORDED_FROM_LEVEL && !self.is_local() {
            let mut record = self.integrity.record.lock();
            record.bucket.get_or_insert_with(|| self.location());
        }
        let standing = if self.is_local() {
            Standing::Confirmed
        } else if self.is_recorded() {
            Standing::Presumed
        } else {
            Standing::Unknown
        };
        self.integrity.standing.send_replace(standing);
    }

    /// Returns whether this node may store and delete files.
    pub fn is_confirmed(&self) -> bool {
        *self.integrity.standing.borrow() == Standing::Confirmed
    }

    /// Returns whether the settings name the bucket that this node last found to be the site's.
    pub fn is_unchanged(&self) -> bool {
        self.is_confirmed() || self.is_recorded()
    }

    /// Returns whether this node has ever used a bucket as the site's.
    pub fn had_another(&self) -> bool {
        self.integrity.record.lock().bucket.is_some()
    }

    /// Records that the bucket is the site's. If it replaces another one, all files will be looked for.
    pub fn confirm(&self, directory: &DataDirectory) {
        if self.is_confirmed() {
            return;
        }
        let location = self.location();
        let mut record = self.integrity.record.lock();
        record.needs_audit |= record.bucket.as_ref().is_some_and(|it| *it != location);
        record.bucket = Some(location);
        drop(record);
        if let Err(error) = self.integrity.save(directory) {
            tracing::warn!(
                error = format!("{error:#}"),
                "the confirmed bucket will be recorded later"
            );
        }
        self.integrity.standing.send_replace(Standing::Confirmed);
        tracing::info!("the bucket is the site's");
    }

    /// Stops all changes to the bucket. `warning` is for `yin status`.
    pub fn doubt(&self, warning: String) {
        let standing = Standing::Doubted(warning.clone());
        let previous = self.integrity.standing.send_replace(standing);
        if !matches!(previous, Standing::Doubted(_)) {
            tracing::error!("{warning}");
        }
    }

    /// Records that the bucket is not the site's, so that it needs a new proof even with unchanged settings.
    pub fn disown(&self) {
        if self.is_recorded() {
            self.integrity.record.lock().bucket = Some(String::new());
        }
    }

    fn is_recorded(&self) -> bool {
        let location = Some(self.location());
        self.integrity.record.lock().bucket == location
    }
}

/// Writes and deletes only in a confirmed bucket. Reads from any, because a key always has the same content.
#[derive(Clone)]
pub(super) struct GuardedBlobs {
    pub(super) inner: Arc<dyn Blobs>,
    pub(super) standing: watch::Receiver<Standing>,
}

impl GuardedBlobs {
    async fn wait_for(&self, suffices: fn(&Standing) -> bool) -> Result<(), Error> {
        let mut standing = self.standing.clone();
        let decided = standing.wait_for(|it| suffices(it) || matches!(it, Standing::Doubted(_)));
        // After a timeout, the standing is still undecided.
        drop(tokio::time::timeout(CHECK_WAIT, decided).await);
        match &*self.standing.borrow() {
            standing if suffices(standing) => Ok(()),
            Standing::Doubted(reason) => Err(Error::Rejected {
                reason: reason.clone(),
            }),
            _ => Err(Error::Unavailable {
                reason: "this node has not yet confirmed that its bucket is the site's".to_owned(),
            }),
        }
    }

    /// Passes "not found" on only if the bucket is the site's.
    async fn checked<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        if matches!(result, Err(Error::NotFound { .. })) {
            self.wait_for(Standing::is_authoritative).await?;
        }
        result
    }
}

impl Blobs for GuardedBlobs {
    fn create<'a>(
        &'a self,
        key: &'a str,
        content_type: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn Writer>, Error>> {
        Box::pin(async move {
            self.check_writable().await?;
            self.inner.create(key, content_type).await
        })
    }

    fn put<'a>(
        &'a self,
        key: &'a str,
        content_type: &'a str,
        body: Bytes,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.check_writable().await?;
            self.inner.put(key, content_type, body).await
        })
    }

    fn read<'a>(
        &'a self,
        key: &'a str,
        wanted: ByteRange,
    ) -> BoxFuture<'a, Result<Download, Error>> {
        Box::pin(async move { self.checked(self.inner.read(key, wanted).await).await })
    }

    fn size<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move { self.checked(self.inner.size(key).await).await })
    }

    fn delete<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.check_writable().await?;
            self.inner.delete(key).await
        })
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<(String, u64), Error>> {
        let guarded = self.clone();
        let prefix = prefix.to_owned();
        let listing = async move {
            guarded.wait_for(Standing::is_authoritative).await?;
            Ok::<_, Error>(guarded.inner.list(&prefix))
        };
        stream::once(listing).try_flatten().boxed()
    }

    fn check_writable(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(self.wait_for(|it| *it == Standing::Confirmed))
    }

    fn on_disk(&self) -> Option<&LocalBlobs> {
        self.inner.on_disk()
    }

    fn silence(&self) -> Duration {
        self.inner.silence()
    }
}

#[cfg(test)]
mod tests {
    use storage::blob::memory::MemoryBlobs;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_confirmed_bucket_is_changed() {
        for (standing, may_write, may_miss) in [
            (Standing::Unknown, false, false),
            (Standing::Doubted(String::new()), false, false),
            (Standing::Presumed, false, true),
            (Standing::Confirmed, true, true),
        ] {
            let inner = Arc::new(MemoryBlobs::new(1 << 20));
            inner.put("a/old", "", "x".into()).await.unwrap();
            let (_sender, standing) = watch::channel(standing);
            let blobs = GuardedBlobs { inner, standing };
            assert_eq!(blobs.size("a/old").await, Ok(1));
            let missing = blobs.size("a/none").await;
            assert_eq!(matches!(missing, Err(Error::NotFound { .. })), may_miss);
            assert_eq!(blobs.list("a/").try_next().await.is_ok(), may_miss);
            assert_eq!(blobs.create("a/1", "").await.is_ok(), may_write);
            assert_eq!(blobs.put("a/2", "", "x".into()).await.is_ok(), may_write);
            assert_eq!(blobs.delete("a/old").await.is_ok(), may_write);
        }
    }
}
