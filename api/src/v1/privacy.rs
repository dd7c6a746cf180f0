//! Privacy settings, blocks, mutes and follow requests.
use api_common::http::error::HandlerResult;
use model::privacy::SetPrivacy;
use model::privacy::block::{self, Barrier, SetBlock, SetMute};
use model::privacy::reach::LimitReach;
use model::privacy::visibility;
use model::social::relation::{self, AcceptFollower, RemoveFollower};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::v1::call::{V1Call, ok};
use crate::v1::paging::Paging;
use crate::v1::scalar::parse_optional;
use crate::v1::user::{UserPage, respond};

/// Your privacy settings.
#[derive(Serialize, ToSchema)]
pub(super) struct Privacy {
    /// Follows need your approval, and only followers see your videos and lists.
    private: bool,
    /// Only you see the list of videos that you like.
    hide_likes: bool,
    /// Who may send you messages. Known values: `{MessagesFrom}`.
    messages_from: &'static str,
    /// The audience of uploads that name none, including all uploads through the Douyin API.
    default_audience: &'static str,
    /// Your feeds omit videos with the label `sensitive`.
    hide_sensitive: bool,
    /// Your feeds omit videos with the label `ai_generated`.
    hide_ai_generated: bool,
}

/// Changes to your privacy settings. An absent member stays unchanged.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PrivacyUpdate {
    #[schema(nullable = false)]
    private: Option<bool>,
    #[schema(nullable = false)]
    hide_likes: Option<bool>,
    #[schema(nullable = false, pattern = "^({MessagesFrom})$")]
    messages_from: Option<String>,
    #[schema(nullable = false, pattern = "^({Audience})$")]
    default_audience: Option<String>,
    #[schema(nullable = false)]
    hide_sensitive: Option<bool>,
    #[schema(nullable = false)]
    hide_ai_generated: Option<bool>,
}

impl From<visibility::Privacy> for Privacy {
    fn from(privacy: visibility::Privacy) -> Self {
        Self {
            private: privacy.is_private,
            hide_likes: privacy.hides_likes,
            messages_from: privacy.messages_from.name(),
            default_audience: privacy.default_audience.name(),
            hide_sensitive: privacy.hidden_labels.is_sensitive,
            hide_ai_generated: privacy.hidden_labels.is_ai_generated,
        }
    }
}

/// Change your privacy settings
///
/// Turning `private` off accepts the follow requests that wait: the first 50 at once, and the others shortly afterwards.
#[utoipa::path(
    patch, path = "/v1/me/privacy", tag = "privacy", request_body = PrivacyUpdate,
    responses((status = 200, description = "Your settings", body = Privacy))
)]
pub(super) async fn update_privacy(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let update: PrivacyUpdate = call.json()?;
    let change = SetPrivacy {
        is_private: update.private,
        hides_likes: update.hide_likes,
        messages_from: parse_optional("messages_from", update.messages_from.as_deref())?,
        default_audience: parse_optional("default_audience", update.default_audience.as_deref())?,
        hides_sensitive: update.hide_sensitive,
        hides_ai_generated: update.hide_ai_generated,
    };
    let operation = change.into();
    let written = call.write(Some(caller.token), operation).await?;
    let view = call.read_on(caller, &written).await?.view;
    let standing = visibility::standing(&view, caller.user)?;
    Ok(ok(&Privacy::from(standing.privacy)))
}

/// Limit your reach
///
/// Search engines are asked not to index your profile and videos. Your videos cannot be embedded, and are in no RSS feed.
/// Links to them still work.
#[utoipa::path(put, path = "/v1/me/reach-limit", tag = "privacy", responses((status = 204, description = "Your reach is limited")))]
pub(super) async fn limit_reach(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    call.write_and_respond(caller, LimitReach { is_on: true })
        .await
}

/// Remove the limit of your reach
#[utoipa::path(delete, path = "/v1/me/reach-limit", tag = "privacy", responses((status = 204, description = "Your reach is not limited")))]
pub(super) async fn unlimit_reach(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    call.write_and_respond(caller, LimitReach { is_on: false })
        .await
}

