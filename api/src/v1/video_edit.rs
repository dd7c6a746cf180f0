//! Editing and deleting videos.
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::limits::rate_limit::Cost;
use axum::response::IntoResponse;
use http::StatusCode;
use model::engine::command::Operation;
use model::engine::idempotency::fingerprint;
use model::engine::key::VideoById;
use model::engine::read::Read as _;
use model::id::VideoId;
use model::moderation::role;
use model::privacy::Sharing;
use model::privacy::deletion::{DeleteVideo, ForceDelete};
use model::privacy::visibility::{self, Context, Labels, Role, VideoState};
use model::video::EditVideo;
use model::video::consent::GiveConsent;
use model::video::details::{Changes, Permissions};
use model::video::media::ChooseCover;
use model::video::schedule::PublishAt;
use serde::{Deserialize, Deserializer};
use utoipa::ToSchema;

use crate::service::call::session::Caller;
use crate::service::video::dates::{self, Dates};
use crate::service::video::details::checked;
use crate::service::video::{checked_title, new_link};
use crate::v1::call::{V1Call, ok};
use crate::v1::scalar::parse_optional;
use crate::v1::video::Video;

/// Changes to a video. An absent member stays unchanged.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct VideoUpdate {
    #[schema(nullable = false, min_length = 1, max_length = 100)]
    title: Option<String>,
    /// An empty string clears this and `language`.
    #[schema(nullable = false, max_length = 2200)]
    description: Option<String>,
    /// A BCP 47 tag. Automatic captions in another language are made again.
    #[schema(nullable = false)]
    language: Option<String>,
    /// `false` also removes the automatic captions.
    #[schema(nullable = false)]
    automatic_captions: Option<bool>,
    /// A video gets a new `key` each time it becomes unlisted.
    #[schema(nullable = false, pattern = "^({Audience})$")]
    audience: Option<String>,
    #[schema(nullable = false)]
    comments_enabled: Option<bool>,
    /// Whether viewers get a `download_url`. Requires the feature `downloads`.
    #[schema(nullable = false)]
    downloads_enabled: Option<bool>,
    /// Whether other users may make new remixes. Existing ones stay until the video is hidden or deleted. Requires the
    /// feature `remixes`.
    #[schema(nullable = false)]
    remixes_enabled: Option<bool>,
    /// `true` adds this label. Only a moderator can remove one, so `false` changes nothing.
    #[schema(nullable = false)]
    sensitive: Option<bool>,
    /// Like `sensitive`.
    #[schema(nullable = false)]
    ai_generated: Option<bool>,
    /// Schedules a private video for this future time in RFC 3339; `audience` is then the one that it will get. An empty
    /// string ends the schedule, and so does `audience` without this member.
    #[serde(default, deserialize_with = "null_as_empty")]
    #[schema(nullable = false)]
    publish_at: Option<String>,
    /// Also chooses the cover, like `time_ms` in `PUT /v1/videos/{id}/cover`. Requires the feature `combined_edits`.
    #[schema(nullable = false)]
    cover_time_ms: Option<u64>,
}

/// The frame to use as a video's cover.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct CoverChoice {
    /// From the start of the video; at most its `duration_ms`.
    time_ms: u64,
}

/// Edit one of your videos
#[utoipa::path(
    patch, path = "/v1/videos/{id}", tag = "videos", request_body = VideoUpdate,
    responses((status = 200, description = "The edited video", body = Video))
)]
pub(super) async fn update_video(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let video = call.id("id", VideoId)?;
    let update: VideoUpdate = call.json()?;
    let sharing = Sharing {
        audience: parse_optional("audience", update.audience.as_deref())?,
        comments_off: update.comments_enabled.map(|is_on| !is_on),
        link: new_link(&call.app),
    };
    let labels = Labels {
        is_sensitive: update.sensitive == Some(true),
        is_ai_generated: update.ai_generated == Some(true),
    };
    let changes = Changes {
        description: update.description,
        language: update.language,
        is_opted_out: update.automatic_captions.map(|is_on| !is_on),
        permissions: Permissions {
            allows_downloads: update.downloads_enabled,
            allows_remixes: update.remixes_enabled,
        },
    };
    let publish_at = update.publish_at.as_deref().filter(|it| !it.is_empty());
    let publish_at = publish_at
        .map(|it| dates::parse("publish_at", it))
        .transpose()?;
    let choice = update
        .publish_at
        .map(|_| publish_at.map_or(PublishAt::Never, PublishAt::Time));
    let operation = |title, changes: Changes| {
        Operation::from(EditVideo {
            video,
            title,
            sharing,
            labels,
            details: (changes != Changes::default()).then_some(changes),
            publish_at: choice,
            cover_ms: update.cover_time_ms,
        })
    };
    let title = update.title.as_deref().map(str::trim);
    let requested = operation(title.map(str::to_owned), changes.clone());
    let sent = fingerprint(&requested);
    let title = title
        .map(|title| checked_title(&call.app, title))
        .transpose();
    let checked = title.and_then(|title| Ok(operation(title, checked(&call.app, &changes)?)));
    let dates = Dates {
        import: None,
        publish_at,
    };
    let checked = async {
        dates.check(&call, caller, Some(video), sharing).await?;
        let operation = checked?;
        if let Some(time_ms) = update.cover_time_ms {
            admit_cover(&call, caller, video, "cover_time_ms", time_ms).await?;
        }
        Ok(operation)
    };
    let written = call.write_checked(caller, sent, checked.await).await?;
    Ok(ok(&Video::written(&call, caller, &written, video).await?))
}

