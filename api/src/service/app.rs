//! The state that all requests share: parts of the node, and the API's own limits.
use std::net::IpAddr;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use arc_swap::{ArcSwap, Guard};
use axum::extract::Request;
use http::HeaderValue;
use media::worker::CoverWorker;
use model::error::Fault;
use model::id::NodeId;
use model::time::Timestamp;
use raft::clock::Clock;
use raft::replica::Replica;
use storage::blob::Blobs;
use storage::state::SharedView;
use tokio::sync::watch;

use crate::answer::base_url::BaseUrl;
use crate::answer::error::{ApiError, Code};
use crate::answer::feed_cache::{FirstPages, NewestVideos};
use crate::answer::repeats::Repeats;
use crate::contract::list::LongLists;
use crate::contract::long_poll::LongPolls;
use crate::contract::seconds::LeaderTime;
use crate::edge::Edge;
use crate::media::outage::BucketWatch;
use crate::media::picture::Pictures;
use crate::media::player::Players;
use crate::media::upload::Uploads;
use crate::options::{InvalidSetting, Options, ParsedOptions, WordAction, WordOptions};
use crate::request::address::Origin;
use crate::request::body::{BODIES_BYTES_MAX, Drain};
use crate::request::fair_share::{Pool, Share};
use crate::request::logins::Logins;
use crate::request::password::Hasher;
use crate::request::proxy_hints::ProxyHints;
use crate::request::refusals::{REQUESTS_MAX, Refusals};
use crate::seam::{BlockingExecutor, Random};
use crate::server::health::Health;
use crate::server::live_options::LiveOptions;
use crate::server::meter::Meters;
use crate::server::recent_requests::RecentRequests;
use crate::server::routes::{HttpRoute, RouteClass};
use crate::server::waits::RequestWaits;
use crate::traces::Traces;

/// The parts of the node that the API uses.
#[derive(Clone)]
pub struct NodeParts {
    /// This node.
    pub node: NodeId,
    /// The cluster's id. The keys of its blobs begin with it.
    pub cluster: String,
    pub replica: Replica,
    pub blobs: Arc<dyn Blobs>,
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub blocking: Arc<dyn BlockingExecutor>,
    /// Runs what takes long and can wait: password hashes, and pages of long lists. Few run at once.
    pub hashing: Arc<dyn BlockingExecutor>,
    /// Is asked before a password is checked.
    pub logins: Arc<dyn Logins>,
    /// Inspects uploaded videos.
    pub cover_worker: CoverWorker,
    /// A directory for unfinished uploads only. The start deletes what a crash left there.
    pub spool: PathBuf,
    /// Whether the spool's disk has room for uploads.
    pub room: Arc<dyn Fn() -> bool + Send + Sync>,
    /// False while the bucket is known to be unusable. [`Health`] reports this, but the node stays
    /// ready.
    pub is_bucket_usable: Arc<dyn Fn() -> bool + Send + Sync>,
    /// The other nodes and the ways to them, for clients that look for a nearer one, or for another one when
    /// this one fails.
    pub edge: Edge,
    /// Gets the client's address for each feed that was answered.
    pub on_feed: Arc<dyn Fn(IpAddr) + Send + Sync>,
    /// Whether this node came in the place of another one, which is dead, and has its name.
    pub follows: Arc<dyn Fn(NodeId) -> bool + Send + Sync>,
    /// True once this node drains: `/readyz` then answers no.
    pub draining: watch::Receiver<bool>,
    /// Counts the requests in flight.
    pub load: Load,
    /// Takes the requests that leave a trace.
    pub traces: Traces,
}

/// Counts the requests in flight. Clones share the counter.
#[derive(Clone, Debug, Default)]
pub struct Load(Arc<AtomicU64>);

