//! The admin area: health, nodes, community settings, the site's icon, and password reset links.
use std::collections::BTreeMap;

use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::list::{self, ListKind};
use axum::extract::{Request, State};
use model::account::{CODE_LIFETIME_MS, user};
use model::cluster::setting::{self, SettingKind};
use model::cluster::{access, site};
use model::engine::key;
use model::engine::read::Read as _;
use model::engine::view::View;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::moderation::action::{self, Measure};
use model::moderation::admin::{self, Administer, ICON_SIDES};
use model::privacy::visibility::Role;
use model::video::{job, ladder};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;

use crate::service::account::codes;
use crate::service::account::login::settings::LoginSupport;
use crate::service::account::profile::AVATAR_BYTES_MAX;
use crate::service::call::idempotency::fingerprint_of;
use crate::service::call::session::Reader;
use crate::service::operator::CommunitySetting;
use crate::v1::V1;
use crate::v1::call::{V1Call, created, ok};
use crate::v1::me::Image;
use crate::v1::paging::{Paging, page};
use crate::v1::scalar::{Id, Time};

/// How many decisions about a user are searched for a change of role.
const HISTORY_MAX: usize = 1_000;

const FAILED_JOBS_MAX: usize = 100;

/// The state of the cluster.
#[derive(Serialize, ToSchema)]
struct Health {
    /// Those of `yin status`, from all nodes.
    warnings: Vec<HealthWarning>,
    /// Of the node that responds.
    disk_free_bytes: u64,
    /// Absent if there is no complete backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime, nullable = false)]
    last_backup_at: Option<Time>,
    /// At most 100. Empty while the node cannot reach a leader.
    failed_jobs: Vec<FailedJob>,
    /// Why videos are not transcoded, and what to do. Absent if a node transcodes, or that is turned off.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    transcoding_problem: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct HealthWarning {
    /// The problem and its remedy, in English. Commands are enclosed in backquotes.
    text: String,
    /// The nodes that it is about. Empty if it is about the cluster.
    node_ids: Vec<String>,
}

/// A node of the cluster, as the node that responds sees it.
#[derive(Serialize, ToSchema)]
struct ClusterNode {
    #[schema(value_type = String)]
    id: Id,
    /// Empty if it has none, or if that is unknown.
    zone: String,
    /// Known values: `{NodeRole}`. A node that is down is never the leader.
    role: String,
    /// A failure is noticed after a few seconds.
    is_alive: bool,
    /// How many log entries it has yet to apply. Absent if it is down.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    lag: Option<u64>,
    /// Whether it is the node that responds.
    is_current: bool,
}

#[derive(Serialize, ToSchema)]
struct ClusterNodeList {
    items: Vec<ClusterNode>,
}

/// A media job that is not repeated automatically.
#[derive(Serialize, ToSchema)]
struct FailedJob {
    #[schema(value_type = String)]
    video_id: Id,
    task: &'static str,
    reason: String,
}

/// A community setting. Values are strings, as in `yin config set`.
#[derive(Serialize, ToSchema)]
struct Setting {
    name: &'static str,
    /// Known values: `{SettingGroup}`.
    group: &'static str,
    /// Known values: `{InputKind}`.
    kind: &'static str,
    /// What it does, in English.
    purpose: &'static str,
    /// The value in use. Empty if there is none.
    value: String,
    /// The value that the site began with: that of `yin up` or a preset, or else the built-in one.
    default: String,
    /// The least value of a `number`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    min: Option<u64>,
    /// The greatest value of a `number`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    max: Option<u64>,
    /// The values of a `choice`.
    choices: Vec<String>,
    /// Of a `number`; may be empty.
    unit: &'static str,
    /// Of its latest change; 0 if there was none.
    revision: u64,
}

model::named! {
    pub(super) enum InputKind {
        Switch = "switch": "`true` or `false`",
        Number = "number",
        Choice = "choice",
        Color = "color",
        Text = "text",
        Lines = "lines": "a text with line breaks",
        List = "list": "separated by commas or line breaks",
    }
}

