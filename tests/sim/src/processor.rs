//! Stands in for ffmpeg and the cleaner: it takes a random time, sometimes fails, and stores made-up files.
//!
//! A file contains its key, which ends with the [marks](remixes) of the files that it was made from.
use std::sync::Arc;
use std::sync::atomic::AtomicU8;
use std::time::Duration;

use api_common::runtime::Random;
use api_video::transcode::{Capacity, Codec, Footprint, Hashing, ProcessError, Processor, Room};
use futures_util::future::BoxFuture;
use model::engine::record::Video;
use model::moderation::copies::FrameHash;
use model::privacy::visibility::VideoState;
use model::video::BlobRef;
use model::video::details::{Captions, Cue, Cues};
use model::video::job::Task;
use model::video::ladder::Transcoded;
use model::video::media::{self, Fragments, Need, Properties, Rendition, Status};
use storage::blob::Blobs;
use storage::blob::memory::MemoryBlobs;

use crate::host::CLUSTER;
use crate::invariants::{Monitor, remixes};

/// The codecs of each rendition name the task that has made it.
const LARGEST: &str = "avc1.largest";
const SMALLER: &str = "avc1.smaller";
pub(crate) const REFINED: &str = "avc1.refined";

pub(crate) struct FakeProcessor {
    pub(crate) blobs: MemoryBlobs,
    pub(crate) random: Arc<dyn Random>,
    pub(crate) watch: Monitor,
}

impl FakeProcessor {
    async fn rendition(
        &self,
        codecs: &str,
        marks: &str,
        step_ms: u64,
    ) -> Result<Rendition, ProcessError> {
        let fragments = Some(Fragments {
            codecs: codecs.to_owned(),
            ..Fragments::default()
        });
        // The model keeps only a result that is smaller than the largest rendition.
        let name_bytes = if codecs == LARGEST { 9 } else { 8 };
        Ok(Rendition {
            file: self.store_named(name_bytes, marks, step_ms).await?,
            width: 16,
            height: 9,
            fragments,
        })
    }

    async fn store(&self, marks: &str, step_ms: u64) -> Result<BlobRef, ProcessError> {
        self.store_named(8, marks, step_ms).await
    }

    /// Takes up to 255 times `step_ms`.
    async fn store_named(
        &self,
        name_bytes: usize,
        marks: &str,
        step_ms: u64,
    ) -> Result<BlobRef, ProcessError> {
        let mut sha256 = [0; 32];
        self.random.fill(&mut sha256);
        let [time, luck, name @ ..] = sha256;
        tokio::time::sleep(Duration::from_millis(u64::from(time) * step_ms)).await;
        if luck < 25 {
            return Err(ProcessError::Transient("bad luck".to_owned()));
        }
        let name = name[..name_bytes].iter().map(|byte| format!("{byte:02x}"));
        let name: String = name.collect();
        let key = format!("{CLUSTER}/v/{name}{marks}");
        let content_type = "video/mp4".to_owned();
        self.blobs
            .put(&key, &content_type, key.clone().into())
            .await?;
        Ok(BlobRef {
            bytes: key.len() as u64,
            key,
            sha256,
            content_type,
        })
    }
}

impl Processor for FakeProcessor {
    fn capacity(&self) -> Capacity {
        Capacity::Ample
    }

    /// Memory for three jobs, so that background jobs are sometimes evicted. A remix needs disk space for its source.
    fn room(&self) -> Room {
        Room {
            memory_bytes: 3,
            disk_bytes: 1 << 20,
        }
    }

    fn footprint(&self, _: Task, _: &Video) -> Footprint {
        let least = Room {
            memory_bytes: 1,
            disk_bytes: 0,
        };
        Footprint {
            least,
            thread_bytes: 1,
        }
    }

    fn has_bucket(&self) -> bool {
        true
    }

    fn encodes_av1(&self) -> bool {
        true
    }

    fn transcribes(&self) -> bool {
        true
    }

