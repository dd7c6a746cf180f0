//! Sends the availability probes. Unlike the workloads' clients, they neither avoid a failing node nor wait for it.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use checkers::availability::timeline::{PROBE_TIMEOUT_MS, Probe, Service, Span, write_body};
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::pace::Pace;
use super::stage::{User, WorkloadContext};
use crate::evidence::RunStart;
use crate::target::Target;

/// The interval of writes and reads at each node. Video is probed half as often.
const INTERVAL: Duration = Duration::from_millis(200);

pub(crate) struct Prober {
    target: Target,
    begun: RunStart,
    /// One for each node, so that session leases do not move.
    users: Vec<User>,
    video_path: String,
    /// By node, in order of completion.
    results: Mutex<Vec<Vec<Probe>>>,
}

impl Prober {
    pub(super) async fn new(stage: &WorkloadContext, begun: RunStart) -> Result<Arc<Self>> {
        let target = stage.target.clone();
        let mut users = Vec::new();
        for node in 0..target.node_count() {
            users.push(stage.user(&format!("probe-{node}")).await?);
        }
        let path = format!("/v1/videos/{}", stage.video(&users[0], "probe").await?);
        let get = || target.json(0, target.request(0, "GET", &path));
        let mut video = get().await;
        for _ in 1..super::stage::TRIES {
            if video.is_err() {
                video = get().await;
            }
        }
        let video =
            video.context("guests cannot see a new video; the setting `review` must be off")?;
        // The URL may name a load balancer or a CDN.
        let url = video["play_url"].as_str().unwrap_or_default();
        let start = url.rfind("/media/").context("the video has no play_url")?;
        Ok(Arc::new(Self {
            results: Mutex::new(vec![Vec::new(); users.len()]),
            video_path: url[start..].into(),
            target,
            begun,
            users,
        }))
    }

    /// Returns the completed probes by node name.
    pub(crate) fn results(&self) -> BTreeMap<String, Vec<Probe>> {
        let names = (0..self.users.len()).map(|node| self.target.name(node).to_owned());
        names.zip(self.results.lock().clone()).collect()
    }

    /// Returns the probes of a node that were sent at or after `from_ms`.
    pub(crate) fn since(&self, node: usize, from_ms: u64) -> Vec<Probe> {
        let results = self.results.lock();
        let recent = results[node]
            .iter()
            .rev()
            .take_while(|it| it.span.until_ms >= from_ms);
        recent
            .filter(|it| it.span.from_ms >= from_ms)
            .copied()
            .collect()
    }

    /// Waits until a new probe of each service has succeeded at each node. Returns false after `timeout`.
    pub(crate) async fn all_serve(&self, timeout: Duration) -> bool {
        let from_ms = self.begun.elapsed_ms();
        let serves = |node| {
            let probes = self.since(node, from_ms);
            let has = |service| probes.iter().any(|it| it.is_ok && it.service == service);
            Service::ALL.into_iter().all(has)
        };
        let all = || async { (0..self.users.len()).all(serves).then_some(()) };
        harness::wait::within(timeout, all).await.is_some()
    }

    /// Probes until the pace stops. The timeout bounds the number of requests in progress.
    pub(super) async fn run(self: Arc<Self>, pace: Pace) {
        let mut ticks = tokio::time::interval(INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut sent = JoinSet::new();
        for round in (0_u64..).take_while(|_| !pace.is_stopped()) {
            for service in Service::ALL {
                if service != Service::Video || round.is_multiple_of(2) {
                    for node in 0..self.users.len() {
                        sent.spawn(self.clone().probe(node, service));
                    }
                }
            }
            while let Some(ended) = sent.try_join_next() {
                ended.expect("no probe panics");
            }
            ticks.tick().await;
        }
        sent.join_all().await;
    }

    async fn probe(self: Arc<Self>, node: usize, service: Service) {
        let from_ms = self.begun.elapsed_ms();
        let token = &self.users[node].token;
        let request = |method, path| self.target.plain_request(node, method, path);
        let request = match service {
            Service::Write => request("PATCH", "/v1/me")
                .bearer_auth(token)
                .body(write_body(from_ms)),
            Service::Read => request("GET", "/v1/me").bearer_auth(token),
            Service::Video => request("GET", &self.video_path).header("range", "bytes=0-1023"),
        };
        let request = request.timeout(Duration::from_millis(PROBE_TIMEOUT_MS));
        let response = async { request.send().await?.error_for_status()?.bytes().await };
        let is_ok = response.await.is_ok();
        self.results.lock()[node].push(Probe {
            service,
            span: Span::new(from_ms, self.begun.elapsed_ms()),
            is_ok,
        });
    }
}
