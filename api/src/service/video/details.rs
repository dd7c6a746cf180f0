//! Validates a video's description and captions. The word filter treats both like titles.
use api_common::http::error::ApiError;
use api_common::options::WordAction;
use api_video::captions;
use api_video::upload::edit::Edit;
use api_video::upload::video::ReceivedVideo;
use model::video::details::{Captions, Changes};

use crate::service::app::App;
use crate::service::text::lines;

const DESCRIPTION_CHARACTERS_MAX: usize = 2_200;

/// Validates what a client sent, and returns it as it is stored.
pub(crate) fn checked(app: &App, sent: &Changes) -> Result<Changes, ApiError> {
    let description = sent.description.as_deref().map(|text| match text.trim() {
        "" => Ok(String::new()),
        text => {
            let text = lines(
                "description",
                &text.replace('\t', " "),
                DESCRIPTION_CHARACTERS_MAX,
            )?;
            app.filtered("description", text, |words| words.titles)
        }
    });
    let language = sent.language.as_deref().map(|text| match text.trim() {
        "" => Ok(String::new()),
        text => captions::language(text),
    });
    Ok(Changes {
        description: description.transpose()?,
        language: language.transpose()?,
        is_opted_out: sent.is_opted_out,
        permissions: sent.permissions,
    })
}

/// Applies the word filter to captions that the author has sent. An error names the cue.
pub(crate) fn filtered(app: &App, mut captions: Captions) -> Result<Captions, ApiError> {
    for cue in &mut captions.cues.0 {
        let name = format!("the cue at {} s", cue.start_ms / 1_000);
        let text = app.filtered(&name, std::mem::take(&mut cue.text), |words| words.titles);
        cue.text = text.map_err(|error| error.about("body"))?;
    }
    Ok(captions)
}

/// Returns the captions in the subtitle tracks of an upload, as they are stored.
pub(crate) async fn embedded(
    app: &App,
    video: &ReceivedVideo,
    edit: Edit,
    details: &Changes,
) -> Result<Vec<Captions>, ApiError> {
    let language = details.language.as_deref().unwrap_or_default();
    let mut tracks = video.captions(&app.uploads, edit.trim, language).await?;
    // A stitch begins with its source.
    let delay_ms = edit.remix.map_or(0, |it| it.added_ms());
    for cue in tracks.iter_mut().flat_map(|it| &mut it.cues.0) {
        cue.start_ms = cue.start_ms.saturating_add(delay_ms);
        cue.end_ms = cue.end_ms.saturating_add(delay_ms);
    }
    tracks.into_iter().map(|it| masked(app, it)).collect()
}

/// Like [`filtered`], for captions from speech or from a subtitle track. It masks instead of
/// rejecting, because the author could not correct a text that is not stored.
pub(crate) fn masked(app: &App, mut captions: Captions) -> Result<Captions, ApiError> {
    for cue in &mut captions.cues.0 {
        cue.text = app.filtered(
            "captions",
            std::mem::take(&mut cue.text),
            |words| match words.titles {
                WordAction::Pass => WordAction::Pass,
                WordAction::Mask | WordAction::Reject => WordAction::Mask,
            },
        )?;
    }
    Ok(captions)
}
