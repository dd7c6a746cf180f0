//! A simulated node. It has its own tokio runtime, so it can be killed, paused and restarted at any
//! point. Clients call its HTTP router as a function.
use std::future::Future;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use activitypub::key::PrivateKey;
use api::federation::outgoing::Federation;
use api::login_attempts::Tally;
use api_common::traces::Traces;
use api_video::transcode::jobs::MediaJobs;
use api_video::upload::UploadSpace;
use api_video::upload::sweeper::Sweeper;
use api_video::upload::sweeper::job::{BlobSweep, BucketStatus};
use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use jobs::purge::Purger;
use jobs::sweeps::ExpirySweep;
use jobs::{Job, Runner};
use media::worker::CoverWorker;
use model::id::NodeId;
use parking_lot::Mutex;
use raft::options::Parts;
use raft::replica::Replica;
use storage::blob::memory::MemoryBlobs;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::watch;
use tokio::time::{Instant, advance, sleep_until};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::ServiceExt;
use transport::memory::address_of;
use transport::network::{Network, PeerId};
use transport::relay::{RelayNetwork, Trust};

use super::clock::{self, WallClock};
use super::disk::Disk;
use super::network::{Net, SimTransport};
use super::peers::{self, Peers};
use super::processor::FakeProcessor;
use super::run_config::RunConfig;
use super::runtime::{InPlace, Seeded};

pub(crate) const CLUSTER: &str = "0123456789abcdef0123456789abcdef";

/// An HTTP response.
#[derive(Clone, Debug)]
pub(crate) struct HttpResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

pub(crate) type QueuedRequest = Pin<Box<dyn Future<Output = Result<HttpResponse, String>> + Send>>;
/// A node's HTTP router as a function.
pub(crate) type HttpService = Arc<dyn Fn(Request<Full<Bytes>>) -> QueuedRequest + Send + Sync>;

/// A node that has booted.
#[derive(Clone)]
pub(crate) struct Running {
    pub(crate) replica: Replica,
    pub(crate) front: HttpService,
}

/// The result of a start, once there is one.
type Booted = Arc<Mutex<Option<Result<Running, String>>>>;

/// One process of a node.
struct Incarnation {
    runtime: Runtime,
    /// When it started, by its runtime's clock and by simulated time.
    base: Instant,
    began_ms: u64,
    /// The simulated time up to which it has run.
    ran_ms: u64,
    is_paused: bool,
    booted: Booted,
}

/// Shared by all nodes.
#[derive(Clone)]
pub(crate) struct Environment {
    pub(crate) run_config: Arc<RunConfig>,
    pub(crate) net: Net,
    pub(crate) blobs: MemoryBlobs,
    /// Only in the profile `federation`.
    pub(crate) peers: Option<Arc<Peers>>,
    pub(crate) spool: PathBuf,
    pub(crate) seed: u64,
}

pub(crate) struct Host {
    pub(crate) id: u64,
    /// The address at which its next process listens.
    pub(crate) address: SocketAddr,
    pub(crate) disk: Disk,
    pub(crate) clock: Arc<WallClock>,
    environment: Environment,
    life: Option<Incarnation>,
    lives: u64,
    /// A copy of its disk from its first kill, and when that was.
    copy: Option<(Disk, u64)>,
}

impl Host {
    pub(crate) fn new(id: u64, address: SocketAddr, disk: Disk, environment: Environment) -> Self {
        Self {
            id,
            address,
            disk,
            clock: Arc::default(),
            environment,
            life: None,
            lives: 0,
            copy: None,
        }
    }

    /// The highest feature level that its current build knows.
    pub(crate) fn level(&self) -> u32 {
        self.environment.run_config.level(self.id, self.lives)
    }

    /// Returns whether it has booted and is not paused.
    pub(crate) fn is_awake(&self) -> bool {
        self.running().is_some() && self.life.as_ref().is_some_and(|life| !life.is_paused)
    }

    pub(crate) fn is_up(&self) -> bool {
        self.life.is_some()
    }

    /// Returns the replica and the HTTP router, once booted.
    pub(crate) fn running(&self) -> Option<Running> {
        self.booted()?.ok()
    }

    /// Returns why it did not boot.
    pub(crate) fn boot_error(&self) -> Option<String> {
        self.booted()?.err()
    }

    fn booted(&self) -> Option<Result<Running, String>> {
        let life = self.life.as_ref()?;
        let booted = life.booted.lock();
        booted.clone()
    }

    /// Returns when the copy of its disk was made.
    pub(crate) fn copied_ms(&self) -> Option<u64> {
        self.copy.as_ref().map(|(_, at)| *at)
    }

    /// Replaces its disk by the copy. The process must not run.
    pub(crate) fn restore(&mut self) {
        if let Some((disk, _)) = self.copy.take() {
            self.disk = disk;
        }
    }

    pub(crate) fn handle(&self) -> Option<Handle> {
        self.life.as_ref().map(|life| life.runtime.handle().clone())
    }

