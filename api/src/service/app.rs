//! The state that all requests share: the parts of the node, options, limits and caches.
use std::net::IpAddr;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use api_common::http::address::Origin;
use api_common::http::base_url::BaseUrl;
use api_common::http::body::Drain;
use api_common::http::error::{ApiError, Code};
use api_common::http::log_throttle::LogThrottle;
use api_common::http::meter::Meters;
use api_common::http::proxy_hints::ProxyHints;
use api_common::http::recent_requests::RecentRequests;
use api_common::http::route::{Route, RouteClass};
use api_common::limits::fair_share::{Pool, Share};
use api_common::limits::memory::MemoryLimit;
use api_common::limits::overload::OverloadDetector;
use api_common::limits::rejections::{REQUESTS_MAX, Rejections};
use api_common::limits::scheduler::{FairScheduler, parallel};
use api_common::options::{
    BODY_BYTES_MAX, Current, InvalidSetting, Options, WordAction, WordOptions,
};
use api_common::runtime::{BlockingExecutor, Random};
use api_common::traces::Traces;
use api_video::delivery::cache::MediaCache;
use api_video::delivery::faults::FileFaults;
use api_video::delivery::fetch::Fetcher;
use api_video::delivery::playlist::SegmentCache;
use api_video::upload::picture::Pictures;
use api_video::upload::{UploadParts, UploadSpace, Uploads};
use arc_swap::{ArcSwap, Guard};
use axum::extract::Request;
use http::HeaderValue;
use index::Coverage;
use media::worker::CoverWorker;
use model::id::NodeId;
use model::video::BlobRef;
use raft::clock::Clock;
use raft::interface::Consistency;
use raft::replica::Replica;
use storage::blob::Blobs;
use tokio::sync::watch;

use crate::edge::Edge;
use crate::federation::FederationState;
use crate::federation::client::HttpClient;
use crate::notify::mail::Mailer;
use crate::service::account::extension::UsedSessions;
use crate::service::account::login::attempts::Logins;
use crate::service::account::login::oidc::provider::OidcProvider;
use crate::service::account::password::Hasher;
use crate::service::account::profile::AVATAR_BYTES_MAX;
use crate::service::call::withdrawal::{Withdrawals, refund_recovered_accounts};
use crate::service::discovery::feed::NewestVideos;
use crate::service::discovery::search::Searcher;
use crate::service::entrance::Entrance;
use crate::service::health::Health;
use crate::service::listeners::Listeners;
use crate::service::live_options;
use crate::service::live_options::{LiveOptions, ParsedOptions};
use crate::service::load::Load;
use crate::service::operator::Operator;
use crate::service::video::views::Views;

/// The parts of the node that the API uses.
#[derive(Clone)]
pub struct NodeParts {
    /// This node.
    pub node: NodeId,
    /// The cluster's id. The keys of its blobs begin with it.
    pub cluster: String,
    pub replica: Replica,
    pub blobs: Arc<dyn Blobs>,
    /// The disk cache of videos and covers. Without one, every response is read from `blobs`.
    pub cache: Option<MediaCache>,
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub blocking: Arc<dyn BlockingExecutor>,
    /// Runs low-priority, CPU-intensive work with limited concurrency: password hashes, and pages
    /// of long lists.
    pub hashing: Arc<dyn BlockingExecutor>,
    /// Throttles login attempts. It is consulted before each password check.
    pub logins: Arc<dyn Logins>,
    /// Inspects uploaded videos.
    pub cover_worker: CoverWorker,
    /// `None` if no SMTP server is configured.
    pub mailer: Option<Mailer>,
    /// `None` if no OpenID provider is configured.
    pub oidc: Option<Arc<OidcProvider>>,
    /// Fetches ActivityPub documents from other servers.
    pub federation: Arc<dyn HttpClient>,
    /// A directory only for uploads in progress. Its contents are deleted at startup.
    pub spool: PathBuf,
    /// Measures the disk of the spool, and of local videos.
    pub space: Arc<dyn Fn() -> UploadSpace + Send + Sync>,
    /// Checks blobs that seem to be missing or corrupt, and knows which must not be served.
    pub faults: Arc<dyn FileFaults>,
    /// False while the bucket is known to be unusable, or is not confirmed as the site's. [`Health`] reports this,
    /// but the node stays ready.
    pub is_bucket_usable: Arc<dyn Fn() -> bool + Send + Sync>,
    /// The nodes and their latencies, for clients that look for a closer node or fail over.
    pub edge: Edge,
    /// Called with the client's address for each feed response.
    pub on_feed: Arc<dyn Fn(IpAddr) + Send + Sync>,
    /// Whether this node replaces a dead node that had the same host name.
    pub follows: Arc<dyn Fn(NodeId) -> bool + Send + Sync>,
    /// True while this node is draining; `/readyz` then fails.
    pub draining: watch::Receiver<bool>,
    /// Counts the requests in flight.
    pub load: Load,
    /// Receives the requests that are traced.
    pub traces: Traces,
    pub memory: ApiMemory,
}

