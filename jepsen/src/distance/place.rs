//! Runs the clients of one zone, in that zone's network namespace.
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use reqwest::{Method, StatusCode};
use router::Member;
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};

use crate::target::Request;
use crate::world::World;

/// Longer than any response of a healthy node, and shorter than what a node waits for a lost leader.
const RESPONSE_MAX: Duration = Duration::from_secs(4);

/// A place with clients. Their threads live in its network namespace.
pub(crate) struct Place {
    pub(crate) member: Member,
    pub(crate) zone: usize,
    /// `None` only while this is dropped.
    runtime: Option<Runtime>,
}

impl Place {
    /// Adds a place to the network.
    pub(crate) fn open(world: &Arc<World>, zone: usize) -> Result<Self> {
        let network = world
            .net
            .router()
            .context("there is no simulated network")?;
        let member = network.add_node().context("adding a client namespace")?;
        // These threads must not keep the world, whose end cleans up.
        let there = Arc::downgrade(world);
        let enter = move || {
            let world = there
                .upgrade()
                .expect("the world outlives the clients of its zones");
            let network = world.net.router().expect("it was there before");
            network.enter(member).expect("the place is in the network");
        };
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name(format!("clients-{zone}"))
            .on_thread_start(enter)
            .enable_all()
            .build()
            .context("starting threads for clients")?;
        Ok(Self {
            member,
            zone,
            runtime: Some(runtime),
        })
    }

    /// Runs `task` here, and returns its result.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let runtime = self.runtime.as_ref().expect("only a drop takes it");
        runtime.spawn(task).await.expect("clients do not panic")
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // A normal drop would wait, which is not allowed on an async thread.
            runtime.shutdown_background();
        }
    }
}

/// A response, as far as the checks read it.
#[derive(Clone, Debug)]
pub(crate) struct Reply {
    pub(crate) status: StatusCode,
    pub(crate) json: Value,
    /// `X-Yin-Session`
    pub(crate) position: Option<String>,
    /// `X-Yin-Staleness-Ms`
    pub(crate) staleness_ms: Option<u64>,
    /// When the request was sent, and how long the response took.
    pub(crate) sent: Instant,
    pub(crate) took: Duration,
}

impl Reply {
    pub(crate) fn is_done(&self) -> bool {
        self.status.is_success() && self.json["status_code"] == 0
    }
}

/// One client with its own connections. It works on the thread that calls it, so call it in [`Place::run`].
#[derive(Clone)]
pub(crate) struct ZoneClient(reqwest::Client);

impl ZoneClient {
    pub(crate) fn new() -> Result<Self> {
        let http = reqwest::Client::builder().timeout(RESPONSE_MAX).build();
        Ok(Self(http.context("creating an HTTP client")?))
    }

    /// # Errors
    /// If there was no response in time. A write may have happened.
    pub(crate) async fn get(&self, node: &str, request: &Request) -> Result<Reply> {
        self.send(Method::GET, node, request).await
    }

    pub(crate) async fn post(&self, node: &str, request: &Request) -> Result<Reply> {
        self.send(Method::POST, node, request).await
    }

    /// Sends a request that must succeed.
    pub(crate) async fn read(&self, node: &str, request: &Request) -> Result<Reply> {
        let reply = self.get(node, request).await?;
        if !reply.is_done() {
            bail!(
                "{} at {node}: {}: {}",
                request.path,
                reply.status,
                reply.json
            );
        }
        Ok(reply)
    }

    async fn send(&self, method: Method, node: &str, request: &Request) -> Result<Reply> {
        let sent = Instant::now();
        let url = format!("{node}{}", request.path);
        let mut sending = self.0.request(method, url).query(&request.query);
        for (name, value) in &request.headers {
            sending = sending.header(*name, value);
        }
        let response = sending.send().await?;
        let header = |name: &str| {
            let value = response.headers().get(name)?.to_str().ok()?;
            Some(value.to_owned())
        };
        let (status, position) = (response.status(), header("x-yin-session"));
        let staleness_ms = header("x-yin-staleness-ms").and_then(|value| value.parse().ok());
        let body = response.bytes().await?;
        Ok(Reply {
            status,
            // A response without JSON, such as a proxy's error page, has no `status_code` either.
            json: serde_json::from_slice(&body).unwrap_or(Value::Null),
            position,
            staleness_ms,
            sent,
            took: sent.elapsed(),
        })
    }
}
