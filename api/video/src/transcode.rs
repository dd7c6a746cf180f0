//! The work of media jobs: downloads a video from the bucket, cleans or transcodes it, and stores the result.
//! [`jobs`] decides what runs when, and [`backlog`] measures what waits.
pub mod backlog;
mod cleaning;
mod download;
mod encode;
mod error;
mod footprint;
mod hashes;
pub mod jobs;
mod remix;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use api_common::http::error::ApiError;
use api_common::limits::memory::MemoryLimit;
use api_common::options::{Current, UploadOptions};
use api_common::runtime;
use api_common::runtime::{BlockingExecutor, LowPriorityThreads};
use futures_util::future::BoxFuture;
pub use media::Codec;
use media::worker::CoverWorker;
use media::{Container, InvalidVideo, Transcoder};
use model::engine::record::Video;
use model::moderation::copies::FrameHash;
use model::video::BlobRef;
use model::video::details::Captions;
use model::video::job::Task;
use model::video::ladder::Transcoded;
use model::video::media::{Media, Properties, Rendition};
use raft::replica::Replica;

pub use self::error::ProcessError;
pub use self::footprint::{Footprint, Room};
pub use self::hashes::Hashing;
use crate::captions::{self, speech};
use crate::delivery::faults::FileFaults;
use crate::delivery::fetch::Fetcher;
use crate::upload::Uploads;
use crate::upload::blob_key::{self, BlobKind};
use crate::upload::picture::read_cover;
use crate::upload::video::{self, properties};

/// The duration of a frame of a stitch, rounded up.
const FRAME_MS: u64 = 34;

/// Which work a node's storage allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capacity {
    /// It lacks a usable bucket or disk space.
    None,
    /// The remaining disk space is for new uploads.
    Short,
    Ample,
}

/// Processes stored videos; the simulator replaces it. Returned files are durable in the bucket. Dropping a
/// future cancels its work.
pub trait Processor: Send + Sync + 'static {
    fn capacity(&self) -> Capacity;

    /// Returns the memory for all jobs together, and the disk space beyond the node's reserves.
    fn room(&self) -> Room;

    fn footprint(&self, task: Task, video: &Video) -> Footprint;

    /// Returns whether the site's bucket is usable, even if the disk is full.
    fn has_bucket(&self) -> bool;

    fn encodes_av1(&self) -> bool;

    fn transcribes(&self) -> bool;

    /// Removes private metadata. Returns a copy with the same samples, or `None` if the file is already clean.
    /// A video with [`Media`] was cleaned earlier, and is only inspected.
    fn clean<'a>(
        &'a self,
        video: &'a Video,
    ) -> BoxFuture<'a, Result<(Option<BlobRef>, Properties), ProcessError>>;

    /// Examines the upload, makes the largest rendition if it needs one, and keeps `percent` current. `source` is
    /// the direct source of a remix.
    fn transcode<'a>(
        &'a self,
        video: &'a Video,
        source: Option<&'a Video>,
        threads: usize,
        percent: &'a AtomicU8,
    ) -> BoxFuture<'a, Result<Transcoded, ProcessError>>;

    /// Returns the smaller renditions that the video lacks, the largest first.
    fn downscale<'a>(
        &'a self,
        video: &'a Video,
    ) -> BoxFuture<'a, Result<Vec<Rendition>, ProcessError>>;

    /// Encodes the video in the size of its largest rendition. Returns `None` unless that gives a smaller file.
    fn refine<'a>(
        &'a self,
        video: &'a Video,
        codec: Codec,
    ) -> BoxFuture<'a, Result<Option<Rendition>, ProcessError>>;

    /// Returns automatic captions, without cues if nobody speaks. `language` is a BCP 47 tag, or empty if it is unknown.
    fn transcribe<'a>(
        &'a self,
        video: &'a Video,
        language: &'a str,
    ) -> BoxFuture<'a, Result<Captions, ProcessError>>;

    /// Reads a blob from storage, bypassing all caches. Fails unless it has the recorded checksum.
    fn verify<'a>(&'a self, blob: &'a BlobRef) -> BoxFuture<'a, Result<(), ProcessError>>;

    /// Returns whether a sweep would delete the blob once nothing references it.
    fn can_delete(&self, blob: &BlobRef) -> bool;

    /// Returns a small copy of the cover.
    fn thumbnail<'a>(&'a self, video: &'a Video) -> BoxFuture<'a, Result<BlobRef, ProcessError>>;

    /// Returns a cover from the frame at `time_ms`, or else from the first bright frame.
    fn cover<'a>(
        &'a self,
        video: &'a Video,
        time_ms: Option<u64>,
    ) -> BoxFuture<'a, Result<BlobRef, ProcessError>>;

    /// Returns the perceptual hashes of the frames that the video's author has published, without the source of a remix.
    fn frame_hashes<'a>(
        &'a self,
        video: &'a Video,
        purpose: Hashing,
    ) -> BoxFuture<'a, Result<Vec<FrameHash>, ProcessError>>;
}

