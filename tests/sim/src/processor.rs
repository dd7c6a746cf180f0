//! Stands in for ffmpeg and the cleaner: it takes a random time, sometimes fails, and stores made-up files.
use std::sync::Arc;
use std::sync::atomic::AtomicU8;
use std::time::Duration;

use api_common::runtime::Random;
use api_video::transcode::{Capacity, ProcessError, Processor};
use futures_util::future::BoxFuture;
use model::engine::record::Video;
use model::moderation::copies::FrameHash;
use model::video::BlobRef;
use model::video::details::{Captions, Cue, Cues};
use model::video::ladder::Transcoded;
use model::video::media::{Fragments, Need, Properties, Rendition};
use storage::blob::Blobs;
use storage::blob::memory::MemoryBlobs;

use crate::host::CLUSTER;

pub(crate) struct FakeProcessor {
    pub(crate) blobs: MemoryBlobs,
    pub(crate) random: Arc<dyn Random>,
}

impl FakeProcessor {
    async fn rendition(&self, codecs: &str, step_ms: u64) -> Result<Rendition, ProcessError> {
        let fragments = Some(Fragments {
            codecs: codecs.to_owned(),
            ..Fragments::default()
        });
        Ok(Rendition {
            file: self.store(step_ms).await?,
            width: 16,
            height: 9,
            fragments,
        })
    }

    /// Takes up to 255 times `step_ms`.
    async fn store(&self, step_ms: u64) -> Result<BlobRef, ProcessError> {
        let mut sha256 = [0; 32];
        self.random.fill(&mut sha256);
        let [time, luck, name @ ..] = sha256;
        tokio::time::sleep(Duration::from_millis(u64::from(time) * step_ms)).await;
        if luck < 25 {
            return Err(ProcessError::Transient("bad luck".to_owned()));
        }
        let name: String = name[..8].iter().map(|byte| format!("{byte:02x}")).collect();
        let key = format!("{CLUSTER}/v/{name}");
        let content_type = "video/mp4".to_owned();
        self.blobs.put(&key, &content_type, "x".into()).await?;
        Ok(BlobRef {
            key,
            bytes: 1,
            sha256,
            content_type,
        })
    }
}

impl Processor for FakeProcessor {
    fn capacity(&self) -> Capacity {
        Capacity::Ample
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
                text: video.title.clone(),
            };
            let language = "en".to_owned();
            let cues = Cues(vec![cue]);
            Ok(Captions { language, cues })
        })
    }

    fn clean<'a>(
        &'a self,
        _: &'a Video,
    ) -> BoxFuture<'a, Result<(Option<BlobRef>, Properties), ProcessError>> {
        Box::pin(async move {
            let properties = Properties {
                width: 16,
                height: 9,
                duration_ms: 1,
                need: Need::Playable,
            };
            Ok((Some(self.store(1).await?), properties))
        })
    }

    fn transcode<'a>(
        &'a self,
        video: &'a Video,
        _: Option<&'a Video>,
        _: &'a AtomicU8,
    ) -> BoxFuture<'a, Result<Transcoded, ProcessError>> {
        Box::pin(async move {
            Ok(Transcoded {
                properties: video
                    .media
                    .as_ref()
                    .map(|it| it.original)
                    .unwrap_or_default(),
                largest: Some(self.rendition("avc1", 8).await?),
                cover: None,
                needs_smaller: true,
            })
        })
    }

    fn downscale<'a>(
        &'a self,
        _: &'a Video,
    ) -> BoxFuture<'a, Result<Vec<Rendition>, ProcessError>> {
        Box::pin(async move { Ok(vec![self.rendition("avc1", 2).await?]) })
    }

    fn encode_av1<'a>(&'a self, _: &'a Video) -> BoxFuture<'a, Result<Rendition, ProcessError>> {
        Box::pin(async move { self.rendition("av01", 2).await })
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

    fn thumbnail<'a>(&'a self, _: &'a Video) -> BoxFuture<'a, Result<BlobRef, ProcessError>> {
        Box::pin(self.store(1))
    }

    fn frame_hashes<'a>(
        &'a self,
        video: &'a Video,
        _: u32,
    ) -> BoxFuture<'a, Result<Vec<FrameHash>, ProcessError>> {
        Box::pin(async move { Ok(vec![video.video.sha256]) })
    }

    fn cover<'a>(
        &'a self,
        _: &'a Video,
        _: Option<u64>,
    ) -> BoxFuture<'a, Result<BlobRef, ProcessError>> {
        Box::pin(self.store(1))
    }
}
