//! `yin serve`: starts and stops the components of a node in order.
mod upgrade;
mod wiring;

use std::net::SocketAddr;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use api_video::delivery::cache::MediaCache;
use api_video::upload::sweeper::Sweeper;
use gossip::Gossip;
use jobs::Runner;
use model::id::NodeId;
use raft::clock::{Clock, SystemClock};
use raft::options::Parts as ReplicaParts;
use raft::replica::Replica;
use sd_notify::NotifyState;
use storage::free_space::Reserve;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use transport::endpoint::Endpoint;
use transport::network::{Handler, Network, Service};
use transport::relay::RelayNetwork;
use yin_backup::job::Backups;
use yin_backup::peer;
use yin_backup::store::BackupAccess;
use yin_data::bucket::MonitoredBucket;
use yin_data::directory::{DataDirectory, StoredIdentity};
use yin_data::log_and_state::LogAndState;
use yin_data::open_files::OpenFiles;
use yin_data::{disk_space, media_cache, random};

use crate::acme;
use crate::admin::context::{AdminState, Departure};
use crate::admin::page::report;
use crate::admin::{availability, drain};
use crate::config::host_port::with_remedy;
use crate::config::memory_limit;
use crate::config::operators;
use crate::config::settings::Config;
use crate::membership::address::OwnAddress;
use crate::membership::admission::ClusterAdmission;
use crate::membership::observer::Observer;
use crate::membership::{bootstrap, leadership, recover};
use crate::serve::peers::{self, open_endpoint, replica_options, start_gossip};
use crate::serve::run_count::RunCount;
use crate::serve::services::ClusterServices;
use crate::serve::startup::Startup;
use crate::serve::{http_api, older_copy, operator_ports, prepare, signals, site};
use crate::telemetry::{self, log_writer};

/// How long a stopping node waits for running requests.
const DRAIN_MAX: Duration = Duration::from_secs(30);
/// The same for a node with corrupt data.
const CORRUPT_DRAIN_MAX: Duration = Duration::from_secs(3);

/// Why a node ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExitReason {
    /// An operator or the system stopped it.
    Stopped,
    /// Its data is corrupt. A new start joins again as a learner.
    Corrupt,
    /// It has another address now, its data is an older copy, or its state has halted. A new start deals with each.
    Moved,
}

/// Runs a node until it is stopped, moves to a new address, or its data turns out to be corrupt.
pub(crate) async fn run(mut config: Config) -> Result<ExitReason> {
    signals::ignore_reload_signals()?;
    let metrics = telemetry::metrics()?;
    let operator_ports = [config.admin.port(), config.pprof.port()];
    let redirects = usize::from(config.https.redirect_listen.is_some()) * acme::REDIRECT_SHARES;
    let operator_ports = operator_ports.into_iter().flatten().count() + redirects;
    let files = OpenFiles::claim((operator_ports * operators::CONNECTIONS_MAX) as u64);
    let directory = Arc::new(DataDirectory::lock(&config.data)?);
    let run_count = RunCount::begin(&directory);
    let (https, acme) = acme::open(&config, &directory)?;
    // Take the ports before bootstrapping or joining a cluster.
    let listener = config.http.listen.listen();
    let listener = listener
        .map_err(|error| with_remedy(&error, "--http-listen"))
        .with_context(|| format!("listening for clients on {}", config.http.listen))?;
    let startup = Startup::begin(listener, &config.api, files.connections, https.clone())?;
    let bounds = api::Bounds::new(&config.api, files.connections, DRAIN_MAX)?;
    let mut tasks = NodeTasks {
        backups: Backups::new(BackupAccess::of(&config.s3, &config.backup)),
        acme,
        ..NodeTasks::default()
    };
    let NodeTasks { tracker, stop, .. } = &tasks;
    acme::serve_redirects(&config, https.as_ref(), tracker, stop)?;
    let admin_state =
        operator_ports::open(&config, &directory, &startup, metrics, tracker, stop).await;
    tasks.for_admin = vec![
        report::service(&admin_state),
        availability::service(&admin_state),
    ];
    let (bucket, identity, stores) = prepare::node(&config, files, &directory, &startup).await?;
    tasks.own_address = OwnAddress::choose(&mut config.cluster, &identity);
    tasks.backups.access.moved_to = bucket.bucket.clone();
    let own_stores = stores.clone();
    let signalled = tasks.signalled.clone();
    let running = async {
        let access = &tasks.backups.access;
        if older_copy::roll_back(&directory, &identity, &stores, access, &startup).await? {
            return Ok(ExitReason::Moved);
        }
        startup.report("starting replication");
        let node =
            RunningNode::start(&config, directory, bucket, identity, stores, tasks, files).await?;
        admin_state.set_running(node.admin_context(&config, https.clone()));
        let waited = node.begin(&config, &startup).await;
        let http = HttpServer {
            listener: startup.end().await,
            bounds: bounds.with_https(https),
            admin_state,
        };
        let stopped_by = match waited {
            ControlFlow::Continue(()) => node.serve(&config, http).await,
            ControlFlow::Break(ended) => ended,
        };
        // After corruption, the process replaces itself, so nothing has to be closed in order.
        if stopped_by.is_ok() || node.stores.corruption().is_none() {
            node.stop().await;
        }
        stopped_by
    };
    let ended = exit_reason(running.await, &signalled, &own_stores);
    run_count.end(&ended);
    ended
}

