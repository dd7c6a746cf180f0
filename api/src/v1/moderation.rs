//! The moderators' queues and overviews.
use std::sync::Arc;
use std::time::Instant;

use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::runtime;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::TryStreamExt as _;
use model::engine::key;
use model::engine::read::Read as _;
use model::error::Fault;
use model::id::UserId;
use model::moderation::case;
use model::moderation::queue::{self, Filter, Queue, QueueItem, SiteCounts};
use model::privacy::visibility::{Role, UserState};
use parking_lot::Mutex;
use serde::Serialize;
use storage::blob::ByteRange;
use storage::state::SharedView;
use utoipa::ToSchema;

use crate::service::call::session::Reader;
use crate::v1::action::Action;
use crate::v1::call::{V1Call, ok};
use crate::v1::paging::{Paging, page};
use crate::v1::report::Target;
use crate::v1::scalar::{Id, Time, parse_id, parse_optional};
use crate::v1::user::User;
use crate::v1::video::Video;

/// Queues are counted up to this length.
const COUNTED_MAX: usize = 10_000;
/// A census is reused for this many times its duration, which limits its share of one CPU.
const CENSUS_REUSE: u32 = 100;

/// The latest census of this node, and when it expires.
#[derive(Clone, Default)]
pub(super) struct LatestCensus(Arc<Mutex<Option<(SiteCounts, Instant)>>>);

/// Something that awaits a decision: all reports of one target, a held video, or an appeal.
#[derive(Serialize, ToSchema)]
pub(super) struct Case {
    /// Unique within its queue.
    #[schema(value_type = String)]
    id: Id,
    target: Target,
    /// The target's user. The name is empty if the account was deleted.
    user: User,
    /// The target if it is a video whose files still exist. It can be played whatever its audience.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    video: Option<Video>,
    /// The target is a video that has been deleted. Otherwise `video` is absent only if you may not play it.
    video_deleted: bool,
    /// Who can decide the case. Known values: `{Decider}`.
    decider: &'static str,
    /// Present if the target is a message in a group.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    group: Option<CaseGroup>,
    /// The target's text when it was first reported. Absent once it has expired.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    copied_text: Option<String>,
    /// The present text of a comment, which may have been edited since. Absent unless you can open its video.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    current_text: Option<String>,
    /// Each version of the target that was reported, oldest first, until it expires. At most 200.
    evidence: Vec<Evidence>,
    /// Pass it with a decision, which is then rejected if the target has changed.
    version: String,
    /// A report has one of the categories `{UrgentCategory}`.
    urgent: bool,
    /// The categories of an open case's reports.
    categories: Vec<CategoryCount>,
    report_count: u64,
    /// The first 20, and the first 5 of each category.
    reports: Vec<CaseReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    appeal: Option<CaseAppeal>,
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
}

page!(CasePage of Case);

/// The group of a reported message.
#[derive(Serialize, ToSchema)]
struct CaseGroup {
    #[schema(value_type = String)]
    id: Id,
    /// Its current name, which the reporter may have chosen. Empty once the group is purged.
    name: String,
    /// The report is about a name of the group. `copied_text` is that name, and `user` has chosen it.
    is_name: bool,
}

/// A copy of the target's text, or a profile's avatar.
#[derive(Serialize, ToSchema)]
struct Evidence {
    text: String,
    /// See `GET /v1/moderation/users/{id}/avatar`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    avatar: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct CategoryCount {
    category: &'static str,
    count: u64,
}

#[derive(Serialize, ToSchema)]
struct ReportedAvatar {
    /// A `data:` URL, since the image is no longer public.
    url: String,
}

/// A report, without its reporter.
#[derive(Serialize, ToSchema)]
struct CaseReport {
    category: &'static str,
    text: String,
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
}

#[derive(Serialize, ToSchema)]
struct CaseAppeal {
    action: Action,
    text: String,
    /// Another takedown, hold or suspension stays in force if the appeal is accepted.
    leaves_another: bool,
}

/// What moderators know about an account.
#[derive(Serialize, ToSchema)]
struct Standing {
    /// Known values: `{Role}`.
    role: &'static str,
    suspended: bool,
    legal_hold: bool,
    /// What the user's videos count against the storage quota.
    stored_bytes: u64,
    /// Only for admins.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    identity: Option<OidcIdentity>,
}

/// A person at an OpenID provider.
#[derive(Serialize, ToSchema)]
struct OidcIdentity {
    issuer: String,
    subject: String,
}

