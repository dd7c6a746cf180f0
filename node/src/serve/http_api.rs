//! Builds the HTTP API from this node's components.
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use api::edge::Edge;
use api::edge::nodes::UrlSource;
use api::{App, Health, Load};
use api_common::runtime::{LowPriorityThreads, SystemRandom, ThreadPool};
use api_common::traces::Traces;
use api_video::delivery::cache::MediaCache;
use axum::Router;
use futures_util::future::BoxFuture;
use gossip::members::MemberList;
use jobs::{Job, Progress, Spec};
use media::worker::CoverWorker;
use model::cluster::traffic::hour_of;
use model::id::NodeId;
use raft::clock::Clock;
use raft::replica::Replica;
use tokio::sync::watch;
use yin_data::bucket::MonitoredBucket;
use yin_data::directory::MODELS;
use yin_data::disk_space::UploadDisks;

use crate::config::settings::Config;
use crate::membership::observer;
use crate::rpc::logins::ClusterLogins;
use crate::telemetry::traffic::cities::CityData;
use crate::telemetry::traffic::counter::FeedCounter;

/// The parts of the node that the API needs.
pub(crate) struct ApiDependencies {
    pub(crate) node: NodeId,
    pub(crate) cluster_id: String,
    pub(crate) config: Config,
    pub(crate) bucket: MonitoredBucket,
    pub(crate) cache: Option<MediaCache>,
    pub(crate) data: PathBuf,
    pub(crate) replica: Replica,
    pub(crate) oidc: Option<Arc<api::OidcProvider>>,
    pub(crate) logins: ClusterLogins,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) edge: Edge,
    pub(crate) members: watch::Receiver<Arc<MemberList>>,
    pub(crate) draining: watch::Receiver<bool>,
    pub(crate) load: Load,
    pub(crate) traces: Traces,
    pub(crate) cover_worker: CoverWorker,
}

/// The API, ready to serve.
pub(crate) struct HttpApi {
    pub(crate) router: Router,
    pub(crate) health: Health,
    pub(crate) feeds: Arc<FeedCounter>,
    pub(crate) app: App,
}

/// Updates the metric `yin_ready`.
pub(crate) struct UpdateReadiness {
    pub(crate) health: Health,
    pub(crate) draining: watch::Receiver<bool>,
}

impl Job for UpdateReadiness {
    fn spec(&self) -> Spec {
        Spec::every_node("readiness-metric").every(Duration::from_secs(5))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let is_ready = self.health.check().await.ready;
            metrics::gauge!("yin_ready").set(u8::from(is_ready));
            Ok(Progress::Done)
        })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.draining.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        })
    }
}

/// Connects the API with this node's parts.
pub(crate) fn build(parts: ApiDependencies) -> Result<HttpApi> {
    let disks = UploadDisks::new(&parts.data, &parts.config.storage);
    let options = parts.config.api.clone();
    let cities = CityData::find(parts.config.admin.city_data.as_deref());
    let feeds = Arc::new(FeedCounter::new(cities, hour_of(parts.clock.now())));
    let counter = Arc::clone(&feeds);
    let me = parts.node;
    let members = parts.members;
    let may_vote = parts.config.cluster.may_vote;
    let parts = api::NodeParts {
        node: parts.node,
        cluster: parts.cluster_id,
        replica: parts.replica,
        blobs: parts.bucket.blobs.clone(),
        cache: parts.cache,
        clock: parts.clock,
        random: Arc::new(SystemRandom),
        blocking: Arc::new(ThreadPool),
        hashing: Arc::new(LowPriorityThreads),
        logins: Arc::new(parts.logins),
        cover_worker: parts.cover_worker,
        mailer: parts.config.mailer()?,
        oidc: parts.oidc,
        federation: Arc::new(api::federation::client::PublicClient::default()),
        spool: parts.data.join("spool"),
        space: Arc::new(move || disks.space()),
        faults: parts.bucket.integrity.clone(),
        is_bucket_usable: Arc::new(move || {
            parts.bucket.problem().is_none() && parts.bucket.is_confirmed()
        }),
        edge: parts.edge,
        on_feed: Arc::new(move |client| counter.count(client)),
        follows: Arc::new(move |node| {
            may_vote && observer::is_namesake(&members.borrow(), me, node)
        }),
        draining: parts.draining,
        load: parts.load,
        traces: parts.traces,
        memory: parts.config.budget.api,
    };
    let (router, app) = api::router(options, parts)?;
    let health = app.health.clone();
    // Until it has read them, clients are not sent here.
    health.set_settings_revision(None);
    // Load shedding needs this. It ends with the API.
    tokio::spawn(app.waits.measure());
    Ok(HttpApi {
        router,
        health,
        feeds,
        app,
    })
}

