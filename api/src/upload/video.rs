//! Stores an uploaded video: first in the spool directory, then in the bucket.
//!
//! If a valid token precedes the video in the form, the bytes are written to both concurrently. Otherwise they are
//! only spooled, count against a disk budget, and are copied to the bucket later. The `Publish` command is proposed
//! only when video and cover are durable in the bucket, so metadata never refers to missing objects.
//!
//! A video whose index is at the end would start playing late. It is remuxed, and copied to the bucket once it is
//! completely spooled. The same copy is the fallback when the bucket fails during an upload, so a restart of the
//! bucket loses no upload.
use std::io::SeekFrom;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::FusedFuture;
use futures_util::{FutureExt, StreamExt};
use model::video::BlobRef;
use sha2::{Digest, Sha256};
use storage::blob::{self, Blobs, Writer};
use tokio::io::{AsyncReadExt, AsyncSeekExt};
use tokio::time::{self, Instant};
use tokio_util::io::ReaderStream;
use tokio_util::sync::CancellationToken;

use crate::http::body::too_large;
use crate::http::error::{ApiError, Code};
use crate::http::log_throttle::is_new_cause;
use crate::http::trace::RequestTrace;
use crate::limits::fair_share::Share;
use crate::limits::queue::UPLOADS;
use crate::options::UploadOptions;
use crate::upload::picture::{Container, Cover, SNIFF_BYTES, VideoLayout, sniff, wants_remux};
use crate::upload::spool::{SpoolWriter, SpooledFile};
use crate::upload::{Uploads, blob_key};

const COPY_BYTES: usize = 1 << 20;
/// The pause before the bucket is asked again.
const RETRY_EVERY: Duration = Duration::from_millis(500);
/// An upload checks the free disk space after this many bytes.
const ROOM_BYTES: u64 = 16 << 20;

/// A video on its way to the spool, and to the bucket too if its sender is known.
pub(crate) struct Tee {
    /// The limit when the upload began. A later change of the setting does not abort it.
    bytes_max: u64,
    bucket_wait: Duration,
    uploads: Arc<Uploads>,
    file: SpoolWriter,
    /// Disk space of an unknown sender.
    share: Share<IpAddr>,
    /// The first bytes, until their kind is known.
    head: BytesMut,
    kind: Option<Container>,
    is_proven: bool,
    unfinished: Option<UnfinishedBlob>,
}

/// An unfinished blob in the bucket.
struct UnfinishedBlob {
    key: String,
    writer: Box<dyn Writer>,
}

impl Tee {
    pub(crate) fn new(
        uploads: &Arc<Uploads>,
        options: &UploadOptions,
        client: Option<IpAddr>,
        is_proven: bool,
    ) -> Result<Self, ApiError> {
        Ok(Self {
            file: uploads.spool.create()?,
            share: uploads.unproven.share(client),
            head: BytesMut::new(),
            kind: None,
            bytes_max: options.bytes_max,
            bucket_wait: Duration::from_millis(options.bucket_wait_ms),
            is_proven,
            unfinished: None,
            uploads: Arc::clone(uploads),
        })
    }