/// The [`Processor`] of a node.
pub struct MediaProcessor {
    pub uploads: Arc<Uploads>,
    pub fetcher: Fetcher,
    pub replica: Replica,
    pub cover_worker: CoverWorker,
    pub options: Current<UploadOptions>,
    /// Whether the node has read the cluster's settings, and the bucket is usable.
    pub is_ready: Current<bool>,
    /// The node's own share of the memory budget. Jobs may use what it leaves free.
    pub memory: MemoryLimit,
    /// The share that is reserved for jobs.
    pub reserved_bytes: usize,
    pub faults: Arc<dyn FileFaults>,
    /// Masks the sensitive words in automatic captions.
    pub mask: Box<dyn Fn(Captions) -> Result<Captions, ApiError> + Send + Sync>,
}

impl MediaProcessor {
    /// Declares that this node works on media jobs. Returns false, and changes nothing, if it has no ffmpeg.
    #[must_use]
    pub fn enable_transcoding(&self) -> bool {
        let has_ffmpeg = self.transcoder().is_ok();
        self.uploads.transcodes.store(has_ffmpeg, Ordering::Relaxed);
        has_ffmpeg
    }

    fn transcoder(&self) -> Result<Transcoder, ProcessError> {
        let transcoder = self.cover_worker.transcoder();
        transcoder.ok_or_else(|| ProcessError::Transient("this node has no ffmpeg".to_owned()))
    }

    fn bucket_wait(&self) -> Duration {
        Duration::from_millis((self.options)().bucket_wait_ms)
    }

    async fn store(&self, path: &Path, kind: Container) -> Result<BlobRef, ProcessError> {
        Ok(video::put_file(&self.uploads, path, kind, self.bucket_wait()).await?)
    }

    async fn store_picture(&self, path: &Path) -> Result<BlobRef, ProcessError> {
        Ok(video::put(&self.uploads, &read_cover(path).await?, self.bucket_wait()).await?)
    }

    async fn cover_of(&self, input: &Path, time_ms: Option<u64>) -> Result<BlobRef, ProcessError> {
        let output = self.uploads.spool.scratch()?;
        self.transcoder()?.cover(input, time_ms, &output).await?;
        self.store_picture(&output).await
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

fn media_of(video: &Video) -> Result<&Media, ProcessError> {
    video
        .media
        .as_ref()
        .ok_or_else(|| ProcessError::Transient("the video is not cleaned yet".to_owned()))
}

fn largest(media: &Media) -> Result<&Rendition, ProcessError> {
    media
        .renditions
        .first()
        .ok_or_else(|| ProcessError::Permanent("the video has no rendition".to_owned()))
}

/// Returns the rendition from which a cover is made, if the upload is withheld.
fn cover_rendition(video: &Video) -> Option<&Rendition> {
    let media = video.media.as_ref().filter(|it| it.is_withheld())?;
    media.renditions.first()
}

impl Processor for MediaProcessor {
    fn capacity(&self) -> Capacity {
        let space = (self.uploads.parts.space)();
        match (self.is_ready)() && space.spare_bytes > 0 {
            false => Capacity::None,
            true if space.is_short => Capacity::Short,
            true => Capacity::Ample,
        }
    }

    fn room(&self) -> Room {
        let memory_bytes = self.reserved_bytes.saturating_add(self.memory.free_bytes());
        Room {
            memory_bytes: memory_bytes as u64,
            disk_bytes: (self.uploads.parts.space)().spare_bytes,
        }
    }

    fn footprint(&self, task: Task, video: &Video) -> Footprint {
        let height_max = (self.options)().rendition_height_max;
        let model_bytes = self
            .cover_worker
            .whisper
            .as_ref()
            .map_or(0, |it| it.model_bytes);
        footprint::estimate(task, video, height_max, model_bytes)
    }

    fn has_bucket(&self) -> bool {
        (self.is_ready)()
    }

    fn encodes_av1(&self) -> bool {
        self.cover_worker.encodes_av1
    }

    fn transcribes(&self) -> bool {
        self.cover_worker.whisper.is_ok()
    }

    fn clean<'a>(
        &'a self,
        video: &'a Video,
    ) -> BoxFuture<'a, Result<(Option<BlobRef>, Properties), ProcessError>> {
        Box::pin(async move {
            let old = self.download(&video.video).await?;
            let (clip, new) = if video.media.is_some() {
                (in_background(move || media::inspect(&old)).await?, None)
            } else {
                let new = self.uploads.spool.scratch()?;
                in_background(move || cleaning::clean(&old, new)).await?
            };
            let cleaned = match new {
                Some(new) => Some(self.store(&new, clip.kind).await?),
                None => None,
            };
            let bytes = cleaned.as_ref().unwrap_or(&video.video).bytes;
            let height_max = (self.options)().rendition_height_max;
            Ok((cleaned, properties(&clip, bytes, height_max)))
        })
    }

