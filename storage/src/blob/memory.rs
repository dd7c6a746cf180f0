//! An in-memory bucket with fault injection, for tests and simulations.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::bucket::path;
use super::{Blobs, ByteRange, Download, Error, Writer};

/// Size of the pieces that a reader gets.
const PIECE_BYTES: usize = 64 << 10;

/// A bucket in memory. Clones share it. It uses tokio's clock, also a paused one.
#[derive(Clone)]
pub struct MemoryBlobs {
    inner: Arc<Mutex<MemoryBlobsInner>>,
}

struct MemoryBlobsInner {
    blobs: BTreeMap<String, Blob>,
    /// The size of all blobs and unfinished uploads.
    bytes: usize,
    bytes_max: usize,
    open_uploads: usize,
    is_down: bool,
    is_rejecting: bool,
    is_over_quota: bool,
    slowness: Duration,
    failures: usize,
}

#[derive(Clone)]
struct Blob {
    content_type: String,
    body: Bytes,
    since: Instant,
}

impl MemoryBlobs {
    /// Holds at most `bytes_max` bytes, then responds like a full store.
    #[must_use]
    pub fn new(bytes_max: usize) -> Self {
        let inner = MemoryBlobsInner {
            blobs: BTreeMap::new(),
            bytes: 0,
            bytes_max,
            open_uploads: 0,
            is_down: false,
            is_rejecting: false,
            is_over_quota: false,
            slowness: Duration::ZERO,
            failures: 0,
        };
        Self {
            inner: Arc::new(Mutex::new(inner)),
        }
    }

    /// Makes all requests fail, as if no server listened.
    pub fn set_down(&self, is_down: bool) {
        self.lock().is_down = is_down;
    }

    /// Makes the store reject all requests, as with wrong keys.
    pub fn set_rejecting(&self, is_rejecting: bool) {
        self.lock().is_rejecting = is_rejecting;
    }

    /// Makes the store reject all writes, even empty ones.
    pub fn set_over_quota(&self, is_over_quota: bool) {
        self.lock().is_over_quota = is_over_quota;
    }

    /// Makes every request wait this long.
    pub fn set_slow(&self, slowness: Duration) {
        self.lock().slowness = slowness;
    }

    /// Makes the next `requests` requests fail, as with a 5xx.
    pub fn fail_next(&self, requests: usize) {
        self.lock().failures = requests;
    }

    #[must_use]
    pub fn keys(&self) -> Vec<String> {
        self.lock().blobs.keys().cloned().collect()
    }

    #[must_use]
    pub fn content_type(&self, key: &str) -> Option<String> {
        self.lock()
            .blobs
            .get(key)
            .map(|blob| blob.content_type.clone())
    }

    /// Returns the number of uploads that are neither finished nor aborted.
    #[must_use]
    pub fn open_uploads(&self) -> usize {
        self.lock().open_uploads
    }

    fn lock(&self) -> MutexGuard<'_, MemoryBlobsInner> {
        self.inner.lock()
    }

    /// Applies the simulated faults. Every request calls this first.
    async fn simulate_faults(&self) -> Result<(), Error> {
        let slowness = self.lock().slowness;
        if !slowness.is_zero() {
            tokio::time::sleep(slowness).await;
        }
        let mut inner = self.lock();
        if inner.is_down {
            return Err(Error::unavailable("nobody listens"));
        }
        if inner.failures > 0 {
            inner.failures -= 1;
            return Err(Error::unavailable("internal server error (500)"));
        }
        if inner.is_rejecting {
            return Err(Error::Rejected {
                reason: "AccessDenied (403): no".into(),
            });
        }
        Ok(())
    }

    async fn find(&self, key: &str) -> Result<Blob, Error> {
        path(key)?;
        self.simulate_faults().await?;
        self.lock()
            .blobs
            .get(key)
            .cloned()
            .ok_or_else(|| Error::NotFound { key: key.into() })
    }
}