#[derive(Serialize, ToSchema)]
struct SettingList {
    items: Vec<Setting>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SettingUpdate {
    /// An empty string restores the default.
    value: String,
    /// The `revision` that you saw. If it is not the latest, the request fails with `setting_changed`.
    #[schema(nullable = false)]
    revision: Option<u64>,
    /// Must be true to open a members-only site. Otherwise the request fails with `confirmation_required`.
    #[schema(nullable = false)]
    confirm: Option<bool>,
}

/// A change of a community setting. An empty value is the default. To undo it, send `old_value` with its `id` as the
/// `revision`.
#[derive(Serialize, ToSchema)]
pub(super) struct SettingChange {
    #[schema(value_type = String)]
    id: Id,
    name: String,
    old_value: String,
    value: String,
    /// Absent for an operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    admin_id: Option<Id>,
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
}

page!(SettingChangePage of SettingChange);

/// It is shown only once.
#[derive(Serialize, ToSchema)]
struct ResetLink {
    url: String,
    expires_in_ms: u64,
}

impl Setting {
    /// `starting` has the [`setting::starting_values`].
    fn read(
        view: &impl View,
        row: CommunitySetting,
        starting: &BTreeMap<String, String>,
    ) -> Result<Self, Fault> {
        let CommunitySetting {
            spec,
            group,
            default,
        } = row;
        let stored = view.read(&key::Configured {
            name: spec.name.to_owned(),
        })?;
        let value = stored.as_ref().and_then(|it| spec.kind.check(&it.value));
        let (kind, choices) = match spec.kind {
            SettingKind::Switch => (InputKind::Switch, Vec::new()),
            SettingKind::Number { .. } => (InputKind::Number, Vec::new()),
            SettingKind::Color => (InputKind::Color, Vec::new()),
            SettingKind::Choice(all) => {
                (InputKind::Choice, all.iter().map(u64::to_string).collect())
            }
            SettingKind::Word(all) => (
                InputKind::Choice,
                all.iter().copied().map(str::to_owned).collect(),
            ),
            SettingKind::Text { .. } if site::has_lines(spec.name) => {
                (InputKind::Lines, Vec::new())
            }
            SettingKind::Text { .. } if ListKind::of_setting(spec.name).is_some() => {
                (InputKind::List, Vec::new())
            }
            SettingKind::Text { .. } | SettingKind::Rate { .. } => (InputKind::Text, Vec::new()),
        };
        let (min, max) = match spec.kind {
            SettingKind::Number { min, max } => (Some(min), Some(max)),
            _ => (None, None),
        };
        Ok(Self {
            name: spec.name,
            group: group.name(),
            kind: kind.name(),
            purpose: spec.purpose,
            value: shown(spec.name, value.as_ref().unwrap_or(&default)),
            default: starting.get(spec.name).cloned().unwrap_or(default),
            min,
            max,
            choices,
            unit: spec.unit,
            revision: stored.map_or(0, |it| it.revision),
        })
    }
}

/// Get the warnings and failures that need attention
#[utoipa::path(get, path = "/v1/admin/health", tag = "admin", responses((status = 200, description = "The health", body = Health)))]
pub(super) async fn get_health(call: V1Call) -> HandlerResult {
    let Reader {
        view,
        covers_session,
        ..
    } = call.inspect_as(Role::Admin).await?;
    // A stale view may list jobs that the caller has repeated.
    let limit = if covers_session { FAILED_JOBS_MAX } else { 0 };
    let failures = ladder::failures(&view).take(limit).map(|entry| {
        entry.map(|(key, reason)| FailedJob {
            video_id: Id(key.video.0),
            task: key.task.name(),
            reason,
        })
    });
    let failed_jobs = failures.collect::<Result<_, _>>()?;
    let has_transcoder = job::has_transcoder(&view, model::time::request_time(&view)?)?;
    drop(view);
    let health = call.app.operator()?.health().await;
    let warnings = health
        .warnings
        .into_iter()
        .map(|(text, nodes)| HealthWarning {
            text,
            node_ids: nodes.iter().map(u64::to_string).collect(),
        });
    Ok(ok(&Health {
        warnings: warnings.collect(),
        disk_free_bytes: health.disk_free_bytes,
        last_backup_at: health.last_backup.map(Time),
        failed_jobs,
        transcoding_problem: health.ffmpeg_problem.filter(|_| !has_transcoder),
    }))
}

/// List the nodes of the cluster
#[utoipa::path(get, path = "/v1/admin/nodes", tag = "admin", responses((status = 200, description = "All of them", body = ClusterNodeList)))]
pub(super) async fn list_nodes(call: V1Call) -> HandlerResult {
    call.inspect_as(Role::Admin).await?;
    let nodes = call.app.operator()?.nodes().await;
    let items = nodes.into_iter().map(|it| ClusterNode {
        id: Id(it.id),
        zone: it.zone,
        role: it.role,
        is_alive: it.is_alive,
        lag: it.lag,
        is_current: it.is_current,
    });
    let items = items.collect();
    Ok(ok(&ClusterNodeList { items }))
}

/// Repeat the failed media jobs of a video
#[utoipa::path(
    post, path = "/v1/admin/videos/{id}/retry", tag = "admin",
    responses((status = 204, description = "The video has no failed jobs now"))
)]
pub(super) async fn retry_jobs(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_as(Role::Admin).await?;
    let retry = Administer::RetryJobs(call.id("id", VideoId)?);
    call.write_and_respond(caller, retry).await
}