    /// Starts the process with the contents of the disk.
    pub(crate) fn start(&mut self) -> std::io::Result<()> {
        self.lives += 1;
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()?;
        let handle = runtime.handle().clone();
        let sim_transport = self
            .environment
            .net
            .sim_transport(self.id, self.address, handle);
        let booted = Booted::default();
        let boot = Boot {
            id: self.id,
            life: self.lives,
            disk: self.disk.clone(),
            clock: Arc::clone(&self.clock),
            environment: self.environment.clone(),
            sim_transport,
        };
        let slot = Arc::clone(&booted);
        runtime.spawn(async move {
            let done = boot.run().await;
            *slot.lock() = Some(done);
        });
        let base = {
            let _inside = runtime.enter();
            Instant::now()
        };
        self.life = Some(Incarnation {
            runtime,
            base,
            began_ms: clock::now_ms(),
            ran_ms: clock::now_ms(),
            is_paused: false,
            booted,
        });
        Ok(())
    }

    /// Lets the node run up to the current simulated time.
    pub(crate) fn run(&mut self) {
        let Some(life) = &mut self.life else {
            return;
        };
        let now = clock::now_ms();
        if life.is_paused || now <= life.ran_ms {
            return;
        }
        life.ran_ms = now;
        let until = life.base + Duration::from_millis(now - life.began_ms);
        life.runtime
            .block_on(async move { sleep_until(until).await });
    }

    /// Pauses it at any point, as SIGSTOP does.
    pub(crate) fn pause(&mut self) {
        if let Some(life) = &mut self.life {
            life.is_paused = true;
        }
    }

    /// Resumes it. Only its clocks have moved on meanwhile.
    pub(crate) fn resume(&mut self) {
        let Some(life) = &mut self.life else {
            return;
        };
        if !life.is_paused {
            return;
        }
        life.is_paused = false;
        let now = clock::now_ms();
        let missed = now - life.ran_ms;
        life.ran_ms = now;
        life.runtime
            .block_on(async move { advance(Duration::from_millis(missed)).await });
    }

    /// Ends the process at once. Only its disk remains.
    pub(crate) fn kill(&mut self, is_power_cut: bool) -> Result<(), String> {
        self.environment.net.unplug(self.id);
        // Done first, so that the last actions of the tasks have no effect.
        let left = self.disk.reborn(is_power_cut)?;
        let dead = std::mem::replace(&mut self.disk, left);
        if !is_power_cut && self.copy.is_none() {
            self.copy = Some((dead.copy()?, clock::now_ms()));
        }
        if let Some(life) = self.life.take() {
            life.booted.lock().take();
            drop(life.runtime);
        }
        Ok(())
    }
}

/// Starts the replica, the jobs and the HTTP router of a process.
struct Boot {
    id: u64,
    life: u64,
    disk: Disk,
    clock: Arc<WallClock>,
    environment: Environment,
    sim_transport: Arc<SimTransport>,
}

impl Boot {
    async fn run(self) -> Result<Running, String> {
        if let Some(corruption) = self.disk.disk_state.corruption.get() {
            return Err(corruption.clone());
        }
        for other in 1..=16 {
            self.sim_transport
                .set_address(PeerId(other), address_of(PeerId(other)));
        }
        let options = self.environment.run_config.replica(self.id, self.life);
        let round_trip_max = Duration::from_millis(options.timing.heartbeat_ms);
        let relaying = RelayNetwork::new(self.sim_transport.clone(), round_trip_max);
        let network: Arc<dyn Network> = relaying.clone();
        let parts = Parts {
            network: network.clone(),
            log: Arc::new(self.disk.log.clone()),
            state: Arc::new(self.disk.state.clone()),
            clock: Arc::clone(&self.clock) as Arc<dyn raft::clock::Clock>,
            space: None,
            metadata: Arc::new(self.disk.metadata.clone()),
            start: self.life,
        };
        let (replica, handlers) = Replica::start(options, parts)
            .await
            .map_err(|error| error.to_string())?;
        let status = replica.watch();
        relaying.set_trust(move || Trust {
            voters: status
                .borrow()
                .voters
                .iter()
                .map(|it| PeerId(it.0))
                .collect(),
            ..Trust::default()
        });
        network.serve(handlers);
        let (front, app) = self.front(&replica)?;
        self.spawn_jobs(&replica, &app);
        Ok(Running { replica, front })
    }

