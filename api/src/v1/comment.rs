//! Comments, with one level of replies.
use api_common::http::error::{Code, HandlerResult};
use model::engine::command::Operation;
use model::engine::level;
use model::engine::view::View;
use model::error::Fault;
use model::federation::note;
use model::id::{CommentId, UserId, VideoId};
use model::privacy::visibility::VideoRef;
use model::social::comment::change::{LikeComment, PinComment};
use model::social::comment::{self, CommentItem, Continuation, DeleteComment, top};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service;
use crate::service::call::Call;
use crate::service::call::session::Reader;
use crate::service::text::Input;
use crate::service::video::with_link;
use crate::v1::call::{Link, V1Call, created, ok};
use crate::v1::paging::{Paging, invalid_cursor, page};
use crate::v1::scalar::{Id, Time, parse_id, parse_name};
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
    like_count: u64,
    /// Whether the viewer likes it. Absent without a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    liked: Option<bool>,
    /// Whether the video's author has pinned it. Only the routes of a video's comments tell this.
    pinned: bool,
    /// The time of the last edit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime, nullable = false)]
    edited_at: Option<Time>,
    /// Present for a comment from another server: its page there, which has the full text.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    remote_url: Option<String>,
}

page!(CommentPage of Comment);

model::named! {
    /// The order of a video's comments.
    pub(super) enum CommentOrder {
        Newest = "newest",
        Top = "top": "the 50 with the most likes, and then the others, newest first; requires the feature `top_comments`",
    }
}

/// A comment to post.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewComment {
    #[schema(min_length = 1, max_length = 500)]
    text: String,
    /// The id of the comment to reply to. A reply to a reply joins the same thread.
    #[schema(nullable = false)]
    reply_to: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct CommentUpdate {
    #[schema(min_length = 1, max_length = 500)]
    text: String,
}

impl Comment {
    pub(super) fn new(
        call: &Call,
        (view, viewer): (&impl View, Option<UserId>),
        item: CommentItem,
        follows_you: Option<bool>,
    ) -> Result<Self, Fault> {
        let mut names = mentions(view, &item.text)?;
        let mut remote_url = None;
        if item.author.id.is_remote()
            && let Some(note) = note::get(view, item.id)?
        {
            // A name without a tag belongs to another server.
            for name in std::mem::take(&mut names) {
                let named = model::account::user::named(view, &name)?;
                names.extend(named.filter(|it| note.mentions.contains(it)).map(|_| name));
            }
            remote_url = Some(note.url);
        }
        Ok(Self {
            id: Id(item.id.0),
            liked: viewer.map(|it| item.is_liked(view, it)).transpose()?,
            author: User::new(call, item.author, follows_you),
            mentions: names,
            remote_url,
            text: item.text,
            created_at: Time(item.created),
            reply_to: item.reply_to.map(|id| Id(id.0)),
            reply_count: item.reply_count,
            like_count: item.like_count,
            pinned: item.is_pinned,
            edited_at: item.edited.map(Time),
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
        .map(|(item, mark)| Comment::new(call, (&reader.view, reader.viewer()), item, mark))
        .collect::<Result<_, _>>()?;
    Ok(ok(&CommentPage { items, next_cursor }))
}

/// List a video's top-level comments
#[utoipa::path(
    get, path = "/v1/videos/{id}/comments", tag = "comments",
    params(Paging, Link, ("sort" = Option<String>, Query, nullable = false,
        description = "The default is `newest`. Known values: `{CommentOrder}`.")),
    responses((status = 200, description = "The pinned comment, and then the others as `sort` says", body = CommentPage))
)]
pub(super) async fn list_comments(call: V1Call) -> HandlerResult {
    let video = call.video()?;
    let order = match call.query("sort")? {
        Some(name) => parse_name("sort", name)?,
        None => CommentOrder::Newest,
    };
    let paging = Paging::of(&call)?;
    match order {
        CommentOrder::Newest => list_newest(&call, video, &paging).await,
        CommentOrder::Top => list_top(&call, video, &paging).await,
    }
}

async fn list_top(call: &V1Call, video: VideoRef, paging: &Paging<'_>) -> HandlerResult {
    call.require_level(level::V0_14).await?;
    let (ids, rest) = paging.payload.as_chunks();
    if !rest.is_empty() || ids.len() > top::TOP_MAX + 1 {
        return Err(invalid_cursor());
    }
    let leading = ids.iter().map(|id| CommentId(u64::from_be_bytes(*id)));
    let leading = leading.collect();
    let from = paging.after.map(|after| top::Cursor { after, leading });
    let reader = paging.read().await?;
    let (items, next) = top::page(&reader.view, reader.viewer(), video, from, paging.limit)?
        .ok_or(Code::VideoNotFound)?;
    let next_cursor = next.map(|it| {
        let payload = Vec::from_iter(it.leading.iter().flat_map(|id| id.0.to_be_bytes()));
        paging.encode(it.after, reader.position.index, &payload)
    });
    respond(call, &reader, items, next_cursor)
}

async fn list_newest(call: &V1Call, video: VideoRef, paging: &Paging<'_>) -> HandlerResult {
    let reader = paging.read().await?;
    let first = paging
        .payload
        .first_chunk()
        .map(|id| CommentId(u64::from_be_bytes(*id)));
    let from = paging
        .after
        .map(CommentId)
        .map(|after| Continuation { after, first });
    let page = comment::top_level(&reader.view, reader.viewer(), video, from, paging.limit)?
        .ok_or(Code::VideoNotFound)?;
    let payload = match page.first() {
        Some(it) if it.is_pinned && from.is_none() => it.id.0.to_be_bytes().to_vec(),
        _ => paging.payload.clone(),
    };
    let next_cursor = page
        .next
        .map(|after| paging.encode(after, reader.position.index, &payload));
    respond(call, &reader, page.items, next_cursor)
}

/// Get a comment or a reply
#[utoipa::path(
    get, path = "/v1/videos/{id}/comments/{comment_id}", tag = "comments", params(Link),
    responses((status = 200, description = "The comment", body = Comment))
)]
pub(super) async fn get_comment(call: V1Call) -> HandlerResult {
    let video = call.video()?;
    let id = call.id("comment_id", CommentId)?;
    let found = call.find(Code::CommentNotFound, |view, viewer| {
        comment::get(view, viewer, video, id)
    });
    let (reader, item) = found.await?;
    let authors = [item.author.id];
    let follows_you = follows_viewer(&reader, &authors, |it| *it)?
        .next()
        .flatten();
    let comment = Comment::new(&call, (&reader.view, reader.viewer()), item, follows_you)?;
    Ok(ok(&comment))
}

