//! Makes the renditions of a video, and stores them.
use std::path::Path;
use std::sync::atomic::{AtomicU8, Ordering};

use api_common::http::error::ApiError;
use media::{Codec, Container, Groups, Input, Target};
use model::engine::level;
use model::engine::record::Video;
use model::video::ladder::Transcoded;
use model::video::media::{Fragments, Media, Need, Properties, Rendition, Status};

use super::{MediaProcessor, ProcessError, in_background, largest, media_of, remix};
use crate::upload::edit::Edit;
use crate::upload::video::properties;

impl MediaProcessor {
    pub(super) async fn encode_largest(
        &self,
        video: &Video,
        source: Option<&Video>,
        threads: usize,
        percent: &AtomicU8,
    ) -> Result<Transcoded, ProcessError> {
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
                let properties = properties(&clip, video.video.bytes, options.rendition_height_max);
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
        let target = Target {
            groups: self.groups()?,
            threads,
            ..self.target(media, need)
        };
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
    }

    pub(super) async fn encode_smaller(
        &self,
        video: &Video,
    ) -> Result<Vec<Rendition>, ProcessError> {
        let transcoder = self.transcoder()?;
        let media = media_of(video)?;
        let largest = largest(media)?;
        let mut renditions = Vec::new();
        let has_sound = largest
            .fragments
            .as_ref()
            .is_some_and(|it| it.codecs.contains("mp4a"));
        let mut input = self.download(&largest.file).await?;
        let mut heights = smaller_heights(largest, media.original.duration_ms);
        heights.retain(|it| !has_smaller(media, media::fit((largest.width, largest.height), *it)));
        for height in heights {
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
    }

    pub(super) async fn encode_again(
        &self,
        video: &Video,
        codec: Codec,
    ) -> Result<Option<Rendition>, ProcessError> {
        let transcoder = self.transcoder()?;
        let media = media_of(video)?;
        let input = self.download(video.source()).await?;
        let largest = self.download(&largest(media)?.file).await?;
        let output = self.uploads.spool.scratch()?;
        let target = Target {
            codec,
            ..self.target(media, media.original.need)
        };
        let refining = transcoder.refine([&input, &largest], &target, &output);
        let Some(made) = refining.await? else {
            return Ok(None);
        };
        let stored = self.store_rendition(&output, made).await?;
        // The original may be released next, on the strength of an earlier check of the other files.
        self.verify_stored(&stored.file).await?;
        Ok(Some(stored))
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

    fn target(&self, media: &Media, need: Need) -> Target {
        Target {
            height_max: (self.options)().rendition_height_max,
            span_ms: media.trim.start_ms..media.trim.end_ms.unwrap_or(u64::MAX),
            is_alternative: matches!(need, Need::Smaller | Need::Released { .. }),
            is_background: media.status != Status::Processing,
            ..Target::default()
        }
    }

    /// During a rolling upgrade, a node of the previous release may make the other sizes.
    fn groups(&self) -> Result<Groups, ApiError> {
        Ok(match self.replica.level()? < level::V0_14 {
            true => Groups::Short,
            false => Groups::Long,
        })
    }
}

fn smaller_heights(largest: &Rendition, duration_ms: u64) -> Vec<u32> {
    media::smaller_heights(
        (largest.width, largest.height),
        largest.file.bytes,
        duration_ms,
    )
}

/// Returns whether one of the smaller renditions has about this size. Scaling in two steps rounds twice.
fn has_smaller(media: &Media, (width, height): (u32, u32)) -> bool {
    let side = width.max(height);
    let mut smaller = media.renditions.iter().skip(1).filter(|it| !it.is_av1());
    smaller.any(|it| it.width.max(it.height).abs_diff(side) <= side / 20)
}
