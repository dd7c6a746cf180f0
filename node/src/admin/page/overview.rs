//! The JSON document behind the operator page. It combines the data of `yin status`, `members`, `traffic`,
//! `trace`, `config` and `backup` with the nodes' reports.
//!
//! Open pages poll every 5 s. They share one cached response, and get 304 if it is unchanged, so the cost does not
//! depend on the number of viewers.
use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use api_common::http::recent_requests::MinuteCount;
use api_video::delivery::cache::CacheStats;
use axum::Json;
use axum::extract::{Query, State};
use axum::http::header::{
    ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE, ETAG, HeaderName, IF_NONE_MATCH,
};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use ring::digest::{SHA256, digest};
use serde::Serialize;
use tokio::sync::Mutex;
use yin_backup::health::{BackupRecord, Restorable};
use yin_backup::progress::BackupProgress;

use crate::admin::config_changes::RevisionInfo;
use crate::admin::context::{AdminContext, AdminState, ReadyNode, unavailable};
use crate::admin::page::files::VERSION;
use crate::admin::page::report::{self, PageReport};
use crate::admin::protocol::{MemberInfo, StatusResponse};
use crate::admin::settings::{self, HistoryRequest, SettingsResponse};
use crate::admin::traffic::{self, TrafficQuery, TrafficResponse};
use crate::admin::{roles, status, traces};
use crate::telemetry::logs::summary::{self, ProblemCount};
use crate::telemetry::traces::cluster::RecentTraces;

/// Requests within this time share a response.
const FRESH: Duration = Duration::from_secs(4);
/// How often the expensive parts are refreshed: see [`DetailInfo`].
const DETAILS_EVERY: Duration = Duration::from_secs(20);
/// How many slow requests, failed ones and changed settings are shown.
const SLOWEST_SHOWN: usize = 10;
const FAILED_SHOWN: usize = 5;
const REVISIONS_SHOWN: usize = 20;
/// Free space is rounded down to a multiple of this, so that the response does not change every time.
const DISK_STEP_BYTES: u64 = 128 << 20;

/// The cache that all open pages of this node share.
static LATEST: LazyLock<Mutex<LatestOverview>> = LazyLock::new(Mutex::default);

#[derive(Default)]
struct LatestOverview {
    response: Timed<EncodedOverview>,
    details: Timed<DetailInfo>,
}

/// A cached value and its creation time.
#[derive(Default)]
struct Timed<T> {
    made: Option<Instant>,
    value: T,
}

/// The response, plain and compressed.
#[derive(Default)]
struct EncodedOverview {
    /// Changes when the response does.
    tag: String,
    json: Bytes,
    gzip: Bytes,
}

/// The whole cluster, as the queried node sees it.
#[derive(Debug, Serialize)]
struct OverviewResponse<'a> {
    /// Changes when the files of the page do.
    files: &'a str,
    /// The queried node.
    node: u64,
    cluster_id: String,
    /// Its data directory, which the commands need.
    data: String,
    leader: Option<u64>,
    failures_left: i64,
    warnings: Vec<WarningInfo>,
    nodes: Vec<NodeOverview>,
    /// The requests to all nodes in the last hour.
    minutes: Vec<MinuteCount>,
    /// The problems in all logs in the last day, by kind.
    problems: Vec<ProblemCount>,
    backups: BackupInfo,
    /// Live nodes that did not send their report.
    silent: Vec<u64>,
    details: &'a DetailInfo,
}

/// Something that needs an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct WarningInfo {
    /// Commands in it are enclosed in backquotes.
    pub(crate) text: String,
    /// The nodes that it is about; empty if it is about the cluster.
    pub(crate) nodes: Vec<u64>,
}

#[derive(Clone, Debug, Serialize)]
struct NodeOverview {
    node: u64,
    zone: String,
    is_alive: bool,
    role: String,
    /// Why it votes or not.
    reason: Option<String>,
    version: String,
    /// How many log entries it has not applied that another node has. `None` for a dead node, and if this node is
    /// cut off.
    lag: Option<u64>,
    /// Requests in flight, plus video requests per second.
    load: u32,
    disk_free_bytes: u64,
    /// Its requests in the last hour; `None` if it did not report them.
    requests: Option<u64>,
    failed: Option<u64>,
    media_cache: Option<CacheStats>,
}

#[derive(Clone, Debug, Serialize)]
struct BackupInfo {
    /// The location of scheduled backups; `None` if there is none.
    place: Option<String>,
    every_h: u64,
    keep: usize,
    latest: Option<BackupRecord>,
    restorable: Option<Restorable>,
    /// The latest on-demand backup on this node.
    progress: BackupProgress,
}

/// The parts that are expensive or rarely change. A part is `None` if it could not be read.
#[derive(Debug, Default, Serialize)]
struct DetailInfo {
    traffic: Option<TrafficResponse>,
    traces: RecentTraces,
    settings: Option<SettingsResponse>,
    history: Option<Vec<RevisionInfo>>,
}

