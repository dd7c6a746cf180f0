//! The moderators' queues and overviews.
use std::sync::Arc;
use std::time::Instant;

use model::engine::key;
use model::engine::read::Read as _;
use model::error::Fault;
use model::id::UserId;
use model::moderation::queue::{self, Queue, QueueItem, SiteCounts};
use model::privacy::visibility::{Role, UserState};
use parking_lot::Mutex;
use serde::Serialize;
use storage::state::SharedView;
use utoipa::ToSchema;

use crate::http::error::{ApiError, Code, HandlerResult};
use crate::runtime;
use crate::service::session::Reader;
use crate::v1::action::Action;
use crate::v1::call::{V1Call, ok};
use crate::v1::paging::{Paging, page};
use crate::v1::report::{Target, choose};
use crate::v1::scalar::{Id, Time};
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
    /// The target if it is a video and not deleted. It can be played whatever its audience.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    video: Option<Video>,
    /// The target's text when it was first reported. Absent once it has expired.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    copied_text: Option<String>,
    report_count: u64,
    /// The first 20.
    reports: Vec<CaseReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    appeal: Option<CaseAppeal>,
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
}

page!(CasePage of Case);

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
}

/// What moderators know about an account.
#[derive(Serialize, ToSchema)]
struct Standing {
    /// Known values: `user`, `moderator`, `admin`.
    role: &'static str,
    suspended: bool,
    legal_hold: bool,
}

/// The size of the site, and the lengths of the queues up to 10,000. On a large site the size may be minutes old.
#[derive(Serialize, ToSchema)]
struct Stats {
    users: u64,
    videos: u64,
    /// Of videos, renditions and covers.
    stored_bytes: u64,
    /// The number of targets with open reports.
    open_reports: u64,
    held_videos: u64,
    open_appeals: u64,
    /// Whether the operator has set a location for backups.
    has_backups: bool,
    /// The disk space of the node that responds. Known values: `ok`, `low` (uploads will stop soon), `full` (uploads are
    /// rejected).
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
            copied_text: item.copied_text,
            report_count: item.report_count,
            reports: reports.collect(),
            appeal: item.appealed.and_then(|item| {
                let text = item.appeal.as_ref()?.text.clone();
                let action = Action::new(item, Role::Moderator);
                Some(CaseAppeal { action, text })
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
        ("queue" = Option<String>, Query, nullable = false, description = "`reports` (the default), `review` or `appeals`."),
        Paging
    ),
    responses((status = 200, description = "Oldest case, video or appealed action first", body = CasePage))
)]
pub(super) async fn list_cases(call: V1Call) -> HandlerResult {
    let reader = call.read_as(Role::Moderator).await?;
    let paging = Paging::of(&call)?;
    let queues = [
        ("reports", Queue::Reports),
        ("review", Queue::Review),
        ("appeals", Queue::Appeals),
    ];
    let queue = choose("queue", call.query("queue")?.unwrap_or("reports"), &queues)?;
    let ids = queue.ids(&reader.view, paging.after).take(paging.fetch());
    let mut ids = ids.collect::<Result<Vec<_>, _>>()?;
    let next_cursor = paging.cursor(&reader, paging.trim(&mut ids).copied());
    let item = |id| queue.item(&reader.view, reader.viewer(), id);
    let items = ids
        .into_iter()
        .map(|id| Case::of(&call, &reader, item(id)?));
    let items = items.collect::<Result<_, _>>()?;
    Ok(ok(&CasePage { items, next_cursor }))
}

/// Get a user's role, suspension and legal hold
#[utoipa::path(
    get, path = "/v1/moderation/users/{id}", tag = "moderation",
    responses((status = 200, description = "The user's standing", body = Standing))
)]
pub(super) async fn get_standing(call: V1Call) -> HandlerResult {
    let view = call.read_as(Role::Moderator).await?.view;
    let user = call.id("id", UserId)?;
    let record = view.read(&key::UserById { user })?;
    let standing = record.ok_or(Code::UserNotFound)?.standing;
    Ok(ok(&Standing {
        role: standing.role.name(),
        suspended: standing.state == UserState::Suspended,
        legal_hold: view.has(&key::LegalHold { user })?,
    }))
}

/// Get the size of the site and of the queues
#[utoipa::path(
    get, path = "/v1/moderation/stats", tag = "moderation",
    responses((status = 200, description = "The counts", body = Stats))
)]
pub(super) async fn get_stats(call: V1Call) -> HandlerResult {
    let view = call.read_as(Role::Moderator).await?.view;
    let latest = call.api.site_counts.clone();
    let disk = match (call.app.parts.space)() {
        space if space.spare_bytes == 0 => "full",
        space if space.is_short => "low",
        _ => "ok",
    };
    let count = move || -> Result<Stats, Fault> {
        let length = |queue: Queue| {
            let mut ids = queue.ids(&view, None).take(COUNTED_MAX);
            ids.try_fold(0, |count, id| id.map(|_| count + 1))
        };
        let site_counts = latest.get(&view)?;
        Ok(Stats {
            users: site_counts.users,
            videos: site_counts.videos,
            stored_bytes: site_counts.stored_bytes,
            open_reports: length(Queue::Reports)?,
            held_videos: length(Queue::Review)?,
            open_appeals: length(Queue::Appeals)?,
            has_backups: model::cluster::setting::is_set(&view, "backup.to")?,
            disk,
        })
    };
    Ok(ok(&runtime::run(&call.app.parts.blocking, count).await??))
}
