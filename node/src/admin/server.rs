//! The router of the admin socket and the admin port, and the state that their handlers share.
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api::import::Importer;
use api::sweeper::Sweeper;
use axum::extract::connect_info::{ConnectInfo, Connected};
use axum::extract::{FromRequestParts, Request, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::serve::IncomingStream;
use axum::{Json, Router};
use gossip::members::MemberList;
use metrics_exporter_prometheus::PrometheusHandle;
use model::command::{Operation, Reply};
use model::id::NodeId;
use raft::interface::Consistency;
use raft::replica::Replica;
use storage::breaker::CircuitBreaker;
use storage::free_space::Reserve;
use tokio::net::UnixListener;
use tokio::sync::{RwLock, watch};
use tokio_util::sync::CancellationToken;
use transport::network::{Network, PeerId};

use crate::admin::page::overview::PageState;
use crate::admin::protocol::{DifferenceInfo, ErrorResponse, PageInfo, VerifyResponse};
use crate::admin::setting_warnings::NodeLimits;
use crate::admin::{
    backups, blobs, clocks, community, drain, health, imports, limits, logs, page, retire, revoke,
    settings, show, status, tokens, traces, traffic, transfer, users,
};
use crate::backup::job::Backups;
use crate::backup::scrub::Scrub;
use crate::data::bucket::MonitoredBucket;
use crate::data::cluster_settings::ClusterSettings;
use crate::data::directory::DataDirectory;
use crate::data::disk_space::UploadDisks;
use crate::membership::observer::Observer;
use crate::telemetry::traces::cluster::ClusterTraces;

const TIMEOUT: Duration = Duration::from_secs(10);
/// The grace period for requests in flight at shutdown.
const GRACE: Duration = Duration::from_secs(2);
const NOTHING_HERE: &str =
    "not found; the available paths are /, /metrics, /readyz, /status, /members and /traffic\n";

/// The parts of the node that administration uses.
#[derive(Clone)]
pub(crate) struct AdminContext {
    pub(crate) cluster_id: String,
    pub(crate) me: NodeId,
    pub(crate) directory: Arc<DataDirectory>,
    pub(crate) replica: Replica,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) members: watch::Receiver<Arc<MemberList>>,
    pub(crate) bucket: MonitoredBucket,
    pub(crate) sweeper: Sweeper,
    pub(crate) scrub: Scrub,
    pub(crate) disks: UploadDisks,
    /// `None` if it could not be opened.
    pub(crate) cache: Option<api::MediaCache>,
    pub(crate) reserve: Arc<Reserve>,
    pub(crate) ca_certificate: Vec<u8>,
    pub(crate) address: String,
    /// The setting `api.public_url`.
    pub(crate) public_url: Option<String>,
    pub(crate) draining: watch::Receiver<bool>,
    pub(crate) observer: Observer,
    pub(crate) settings: ClusterSettings,
    pub(crate) backups: Backups,
    pub(crate) jobs: jobs::Runner,
    pub(crate) cover_worker: media::worker::CoverWorker,
    /// Set when `yin drain` requests a shutdown.
    pub(crate) leave: watch::Sender<Option<drain::Departure>>,
    /// Why the cluster does not accept this node at its address.
    pub(crate) misplaced: watch::Receiver<Option<String>>,
    pub(crate) traces: ClusterTraces,
    pub(crate) https: Option<api::Https>,
}

impl AdminContext {
    /// Returns a linearizable view of the state.
    pub(crate) async fn current_view(&self) -> Result<storage::state::SharedView, Response> {
        let timeout = Duration::from_secs(10);
        let reading = self.replica.read(Consistency::Linearizable, timeout).await;
        Ok(reading.map_err(unavailable)?.view)
    }

    /// Returns whether `node` is alive according to gossip. This node is.
    pub(crate) fn is_alive(&self, node: NodeId, members: &MemberList) -> bool {
        let member = members.get(&PeerId(node.0));
        node == self.me || member.is_some_and(|member| member.is_alive)
    }

