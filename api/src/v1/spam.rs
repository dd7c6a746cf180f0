//! The moderators' tools against a wave of spam.
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::runtime;
use model::account::user;
use model::id::{CommentId, UserId};
use model::moderation::spam::{self, AccountFilter, AccountItem, RemoveSpam, USERS_MAX};
use model::privacy::visibility::Role;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service::text;
use crate::v1::call::{V1Call, ok};
use crate::v1::comment::Comment;
use crate::v1::paging::{Paging, page};
use crate::v1::scalar::{Id, Time, parse_id, parse_optional};
use crate::v1::user::User;

/// An account with its origin and activity.
#[derive(Serialize, ToSchema)]
pub(super) struct Account {
    /// That of the user.
    #[schema(value_type = String)]
    id: Id,
    user: User,
    /// Known values: `{Role}`.
    role: &'static str,
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
    /// Absent for open registration, and for accounts from before release 0.10.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    invite: Option<UsedInvite>,
    /// This and `open_cases` are counted up to 1,000.
    comment_count: u64,
    open_cases: u64,
    /// What the user's videos count against the storage quota.
    stored_bytes: u64,
}

page!(AccountPage of Account);

#[derive(Serialize, ToSchema)]
struct UsedInvite {
    #[schema(value_type = String)]
    id: Id,
    note: String,
    /// Absent for an operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    creator_id: Option<Id>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct UserComment {
    /// That of the comment.
    #[schema(value_type = String)]
    id: Id,
    #[schema(value_type = String)]
    video_id: Id,
    comment: Comment,
}

page!(UserCommentPage of UserComment);

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewBulkAction {
    #[schema(min_items = 1, max_items = 500)]
    user_ids: Vec<String>,
    /// The affected users read it.
    #[schema(min_length = 1, max_length = 1000)]
    reason: String,
    /// Returns the counts, and changes nothing.
    #[serde(default)]
    dry_run: bool,
}

/// What the accounts had before the action.
#[derive(Default, Serialize, ToSchema)]
struct BulkAction {
    users: u64,
    /// The number of ids that are ignored: staff, and missing or deleted accounts.
    skipped: u64,
    /// Public ones.
    videos: u64,
    comments: u64,
    likes: u64,
    follows: u64,
    open_cases: u64,
}

impl Account {
    fn new(call: &V1Call, item: AccountItem) -> Self {
        Self {
            id: Id(item.profile.id.0),
            role: item.profile.standing.role.name(),
            user: User::new(call, item.profile, None),
            created_at: Time(item.registered),
            invite: item.invitation.map(|it| UsedInvite {
                id: Id(it.id),
                note: it.note,
                creator_id: it.creator.map(|id| Id(id.0)),
            }),
            comment_count: item.comment_count,
            open_cases: item.open_cases,
            stored_bytes: item.stored_bytes,
        }
    }
}

impl BulkAction {
    fn add(mut self, account: Option<AccountItem>) -> Self {
        if let Some(it) = account.filter(|it| it.profile.standing.role == Role::User) {
            self.users += 1;
            self.videos += it.profile.work_count;
            self.comments += it.comment_count;
            self.likes += it.profile.favorite_count;
            self.follows += it.profile.follow_count;
            self.open_cases += it.open_cases;
        } else {
            self.skipped += 1;
        }
        self
    }
}