/// Block a user
///
/// Ends your follows in both directions. You no longer see each other's videos and comments, and cannot like,
/// comment, follow or send messages. To that user, your account looks as if it did not exist.
#[utoipa::path(
    put, path = "/v1/users/{id}/block", tag = "privacy",
    responses((status = 204, description = "You block the user"))
)]
pub(super) async fn block_user(call: V1Call) -> HandlerResult {
    call.write_about_user(|user| SetBlock { user, is_on: true })
        .await
}

/// Unblock a user
#[utoipa::path(
    delete, path = "/v1/users/{id}/block", tag = "privacy",
    responses((status = 204, description = "You do not block the user"))
)]
pub(super) async fn unblock_user(call: V1Call) -> HandlerResult {
    call.write_about_user(|user| SetBlock { user, is_on: false })
        .await
}

/// Mute a user
///
/// Your feeds omit that user's videos. The user is not told.
#[utoipa::path(
    put, path = "/v1/users/{id}/mute", tag = "privacy",
    responses((status = 204, description = "You mute the user"))
)]
pub(super) async fn mute_user(call: V1Call) -> HandlerResult {
    call.write_about_user(|user| SetMute { user, is_on: true })
        .await
}

/// Unmute a user
#[utoipa::path(
    delete, path = "/v1/users/{id}/mute", tag = "privacy",
    responses((status = 204, description = "You do not mute the user"))
)]
pub(super) async fn unmute_user(call: V1Call) -> HandlerResult {
    call.write_about_user(|user| SetMute { user, is_on: false })
        .await
}

/// List the users that you block
#[utoipa::path(
    get, path = "/v1/me/blocks", tag = "privacy", params(Paging),
    responses((status = 200, description = "Oldest account first", body = UserPage))
)]
pub(super) async fn list_blocks(call: V1Call) -> HandlerResult {
    list_barriers(&call, |barrier| barrier.blocks).await
}

/// List the users that you mute
#[utoipa::path(
    get, path = "/v1/me/mutes", tag = "privacy", params(Paging),
    responses((status = 200, description = "Oldest account first", body = UserPage))
)]
pub(super) async fn list_mutes(call: V1Call) -> HandlerResult {
    list_barriers(&call, |barrier| barrier.mutes).await
}

async fn list_barriers(call: &V1Call, is_wanted: fn(Barrier) -> bool) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let paging = Paging::of(call)?;
    let reader = paging.catch_up(reader).await?;
    let page = block::list(
        &reader.view,
        caller.user,
        is_wanted,
        paging.after,
        paging.limit,
    )?;
    respond(call, &reader, paging.cursor(&reader, page.next), page.items)
}

/// List the users that have asked to follow you
#[utoipa::path(
    get, path = "/v1/me/follow-requests", tag = "privacy", params(Paging),
    responses((status = 200, description = "Oldest account first", body = UserPage))
)]
pub(super) async fn list_follow_requests(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let paging = Paging::of(&call)?;
    let reader = paging.catch_up(reader).await?;
    let page = relation::requests(&reader.view, caller.user, paging.after, paging.limit)?;
    respond(
        &call,
        &reader,
        paging.cursor(&reader, page.next),
        page.items,
    )
}

/// Accept a follow request
#[utoipa::path(
    put, path = "/v1/me/follow-requests/{id}", tag = "privacy",
    responses((status = 204, description = "The user follows you"))
)]
pub(super) async fn accept_follow_request(call: V1Call) -> HandlerResult {
    call.write_about_user(|user| AcceptFollower { user }).await
}

/// Decline a follow request
#[utoipa::path(
    delete, path = "/v1/me/follow-requests/{id}", tag = "privacy",
    responses((status = 204, description = "The user neither follows you nor asks to"))
)]
pub(super) async fn decline_follow_request(call: V1Call) -> HandlerResult {
    call.write_about_user(|user| RemoveFollower { user }).await
}

/// Remove a follower
///
/// The user can follow you again, unless your account is private or you block them.
#[utoipa::path(
    delete, path = "/v1/me/followers/{id}", tag = "privacy",
    responses((status = 204, description = "The user does not follow you"))
)]
pub(super) async fn remove_follower(call: V1Call) -> HandlerResult {
    call.write_about_user(|user| RemoveFollower { user }).await
}
