//! Videos and likes.
use axum::extract::{Request, State};
use bytes::Bytes;
use model::command::Reply;
use model::error::Fault;
use model::favorite::{self, Like, Unlike};
use model::id::{UserId, VideoId};
use model::video::{self, EditVideo, VideoItem};
use raft::interface::Written;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::delivery::url;
use crate::http::error::{ApiError, Code, HandlerResult};
use crate::http::part::PartHead;
use crate::service::call::Call;
use crate::service::session::{Caller, Reader};
use crate::service::video::{UploadForm, checked_title, publish};
use crate::v1::V1;
use crate::v1::call::{V1Call, created, not_utf8, ok};
use crate::v1::paging::{Paging, page};
use crate::v1::scalar::{Id, Time};
use crate::v1::user::{User, follows_viewer};

/// A published video.
// The feed's cache relies on `author` and `liked` being the last members.
#[derive(Serialize, ToSchema)]
pub(super) struct Video {
    #[schema(value_type = String)]
    id: Id,
    title: String,
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
    /// The video file. It supports range requests.
    play_url: String,
    cover_url: String,
    /// The public page of this video.
    share_url: String,
    like_count: u64,
    /// Includes replies.
    comment_count: u64,
    author: User,
    /// Whether the viewer likes this video. Absent without a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    liked: Option<bool>,
}

page!(VideoPage of Video);

/// A video to publish. The fields may be in any order.
#[derive(ToSchema)]
#[expect(
    dead_code,
    reason = "only describes the form, which is parsed as a stream"
)]
struct NewVideo {
    /// MP4, MOV or WebM, of at most the site's `max_upload_bytes`.
    #[schema(format = Binary)]
    file: String,
    /// One line.
    #[schema(min_length = 1, max_length = 100)]
    title: String,
}

/// Changes to a video. An absent member stays unchanged.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct VideoUpdate {
    #[schema(nullable = false, min_length = 1, max_length = 100)]
    title: Option<String>,
}

impl Video {
    /// `follows_you` is about the author, and `None` if there is no viewer.
    pub(super) fn new(call: &Call, item: VideoItem, follows_you: Option<bool>) -> Self {
        Self {
            id: Id(item.id.0),
            title: item.title,
            created_at: Time(item.published),
            play_url: url::blob(call.base(), "video", item.id, &item.video),
            cover_url: url::blob(call.base(), "cover", item.id, &item.cover),
            share_url: url::video_page(call.site(), item.id),
            like_count: item.favorite_count,
            comment_count: item.comment_count,
            author: User::new(call, item.author, follows_you),
            liked: follows_you.map(|_| item.is_favorite),
        }
    }

    fn of(call: &Call, reader: &Reader, item: VideoItem) -> Result<Self, Fault> {
        let follows_you = follows_viewer(reader, &[item.author.id], |id| *id)?
            .next()
            .flatten();
        Ok(Self::new(call, item, follows_you))
    }

    /// Reads the video `id` after the caller has written it.
    async fn written(
        call: &Call,
        caller: Caller,
        written: &Written,
        id: VideoId,
    ) -> Result<Self, ApiError> {
        let reader = call.read_on(caller, written).await?;
        let item = video::item(&reader.view, Some(caller.user), id)?.ok_or(Code::VideoNotFound)?;
        Ok(Self::of(call, &reader, item)?)
    }
}

/// Responds with a page of videos that were read for the viewer of `reader`.
pub(super) fn respond(
    call: &Call,
    reader: &Reader,
    items: Vec<VideoItem>,
    next_cursor: Option<String>,
) -> HandlerResult {
    let marks = follows_viewer(reader, &items, |item| item.author.id)?;
    let items = items.into_iter().zip(marks);
    let items = items
        .map(|(item, mark)| Video::new(call, item, mark))
        .collect();
    Ok(ok(&VideoPage { items, next_cursor }))
}

struct Form {
    call: Call,
    title: Option<Bytes>,
}

impl UploadForm for Form {
    const FILE: &'static str = "file";
    const TEXTS: &'static [&'static str] = &["title"];

    fn call(&self) -> &Call {
        &self.call
    }

    fn add(&mut self, head: PartHead, value: Bytes) {
        self.title = Some(head.encoding.decode(value));
    }

    fn title(&self) -> Result<&str, ApiError> {
        let title = self
            .title
            .as_ref()
            .ok_or_else(|| ApiError::missing("title"))?;
        str::from_utf8(title).map_err(|_| not_utf8("title"))
    }
}

