//! Test nodes on an in-memory network. Each has an HTTP server on loopback, and all share one
//! bucket.
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use api::login_attempts::Tally;
use api_common::options::{Options, PasswordOptions, UploadOptions};
use api_common::runtime::{Random, SystemRandom, ThreadPool};
use api_common::traces::Traces;
use api_video::upload::UploadSpace;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use media::worker::CoverWorker;
use model::account::token::TokenHash;
use model::cluster::{Bootstrap, Identity, NodeInfo};
use model::engine::command::{Operation, RequestId};
use model::engine::level;
use model::id::NodeId;
use raft::clock::{Clock, SystemClock};
use raft::interface::{Proposal, Role, Written};
use raft::options::{DiskProbe, DiskSpace, Timing};
use raft::position::Position;
use raft::replica::Replica;
use sha2::{Digest as _, Sha256};
use storage::blob::memory::MemoryBlobs;
use storage::log::memory::{MemoryLog, Syncing};
use storage::metadata::MemoryMetadata;
use storage::state::memory::MemoryState;
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use transport::memory::{Hub, MemoryNetwork, address_of};
use transport::network::{Network, PeerId};

use super::client::Client;
use super::internet::Internet;

/// The id of every cluster in these tests.
pub(crate) const CLUSTER: &str = "0123456789abcdef0123456789abcdef";
pub(crate) const EPOCH: u32 = 1;
pub(crate) const POSITION_KEY: [u8; 32] = [7; 32];
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
pub(crate) const CONNECTIONS_MAX: usize = 256;
const GRACE: Duration = Duration::from_secs(10);

/// Settings for tests: cheap hashes, and timeouts that a machine which stalls for some seconds does not use
/// up. Tests that wait for a timeout set a shorter one.
pub(crate) fn options() -> Options {
    Options {
        password: PasswordOptions {
            memory_kib: 8,
            passes: 1,
            wait_ms: 25_000,
            ..PasswordOptions::default()
        },
        overload_wait_ms: 10_000,
        read_timeout_ms: 25_000,
        write_timeout_ms: 25_000,
        request_timeout_ms: 60_000,
        ready_timeout_ms: 10_000,
        upload: UploadOptions {
            bucket_wait_ms: 300,
            wait_ms: 25_000,
            ..UploadOptions::default()
        },
        ..Options::default()
    }
}

/// Nodes that form one cluster.
pub(crate) struct Cluster {
    pub(crate) hub: Hub,
    pub(crate) blobs: MemoryBlobs,
    pub(crate) internet: Arc<Internet>,
    pub(crate) nodes: Vec<Node>,
    /// The highest feature level that its nodes report.
    level: u32,
}

/// One node with its HTTP server.
pub(crate) struct Node {
    pub(crate) replica: Replica,
    pub(crate) network: Arc<MemoryNetwork>,
    pub(crate) log: MemoryLog,
    pub(crate) state: MemoryState,
    pub(crate) address: SocketAddr,
    pub(crate) spool: tempfile::TempDir,
    pub(crate) load: api::Load,
    pub(crate) edge: api::edge::Edge,
    pub(crate) health: api::Health,
    pub(crate) app: api::App,
    pub(crate) draining: watch::Sender<bool>,
    pub(crate) has_capacity: Arc<AtomicBool>,
    pub(crate) has_bucket: Arc<AtomicBool>,
    pub(crate) is_disk_low: Arc<AtomicBool>,
    stop: Option<oneshot::Sender<()>>,
    server: JoinHandle<std::io::Result<()>>,
}

impl Cluster {
    /// Starts one node with the settings for tests.
    pub(crate) async fn one() -> Self {
        Self::with(1, options()).await
    }

    /// Starts a cluster of `count` voters.
    pub(crate) async fn with(count: u64, options: Options) -> Self {
        Self::start(count, options, Arc::new(SystemClock), None).await
    }

    /// Like [`Cluster::one`], with the test's own clock.
    pub(crate) async fn with_clock(clock: Arc<dyn Clock>) -> Self {
        Self::start(1, options(), clock, None).await
    }

