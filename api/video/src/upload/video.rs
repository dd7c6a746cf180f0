//! Stores an uploaded video: it is received into the spool directory, cleaned, and only then copied to the bucket.
//!
//! The bytes that the client sent are never served, because they may contain private metadata. The `Publish`
//! command is proposed only when video and cover are durable in the bucket, so metadata never refers to missing
//! objects. If the bucket fails during the copy, the copy is retried, so a restart of the bucket loses no upload.
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use api_common::http::body::too_large;
use api_common::http::error::{ApiError, Code};
use api_common::http::log_throttle::is_new_cause;
use api_common::http::trace::RequestTrace;
use api_common::limits::fair_share::Share;
use api_common::limits::queue::UPLOADS;
use api_common::options::UploadOptions;
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt;
use media::{Clip, Input};
use model::video::BlobRef;
use model::video::details::Captions;
use model::video::media::{Need, Properties, Trim};
use sha2::{Digest, Sha256};
use storage::blob::{self, Blobs, Writer};
use tempfile::TempPath;
use tokio::time::{self, Instant};
use tokio_util::io::ReaderStream;

use crate::upload::edit::Edit;
use crate::upload::picture::{Container, Cover, SNIFF_BYTES, rejected, sniff};
use crate::upload::spool::{SpoolWriter, SpooledFile};
use crate::upload::{Uploads, blob_key, subtitles};

const COPY_BYTES: usize = 256 << 10;
/// The pause before the bucket is asked again.
const RETRY_EVERY: Duration = Duration::from_millis(500);
/// An upload checks the free disk space after this many bytes.
const SPACE_BYTES: u64 = 16 << 20;

/// A video that is being received into the spool.
pub struct IncomingVideo {
    /// The limit when the upload began. A later change of the setting does not abort it.
    bytes_max: u64,
    bucket_wait: Duration,
    uploads: Arc<Uploads>,
    file: SpoolWriter,
    /// Disk space of an unknown sender.
    share: Share<IpAddr>,
    /// The first bytes, until their kind is known.
    head: BytesMut,
    /// Whether the cluster transcodes, and can withhold an upload.
    can_convert: bool,
    is_proven: bool,
}

impl IncomingVideo {
    /// Without `is_proven`, the sender has no valid token yet, and the video counts against a disk budget.
    pub fn new(
        uploads: &Arc<Uploads>,
        options: &UploadOptions,
        client: Option<IpAddr>,
        is_proven: bool,
        can_convert: bool,
    ) -> Result<Self, ApiError> {
        Ok(Self {
            file: uploads.spool.create()?,
            share: uploads.unproven.share(client),
            head: BytesMut::new(),
            can_convert,
            bytes_max: options.bytes_max,
            bucket_wait: Duration::from_millis(options.bucket_wait_ms),
            is_proven,
            uploads: Arc::clone(uploads),
        })
    }

    /// Takes the next bytes. Rejects other file types as soon as their first bytes have arrived.
    pub async fn write(&mut self, chunk: Bytes) -> Result<(), ApiError> {
        let size = chunk.len() as u64;
        if self.file.bytes() + size > self.bytes_max {
            return Err(too_large(self.bytes_max));
        }
        if !self.is_proven && !self.share.grow(size) {
            return Err(ApiError::from(Code::Overloaded).by(UPLOADS));
        }
        let before = self.file.bytes();
        if before / SPACE_BYTES < (before + size) / SPACE_BYTES {
            // The cleaned copy will need as much again.
            self.uploads.check_space(before + size)?;
        }
        self.file.write(&chunk).await?;
        if before < SNIFF_BYTES as u64 {
            self.head.extend_from_slice(&chunk);
            if self.head.len() >= SNIFF_BYTES {
                sniff(&std::mem::take(&mut self.head), self.can_convert)?;
            }
        }
        Ok(())
    }

    pub async fn end(self) -> Result<ReceivedVideo, ApiError> {
        if self.file.bytes() < SNIFF_BYTES as u64 {
            sniff(&self.head, self.can_convert)?;
        }
        Ok(ReceivedVideo {
            can_convert: self.can_convert,
            file: self.file.finish().await?,
            bucket_wait: self.bucket_wait,
            _share: self.share,
        })
    }
}

/// A video that is complete in the spool. Dropping it deletes the file.
pub struct ReceivedVideo {
    file: SpooledFile,
    can_convert: bool,
    /// How long to retry while the bucket is unavailable.
    bucket_wait: Duration,
    /// Held until the file is deleted.
    _share: Share<IpAddr>,
}

/// A video and its cover, safe in the bucket.
pub struct StoredVideo {
    pub video: BlobRef,
    pub cover: BlobRef,
    pub properties: Properties,
    /// The cover is provisional.
    pub needs_cover: bool,
    /// The metadata of the upload declared it AI-generated.
    pub declares_ai: bool,
    /// The local copies, for the cache.
    pub(crate) video_file: TempPath,
    pub(crate) cover_bytes: Bytes,
}

