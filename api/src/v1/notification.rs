//! Notifications, their settings, and unread counts.
use api_common::http::error::{ApiError, HandlerResult};
use model::account::alert::Alert;
use model::engine::view::View;
use model::error::Fault;
use model::id::UserId;
use model::moderation::action::Measure;
use model::privacy::visibility::Role;
use model::social::conversation::{self, Folder};
use model::social::notification::{
    self, Kind, NotificationItem, ReadNotifications, SetNotifications,
};
use model::social::{group, relation};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service::call::Call;
use crate::service::call::session::Reader;
use crate::v1::call::{V1Call, ok};
use crate::v1::comment::Comment;
use crate::v1::paging::{Paging, page};
use crate::v1::scalar::{Id, Time, parse_id};
use crate::v1::user::{User, follows_viewer};
use crate::v1::video::Video;

/// What other users did that concerns you. While it is unread, further actions of the same kind on the same subject
/// join it.
#[derive(Serialize, ToSchema)]
pub(super) struct Notification {
    /// Ids increase.
    #[schema(value_type = String)]
    id: Id,
    /// Known values: `{NotificationKind}`.
    kind: &'static str,
    /// One of the users who acted. Absent for `upload`, `moderation` and `alert`, and if all users that it remembers are hidden.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    actor: Option<User>,
    /// The number of users who acted, including `actor`. That of a large group is approximate.
    actor_count: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    video: Option<Video>,
    /// The comment of `actor`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    comment: Option<Comment>,
    /// For `moderation`: the id of the decision.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    action_id: Option<Id>,
    /// For `moderation`: the `kind` of the decision.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    action_kind: Option<&'static str>,
    /// For the decision `set_role`: your new role.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    role: Option<&'static str>,
    /// For `alert`. Known values: `{Alert}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    alert: Option<&'static str>,
    /// The time of `comment`, or else of the latest action. Likes after the third do not change it.
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
    read: bool,
}

page!(NotificationPage of Notification);

/// The numbers for badges.
#[derive(Clone, Copy, Default, PartialEq, Serialize, ToSchema)]
pub(super) struct Unread {
    pub(super) notifications: u64,
    /// Counts your groups, at most 200 accepted conversations, and as many requests. It omits muted conversations.
    pub(super) messages: u64,
    /// Those of `messages` that are in requests.
    request_messages: u64,
    /// Those of `messages` that are in groups. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    group_messages: Option<u64>,
    /// The number of requests that have `request_messages`. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    message_requests: Option<u64>,
    /// The number of follow requests that await your decision, up to 100. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) follow_requests: Option<u64>,
}

impl Unread {
    pub(super) fn count_notifications(
        &mut self,
        view: &impl View,
        user: UserId,
    ) -> Result<(), Fault> {
        self.notifications = notification::unread_count(view, user)?;
        self.follow_requests = Some(relation::request_count(view, user)?).filter(|it| *it > 0);
        Ok(())
    }

    pub(super) fn count_messages(&mut self, view: &impl View, user: UserId) -> Result<(), Fault> {
        let requests = conversation::unread_counts(view, user, Folder::Requests)?;
        self.request_messages = requests.iter().sum();
        self.message_requests = (!requests.is_empty()).then_some(requests.len() as u64);
        let in_groups = group::unread_total(view, user)?;
        let accepted = conversation::unread_total(view, user, Folder::Accepted)?;
        self.group_messages = (in_groups > 0).then_some(in_groups);
        self.messages = accepted + self.request_messages + in_groups;
        Ok(())
    }
}

/// How far you have read your notifications.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NotificationMark {
    /// The id of the latest notification that you have seen. Default: all notifications.
    #[schema(nullable = false)]
    up_to: Option<String>,
}

/// The kinds of notifications that you get. A response has all members. In a request, an absent one stays unchanged.
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NotificationPreferences {
    #[schema(nullable = false)]
    likes: Option<bool>,
    #[schema(nullable = false)]
    comments: Option<bool>,
    #[schema(nullable = false)]
    replies: Option<bool>,
    #[schema(nullable = false)]
    mentions: Option<bool>,
    /// Includes follow requests, and the acceptance of yours.
    #[schema(nullable = false)]
    follows: Option<bool>,
    #[schema(nullable = false)]
    uploads: Option<bool>,
    /// New videos of the users whose alerts you have turned on. Changing it requires the feature `alerts`.
    #[schema(nullable = false)]
    posts: Option<bool>,
}