/// Upload and publish a video
#[utoipa::path(
    post, path = "/v1/videos", tag = "videos",
    request_body(content = NewVideo, content_type = "multipart/form-data"),
    responses((status = 201, description = "The new video", body = Video))
)]
pub(super) async fn upload_video(State(api): State<V1>, request: Request) -> HandlerResult {
    let published = publish(&api.app, request, |head| {
        let call = Call::of_head(&api.app, head)?;
        if call.credential.is_missing() {
            return Err(Code::TokenMissing.into());
        }
        Ok(Form { call, title: None })
    });
    let (Form { call, .. }, caller, written) = published.await?;
    let Reply::Published { video, .. } = written.reply else {
        return Err(call.unexpected(&written.reply));
    };
    Ok(created(
        &Video::written(&call, caller, &written, video).await?,
    ))
}

/// Get a video
#[utoipa::path(
    get, path = "/v1/videos/{id}", tag = "videos",
    responses((status = 200, description = "The video", body = Video))
)]
pub(super) async fn get_video(call: V1Call) -> HandlerResult {
    let id = call.id("id", VideoId)?;
    let found = call.find(Code::VideoNotFound, |view, viewer| {
        video::item(view, viewer, id)
    });
    let (reader, item) = found.await?;
    Ok(ok(&Video::of(&call, &reader, item)?))
}

/// Edit one of your videos
///
/// Requires the feature `video_editing`.
#[utoipa::path(
    patch, path = "/v1/videos/{id}", tag = "videos", request_body = VideoUpdate,
    responses((status = 200, description = "The edited video", body = Video))
)]
pub(super) async fn update_video(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let video = call.id("id", VideoId)?;
    let VideoUpdate { title } = call.json()?;
    let title = title
        .map(|title| checked_title(&call.app, &title))
        .transpose()?;
    let written = call
        .write(Some(caller.token), EditVideo { video, title }.into())
        .await?;
    Ok(ok(&Video::written(&call, caller, &written, video).await?))
}

/// Like a video
#[utoipa::path(
    put, path = "/v1/videos/{id}/like", tag = "videos",
    responses((status = 204, description = "You like the video"))
)]
pub(super) async fn like_video(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let video = call.id("id", VideoId)?;
    call.write_and_respond(caller, Like { video }).await
}

/// Remove your like from a video
#[utoipa::path(
    delete, path = "/v1/videos/{id}/like", tag = "videos",
    responses((status = 204, description = "You do not like the video"))
)]
pub(super) async fn unlike_video(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let video = call.id("id", VideoId)?;
    call.write_and_respond(caller, Unlike { video }).await
}

/// List a user's videos
#[utoipa::path(
    get, path = "/v1/users/{id}/videos", tag = "videos", params(Paging),
    responses((status = 200, description = "Newest first", body = VideoPage))
)]
pub(super) async fn list_user_videos(call: V1Call) -> HandlerResult {
    let (id, paging) = (call.id("id", UserId)?, Paging::of(&call)?);
    let reader = paging.read().await?;
    let after = paging.after.map(VideoId);
    let mut items = video::published_by(&reader.view, reader.viewer(), id, after, paging.fetch())?
        .ok_or(Code::UserNotFound)?;
    let next_cursor = paging.cursor(&reader, paging.trim(&mut items).map(|last| last.id.0));
    respond(&call, &reader, items, next_cursor)
}

/// List the videos that a user likes
#[utoipa::path(
    get, path = "/v1/users/{id}/likes", tag = "videos", params(Paging),
    responses((status = 200, description = "Most recently liked first", body = VideoPage))
)]
pub(super) async fn list_user_likes(call: V1Call) -> HandlerResult {
    let (id, paging) = (call.id("id", UserId)?, Paging::of(&call)?);
    let reader = paging.read().await?;
    let view = &reader.view;
    let mut items =
        favorite::liked_before(view, reader.viewer(), id, paging.after, paging.fetch())?
            .ok_or(Code::UserNotFound)?;
    let last = paging
        .trim(&mut items)
        .map(|last| favorite::place(view, id, last.id));
    let next_cursor = paging.cursor(&reader, last.transpose()?.flatten());
    respond(&call, &reader, items, next_cursor)
}