model::named! {
    pub(super) enum DiskState {
        Ok = "ok",
        Low = "low": "uploads will stop soon",
        Full = "full": "uploads are rejected",
    }
}

/// The size of the site, and the lengths of the queues up to 10,000. On a large site the size may be minutes old.
#[derive(Serialize, ToSchema)]
struct Stats {
    users: u64,
    videos: u64,
    /// Of videos, renditions and covers.
    stored_bytes: u64,
    /// The part of `stored_bytes` that `media.release_originals_after` can free: uploads that have renditions.
    releasable_bytes: u64,
    /// Whether the operator has turned that setting on.
    releases_originals: bool,
    /// The number of targets with open reports.
    open_reports: u64,
    held_videos: u64,
    open_appeals: u64,
    /// Whether the operator has set a location for backups.
    has_backups: bool,
    /// The disk space of the node that responds. Known values: `{DiskState}`.
    disk: &'static str,
}

impl Case {
    fn of(call: &V1Call, reader: &Reader, item: QueueItem) -> Result<Self, ApiError> {
        let reports = item.reports.into_iter().map(|it| CaseReport {
            category: it.category.name(),
            text: it.text,
            created_at: Time(it.created),
        });
        let video = item.video.map(|video| Video::of(call, reader, video));
        Ok(Self {
            id: Id(item.id),
            target: item.target.into(),
            user: User::of(call, reader, item.user)?,
            video: video.transpose()?,
            video_deleted: item.is_video_deleted,
            decider: item.decider.name(),
            group: item.group.map(|it| CaseGroup {
                id: Id(it.id.0),
                name: it.name,
                is_name: it.is_name,
            }),
            copied_text: item.copied_text,
            current_text: item.current_text,
            evidence: item
                .evidence
                .into_iter()
                .map(|it| Evidence {
                    text: it.text,
                    avatar: it.avatar.map(|tag| format!("{tag:x}.jpg")),
                })
                .collect(),
            version: format!("{:x}", item.version),
            urgent: item.summary.is_urgent(),
            categories: item
                .summary
                .categories()
                .map(|(it, count)| CategoryCount {
                    category: it.name(),
                    count,
                })
                .collect(),
            report_count: item.report_count,
            reports: reports.collect(),
            appeal: item.appealed.and_then(|appealed| {
                Some(CaseAppeal {
                    text: appealed.appeal.as_ref()?.text.clone(),
                    action: Action::new(appealed, Role::Moderator),
                    leaves_another: item.leaves_another,
                })
            }),
            created_at: Time(item.created),
        })
    }
}

impl LatestCensus {
    /// Blocks. Concurrent callers wait for one census.
    fn get(&self, view: &SharedView) -> Result<SiteCounts, Fault> {
        let mut latest = self.0.lock();
        let began = Instant::now();
        if let Some((site_counts, _)) = latest.filter(|(_, expires)| *expires > began) {
            return Ok(site_counts);
        }
        let site_counts = queue::site_counts(view)?;
        *latest = Some((site_counts, began + began.elapsed() * CENSUS_REUSE));
        Ok(site_counts)
    }
}

/// List a queue
#[utoipa::path(
    get, path = "/v1/moderation/reports", tag = "moderation",
    params(
        ("queue" = Option<String>, Query, nullable = false, description = "One of `{Queue}`. The default is `reports`."),
        ("category" = Option<String>, Query, nullable = false, description = "Only cases with a report of this category."),
        ("user_id" = Option<String>, Query, nullable = false, description = "Only cases about this user."),
        Paging
    ),
    responses((status = 200, description = "Urgent cases first, then the oldest. Cases about you are omitted", body = CasePage))
)]
pub(super) async fn list_cases(call: V1Call) -> HandlerResult {
    let reader = call.read_as(Role::Moderator).await?;
    let paging = Paging::of(&call)?;
    let queue = parse_optional("queue", call.query("queue")?)?.unwrap_or(Queue::Reports);
    let user = call.query("user_id")?.map(|id| parse_id("user_id", id));
    let filter = Filter {
        user: user.transpose()?.map(UserId),
        category: parse_optional("category", call.query("category")?)?,
    };
    let page = queue.page(
        &reader.view,
        reader.viewer(),
        filter,
        paging.after,
        paging.limit,
    )?;
    let next_cursor = paging.cursor(&reader, page.next);
    let items = page
        .items
        .into_iter()
        .map(|it| Case::of(&call, &reader, it));
    let items = items.collect::<Result<_, _>>()?;
    Ok(ok(&CasePage { items, next_cursor }))
}