    /// Returns this node's circuit breakers.
    pub(crate) fn breakers(&self) -> impl Iterator<Item = &CircuitBreaker> {
        let bucket = self.bucket.breaker().into_iter();
        bucket.chain([self.replica.breaker()])
    }

    /// Writes an operator's command to the log. The error response gives the reason for a rejection.
    pub(crate) async fn propose(&self, operation: Operation) -> Result<(), Response> {
        self.write(operation).await.map(drop)
    }

    /// As [`AdminContext::propose`], with the reply.
    pub(crate) async fn write(&self, operation: Operation) -> Result<Reply, Response> {
        match write(&self.replica, operation).await.map_err(unavailable)? {
            Reply::Rejected(rejection) => Err(failure(StatusCode::CONFLICT, rejection)),
            reply => Ok(reply),
        }
    }
}

/// Writes an operator's command to the log, and returns its reply.
///
/// # Errors
/// When the cluster does not respond in time.
pub(crate) async fn write(replica: &Replica, operation: Operation) -> anyhow::Result<Reply> {
    Ok(replica.propose(operation, TIMEOUT).await?)
}

/// The user at the other end of the socket.
#[derive(Clone, Copy, Debug)]
struct SocketUser {
    uid: Option<u32>,
}

impl Connected<IncomingStream<'_, UnixListener>> for SocketUser {
    fn connect_info(stream: IncomingStream<'_, UnixListener>) -> Self {
        Self {
            uid: stream.io().peer_cred().ok().map(|cred| cred.uid()),
        }
    }
}

async fn owner_only(
    ConnectInfo(caller): ConnectInfo<SocketUser>,
    request: Request,
    next: Next,
) -> Response {
    let own_uid = rustix::process::geteuid().as_raw();
    if caller.uid.is_some_and(|uid| uid == own_uid || uid == 0) {
        return next.run(request).await;
    }
    failure(
        StatusCode::FORBIDDEN,
        "only the node's own user and root may administer it",
    )
}

/// Aborts requests that outlast the grace period at shutdown. A recount or a video import may take minutes.
async fn end_with_node(
    State(stop): State<CancellationToken>,
    request: Request,
    next: Next,
) -> Response {
    let over = async {
        stop.cancelled().await;
        tokio::time::sleep(GRACE).await;
    };
    tokio::select! {
        response = next.run(request) => response,
        () = over => unavailable("this node is stopping"),
    }
}

pub(crate) fn failure(status: StatusCode, error: impl std::fmt::Display) -> Response {
    let shape = ErrorResponse {
        error: error.to_string(),
    };
    (status, Json(shape)).into_response()
}

pub(crate) fn unavailable(error: impl std::fmt::Display) -> Response {
    failure(StatusCode::SERVICE_UNAVAILABLE, error)
}

/// What the API gives operators while it serves clients.
struct ServingApi {
    health: api::Health,
    rejections: api::Rejections,
    recent_requests: api::RecentRequests,
    importer: Importer,
}

/// The shared state of the handlers: the startup progress, and later the running node.
#[derive(Clone)]
pub(crate) struct AdminState {
    startup_progress: watch::Receiver<String>,
    running: Arc<OnceLock<AdminContext>>,
    serving: Arc<OnceLock<ServingApi>>,
    pub(crate) metrics: PrometheusHandle,
    /// IANA name of the time zone in which hours are displayed.
    pub(crate) time_zone: Arc<str>,
    pub(crate) page: Arc<PageState>,
    pub(crate) node_limits: NodeLimits,
    /// Locked for writing while `yin drain` checks the other voters. Meanwhile they see this node as leaving.
    pub(crate) drain_check: Arc<RwLock<()>>,
    /// The address of the admin port and the file with its token, once it is open.
    port: Arc<OnceLock<(SocketAddr, PathBuf)>>,
}