/// `GET /overview`
pub(crate) async fn show(
    State(state): State<AdminState>,
    headers: HeaderMap,
    ReadyNode(admin): ReadyNode,
) -> Result<Response, Response> {
    let mut latest = LATEST.lock().await;
    if latest.details.is_older(DETAILS_EVERY) {
        latest.details = Timed::new(details(&state, &admin).await);
    }
    if latest.response.is_older(FRESH) {
        let response = EncodedOverview::new(&gather(&state, &admin, &latest.details.value).await);
        latest.response = Timed::new(response.map_err(unavailable)?);
    }
    Ok(latest.response.value.for_client(&headers))
}

async fn details(state: &AdminState, admin: &AdminContext) -> DetailInfo {
    let node = || ReadyNode(admin.clone());
    let day = Query(TrafficQuery::default());
    let changes = HistoryRequest {
        limit: REVISIONS_SHOWN,
        ..HistoryRequest::default()
    };
    let (traffic, Json(mut traces), settings, history) = tokio::join!(
        traffic::show(State(state.clone()), day, node()),
        traces::show(node()),
        settings::list(node()),
        settings::history(node(), Json(changes)),
    );
    traces.slowest.truncate(SLOWEST_SHOWN);
    traces.failed.truncate(FAILED_SHOWN);
    DetailInfo {
        traffic: if_available(traffic),
        traces,
        settings: if_available(settings),
        history: if_available(history),
    }
}

fn if_available<T>(response: Result<Json<T>, Response>) -> Option<T> {
    match response {
        Ok(Json(response)) => Some(response),
        Err(rejection) => {
            let status = rejection.status().as_u16();
            tracing::debug!(status, "a section of the operator page is unavailable");
            None
        }
    }
}

async fn gather<'a>(
    state: &AdminState,
    admin: &AdminContext,
    details: &'a DetailInfo,
) -> OverviewResponse<'a> {
    let (Json(status), Json(members), own, others) = tokio::join!(
        status::show(State(state.clone()), ReadyNode(admin.clone())),
        status::members(ReadyNode(admin.clone())),
        report::own(state, admin),
        report::of_others(admin),
    );
    let silent = others.iter().filter(|(_, part)| part.is_none());
    let silent = silent.map(|(node, _)| *node).collect();
    let others = others
        .into_iter()
        .filter_map(|(node, part)| Some((node, part?)));
    let parts: BTreeMap<u64, PageReport> = others.chain([(admin.me.0, own)]).collect();
    let options = admin.settings.used().backup.clone();
    OverviewResponse {
        files: &VERSION,
        node: admin.me.0,
        cluster_id: admin.cluster_id.clone(),
        data: admin.directory.path().display().to_string(),
        leader: status.leader,
        failures_left: status.failures_left,
        warnings: warnings(&status.warnings, &parts),
        nodes: nodes(&members, &status, &parts),
        minutes: minutes(&parts),
        problems: summary::by_kind(parts.into_values().flat_map(|part| part.problems)),
        backups: BackupInfo {
            place: options.to,
            every_h: options.every_h,
            keep: options.keep,
            latest: status.backup,
            restorable: status.restorable,
            progress: admin.backups.progress(),
        },
        silent,
        details,
    }
}

/// Merges the queried node's warnings with those that each node reports about itself.
pub(crate) fn warnings(
    of_requested: &[String],
    parts: &BTreeMap<u64, PageReport>,
) -> Vec<WarningInfo> {
    let of_requested = of_requested.iter().map(|text| WarningInfo {
        text: text.clone(),
        nodes: Vec::new(),
    });
    let mut all: Vec<WarningInfo> = of_requested.collect();
    for (node, part) in parts {
        for text in &part.warnings {
            match all.iter_mut().find(|it| it.text == *text) {
                Some(same) => same.nodes.push(*node),
                None => all.push(WarningInfo {
                    text: text.clone(),
                    nodes: vec![*node],
                }),
            }
        }
    }
    all
}

fn nodes(
    members: &[MemberInfo],
    status: &StatusResponse,
    parts: &BTreeMap<u64, PageReport>,
) -> Vec<NodeOverview> {
    let staleness = status.staleness_ms.map(Duration::from_millis);
    let knows_lag = status.failures_left >= 0 && api::knows_lag(staleness);
    let nodes = members.iter().map(|it| {
        let sum = |count: fn(&MinuteCount) -> u64| {
            let part = parts.get(&it.node)?;
            Some(part.minutes.iter().map(count).sum::<u64>())
        };
        NodeOverview {
            node: it.node,
            zone: it.zone.clone(),
            is_alive: it.is_alive,
            role: it.role.clone(),
            reason: status.roles.get(&it.node).cloned(),
            version: it.version.clone(),
            lag: roles::lag(it, members).filter(|_| knows_lag),
            load: it.load,
            disk_free_bytes: it.disk_free_bytes / DISK_STEP_BYTES * DISK_STEP_BYTES,
            requests: sum(|minute| minute.requests),
            failed: sum(|minute| minute.failed),
            media_cache: parts.get(&it.node).and_then(|part| part.media_cache),
        }
    });
    nodes.collect()
}

