//! Runs one node in this process and measures what a read costs without the network.
//!
//! The storage engine is the real one, and logs and metrics are on. Requests go through the whole
//! router, but there are no sockets and no client. The binary `reads` prints times; the test counts
//! allocations.
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use api::login_attempts::Tally;
use api_common::options::Options;
use api_common::runtime::{Random as _, SystemRandom, ThreadPool};
use api_common::traces::Traces;
use api_video::upload::UploadSpace;
use axum::Router;
use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::http::{Method, Request};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http_body_util::BodyExt as _;
use media::worker::CoverWorker;
use metrics_exporter_prometheus::PrometheusBuilder;
use model::account::token::TokenHash;
use model::cluster::{Bootstrap, Identity, NodeInfo};
use model::engine::command::{Operation, Reply, RequestId};
use model::id::{NodeId, UserId, VideoId};
use model::video::{BlobRef, Publish};
use raft::clock::SystemClock;
use raft::interface::{Consistency, Proposal};
use raft::replica::Replica;
use sha2::{Digest as _, Sha256};
use storage::blob::memory::MemoryBlobs;
use storage::directory_owner::DirectoryOwner;
use storage::log::memory::{MemoryLog, Syncing};
use storage::metadata::MemoryMetadata;
use storage::state::rocks::RocksState;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tower::ServiceExt as _;
use transport::memory::{Hub, address_of};
use transport::network::{Network as _, PeerId};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Before a session is requested again.
const PAUSE: Duration = Duration::from_millis(20);
const EPOCH: u32 = 1;
const POSITION_KEY: [u8; 32] = [7; 32];

/// How much data the node holds.
#[derive(Clone, Copy, Debug)]
pub struct Scale {
    pub users: usize,
    pub videos: usize,
    /// Number of videos that each user likes, and of users that each follows.
    pub edges: usize,
}

/// A kind of request to measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The caller's own profile, with token and position.
    User,
    /// The same with only the token, as existing apps ask: the node has to know that nothing newer is missing.
    UserByToken,
    /// The newest videos, without a token.
    Feed,
    /// The newest videos, with token and position.
    FeedWithViewer,
    /// An older page of the feed, without a token.
    OlderFeed,
    /// The videos that a user published, with token and position.
    Published,
    /// The followers of a user, with token and position.
    Followers,
    /// A like, or the removal of one, with token and position.
    Like,
    V1Like,
    /// The reads of the web app, with token and position.
    V1Me,
    V1Latest,
    V1ForYou,
    V1Following,
    V1Video,
    V1Notifications,
}

impl Kind {
    /// All kinds of reads. Other threads do a part of each write.
    pub const READS: [Self; 13] = [
        Self::User,
        Self::UserByToken,
        Self::Feed,
        Self::FeedWithViewer,
        Self::OlderFeed,
        Self::Published,
        Self::Followers,
        Self::V1Me,
        Self::V1Latest,
        Self::V1ForYou,
        Self::V1Following,
        Self::V1Video,
        Self::V1Notifications,
    ];

    /// Returns the name in the output and in `allowed.txt`.
    pub fn name(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::UserByToken => "user_by_token",
            Self::Feed => "feed",
            Self::FeedWithViewer => "feed_with_viewer",
            Self::OlderFeed => "older_feed",
            Self::Published => "published",
            Self::Followers => "followers",
            Self::Like => "like",
            Self::V1Like => "v1_like",
            Self::V1Me => "v1_me",
            Self::V1Latest => "v1_latest",
            Self::V1ForYou => "v1_for_you",
            Self::V1Following => "v1_following",
            Self::V1Video => "v1_video",
            Self::V1Notifications => "v1_notifications",
        }
    }
}

/// A node with data in it.
pub struct Served {
    pub replica: Replica,
    pub users: Vec<(UserId, TokenHash)>,
    runtime: Runtime,
    router: Router,
    tokens: Vec<String>,
    videos: Vec<VideoId>,
    /// The publish time of the video in the middle of the feed.
    middle: u64,
    position: String,
    // Dropped last.
    _dir: tempfile::TempDir,
}