    pub(crate) async fn start(
        count: u64,
        options: Options,
        clock: Arc<dyn Clock>,
        oidc: Option<Arc<api::OidcProvider>>,
    ) -> Self {
        Self::start_at(level::LATEST, count, options, clock, oidc).await
    }

    /// Starts one node at a feature level.
    pub(crate) async fn at_level(level: u32) -> Self {
        Self::start_at(level, 1, options(), Arc::new(SystemClock), None).await
    }

    async fn start_at(
        level: u32,
        count: u64,
        options: Options,
        clock: Arc<dyn Clock>,
        oidc: Option<Arc<api::OidcProvider>>,
    ) -> Self {
        // For tests that use reqwest directly. Only the first call can install it.
        harness::client::provide_tls();
        let mut cluster = Self {
            hub: Hub::new(),
            blobs: MemoryBlobs::new(1 << 30),
            internet: Arc::default(),
            nodes: Vec::new(),
            level,
        };
        for id in 1..=count {
            let node = Node::start(id, &cluster, options.clone(), &clock, oidc.clone()).await;
            cluster.nodes.push(node);
        }
        let first = &cluster.nodes[0].replica;
        first.bootstrap(address_of(PeerId(1))).await.unwrap();
        cluster.propose(bootstrap()).await;
        cluster.propose(level::raise(level)).await;
        for id in 2..=count {
            first
                .add_learner(NodeId(id), address_of(PeerId(id)))
                .await
                .unwrap();
        }
        if count > 1 {
            first
                .set_voters((1..=count).map(NodeId).collect(), first.status().membership)
                .await
                .unwrap();
        }
        for node in &cluster.nodes {
            let mut status = node.replica.watch();
            let is_voter = |role| matches!(role, Role::Leader | Role::Voter);
            let voting = status.wait_for(|status| is_voter(status.role));
            tokio::time::timeout(TIMEOUT, voting)
                .await
                .unwrap()
                .unwrap();
        }
        cluster
    }

    pub(crate) fn first(&self) -> &Node {
        &self.nodes[0]
    }

    /// A client of the first node.
    pub(crate) fn client(&self) -> Client {
        self.nodes[0].client()
    }

    /// Cuts the network between two nodes.
    pub(crate) fn cut(&self, one: u64, other: u64) {
        self.hub.cut(PeerId(one), PeerId(other));
    }

    /// Proposes an operation that no client can request.
    pub(crate) async fn propose(&self, operation: Operation) -> Written {
        self.propose_as(None, operation).await
    }

    /// Writes as the user of `token`, without the API's validation.
    pub(crate) async fn propose_as(&self, token: Option<&str>, operation: Operation) -> Written {
        let secret = |it: &str| {
            URL_SAFE_NO_PAD
                .decode(it.rsplit('.').next().unwrap())
                .unwrap()
        };
        let mut request = [0; 16];
        Random::fill(&SystemRandom, &mut request);
        let proposal = Proposal {
            request: RequestId(request),
            issued: None,
            actor: token.map(|it| TokenHash(Sha256::digest(secret(it)).into())),
            operation,
        };
        self.nodes[0]
            .replica
            .write(proposal, TIMEOUT)
            .await
            .unwrap()
    }
}

fn upload_space(has_capacity: bool) -> UploadSpace {
    match has_capacity {
        true => UploadSpace::UNLIMITED,
        false => UploadSpace {
            spare_bytes: 0,
            is_short: true,
        },
    }
}