/// List the replies to a comment
#[utoipa::path(
    get, path = "/v1/videos/{id}/comments/{comment_id}/replies", tag = "comments", params(Paging, Link),
    responses((status = 200, description = "Oldest first", body = CommentPage))
)]
pub(super) async fn list_replies(call: V1Call) -> HandlerResult {
    let video = call.video()?;
    let parent = call.id("comment_id", CommentId)?;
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
    let added = service::video::comment::add(&call, caller, video, reply_to, text).await;
    let item = added.map_err(|error| match error.code {
        Code::CommentNotFound | Code::ThreadFull => error.about("reply_to"),
        _ => error,
    })?;
    let view = call.read_locally().await?.view;
    // The author is the viewer, and users cannot follow themselves.
    Ok(created(&Comment::new(
        &call,
        (&view, Some(caller.user)),
        item,
        Some(false),
    )?))
}

/// Delete a comment and its replies
///
/// Allowed for the author of the comment and the author of the video.
#[utoipa::path(
    delete, path = "/v1/videos/{id}/comments/{comment_id}", tag = "comments",
    responses((status = 204, description = "The comment was deleted"))
)]
pub(super) async fn delete_comment(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let video = call.id("id", VideoId)?;
    let comment = call.id("comment_id", CommentId)?;
    call.write_and_respond(caller, DeleteComment { video, comment })
        .await
}

/// Edit your comment
///
/// The rules and quotas for new comments apply, but nobody is notified. If another user has pinned the comment, the pin
/// ends.
#[utoipa::path(
    patch, path = "/v1/videos/{id}/comments/{comment_id}", tag = "comments", request_body = CommentUpdate, params(Link),
    responses((status = 200, description = "The comment", body = Comment))
)]
pub(super) async fn update_comment(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let video = call.video()?;
    let id = call.id("comment_id", CommentId)?;
    let CommentUpdate { text } = call.json()?;
    let item =
        service::video::comment::edit(&call, caller, video, id, Input::new("text", &text)).await?;
    let view = call.read_locally().await?.view;
    Ok(ok(&Comment::new(
        &call,
        (&view, Some(caller.user)),
        item,
        Some(false),
    )?))
}

/// Like a comment
#[utoipa::path(
    put, path = "/v1/videos/{id}/comments/{comment_id}/like", tag = "comments", params(Link),
    responses((status = 204, description = "You like the comment"))
)]
pub(super) async fn like_comment(call: V1Call) -> HandlerResult {
    change(call, |video, comment| LikeComment {
        video,
        comment,
        is_on: true,
    })
    .await
}

/// Remove your like from a comment
#[utoipa::path(
    delete, path = "/v1/videos/{id}/comments/{comment_id}/like", tag = "comments", params(Link),
    responses((status = 204, description = "You do not like the comment"))
)]
pub(super) async fn unlike_comment(call: V1Call) -> HandlerResult {
    change(call, |video, comment| LikeComment {
        video,
        comment,
        is_on: false,
    })
    .await
}

/// Pin a comment under your video
///
/// It replaces any other pinned comment, and cannot be a reply.
#[utoipa::path(
    put, path = "/v1/videos/{id}/comments/{comment_id}/pin", tag = "comments", params(Link),
    responses((status = 204, description = "The comment is pinned"))
)]
pub(super) async fn pin_comment(call: V1Call) -> HandlerResult {
    change(call, |video, comment| PinComment {
        video,
        comment,
        is_on: true,
    })
    .await
}

/// Unpin a comment
#[utoipa::path(
    delete, path = "/v1/videos/{id}/comments/{comment_id}/pin", tag = "comments", params(Link),
    responses((status = 204, description = "The comment is not pinned"))
)]
pub(super) async fn unpin_comment(call: V1Call) -> HandlerResult {
    change(call, |video, comment| PinComment {
        video,
        comment,
        is_on: false,
    })
    .await
}

async fn change<O: Into<Operation>>(
    call: V1Call,
    operation: fn(VideoId, CommentId) -> O,
) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let VideoRef { id, link } = call.video()?;
    let comment = call.id("comment_id", CommentId)?;
    call.write_and_respond(caller, with_link(link, operation(id, comment)))
        .await
}
