//! The list of conversations with users and groups, and what a user does with a whole conversation.
use api_common::http::error::{ApiError, HandlerResult};
use model::id::{MessageId, UserId};
use model::page::Page;
use model::social::conversation::{
    self, ConversationItem, Folder, InboxItem, MarkRead, ResolveMessageRequest,
};
use model::social::group::GroupItem;
use model::social::participation::{ClearConversation, MuteConversation};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service::call::Call;
use crate::service::call::session::Reader;
use crate::v1::call::{V1Call, ok};
use crate::v1::group::GroupSummary;
use crate::v1::message::Message;
use crate::v1::paging::{Paging, page};
use crate::v1::scalar::{Id, choose, parse_id, parse_optional};
use crate::v1::user::{User, follows_viewer};

/// Your conversation with another user or with a group.
#[derive(Serialize, ToSchema)]
pub(super) struct Conversation {
    /// Present unless this is a group.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    user: Option<User>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    group: Option<GroupSummary>,
    /// Absent only for a group whose recent messages are all hidden from you.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    last_message: Option<Message>,
    /// The number of other users' messages that you have not marked as read. At most 99 for a group.
    unread_count: u64,
    /// Known values: `{Folder}`. Only the messages of accepted conversations are pushed. Groups are always accepted.
    folder: &'static str,
    /// Whether you have muted it.
    muted: bool,
    /// The other user has read the messages up to this id. Absent if none are read, and for a group.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    peer_read_up_to: Option<Id>,
}

page!(ConversationPage of Conversation);

/// How far you have read a conversation.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ReadMark {
    /// The last message that you have read. Default: all messages.
    #[schema(nullable = false)]
    message_id: Option<String>,
}

impl Conversation {
    fn with_user(
        call: &Call,
        reader: &Reader,
        viewer: UserId,
        item: ConversationItem,
        follows_you: Option<bool>,
    ) -> Result<Self, ApiError> {
        let read = conversation::read_by(&reader.view, viewer, item.peer.id)?;
        Ok(Self {
            user: Some(User::new(call, item.peer, follows_you)),
            group: None,
            last_message: Some(Message::of(call, reader, item.last)?),
            unread_count: item.unread_count,
            folder: item.folder.name(),
            muted: item.is_muted,
            peer_read_up_to: read.map(|it| Id(it.0)),
        })
    }

    fn with_group(call: &Call, reader: &Reader, item: GroupItem) -> Result<Self, ApiError> {
        let last = item.last.map(|it| Message::of(call, reader, it));
        Ok(Self {
            user: None,
            group: Some(GroupSummary::new(item.id, item.name, item.member_count)),
            last_message: last.transpose()?,
            unread_count: item.unread_count,
            folder: Folder::Accepted.name(),
            muted: item.is_muted,
            peer_read_up_to: None,
        })
    }
}

/// List your conversations
#[utoipa::path(
    get, path = "/v1/conversations", tag = "conversations",
    params(Paging, ("folder" = Option<String>, Query, nullable = false,
        description = "List only those in this folder: `{Folder}`."),
        ("groups" = Option<bool>, Query, nullable = false, description = "Also list your groups. Default: false.")),
    responses((status = 200, description = "Most recent message first", body = ConversationPage))
)]
pub(super) async fn list_conversations(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let paging = Paging::of(&call)?;
    let reader = paging.catch_up(reader).await?;
    let before = paging.after.map(MessageId);
    let folder = parse_optional("folder", call.query("folder")?)?;
    let has_groups = call.query("groups")?.unwrap_or("false");
    let has_groups = choose("groups", has_groups, [("false", false), ("true", true)])?;
    let view = &reader.view;
    let Page { items, next } = if has_groups {
        conversation::inbox(view, caller.user, folder, before, paging.limit)?
    } else {
        let Page { items, next } =
            conversation::of_user(view, caller.user, folder, before, paging.limit)?;
        let items = items.into_iter().map(InboxItem::User).collect();
        Page { items, next }
    };
    let next_cursor = paging.cursor(&reader, next);
    let marks = follows_viewer(&reader, &items, InboxItem::peer)?;
    let items = items.into_iter().zip(marks).map(|(item, mark)| match item {
        InboxItem::User(it) => Conversation::with_user(&call, &reader, caller.user, it, mark),
        InboxItem::Group(it) => Conversation::with_group(&call, &reader, it),
    });
    Ok(ok(&ConversationPage {
        items: items.collect::<Result<_, ApiError>>()?,
        next_cursor,
    }))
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

/// Clear a conversation
///
/// You no longer see its messages so far, and they count as read. The others keep them. The conversation is listed again
/// with its next message.
#[utoipa::path(
    delete, path = "/v1/conversations/{user_id}", tag = "conversations",
    params(("up_to" = Option<String>, Query, nullable = false,
        description = "The id of the last message to clear. Name the latest one that you have shown, so that one that \
            arrives meanwhile is not lost. Default: all messages.")),
    responses((status = 204, description = "The messages are cleared"))
)]
pub(super) async fn clear_conversation(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let peer = call.id("user_id", UserId)?;
    let up_to = call.query("up_to")?.map(|id| parse_id("up_to", id));
    let up_to = up_to.transpose()?.map(MessageId);
    call.write_and_respond(caller, ClearConversation { peer, up_to })
        .await
}

/// Mute a conversation
///
/// Its messages still arrive, but are neither pushed nor counted in your total of unread messages. Nobody is told.
#[utoipa::path(
    put, path = "/v1/conversations/{user_id}/mute", tag = "conversations",
    responses((status = 204, description = "The conversation is muted"))
)]
pub(super) async fn mute_conversation(call: V1Call) -> HandlerResult {
    set_mute(&call, true).await
}

/// Unmute a conversation
#[utoipa::path(
    delete, path = "/v1/conversations/{user_id}/mute", tag = "conversations",
    responses((status = 204, description = "The conversation is not muted"))
)]
pub(super) async fn unmute_conversation(call: V1Call) -> HandlerResult {
    set_mute(&call, false).await
}

async fn set_mute(call: &V1Call, is_on: bool) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let peer = call.id("user_id", UserId)?;
    call.write_and_respond(caller, MuteConversation { peer, is_on })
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