impl ReceivedVideo {
    /// Returns the SHA-256 of the file as the client sent it.
    pub fn sha256(&self) -> [u8; 32] {
        self.file.sha256
    }

    /// Rejects a file that cannot become a video. Returns its format, and its dimensions if only ffmpeg reads it.
    pub async fn check(
        &self,
        uploads: &Uploads,
    ) -> Result<(Input, Option<media::Dimensions>), ApiError> {
        let pictures = &uploads.parts.pictures;
        match pictures.classify(&self.file.path).await? {
            Input::Unparsed { reason, .. } if !self.can_convert => Err(rejected(&reason)),
            input @ Input::Unparsed { .. } => {
                let examined = pictures.examine(&self.file.path, &input).await?;
                Ok((input, examined))
            }
            input @ Input::Parsed(_) => Ok((input, None)),
        }
    }

    /// Returns the captions in the file; see [`subtitles::extract`].
    pub async fn captions(
        &self,
        uploads: &Uploads,
        trim: Trim,
        language: &str,
    ) -> Result<Vec<Captions>, ApiError> {
        subtitles::extract(uploads, &self.file.path, trim, language).await
    }

    /// Stores the cleaned video and its cover in the bucket, or leaves nothing there.
    ///
    /// A file with hidden parts is [`Need::Undecided`]. If no node can remove them, it is rejected, unless its uploader
    /// `can_consent`.
    pub async fn store(
        self,
        uploads: &Uploads,
        trace: &RequestTrace,
        options: &UploadOptions,
        edit: Edit,
        can_consent: bool,
    ) -> Result<StoredVideo, ApiError> {
        uploads.check_space(tokio::fs::metadata(&self.file.path).await?.len())?;
        let pictures = &uploads.parts.pictures;
        let scratch = uploads.spool.scratch()?;
        let (input, examined) = self.check(uploads).await?;
        let declares_ai = pictures.declares_ai(&self.file.path, input.kind()).await?;
        let mut cleaned = self.file.path;
        let mut clip = None;
        let mut properties = withheld(examined.unwrap_or_default());
        if let Input::Parsed(_) = input {
            let uploaded = std::mem::replace(&mut cleaned, uploads.spool.scratch()?);
            trace
                .time("clean", pictures.clean(&uploaded, &cleaned))
                .await?;
            let clip = clip.insert(pictures.inspect(&cleaned).await?);
            let bytes = tokio::fs::metadata(&cleaned).await?.len();
            properties = self::properties(clip, bytes, options.rendition_height_max);
            if clip.has_hidden_content && !self.can_convert && !can_consent {
                return Err(Code::HiddenContent.into());
            }
        }
        let properties = edit.apply(properties, options.duration_s_max, self.can_convert)?;
        let [a, b, c, d, e, f, g, h, ..] = self.file.sha256;
        let seed = u64::from_be_bytes([a, b, c, d, e, f, g, h]);
        let cover = trace.time("cover", async {
            // Without a transcoder, no better cover will follow. Until consent, only the author gets this one.
            match clip.filter(|_| !(properties.need.is_withheld() && self.can_convert)) {
                Some(clip) => pictures.make_cover(&cleaned, &clip, &scratch, seed).await,
                // A frame of the upload might be one that its author has removed.
                None => Ok((
                    pictures
                        .poster(seed, properties.width.max(9), properties.height.max(16))
                        .await?,
                    false,
                )),
            }
        });
        let video = put_file(uploads, &cleaned, input.kind(), self.bucket_wait);
        // Both run to their end. A cancelled transfer could complete after its blob was removed.
        let (cover, video) = tokio::join!(cover, trace.time_bucket("bucket write", video));
        let video = video?;
        let cover = async {
            let (cover, needs_cover) = cover?;
            let blob = put(uploads, &cover, self.bucket_wait);
            let blob = trace.time_bucket("bucket write", blob).await?;
            Ok((blob, cover.bytes, needs_cover))
        };
        match cover.await {
            Ok((cover, cover_bytes, needs_cover)) => Ok(StoredVideo {
                video,
                cover,
                properties,
                needs_cover: needs_cover && !properties.need.is_withheld(),
                declares_ai,
                video_file: cleaned,
                cover_bytes,
            }),
            Err(error) => {
                remove(&*uploads.parts.blobs, &video.key).await;
                Err(error)
            }
        }
    }
}

/// Returns what the state records about a file that is never served.
fn withheld(dimensions: media::Dimensions) -> Properties {
    let media::Dimensions {
        width,
        height,
        duration_ms,
    } = dimensions;
    Properties {
        width,
        height,
        duration_ms,
        need: Need::Withheld,
    }
}

