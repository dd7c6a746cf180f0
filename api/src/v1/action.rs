//! Moderators' actions: the audit log, the notices of the affected user, appeals, and roles.
use api_common::http::error::{ApiError, Code, HandlerResult};
use axum::response::IntoResponse;
use http::StatusCode;
use model::engine::command::{Operation, Reply};
use model::id::{UserId, VideoId};
use model::moderation::action::{self, ActionItem, Measure};
use model::moderation::outcome::Restriction;
use model::moderation::{Decide, FileAppeal, Subject};
use model::privacy::visibility::{Labels, Role};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service::call::session::{Caller, Reader};
use crate::service::reasons;
use crate::service::text;
use crate::v1::call::{V1Call, created, ok};
use crate::v1::paging::{Paging, page};
use crate::v1::report::{Target, subject};
use crate::v1::scalar::{Id, Time, choose, parse_id, parse_name};
use crate::v1::video_state::{Label, label_names};

/// The longest timed suspension, in milliseconds: ten years.
const DURATION_MS_MAX: u64 = 3650 * 24 * 60 * 60 * 1000;

/// A decision of a moderator, a classifier or an operator.
#[derive(Serialize, ToSchema)]
pub(super) struct Action {
    #[schema(value_type = String)]
    id: Id,
    /// Known values: `{Measure}`.
    kind: &'static str,
    target: Target,
    reason: String,
    /// Present if `reason` is an unedited standard reason, in any language: its name in the web app's translations,
    /// such as `reason.spam`. Show `reason` if you do not know the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    reason_key: Option<&'static str>,
    /// Only in the audit log. Absent for an operator, and for the end of a timed suspension.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    moderator_id: Option<Id>,
    /// No person made this decision.
    automated: bool,
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
    /// When a timed suspension ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime, nullable = false)]
    expires_at: Option<Time>,
    /// Of `label`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    labels: Option<Vec<&'static str>>,
    /// Of the takedown of a video. Known values: `{TakedownScope}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    scope: Option<&'static str>,
    /// This is the takedown of a video whose files are barred now.
    barred: bool,
    /// Of `set_role`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    role: Option<&'static str>,
    /// The action whose appeal this one decided.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    action_id: Option<Id>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    appeal: Option<Appeal>,
    /// Whether the affected user can still appeal.
    can_appeal: bool,
    /// This is the takedown, hold or suspension that applies now.
    in_force: bool,
    /// Of an accepted appeal, a `restore` or an `approve`: what applies now in spite of it. Absent if nothing does.
    /// Known values: `{Restriction}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    restriction: Option<&'static str>,
}

page!(ActionPage of Action);

model::named! {
    pub(super) enum TakedownScope {
        Content = "content": "also bars its files for everybody",
        Post = "post": "bars nothing, as suits a stolen copy",
    }
}

/// The affected user's appeal against an action.
#[derive(Serialize, ToSchema)]
struct Appeal {
    text: String,
    /// Known values: `{AppealStatus}`.
    status: &'static str,
}