impl Served {
    /// Starts a node and fills it with data.
    ///
    /// # Panics
    /// When the node does not start.
    pub fn start(scale: Scale, value_cache_bytes: usize) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("a runtime starts");
        let dir = tempfile::tempdir().expect("there is space for a directory");
        let (replica, router) = runtime.block_on(start(dir.path(), value_cache_bytes));
        let mut served = Self {
            replica,
            router,
            users: Vec::new(),
            tokens: Vec::new(),
            videos: Vec::new(),
            middle: 0,
            position: String::new(),
            runtime,
            _dir: dir,
        };
        served.fill(scale);
        served.hold_sessions();
        served
    }

    /// Sends one request and returns the length of the response's body. `round` selects the user.
    /// Never inlined, so that a profiler can measure it alone.
    ///
    /// # Panics
    /// When the response is not a success.
    #[inline(never)]
    pub fn handle(&self, kind: Kind, round: usize) -> usize {
        let request = self.request(kind, round);
        let is_v1 = request.uri().path().starts_with("/v1/");
        let responded = self.runtime.block_on(respond(&self.router, request));
        let is_success = if is_v1 {
            (kind == Kind::V1Like && responded.is_empty())
                || responded.starts_with(br#"{"items":[{"#)
                || responded.starts_with(br#"{"id":"#)
                || responded.starts_with(br#"{"user":"#)
        } else {
            responded.starts_with(br#"{"status_code":0,"#)
        };
        assert!(is_success, "{kind:?}: {responded:?}");
        responded.len()
    }

    /// Returns the token and the operation for this like.
    pub fn like(&self, user: usize, video: usize) -> (TokenHash, Operation) {
        let like = model::social::favorite::Like {
            video: self.videos[video % self.videos.len()],
        };
        (self.users[user].1, Operation::Like(like))
    }

    fn request(&self, kind: Kind, round: usize) -> Request<Body> {
        let who = round % self.users.len();
        let id = self.users[who].0;
        let token = &self.tokens[who];
        let middle = self.middle;
        // Each user likes a video, and the next time takes that back.
        let turn = round / self.users.len();
        let video = self.videos[turn / 2 % self.videos.len()];
        let path = match kind {
            Kind::User | Kind::UserByToken => format!("/douyin/user/?user_id={id}&token={token}"),
            Kind::Feed => "/douyin/feed/".to_owned(),
            Kind::FeedWithViewer => format!("/douyin/feed/?token={token}"),
            Kind::OlderFeed => format!("/douyin/feed/?latest_time={middle}"),
            Kind::Published => format!("/douyin/publish/list/?user_id={id}&token={token}"),
            Kind::Followers => {
                format!("/douyin/relation/follower/list/?user_id={id}&token={token}")
            }
            Kind::V1Me => "/v1/me".to_owned(),
            Kind::V1Latest => "/v1/feeds/latest".to_owned(),
            Kind::V1ForYou => "/v1/feeds/for-you".to_owned(),
            Kind::V1Following => "/v1/feeds/following".to_owned(),
            Kind::V1Video => format!("/v1/videos/{}", self.videos[who % self.videos.len()]),
            Kind::V1Notifications => "/v1/notifications".to_owned(),
            Kind::V1Like => format!("/v1/videos/{video}/like"),
            Kind::Like => {
                let action = 1 + turn % 2;
                format!(
                    "/douyin/favorite/action/?video_id={video}&action_type={action}&token={token}"
                )
            }
        };
        let method = match kind {
            Kind::Like => Method::POST,
            Kind::V1Like if turn.is_multiple_of(2) => Method::PUT,
            Kind::V1Like => Method::DELETE,
            _ => Method::GET,
        };
        let mut request = Request::builder().method(method);
        if path.starts_with("/v1/") {
            request = request.header("Authorization", format!("Bearer {token}"));
        }
        request = request.uri(path).header("Host", "127.0.0.1:8080");
        if !matches!(kind, Kind::Feed | Kind::OlderFeed | Kind::UserByToken) {
            request = request.header("X-Yin-Session", &self.position);
        }
        let peer = SocketAddr::from(([127, 0, 0, 1], 50_000));
        request
            .extension(ConnectInfo(peer))
            .body(Body::empty())
            .expect("a request of our own")
    }

    fn fill(&mut self, scale: Scale) {
        self.write(None, bootstrap());
        self.write(
            None,
            model::engine::level::raise(model::engine::level::LATEST),
        );
        for number in 0..scale.users {
            let secret: [u8; 32] = Sha256::digest(format!("user {number}")).into();
            let token = TokenHash(Sha256::digest(secret).into());
            let register = model::account::registration::Register::new(
                format!("user number {number}"),
                "$argon2id$v=19$m=8,t=1,p=1$c2FsdHNhbHQ$aGFzaA".to_owned(),
                token,
            );
            match self.write(None, Operation::Register(register)) {
                Reply::Registered { user } => self.users.push((user, token)),
                other => panic!("registering gave {other:?}"),
            }
            let secret = URL_SAFE_NO_PAD.encode(secret);
            self.tokens.push(format!("yin1.1.{secret}"));
        }
        for number in 0..scale.videos {
            let (_, token) = self.users[number % scale.users];
            match self.write(Some(token), publish(number)) {
                Reply::Published { video, published } => {
                    self.videos.push(video);
                    if number == scale.videos / 2 {
                        self.middle = published.0;
                    }
                }
                other => panic!("publishing gave {other:?}"),
            }
        }
        for (number, (_, token)) in self.users.clone().into_iter().enumerate() {
            for edge in 1..=scale.edges {
                let like = self.like(number, number + 7 * edge).1;
                self.write(Some(token), like);
                let user = self.users[(number + edge) % scale.users].0;
                let follow = Operation::Follow(model::social::relation::Follow { user });
                self.write(Some(token), follow);
            }
        }
    }

    /// Waits until this node holds the session of each user, as those of clients that stay here. That is possible
    /// a moment after the start, when the feature level has risen.
    fn hold_sessions(&self) {
        let holding = async {
            for (_, token) in &self.users {
                while self.is_missing(*token) {
                    let read = self.replica.read(Consistency::Token(*token), TIMEOUT);
                    read.await.expect("one node alone can read");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        };
        let held = async { tokio::time::timeout(TIMEOUT, holding).await };
        let held = self.runtime.block_on(held);
        held.expect("a node alone gets all sessions");
    }

    fn is_missing(&self, session: TokenHash) -> bool {
        let reading = self.replica.read_at_once(session);
        reading.expect("the state can be read").is_none()
    }

    fn write(&mut self, actor: Option<TokenHash>, operation: Operation) -> Reply {
        let mut request = [0; 16];
        SystemRandom.fill(&mut request);
        let proposal = Proposal {
            request: RequestId(request),
            issued: None,
            actor,
            operation,
        };
        let written = self.runtime.block_on(self.replica.write(proposal, TIMEOUT));
        let written = written.expect("one node alone can write");
        self.position = written.position.encode(&POSITION_KEY);
        written.reply
    }
}

async fn respond(router: &Router, request: Request<Body>) -> axum::body::Bytes {
    let response = router.clone().oneshot(request).await;
    let response = response.unwrap_or_else(|never| match never {});
    let body = response.into_body().collect().await;
    body.expect("the body is in memory").to_bytes()
}

async fn start(dir: &std::path::Path, value_cache_bytes: usize) -> (Replica, Router) {
    let owner = DirectoryOwner {
        cluster_id: "0123456789abcdef0123456789abcdef".to_owned(),
        node: 1,
        incarnation: [1; 16],
    };
    let options = storage::state::options::Options {
        value_cache_bytes,
        ..storage::state::options::Options::default()
    };
    let state = RocksState::create(&dir.join("state"), &owner, options).expect("a state");
    let network = Hub::new().join(PeerId(1));
    let parts = raft::options::Parts {
        network: network.clone(),
        log: Arc::new(MemoryLog::new(Syncing::AtOnce)),
        state: Arc::new(state),
        clock: Arc::new(SystemClock),
        space: None,
        metadata: Arc::new(MemoryMetadata::default()),
        start: 1,
    };
    let options = raft::options::Options::new(NodeId(1));
    let (replica, handlers) = Replica::start(options, parts).await.expect("it starts");
    network.serve(handlers);
    let bootstrapped = replica.bootstrap(address_of(PeerId(1))).await;
    bootstrapped.expect("one node alone elects itself");
    let router = router(&replica, dir);
    (replica, router)
}

fn router(replica: &Replica, dir: &std::path::Path) -> Router {
    let parts = api::NodeParts {
        cache: None,
        mailer: None,
        oidc: None,
        node: NodeId(1),
        cluster: "0123456789abcdef0123456789abcdef".to_owned(),
        replica: replica.clone(),
        blobs: Arc::new(MemoryBlobs::new(1 << 20)),
        clock: Arc::new(SystemClock),
        random: Arc::new(SystemRandom),
        blocking: Arc::new(ThreadPool),
        hashing: Arc::new(ThreadPool),
        logins: Arc::new(Tally::default()),
        cover_worker: CoverWorker::new("none", None::<&str>),
        federation: Arc::new(api::federation::client::PublicClient::default()),
        spool: dir.join("spool"),
        space: Arc::new(|| UploadSpace::UNLIMITED),
        faults: Arc::new(api_video::delivery::faults::Unchecked),
        is_bucket_usable: Arc::new(|| true),
        edge: api::edge::Edge::default(),
        on_feed: Arc::new(|_| {}),
        follows: Arc::new(|_| false),
        draining: watch::channel(false).1,
        load: api::Load::default(),
        traces: Traces::default(),
        memory: api::ApiMemory::default(),
    };
    api::router(Options::default(), parts)
        .expect("the settings make sense")
        .0
}

fn publish(number: usize) -> Operation {
    let blob = |kind: &str, content_type: &str| BlobRef {
        key: format!("{kind}/2026/11/{:032x}", number * 31),
        bytes: 1_000_000,
        sha256: Sha256::digest(format!("{kind} {number}")).into(),
        content_type: content_type.to_owned(),
    };
    Operation::Publish(Publish {
        title: format!("this is what video number {number} is called"),
        video: blob("video", "video/mp4"),
        cover: blob("cover", "image/jpeg"),
        ..Publish::default()
    })
}

fn bootstrap() -> Operation {
    Operation::Bootstrap(Bootstrap {
        identity: Identity {
            cluster_id: "0123456789abcdef0123456789abcdef".to_owned(),
            epoch: EPOCH,
            position_key: POSITION_KEY,
            ca_certificate: vec![1],
            sealed_ca_key: vec![2],
        },
        node: NodeInfo {
            incarnation: [1; 16],
            zone: String::new(),
        },
    })
}

/// Turns on logs and metrics as in a node. The log goes nowhere.
///
/// # Panics
/// When the process has them already.
pub fn observe() {
    tracing_subscriber::fmt()
        .with_env_filter("info,openraft=error")
        .with_writer(std::io::sink)
        .json()
        .flatten_event(true)
        .init();
    let recorder = PrometheusBuilder::new().install_recorder();
    recorder.expect("no other recorder is there");
}