    fn transcribe<'a>(
        &'a self,
        video: &'a Video,
        _: &'a str,
    ) -> BoxFuture<'a, Result<Captions, ProcessError>> {
        Box::pin(async move {
            let cue = Cue {
                start_ms: 0,
                end_ms: 1,
                text: format!("{}{}", video.title, played_marks(video)),
            };
            let language = "en".to_owned();
            let cues = Cues(vec![cue]);
            Ok(Captions { language, cues })
        })
    }

    fn clean<'a>(
        &'a self,
        video: &'a Video,
    ) -> BoxFuture<'a, Result<(Option<BlobRef>, Properties), ProcessError>> {
        Box::pin(async move {
            let properties = Properties {
                width: 16,
                height: 9,
                duration_ms: 1,
                need: Need::Playable,
            };
            let marks = remixes::marks(&video.video.key);
            Ok((Some(self.store(marks, 1).await?), properties))
        })
    }

    fn transcode<'a>(
        &'a self,
        video: &'a Video,
        source: Option<&'a Video>,
        _: usize,
        _: &'a AtomicU8,
    ) -> BoxFuture<'a, Result<Transcoded, ProcessError>> {
        Box::pin(async move {
            let evaluated = remixes::check_source(video, source);
            self.watch
                .evaluate("a remix is made from its published source", evaluated);
            let added = source.map_or(Ok(""), source_marks)?;
            let marks = [remixes::marks(&video.source().key), added].concat();
            // Remixes are quick, so that a short run has chains of them.
            let step_ms = if video.remix.is_some() { 1 } else { 8 };
            let largest = self.rendition(LARGEST, &marks, step_ms).await?;
            let is_withheld = video.media.as_ref().is_some_and(|it| it.is_unavailable());
            let cover = match is_withheld || video.cover.key.is_empty() {
                true => Some(self.store(&marks, 0).await?),
                false => None,
            };
            Ok(Transcoded {
                properties: video
                    .media
                    .as_ref()
                    .map(|it| it.original)
                    .unwrap_or_default(),
                largest: Some(largest),
                cover,
                needs_smaller: true,
            })
        })
    }

    fn downscale<'a>(
        &'a self,
        video: &'a Video,
    ) -> BoxFuture<'a, Result<Vec<Rendition>, ProcessError>> {
        Box::pin(async move { Ok(vec![self.rendition(SMALLER, played_marks(video), 2).await?]) })
    }

    fn refine<'a>(
        &'a self,
        video: &'a Video,
        codec: Codec,
    ) -> BoxFuture<'a, Result<Option<Rendition>, ProcessError>> {
        let codecs = if codec == Codec::Av1 { "av01" } else { REFINED };
        let marks = remixes::marks(&video.source().key);
        Box::pin(async move { Ok(Some(self.rendition(codecs, marks, 2).await?)) })
    }

    fn verify<'a>(&'a self, blob: &'a BlobRef) -> BoxFuture<'a, Result<(), ProcessError>> {
        Box::pin(async move {
            self.blobs.size(&blob.key).await?;
            Ok(())
        })
    }

    fn can_delete(&self, blob: &BlobRef) -> bool {
        blob.key.starts_with(CLUSTER)
    }

    fn thumbnail<'a>(&'a self, video: &'a Video) -> BoxFuture<'a, Result<BlobRef, ProcessError>> {
        Box::pin(self.store(remixes::marks(&video.cover.key), 1))
    }

    fn frame_hashes<'a>(
        &'a self,
        video: &'a Video,
        _: Hashing,
    ) -> BoxFuture<'a, Result<Vec<FrameHash>, ProcessError>> {
        Box::pin(async move { Ok(vec![video.video.sha256]) })
    }

    fn cover<'a>(
        &'a self,
        video: &'a Video,
        _: Option<u64>,
    ) -> BoxFuture<'a, Result<BlobRef, ProcessError>> {
        Box::pin(self.store(played_marks(video), 1))
    }
}

/// Returns the marks that a remix gets from `source`. Like the product, it waits for a source that is rendered again.
fn source_marks(source: &Video) -> Result<&str, ProcessError> {
    let media = source.media.as_ref();
    match media.filter(|_| source.access.state != VideoState::Deleted) {
        Some(media) if !media.is_unavailable() => Ok(played_marks(source)),
        Some(media) if media.status == Status::Processing => Err(ProcessError::Transient(
            "the source is processing".to_owned(),
        )),
        _ => Err(ProcessError::Permanent("the source is lost".to_owned())),
    }
}

/// Returns the marks of the file that viewers get.
fn played_marks(video: &Video) -> &str {
    remixes::marks(&media::playable(&video.video, video.media.as_ref()).key)
}