impl MemoryBlobsInner {
    fn reserve(&mut self, bytes: usize) -> Result<(), Error> {
        if self.is_over_quota {
            return Err(Error::Rejected {
                reason: "QuotaExceeded (403): the quota is reached".into(),
            });
        }
        if self.bytes_max - self.bytes < bytes {
            return Err(Error::unavailable("it is full"));
        }
        self.bytes += bytes;
        Ok(())
    }

    /// The caller has reserved the body's bytes.
    fn store(&mut self, key: &str, content_type: &str, body: Bytes) {
        let blob = Blob {
            content_type: content_type.into(),
            body,
            since: Instant::now(),
        };
        if let Some(replaced) = self.blobs.insert(key.into(), blob) {
            self.bytes -= replaced.body.len();
        }
    }
}

impl Blobs for MemoryBlobs {
    fn create<'a>(
        &'a self,
        key: &'a str,
        content_type: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn Writer>, Error>> {
        Box::pin(async move {
            path(key)?;
            self.lock().open_uploads += 1;
            Ok(Box::new(MemoryUpload {
                blobs: self.clone(),
                key: key.into(),
                content_type: content_type.into(),
                body: BytesMut::new(),
            }) as Box<dyn Writer>)
        })
    }

    fn put<'a>(
        &'a self,
        key: &'a str,
        content_type: &'a str,
        body: Bytes,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            path(key)?;
            self.simulate_faults().await?;
            let mut inner = self.lock();
            inner.reserve(body.len())?;
            inner.store(key, content_type, body);
            Ok(())
        })
    }

    fn read<'a>(
        &'a self,
        key: &'a str,
        wanted: ByteRange,
    ) -> BoxFuture<'a, Result<Download, Error>> {
        Box::pin(async move {
            let body = self.find(key).await?.body;
            let bytes = body.len() as u64;
            let range = wanted.of(bytes);
            let place = |at: u64| usize::try_from(at).expect("within a body in memory");
            let mut rest = body.slice(place(range.start)..place(range.end));
            let pieces = stream::iter(std::iter::from_fn(move || {
                let piece = rest.split_to(rest.len().min(PIECE_BYTES));
                (!piece.is_empty()).then_some(Ok(piece))
            }));
            Ok(Download {
                bytes,
                range,
                stream: pieces.boxed(),
            })
        })
    }

    fn size<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move { Ok(self.find(key).await?.body.len() as u64) })
    }

    fn delete<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            path(key)?;
            self.simulate_faults().await?;
            let mut inner = self.lock();
            if let Some(blob) = inner.blobs.remove(key) {
                inner.bytes -= blob.body.len();
            }
            Ok(())
        })
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<(String, u64), Error>> {
        let blobs = self.clone();
        let prefix = prefix.to_owned();
        let listed = async move {
            if let Err(error) = blobs.simulate_faults().await {
                return vec![Err(error)];
            }
            let inner = blobs.lock();
            let under = inner
                .blobs
                .range(prefix.clone()..)
                .take_while(|(key, _)| key.starts_with(&prefix));
            under
                .map(|(key, blob)| Ok((key.clone(), blob.since.elapsed().as_secs())))
                .collect()
        };
        listed.map(stream::iter).flatten_stream().boxed()
    }
}

struct MemoryUpload {
    blobs: MemoryBlobs,
    key: String,
    content_type: String,
    body: BytesMut,
}

impl MemoryUpload {
    fn arrive(&mut self) {
        let body = std::mem::take(&mut self.body).freeze();
        self.blobs.lock().store(&self.key, &self.content_type, body);
    }
}

impl Writer for MemoryUpload {
    fn write(&mut self, chunk: Bytes) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            self.blobs.simulate_faults().await?;
            self.blobs.lock().reserve(chunk.len())?;
            self.body.extend_from_slice(&chunk);
            Ok(())
        })
    }

    fn finish(mut self: Box<Self>) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async move {
            self.blobs.simulate_faults().await?;
            self.arrive();
            Ok(())
        })
    }

    fn abort(self: Box<Self>) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async move { Ok(()) })
    }
}

