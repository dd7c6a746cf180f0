//! Users and follows.
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_video::delivery::url;
use model::account::user::{self, Profile};
use model::error::Fault;
use model::id::UserId;
use model::privacy::visibility::{MessagesFrom, UserState};
use model::social::relation::{self, Follow, Unfollow};
use model::social::{marks, post_alert};
use serde::Serialize;
use utoipa::ToSchema;

use crate::federation::documents;
use crate::service;
use crate::service::account::user::NewSession;
use crate::service::call::Call;
use crate::service::call::session::Reader;
use crate::v1::call::{V1Call, ok};
use crate::v1::paging::{Paging, page};
use crate::v1::scalar::Id;

/// A user's public profile.
#[derive(Serialize, ToSchema)]
pub(super) struct User {
    #[schema(value_type = String)]
    id: Id,
    /// The unique name with which the user logs in, or `name@host` for a remote account.
    name: String,
    /// Empty if the user has not set one.
    display_name: String,
    bio: String,
    avatar_url: String,
    /// The public page of this profile.
    share_url: String,
    /// Present for an account on another server: its page there. It cannot be followed, messaged or found by name.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    remote_url: Option<String>,
    follower_count: u64,
    following_count: u64,
    /// The number of public videos.
    video_count: u64,
    /// The number of videos that this user likes.
    liked_count: u64,
    /// The number of likes of this user's videos.
    received_like_count: u64,
    /// `@handle@host`, if people on other servers can follow this user. Only in `/v1/users/{id}` and `/v1/me`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    fediverse_address: Option<String>,
    /// Follows need this user's approval, and only followers see the user's videos and lists.
    private: bool,
    /// Present if the account is suspended. Only its owner and moderators see it then.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    suspended: Option<bool>,
    /// Whether the viewer blocks this user. Absent without a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    blocked: Option<bool>,
    /// Whether the viewer mutes this user. Absent without a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    muted: Option<bool>,
    /// Whether the viewer's follow request awaits this user's approval. Absent without a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    requested: Option<bool>,
    /// Whether the viewer follows this user. Absent without a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    followed: Option<bool>,
    /// Whether the viewer gets alerts for this user's new videos. Only with a token, and only in `/v1/users/{id}` and in
    /// lists of users.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    alerts: Option<bool>,
    /// Whether this user follows the viewer. Absent without a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    follows_you: Option<bool>,
    /// Present if this user accepts no messages from the viewer, or the site allows them only between friends.
    /// Only in `/v1/users/{id}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    messages_restricted: Option<bool>,
}

page!(UserPage of User);

impl User {
    /// `follows_you` is `None` if there is no viewer.
    pub(super) fn new(call: &Call, profile: Profile, follows_you: Option<bool>) -> Self {
        Self {
            id: Id(profile.id.0),
            avatar_url: call.avatar_url(&profile),
            share_url: profile
                .remote_url
                .clone()
                .unwrap_or_else(|| url::user_page(call.site(), &profile.name)),
            remote_url: profile.remote_url,
            name: profile.name,
            display_name: profile.display_name,
            bio: profile.bio,
            follower_count: profile.follower_count,
            following_count: profile.follow_count,
            video_count: profile.work_count,
            liked_count: profile.favorite_count,
            received_like_count: profile.total_favorited,
            fediverse_address: None,
            private: profile.standing.privacy.is_private,
            suspended: (profile.standing.state == UserState::Suspended).then_some(true),
            blocked: follows_you.map(|_| profile.barrier.blocks),
            muted: follows_you.map(|_| profile.barrier.mutes),
            requested: follows_you.map(|_| profile.is_requested),
            followed: follows_you.map(|_| profile.is_follow),
            alerts: None,
            follows_you,
            messages_restricted: None,
        }
    }

    /// Adds `fediverse_address`, which lists omit because it takes further reads.
    pub(super) fn with_address(mut self, reader: &Reader) -> Result<Self, Fault> {
        self.fediverse_address = documents::address(&reader.view, UserId(self.id.0))?;
        Ok(self)
    }

    /// Adds `alerts`, which the authors of videos and comments omit because it takes a read for each followed user.
    fn with_alerts(mut self, reader: &Reader) -> Result<Self, Fault> {
        if let Some((viewer, is_followed)) = reader.viewer().zip(self.followed) {
            let author = UserId(self.id.0);
            self.alerts = Some(is_followed && post_alert::is_on(&reader.view, viewer, author)?);
        }
        Ok(self)
    }

    /// Returns the user of a new session, as that user sees it.
    pub(super) async fn logged_in(call: &Call, session: &NewSession) -> Result<Self, ApiError> {
        let view = call.read_after(&session.written).await?.view;
        let profile =
            user::profile(&view, Some(session.user), session.user)?.ok_or(Code::UserNotFound)?;
        Ok(Self::new(call, profile, Some(false)))
    }

    /// Converts a profile that was read for the viewer of `reader`.
    pub(super) fn of(call: &Call, reader: &Reader, profile: Profile) -> Result<Self, Fault> {
        let follows_you = follows_viewer(reader, &[profile.id], |id| *id)?
            .next()
            .flatten();
        Ok(Self::new(call, profile, follows_you))
    }
}

