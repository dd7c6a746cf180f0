//! The state that the admin handlers share, and their error responses.
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api_common::http::recent_requests::RecentRequests;
use api_common::limits::rejections::Rejections;
use api_video::delivery::cache::MediaCache;
use api_video::upload::sweeper::Sweeper;
use axum::Json;
use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use gossip::members::MemberList;
use metrics_exporter_prometheus::PrometheusHandle;
use model::engine::command::{Operation, Reply};
use model::id::NodeId;
use raft::interface::Consistency;
use raft::replica::Replica;
use storage::breaker::CircuitBreaker;
use storage::free_space::Reserve;
use storage::state::SharedView;
use tokio::sync::{Mutex, RwLock, watch};
use transport::network::{Network, PeerId};
use yin_backup::job::Backups;
use yin_backup::scrub::Scrub;
use yin_backup::site_bucket::SiteBucket;
use yin_data::bucket::MonitoredBucket;
use yin_data::directory::DataDirectory;
use yin_data::disk_space::UploadDisks;

use crate::admin::protocol::{ErrorResponse, PageInfo};
use crate::config::memory_budget::MemoryBudget;
use crate::membership::observer::Observer;
use crate::settings::ClusterSettings;
use crate::telemetry::logs::tally::LogTally;
use crate::telemetry::traces::cluster::ClusterTraces;

const TIMEOUT: Duration = Duration::from_secs(10);

/// How an operator wants a node to stop.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Departure {
    /// How long load balancers have to react.
    pub(crate) wait: Duration,
    /// The node retires itself after its last request.
    pub(crate) is_permanent: bool,
}

/// What caps cluster settings on this node until it restarts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeLimits {
    /// The maximum number of client connections that the open file limit allows.
    pub(crate) connections: usize,
    pub(crate) heartbeat_ms: u64,
}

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
    pub(crate) site_bucket: SiteBucket,
    pub(crate) budget: MemoryBudget,
    pub(crate) disks: UploadDisks,
    /// `None` if it could not be opened.
    pub(crate) cache: Option<MediaCache>,
    pub(crate) reserve: Arc<Reserve>,
    pub(crate) state: Arc<storage::state::rocks::RocksState>,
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
    pub(crate) leave: watch::Sender<Option<Departure>>,
    /// Why the cluster does not accept this node at its address.
    pub(crate) misplaced: watch::Receiver<Option<String>>,
    pub(crate) traces: ClusterTraces,
    pub(crate) https: Option<api::Https>,
    pub(crate) oidc: Option<Arc<api::OidcProvider>>,
}

impl AdminContext {
    /// Returns a linearizable view of the state.
    pub(crate) async fn current_view(&self) -> Result<SharedView, Response> {
        let reading = self.replica.read(Consistency::Linearizable, TIMEOUT).await;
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
pub(crate) async fn write(replica: &Replica, operation: Operation) -> anyhow::Result<Reply> {
    Ok(replica.propose(operation, TIMEOUT).await?)
}

pub(crate) fn failure(status: StatusCode, error: impl std::fmt::Display) -> Response {
    let shape = ErrorResponse {
        error: yin_data::permissions::with_user_id(format!("{error:#}")),
    };
    (status, Json(shape)).into_response()
}

pub(crate) fn unavailable(error: impl std::fmt::Display) -> Response {
    failure(StatusCode::SERVICE_UNAVAILABLE, error)
}

/// The shared state of the handlers: the startup progress, and later the running node.
#[derive(Clone)]
pub(crate) struct AdminState {
    startup_progress: watch::Receiver<String>,
    running: Arc<OnceLock<AdminContext>>,
    serving: Arc<OnceLock<api::App>>,
    pub(crate) metrics: PrometheusHandle,
    /// IANA name of the time zone in which hours are displayed.
    pub(crate) time_zone: Arc<str>,
    /// The problems in this node's log, for the operator pages of all nodes.
    pub(crate) log_problems: Arc<Mutex<LogTally>>,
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
            log_problems: Arc::default(),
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
    pub(crate) fn set_serving(&self, app: &api::App) {
        // This happens only once, too.
        let _ = self.serving.set(app.clone());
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
    pub(crate) fn rejections(&self) -> Option<&Rejections> {
        self.serving.get().map(|it| &it.rejections)
    }

    /// Returns the counts of all requests; `None` while clients are not served yet.
    pub(crate) fn recent_requests(&self) -> Option<&RecentRequests> {
        self.serving.get().map(|it| &it.recent_requests)
    }

    /// Returns the API; `None` while clients are not served yet.
    pub(crate) fn app(&self) -> Option<&api::App> {
        self.serving.get()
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
