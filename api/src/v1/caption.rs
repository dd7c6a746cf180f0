//! A video's captions.
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_video::captions;
use axum::extract::{Request, State};
use axum::response::IntoResponse;
use http::StatusCode;
use model::engine::command::Operation;
use model::engine::idempotency::fingerprint;
use model::engine::level;
use model::id::VideoId;
use model::video;
use model::video::details::{Captions, Cues, SetCaptions, Track, Version};
use serde::Serialize;
use utoipa::ToSchema;

use crate::service::call::session::Caller;
use crate::service::video::details;
use crate::v1::V1;
use crate::v1::call::{Replaces, V1Call};

/// A video's captions in one language.
#[derive(Serialize, ToSchema)]
pub(super) struct CaptionTrack {
    /// A BCP 47 tag; `und` if the language is unknown.
    pub(super) language: String,
    /// A WebVTT file with plain text. It is signed like `play_url`.
    pub(super) url: String,
    /// Whether speech recognition made them, and the author has not corrected them.
    pub(super) automatic: bool,
    /// It changes with the cues. Pass it as `replaces` to save or remove them without losing a later change.
    pub(super) version: String,
}

impl CaptionTrack {
    pub(super) fn new(track: &Track, url: String) -> Self {
        Self {
            language: track.language.clone(),
            url,
            automatic: track.is_automatic,
            version: format!("{:016x}", track.tag),
        }
    }
}

/// The cue in which a search has found its words.
#[derive(Serialize, ToSchema)]
pub(super) struct SpokenMatch {
    pub(super) start_ms: u64,
    pub(super) text: String,
    pub(super) language: String,
}

/// A WebVTT, SRT, SBV or ASS file of at most 1 MiB, in UTF-8, or in UTF-16 with a byte order mark.
#[derive(ToSchema)]
#[schema(value_type = String, format = Binary)]
#[expect(dead_code, reason = "only describes the body")]
struct CaptionFile(Vec<u8>);

/// Set the captions of one of your videos
///
/// `language` is a BCP 47 tag. The file replaces the captions in that language, and automatic ones in any of its variants.
/// Its times count from the start of the published video. Styles and positions are dropped. An error names the line, and
/// changes nothing. A camera's telemetry is rejected.
#[utoipa::path(
    put, path = "/v1/videos/{id}/captions/{language}", tag = "videos", params(Replaces),
    request_body(content = inline(CaptionFile), content_type = "application/octet-stream"),
    responses((status = 204, description = "The video has these captions"))
)]
pub(super) async fn set_captions(State(api): State<V1>, request: Request) -> HandlerResult {
    let call = V1Call::receive(&api, request, captions::FILE_BYTES_MAX).await?;
    let caller = call.authenticate_writer().await?;
    let (video, language) = target(&call)?;
    let replaces = replaces(&call)?;
    let cues = call.app.pictures.parse_captions(call.body.clone()).await?;
    let found = call.find(Code::VideoNotFound, |view, viewer| {
        video::item(view, viewer, video)
    });
    let duration_ms = found.await?.1.media.map_or(0, |it| it.original.duration_ms);
    // Files for broadcasting count from 01:00:00 or 10:00:00.
    if (1..=cues.0[0].start_ms).contains(&duration_ms) {
        let message =
            "the first cue starts after the video has ended: count the times from its start";
        return Err(ApiError::invalid(Code::CaptionsInvalid, "body", message));
    }
    let captions = Captions { language, cues };
    let change = |captions| SetCaptions {
        video,
        captions,
        replaces,
    };
    let sent = fingerprint(&change(captions.clone()).into());
    let checked = match details::filtered(&call.app, captions) {
        Ok(captions) => for_level(&call, caller, change(captions)).await,
        Err(error) => Err(error),
    };
    call.write_checked(caller, sent, checked).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Remove the captions of one of your videos
#[utoipa::path(
    delete, path = "/v1/videos/{id}/captions/{language}", tag = "videos", params(Replaces),
    responses((status = 204, description = "The video has no captions in this language"))
)]
pub(super) async fn delete_captions(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let (video, language) = target(&call)?;
    let replaces = replaces(&call)?;
    let cues = Cues::default();
    let captions = Captions { language, cues };
    let removal = for_level(
        &call,
        caller,
        SetCaptions {
            video,
            captions,
            replaces,
        },
    )
    .await?;
    call.write_and_respond(caller, removal).await
}

/// The log has no `replaces` below level 15. During that upgrade, this node checks it in the latest state.
async fn for_level(
    call: &V1Call,
    caller: Caller,
    mut change: SetCaptions,
) -> Result<Operation, ApiError> {
    if let Some(edited) = change.replaces
        && level::of(&call.read_locally().await?.view)? < level::V0_14
    {
        let view = call.read_behind_barrier().await?.view;
        // The command rejects other users, who must not learn whether a hidden video has captions.
        if video::record(&view, change.video)?.is_some_and(|it| it.author == caller.user) {
            video::details::get(&view, change.video)?.check_version(edited, &change.captions)?;
        }
        change.replaces = None;
    }
    Ok(change.into())
}

fn target(call: &V1Call) -> Result<(VideoId, String), ApiError> {
    Ok((
        call.id("id", VideoId)?,
        captions::language(call.path("language")?)?,
    ))
}

fn replaces(call: &V1Call) -> Result<Option<Version>, ApiError> {
    let parse = |text| match text {
        "none" => Ok(Version(None)),
        _ => u64::from_str_radix(text, 16).map(|tag| Version(Some(tag))),
    };
    call.query("replaces")?.map(parse).transpose().map_err(|_| {
        let message = "replaces must be the `version` of the captions, or `none`";
        ApiError::invalid(Code::ValueUnknown, "replaces", message)
    })
}