/// The API's shares of the node's memory budget.
#[derive(Clone, Copy, Debug)]
pub struct ApiMemory {
    /// The whole budget without that of child processes. Connections may use what is free.
    pub process: MemoryLimit,
    /// For the child processes of media jobs, which may also use what this process leaves free.
    pub media_jobs_bytes: usize,
    pub indexes: Coverage,
    /// For request bodies, without uploads. It is raised if necessary, so that a client can send the largest body.
    pub bodies_bytes: usize,
    /// For slices of videos that are read from the bucket, a peer or the local videos.
    pub fetch_bytes: usize,
}

impl Default for ApiMemory {
    /// Returns the shares of a node with ample memory.
    fn default() -> Self {
        Self {
            process: MemoryLimit::NONE,
            media_jobs_bytes: 0,
            indexes: Coverage::FULL,
            bodies_bytes: 256 << 20,
            fetch_bytes: 512 << 20,
        }
    }
}

/// The slot of a request that is being handled.
pub(crate) struct RequestSlot {
    _of_client: Share<IpAddr>,
    _of_kind: Share<RouteClass>,
}

/// A running API: the shared state of all handlers. Clones belong to the same API.
#[derive(Clone)]
pub struct App(Arc<AppState>);

/// The contents of an [`App`].
pub struct AppState {
    live: ArcSwap<LiveOptions>,
    /// All routes of this node.
    pub(crate) routes: &'static [Route],
    pub(crate) parsed: ParsedOptions,
    pub(crate) parts: NodeParts,
    /// The id of this node, for every response.
    pub(crate) node_header: HeaderValue,
    pub(crate) hasher: Hasher,
    /// `connections_max` of the current options.
    pub(crate) connections_max: Arc<AtomicUsize>,
    /// Requests that are being handled, by client.
    slots: Pool<IpAddr>,
    /// The same requests by class: logins that wait for a hash, or writes that wait for a leader, leave slots
    /// for reads.
    kinds: Pool<RouteClass>,
    /// How long requests wait for a thread.
    pub waits: OverloadDetector,
    pub rejections: Rejections,
    pub recent_requests: RecentRequests,
    /// Long lists that are being sent.
    pub(crate) list_slots: Pool<IpAddr>,
    /// Limits the pages of long lists that are read concurrently to half of the CPUs.
    pub(crate) list_scheduler: FairScheduler,
    /// Bytes of bodies in memory, without uploads.
    pub(crate) bodies: Pool<IpAddr>,
    /// Chat polls that wait.
    pub(crate) poll_slots: Pool<IpAddr>,
    pub(crate) drain: Drain,
    pub(crate) entrance: Entrance,
    pub(crate) pictures: Arc<Pictures>,
    pub fetcher: Fetcher,
    pub(crate) segments: SegmentCache,
    pub uploads: Arc<Uploads>,
    pub(crate) newest_videos: NewestVideos,
    pub(crate) views: Views,
    pub(crate) used_sessions: UsedSessions,
    pub search: Arc<Searcher>,
    pub(crate) federation: FederationState,
    pub(crate) meters: Meters,
    pub health: Health,
    pub(crate) listeners: Listeners,
    pub(crate) withdrawals: Withdrawals,
    pub(crate) failures: LogThrottle,
    /// Weak, because it refers to this API.
    pub(crate) operator: OnceLock<Weak<dyn Operator>>,
    proxy_hints: ProxyHints,
}

