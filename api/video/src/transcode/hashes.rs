//! Chooses the frames by which [copies of removed videos](model::moderation::copies) are recognised.
use model::engine::record::Video;
use model::moderation::copies::{FINGERPRINT_RATE, FrameHash, SAMPLE_RATE};
use model::video::BlobRef;
use model::video::media::{Media, Rendition, Trim};
use model::video::remix::Kind;

use super::{MediaProcessor, ProcessError, remix};

/// What the hashes of a video's frames are for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hashing {
    /// The video was taken down.
    Fingerprint,
    /// The video is compared with the fingerprints.
    Samples,
}

/// Returns the rendition that is hashed in place of the upload. The smallest is the cheapest to decode, and is already
/// cut and tone-mapped.
pub(super) fn hashed_rendition(video: &Video) -> Option<&Rendition> {
    match remix::recipe_with_source(video).map(|it| it.kind) {
        None | Some(Kind::Sound) => video.media.as_ref()?.smallest(),
        Some(Kind::Duet | Kind::Stitch) => None,
    }
}

impl MediaProcessor {
    pub(super) async fn hash(
        &self,
        video: &Video,
        purpose: Hashing,
    ) -> Result<Vec<FrameHash>, ProcessError> {
        let rate = match purpose {
            Hashing::Fingerprint => FINGERPRINT_RATE,
            Hashing::Samples => SAMPLE_RATE,
        };
        let media = video.media.as_ref();
        let trim = media.map_or_else(Trim::default, |it| it.trim);
        let kind = remix::recipe_with_source(video).map(|it| it.kind);
        if let Some(rendition) = hashed_rendition(video) {
            return self.hash_file(&rendition.file, rate).await;
        }
        match (kind, media.and_then(Media::smallest)) {
            (None, None) if trim == Trim::default() => self.hash_file(&video.video, rate).await,
            (Some(Kind::Duet), Some(mixed)) if purpose == Hashing::Fingerprint => {
                // These frames recognise a copy of the whole duet. None of them resembles the source alone.
                let mut frames = self.hash_span(&video.video, trim, rate).await?;
                frames.extend(self.hash_file(&mixed.file, rate).await?);
                Ok(frames)
            }
            _ => self.hash_span(&video.video, trim, rate).await,
        }
    }

    async fn hash_file(&self, file: &BlobRef, rate: u32) -> Result<Vec<FrameHash>, ProcessError> {
        let transcoder = self.transcoder()?;
        let input = self.download(file).await?;
        let scratch = self.uploads.spool.scratch()?;
        Ok(transcoder.frame_hashes(&input, rate, &scratch).await?)
    }

    async fn hash_span(
        &self,
        upload: &BlobRef,
        trim: Trim,
        rate: u32,
    ) -> Result<Vec<FrameHash>, ProcessError> {
        let transcoder = self.transcoder()?;
        let input = self.download(upload).await?;
        let scratch = self.uploads.spool.scratch()?;
        let span_ms = trim.start_ms..trim.end_ms.unwrap_or(u64::MAX);
        Ok(transcoder
            .span_hashes(&input, span_ms, rate, &scratch)
            .await?)
    }
}
