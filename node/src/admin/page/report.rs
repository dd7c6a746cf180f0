//! Each node's report for the operator page: its request counts, the problems in its log, and its warnings.
use std::sync::Arc;
use std::time::Duration;

use api_common::http::recent_requests::MinuteCount;
use api_video::delivery::cache::{CacheStats, MediaCache};
use futures_util::future::join_all;
use jiff::Timestamp;
use raft::clock::{Clock as _, SystemClock};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use transport::network::{Handler, HandlerError, HandlerFuture, PeerId, Service, TrafficClass};
use transport::rpc::{self, Responder, Rpc};

use crate::admin::context::{AdminContext, AdminState};
use crate::admin::status;
use crate::telemetry::logs::disk;
use crate::telemetry::logs::summary::ProblemCount;

/// Queries a node for its [`PageReport`].
const PAGE: Rpc<(), PageReport, rpc::Postcard, rpc::Json> =
    Rpc::new(96, TrafficClass::Bulk, "page");
/// The timeout for another node's report.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for reading the log. After it, the report lists no problems.
const LOG_TIMEOUT: Duration = Duration::from_secs(1);

/// One node's report. It is encoded as JSON, so builds may add fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PageReport {
    /// The requests of the last hour.
    pub(crate) minutes: Vec<MinuteCount>,
    /// The problems in its log in the last day, by kind.
    pub(crate) problems: Vec<ProblemCount>,
    pub(crate) warnings: Vec<String>,
    pub(crate) media_cache: Option<CacheStats>,
}

/// Serves this node's report to other nodes.
struct PartHandler(AdminState);

/// Returns the service that other nodes query.
pub(crate) fn service(state: &AdminState) -> (Service, Arc<dyn Handler>) {
    PAGE.handler(Arc::new(PartHandler(state.clone())))
}

/// Returns this node's report.
pub(crate) async fn own(state: &AdminState, admin: &AdminContext) -> PageReport {
    let views = crate::admin::views::status(state).await;
    let requests = state.recent_requests();
    let minutes = requests.map(|requests| requests.by_minute(SystemClock.now()));
    PageReport {
        minutes: minutes.unwrap_or_default(),
        problems: status::if_readable(problems(state, admin)).await,
        media_cache: admin.cache.as_ref().map(MediaCache::stats),
        warnings: status::warnings_of_node(state, admin, admin.bucket.problem(), views),
    }
}

/// Queries all other live nodes concurrently. A report is `None` if its node did not respond.
pub(crate) async fn of_others(admin: &AdminContext) -> Vec<(u64, Option<PageReport>)> {
    let members = admin.members.borrow().clone();
    let me = PeerId(admin.me.0);
    let others = members.values().filter(|it| it.is_alive && it.peer != me);
    let others: Vec<PeerId> = others.map(|it| it.peer).collect();
    let requested = others.into_iter().map(|peer| async move {
        let part = PAGE.call(&*admin.network, peer, &(), TIMEOUT).await;
        if let Err(error) = &part {
            tracing::debug!(%error, "requesting a node's report for the operator page");
        }
        (peer.0, part.ok())
    });
    let requested: Vec<_> = requested.collect();
    join_all(requested).await
}

async fn problems(state: &AdminState, admin: &AdminContext) -> anyhow::Result<Vec<ProblemCount>> {
    let folder = admin.directory.path().join(disk::FOLDER);
    let log = Arc::clone(&state.log_problems);
    let node = admin.me.0;
    let counting = async {
        // While the disk hangs, only one thread waits for it.
        let mut log = log.lock_owned().await;
        let count = move || log.count(&folder, node, Timestamp::now());
        tokio::task::spawn_blocking(count).await
    };
    Ok(timeout(LOG_TIMEOUT, counting).await???)
}

impl Responder<(), PageReport> for PartHandler {
    fn respond(&self, _from: PeerId, (): (), _left: Duration) -> HandlerFuture<'_, PageReport> {
        Box::pin(async move {
            let admin = self.0.running();
            let admin = admin.ok_or_else(|| HandlerError(self.0.startup_progress()))?;
            Ok(own(&self.0, admin).await)
        })
    }
}
