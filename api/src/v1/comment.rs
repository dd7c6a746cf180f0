//! Comments, with one level of replies.
use model::engine::view::View;
use model::error::Fault;
use model::id::{CommentId, VideoId};
use model::social::comment::{self, CommentItem, DeleteComment};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::error::{Code, HandlerResult};
use crate::service;
use crate::service::call::Call;
use crate::service::session::Reader;
use crate::service::text::Input;
use crate::v1::call::{Link, V1Call, created, ok};
use crate::v1::paging::{Paging, page};
use crate::v1::scalar::{Id, Time, parse_id};
use crate::v1::user::{User, follows_viewer};
use crate::v1::video::mentions;

/// A comment on a video, or a reply to one.
#[derive(Serialize, ToSchema)]
pub(super) struct Comment {
    #[schema(value_type = String)]
    id: Id,
    author: User,
    text: String,
    /// The names that the text mentions, as written and without `@`. They need not exist.
    mentions: Vec<String>,
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
    /// The id of the top-level comment, if this is a reply.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    reply_to: Option<Id>,
    reply_count: u64,
}

page!(CommentPage of Comment);

/// A comment to post.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewComment {
    #[schema(min_length = 1, max_length = 500)]
    text: String,
    /// The id of the comment to reply to. A reply to a reply joins the same thread. Requires the feature `replies`.
    #[schema(nullable = false)]
    reply_to: Option<String>,
}

impl Comment {
    pub(super) fn new(
        call: &Call,
        view: &impl View,
        item: CommentItem,
        follows_you: Option<bool>,
    ) -> Result<Self, Fault> {
        Ok(Self {
            id: Id(item.id.0),
            author: User::new(call, item.author, follows_you),
            mentions: mentions(view, &item.text)?,
            text: item.text,
            created_at: Time(item.created),
            reply_to: item.reply_to.map(|id| Id(id.0)),
            reply_count: item.reply_count,
        })
    }
}

fn respond(
    call: &Call,
    reader: &Reader,
    items: Vec<CommentItem>,
    next_cursor: Option<String>,
) -> HandlerResult {
    let marks = follows_viewer(reader, &items, |item| item.author.id)?;
    let items = items.into_iter().zip(marks);
    let items = items
        .map(|(item, mark)| Comment::new(call, &reader.view, item, mark))
        .collect::<Result<_, _>>()?;
    Ok(ok(&CommentPage { items, next_cursor }))
}

/// List a video's top-level comments
#[utoipa::path(
    get, path = "/v1/videos/{id}/comments", tag = "comments", params(Paging, Link),
    responses((status = 200, description = "Newest first", body = CommentPage))
)]
pub(super) async fn list_comments(call: V1Call) -> HandlerResult {
    let (video, paging) = (call.video()?, Paging::of(&call)?);
    let reader = paging.read().await?;
    let after = paging.after.map(CommentId);
    let page = comment::top_level(&reader.view, reader.viewer(), video, after, paging.limit)?
        .ok_or(Code::VideoNotFound)?;
    let next_cursor = paging.cursor(&reader, page.next);
    respond(&call, &reader, page.items, next_cursor)
}

/// List the replies to a comment
#[utoipa::path(
    get, path = "/v1/videos/{id}/comments/{comment_id}/replies", tag = "comments", params(Paging, Link),
    responses((status = 200, description = "Oldest first", body = CommentPage))
)]
pub(super) async fn list_replies(call: V1Call) -> HandlerResult {
    let (video, parent) = (call.video()?, call.id("comment_id", CommentId)?);
    let paging = Paging::of(&call)?;
    let reader = paging.read().await?;
    let after = paging.after.map(CommentId);
    let page = comment::replies(
        &reader.view,
        reader.viewer(),
        video,
        parent,
        after,
        paging.limit,
    )?
    .ok_or(Code::CommentNotFound)?;
    let next_cursor = paging.cursor(&reader, page.next);
    respond(&call, &reader, page.items, next_cursor)
}

/// Post a comment or a reply
#[utoipa::path(
    post, path = "/v1/videos/{id}/comments", tag = "comments", request_body = NewComment, params(Link),
    responses((status = 201, description = "The new comment", body = Comment))
)]
pub(super) async fn create_comment(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let video = call.video()?;
    let NewComment { text, reply_to } = call.json()?;
    let reply_to = reply_to
        .map(|id| parse_id("reply_to", &id).map(CommentId))
        .transpose()?;
    let text = Input::new("text", &text);
    let added = service::comment::add(&call, caller, video, reply_to, text).await;
    let item = added.map_err(|error| match error.code {
        Code::CommentNotFound | Code::ThreadFull => error.about("reply_to"),
        _ => error,
    })?;
    let view = call.read_locally().await?.view;
    // The author is the viewer, and users cannot follow themselves.
    Ok(created(&Comment::new(&call, &view, item, Some(false))?))
}

/// Delete a comment and its replies
///
/// Allowed for the author of the comment and the author of the video.
#[utoipa::path(
    delete, path = "/v1/videos/{id}/comments/{comment_id}", tag = "comments",
    responses((status = 204, description = "The comment was deleted"))
)]
pub(super) async fn delete_comment(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let (video, comment) = (call.id("id", VideoId)?, call.id("comment_id", CommentId)?);
    call.write_and_respond(caller, DeleteComment { video, comment })
        .await
}