impl AppState {
    /// Returns the current options. Do not keep them over an `.await`: take the value out first.
    pub(crate) fn options(&self) -> Guard<Arc<LiveOptions>> {
        self.live.load()
    }
}

impl App {
    pub(crate) fn new(
        options: Options,
        parts: NodeParts,
        routes: &'static [Route],
    ) -> Result<Self, InvalidSetting> {
        let parsed = live_options::parse(&options, routes)?;
        let hasher = Hasher::new(
            &options.password,
            Arc::clone(&parts.hashing),
            &*parts.random,
        )?;
        let cdn = parsed.cdn.clone();
        let pictures = Arc::new(Pictures::new(
            parts.cover_worker.clone(),
            &options.upload,
            parts.memory.process,
            Arc::clone(&parts.blocking),
        ));
        let upload_parts = UploadParts {
            blocking: Arc::clone(&parts.blocking),
            cluster: parts.cluster.clone(),
            blobs: Arc::clone(&parts.blobs),
            clock: Arc::clone(&parts.clock),
            random: Arc::clone(&parts.random),
            space: Arc::clone(&parts.space),
            pictures: Arc::clone(&pictures),
        };
        let fetcher = Fetcher::new(
            Arc::clone(&parts.blobs),
            Arc::clone(&parts.faults),
            parts.cache.clone(),
            parts.memory.fetch_bytes,
        );
        // One client gets half of a pool.
        let bodies_bytes_min = 2 * BODY_BYTES_MAX.max(AVATAR_BYTES_MAX);
        let state = Arc::new(AppState {
            routes,
            parsed,
            node_header: parts.node.0.into(),
            hasher,
            connections_max: Arc::new(options.connections_max.into()),
            slots: Pool::new(options.requests_max as u64),
            kinds: Pool::new(options.requests_max as u64),
            waits: OverloadDetector::default(),
            rejections: Rejections::default(),
            recent_requests: RecentRequests::default(),
            list_slots: Pool::new(options.lists_max as u64),
            // `list_slots` bounds the queue.
            list_scheduler: FairScheduler::new(parallel(0), usize::MAX),
            bodies: Pool::new(parts.memory.bodies_bytes.max(bodies_bytes_min) as u64),
            poll_slots: Pool::new(options.chat_waiting_max as u64),
            drain: Drain::default(),
            entrance: Entrance::default(),
            pictures,
            uploads: Arc::new(Uploads::new(&options.upload, &parts.spool, upload_parts)?),
            newest_videos: NewestVideos::new(fetcher.clone()),
            views: Views::new(&parts),
            used_sessions: UsedSessions::default(),
            fetcher,
            segments: SegmentCache::default(),
            search: Searcher::start(&parts),
            federation: FederationState::default(),
            meters: Meters::default(),
            health: Health::new(&options, &parts),
            listeners: Listeners::default(),
            withdrawals: Withdrawals::default(),
            failures: LogThrottle::default(),
            operator: OnceLock::new(),
            proxy_hints: ProxyHints::default(),
            live: ArcSwap::from_pointee(LiveOptions::new(options, cdn, routes)?),
            parts,
        });
        let updates = state.parts.replica.subscribe();
        tokio::spawn(refund_recovered_accounts(Arc::downgrade(&state), updates));
        Ok(Self(state))
    }

    /// Enables the admin area for as long as the caller keeps `operator`. Only the first call has an effect.
    pub fn set_operator(&self, operator: &Arc<dyn Operator>) {
        self.operator.get_or_init(|| Arc::downgrade(operator));
    }

