//! The work of media jobs: downloads a video from the bucket, cleans or transcodes it, and stores the result.
//! [`jobs`] decides what runs when, and [`backlog`] measures what waits.
pub mod backlog;
mod cleaning;
mod download;
mod error;
mod hashes;
pub mod jobs;
mod remix;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use api_common::http::error::ApiError;
use api_common::options::{Current, UploadOptions};
use api_common::runtime;
use api_common::runtime::{BlockingExecutor, LowPriorityThreads};
use futures_util::future::BoxFuture;
pub use media::pausable;
use media::worker::CoverWorker;
use media::{Codec, Container, Input, InvalidVideo, Target, Transcoder};
use model::engine::record::Video;
use model::moderation::copies::FrameHash;
use model::video::BlobRef;
use model::video::details::Captions;
use model::video::ladder::Transcoded;
use model::video::media::{Fragments, Media, Need, Properties, Rendition, Status};
use raft::replica::Replica;

pub use self::error::ProcessError;
pub use self::hashes::Hashing;
use crate::captions::{self, speech};
use crate::delivery::faults::FileFaults;
use crate::delivery::fetch::Fetcher;
use crate::upload::Uploads;
use crate::upload::blob_key::{self, BlobKind};
use crate::upload::edit::Edit;
use crate::upload::picture::read_cover;
use crate::upload::video::{self, properties};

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
        percent: &'a AtomicU8,
    ) -> BoxFuture<'a, Result<Transcoded, ProcessError>>;

    /// Returns the smaller renditions, the largest first.
    fn downscale<'a>(
        &'a self,
        video: &'a Video,
    ) -> BoxFuture<'a, Result<Vec<Rendition>, ProcessError>>;

    fn encode_av1<'a>(&'a self, video: &'a Video)
    -> BoxFuture<'a, Result<Rendition, ProcessError>>;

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

    async fn store_rendition(
        &self,
        path: &Path,
        made: media::Rendition,
    ) -> Result<Rendition, ProcessError> {
        let media::Layout {
            codecs,
            init_start,
            index,
        } = made.layout;
        Ok(Rendition {
            file: self.store(path, Container::MP4).await?,
            width: made.width,
            height: made.height,
            fragments: Some(Fragments {
                codecs,
                init_start,
                index,
            }),
        })
    }

    async fn store_picture(&self, path: &Path) -> Result<BlobRef, ProcessError> {
        Ok(video::put(&self.uploads, &read_cover(path).await?, self.bucket_wait()).await?)
    }

    async fn cover_of(&self, input: &Path, time_ms: Option<u64>) -> Result<BlobRef, ProcessError> {
        let output = self.uploads.spool.scratch()?;
        self.transcoder()?.cover(input, time_ms, &output).await?;
        self.store_picture(&output).await
    }

    /// Fails permanently if the video that is made from the upload `input` would exceed the site's limit.
    async fn check_duration(&self, video: &Video, input: &Path) -> Result<(), ProcessError> {
        let duration_s_max = (self.options)().duration_s_max;
        if duration_s_max == 0 {
            return Ok(());
        }
        let duration_ms = self.transcoder()?.examine(input).await?.duration_ms;
        let edit = Edit {
            trim: media_of(video)?.trim,
            remix: remix::recipe_with_source(video),
        };
        match edit.published_ms(duration_ms, duration_s_max) {
            Ok(_) => Ok(()),
            Err(error) => Err(ProcessError::Permanent(error.message)),
        }
    }

    fn target(&self, media: &Media, need: Need, codec: Codec) -> Target {
        Target {
            height_max: (self.options)().rendition_height_max,
            codec,
            span_ms: media.trim.start_ms..media.trim.end_ms.unwrap_or(u64::MAX),
            is_alternative: matches!(need, Need::Smaller | Need::Released { .. }),
            is_background: media.status != Status::Processing,
        }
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

fn smaller_heights(largest: &Rendition, duration_ms: u64) -> Vec<u32> {
    media::smaller_heights(
        (largest.width, largest.height),
        largest.file.bytes,
        duration_ms,
    )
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
        percent: &'a AtomicU8,
    ) -> BoxFuture<'a, Result<Transcoded, ProcessError>> {
        Box::pin(async move {
            let transcoder = self.transcoder()?;
            let media = media_of(video)?;
            let input = self.download(&video.video).await?;
            let options = (self.options)();
            let path = input.to_path_buf();
            let found = in_background(move || Input::inspect(&path)).await?;
            let is_matroska = found.kind().is_matroska();
            // An earlier release may have examined the file.
            let need = match found {
                Input::Parsed(clip) if !media.is_withheld() && !clip.has_hidden_content => {
                    let properties =
                        properties(&clip, video.video.bytes, options.rendition_height_max);
                    if properties.need == Need::Nothing {
                        return Ok(Transcoded {
                            properties,
                            ..Transcoded::default()
                        });
                    }
                    properties.need
                }
                _ => Need::Withheld,
            };
            // The entry node had no ffmpeg, or has relied on what a header claims.
            let is_unchecked = media.original.duration_ms == 0 || is_matroska;
            if media.status == Status::Processing && is_unchecked {
                self.check_duration(video, &input).await?;
            }
            let target = self.target(media, need, Codec::H264);
            let output = self.uploads.spool.scratch()?;
            let report = |done| percent.store(done, Ordering::Relaxed);
            let (made, own_start_ms) = if let Some(remix) = &video.remix {
                let files = [&*input, &*output];
                let made = self.render_remix(remix, source, files, &target, &report);
                made.await.map(|it| (it.rendition, it.own_start_ms))?
            } else {
                let made = transcoder.transcode(&input, &target, &output, &report);
                (made.await?, 0)
            };
            let media::Dimensions {
                width,
                height,
                duration_ms,
            } = made.source;
            // The cover of a stitch shows its author's part.
            let cover_ms = (own_start_ms > 0).then_some(own_start_ms);
            let cover = match media.is_unavailable() {
                true => Some(self.cover_of(&output, cover_ms).await?),
                false => None,
            };
            let largest = self.store_rendition(&output, made).await?;
            Ok(Transcoded {
                properties: Properties {
                    width,
                    height,
                    duration_ms,
                    need,
                },
                needs_smaller: !smaller_heights(&largest, duration_ms).is_empty(),
                largest: Some(largest),
                cover,
            })
        })
    }

    fn downscale<'a>(
        &'a self,
        video: &'a Video,
    ) -> BoxFuture<'a, Result<Vec<Rendition>, ProcessError>> {
        Box::pin(async move {
            let transcoder = self.transcoder()?;
            let media = media_of(video)?;
            let largest = largest(media)?;
            let mut renditions = Vec::new();
            let has_sound = largest
                .fragments
                .as_ref()
                .is_some_and(|it| it.codecs.contains("mp4a"));
            let mut input = self.download(&largest.file).await?;
            for height in smaller_heights(largest, media.original.duration_ms) {
                let output = self.uploads.spool.scratch()?;
                let made = transcoder
                    .downscale(&input, has_sound, height, &output)
                    .await?;
                renditions.push(self.store_rendition(&output, made).await?);
                // This one is cheaper to decode and scale, and good enough as a source for the rest.
                if renditions.len() == 1 {
                    input = output;
                }
            }
            Ok(renditions)
        })
    }

    fn encode_av1<'a>(
        &'a self,
        video: &'a Video,
    ) -> BoxFuture<'a, Result<Rendition, ProcessError>> {
        Box::pin(async move {
            let transcoder = self.transcoder()?;
            let media = media_of(video)?;
            let input = self.download(video.source()).await?;
            let output = self.uploads.spool.scratch()?;
            let target = self.target(media, media.original.need, Codec::Av1);
            let made = transcoder
                .transcode(&input, &target, &output, &|_| {})
                .await?;
            self.store_rendition(&output, made).await
        })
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
            self.cover_of(&self.download(file).await?, time_ms).await
        })
    }
}