/// A signal overrides a restart, and corrupt data overrides an error.
fn exit_reason(
    ended: Result<ExitReason>,
    signalled: &CancellationToken,
    stores: &LogAndState,
) -> Result<ExitReason> {
    match ended {
        Ok(ExitReason::Moved) if signalled.is_cancelled() => Ok(ExitReason::Stopped),
        Err(error) if stores.corruption().is_some() => {
            tracing::error!(
                error = format!("{error:#}"),
                "local data is corrupt; restarting to rejoin as a learner, if the cluster has other nodes"
            );
            Ok(ExitReason::Corrupt)
        }
        ended => ended,
    }
}

/// The background tasks of a node, and the signals that stop it.
#[derive(Default)]
struct NodeTasks {
    stop: CancellationToken,
    tracker: TaskTracker,
    /// Cancelled when this node was retired and has no vote any more.
    retired: CancellationToken,
    /// Cancelled by a signal to stop.
    signalled: CancellationToken,
    /// Cancelled when this node has to start again: see [`ExitReason::Moved`].
    moved: CancellationToken,
    own_address: OwnAddress,
    /// Set when an operator drains this node.
    leave: watch::Sender<Option<Departure>>,
    /// Why the cluster does not accept this node at its address.
    misplaced: watch::Sender<Option<String>>,
    backups: Backups,
    acme: Option<acme::Acme>,
    /// The services that report this node's state to other nodes, for their operators.
    for_admin: Vec<(Service, Arc<dyn Handler>)>,
}

/// What the HTTP server needs.
struct HttpServer {
    listener: TcpListener,
    bounds: api::Bounds,
    /// Gets the health checks once clients are served.
    admin_state: AdminState,
}

/// A running node.
struct RunningNode {
    identity: StoredIdentity,
    directory: Arc<DataDirectory>,
    bucket: MonitoredBucket,
    sweeper: Sweeper,
    cache: Option<MediaCache>,
    cover_worker: media::worker::CoverWorker,
    runner: Runner,
    stores: LogAndState,
    reserve: Arc<Reserve>,
    endpoint: Arc<Endpoint>,
    network: Arc<RelayNetwork>,
    replica: Replica,
    services: ClusterServices,
    gossip: Gossip,
    observer: Observer,
    oidc: Option<Arc<api::OidcProvider>>,
    clock: Arc<dyn Clock>,
    address: SocketAddr,
    started: Instant,
    load: api::Load,
    draining: watch::Sender<bool>,
    tasks: NodeTasks,
}