    fn transcode<'a>(
        &'a self,
        video: &'a Video,
        source: Option<&'a Video>,
        threads: usize,
        percent: &'a AtomicU8,
    ) -> BoxFuture<'a, Result<Transcoded, ProcessError>> {
        Box::pin(async move {
            remix::check_unchanged(video, source)?;
            self.encode_largest(video, source, threads, percent).await
        })
    }

    fn downscale<'a>(
        &'a self,
        video: &'a Video,
    ) -> BoxFuture<'a, Result<Vec<Rendition>, ProcessError>> {
        Box::pin(self.encode_smaller(video))
    }

    fn refine<'a>(
        &'a self,
        video: &'a Video,
        codec: Codec,
    ) -> BoxFuture<'a, Result<Option<Rendition>, ProcessError>> {
        Box::pin(self.encode_again(video, codec))
    }

    fn transcribe<'a>(
        &'a self,
        video: &'a Video,
        language: &'a str,
    ) -> BoxFuture<'a, Result<Captions, ProcessError>> {
        Box::pin(async move {
            let whisper = self.cover_worker.whisper.clone();
            let whisper = whisper.map_err(ProcessError::Transient)?;
            let media = media_of(video)?;
            // A rendition is trimmed, and has the sound that viewers hear.
            let file = media.renditions.first().map_or(&video.video, |it| &it.file);
            let input = self.download(file).await?;
            let scratch = self.uploads.spool.scratch()?;
            let stated = speech::whisper_language(language);
            let speech = whisper
                .transcribe(&self.transcoder()?, [&input, &scratch], stated)
                .await?;
            let language = stated.map(|_| language).or(speech.detected.as_deref());
            let language = captions::language(language.unwrap_or("und"))?;
            let cues = speech::cues(&speech, &language, media.original.duration_ms);
            Ok((self.mask)(Captions { language, cues })?)
        })
    }

    fn verify<'a>(&'a self, blob: &'a BlobRef) -> BoxFuture<'a, Result<(), ProcessError>> {
        Box::pin(self.verify_stored(blob))
    }

    fn can_delete(&self, blob: &BlobRef) -> bool {
        let parts = &self.uploads.parts;
        let folder = blob_key::folder(&parts.cluster, BlobKind::Video);
        parts.blobs.on_disk().is_some() || blob.key.starts_with(&folder)
    }

    fn thumbnail<'a>(&'a self, video: &'a Video) -> BoxFuture<'a, Result<BlobRef, ProcessError>> {
        Box::pin(async move {
            let input = self.download(&video.cover).await?;
            let output = self.uploads.spool.scratch()?;
            self.transcoder()?.thumbnail(&input, &output).await?;
            self.store_picture(&output).await
        })
    }

    fn frame_hashes<'a>(
        &'a self,
        video: &'a Video,
        purpose: Hashing,
    ) -> BoxFuture<'a, Result<Vec<FrameHash>, ProcessError>> {
        Box::pin(self.hash(video, purpose))
    }

    fn cover<'a>(
        &'a self,
        video: &'a Video,
        time_ms: Option<u64>,
    ) -> BoxFuture<'a, Result<BlobRef, ProcessError>> {
        Box::pin(async move {
            let file = match &video.media {
                Some(media) if media.is_withheld() => &largest(media)?.file,
                _ => &video.video,
            };
            // The cover of a stitch shows its author's part.
            let own_start_ms = remix::recipe_with_source(video).map(|it| it.added_ms());
            let time_ms = time_ms.or(own_start_ms.filter(|it| *it > 0).map(|it| it + FRAME_MS));
            self.cover_of(&self.download(file).await?, time_ms).await
        })
    }
}