/// Returns the URL at which clients reach this node, which listens at `http`, and where the URL comes from.
/// For a wildcard, it has the IP address of the cluster endpoint, or loopback if clients are not served there.
pub(crate) fn own_url(
    config: &Config,
    http: SocketAddr,
    cluster: SocketAddr,
) -> (String, UrlSource) {
    if let Some(url) = &config.http.advertise_url {
        return (url.clone(), UrlSource::Advertised);
    }
    if let Some(url) = &config.api.public_url {
        return (url.clone(), UrlSource::Shared);
    }
    let is_any = http.ip().is_unspecified();
    let address = if is_any && http.is_ipv4() && cluster.is_ipv6() {
        std::net::Ipv4Addr::LOCALHOST.into()
    } else if is_any {
        cluster.ip()
    } else {
        http.ip()
    };
    let scheme = if config.https.is_set() {
        "https"
    } else {
        "http"
    };
    let url = format!("{scheme}://{}", SocketAddr::new(address, http.port()));
    (url, UrlSource::Listening)
}

/// Returns why this node does not transcode, with the remedy. It is empty if the node does, or is not meant to.
pub(crate) fn transcoding_problem(config: &Config, worker: &CoverWorker) -> String {
    let program = config.media.ffmpeg.as_deref();
    if config.media.jobs_max == Some(0) || program.is_some_and(|it| it.as_os_str().is_empty()) {
        return String::new();
    }
    let of_budget = config
        .budget
        .media_problem
        .as_deref()
        .filter(|_| config.budget.media_jobs == 0);
    let mut problems = Vec::from_iter(
        of_budget
            .into_iter()
            .chain(worker.ffmpeg_problem.as_deref()),
    );
    problems.dedup();
    problems.join("; also, ")
}

/// Returns the worker that reads uploaded videos: this program again, as a sandboxed process. Looks for ffmpeg
/// and whisper.cpp.
pub(crate) async fn cover_worker(config: &Config) -> Result<CoverWorker> {
    // Unlike its path, this leads to the running build also after another has been installed.
    let mut worker = CoverWorker::new("/proc/self/exe", ["internal", "cover"]);
    let configured = config.media.ffmpeg.as_deref();
    let path = std::env::var_os("PATH");
    let path = path.unwrap_or_default();
    let data = std::path::absolute(&config.data)?;
    worker.find_ffmpeg(configured, &path).await;
    if config.budget.media_jobs == 0 && worker.ffmpeg_problem.is_none() {
        worker
            .ffmpeg_problem
            .clone_from(&config.budget.media_problem);
    }
    let models = data.join(MODELS);
    let scratch = data.join("whisper-check");
    match config.media.jobs_max {
        Some(0) => worker.whisper = Err("disabled, because `media.jobs_max` is 0".to_owned()),
        _ if config.budget.media_jobs == 0 => {
            worker.whisper = Err("the memory budget allows no media job".to_owned());
        }
        _ => {
            worker
                .find_whisper(config.media.whisper.as_deref(), &path, [&models, &scratch])
                .await;
        }
    }
    if let Some(problem) = &worker.ffmpeg_problem {
        tracing::warn!(
            problem,
            "this node cannot use ffmpeg, so it does not transcode"
        );
    }
    Ok(worker)
}