/// An action. Name its target as in a report, or give `action_id` to decide an appeal.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewAction {
    /// One of `{NewMeasure}`. Unless noted, it applies to the target's user.
    kind: String,
    /// For `take_down` of a video: one of `{TakedownScope}`. The default is `content`.
    #[schema(nullable = false)]
    scope: Option<String>,
    #[schema(nullable = false)]
    video_id: Option<String>,
    #[schema(nullable = false)]
    comment_id: Option<String>,
    #[schema(nullable = false)]
    user_id: Option<String>,
    #[schema(nullable = false)]
    message_id: Option<String>,
    /// The appealed action. `dismiss` upholds it, and `restore` reverses it as far as possible.
    #[schema(nullable = false)]
    action_id: Option<String>,
    /// The affected user reads it. Do not quote the content: the audit log is never erased.
    #[schema(min_length = 1, max_length = 1000)]
    reason: String,
    /// For `suspend`. Absent: indefinitely.
    #[schema(nullable = false, minimum = 1)]
    duration_ms: Option<u64>,
    /// For `label`: all labels that the video is to have, out of `{Label}`.
    #[schema(nullable = false)]
    labels: Option<Vec<String>>,
    /// The `version` of the case that you saw. If it has changed, only `take_down`, `hold`, `suspend` and `legal_hold`
    /// are accepted.
    #[schema(nullable = false)]
    version: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewAppeal {
    action_id: String,
    #[schema(min_length = 1, max_length = 1000)]
    text: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct RoleChange {
    /// One of `{Role}`.
    role: String,
}

impl Action {
    /// `reader` is the role in which the caller reads it. The affected user does not learn who decided.
    pub(super) fn new(item: ActionItem, reader: Role) -> Self {
        let action = item.action;
        let (labels, role) = match action.measure {
            Measure::Label(labels) => (Some(label_names(labels)), None),
            Measure::SetRole(role) => (None, Some(role.name())),
            _ => (None, None),
        };
        let has_scope =
            action.measure.is_takedown() && matches!(action.target.subject, Subject::Video(_));
        let scope = match action.forbids_content() {
            true => TakedownScope::Content.name(),
            false => TakedownScope::Post.name(),
        };
        let by = action.by.filter(|_| reader >= Role::Moderator);
        Self {
            id: Id(item.id),
            kind: action.measure.name(),
            target: action.target.into(),
            reason_key: reasons::key_of(&action.reason),
            reason: action.reason,
            moderator_id: by.map(|id| Id(id.0)),
            automated: action.is_automated,
            created_at: Time(action.created),
            expires_at: action.expires.map(Time),
            labels,
            scope: has_scope.then_some(scope),
            barred: item.is_barred,
            role,
            action_id: action.appeal.map(Id),
            appeal: item.appeal.map(|it| Appeal {
                text: it.text,
                status: it.status.name(),
            }),
            can_appeal: item.can_appeal,
            in_force: item.is_in_force,
            restriction: item.restriction.map(Restriction::name),
        }
    }
}

impl NewAction {
    fn measure(&self) -> Result<Measure, ApiError> {
        use Measure as M;
        let mut labels = Labels::default();
        for name in self.labels.iter().flatten() {
            match parse_name("labels", name)? {
                Label::Sensitive => labels.is_sensitive = true,
                Label::AiGenerated => labels.is_ai_generated = true,
            }
        }
        let measures = new_measures(labels, self.duration_ms).map(|it| (it.name(), it));
        let measure = choose("kind", &self.kind, measures)?;
        if matches!(measure, M::Label(_)) != self.labels.is_some() {
            let reason = "labels must be given with the kind label, and with no other";
            return Err(ApiError::invalid(Code::ParameterMissing, "labels", reason));
        }
        let is_valid = |ms| matches!(measure, M::Suspend(_)) && (1..=DURATION_MS_MAX).contains(&ms);
        if !self.duration_ms.is_none_or(is_valid) {
            let reason = format!("duration_ms is only for suspend, from 1 to {DURATION_MS_MAX}");
            return Err(ApiError::invalid(
                Code::NumberInvalid,
                "duration_ms",
                reason,
            ));
        }
        let Some(scope) = &self.scope else {
            return Ok(measure);
        };
        if measure != M::TakeDown || self.video_id.is_none() || self.comment_id.is_some() {
            let reason = "scope is only for take_down of a video";
            return Err(ApiError::invalid(Code::TextInvalid, "scope", reason));
        }
        Ok(match parse_name("scope", scope)? {
            TakedownScope::Content => M::TakeDown,
            TakedownScope::Post => M::TakeDownPost,
        })
    }
}

/// Returns the measures that the `kind` of a new action can name. Roles have their own route.
pub(super) fn new_measures(
    labels: Labels,
    duration_ms: Option<u64>,
) -> impl Iterator<Item = Measure> {
    Measure::decisions(labels, duration_ms, Role::User)
        .filter(|it| !matches!(it, Measure::SetRole(_) | Measure::TakeDownPost))
}

/// Writes `operation`, and responds with the action that its reply names.
async fn write(call: &V1Call, caller: Caller, role: Role, operation: Operation) -> HandlerResult {
    let written = call.write(Some(caller.token), operation).await?;
    let Reply::Recorded { id } = written.reply else {
        return Err(call.unexpected(&written.reply));
    };
    let item = action::get(&call.read_after(&written).await?.view, id)?;
    Ok(created(&Action::new(item, role)))
}

fn page_of(paging: &Paging, reader: &Reader, role: Role, mut items: Vec<ActionItem>) -> ActionPage {
    let next_cursor = paging.cursor(reader, paging.trim(&mut items).map(|last| last.id));
    let items = items.into_iter().map(|item| Action::new(item, role));
    let items = items.collect();
    ActionPage { items, next_cursor }
}

/// Take an action
///
/// A moderator may act only on ordinary users and their content, and an admin on anybody else. A service token may only
/// `hold`, `approve`, `label` and `take_down`. An action that affects a reported target closes its reports, except `hold`
/// and an automated `label`.
#[utoipa::path(
    post, path = "/v1/moderation/actions", tag = "moderation", request_body = NewAction,
    responses((status = 201, description = "The entry in the audit log", body = Action))
)]
pub(super) async fn create_action(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_as(Role::Moderator).await?;
    let new: NewAction = call.json()?;
    let reason = text::lines("reason", new.reason.trim(), text::REPORT_CHARACTERS_MAX)?;
    let measure = new.measure()?;
    let appeal = new.action_id.map(|id| parse_id("action_id", &id));
    let ids = [new.video_id, new.comment_id, new.user_id, new.message_id];
    let decide = Decide {
        subject: appeal.is_none().then(|| subject(ids)).transpose()?,
        appeal: appeal.transpose()?,
        measure,
        reason,
        is_operator: false,
        // A malformed version matches nothing.
        version: new
            .version
            .map(|it| u64::from_str_radix(&it, 16).unwrap_or(0)),
    };
    write(&call, caller, Role::Moderator, decide.into()).await
}