/// List the accounts
#[utoipa::path(
    get, path = "/v1/moderation/users", tag = "moderation",
    params(
        ("invite_id" = Option<String>, Query, nullable = false, description = "Only those from this invitation."),
        ("q" = Option<String>, Query, nullable = false, description = "Only those whose name or display name contains this; for an admin, also the subject of their OpenID identity, or the whole of a former name."),
        ("role" = Option<String>, Query, nullable = false, description = "Only those with at least this role."),
        Paging
    ),
    responses((status = 200, description = "Members, newest first; then accounts on other servers, oldest first", body = AccountPage))
)]
pub(super) async fn list_accounts(call: V1Call) -> HandlerResult {
    let reader = call.read_as(Role::Moderator).await?;
    let paging = Paging::of(&call)?;
    let invitation = call
        .query("invite_id")?
        .map(|id| parse_id("invite_id", id))
        .transpose()?;
    let role = parse_optional("role", call.query("role")?)?.unwrap_or_default();
    let text = call
        .query("q")?
        .unwrap_or_default()
        .trim()
        .trim_start_matches('@')
        .to_owned();
    let view = reader.view.clone();
    let viewer = reader.viewer();
    let after = paging.after;
    let limit = paging.limit;
    let filter = AccountFilter {
        invitation,
        text: "",
        is_for_admin: reader.is_admin()?,
        role,
    };
    let searched = AccountFilter {
        text: &text,
        ..filter
    };
    let search = &call.app.search;
    let shortlist = search.accounts(reader.position, searched, after).await;
    // A search may read many accounts.
    let list = move || {
        let filter = AccountFilter {
            text: &text,
            ..filter
        };
        spam::accounts(&view, viewer, filter, shortlist, after, limit)
    };
    let page = runtime::run(&call.app.parts.blocking, list).await??;
    let items = page.items.into_iter().map(|it| Account::new(&call, it));
    Ok(ok(&AccountPage {
        items: items.collect(),
        next_cursor: paging.cursor(&reader, page.next),
    }))
}

/// List a user's comments
///
/// Comments under videos that you may not see are omitted.
#[utoipa::path(
    get, path = "/v1/moderation/users/{id}/comments", tag = "moderation", params(Paging),
    responses((status = 200, description = "Oldest first", body = UserCommentPage))
)]
pub(super) async fn list_user_comments(call: V1Call) -> HandlerResult {
    let reader = call.read_as(Role::Moderator).await?;
    let view = &reader.view;
    let viewer = reader.viewer();
    let paging = Paging::of(&call)?;
    let author = user::profile(view, viewer, call.id("id", UserId)?)?.ok_or(Code::UserNotFound)?;
    let page = spam::comments(
        view,
        viewer,
        &author,
        paging.after.map(CommentId),
        paging.limit,
    )?;
    let mut items = Vec::new();
    for (video, item) in page.items {
        items.push(UserComment {
            id: Id(item.id.0),
            video_id: Id(video.0),
            comment: Comment::new(&call, (view, None), item, None)?,
        });
    }
    let next_cursor = paging.cursor(&reader, page.next);
    Ok(ok(&UserCommentPage { items, next_cursor }))
}

/// Remove spam accounts
///
/// Suspends the accounts indefinitely, all in one write. In the background, their shared videos are then taken down,
/// their comments, likes and follows are deleted permanently, and their cases are closed unless they are urgent.
#[utoipa::path(
    post, path = "/v1/moderation/bulk-actions", tag = "moderation", request_body = NewBulkAction,
    responses((status = 200, description = "What is affected", body = BulkAction))
)]
pub(super) async fn create_bulk_action(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_as(Role::Moderator).await?;
    let new: NewBulkAction = call.json()?;
    let reason = text::lines("reason", new.reason.trim(), text::REPORT_CHARACTERS_MAX)?;
    if !(1..=USERS_MAX).contains(&new.user_ids.len()) {
        let message = format!("user_ids must have 1 to {USERS_MAX} ids");
        return Err(ApiError::invalid(Code::NumberInvalid, "user_ids", message));
    }
    let ids = new
        .user_ids
        .iter()
        .map(|id| parse_id("user_ids", id).map(UserId));
    let mut users = ids.collect::<Result<Vec<_>, _>>()?;
    users.sort_unstable();
    users.dedup();
    let view = call.read_locally().await?.view;
    let mut ids = users.clone().into_iter();
    let count = move || {
        ids.try_fold(BulkAction::default(), |sum, id| {
            spam::account(&view, Some(caller.user), id).map(|it| sum.add(it))
        })
    };
    let counts = runtime::run(&call.app.parts.blocking, count).await??;
    if !new.dry_run {
        call.write(Some(caller.token), RemoveSpam { users, reason }.into())
            .await?;
    }
    Ok(ok(&counts))
}
