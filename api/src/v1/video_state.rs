//! A video's status, and the names of its labels and warnings.
use model::engine::view::View;
use model::error::Fault;
use model::privacy::visibility::{Labels, VideoState};
use model::time;
use model::video::details::Details;
use model::video::media::Status;
use model::video::remix::SOURCE_DELETED;
use model::video::{VideoItem, consent};

model::named! {
    pub(super) enum VideoStatus {
        Processing = "processing",
        Ready = "ready",
        Failed = "failed",
        Held = "held": "for review",
        TakenDown = "taken_down",
        NeedsConsent = "needs_consent": "the file has hidden parts that the site cannot remove; see `give_consent`",
        SourceUnavailable = "source_unavailable": "a video that this remix contains was hidden or deleted; see `remove_source`",
    }
}

model::named! {
    pub(super) enum Label {
        Sensitive = "sensitive",
        AiGenerated = "ai_generated",
    }
}

model::named! {
    pub(super) enum LabelReason {
        FileMetadata = "file_metadata": "the file declares that it was made with AI",
    }
}

model::named! {
    pub(super) enum VideoWarning {
        HiddenContent = "hidden_content": "the file has parts that an editor has only hidden, and the site cannot remove them now",
    }
}

pub(super) fn label_names(labels: Labels) -> Vec<&'static str> {
    let sensitive = labels.is_sensitive.then_some(Label::Sensitive.name());
    let generated = labels.is_ai_generated.then_some(Label::AiGenerated.name());
    sensitive.into_iter().chain(generated).collect()
}

/// Removes what the author of an unavailable remix cannot fetch.
pub(super) fn omit_files(item: &mut VideoItem, details: &mut Details) {
    details.tracks.clear();
    if let Some(media) = &mut item.media {
        media.renditions.clear();
        media.thumbnail = None;
    }
}

/// Returns `status` and `failure_reason`.
pub(super) fn status(
    view: &impl View,
    item: &VideoItem,
) -> Result<(VideoStatus, Option<String>), Fault> {
    let (status, reason) = match item.status() {
        _ if item.access.state == VideoState::TakenDown => (VideoStatus::TakenDown, None),
        _ if item.remix.as_ref().is_some_and(|it| it.awaits_removal) => {
            (VideoStatus::Processing, None)
        }
        Status::Failed(cause) if item.access.is_source_unavailable && cause == SOURCE_DELETED => {
            (VideoStatus::SourceUnavailable, Some(cause.clone()))
        }
        _ if item.access.is_source_unavailable => (VideoStatus::SourceUnavailable, None),
        Status::Ready if item.access.state == VideoState::Held => (VideoStatus::Held, None),
        Status::Ready => (VideoStatus::Ready, None),
        Status::Processing => (VideoStatus::Processing, None),
        Status::Failed(cause) => (VideoStatus::Failed, Some(cause.clone())),
    };
    if let Some(media) = item.media.as_ref().filter(|it| it.is_undecided())
        && consent::is_needed(view, &item.access, media, time::request_time(view)?)?
    {
        return Ok((VideoStatus::NeedsConsent, reason));
    }
    Ok((status, reason))
}
