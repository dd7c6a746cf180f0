//! The handlers for `yin logs` and `yin log-level`: they read the logs of all nodes, and change this node's
//! filter.
use std::path::PathBuf;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use futures_util::future::join_all;
use gossip::members::MemberView;
use model::id::NodeId;
use tokio::sync::Semaphore;
use transport::network::{HandlerError, HandlerFuture, PeerId, TrafficClass};
use transport::rpc::{self, Responder, Rpc};

use crate::admin::context::{AdminContext, AdminState, ReadyNode, failure};
use crate::admin::status;
use crate::telemetry;
use crate::telemetry::logs::disk;
use crate::telemetry::logs::merge::{ClusterLogRequest, NodeLogPage};
use crate::telemetry::logs::page::{self, LogPage, LogQuery};

/// Reads a page of another node's log.
pub(crate) const LOGS: Rpc<LogQuery, LogPage, rpc::Json> = Rpc::new(72, TrafficClass::Bulk, "logs");

/// How long reading a page may take.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Limits concurrent reads, because each blocks a thread until the disk responds.
static READS: Semaphore = Semaphore::const_new(2);

/// Lets other nodes read this node's log.
pub(crate) struct LogHandler {
    /// The directory of the log files.
    pub(crate) folder: PathBuf,
}

impl Responder<LogQuery, LogPage> for LogHandler {
    fn respond(
        &self,
        _from: PeerId,
        query: LogQuery,
        _left: Duration,
    ) -> HandlerFuture<'_, LogPage> {
        Box::pin(async move { read(self.folder.clone(), query).await.map_err(HandlerError) })
    }
}

/// Returns the next page of every node's log.
pub(crate) async fn show(
    ReadyNode(admin): ReadyNode,
    Json(request): Json<ClusterLogRequest>,
) -> Json<Vec<NodeLogPage>> {
    let retired = status::if_readable(admin.observer.retired()).await;
    let members = status::present(&admin, &retired);
    let admin = &admin;
    let request = &request;
    let requested = members.values();
    let requested = requested.filter(|member| !request.without.contains(&member.peer.0));
    let pages = requested.map(|member| async move {
        let node = member.peer.0;
        let query = LogQuery {
            level: request.level.clone(),
            since: request.since.clone(),
            after: request.after.get(&node).copied().unwrap_or_default(),
        };
        let (page, problem) = match fetch_log_page(admin, member, query).await {
            Ok(page) => (page, None),
            Err(reason) => (
                LogPage::default(),
                Some(format!("the log of node {node} is unavailable: {reason}")),
            ),
        };
        NodeLogPage {
            node,
            page,
            problem,
        }
    });
    let pages: Vec<_> = pages.collect();
    Json(join_all(pages).await)
}

/// Returns the current log filter.
pub(crate) async fn level() -> Json<String> {
    Json(telemetry::filter_in_use())
}

/// Changes this node's log filter until it restarts, or until the cluster setting `log.filter` changes. An empty
/// filter reverts to that setting or, if it is not set, to the filter at startup.
pub(crate) async fn set_level(
    State(state): State<AdminState>,
    Json(mut filter): Json<String>,
) -> Result<Json<String>, Response> {
    if filter.trim().is_empty()
        && let Some(admin) = state.running()
    {
        filter = admin.settings.used().log_filter.clone().unwrap_or_default();
    }
    let reject = |error: anyhow::Error| failure(StatusCode::BAD_REQUEST, format!("{error:#}"));
    telemetry::set_filter(&filter).map_err(reject)?;
    Ok(Json(telemetry::filter_in_use()))
}

async fn fetch_log_page(
    admin: &AdminContext,
    member: &MemberView,
    query: LogQuery,
) -> Result<LogPage, String> {
    if NodeId(member.peer.0) == admin.me {
        return read(admin.directory.path().join(disk::FOLDER), query).await;
    }
    if !member.is_alive {
        return Err("it is down; run `yin logs` on its machine".to_owned());
    }
    let response = LOGS.call(&*admin.network, member.peer, &query, 2 * TIMEOUT);
    response.await.map_err(|error| error.to_string())
}

/// Reads a page from this disk.
async fn read(folder: PathBuf, query: LogQuery) -> Result<LogPage, String> {
    let reading = async {
        let permit = READS.acquire().await.map_err(|error| error.to_string())?;
        let read = tokio::task::spawn_blocking(move || {
            let page = page::read(&folder, &query);
            drop(permit);
            page
        });
        let page = read.await.map_err(|error| error.to_string())?;
        page.map_err(|error| error.to_string())
    };
    let page = tokio::time::timeout(TIMEOUT, reading).await;
    page.unwrap_or_else(|_| {
        Err(format!(
            "its disk did not respond within {} s",
            TIMEOUT.as_secs()
        ))
    })
}
