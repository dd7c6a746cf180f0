//! Renders a remix from its upload and a file of its source.
use std::path::Path;

use media::{RemixKind, RemixSource, Remixed, Target};
use model::engine::record::Video;
use model::privacy::visibility::VideoState;
use model::video::BlobRef;
use model::video::media::{Media, Status};
use model::video::remix::{Kind, Recipe, Remix};

use super::{MediaProcessor, ProcessError};

const SOURCE_LOST: &str = "the video that this remix uses is no longer available: remove the source to keep your own part";
const SOURCE_CHANGED: &str = "the video that this remix uses has lost its own source: remove the source to keep your own part";

/// The stored file from which a source is read.
#[derive(Debug, PartialEq, Eq)]
struct SourceFile<'a> {
    blob: &'a BlobRef,
    /// The file has the format of a current rendition.
    is_rendition: bool,
}

impl MediaProcessor {
    /// Writes the largest rendition of `remix` to `output`. `source` is its direct source, unless that was removed.
    ///
    /// # Errors
    /// Transient while the source is processing, and permanent if it is deleted or has failed.
    pub(super) async fn render_remix(
        &self,
        remix: &Remix,
        source: Option<&Video>,
        [input, output]: [&Path; 2],
        target: &Target,
        progress: &(dyn Fn(u8) + Sync),
    ) -> Result<Remixed, ProcessError> {
        let recipe = remix.recipe;
        let downloaded = match source {
            Some(source) if source.access.state == VideoState::Deleted => return Err(lost()),
            Some(source) => {
                let file = source_file(&source.video, source.media.as_ref())?;
                Some((self.download(file.blob).await?, file.is_rendition))
            }
            None => None,
        };
        let remix = media::Remix {
            own_volume: recipe.own_volume,
            source: downloaded.as_ref().map(|(path, is_rendition)| RemixSource {
                path,
                is_rendition: *is_rendition,
                kind: kind(&recipe),
                start_ms: recipe.start_ms,
                volume: recipe.source_volume,
            }),
        };
        let transcoder = self.transcoder()?;
        let made = transcoder.remix(input, &remix, target, output, progress);
        Ok(made.await?)
    }
}

/// Fails permanently if `video` is a rendered remix, and its direct `source` has lost its own sources since. The recipe
/// would then select other pictures and sound, and the result would replace all intact renditions.
pub(super) fn check_unchanged(video: &Video, source: Option<&Video>) -> Result<(), ProcessError> {
    let is_rendered = video.media.as_ref().is_some_and(|it| !it.is_unavailable());
    let indirect = video.remix_sources().get(1..);
    if is_rendered && indirect != source.map(Video::remix_sources) {
        return Err(ProcessError::Permanent(SOURCE_CHANGED.to_owned()));
    }
    Ok(())
}

/// Returns the recipe of a remix that still has its source.
pub(super) fn recipe_with_source(video: &Video) -> Option<Recipe> {
    let remix = video.remix.as_ref()?;
    (!remix.sources.is_empty()).then_some(remix.recipe)
}

fn kind(recipe: &Recipe) -> RemixKind {
    match recipe.kind {
        Kind::Sound => RemixKind::Sound,
        Kind::Duet => RemixKind::Duet,
        Kind::Stitch => RemixKind::Stitch {
            end_ms: recipe.end_ms.unwrap_or(recipe.start_ms),
        },
    }
}

/// Chooses the largest H.264 rendition of a source, or else its upload. A withheld upload is never chosen: it may have
/// a muted microphone, or parts that its author cut off.
fn source_file<'a>(
    upload: &'a BlobRef,
    media: Option<&'a Media>,
) -> Result<SourceFile<'a>, ProcessError> {
    if let Some(media) = media {
        let largest = media.renditions.iter().find(|it| !it.is_av1());
        match (&media.status, largest) {
            (Status::Failed(_), _) => return Err(lost()),
            (_, Some(largest)) => {
                return Ok(SourceFile {
                    blob: &largest.file,
                    is_rendition: largest.fragments.is_some(),
                });
            }
            (Status::Processing, None) if media.is_withheld() => {
                let cause = "the video that this remix uses is still processing";
                return Err(ProcessError::Transient(cause.to_owned()));
            }
            (Status::Ready, None) if media.is_withheld() => return Err(lost()),
            (Status::Processing | Status::Ready, None) => {}
        }
    }
    Ok(SourceFile {
        blob: upload,
        is_rendition: false,
    })
}

fn lost() -> ProcessError {
    ProcessError::Permanent(SOURCE_LOST.to_owned())
}

#[cfg(test)]
mod tests {
    use model::video::media::{Fragments, Need, Properties, Rendition};

    use super::*;

    fn blob(key: &str) -> BlobRef {
        BlobRef {
            key: key.to_owned(),
            ..BlobRef::default()
        }
    }

    /// Returns a rendition whose key is its codec.
    fn rendition(codecs: &str) -> Rendition {
        Rendition {
            file: blob(codecs),
            width: 720,
            height: 1280,
            fragments: Some(Fragments {
                codecs: codecs.to_owned(),
                ..Fragments::default()
            }),
        }
    }

    fn choice(media: Option<&Media>) -> String {
        match source_file(&blob("upload"), media) {
            Ok(file) => file.blob.key.clone(),
            Err(ProcessError::Transient(_)) => "retry".to_owned(),
            Err(ProcessError::Permanent(_)) => "fail".to_owned(),
        }
    }

    #[test]
    fn a_withheld_upload_is_never_a_source() {
        let failed = Status::Failed(String::new());
        for (need, status, codecs, expected) in [
            (Need::Nothing, Status::Ready, &[][..], "upload"),
            (Need::Playable, Status::Processing, &[], "upload"),
            (
                Need::Smaller,
                Status::Ready,
                &["avc1.2", "avc1.1"],
                "avc1.2",
            ),
            (Need::Withheld, Status::Ready, &["avc1", "av01"], "avc1"),
            (Need::Withheld, Status::Ready, &["av01"], "fail"),
            (Need::Withheld, Status::Processing, &[], "retry"),
            (Need::Undecided, Status::Processing, &[], "retry"),
            (Need::Withheld, failed, &[], "fail"),
        ] {
            let properties = Properties {
                need,
                ..Properties::default()
            };
            let mut media = Media::new(properties, status);
            media.renditions = codecs.iter().copied().map(rendition).collect();
            assert_eq!(choice(Some(&media)), expected, "{media:?}");
        }
        assert_eq!(choice(None), "upload");
    }
}