impl Node {
    async fn start(
        id: u64,
        cluster: &Cluster,
        options: Options,
        clock: &Arc<dyn Clock>,
        oidc: Option<Arc<api::OidcProvider>>,
    ) -> Self {
        let network = cluster.hub.join(PeerId(id));
        let log = MemoryLog::new(Syncing::AtOnce);
        let state = MemoryState::new();
        let is_disk_low = Arc::<AtomicBool>::default();
        let space = disk_probe(Arc::clone(&is_disk_low));
        let replica = start_replica(id, cluster.level, &network, &log, &state, clock, space).await;
        let spool = tempfile::tempdir().unwrap();
        let (draining, is_draining) = watch::channel(false);
        let has_capacity = Arc::new(AtomicBool::new(true));
        let capacity = Arc::clone(&has_capacity);
        let has_bucket = Arc::new(AtomicBool::new(true));
        let is_usable = Arc::clone(&has_bucket);
        let load = api::Load::default();
        let edge = api::edge::Edge::default();
        let bounds = api::Bounds::new(&options, CONNECTIONS_MAX, GRACE).unwrap();
        let parts = api::NodeParts {
            cache: None,
            mailer: None,
            oidc,
            node: NodeId(id),
            cluster: CLUSTER.to_owned(),
            replica: replica.for_clients(),
            blobs: Arc::new(cluster.blobs.clone()),
            federation: cluster.internet.clone(),
            clock: Arc::clone(clock),
            random: Arc::new(SystemRandom),
            blocking: Arc::new(ThreadPool),
            hashing: Arc::new(ThreadPool),
            logins: Arc::new(Tally::default()),
            cover_worker: CoverWorker::new(env!("CARGO_BIN_EXE_api-cover-child"), None::<&str>),
            spool: spool.path().to_owned(),
            space: Arc::new(move || upload_space(capacity.load(Ordering::Relaxed))),
            faults: Arc::new(api_video::delivery::faults::Unchecked),
            is_bucket_usable: Arc::new(move || is_usable.load(Ordering::Relaxed)),
            edge: edge.clone(),
            on_feed: Arc::new(|_| {}),
            follows: Arc::new(|_| false),
            draining: is_draining,
            load: load.clone(),
            traces: Traces::default(),
            memory: api::ApiMemory::default(),
        };
        let (router, app) = api::router(options, parts).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (stop, stopped) = oneshot::channel();
        // A node that is dropped stops as well.
        let stopped = async move { stopped.await.unwrap_or_default() };
        let server = tokio::spawn(api::serve(listener, router, stopped, bounds));
        Self {
            replica,
            network,
            log,
            state,
            address,
            spool,
            load,
            edge,
            health: app.health.clone(),
            app: app.clone(),
            draining,
            has_capacity,
            has_bucket,
            is_disk_low,
            stop: Some(stop),
            server,
        }
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    pub(crate) fn client(&self) -> Client {
        Client::new(&self.url(""))
    }

    pub(crate) fn client_from(&self, address: IpAddr) -> Client {
        Client::from(&self.url(""), Some(address))
    }

    /// Begins a graceful stop; the returned handle ends with it.
    pub(crate) fn stop(&mut self) -> &mut JoinHandle<std::io::Result<()>> {
        drop(self.stop.take());
        &mut self.server
    }

    /// Uploads on this node's disk.
    pub(crate) fn spooled(&self) -> usize {
        std::fs::read_dir(self.spool.path()).unwrap().count()
    }

    /// A position as this cluster encodes it.
    pub(crate) fn position(&self, epoch: u32, index: u64) -> String {
        Position { epoch, index }.encode(&POSITION_KEY)
    }
}

fn disk_probe(is_low: Arc<AtomicBool>) -> DiskProbe {
    Arc::new(move || match is_low.load(Ordering::Relaxed) {
        true => DiskSpace::Low,
        false => DiskSpace::Sufficient,
    })
}

async fn start_replica(
    id: u64,
    level: u32,
    network: &Arc<MemoryNetwork>,
    log: &MemoryLog,
    state: &MemoryState,
    clock: &Arc<dyn Clock>,
    space: DiskProbe,
) -> Replica {
    let parts = raft::options::Parts {
        network: network.clone(),
        log: Arc::new(log.clone()),
        state: Arc::new(state.clone()),
        clock: Arc::clone(clock),
        space: Some(space),
        metadata: Arc::new(MemoryMetadata::default()),
        start: 1,
    };
    let options = raft::options::Options {
        // A busy machine must not cause an election.
        timing: Timing {
            election_min_ms: 1_500,
            election_max_ms: 3_000,
            ..Timing::lan()
        },
        level,
        ..raft::options::Options::new(NodeId(id))
    };
    let (replica, handlers) = Replica::start(options, parts).await.unwrap();
    network.serve(handlers);
    replica
}

fn bootstrap() -> Operation {
    Operation::Bootstrap(Bootstrap {
        identity: Identity {
            cluster_id: CLUSTER.to_owned(),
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