impl Drop for MemoryUpload {
    fn drop(&mut self) {
        let mut inner = self.blobs.lock();
        inner.open_uploads -= 1;
        // After `finish` the body is empty.
        inner.bytes -= self.body.len();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use futures_util::TryStreamExt;

    use super::{Blobs, ByteRange, Error, MemoryBlobs};

    async fn text(blobs: &MemoryBlobs, key: &str, wanted: ByteRange) -> String {
        let pieces: Vec<Bytes> = blobs
            .read(key, wanted)
            .await
            .unwrap()
            .stream
            .try_collect()
            .await
            .unwrap();
        String::from_utf8(pieces.concat()).unwrap()
    }

    #[tokio::test]
    async fn finished_blobs_are_there_and_dropped_ones_are_not() {
        let blobs = MemoryBlobs::new(100);
        let mut writer = blobs.create("v/1", "video/mp4").await.unwrap();
        writer.write(Bytes::from_static(b"hello ")).await.unwrap();
        assert_eq!((blobs.open_uploads(), blobs.keys().len()), (1, 0));
        writer.write(Bytes::from_static(b"world")).await.unwrap();
        writer.finish().await.unwrap();
        assert_eq!(text(&blobs, "v/1", ByteRange::Bounded(6, 8)).await, "wor");
        assert_eq!(blobs.content_type("v/1").as_deref(), Some("video/mp4"));

        let mut dropped = blobs.create("v/2", "video/mp4").await.unwrap();
        dropped.write(Bytes::from_static(b"x")).await.unwrap();
        drop(dropped);
        assert_eq!(
            (blobs.open_uploads(), blobs.keys()),
            (0, vec!["v/1".to_owned()])
        );
    }

    #[tokio::test]
    async fn a_full_store_reports_it_and_recovers() {
        let blobs = MemoryBlobs::new(10);
        blobs
            .put("a", "x", Bytes::from_static(b"12345678"))
            .await
            .unwrap();
        let mut writer = blobs.create("b", "x").await.unwrap();
        writer.write(Bytes::from_static(b"12")).await.unwrap();
        assert!(matches!(
            writer.write(Bytes::from_static(b"3")).await,
            Err(Error::Unavailable { .. })
        ));
        drop(writer);
        blobs
            .put("c", "x", Bytes::from_static(b"12"))
            .await
            .unwrap();
        blobs.delete("a").await.unwrap();
        blobs
            .put("a", "x", Bytes::from_static(b"12345678"))
            .await
            .unwrap();
        blobs.put("a", "x", Bytes::new()).await.unwrap();
        assert_eq!(blobs.size("a").await, Ok(0));
    }

    #[tokio::test]
    async fn faults_on_demand() {
        let blobs = MemoryBlobs::new(100);
        blobs.put("a", "x", Bytes::from_static(b"1")).await.unwrap();
        blobs.fail_next(1);
        assert!(matches!(
            blobs.size("a").await,
            Err(Error::Unavailable { .. })
        ));
        assert_eq!(blobs.size("a").await, Ok(1));
        blobs.set_down(true);
        assert!(matches!(
            blobs.size("a").await,
            Err(Error::Unavailable { .. })
        ));
        blobs.set_down(false);
        blobs.set_rejecting(true);
        assert!(matches!(blobs.size("a").await, Err(Error::Rejected { .. })));
        blobs.set_rejecting(false);
        blobs.set_slow(Duration::from_millis(50));
        let start = tokio::time::Instant::now();
        assert_eq!(blobs.size("a").await, Ok(1));
        assert!(start.elapsed() >= Duration::from_millis(50));
        let listed: Vec<_> = blobs.list("").try_collect().await.unwrap();
        let [(key, age_s)] = &listed[..] else {
            panic!("{listed:?}");
        };
        assert!(key == "a" && *age_s < 60, "{listed:?}");
    }
}
