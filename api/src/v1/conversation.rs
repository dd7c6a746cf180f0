//! Conversations between two users, and their messages.
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_video::delivery::url;
use model::engine::command::Reply;
use model::id::{MessageId, UserId, VideoId};
use model::page::Page;
use model::privacy::visibility::VideoRef;
use model::social::conversation::{self, MarkRead, ResolveMessageRequest};
use model::social::message::{self, ChatMessage, DeleteMessage, Part};
use model::video;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service;
use crate::service::call::Call;
use crate::service::call::session::Reader;
use crate::service::text::Input;
use crate::v1::call::{V1Call, created, ok};
use crate::v1::paging::{Paging, page};
use crate::v1::scalar::{Id, Time, parse_id, parse_optional};
use crate::v1::user::{User, follows_viewer};
use crate::v1::video::Video;

/// Set in the sort key of a cursor that moves towards newer messages. Ids are below 2^53.
const FORWARD: u64 = 1 << 63;

/// A chat message.
#[derive(Serialize, ToSchema)]
pub(super) struct Message {
    /// Ids increase within a conversation.
    #[schema(value_type = String)]
    id: Id,
    #[schema(value_type = String)]
    sender_id: Id,
    /// Empty if the message only shares a video, or was deleted.
    text: String,
    /// Present if its sender has deleted it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    deleted: Option<bool>,
    /// The id of a shared video.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    video_id: Option<Id>,
    /// That video, unless it was deleted or you may not see it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    video: Option<Video>,
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
}

/// Your conversation with another user.
#[derive(Serialize, ToSchema)]
pub(super) struct Conversation {
    user: User,
    last_message: Message,
    /// The number of the other user's messages that you have not marked as read.
    unread_count: u64,
    /// Known values: `{Folder}`. Only the messages of accepted conversations are pushed.
    folder: &'static str,
    /// The other user has read the messages up to this id. Absent if none are read.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    peer_read_up_to: Option<Id>,
}

/// One page of a conversation.
#[derive(Serialize, ToSchema)]
struct MessagePage {
    items: Vec<Message>,
    /// As in a conversation.
    folder: &'static str,
    /// The `cursor` of the next page. Absent at the end of the list.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    next_cursor: Option<String>,
    /// The other user has read the messages up to this id. Absent if none are read.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    peer_read_up_to: Option<Id>,
    /// You have read the messages up to this id. Absent if none are read.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    read_up_to: Option<Id>,
}

page!(ConversationPage of Conversation);

/// A message to send.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewMessage {
    /// Required without `video_id`.
    #[schema(nullable = false, min_length = 1, max_length = 500)]
    text: Option<String>,
    /// A video to share.
    #[schema(nullable = false)]
    video_id: Option<String>,
    /// For an unlisted video: the `key` in its `share_url`. The recipient gets it too.
    #[schema(nullable = false)]
    key: Option<String>,
    /// If true, sending does not mark the conversation as read. Omit it unless the site has the feature `keep_unread`.
    #[schema(nullable = false)]
    keep_unread: Option<bool>,
}

/// How far you have read a conversation.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ReadMark {
    /// The last message that you have read. Default: all messages.
    #[schema(nullable = false)]
    message_id: Option<String>,
}

impl Message {
    pub(super) fn of(call: &Call, reader: &Reader, message: ChatMessage) -> Result<Self, ApiError> {
        let shared = message
            .video
            .map(|it| video::item(&reader.view, reader.viewer(), it));
        let shared = shared.transpose()?.flatten();
        Ok(Self {
            id: Id(message.id.0),
            sender_id: Id(message.from.0),
            deleted: message.is_deleted().then_some(true),
            text: message.text,
            video_id: message.video.map(|it| Id(it.id.0)),
            video: shared.map(|it| Video::of(call, reader, it)).transpose()?,
            created_at: Time(message.created),
        })
    }
}

/// List your conversations
#[utoipa::path(
    get, path = "/v1/conversations", tag = "conversations",
    params(Paging, ("folder" = Option<String>, Query, nullable = false,
        description = "List only those in this folder: `{Folder}`.")),
    responses((status = 200, description = "Most recent message first", body = ConversationPage))
)]
pub(super) async fn list_conversations(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let paging = Paging::of(&call)?;
    let reader = paging.catch_up(reader).await?;
    let before = paging.after.map(MessageId);
    let folder = parse_optional("folder", call.query("folder")?)?;
    let Page { items, next } =
        conversation::of_user(&reader.view, caller.user, folder, before, paging.limit)?;
    let next_cursor = paging.cursor(&reader, next);
    let marks = follows_viewer(&reader, &items, |item| item.peer.id)?;
    let items = items.into_iter().zip(marks).map(|(item, mark)| {
        let read = conversation::read_by(&reader.view, caller.user, item.peer.id)?;
        Ok(Conversation {
            user: User::new(&call, item.peer, mark),
            last_message: Message::of(&call, &reader, item.last)?,
            unread_count: item.unread_count,
            folder: item.folder.name(),
            peer_read_up_to: read.map(|it| Id(it.0)),
        })
    });
    Ok(ok(&ConversationPage {
        items: items.collect::<Result<_, ApiError>>()?,
        next_cursor,
    }))
}

