//! Remixes: videos that use the sound of another video, or show it as a duet or a stitch.
use api_common::http::error::{ApiError, Code, HandlerResult};
use model::id::VideoId;
use model::privacy::visibility::{self, Context, VideoState};
use model::video::remix::{
    self, Kind, NewRemix, Recipe, RemixItem, RemoveSource, STITCH_MS_MAX, VOLUME_MAX,
};
use serde::Serialize;
use utoipa::ToSchema;

use crate::service::call::Call;
use crate::v1::call::{Link, V1Call};
use crate::v1::paging::Paging;
use crate::v1::scalar::{Id, milliseconds, parse_id, parse_optional};
use crate::v1::user::User;
use crate::v1::video::{self, VideoPage};

/// The fields of an upload's form that need `remix_of`.
const RECIPE_FIELDS: [&str; 5] = [
    "remix_kind",
    "remix_start_ms",
    "remix_end_ms",
    "own_volume",
    "source_volume",
];

/// The other video that a remix contains.
#[derive(Serialize, ToSchema)]
pub(super) struct Remix {
    /// Known values: `{RemixKind}`.
    kind: &'static str,
    /// This and `source_author` are absent if the viewer cannot see the source.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, value_type = Option<String>)]
    source_id: Option<Id>,
    /// Without the members that depend on the viewer.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    source_author: Option<User>,
    /// Present if this video cannot be remixed whatever its `remixes_enabled`: a video in it no longer allows remixes by
    /// other users, or it already contains four.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    closed: bool,
}

impl Remix {
    pub(super) fn new(call: &Call, item: RemixItem) -> Self {
        let (id, author) = item.source.unzip();
        Self {
            kind: item.kind.name(),
            source_id: id.map(|it| Id(it.0)),
            source_author: author.map(|it| User::new(call, it, None)),
            closed: !item.allows_remixes,
        }
    }
}

/// Reads the fields of a remix from an upload's form, whose fields `text` returns. `None` without `remix_of`.
pub(super) fn parse<'a>(
    text: impl Fn(&str) -> Result<Option<&'a str>, ApiError>,
) -> Result<Option<NewRemix>, ApiError> {
    let Some(source) = text("remix_of")? else {
        // Ignoring `own_volume` would publish a muted microphone.
        for name in RECIPE_FIELDS {
            if text(name)?.is_some() {
                let message = format!("{name} is only for remixes: also send remix_of");
                return Err(ApiError::invalid(Code::ParameterMissing, name, message));
            }
        }
        return Ok(None);
    };
    if text("import_key")?.is_some() {
        let message = "an import cannot be a remix: send either import_key or remix_of";
        return Err(ApiError::invalid(Code::NumberInvalid, "remix_of", message));
    }
    let source = VideoId(parse_id("remix_of", source)?);
    let kind = parse_optional("remix_kind", text("remix_kind")?)?;
    let kind = kind.ok_or_else(|| ApiError::missing("remix_kind"))?;
    let time = |name| text(name)?.map(|it| milliseconds(name, it)).transpose();
    let level = |name| text(name)?.map_or(Ok(VOLUME_MAX), |it| volume(name, it));
    let recipe = Recipe {
        kind,
        start_ms: time("remix_start_ms")?.unwrap_or(0),
        end_ms: time("remix_end_ms")?,
        own_volume: level("own_volume")?,
        source_volume: level("source_volume")?,
    };
    let is_end_valid = kind == Kind::Stitch && (1..=STITCH_MS_MAX).contains(&recipe.added_ms());
    if recipe.end_ms.is_some() && !is_end_valid {
        let name = "remix_end_ms";
        let message = format!(
            "{name} is only for a stitch, and must be 1 to {STITCH_MS_MAX} ms after remix_start_ms"
        );
        return Err(ApiError::invalid(Code::NumberInvalid, name, message));
    }
    Ok(Some(NewRemix { source, recipe }))
}

fn volume(name: &'static str, text: &str) -> Result<u8, ApiError> {
    let parsed = text.trim().parse().ok().filter(|it| *it <= VOLUME_MAX);
    parsed.ok_or_else(|| {
        let message = format!("{name} must be a whole number from 0 to {VOLUME_MAX}");
        ApiError::invalid(Code::NumberInvalid, name, message)
    })
}

/// List the remixes of a video
///
/// The list includes the remixes of its remixes, because they contain it too. Requires the feature `remixes`.
#[utoipa::path(
    get, path = "/v1/videos/{id}/remixes", tag = "videos", params(Link, Paging),
    responses((status = 200, description = "Newest first", body = VideoPage))
)]
pub(super) async fn list_remixes(call: V1Call) -> HandlerResult {
    let source = call.video()?;
    let paging = Paging::of(&call)?;
    let reader = paging.read().await?;
    let page = video::fill(paging.range(), reader.viewer(), |after, limit| {
        let page = remix::list(&reader.view, reader.viewer(), source, after, limit)?;
        page.ok_or_else(|| ApiError::from(Code::VideoNotFound))
    });
    video::respond(&call, &reader, &paging, page?)
}

/// Remove the source from one of your remixes
///
/// The video becomes `processing`, and then has only your own part, at its `own_volume`. Likes and comments stay. This
/// cannot be undone, and changes nothing if the video is not a remix. Requires the feature `remixes`.
#[utoipa::path(
    delete, path = "/v1/videos/{id}/remix", tag = "videos",
    responses((status = 204, description = "The video contains no other video"))
)]
pub(super) async fn remove_source(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let video = call.id("id", VideoId)?;
    let found = call.find(Code::VideoNotFound, |view, viewer| {
        visibility::video(view, viewer, video, Context::Direct)
    });
    let (_, record) = found.await?;
    let is_own_remix = record.author == caller.user && !record.remix_sources().is_empty();
    // An appeal must be decided on the video that was taken down.
    if is_own_remix && record.access.state == VideoState::TakenDown {
        let message = "this video was taken down: appeal that first, or delete the video";
        return Err(ApiError::new(Code::RemixNotAllowed, message));
    }
    if is_own_remix && !call.can_convert().await? {
        let message = "this site cannot convert videos now: try again later";
        return Err(ApiError::new(Code::RemixNotAllowed, message));
    }
    call.write_and_respond(caller, RemoveSource { video }).await
}