/// Delete a video
///
/// The video disappears immediately, with its likes and comments. This cannot be undone. An admin can also delete
/// another user's video once it is taken down, to free its disk space.
#[utoipa::path(
    delete, path = "/v1/videos/{id}", tag = "videos",
    responses((status = 204, description = "The video is deleted"))
)]
pub(super) async fn delete_video(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let video = call.id("id", VideoId)?;
    let error = match call.write_and_respond(caller, DeleteVideo { video }).await {
        Err(error)
            if matches!(
                error.code,
                Code::NotTheAuthor | Code::VideoNotFound | Code::IdempotencyKeyReused
            ) =>
        {
            error
        }
        response => return response,
    };
    // The takedown has recorded the reason, and informed the author.
    let view = call.read_behind_barrier().await?.view;
    let state = view.read(&VideoById { video })?.map(|it| it.access.state);
    if !matches!(state, Some(VideoState::TakenDown | VideoState::Deleted))
        || role::effective(&view, caller.user)? < Role::Admin
    {
        return Err(error);
    }
    call.authorize(caller, Role::Admin).await?;
    call.write_and_respond(caller, ForceDelete::Video(video))
        .await
}

/// Choose the cover of one of your videos
///
/// `cover_url` changes once a transcoding node has extracted the frame. While the site lacks the feature
/// `transcoding`, the request stays queued.
#[utoipa::path(
    put, path = "/v1/videos/{id}/cover", tag = "videos", request_body = CoverChoice,
    responses((status = 202, description = "The cover will be replaced"))
)]
pub(super) async fn choose_cover(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let video = call.id("id", VideoId)?;
    let CoverChoice { time_ms } = call.json()?;
    admit_cover(&call, caller, video, "time_ms", time_ms).await?;
    call.write(Some(caller.token), ChooseCover { video, time_ms }.into())
        .await?;
    Ok(StatusCode::ACCEPTED.into_response())
}

/// Checks that the video has a frame at `time_ms`, which is the value of `field`, and charges the caller for the cover.
async fn admit_cover(
    call: &V1Call,
    caller: Caller,
    video: VideoId,
    field: &'static str,
    time_ms: u64,
) -> Result<(), ApiError> {
    call.check_write_limit()?;
    let found = call.find(Code::VideoNotFound, |view, viewer| {
        visibility::video(view, viewer, video, Context::Direct)
    });
    let (_, record) = found.await?;
    let media = record.media;
    if media.as_ref().is_some_and(|it| it.is_unavailable()) {
        let message = "the video has no frames yet: choose its cover once it is ready";
        return Err(ApiError::invalid(Code::NumberInvalid, field, message));
    }
    if let Some(media) = media
        && time_ms > media.original.duration_ms
    {
        let message = format!("{field} must be at most {}", media.original.duration_ms);
        return Err(ApiError::invalid(Code::NumberInvalid, field, message));
    }
    // The job stores a file of about this size, which no quota counts.
    call.charge(caller.user, Cost::Bytes(record.cover.bytes))
}

/// Publish one of your videos with its hidden parts
///
/// The file of a video with the `status` `needs_consent` has parts that an editor has only hidden, such as trimmed
/// footage, and the site cannot remove them. After this request, everybody in the video's audience can recover them, so
/// send it only if the user has agreed to that. With any other status, it changes nothing. Requires the feature `consent`.
#[utoipa::path(
    put, path = "/v1/videos/{id}/consent", tag = "videos",
    responses((status = 200, description = "The video", body = Video))
)]
pub(super) async fn give_consent(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let video = call.id("id", VideoId)?;
    let written = call
        .write(Some(caller.token), GiveConsent { video }.into())
        .await?;
    Ok(ok(&Video::written(&call, caller, &written, video).await?))
}

/// Ignoring `null` would publish a video whose author meant to cancel that.
fn null_as_empty<'de, D: Deserializer<'de>>(input: D) -> Result<Option<String>, D::Error> {
    Ok(Some(Option::deserialize(input)?.unwrap_or_default()))
}
