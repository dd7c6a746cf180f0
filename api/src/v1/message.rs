//! The messages of a conversation, with their quotes and reactions.
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_video::delivery::url;
use model::account::user;
use model::engine::command::Reply;
use model::error::Fault;
use model::id::{MessageId, UserId, VideoId};
use model::page::Page;
use model::privacy::visibility::VideoRef;
use model::social::chat::{ChatMessage, ChatReader, Part};
use model::social::conversation;
use model::social::message::{DeleteMessage, Emoji, MessageKind, React};
use model::video;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service;
use crate::service::call::Call;
use crate::service::call::session::Reader;
use crate::service::message::Extras;
use crate::service::text::Input;
use crate::v1::call::{V1Call, created, ok};
use crate::v1::paging::Paging;
use crate::v1::scalar::{Id, Time, parse_id, parse_name};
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
    /// Present in a group.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    sender: Option<Sender>,
    /// Absent for an ordinary message. The others record changes of a group, and are never unread. Known values:
    /// `{MessageKind}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    kind: Option<&'static str>,
    /// Empty if the message only shares a video, was deleted, or has a `kind`.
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
    /// The id of the message that this one answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    reply_to: Option<Id>,
    /// That message, unless it was deleted or you may not see it. Discard it when you get `message_deleted` for its id.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    quoted: Option<QuotedMessage>,
    /// Oldest first. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    reactions: Option<Vec<Reaction>>,
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
}

/// The sender of a message in a group, who may have left it since.
#[derive(Serialize, ToSchema)]
struct Sender {
    #[schema(value_type = String)]
    id: Id,
    name: String,
    /// Empty if the user has not set one.
    display_name: String,
    avatar_url: String,
}

/// The message that another one answers.
#[derive(Serialize, ToSchema)]
struct QuotedMessage {
    #[schema(value_type = String)]
    id: Id,
    #[schema(value_type = String)]
    sender_id: Id,
    /// Present in a group.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    sender: Option<Sender>,
    /// Empty if the message only shares a video.
    text: String,
    /// The id of a shared video.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    video_id: Option<Id>,
}

/// A user's reaction to a message.
#[derive(Serialize, ToSchema)]
struct Reaction {
    #[schema(value_type = String)]
    user_id: Id,
    /// Known values: `{Emoji}`.
    emoji: &'static str,
}

/// One page of a conversation.
#[derive(Serialize, ToSchema)]
struct MessagePage {
    /// In a group, it may be short or empty before the end of the list.
    items: Vec<Message>,
    /// As in a conversation.
    folder: &'static str,
    /// As in a conversation.
    muted: bool,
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
    /// The id of the message that this one answers. Needs the feature `groups`.
    #[schema(nullable = false)]
    reply_to: Option<String>,
    /// If true, sending does not mark the conversation as read. Omit it unless the site has the feature `keep_unread`.
    #[schema(nullable = false)]
    keep_unread: Option<bool>,
}

/// Your reaction to a message.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewReaction {
    /// One of `{Emoji}`.
    emoji: String,
}

impl Message {
    pub(super) fn of(call: &Call, reader: &Reader, message: ChatMessage) -> Result<Self, ApiError> {
        let shared = message
            .video
            .map(|it| video::item(&reader.view, reader.viewer(), it));
        let shared = shared.transpose()?.flatten();
        let sender = Sender::of(call, reader, &message)?;
        let deleted = message.is_deleted().then_some(true);
        let quoted = message
            .quoted
            .map(|it| QuotedMessage::of(call, reader, *it));
        let reactions = message.reactions.iter().map(|it| Reaction {
            user_id: Id(it.user.0),
            emoji: it.emoji.name(),
        });
        Ok(Self {
            id: Id(message.id.0),
            sender_id: Id(message.from.0),
            sender,
            kind: (message.kind != MessageKind::Ordinary).then(|| message.kind.name()),
            deleted,
            text: message.text,
            video_id: message.video.map(|it| Id(it.id.0)),
            video: shared.map(|it| Video::of(call, reader, it)).transpose()?,
            reply_to: message.reply_to.map(|it| Id(it.0)),
            quoted: quoted.transpose()?,
            reactions: Some(Vec::from_iter(reactions)).filter(|it| !it.is_empty()),
            created_at: Time(message.created),
        })
    }
}

