//! The work of media jobs: downloads a video from the bucket, cleans or transcodes it, and stores the result.
//! The `jobs` crate decides what runs when.
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::TryStreamExt;
use media::{Cleaned, Clip, InvalidVideo, TranscodeError, Transcoder};
use model::engine::record::Video;
use model::moderation::copies::FrameHash;
use model::video::BlobRef;
use model::video::media::{Need, Properties, Rendition};
use storage::blob::{self, ByteRange};
use tempfile::TempPath;

use crate::http::error::ApiError;
use crate::runtime::{self, BlockingExecutor, LowPriorityThreads};
use crate::service::app::App;
use crate::upload::picture::read_cover;
use crate::upload::video;

/// Why a video could not be processed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProcessError {
    /// A retry would fail too. The text is shown to the author.
    #[error("{0}")]
    Permanent(String),
    /// A retry, perhaps on another node, may succeed.
    #[error("{0}")]
    Transient(String),
}

/// Processes stored videos; the simulator replaces it. Returned files are durable in the bucket. Dropping a
/// future cancels its work.
#[async_trait]
pub trait Processor: Send + Sync + 'static {
    /// Returns false while this node lacks a usable bucket or disk space.
    fn is_ready(&self) -> bool;

    /// Removes private metadata. Returns a copy with the same samples, or `None` if the file is already clean.
    async fn clean(&self, video: &Video) -> Result<(Option<BlobRef>, Properties), ProcessError>;

    /// Returns the renditions, the largest first, and keeps `percent` current.
    async fn transcode(
        &self,
        video: &Video,
        percent: &AtomicU8,
    ) -> Result<Vec<Rendition>, ProcessError>;

    /// Returns a cover from the frame at `time_ms`, or else from the first bright frame.
    async fn cover(&self, video: &Video, time_ms: Option<u64>) -> Result<BlobRef, ProcessError>;

    /// Returns the perceptual hashes of `rate` frames per second, as viewers see them.
    async fn frame_hashes(&self, video: &Video, rate: u32) -> Result<Vec<FrameHash>, ProcessError>;
}

/// The [`Processor`] of a node.
#[derive(Clone)]
pub struct MediaProcessor(pub(crate) App);

/// Returns what the state records about a cleaned file of `bytes` bytes.
pub(crate) fn properties(clip: &Clip, bytes: u64, height_max: u32) -> Properties {
    let need = if clip.needs_transcoding(bytes, height_max) {
        Need::Playable
    } else if clip.renditions(bytes, height_max).is_empty() {
        Need::Nothing
    } else {
        Need::Smaller
    };
    Properties {
        width: clip.width,
        height: clip.height,
        duration_ms: clip.duration_ms,
        need,
    }
}

impl MediaProcessor {
    /// Returns whether this node can transcode and extract covers. Cleaning needs no ffmpeg.
    #[must_use]
    pub fn has_ffmpeg(&self) -> bool {
        self.transcoder().is_ok()
    }

    fn transcoder(&self) -> Result<Transcoder, ProcessError> {
        let transcoder = self.0.parts.cover_worker.transcoder();
        transcoder.ok_or_else(|| ProcessError::Transient("this node has no ffmpeg".to_owned()))
    }

    /// Copies a blob to the spool, and verifies its checksum.
    async fn download(&self, blob: &BlobRef) -> Result<TempPath, ProcessError> {
        let mut file = self.0.uploads.spool.create()?;
        let mut chunks = self
            .0
            .parts
            .blobs
            .read(&blob.key, ByteRange::Whole)
            .await
            .inspect_err(|_| (self.0.parts.on_bad_blob)(&blob.key))?
            .stream;
        while file.bytes() <= blob.bytes
            && let Some(chunk) = chunks.try_next().await?
        {
            file.write(&chunk).await?;
        }
        let file = file.finish().await?;
        if file.sha256 != blob.sha256 {
            (self.0.parts.on_bad_blob)(&blob.key);
            return Err(ProcessError::Transient(format!(
                "blob {} is corrupt: checksum mismatch",
                blob.key
            )));
        }
        Ok(file.path)
    }

    fn bucket_wait(&self) -> Duration {
        Duration::from_millis(self.0.options().upload.bucket_wait_ms)
    }

    async fn store(&self, path: &Path, clip: &Clip) -> Result<BlobRef, ProcessError> {
        Ok(video::put_file(&self.0.uploads, path, clip.kind, self.bucket_wait()).await?)
    }
}