impl RunningNode {
    async fn start(
        config: &Config,
        directory: Arc<DataDirectory>,
        bucket: MonitoredBucket,
        identity: StoredIdentity,
        stores: LogAndState,
        tasks: NodeTasks,
        files: OpenFiles,
    ) -> Result<Self> {
        memory_limit::restrict_huge_pages(config.budget.bytes);
        let cover_worker = http_api::cover_worker(config).await?;
        let clock: Arc<dyn Clock> = Arc::new(SystemClock);
        let reserved_bytes = config.storage.disk_reserve();
        let reserve = Arc::new(Reserve::new(directory.path(), reserved_bytes));
        let endpoint = open_endpoint(config, &identity).await?;
        let network = peers::with_relays(config, &endpoint);
        let address = network.local_addr();
        peers::set_known_addresses(&*network, &identity);
        let (replica, mut handlers) = Replica::start(
            replica_options(config, &identity),
            ReplicaParts {
                network: network.clone(),
                log: stores.log.clone(),
                state: stores.state.clone(),
                clock: clock.clone(),
                space: Some(disk_space::low_space_check(&reserve)),
                metadata: directory.clone(),
                start: u64::from_ne_bytes(random::bytes()),
            },
        )
        .await?;
        let admission = ClusterAdmission {
            cluster_id: identity.cluster_id.clone(),
            replica: replica.clone(),
            network: network.clone(),
            directory: directory.clone(),
            bucket: bucket.clone(),
        };
        let services = ClusterServices::add(&mut handlers, config, &bucket, admission, &endpoint)?;
        let for_backups = peer::services(&stores, &identity.cluster_id, &tasks.backups.access);
        handlers.requests.extend(for_backups);
        handlers.requests.extend(tasks.for_admin.clone());
        peers::set_first_access(&endpoint, &stores)?;
        peers::trust_voters(&network, endpoint.clone(), &replica);
        handlers.check()?;
        network.serve(handlers);
        let gossip = start_gossip(config, &directory, network.clone()).await?;
        let observer = Observer::new(config, &identity, &replica, &gossip);
        let orphan_age = Duration::from_secs(config.api.upload.orphan_age_s);
        let sweeper = bucket.sweeper(&identity.cluster_id, &replica, orphan_age);
        bootstrap::bootstrap_cluster(&directory, &identity, &replica, address).await?;
        // Before the cluster has its join token, it would reject a new node for good.
        endpoint.set_admission(Arc::new(services.admission.clone()));
        recover::retire_former(&directory, &replica, NodeId(identity.node)).await?;
        Ok(Self {
            cache: media_cache::open(directory.path(), &config.storage, files.media).await,
            identity,
            directory,
            bucket,
            sweeper,
            cover_worker,
            oidc: config.oidc_provider()?,
            runner: Runner::new(replica.clone(), clock.clone()),
            stores,
            reserve,
            endpoint,
            network,
            replica,
            services,
            gossip,
            observer,
            clock,
            address,
            started: Instant::now(),
            load: api::Load::default(),
            draining: watch::channel(false).0,
            tasks,
        })
    }

    /// Connects this node to its peers, and waits until it may serve or has to end.
    async fn begin(&self, config: &Config, startup: &Startup) -> ControlFlow<Result<ExitReason>> {
        self.spawn_peer_jobs(config, startup.address);
        let signal = signals::signalled();
        let signalled = self.tasks.signalled.clone();
        // A task of its own: the signal must also stop a node that is about to start again.
        tokio::spawn(async move {
            signal.await;
            signalled.cancel();
        });
        self.wait_for_level(startup).await
    }