    /// Starts the production sweeps, purges and media jobs, with short intervals. They end with the runtime.
    fn spawn_jobs(&self, replica: &Replica, app: &api::App) {
        let purpose = format!("jobs {} {}", self.id, self.life);
        let random = Arc::new(Seeded::new(self.environment.seed, &purpose));
        let media = MediaJobs {
            node: NodeId(self.id),
            replica: replica.clone(),
            processor: Arc::new(FakeProcessor {
                blobs: self.environment.blobs.clone(),
                random: random.clone(),
                watch: self.disk.disk_state.watch.clone(),
            }),
            random: random.clone(),
            // Shorter than many jobs and most faults, so that leases are renewed and expire.
            lease: Duration::from_millis(800),
            interval: Duration::from_millis(250),
            cpus: 1,
            published: watch::channel(()).1,
        };
        let mut jobs: Vec<Box<dyn Job>> = vec![
            Box::new(ExpirySweep {
                replica: replica.clone(),
                interval: Duration::from_millis(200),
                limit: 50,
            }),
            jobs::schedule::PublishScheduled::job(replica.clone(), self.clock.clone()),
            // So few keys per step that faults and other commands interrupt purges.
            Box::new(Purger::new(replica.clone(), Duration::from_millis(250), 5)),
            Box::new(jobs::remixes::RemixReviewer {
                replica: replica.clone(),
                interval: Duration::from_millis(250),
                limit: 2,
            }),
            Box::new(BlobSweep {
                sweeper: Sweeper {
                    cluster: CLUSTER.to_owned(),
                    replica: replica.clone(),
                    blobs: Arc::new(self.environment.blobs.clone()),
                    random,
                    // No grace period, so that sweeps race with `Publish` commands.
                    age_min: Duration::ZERO,
                },
                interval: Duration::from_secs(1),
                listing_interval: Duration::from_secs(2),
                listed: None,
                bucket: watch::channel(BucketStatus::Usable).1,
                is_shared: Arc::default(),
                completed: None,
            }),
        ];
        jobs.extend(media.all(1));
        jobs.extend(api::views::jobs(app.clone(), Duration::from_millis(250)));
        let name_index = api::names::NameIndexer {
            replica: replica.clone(),
        };
        jobs.push(Box::new(name_index));
        jobs.push(Box::new(jobs::rotation::KeyRotation {
            replica: replica.clone(),
            generator: Box::new(Seeded::new(
                self.environment.seed,
                &format!("keys of {purpose}"),
            )),
        }));
        if let Some(federation) = self.federation(replica) {
            jobs.extend(federation.jobs(app));
        }
        let runner = Runner::new(replica.clone(), self.clock.clone());
        runner.spawn(jobs, &TaskTracker::new(), &CancellationToken::new());
    }

    fn federation(&self, replica: &Replica) -> Option<Federation> {
        let purpose = format!("federation {} {}", self.id, self.life);
        let peers = self.environment.peers.clone()?;
        Some(Federation {
            replica: replica.clone(),
            public_url: self.environment.run_config.api().public_url,
            client: peers,
            clock: self.clock.clone(),
            random: Arc::new(Seeded::new(self.environment.seed, &purpose)),
            blocking: Arc::new(InPlace),
            generate_key: |seed| PrivateKey::for_tests(seed[0].into()),
            timing: peers::TIMING,
        })
    }

    fn front(&self, replica: &Replica) -> Result<(HttpService, api::App), String> {
        let environment = &self.environment;
        let purpose = format!("random {} {}", self.id, self.life);
        let (router, app) = api::router(
            environment.run_config.api(),
            api::NodeParts {
                cache: None,
                mailer: None,
                oidc: None,
                node: NodeId(self.id),
                cluster: CLUSTER.to_owned(),
                replica: replica.clone(),
                blobs: Arc::new(environment.blobs.clone()),
                clock: Arc::clone(&self.clock) as Arc<dyn raft::clock::Clock>,
                random: Arc::new(Seeded::new(environment.seed, &purpose)),
                blocking: Arc::new(InPlace),
                hashing: Arc::new(InPlace),
                logins: Arc::new(Tally::default()),
                cover_worker: CoverWorker::new("/nonexistent", None::<&str>),
                federation: match environment.peers.clone() {
                    Some(peers) => peers,
                    None => Arc::new(api::federation::client::PublicClient::default()),
                },
                spool: environment.spool.clone(),
                space: Arc::new(|| UploadSpace::UNLIMITED),
                faults: Arc::new(api_video::delivery::faults::Unchecked),
                is_bucket_usable: Arc::new(|| true),
                edge: api::edge::Edge::default(),
                on_feed: Arc::new(|_| {}),
                follows: Arc::new(|_| false),
                draining: watch::channel(false).1,
                load: api::Load::default(),
                traces: Traces::default(),
                memory: memory_of(self.id),
            },
        )
        .map_err(|invalid| invalid.to_string())?;
        let front: HttpService = Arc::new(move |request| {
            let router = router.clone();
            Box::pin(async move {
                let Ok(response) = router.oneshot(request).await;
                let (head, body) = response.into_parts();
                let body = body.collect().await.map_err(|error| error.to_string())?;
                Ok(HttpResponse {
                    status: head.status,
                    headers: head.headers,
                    body: body.to_bytes(),
                })
            })
        });
        Ok((front, app))
    }
}

/// Every second node has no memory for views, so it counts them from the state when it leads.
fn memory_of(node: u64) -> api::ApiMemory {
    let mut memory = api::ApiMemory::default();
    if node.is_multiple_of(2) {
        memory.indexes = memory.indexes.with_views(0);
    }
    memory
}