impl Load {
    /// Returns the number of requests without a complete answer.
    #[must_use]
    pub fn in_flight(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn enter(&self) -> InFlight {
        self.0.fetch_add(1, Ordering::Relaxed);
        InFlight(self.clone())
    }
}

/// One request in flight.
#[derive(Debug)]
pub(crate) struct InFlight(Load);

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The place of a request that is being handled.
pub(crate) struct RequestPlace {
    _of_client: Share<IpAddr>,
    _of_kind: Share<RouteClass>,
}

/// The shared state of all handlers.
#[derive(Clone)]
pub(crate) struct App(Arc<AppState>);

pub(crate) struct AppState {
    live: ArcSwap<LiveOptions>,
    pub(crate) parsed: ParsedOptions,
    pub(crate) parts: NodeParts,
    /// The id of this node, for every answer.
    pub(crate) node_header: HeaderValue,
    pub(crate) hasher: Hasher,
    /// `connections_max` of the present options.
    pub(crate) connections_max: Arc<AtomicUsize>,
    /// Requests that are being handled, by client.
    places: Pool<IpAddr>,
    /// The same requests by kind: logins that wait for a hash, or writes that wait for a leader, leave places
    /// for reads.
    kinds: Pool<RouteClass>,
    /// How long requests wait for a thread.
    pub(crate) waits: RequestWaits,
    pub(crate) refusals: Refusals,
    pub(crate) recent_requests: RecentRequests,
    pub(crate) long_lists: LongLists,
    /// Bytes of bodies in memory, without uploads.
    pub(crate) bodies: Pool<IpAddr>,
    /// Chat polls that wait.
    pub(crate) poll_places: Pool<IpAddr>,
    pub(crate) drain: Drain,
    pub(crate) pictures: Pictures,
    pub(crate) players: Players,
    pub(crate) bucket: BucketWatch,
    pub(crate) uploads: Uploads,
    pub(crate) newest_videos: NewestVideos,
    pub(crate) first_pages: FirstPages,
    pub(crate) meters: Meters,
    pub(crate) health: Health,
    pub(crate) long_polls: LongPolls,
    pub(crate) failures: Repeats,
    proxy_hints: ProxyHints,
    leader_time: LeaderTime,
}

impl App {
    pub(crate) fn new(options: Options, parts: NodeParts) -> Result<Self, InvalidSetting> {
        let parsed = options.parse()?;
        if options.limits.login_per_name.is_some() {
            tracing::warn!(
                "the setting `api.limits.login_per_name` has no effect any more: take it out of the \
                 configuration; wrong passwords for a name now make pauses that grow"
            );
        }
        let hasher = Hasher::new(
            &options.password,
            Arc::clone(&parts.hashing),
            &*parts.random,
        )?;
        let cdn = parsed.cdn.clone();
        Ok(Self(Arc::new(AppState {
            parsed,
            node_header: parts.node.0.into(),
            hasher,
            connections_max: Arc::new(options.connections_max.into()),
            places: Pool::new(options.requests_max as u64),
            kinds: Pool::new(options.requests_max as u64),
            waits: RequestWaits::default(),
            refusals: Refusals::default(),
            recent_requests: RecentRequests::default(),
            long_lists: LongLists::new(options.lists_max),
            bodies: Pool::new(BODIES_BYTES_MAX.max(2 * options.body_bytes_max as u64)),
            poll_places: Pool::new(options.chat_waiting_max as u64),
            drain: Drain::default(),
            pictures: Pictures::new(
                parts.cover_worker.clone(),
                &options.upload,
                Arc::clone(&parts.blocking),
            ),
            players: Players::default(),
            bucket: BucketWatch::new(Arc::clone(&parts.blobs), &parts.cluster),
            uploads: Uploads::new(&options.upload, &parts.spool)?,
            newest_videos: NewestVideos::default(),
            first_pages: FirstPages::default(),
            meters: Meters::default(),
            health: Health::new(&options, &parts),
            long_polls: LongPolls::default(),
            failures: Repeats::default(),
            proxy_hints: ProxyHints::default(),
            leader_time: LeaderTime::default(),
            live: ArcSwap::from_pointee(LiveOptions::new(options, cdn)?),
            parts,
        })))
    }

    /// Returns the present options. Do not keep them over an `.await`: take the value out first.
    pub(crate) fn options(&self) -> Guard<Arc<LiveOptions>> {
        self.live.load()
    }

    /// Replaces the options for all further requests.
    pub(crate) fn set_options(&self, options: Options) -> Result<(), InvalidSetting> {
        let cdn = options.parse()?.cdn;
        let connections_max = options.connections_max;
        self.connections_max
            .store(connections_max, Ordering::Relaxed);
        self.places.resize(options.requests_max as u64);
        self.kinds.resize(options.requests_max as u64);
        self.long_lists.places.resize(options.lists_max as u64);
        self.poll_places.resize(options.chat_waiting_max as u64);
        let live = self.options().with(options, cdn);
        self.live.store(Arc::new(live));
        Ok(())
    }

    /// Applies the list of sensitive words to the parameter `name`, and returns the text as all nodes store
    /// it. `action` chooses the setting for this kind of text.
    ///
    /// # Errors
    /// [`Code::WordRefused`] with the word. [`Code::Unavailable`] just after a start, until the node has read the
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
            WordAction::Refuse => match live.word_filter.find(&text) {
                None => Ok(text),
                Some(word) => Err(ApiError::new(
                    Code::WordRefused,
                    format!("{name} has a word that is not allowed here: {word}"),
                )),
            },
        }
    }

    /// Takes a place for a request that has arrived completely.
    ///
    /// # Errors
    /// [`Code::Overloaded`] when this client already has its share, or this kind of requests.
    pub(crate) fn enter(
        &self,
        origin: &Origin,
        route: Option<&HttpRoute>,
    ) -> Result<RequestPlace, ApiError> {
        let of_client = self.places.place(origin.client);
        let of_kind = self.kinds.place(route.map(|route| route.class));
        match (of_client, of_kind) {
            (Some(of_client), Some(of_kind)) => Ok(RequestPlace {
                _of_client: of_client,
                _of_kind: of_kind,
            }),
            _ => Err(ApiError::from(Code::Overloaded).by(REQUESTS_MAX)),
        }
    }

    /// Returns the time of the leader's stamps, as far as this node knows it.
    pub(crate) fn leader_time(&self, view: &SharedView) -> Result<Timestamp, Fault> {
        let survey = self.parts.replica.survey();
        let own = survey.members.get(&self.parts.node);
        let ahead_ms = own.map_or(0, |clock| clock.off_ms);
        self.leader_time.now(view, &*self.parts.clock, ahead_ms)
    }

    /// Tells operators which setting a proxy in front of this node lacks, if it does.
    pub(crate) fn look_for_proxies(&self, request: &Request, origin: &Origin) {
        let has_public_url = self.options().cdn.is_some() || self.parsed.public.is_some();
        let (extensions, headers) = (request.extensions(), request.headers());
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
