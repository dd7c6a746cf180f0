//! Bookmarks and reposts.
use api_common::http::error::HandlerResult;
use model::privacy::visibility::VideoRef;
use model::social::saved::{self, Collection, SetSaved};

use crate::service::video::with_link;
use crate::v1::call::{Link, V1Call};
use crate::v1::paging::Paging;
use crate::v1::video::{self, VideoPage};

/// Bookmark a video
///
/// Only you see your bookmarks.
#[utoipa::path(
    put, path = "/v1/videos/{id}/bookmark", tag = "videos", params(Link),
    responses((status = 204, description = "The video is bookmarked"))
)]
pub(super) async fn bookmark_video(call: V1Call) -> HandlerResult {
    set(call, Collection::Bookmarks, true).await
}

/// Remove your bookmark of a video
#[utoipa::path(
    delete, path = "/v1/videos/{id}/bookmark", tag = "videos", params(Link),
    responses((status = 204, description = "The video is not bookmarked"))
)]
pub(super) async fn unbookmark_video(call: V1Call) -> HandlerResult {
    set(call, Collection::Bookmarks, false).await
}

/// List your bookmarks
#[utoipa::path(
    get, path = "/v1/me/bookmarks", tag = "videos", params(Paging),
    responses((status = 200, description = "Most recently bookmarked first", body = VideoPage))
)]
pub(super) async fn list_bookmarks(call: V1Call) -> HandlerResult {
    list(call, Collection::Bookmarks).await
}

/// Repost a video
///
/// It appears in your followers' feed `following`, for as long as everybody may see it.
#[utoipa::path(
    put, path = "/v1/videos/{id}/repost", tag = "videos", params(Link),
    responses((status = 204, description = "You have reposted the video"))
)]
pub(super) async fn repost_video(call: V1Call) -> HandlerResult {
    set(call, Collection::Reposts, true).await
}

/// Remove your repost of a video
#[utoipa::path(
    delete, path = "/v1/videos/{id}/repost", tag = "videos", params(Link),
    responses((status = 204, description = "You have not reposted the video"))
)]
pub(super) async fn unrepost_video(call: V1Call) -> HandlerResult {
    set(call, Collection::Reposts, false).await
}

/// List your reposts
#[utoipa::path(
    get, path = "/v1/me/reposts", tag = "videos", params(Paging),
    responses((status = 200, description = "Most recently reposted first", body = VideoPage))
)]
pub(super) async fn list_reposts(call: V1Call) -> HandlerResult {
    list(call, Collection::Reposts).await
}

async fn set(call: V1Call, collection: Collection, is_on: bool) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let VideoRef { id: video, link } = call.video()?;
    call.write_and_respond(
        caller,
        with_link(
            link,
            SetSaved {
                collection,
                video,
                is_on,
            },
        ),
    )
    .await
}

async fn list(call: V1Call, collection: Collection) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let paging = Paging::of(&call)?;
    let reader = paging.catch_up(reader).await?;
    let read = |after, limit| saved::list(&reader.view, caller.user, collection, after, limit);
    video::respond(
        &call,
        &reader,
        &paging,
        video::fill(paging.range(), reader.viewer(), read)?,
    )
}