/// Reads or writes files on a thread with a low priority.
async fn in_background<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, InvalidVideo> + Send + 'static,
) -> Result<T, ProcessError> {
    let threads: Arc<dyn BlockingExecutor> = Arc::new(LowPriorityThreads);
    Ok(runtime::run(&threads, work)
        .await
        .map_err(ApiError::from)??)
}

async fn inspect(path: &Path) -> Result<Clip, ProcessError> {
    let path = path.to_owned();
    in_background(move || media::inspect(&path)).await
}

#[async_trait]
impl Processor for MediaProcessor {
    fn is_ready(&self) -> bool {
        let parts = &self.0.parts;
        self.0.health.has_settings()
            && (parts.is_bucket_usable)()
            && (parts.space)().spare_bytes > 0
    }

    async fn clean(&self, video: &Video) -> Result<(Option<BlobRef>, Properties), ProcessError> {
        let old = self.download(&video.video).await?;
        let new = self.0.uploads.spool.scratch()?;
        let (clip, new) = in_background(move || match media::clean_file(&old, &new)? {
            Cleaned::Already => Ok((media::inspect(&old)?, None)),
            Cleaned::Written => {
                media::compare_samples(&old, &new)?;
                Ok((media::inspect(&new)?, Some(new)))
            }
        })
        .await?;
        let cleaned = match new {
            Some(new) => Some(self.store(&new, &clip).await?),
            None => None,
        };
        let bytes = cleaned.as_ref().unwrap_or(&video.video).bytes;
        let height_max = self.0.options().upload.rendition_height_max;
        Ok((cleaned, properties(&clip, bytes, height_max)))
    }

    async fn transcode(
        &self,
        video: &Video,
        percent: &AtomicU8,
    ) -> Result<Vec<Rendition>, ProcessError> {
        let transcoder = self.transcoder()?;
        let input = self.download(&video.video).await?;
        let height_max = self.0.options().upload.rendition_height_max;
        let heights = inspect(&input)
            .await?
            .renditions(video.video.bytes, height_max);
        let mut renditions = Vec::new();
        for (done, &height) in heights.iter().enumerate() {
            let output = self.0.uploads.spool.scratch()?;
            let report = |part: u8| {
                let all = (done * 100 + usize::from(part)) / heights.len();
                percent.store(u8::try_from(all).unwrap_or(100), Ordering::Relaxed);
            };
            transcoder
                .transcode(&input, height, &output, &report)
                .await?;
            // ffmpeg has read untrusted bytes, so its output is validated like an upload.
            let clip = inspect(&output).await?;
            let file = self.store(&output, &clip).await?;
            renditions.push(Rendition {
                file,
                width: clip.width,
                height: clip.height,
            });
        }
        Ok(renditions)
    }

    async fn frame_hashes(&self, video: &Video, rate: u32) -> Result<Vec<FrameHash>, ProcessError> {
        let transcoder = self.transcoder()?;
        // The smallest rendition is the cheapest to decode, and is already tone-mapped.
        let smallest = video.media.as_ref().and_then(|it| it.renditions.last());
        let input = self
            .download(smallest.map_or(&video.video, |it| &it.file))
            .await?;
        let scratch = self.0.uploads.spool.scratch()?;
        Ok(transcoder.frame_hashes(&input, rate, &scratch).await?)
    }

    async fn cover(&self, video: &Video, time_ms: Option<u64>) -> Result<BlobRef, ProcessError> {
        let transcoder = self.transcoder()?;
        let input = self.download(&video.video).await?;
        let output = self.0.uploads.spool.scratch()?;
        transcoder.cover(&input, time_ms, &output).await?;
        let cover = read_cover(&output).await?;
        Ok(video::put(&self.0.uploads, &cover, self.bucket_wait()).await?)
    }
}

impl From<InvalidVideo> for ProcessError {
    fn from(error: InvalidVideo) -> Self {
        match error {
            InvalidVideo::Unreadable { reason } => Self::Transient(reason),
            invalid => Self::Permanent(invalid.to_string()),
        }
    }
}

impl From<TranscodeError> for ProcessError {
    fn from(error: TranscodeError) -> Self {
        match error {
            TranscodeError::Unsupported { reason } => Self::Permanent(reason),
            TranscodeError::Retry { cause } => Self::Transient(cause),
        }
    }
}

impl From<ApiError> for ProcessError {
    fn from(error: ApiError) -> Self {
        Self::Transient(error.message)
    }
}

impl From<blob::Error> for ProcessError {
    fn from(error: blob::Error) -> Self {
        Self::Transient(error.to_string())
    }
}

impl From<std::io::Error> for ProcessError {
    fn from(error: std::io::Error) -> Self {
        Self::Transient(format!("using the spool directory: {error}"))
    }
}