/// List the community settings
///
/// Other cluster settings can be read and changed only with `yin config`.
#[utoipa::path(get, path = "/v1/admin/settings", tag = "admin", responses((status = 200, description = "All of them", body = SettingList)))]
pub(super) async fn list_settings(call: V1Call) -> HandlerResult {
    let view = call.read_as(Role::Admin).await?.view;
    let rows = call.app.operator()?.settings().into_iter();
    let starting = setting::starting_values(&view)?;
    let items = rows
        .map(|row| Setting::read(&view, row, &starting))
        .collect::<Result<_, _>>()?;
    Ok(ok(&SettingList { items }))
}

/// Change a community setting
#[utoipa::path(
    put, path = "/v1/admin/settings/{name}", tag = "admin", request_body = SettingUpdate,
    responses((status = 200, description = "The setting", body = Setting))
)]
pub(super) async fn update_setting(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_as(Role::Admin).await?;
    let name = call.path("name")?;
    let SettingUpdate {
        value,
        mut revision,
        confirm,
    } = call.json()?;
    let mut rows = call.app.operator()?.settings().into_iter();
    let row = rows
        .find(|row| row.spec.name == name)
        .ok_or(Code::SettingNotFound)?;
    let view = call.read_locally().await?.view;
    let starting = setting::starting_values(&view)?;
    let restored = starting.get(name).filter(|_| value.trim().is_empty());
    let value = restored.cloned().unwrap_or(value);
    let support = LoginSupport {
        has_provider: call.app.parts.oidc.is_some(),
        has_public_url: call.app.parsed.public.is_some(),
    };
    let checked = support.check(name, value.trim());
    checked.map_err(|advice| ApiError::invalid(Code::ValueUnknown, "value", advice))?;
    let value = stored_form(name, row.spec.kind, &value)?;
    // A retry has the same fingerprint, although it sees another revision.
    let sent = fingerprint_of(&[json!([name, value, revision]).to_string().as_bytes()]);
    if name == site::ACCESS.name && confirm != Some(true) {
        if access::opens(&view, name, &value)? {
            return Err(Code::ConfirmationRequired.into());
        }
        // Otherwise this could undo a concurrent closing.
        revision = revision.or(Some(setting::revision_of(&view, name)?));
    }
    drop(view);
    let change = Administer::Setting {
        name: name.to_owned(),
        value,
        seen: revision,
    };
    let written = match call.write_checked(caller, sent, Ok(change.into())).await {
        Err(error) if error.code == Code::SubjectChanged => Err(Code::SettingChanged.into()),
        result => result,
    }?;
    Ok(ok(&Setting::read(
        &call.read_after(&written).await?.view,
        row,
        &starting,
    )?))
}

/// List the changes of community settings
#[utoipa::path(
    get, path = "/v1/admin/setting-changes", tag = "admin", params(Paging),
    responses((status = 200, description = "Newest first", body = SettingChangePage))
)]
pub(super) async fn list_setting_changes(call: V1Call) -> HandlerResult {
    let reader = call.read_as(Role::Admin).await?;
    let paging = Paging::of(&call)?;
    let rows = call.app.operator()?.settings();
    let is_shown = |name: &str| rows.iter().any(|row| row.spec.name == name);
    let page = setting::changes(&reader.view, is_shown, paging.after, paging.limit)?;
    let next_cursor = paging.cursor(&reader, page.next);
    let starting = setting::starting_values(&reader.view)?;
    // Without a stored value, the built-in one applied. It is named where it is not the site's default.
    let spelled = |name: &str, stored: &str| {
        let row = rows.iter().find(|row| row.spec.name == name);
        let row = row.filter(|_| stored.is_empty() && starting.contains_key(name));
        shown(name, row.map_or(stored, |it| it.default.as_str()))
    };
    let items = page.items.into_iter().map(|(revision, it)| SettingChange {
        id: Id(revision),
        old_value: spelled(&it.name, &it.old.unwrap_or_default()),
        value: spelled(&it.name, &it.new),
        admin_id: admin::author_id(&it.author).map(|id| Id(id.0)),
        created_at: Time(it.changed),
        name: it.name,
    });
    let items = items.collect();
    Ok(ok(&SettingChangePage { items, next_cursor }))
}