/// Read the audit log
///
/// Decisions about yourself are omitted.
#[utoipa::path(
    get, path = "/v1/moderation/actions", tag = "moderation",
    params(
        ("user_id" = Option<String>, Query, nullable = false, description = "Only actions about this user."),
        ("video_id" = Option<String>, Query, nullable = false, description = "Only actions about this video, even if it is deleted. Overrides `user_id`."),
        Paging
    ),
    responses((status = 200, description = "Newest first", body = ActionPage))
)]
pub(super) async fn list_actions(call: V1Call) -> HandlerResult {
    let reader = call.read_as(Role::Moderator).await?;
    let paging = Paging::of(&call)?;
    let user = call.query("user_id")?.map(|id| parse_id("user_id", id));
    let user = user.transpose()?.map(UserId);
    let video = call.query("video_id")?.map(|id| parse_id("video_id", id));
    let view = &reader.view;
    let viewer = reader.viewer();
    let items = match video.transpose()?.map(VideoId) {
        Some(video) => action::about_video(view, viewer, video, paging.after, paging.fetch())?,
        None => action::audit_log(view, viewer, user, paging.after, paging.fetch())?,
    };
    Ok(ok(&page_of(&paging, &reader, Role::Moderator, items)))
}

/// Change a user's role
#[utoipa::path(
    put, path = "/v1/users/{id}/role", tag = "moderation", request_body = RoleChange,
    responses((status = 204, description = "The user has the role"))
)]
pub(super) async fn set_role(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_as(Role::Admin).await?;
    let user = call.id("id", UserId)?;
    let RoleChange { role } = call.json()?;
    let role = parse_name("role", &role)?;
    let decide = Decide {
        subject: Some(Subject::User(user)),
        appeal: None,
        measure: Measure::SetRole(role),
        reason: "an admin has changed the role".to_owned(),
        is_operator: false,
        version: None,
    };
    call.write(Some(caller.token), decide.into()).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// List the decisions about you and your content
#[utoipa::path(
    get, path = "/v1/me/actions", tag = "reports", params(Paging),
    responses((status = 200, description = "Newest first", body = ActionPage))
)]
pub(super) async fn list_my_actions(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let paging = Paging::of(&call)?;
    let reader = paging.catch_up(reader).await?;
    let items = action::notices(&reader.view, caller.user, paging.after);
    let items = items.take(paging.fetch()).collect::<Result<_, _>>()?;
    Ok(ok(&page_of(&paging, &reader, Role::User, items)))
}

/// Appeal against a decision
///
/// Each decision can be appealed once, also while you are suspended. After a password reset with a code from staff, it
/// can be appealed again, which replaces an open appeal.
#[utoipa::path(
    post, path = "/v1/appeals", tag = "reports", request_body = NewAppeal,
    responses((status = 201, description = "The decision, with your appeal", body = Action))
)]
pub(super) async fn create_appeal(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let NewAppeal { action_id, text } = call.json()?;
    let appeal = FileAppeal {
        text: text::lines("text", text.trim(), text::REPORT_CHARACTERS_MAX)?,
        action: parse_id("action_id", &action_id)?,
    };
    write(&call, caller, Role::User, appeal.into()).await
}