impl Sender {
    fn of(call: &Call, reader: &Reader, message: &ChatMessage) -> Result<Option<Self>, Fault> {
        if !message.to.is_group() {
            return Ok(None);
        }
        // The viewer sees the message, and therefore its sender.
        let profile = user::profiles(&reader.view, None, &[message.from])?.remove(0);
        Ok(profile.map(|it| Self {
            id: Id(it.id.0),
            avatar_url: call.avatar_url(&it),
            name: it.name,
            display_name: it.display_name,
        }))
    }
}

impl QuotedMessage {
    fn of(call: &Call, reader: &Reader, message: ChatMessage) -> Result<Self, Fault> {
        Ok(Self {
            id: Id(message.id.0),
            sender_id: Id(message.from.0),
            sender: Sender::of(call, reader, &message)?,
            text: message.text,
            video_id: message.video.map(|it| Id(it.id.0)),
        })
    }
}

/// List the messages of a conversation
///
/// In all paths of conversations, `user_id` is the id of the other user or of a group. For a group that you are not in,
/// the error is `user_not_found`.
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
    let mut chats = ChatReader::new(&reader.view, caller.user);
    let chat = chats.open(peer)?.ok_or(Code::UserNotFound)?;
    let Page { mut items, next } = chats.messages(&chat, part, paging.limit)?;
    if direction != FORWARD {
        items.reverse();
    }
    let items = items.into_iter().map(|it| Message::of(&call, &reader, it));
    Ok(ok(&MessagePage {
        next_cursor: paging.cursor(&reader, next.map(|id| id | direction)),
        folder: conversation::folder(&reader.view, caller.user, peer)?.name(),
        muted: chat.participation.is_muted,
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
    let reply_to = new.reply_to.map(|id| parse_id("reply_to", &id));
    let text = new.text.or(video.map(|_| String::new()));
    let text = text.ok_or_else(|| ApiError::missing("text"))?;
    let text = Input::new("text", &text);
    let extras = Extras {
        video,
        reply_to: reply_to.transpose()?.map(MessageId),
        keeps_unread: new.keep_unread.unwrap_or_default(),
    };
    let written = service::message::send(&call, caller, peer, text, extras).await?;
    let Reply::Sent { message: id, .. } = written.reply else {
        return Err(call.unexpected(&written.reply));
    };
    // The stored text may be masked, or come from an earlier request with the same idempotency key.
    let reader = call.read_on(caller, &written).await?;
    let message = ChatReader::new(&reader.view, caller.user).sent(peer, id)?;
    let message = message.ok_or(Code::MessageNotFound)?;
    Ok(created(&Message::of(&call, &reader, message)?))
}

/// Delete a message that you have sent
///
/// Everybody then sees it as `deleted`. Moderators still get its text if a recipient reports it within a tenth of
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

/// React to a message
///
/// This replaces your earlier reaction to it, and needs the right to send a message. Reactions are neither pushed nor
/// counted as unread.
#[utoipa::path(
    put, path = "/v1/conversations/{user_id}/messages/{id}/reaction", tag = "conversations",
    request_body = NewReaction, responses((status = 204, description = "The message has your reaction"))
)]
pub(super) async fn set_reaction(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let removal = removal(&call)?;
    let NewReaction { emoji } = call.json()?;
    let emoji = Some(match emoji.as_str() {
        // Some keyboards omit the variation selector.
        "\u{2764}" => Emoji::Heart,
        name => parse_name("emoji", name)?,
    });
    call.write_and_respond(caller, React { emoji, ..removal })
        .await
}

/// Remove your reaction to a message
#[utoipa::path(
    delete, path = "/v1/conversations/{user_id}/messages/{id}/reaction", tag = "conversations",
    responses((status = 204, description = "The message has no reaction of yours"))
)]
pub(super) async fn remove_reaction(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    call.write_and_respond(caller, removal(&call)?).await
}

/// Returns the command that removes the reaction to the message in the path.
fn removal(call: &V1Call) -> Result<React, ApiError> {
    Ok(React {
        peer: call.id("user_id", UserId)?,
        message: call.id("id", MessageId)?,
        emoji: None,
    })
}