impl AdminState {
    /// Creates the state of a starting node. `startup_progress` describes what the node is doing.
    pub(crate) fn new(
        startup_progress: watch::Receiver<String>,
        metrics: PrometheusHandle,
        time_zone: &str,
        node_limits: NodeLimits,
    ) -> Self {
        Self {
            startup_progress,
            running: Arc::default(),
            serving: Arc::default(),
            metrics,
            time_zone: time_zone.into(),
            page: Arc::default(),
            node_limits,
            drain_check: Arc::default(),
            port: Arc::default(),
        }
    }

    /// Makes the running node available to requests.
    pub(crate) fn set_running(&self, admin: AdminContext) {
        // A node starts only once.
        let _ = self.running.set(admin);
    }

    /// Records that the node now serves clients.
    pub(crate) fn set_serving(&self, tuner: &api::Tuner) {
        // This happens only once, too.
        let _ = self.serving.set(ServingApi {
            health: tuner.health(),
            rejections: tuner.rejections(),
            recent_requests: tuner.recent_requests(),
            importer: tuner.importer(),
        });
    }

    /// Records the address of the admin port.
    pub(crate) fn set_port(&self, address: SocketAddr, token_file: PathBuf) {
        // It is opened only once.
        let _ = self.port.set((address, token_file));
    }

    /// Returns the address of the operator page; `None` if the admin port is disabled. A wildcard is replaced by
    /// the IP address in `cluster`.
    pub(crate) fn page_address(&self, cluster: &str) -> Option<PageInfo> {
        let (mut address, token_file) = self.port.get().cloned()?;
        if address.ip().is_unspecified()
            && let Ok(cluster) = cluster.parse::<SocketAddr>()
        {
            address.set_ip(cluster.ip());
        }
        Some(PageInfo {
            url: format!("http://{address}/"),
            token_file: token_file.display().to_string(),
        })
    }

    /// Returns the running node; `None` during startup.
    pub(crate) fn running(&self) -> Option<&AdminContext> {
        self.running.get()
    }

    /// Returns the health checks; `None` while clients are not served yet.
    pub(crate) fn serving(&self) -> Option<&api::Health> {
        self.serving.get().map(|it| &it.health)
    }

    /// Returns the count of rejected requests; `None` while clients are not served yet.
    pub(crate) fn rejections(&self) -> Option<&api::Rejections> {
        self.serving.get().map(|it| &it.rejections)
    }

    /// Returns the counts of all requests; `None` while clients are not served yet.
    pub(crate) fn recent_requests(&self) -> Option<&api::RecentRequests> {
        self.serving.get().map(|it| &it.recent_requests)
    }

    /// Returns the importer of videos and passwords; `None` while clients are not served yet.
    pub(crate) fn importer(&self) -> Option<&Importer> {
        self.serving.get().map(|it| &it.importer)
    }

    /// Returns what a starting node is doing or waiting for.
    pub(crate) fn startup_progress(&self) -> String {
        format!("this node is starting: {}", *self.startup_progress.borrow())
    }
}

/// Extracts the running node. During startup, the request fails with 503.
pub(crate) struct ReadyNode(pub(crate) AdminContext);

impl FromRequestParts<AdminState> for ReadyNode {
    type Rejection = Response;

    async fn from_request_parts(_: &mut Parts, state: &AdminState) -> Result<Self, Response> {
        let running = state.running().cloned().map(Self);
        running.ok_or_else(|| unavailable(state.startup_progress()))
    }
}

/// Returns the router of the admin port.
pub(crate) fn port_router(state: AdminState) -> Router {
    readable()
        .fallback(|| async { (StatusCode::NOT_FOUND, NOTHING_HERE) })
        .with_state(state)
}