/// Returns for each item whether its user follows the viewer; always `None` without a viewer.
pub(super) fn follows_viewer<T>(
    reader: &Reader,
    items: &[T],
    user: fn(&T) -> UserId,
) -> Result<impl Iterator<Item = Option<bool>> + use<T>, Fault> {
    let marks = match reader.viewer() {
        Some(viewer) => {
            let users: Vec<_> = items.iter().map(user).collect();
            marks::followed_by(&reader.view, viewer, &users)?
        }
        None => Vec::new(),
    };
    Ok(marks.into_iter().map(Some).chain(std::iter::repeat(None)))
}

/// Responds with a page of profiles that were read for the viewer of `reader`.
pub(super) fn respond(
    call: &Call,
    reader: &Reader,
    next_cursor: Option<String>,
    profiles: Vec<Profile>,
) -> HandlerResult {
    let marks = follows_viewer(reader, &profiles, |it| it.id)?;
    let items = profiles.into_iter().zip(marks);
    let items = items
        .map(|(profile, mark)| User::new(call, profile, mark).with_alerts(reader))
        .collect::<Result<_, _>>()?;
    Ok(ok(&UserPage { items, next_cursor }))
}

/// Find a user by name
///
/// Case and character width are ignored.
#[utoipa::path(
    get, path = "/v1/users", tag = "users",
    params(("name" = String, Query, description = "The whole name.")),
    responses((status = 200, description = "A list of at most one user", body = UserPage))
)]
pub(super) async fn find_users(call: V1Call) -> HandlerResult {
    let name = call
        .query("name")?
        .ok_or_else(|| ApiError::missing("name"))?;
    let found = call.find(Code::UserNotFound, |view, viewer| {
        service::account::user::named(view, viewer, name)
    });
    match found.await {
        Ok((reader, profile)) => respond(&call, &reader, None, vec![profile]),
        Err(error) if error.code == Code::UserNotFound => Ok(ok(&UserPage {
            items: Vec::new(),
            next_cursor: None,
        })),
        Err(error) => Err(error),
    }
}

/// Get a user
#[utoipa::path(
    get, path = "/v1/users/{id}", tag = "users",
    responses((status = 200, description = "The user", body = User))
)]
pub(super) async fn get_user(call: V1Call) -> HandlerResult {
    let id = call.id("id", UserId)?;
    let found = call.find(Code::UserNotFound, |view, viewer| {
        user::profile(view, viewer, id)
    });
    let (reader, profile) = found.await?;
    let senders = profile.standing.privacy.messages_from;
    let user = User::of(&call, &reader, profile)?.with_address(&reader)?;
    let mut user = user.with_alerts(&reader)?;
    let is_restricted = match senders {
        MessagesFrom::Everyone => false,
        MessagesFrom::Following => user.follows_you == Some(false),
        MessagesFrom::Nobody => true,
    };
    let is_stranger = [user.followed, user.follows_you].contains(&Some(false));
    let needs_friendship = is_stranger && model::cluster::chat_friends_only(&reader.view)?;
    user.messages_restricted = (is_restricted || needs_friendship).then_some(true);
    Ok(ok(&user))
}

/// List a user's followers
#[utoipa::path(
    get, path = "/v1/users/{id}/followers", tag = "users", params(Paging),
    responses((status = 200, description = "Most recent follow first", body = UserPage))
)]
pub(super) async fn list_followers(call: V1Call) -> HandlerResult {
    let id = call.id("id", UserId)?;
    let paging = Paging::of(&call)?;
    let reader = paging.read().await?;
    let page = relation::followers(
        &reader.view,
        reader.viewer(),
        id,
        paging.after,
        paging.limit,
    )?
    .ok_or(Code::UserNotFound)?;
    respond(
        &call,
        &reader,
        paging.cursor(&reader, page.next),
        page.items,
    )
}

/// List the users that a user follows
#[utoipa::path(
    get, path = "/v1/users/{id}/following", tag = "users", params(Paging),
    responses((status = 200, description = "Most recent follow first", body = UserPage))
)]
pub(super) async fn list_following(call: V1Call) -> HandlerResult {
    let id = call.id("id", UserId)?;
    let paging = Paging::of(&call)?;
    let reader = paging.read().await?;
    let page = relation::following(
        &reader.view,
        reader.viewer(),
        id,
        paging.after,
        paging.limit,
    )?
    .ok_or(Code::UserNotFound)?;
    respond(
        &call,
        &reader,
        paging.cursor(&reader, page.next),
        page.items,
    )
}

/// Follow a user
///
/// If the account is `private`, this makes a follow request, and the user becomes `requested`.
#[utoipa::path(
    put, path = "/v1/users/{id}/follow", tag = "users",
    responses((status = 204, description = "You follow the user, or have asked to"))
)]
pub(super) async fn follow_user(call: V1Call) -> HandlerResult {
    call.write_about_user(|user| Follow { user }).await
}

/// Unfollow a user, or withdraw your request
#[utoipa::path(
    delete, path = "/v1/users/{id}/follow", tag = "users",
    responses((status = 204, description = "You do not follow the user"))
)]
pub(super) async fn unfollow_user(call: V1Call) -> HandlerResult {
    call.write_about_user(|user| Unfollow { user }).await
}