    /// Returns a function that reads a value from the options in force.
    pub(crate) fn current<T: 'static>(&self, read: fn(&Options) -> T) -> Current<T> {
        let app = self.clone();
        Arc::new(move || read(&app.options()))
    }

    /// Applies `options` to all later requests. These keep their startup values:
    /// `request_timeout_ms`, `idle_timeout_ms`, `trusted_proxies`, `time_zone`, `public_url`,
    /// `password`, the readiness checks, and the concurrency limits for uploads and covers.
    ///
    /// A new list of sensitive words blocks the thread until it is read.
    ///
    /// # Errors
    /// [`InvalidSetting`] when one is not valid. Then the old ones stay.
    pub fn set_options(&self, options: Options) -> Result<(), InvalidSetting> {
        let cdn = live_options::parse(&options, self.routes)?.cdn;
        let connections_max = options.connections_max;
        self.connections_max
            .store(connections_max, Ordering::Relaxed);
        self.slots.resize(options.requests_max as u64);
        self.kinds.resize(options.requests_max as u64);
        let live = self.options().with(options, cdn, self.routes);
        self.live.store(Arc::new(live));
        Ok(())
    }

    /// Applies the list of sensitive words to the parameter `name`, and returns the text as all nodes store
    /// it. `action` chooses the setting for this kind of text.
    ///
    /// # Errors
    /// [`Code::WordRejected`] with the word. [`Code::Unavailable`] just after a start, until the node has read the
    /// cluster's list.
    pub(crate) fn filtered(
        &self,
        name: &str,
        text: String,
        action: fn(&WordOptions) -> WordAction,
    ) -> Result<String, ApiError> {
        if !self.health.has_settings() {
            return Err(Code::Unavailable.into());
        }
        let live = self.options();
        match action(&live.words) {
            WordAction::Pass => Ok(text),
            WordAction::Mask => Ok(live.word_filter.masked(&text).unwrap_or(text)),
            WordAction::Reject => match live.word_filter.find(&text) {
                None => Ok(text),
                Some(word) => Err(ApiError::invalid(
                    Code::WordRejected,
                    name,
                    format!("{name} contains a word that is not allowed: {word}"),
                )),
            },
        }
    }

    /// Takes a slot for a request that has arrived completely.
    ///
    /// # Errors
    /// [`Code::Overloaded`] when this client already has its share, or this kind of requests.
    pub(crate) fn enter(
        &self,
        origin: &Origin,
        route: Option<&Route>,
    ) -> Result<RequestSlot, ApiError> {
        let of_client = self.slots.slot(origin.client);
        let of_kind = self.kinds.slot(route.map(|route| route.class));
        match (of_client, of_kind) {
            (Some(of_client), Some(of_kind)) => Ok(RequestSlot {
                _of_client: of_client,
                _of_kind: of_kind,
            }),
            _ => Err(ApiError::from(Code::Overloaded).by(REQUESTS_MAX)),
        }
    }

    /// Tries to apply all acknowledged writes, for a request that can do without. Returns whether it did. Waits for at
    /// most a fifth of the read timeout, and not at all if the node knows that it has no leader.
    pub(crate) async fn try_catch_up(&self) -> bool {
        let replica = &self.parts.replica;
        let timeout = replica.optional_wait(self.options().read_timeout() / 5);
        let read = replica.read(Consistency::Session(None), timeout).await;
        read.inspect_err(|error| tracing::debug!(%error, "continuing without the leader"))
            .is_ok()
    }

    /// Fails with [`Code::FileNotFound`] if the stored file is corrupt.
    pub(crate) fn check_intact(&self, blob: &BlobRef) -> Result<(), ApiError> {
        if self.parts.faults.is_corrupt(&blob.key) {
            let reason = "the stored file is corrupt: ask the operator to restore it";
            return Err(ApiError::new(Code::FileNotFound, reason));
        }
        Ok(())
    }

    /// Waits until this node drains.
    pub(crate) async fn drains(&self) {
        let mut draining = self.parts.draining.clone();
        if draining.wait_for(|is_draining| *is_draining).await.is_err() {
            // The sender is gone, so nothing will come.
            std::future::pending::<()>().await;
        }
    }

    /// Tells operators which setting a proxy in front of this node lacks, if it does.
    pub(crate) fn look_for_proxies(&self, request: &Request, origin: &Origin) {
        let has_public_url = self.options().cdn.is_some() || self.parsed.public.is_some();
        let extensions = request.extensions();
        let headers = request.headers();
        self.proxy_hints
            .look(extensions, headers, origin, has_public_url);
    }

    /// Returns the start of absolute URLs: the configured one, or `own`, by which the client
    /// reached this node.
    pub(crate) fn media_base(&self, own: Option<BaseUrl>) -> BaseUrl {
        let live = self.options();
        let configured = live.cdn.as_ref().or(self.parsed.public.as_ref());
        configured
            .cloned()
            .or(own)
            .unwrap_or_else(BaseUrl::localhost)
    }
}

impl Deref for App {
    type Target = AppState;

    fn deref(&self) -> &AppState {
        &self.0
    }
}