/// Serves the admin socket until `stop`.
pub(crate) async fn serve(listener: UnixListener, state: AdminState, stop: CancellationToken) {
    let router = readable()
        .route("/verify", get(verify))
        .route("/verify/blobs", get(blobs::verify))
        .route("/show", post(show::show))
        .route("/bucket/claim", post(blobs::claim))
        .route("/bucket/move", get(blobs::moved).post(blobs::begin_move))
        .route("/backup", get(backups::progress).post(backups::make))
        .route("/backups", get(backups::list))
        .route("/token", get(tokens::list).post(tokens::make))
        .route("/user/reset-code", post(users::issue_reset_code))
        .route("/user/delete", post(super::deletion::delete_user))
        .route("/video/delete", post(super::deletion::delete_video))
        .route(
            "/user/service-token",
            post(super::moderation::issue_service_token),
        )
        .route("/moderation/action", post(super::moderation::decide))
        .route("/token/withdraw", post(tokens::withdraw))
        .route("/invite", post(community::invite))
        .route(
            "/webhooks",
            get(community::webhooks).post(community::change_webhook),
        )
        .route("/transfer", post(transfer::transfer))
        .route("/drain", post(drain::begin))
        .route("/retire", post(retire::retire))
        .route("/revoke", post(revoke::revoke))
        .route("/config", get(settings::list).post(settings::change))
        .route("/config/history", post(settings::history))
        .route("/config/as-of", post(settings::as_of))
        .route("/config/status", get(settings::status))
        .route("/limits", get(limits::show).post(limits::tighten))
        .route("/clock", get(clocks::show).post(clocks::accept))
        .route("/logs", post(logs::show))
        .route("/log-level", get(logs::level).post(logs::set_level))
        .route("/jobs", get(super::jobs::list))
        .route("/jobs/backlog", get(super::media::backlog))
        .route("/backup/forget", post(super::media::forget))
        .route("/trace", get(traces::show))
        .merge(imports::routes())
        .layer(middleware::from_fn_with_state(stop.clone(), end_with_node))
        .layer(middleware::from_fn(owner_only))
        .with_state(state);
    let served = axum::serve(
        listener,
        router.into_make_service_with_connect_info::<SocketUser>(),
    )
    .with_graceful_shutdown(stop.clone().cancelled_owned());
    // A client that sends half a request, or does not read its response, must not delay the shutdown.
    let cut_off = async {
        stop.cancelled().await;
        tokio::time::sleep(GRACE + GRACE / 4).await;
    };
    let served = tokio::select! {
        served = served => served,
        () = cut_off => Ok(()),
    };
    if let Err(error) = served {
        tracing::error!(%error, "the admin socket failed: `yin status` and other commands cannot reach this node");
    }
}

/// Routes that are read-only and cheap.
fn readable() -> Router<AdminState> {
    Router::new()
        .route("/status", get(status::show))
        .route("/members", get(status::members))
        .route("/traffic", get(traffic::show))
        .route("/readyz", get(health::readyz))
        .route("/metrics", get(health::metrics))
        .merge(page::routes())
}

async fn verify(ReadyNode(admin): ReadyNode) -> Result<Json<VerifyResponse>, Response> {
    let reading = admin
        .replica
        .read(Consistency::Local, TIMEOUT)
        .await
        .map_err(unavailable)?;
    let index = reading.position.index;
    let report = tokio::task::spawn_blocking(move || model::verify::recount(&reading.view))
        .await
        .map_err(unavailable)?
        .map_err(unavailable)?;
    Ok(Json(VerifyResponse {
        node: admin.me.0,
        index,
        users: report.users,
        videos: report.videos,
        comments: report.comments,
        follows: report.follows,
        favorites: report.favorites,
        messages: report.messages,
        difference_count: report.difference_count,
        differences: report
            .differences
            .into_iter()
            .map(|difference| DifferenceInfo {
                what: difference.what,
                stored: difference.stored,
                recounted: difference.recounted,
            })
            .collect(),
    }))
}