/// List your messages with a user
#[utoipa::path(
    get, path = "/v1/conversations/{user_id}/messages", tag = "conversations",
    params(Paging, ("after" = Option<String>, Query, nullable = false,
        description = "List only the messages after this id, oldest first; `0` lists all. Ignored with a cursor.")),
    responses((status = 200, description = "Newest first, or oldest first with `after`", body = MessagePage))
)]
pub(super) async fn list_messages(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let peer = call.id("user_id", UserId)?;
    let paging = Paging::of(&call)?;
    let after = call
        .query("after")?
        .map(|id| parse_id("after", id))
        .transpose()?;
    let reader = paging.catch_up(reader).await?;
    let (part, direction) = match paging.after.or(after.map(|id| id | FORWARD)) {
        None => (Part::Latest, 0),
        Some(id) if id & FORWARD == 0 => (Part::Before(MessageId(id)), 0),
        Some(key) => (Part::Since(MessageId(key & !FORWARD)), FORWARD),
    };
    let mut items = message::between(&reader.view, caller.user, peer, part, paging.fetch())?
        .ok_or(Code::UserNotFound)?;
    if direction != FORWARD {
        items.reverse();
    }
    let last = paging.trim(&mut items).map(|last| last.id.0 | direction);
    let items = items.into_iter().map(|it| Message::of(&call, &reader, it));
    Ok(ok(&MessagePage {
        next_cursor: paging.cursor(&reader, last),
        folder: conversation::folder(&reader.view, caller.user, peer)?.name(),
        items: items.collect::<Result<_, _>>()?,
        peer_read_up_to: conversation::read_by(&reader.view, caller.user, peer)?.map(|it| Id(it.0)),
        read_up_to: conversation::read_mark(&reader.view, caller.user, peer)?.map(|it| Id(it.0)),
    }))
}

/// Send a message
#[utoipa::path(
    post, path = "/v1/conversations/{user_id}/messages", tag = "conversations", request_body = NewMessage,
    responses((status = 201, description = "The new message", body = Message))
)]
pub(super) async fn send_message(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let peer = call.id("user_id", UserId)?;
    let new: NewMessage = call.json()?;
    let link = new.key.as_deref().and_then(url::link);
    let id = new.video_id.map(|id| parse_id("video_id", &id));
    let video = id.transpose()?.map(VideoId).map(|id| VideoRef { id, link });
    let text = new.text.or(video.map(|_| String::new()));
    let text = text.ok_or_else(|| ApiError::missing("text"))?;
    let text = Input::new("text", &text);
    let keeps_unread = new.keep_unread.unwrap_or_default();
    let written = service::message::send(&call, caller, peer, text, video, keeps_unread).await?;
    let Reply::Sent { message: id, .. } = written.reply else {
        return Err(call.unexpected(&written.reply));
    };
    // The stored text may be masked, or come from an earlier request with the same idempotency key.
    let reader = call.read_on(caller, &written).await?;
    let stored = message::between(
        &reader.view,
        caller.user,
        peer,
        Part::Before(MessageId(id.0 + 1)),
        1,
    )?;
    let message = stored
        .into_iter()
        .flatten()
        .next()
        .ok_or(Code::UserNotFound)?;
    Ok(created(&Message::of(&call, &reader, message)?))
}

/// Mark a conversation as read
///
/// The mark never moves backwards.
#[utoipa::path(
    put, path = "/v1/conversations/{user_id}/read", tag = "conversations", request_body = ReadMark,
    responses((status = 204, description = "The messages are marked as read"))
)]
pub(super) async fn mark_read(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let peer = call.id("user_id", UserId)?;
    let ReadMark { message_id } = call.json()?;
    let up_to = message_id
        .map(|id| parse_id("message_id", &id).map(MessageId))
        .transpose()?;
    call.write_and_respond(caller, MarkRead { peer, up_to })
        .await
}

/// Delete a message that you have sent
///
/// Both users then see it as `deleted`. Moderators still get its text if the recipient reports it within a tenth of
/// the erasure deadline, which is three days by default.
#[utoipa::path(
    delete, path = "/v1/conversations/{user_id}/messages/{id}", tag = "conversations",
    responses((status = 204, description = "The message is deleted"))
)]
pub(super) async fn delete_message(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let to = call.id("user_id", UserId)?;
    let message = call.id("id", MessageId)?;
    call.write_and_respond(caller, DeleteMessage { to, message })
        .await
}

/// Accept the messages of a user
///
/// Replying and following do so too.
#[utoipa::path(
    put, path = "/v1/me/message-requests/{id}", tag = "conversations",
    responses((status = 204, description = "The conversation is in the folder `accepted`"))
)]
pub(super) async fn accept_message_request(call: V1Call) -> HandlerResult {
    call.write_about_user(|peer| ResolveMessageRequest {
        peer,
        is_accepted: true,
    })
    .await
}

/// Decline the messages of a user
///
/// That user is not told, and can still write. The messages are neither pushed nor counted as unread.
#[utoipa::path(
    delete, path = "/v1/me/message-requests/{id}", tag = "conversations",
    responses((status = 204, description = "The conversation is in the folder `declined`"))
)]
pub(super) async fn decline_message_request(call: V1Call) -> HandlerResult {
    call.write_about_user(|peer| ResolveMessageRequest {
        peer,
        is_accepted: false,
    })
    .await
}
