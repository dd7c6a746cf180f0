//! Conversations between two users, and their messages.
use model::command::Reply;
use model::conversation::{self, MarkRead};
use model::id::{MessageId, UserId};
use model::message::{self, ChatMessage, Part};
use model::page::Page;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::error::{Code, HandlerResult};
use crate::service;
use crate::service::text::Input;
use crate::v1::call::{V1Call, created, ok};
use crate::v1::paging::{Paging, page};
use crate::v1::scalar::{Id, Time, parse_id};
use crate::v1::user::{User, follows_viewer};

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
    text: String,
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
}

page!(MessagePage of Message);
page!(ConversationPage of Conversation);

/// A message to send.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewMessage {
    #[schema(min_length = 1, max_length = 500)]
    text: String,
}

/// How far you have read a conversation.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ReadMark {
    /// The last message that you have read. Default: all messages.
    #[schema(nullable = false)]
    message_id: Option<String>,
}

impl From<ChatMessage> for Message {
    fn from(message: ChatMessage) -> Self {
        Self {
            id: Id(message.id.0),
            sender_id: Id(message.from.0),
            text: message.text,
            created_at: Time(message.created),
        }
    }
}

/// List your conversations
#[utoipa::path(
    get, path = "/v1/conversations", tag = "conversations", params(Paging),
    responses((status = 200, description = "Most recent message first", body = ConversationPage))
)]
pub(super) async fn list_conversations(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let paging = Paging::of(&call)?;
    let reader = paging.catch_up(reader).await?;
    let before = paging.after.map(MessageId);
    let Page { items, next } =
        conversation::of_user(&reader.view, caller.user, before, paging.limit)?;
    let next_cursor = paging.cursor(&reader, next);
    let marks = follows_viewer(&reader, &items, |item| item.peer.id)?;
    let items = items
        .into_iter()
        .zip(marks)
        .map(|(item, mark)| Conversation {
            user: User::new(&call, item.peer, mark),
            last_message: item.last.into(),
            unread_count: item.unread_count,
        });
    Ok(ok(&ConversationPage {
        items: items.collect(),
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
    let (peer, paging) = (call.id("user_id", UserId)?, Paging::of(&call)?);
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
    Ok(ok(&MessagePage {
        next_cursor: paging.cursor(&reader, last),
        items: items.into_iter().map(Message::from).collect(),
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
    let NewMessage { text } = call.json()?;
    let text = Input {
        field: "text",
        value: &text,
    };
    let written = service::message::send(&call, caller, peer, text).await?;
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
    Ok(created(&Message::from(message)))
}

/// Mark a conversation as read
///
/// The mark never moves backwards. Requires the feature `conversations`.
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