    /// Takes the next bytes.
    pub(crate) async fn write(&mut self, chunk: Bytes) -> Result<(), ApiError> {
        let size = chunk.len() as u64;
        if self.file.bytes() + size > self.bytes_max {
            return Err(too_large(self.bytes_max));
        }
        if !self.is_proven && !self.share.grow(size) {
            return Err(ApiError::from(Code::Overloaded).by(UPLOADS));
        }
        let before = self.file.bytes();
        if before / ROOM_BYTES < (before + size) / ROOM_BYTES && !(self.uploads.parts.room)() {
            return Err(Code::DiskLow.into());
        }
        self.file.write(&chunk).await?;
        if let Some(unfinished) = self.unfinished.take() {
            self.unfinished = unfinished.write(chunk).await?;
            return Ok(());
        }
        if self.kind.is_none() {
            self.head.extend_from_slice(&chunk);
            if self.head.len() >= SNIFF_BYTES {
                self.begin().await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn end(mut self) -> Result<ReceivedVideo, ApiError> {
        if self.kind.is_none() {
            self.begin().await?;
        }
        let kind = self.kind.ok_or(Code::NotAVideo)?;
        Ok(ReceivedVideo {
            video: SpooledVideo {
                file: self.file.finish().await?,
                kind,
                bucket_wait: self.bucket_wait,
                _share: self.share,
            },
            unfinished: self.unfinished,
        })
    }

    /// Leaves nothing in the bucket.
    pub(crate) async fn abort(self) {
        abort(self.unfinished).await;
    }

    /// Finds out the file's kind. Opens the bucket for it, if the sender is known and the order is fine.
    async fn begin(&mut self) -> Result<(), ApiError> {
        let kind = sniff(&self.head)?;
        self.kind = Some(kind);
        let head = std::mem::take(&mut self.head).freeze();
        if self.is_proven && !wants_remux(&head) {
            let unfinished = UnfinishedBlob::open(&self.uploads, kind).await?;
            self.unfinished = unfinished.write(head).await?;
        }
        Ok(())
    }
}

impl UnfinishedBlob {
    async fn open(uploads: &Uploads, kind: Container) -> Result<Self, ApiError> {
        let key = key(uploads, blob_key::BlobKind::Video, kind.extension);
        Self::create(uploads, key, kind).await
    }

    async fn create(uploads: &Uploads, key: String, kind: Container) -> Result<Self, ApiError> {
        let writer = uploads.parts.blobs.create(&key, kind.content_type).await?;
        Ok(Self { key, writer })
    }

    /// Sends the next bytes. Returns `None` if the bucket is unavailable: all bytes are then copied later.
    async fn write(mut self, chunk: Bytes) -> Result<Option<Self>, ApiError> {
        match self.writer.write(chunk).await {
            Ok(()) => Ok(Some(self)),
            Err(blob::Error::Unavailable { why }) => {
                tracing::debug!(why, "the bucket failed during an upload");
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Why a blob is not in the bucket.
enum StoreError {
    /// The bucket is unavailable, perhaps only for a restart.
    Unavailable(ApiError),
    Final(ApiError),
}

impl From<blob::Error> for StoreError {
    fn from(error: blob::Error) -> Self {
        match error {
            blob::Error::Unavailable { .. } => Self::Unavailable(error.into()),
            other => Self::Final(other.into()),
        }
    }
}

impl From<std::io::Error> for StoreError {
    fn from(error: std::io::Error) -> Self {
        Self::Final(error.into())
    }
}

impl From<StoreError> for ApiError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Unavailable(error) | StoreError::Final(error) => error,
        }
    }
}

async fn abort(unfinished: Option<UnfinishedBlob>) {
    if let Some(UnfinishedBlob { key, writer }) = unfinished
        && let Err(error) = writer.abort().await
        && is_new_cause("unfinished blobs")
    {
        tracing::warn!(%error, key, "an unfinished blob could not be aborted");
    }
}

/// A video that is complete on this disk, and perhaps nearly in the bucket.
pub(crate) struct ReceivedVideo {
    video: SpooledVideo,
    unfinished: Option<UnfinishedBlob>,
}

struct SpooledVideo {
    file: SpooledFile,
    kind: Container,
    /// How long to retry while the bucket is unavailable.
    bucket_wait: Duration,
    /// Held until the file is deleted.
    _share: Share<IpAddr>,
}

struct Content {
    bytes: u64,
    sha256: [u8; 32],
}

/// A video and its cover, safe in the bucket.
pub(crate) struct StoredVideo {
    pub(crate) video: BlobRef,
    pub(crate) cover: BlobRef,
}

impl ReceivedVideo {
    /// Leaves nothing in the bucket.
    pub(crate) async fn abort(self) {
        abort(self.unfinished).await;
    }

    /// Stores the video and its cover in the bucket, or leaves nothing there.
    pub(crate) async fn store(
        self,
        uploads: &Uploads,
        trace: &RequestTrace,
    ) -> Result<StoredVideo, ApiError> {
        let Self { video, unfinished } = self;
        let layout = match uploads.parts.pictures.remux(&video.file.path).await {
            Ok(layout) => layout,
            Err(error) => {
                abort(unfinished).await;
                return Err(error);
            }
        };
        let (unfinished, layout) = match (unfinished, layout) {
            (Some(unfinished), None) => (unfinished, None),
            (begun, layout) => {
                abort(begun).await;
                let layout = layout.unwrap_or_else(|| VideoLayout::of_all(video.file.bytes));
                (
                    UnfinishedBlob::open(uploads, video.kind).await?,
                    Some(layout),
                )
            }
        };
        let key = unfinished.key.clone();
        let stored = video.finish(uploads, trace, unfinished, layout).await;
        if stored.is_err() {
            remove(&*uploads.parts.blobs, &key).await;
        }
        stored
    }
}

impl SpooledVideo {
    /// Inspects the video while it is sent to the bucket, then stores the cover.
    async fn finish(
        &self,
        uploads: &Uploads,
        trace: &RequestTrace,
        unfinished: UnfinishedBlob,
        layout: Option<VideoLayout>,
    ) -> Result<StoredVideo, ApiError> {
        let scratch = uploads.spool.scratch()?;
        let [a, b, c, d, e, f, g, h, ..] = self.file.sha256;
        let seed = u64::from_be_bytes([a, b, c, d, e, f, g, h]);
        let refused = CancellationToken::new();
        let looked = async {
            let cover = uploads
                .parts
                .pictures
                .make_cover(&self.file.path, &scratch, seed);
            let cover = trace.time("cover", cover).await;
            if cover.is_err() {
                refused.cancel();
            }
            cover
        };
        let key = unfinished.key.clone();
        let sent = self.send_with_retries(uploads, unfinished, layout, &refused);
        let mut safe = pin!(trace.time_bucket("bucket write", sent).fuse());
        let both = async { tokio::try_join!(looked, &mut safe) }.await;
        if both.is_err() && !safe.is_terminated() {
            // The transfer must end first: otherwise the blob could appear after the caller removed it.
            drop(safe.await);
        }
        let (cover, content) = both?;
        let video = BlobRef {
            key,
            bytes: content.bytes,
            sha256: content.sha256,
            content_type: self.kind.content_type.to_owned(),
        };
        let cover = trace
            .time_bucket("bucket write", put(uploads, &cover, self.bucket_wait))
            .await?;
        Ok(StoredVideo { video, cover })
    }

    /// Like [`SpooledVideo::send`]. While the bucket is unavailable, retries for some time under the same key:
    /// the bytes are the same too.
    async fn send_with_retries(
        &self,
        uploads: &Uploads,
        mut unfinished: UnfinishedBlob,
        mut layout: Option<VideoLayout>,
        refused: &CancellationToken,
    ) -> Result<Content, ApiError> {
        let key = unfinished.key.clone();
        // Counted from the first failure, since a large video may take minutes to send.
        let mut until = None;
        let mut may_retry =
            || Instant::now() < *until.get_or_insert_with(|| Instant::now() + self.bucket_wait);
        loop {
            match self.send(unfinished, layout.as_ref(), refused).await {
                Err(StoreError::Unavailable(_)) if may_retry() && !refused.is_cancelled() => {}
                sent => return sent.map_err(ApiError::from),
            }
            time::sleep(RETRY_EVERY).await;
            // From now on everything comes from this disk.
            layout.get_or_insert_with(|| VideoLayout::of_all(self.file.bytes));
            unfinished = UnfinishedBlob::create(uploads, key.clone(), self.kind).await?;
        }
    }

    /// Sends the parts of `layout`, or nothing if the bucket already has all bytes. Then completes the blob.
    async fn send(
        &self,
        unfinished: UnfinishedBlob,
        layout: Option<&VideoLayout>,
        refused: &CancellationToken,
    ) -> Result<Content, StoreError> {
        let UnfinishedBlob { key, mut writer } = unfinished;
        let content = match layout {
            Some(layout) => match self.copy(&mut *writer, layout, refused).await {
                Ok(content) => content,
                Err(error) => {
                    abort(Some(UnfinishedBlob { key, writer })).await;
                    return Err(error);
                }
            },
            None => Content {
                bytes: self.file.bytes,
                sha256: self.file.sha256,
            },
        };
        writer.finish().await?;
        Ok(content)
    }

    /// Sends all bytes from the spool, unless the video is rejected meanwhile.
    async fn copy(
        &self,
        writer: &mut dyn Writer,
        layout: &VideoLayout,
        refused: &CancellationToken,
    ) -> Result<Content, StoreError> {
        let VideoLayout { remuxed, .. } = layout;
        let mut hash = Sha256::new();
        for piece in remuxed.front.chunks(COPY_BYTES) {
            hash.update(piece);
            writer.write(Bytes::copy_from_slice(piece)).await?;
        }
        let mut file = tokio::fs::File::open(&self.file.path).await?;
        for part in &remuxed.parts {
            file.seek(SeekFrom::Start(part.start)).await?;
            let part = (&mut file).take(part.end - part.start);
            let mut chunks = ReaderStream::with_capacity(part, COPY_BYTES);
            while let Some(chunk) = chunks.next().await {
                if refused.is_cancelled() {
                    return Err(StoreError::Final(Code::NotAVideo.into()));
                }
                let chunk = chunk?;
                hash.update(&chunk);
                writer.write(chunk).await?;
            }
        }
        Ok(Content {
            bytes: remuxed.bytes(),
            sha256: hash.finalize().into(),
        })
    }
}

impl StoredVideo {
    /// Removes both from the bucket, when certainly no video will ever name them.
    pub(crate) async fn remove(self, uploads: &Uploads) {
        for key in [&self.video.key, &self.cover.key] {
            remove(&*uploads.parts.blobs, key).await;
        }
    }
}

fn key(uploads: &Uploads, kind: blob_key::BlobKind, extension: &str) -> String {
    let parts = &uploads.parts;
    let now = parts.clock.now();
    blob_key::new(&parts.cluster, kind, now, &*parts.random, extension)
}

pub(super) async fn put(
    uploads: &Uploads,
    cover: &Cover,
    bucket_wait: Duration,
) -> Result<BlobRef, ApiError> {
    let parts = &uploads.parts;
    let key = key(uploads, blob_key::BlobKind::Cover, cover.extension);
    let blob = BlobRef {
        bytes: cover.bytes.len() as u64,
        sha256: Sha256::digest(&cover.bytes).into(),
        content_type: cover.content_type.to_owned(),
        key,
    };
    let until = Instant::now() + bucket_wait;
    loop {
        let bytes = cover.bytes.clone();
        let put = parts.blobs.put(&blob.key, cover.content_type, bytes).await;
        match put {
            Ok(()) => return Ok(blob),
            Err(blob::Error::Unavailable { .. }) if Instant::now() < until => {
                time::sleep(RETRY_EVERY).await;
            }
            Err(error) => {
                // It may have arrived despite the error.
                remove(&*parts.blobs, &blob.key).await;
                return Err(error.into());
            }
        }
    }
}

/// What cannot be deleted now is swept later.
async fn remove(blobs: &dyn Blobs, key: &str) {
    if let Err(error) = blobs.delete(key).await
        && is_new_cause("blobs that are not needed")
    {
        tracing::warn!(%error, key, "cannot delete an unused blob: leaving it to the sweeper");
    }
}