/// Get a user's role, suspension and legal hold
#[utoipa::path(
    get, path = "/v1/moderation/users/{id}", tag = "moderation",
    responses((status = 200, description = "The user's standing", body = Standing))
)]
pub(super) async fn get_standing(call: V1Call) -> HandlerResult {
    let reader = call.read_as(Role::Moderator).await?;
    let view = &reader.view;
    let user = call.id("id", UserId)?;
    let record = view.read(&key::UserById { user })?;
    let standing = record.ok_or(Code::UserNotFound)?.standing;
    let identity = model::account::methods::of(view, user)?.identity;
    let is_admin = reader.is_admin()?;
    Ok(ok(&Standing {
        identity: identity.filter(|_| is_admin).map(|it| OidcIdentity {
            issuer: it.issuer,
            subject: it.subject,
        }),
        role: standing.role.name(),
        suspended: standing.state == UserState::Suspended,
        legal_hold: reader.viewer() != Some(user) && view.has(&key::LegalHold { user })?,
        stored_bytes: model::account::quota::stored_bytes(view, user)?,
    }))
}

/// Get a reported avatar
///
/// It is available while its case is open, even if the user has replaced it.
#[utoipa::path(
    get, path = "/v1/moderation/users/{id}/avatar", tag = "moderation",
    params(("avatar" = String, Query, description = "From the `evidence` of the case.")),
    responses((status = 200, description = "The image", body = ReportedAvatar))
)]
pub(super) async fn get_reported_avatar(call: V1Call) -> HandlerResult {
    let reader = call.read_as(Role::Moderator).await?;
    let user = call.id("id", UserId)?;
    let tag = call
        .query("avatar")?
        .ok_or_else(|| ApiError::missing("avatar"))?;
    let tag = tag
        .strip_suffix(".jpg")
        .and_then(|it| u64::from_str_radix(it, 16).ok());
    let message = "avatar must be a value from the evidence of a case";
    let tag = tag.ok_or_else(|| ApiError::invalid(Code::TextInvalid, "avatar", message))?;
    let is_evidence = reader.viewer() != Some(user) && case::has_avatar(&reader.view, user, tag)?;
    let image = reader
        .view
        .read(&key::AvatarOf { user, tag })?
        .filter(|_| is_evidence)
        .ok_or(Code::ReportNotFound)?;
    call.app.check_intact(&image)?;
    let chunks: Vec<_> = call
        .app
        .parts
        .blobs
        .read(&image.key, ByteRange::Whole)
        .await?
        .stream
        .try_collect()
        .await?;
    let url = format!(
        "data:image/jpeg;base64,{}",
        STANDARD.encode(chunks.concat())
    );
    Ok(ok(&ReportedAvatar { url }))
}

/// Get the size of the site and of the queues
#[utoipa::path(
    get, path = "/v1/moderation/stats", tag = "moderation",
    responses((status = 200, description = "The counts", body = Stats))
)]
pub(super) async fn get_stats(call: V1Call) -> HandlerResult {
    let reader = call.read_as(Role::Moderator).await?;
    let viewer = reader.viewer();
    let view = reader.view;
    let latest = call.api.site_counts.clone();
    let disk = match (call.app.parts.space)() {
        space if space.spare_bytes == 0 => DiskState::Full.name(),
        space if space.is_short => DiskState::Low.name(),
        _ => DiskState::Ok.name(),
    };
    let count = move || -> Result<Stats, Fault> {
        let length = |queue: Queue| queue.length(&view, viewer, COUNTED_MAX);
        let site_counts = latest.get(&view)?;
        Ok(Stats {
            users: site_counts.users,
            videos: site_counts.videos,
            stored_bytes: site_counts.stored_bytes,
            releasable_bytes: site_counts.releasable_bytes,
            releases_originals: model::video::original::retention_ms(&view)?.is_some(),
            open_reports: length(Queue::Reports)?,
            held_videos: length(Queue::Review)?,
            open_appeals: length(Queue::Appeals)?,
            has_backups: model::cluster::setting::is_set(&view, "backup.to")?,
            disk,
        })
    };
    Ok(ok(&runtime::run(&call.app.parts.blocking, count).await??))
}