/// Upload the site's icon
///
/// The image is cropped to a square and re-encoded. It should be at least 512 pixels wide.
#[utoipa::path(
    put, path = "/v1/admin/icon", tag = "admin",
    request_body(content = inline(Image), content_type = "application/octet-stream"),
    responses((status = 204, description = "The site has the icon"))
)]
pub(super) async fn set_icon(State(api): State<V1>, request: Request) -> HandlerResult {
    let call = V1Call::receive(&api, request, AVATAR_BYTES_MAX).await?;
    let caller = call.authenticate_as(Role::Admin).await?;
    let mut files = [Vec::new(), Vec::new()];
    for (file, side) in files.iter_mut().zip(ICON_SIDES) {
        *file = call
            .app
            .uploads
            .square(&call.body, Some(side))
            .await?
            .bytes
            .to_vec();
    }
    call.write_and_respond(caller, Administer::Icon(Some(files)))
        .await
}

/// Remove the site's icon
#[utoipa::path(delete, path = "/v1/admin/icon", tag = "admin", responses((status = 204, description = "The site has the built-in icon")))]
pub(super) async fn delete_icon(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_as(Role::Admin).await?;
    call.write_and_respond(caller, Administer::Icon(None)).await
}

/// Create a link that resets a user's password
///
/// The user is alerted. Using the link ends all sessions, and removes the email address, the recovery codes and all
/// other ways to log in. A present or former moderator or admin can get such a link only from `yin user reset-password`.
#[utoipa::path(
    post, path = "/v1/admin/users/{id}/reset-link", tag = "admin",
    responses((status = 201, description = "The link, which replaces earlier ones", body = ResetLink))
)]
pub(super) async fn create_reset_link(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_as(Role::Admin).await?;
    let user = call.id("id", UserId)?;
    let view = call.read_locally().await?.view;
    let profile = user::profile(&view, Some(user), user)?.ok_or(Code::UserNotFound)?;
    // Otherwise an admin could demote another, take over the account, and promote it again.
    let history = action::audit_log(&view, None, Some(user), None, HISTORY_MAX)?;
    let may_have_been_staff = history.len() == HISTORY_MAX
        || history
            .iter()
            .any(|it| matches!(it.action.measure, Measure::SetRole(_)));
    drop(view);
    if profile.standing.role > Role::User || may_have_been_staff {
        let message = "present and former staff get a reset link only from the operator: run `yin user reset-password NAME`";
        return Err(ApiError::new(Code::RoleRequired, message));
    }
    let code = codes::generate(&*call.app.parts.random);
    let issue = Administer::ResetLink(user, codes::hash(&code));
    call.write(Some(caller.token), issue.into()).await?;
    Ok(created(&ResetLink {
        url: codes::reset_link(call.site().as_str(), &profile.name, &code),
        expires_in_ms: CODE_LIFETIME_MS,
    }))
}

/// Validates a value that a person has entered.
fn stored_form(name: &str, kind: SettingKind, value: &str) -> Result<String, ApiError> {
    let line = list::stored_form(name, value)
        .map_err(|doubt| ApiError::invalid(Code::ValueUnknown, "value", doubt.to_string()))?;
    if line.is_empty() {
        return Ok(line);
    }
    kind.check(&line).ok_or_else(|| {
        let message = match kind {
            SettingKind::Text { bytes_max } if line.len() > bytes_max => {
                format!(
                    "the text has {} bytes: shorten it to {bytes_max}",
                    line.len()
                )
            }
            _ => format!("the value must be {}", kind.range()),
        };
        ApiError::invalid(Code::ValueUnknown, "value", message)
    })
}

/// The reverse of [`stored_form`].
fn shown(name: &str, stored: &str) -> String {
    match site::has_lines(name) {
        true => site::unescape(stored),
        false => stored.to_owned(),
    }
}