    /// Serves clients until the node has to end, then finishes running requests.
    async fn serve(&self, config: &Config, http: HttpServer) -> Result<ExitReason> {
        let http_address = http.listener.local_addr().context("the HTTP listener")?;
        if config.is_up {
            site::welcome(config, &self.directory, &self.replica, http_address).await?;
        }
        let http_api = http_api::build(self.api_dependencies(config))?;
        self.connect_to_peers(&http_api.app);
        self.spawn_jobs(config, &http_api, &http.admin_state);
        let http_stop = CancellationToken::new();
        let mut serving = self.tasks.tracker.spawn(api::serve(
            http.listener,
            http_api.router,
            http_stop.clone().cancelled_owned(),
            http.bounds.tuned_by(&http_api.app),
        ));
        http.admin_state.set_serving(&http_api.app);
        tracing::info!(
            http = %http_address,
            cluster = %self.address,
            "serving"
        );
        signals::notify(&[NotifyState::Ready, NotifyState::Status("serving")]);
        let ended = tokio::select! {
            ended = self.wait_for_end() => ended,
            ended = &mut serving => ended
                .context("the HTTP server")
                .and_then(|served| served.context("serving HTTP"))
                .map(|()| ExitReason::Stopped),
        };
        // Corrupt data gives no more responses, so there is little to wait for.
        if ended.is_err() && self.stores.corruption().is_some() {
            self.draining.send_replace(true);
            http_stop.cancel();
            // After this time the remaining requests are cut off.
            let _ = tokio::time::timeout(CORRUPT_DRAIN_MAX, serving).await;
        } else {
            // No message before a new start: a service manager that is told of a stop ends the process.
            if !matches!(ended, Ok(ExitReason::Moved)) {
                signals::notify(&[NotifyState::Stopping]);
            }
            // A node that has moved is cut off from the others until it starts again.
            let notice_s = if matches!(ended, Ok(ExitReason::Stopped)) {
                config.http.drain_s
            } else {
                0
            };
            self.drain(Duration::from_secs(notice_s), http_stop, serving)
                .await;
        }
        ended
    }

    /// Reports `draining` to load balancers and peers, and serves on during `notice`, so that they look
    /// elsewhere first. Then it hands over leadership, finishes running requests, yields its leases, and
    /// archives the log.
    async fn drain(
        &self,
        notice: Duration,
        http_stop: CancellationToken,
        serving: tokio::task::JoinHandle<std::io::Result<()>>,
    ) {
        // `yin drain` has given them time already.
        if !self.draining.send_replace(true) && !notice.is_zero() {
            tracing::info!(
                wait_s = notice.as_secs(),
                "reporting not ready; still serving requests until load balancers notice"
            );
            tokio::time::sleep(notice).await;
        }
        leadership::hand_over(&self.replica).await;
        http_stop.cancel();
        if !serving.is_finished()
            && let Ok(Err(error)) = serving.await
        {
            tracing::warn!(%error, "the HTTP server failed");
        }
        self.replica.yield_leases().await;
        self.tasks.backups.finish(&self.backup_job()).await;
        let departure = *self.tasks.leave.borrow();
        drain::finish(departure, &self.replica, NodeId(self.identity.node)).await;
    }

    async fn wait_for_end(&self) -> Result<ExitReason> {
        tokio::select! {
            () = self.tasks.signalled.cancelled() => Ok(ExitReason::Stopped),
            end = self.wait_for_exit_reason() => Ok(end),
            reason = self.replica_stopped() => Err(anyhow::anyhow!("the replica has stopped: {reason}")),
        }
    }

    /// Waits until this node has to leave: an operator drained it and load balancers had time to notice, it
    /// was retired, or it has another address.
    async fn wait_for_exit_reason(&self) -> ExitReason {
        let mut leave = self.tasks.leave.subscribe();
        tokio::select! {
            _ = leave.wait_for(Option::is_some) => {}
            () = self.tasks.moved.cancelled() => return ExitReason::Moved,
            () = self.tasks.retired.cancelled() => {
                tracing::warn!(
                    "this node was retired and is shutting down: empty its data directory to join again as \
                     a new node"
                );
                return ExitReason::Stopped;
            }
        }
        let wait = leave.borrow().unwrap_or_default().wait;
        tracing::info!(
            wait_s = wait.as_secs(),
            "draining this node at an operator's request"
        );
        self.draining.send_replace(true);
        tokio::time::sleep(wait).await;
        ExitReason::Stopped
    }

    async fn replica_stopped(&self) -> String {
        let mut status = self.replica.watch();
        match status.wait_for(|status| status.stopped.is_some()).await {
            Ok(status) => status.stopped.clone().unwrap_or_default(),
            Err(_) => "its status channel is closed".to_owned(),
        }
    }

    async fn stop(self) {
        self.tasks.stop.cancel();
        self.tasks.tracker.close();
        self.tasks.tracker.wait().await;
        self.gossip.stop().await;
        log_writer::silence_openraft();
        self.replica.stop().await;
        self.network.close().await;
        self.stores.close().await;
        tracing::info!("stopped");
    }
}