impl Notification {
    pub(super) fn of(
        call: &Call,
        reader: &Reader,
        item: NotificationItem,
    ) -> Result<Self, ApiError> {
        let mut marks = follows_viewer(reader, item.actor.as_slice(), |it| it.id)?;
        let follows_you = marks.next().flatten();
        let video = item.video.map(|it| Video::of(call, reader, it));
        Ok(Self {
            id: Id(item.id),
            kind: item.kind.name(),
            actor: item.actor.map(|it| User::new(call, it, follows_you)),
            actor_count: item.actor_count,
            video: video.transpose()?,
            comment: item
                .comment
                .map(|it| Comment::new(call, (&reader.view, reader.viewer()), it, follows_you))
                .transpose()?,
            action_id: item.action.map(Id),
            action_kind: item.measure.map(Measure::name),
            role: item.measure.and_then(Measure::role).map(Role::name),
            alert: item.alert.map(Alert::name),
            created_at: Time(item.created),
            read: item.is_read,
        })
    }
}

impl From<notification::Summary> for NotificationPreferences {
    fn from(summary: notification::Summary) -> Self {
        Self {
            likes: Some(summary.wants(Kind::Like)),
            comments: Some(summary.wants(Kind::Comment)),
            replies: Some(summary.wants(Kind::Reply)),
            mentions: Some(summary.wants(Kind::Mention)),
            follows: Some(summary.wants(Kind::Follow)),
            uploads: Some(summary.wants(Kind::Upload)),
            posts: Some(summary.wants(Kind::Post)),
        }
    }
}

/// List your notifications
///
/// About 100 are kept.
#[utoipa::path(
    get, path = "/v1/notifications", tag = "notifications", params(Paging),
    responses((status = 200, description = "Highest id first", body = NotificationPage))
)]
pub(super) async fn list_notifications(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let paging = Paging::of(&call)?;
    let reader = paging.catch_up(reader).await?;
    let page = notification::list(&reader.view, caller.user, paging.after, paging.limit)?;
    let next_cursor = paging.cursor(&reader, page.next);
    let items = page
        .into_iter()
        .map(|it| Notification::of(&call, &reader, it));
    let items = items.collect::<Result<_, _>>()?;
    Ok(ok(&NotificationPage { items, next_cursor }))
}

/// Mark notifications as read
///
/// The mark applies to all your devices.
#[utoipa::path(
    put, path = "/v1/notifications/read", tag = "notifications", request_body = NotificationMark,
    responses((status = 204, description = "The notifications are marked as read"))
)]
pub(super) async fn read_notifications(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let NotificationMark { up_to } = call.json()?;
    let up_to = up_to.map(|id| parse_id("up_to", &id)).transpose()?;
    call.write_and_respond(caller, ReadNotifications { up_to })
        .await
}

/// Count your unread notifications and messages
#[utoipa::path(
    get, path = "/v1/me/unread", tag = "notifications",
    responses((status = 200, description = "The counts", body = Unread))
)]
pub(super) async fn get_unread(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let mut unread = Unread::default();
    unread.count_notifications(&reader.view, caller.user)?;
    unread.count_messages(&reader.view, caller.user)?;
    Ok(ok(&unread))
}

/// Get your notification preferences
#[utoipa::path(
    get, path = "/v1/me/notification-preferences", tag = "notifications",
    responses((status = 200, description = "The preferences", body = NotificationPreferences))
)]
pub(super) async fn get_notification_preferences(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let summary = notification::settings(&reader.view, caller.user)?;
    Ok(ok(&NotificationPreferences::from(summary)))
}

/// Change your notification preferences
///
/// While a kind is off, its earlier notifications are hidden too.
#[utoipa::path(
    patch, path = "/v1/me/notification-preferences", tag = "notifications", request_body = NotificationPreferences,
    responses((status = 200, description = "All preferences", body = NotificationPreferences))
)]
pub(super) async fn update_notification_preferences(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let wanted: NotificationPreferences = call.json()?;
    let kinds = [
        (Kind::Like, wanted.likes),
        (Kind::Comment, wanted.comments),
        (Kind::Reply, wanted.replies),
        (Kind::Mention, wanted.mentions),
        (Kind::Follow, wanted.follows),
        (Kind::FollowRequest, wanted.follows),
        (Kind::Upload, wanted.uploads),
        (Kind::Post, wanted.posts),
    ];
    let kinds = kinds.into_iter().filter_map(|(kind, on)| Some((kind, on?)));
    let kinds = kinds.collect();
    let operation = SetNotifications { kinds }.into();
    let written = call.write(Some(caller.token), operation).await?;
    let summary = notification::settings(&call.read_on(caller, &written).await?.view, caller.user)?;
    Ok(ok(&NotificationPreferences::from(summary)))
}