/// Adds up the requests of all nodes.
fn minutes(parts: &BTreeMap<u64, PageReport>) -> Vec<MinuteCount> {
    let mut sums: BTreeMap<u64, MinuteCount> = BTreeMap::new();
    for count in parts.values().flat_map(|part| &part.minutes) {
        let sum = sums.entry(count.minute).or_default();
        sum.minute = count.minute;
        sum.requests += count.requests;
        sum.failed += count.failed;
    }
    sums.into_values().collect()
}

impl<T> Timed<T> {
    fn new(value: T) -> Self {
        let made = Some(Instant::now());
        Self { made, value }
    }

    fn is_older(&self, than: Duration) -> bool {
        self.made.is_none_or(|made| made.elapsed() >= than)
    }
}

impl EncodedOverview {
    fn new(overview: &OverviewResponse<'_>) -> anyhow::Result<Self> {
        let json = serde_json::to_vec(overview)?;
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(&json)?;
        let hash = digest(&SHA256, &json);
        let hash = URL_SAFE_NO_PAD.encode(&hash.as_ref()[..9]);
        Ok(Self {
            tag: format!("W/\"{hash}\""),
            gzip: gzip.finish()?.into(),
            json: json.into(),
        })
    }

    fn for_client(&self, headers: &HeaderMap) -> Response {
        let has = |name: HeaderName, part: &str| {
            let value = headers.get(name).and_then(|value| value.to_str().ok());
            value.is_some_and(|value| value.contains(part))
        };
        let tag = [(ETAG, self.tag.clone())];
        if has(IF_NONE_MATCH, &self.tag) {
            return (StatusCode::NOT_MODIFIED, tag).into_response();
        }
        let kind = [(CONTENT_TYPE, "application/json")];
        if has(ACCEPT_ENCODING, "gzip") {
            let encoding = [(CONTENT_ENCODING, "gzip")];
            return (tag, kind, encoding, self.gzip.clone()).into_response();
        }
        (tag, kind, self.json.clone()).into_response()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(warnings: &[&str], minutes: &[(u64, u64, u64)]) -> PageReport {
        let minutes = minutes.iter().map(|count| MinuteCount {
            minute: count.0,
            requests: count.1,
            failed: count.2,
        });
        PageReport {
            minutes: minutes.collect(),
            warnings: warnings.iter().map(|it| (*it).to_owned()).collect(),
            ..PageReport::default()
        }
    }

    #[test]
    fn a_warning_of_several_nodes_is_shown_once() {
        let of_requested = ["node 3 is dead".to_owned(), "full".to_owned()];
        let parts = [(1, part(&["full"], &[])), (2, part(&["full", "slow"], &[]))];
        let shown = warnings(&of_requested, &parts.into());
        let shown: Vec<(&str, &[u64])> = shown.iter().map(|it| (&*it.text, &*it.nodes)).collect();
        let expected: [(&str, &[u64]); 3] =
            [("node 3 is dead", &[]), ("full", &[1, 2]), ("slow", &[2])];
        assert_eq!(shown, expected);
    }

    #[test]
    fn requests_are_added_up_by_minute() {
        let parts = [
            (1, part(&[], &[(7, 10, 1), (8, 5, 0)])),
            (2, part(&[], &[(6, 1, 0), (8, 2, 2)])),
        ];
        let sums = minutes(&parts.into());
        let sums: Vec<_> = sums
            .iter()
            .map(|it| (it.minute, it.requests, it.failed))
            .collect();
        assert_eq!(sums, [(6, 1, 0), (7, 10, 1), (8, 7, 2)]);
    }

    #[test]
    fn a_page_that_has_the_response_gets_no_other() {
        let response = EncodedOverview {
            tag: "W/\"a\"".to_owned(),
            json: Bytes::from_static(b"{}"),
            gzip: Bytes::from_static(b"packed"),
        };
        let requested = |name: HeaderName, value: &str| {
            let headers = [(name, value.parse().unwrap())];
            response.for_client(&headers.into_iter().collect())
        };
        assert_eq!(requested(IF_NONE_MATCH, "W/\"a\"").status(), 304);
        assert_eq!(requested(IF_NONE_MATCH, "W/\"b\"").status(), 200);
        let packed = requested(ACCEPT_ENCODING, "gzip, br");
        assert_eq!(packed.headers()[CONTENT_ENCODING], "gzip");
        let plain = response.for_client(&HeaderMap::new());
        assert!(!plain.headers().contains_key(CONTENT_ENCODING));
    }
}