/// Returns what the state records about a cleaned file of `bytes` bytes.
pub(crate) fn properties(clip: &Clip, bytes: u64, height_max: u32) -> Properties {
    let Clip {
        width,
        height,
        duration_ms,
        ..
    } = *clip;
    let need = if clip.has_hidden_content {
        Need::Undecided
    } else if clip.needs_transcoding(bytes, height_max) {
        Need::Playable
    } else if media::smaller_heights((width, height), bytes, duration_ms).is_empty() {
        Need::Nothing
    } else {
        Need::Smaller
    };
    Properties {
        width,
        height,
        duration_ms,
        need,
    }
}

/// Copies a local video to the bucket under a new key, or leaves nothing there. While the bucket is unavailable,
/// retries for `bucket_wait`.
pub(crate) async fn put_file(
    uploads: &Uploads,
    path: &Path,
    kind: Container,
    bucket_wait: Duration,
) -> Result<BlobRef, ApiError> {
    let blobs = &*uploads.parts.blobs;
    let key = key(uploads, blob_key::BlobKind::Video, kind.extension);
    // Counted from the first failure, since a large video may take minutes to send.
    let mut until = None;
    let mut may_retry =
        || Instant::now() < *until.get_or_insert_with(|| Instant::now() + bucket_wait);
    loop {
        match send(blobs, &key, path, kind).await {
            Ok(blob) => return Ok(blob),
            Err(StoreError::Unavailable(_)) if may_retry() => time::sleep(RETRY_EVERY).await,
            Err(StoreError::Unavailable(error) | StoreError::Final(error)) => {
                // It may have arrived despite the error.
                remove(blobs, &key).await;
                return Err(error);
            }
        }
    }
}

async fn send(
    blobs: &dyn Blobs,
    key: &str,
    path: &Path,
    kind: Container,
) -> Result<BlobRef, StoreError> {
    let mut writer = blobs.create(key, kind.content_type).await?;
    let (bytes, sha256) = match copy(path, &mut *writer).await {
        Ok(copied) => copied,
        Err(error) => {
            if let Err(error) = writer.abort().await
                && is_new_cause("unfinished blobs")
            {
                tracing::warn!(%error, key, "an unfinished blob could not be aborted");
            }
            return Err(error);
        }
    };
    writer.finish().await?;
    Ok(BlobRef {
        key: key.to_owned(),
        bytes,
        sha256,
        content_type: kind.content_type.to_owned(),
    })
}

/// Returns the size and the SHA-256 of the file.
async fn copy(path: &Path, writer: &mut dyn Writer) -> Result<(u64, [u8; 32]), StoreError> {
    let mut bytes = 0;
    let mut hash = Sha256::new();
    let mut chunks = ReaderStream::with_capacity(tokio::fs::File::open(path).await?, COPY_BYTES);
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk?;
        bytes += chunk.len() as u64;
        hash.update(&chunk);
        writer.write(chunk).await?;
    }
    Ok((bytes, hash.finalize().into()))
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

impl StoredVideo {
    /// Removes both from the bucket, when certainly no video will ever name them.
    pub async fn remove(self, uploads: &Uploads) {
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

pub(crate) async fn put(
    uploads: &Uploads,
    cover: &Cover,
    bucket_wait: Duration,
) -> Result<BlobRef, ApiError> {
    let key = key(uploads, blob_key::BlobKind::Cover, cover.extension);
    let blob = BlobRef {
        bytes: cover.bytes.len() as u64,
        sha256: Sha256::digest(&cover.bytes).into(),
        content_type: cover.content_type.to_owned(),
        key,
    };
    let bytes = cover.bytes.clone();
    put_bytes(uploads, &blob.key, cover.content_type, bytes, bucket_wait).await?;
    Ok(blob)
}

/// Stores a small blob, or leaves nothing in the bucket. While that is unavailable, retries for `bucket_wait`.
pub(super) async fn put_bytes(
    uploads: &Uploads,
    key: &str,
    content_type: &str,
    bytes: Bytes,
    bucket_wait: Duration,
) -> Result<(), ApiError> {
    let blobs = &*uploads.parts.blobs;
    let until = Instant::now() + bucket_wait;
    loop {
        match blobs.put(key, content_type, bytes.clone()).await {
            Ok(()) => return Ok(()),
            Err(blob::Error::Unavailable { .. }) if Instant::now() < until => {
                time::sleep(RETRY_EVERY).await;
            }
            Err(error) => {
                // It may have arrived despite the error.
                remove(blobs, key).await;
                return Err(error.into());
            }
        }
    }
}

/// What cannot be deleted now is swept later.
pub(super) async fn remove(blobs: &dyn Blobs, key: &str) {
    if let Err(error) = blobs.delete(key).await
        && is_new_cause("blobs that are not needed")
    {
        tracing::warn!(%error, key, "cannot delete an unused blob: leaving it to the sweeper");
    }
}
