//! The videos that are pinned to a profile.
use api_common::http::error::{Code, HandlerResult};
use model::id::{UserId, VideoId};
use model::video::pin::{self, PinVideo};

use crate::v1::call::{V1Call, ok};
use crate::v1::video::{self, VideoPage};

/// Pin one of your videos to your profile
///
/// At most three videos can be pinned; a fourth fails with `too_many_pins`. A pin does not change who may see the video.
/// Requires the feature `pins`.
#[utoipa::path(
    put, path = "/v1/videos/{id}/pin", tag = "videos",
    responses((status = 204, description = "The video is pinned"))
)]
pub(super) async fn pin_video(call: V1Call) -> HandlerResult {
    set(call, true).await
}

/// Unpin one of your videos
#[utoipa::path(
    delete, path = "/v1/videos/{id}/pin", tag = "videos",
    responses((status = 204, description = "The video is not pinned"))
)]
pub(super) async fn unpin_video(call: V1Call) -> HandlerResult {
    set(call, false).await
}

/// List a user's pinned videos
///
/// They also keep their places in the list of the user's videos.
#[utoipa::path(
    get, path = "/v1/users/{id}/pins", tag = "videos",
    responses((status = 200, description = "Most recently pinned first, in one page", body = VideoPage))
)]
pub(super) async fn list_user_pins(call: V1Call) -> HandlerResult {
    let id = call.id("id", UserId)?;
    let found = call.find(Code::UserNotFound, |view, viewer| {
        pin::list(view, viewer, id)
    });
    let (reader, mut page) = found.await?;
    page.items
        .retain(|it| video::is_listed(it, reader.viewer()));
    Ok(ok(&VideoPage {
        items: video::render(&call, &reader, page.items)?,
        next_cursor: None,
    }))
}

async fn set(call: V1Call, is_on: bool) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let video = call.id("id", VideoId)?;
    call.write_and_respond(caller, PinVideo { video, is_on })
        .await
}
