//! Assembles traces from all nodes.
//!
//! The node that served a request keeps its trace. Shortly after the response, it queries the other nodes
//! for their timings of the request's log entry. Requests between nodes therefore carry no trace context,
//! and older builds simply reject the query.
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use api_common::traces::{FinishedRequest, Traces};
use futures_util::future::{BoxFuture, join_all};
use gossip::members::MemberList;
use jobs::{Job, Progress, Spec};
use parking_lot::Mutex;
use raft::replica::Replica;
use reqwest::Url;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use transport::network::{HandlerFuture, Handlers, Network, PeerId, TrafficClass};
use transport::rpc::{self, Responder, Rpc};

use crate::config::operators::TraceConfig;
use crate::telemetry::traces::export::Exporter;
use crate::telemetry::traces::tree::{NodeSteps, StepInfo, Trace};

/// Queries another node for its part of traces.
const TRACES: Rpc<TraceQuery, TraceResponse, rpc::Json> =
    Rpc::new(80, TrafficClass::Bulk, "traces");

/// How long traces are kept, and how many at most: about 2 MB.
const KEEP: Duration = Duration::from_secs(600);
const KEPT_MAX: usize = 1_024;
/// The other nodes apply a write a moment after its client has the response.
const SETTLE: Duration = Duration::from_millis(250);
/// Requests whose traces are built together.
const BATCH_MAX: usize = 512;
/// How long another node may take to respond.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long a stopping node still sends traces to the collector.
const LAST_TRACES: Duration = Duration::from_secs(1);
/// How many requests of one route are shown, and how many failed ones in all.
const SLOWEST_SHOWN: usize = 2;
const FAILED_SHOWN: usize = 20;

/// A query to another node, as JSON. Newer builds may add requests, which older ones reject.
#[derive(Debug, Serialize, Deserialize)]
enum TraceQuery {
    /// What did you do for these log entries?
    Steps(Vec<u64>),
    /// Which requests failed or took long?
    Recent,
}

#[derive(Serialize)]
#[serde(untagged)]
enum TraceResponse {
    Steps(Vec<StepInfo>),
    Recent(RecentTraces),
}

/// The requests of the last ten minutes that an operator should see.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RecentTraces {
    /// The newest first.
    pub(crate) failed: Vec<Trace>,
    /// The slowest of each route, the slowest first.
    pub(crate) slowest: Vec<Trace>,
    /// Nodes that did not tell theirs.
    pub(crate) silent: Vec<u64>,
}

/// The traces of this node, and the way to those of the others. Clones share them.
#[derive(Clone)]
pub(crate) struct ClusterTraces {
    /// Takes the finished requests of the API.
    pub(crate) requests: Traces,
    finished: Arc<Mutex<Option<mpsc::Receiver<FinishedRequest>>>>,
    collector: Option<Url>,
    kept: Arc<Mutex<VecDeque<Trace>>>,
    replica: Replica,
    network: Arc<dyn Network>,
}

impl ClusterTraces {
    /// Adds the service through which other nodes request traces.
    pub(crate) fn add(
        handlers: &mut Handlers,
        config: &TraceConfig,
        replica: &Replica,
        network: &Arc<dyn Network>,
    ) -> anyhow::Result<Self> {
        let collector = config.collector()?;
        // Only a collector has a use for more than the slow and failed requests.
        let one_in = collector.as_ref().map_or(0, |_| config.sample_one_in);
        let (requests, finished) = Traces::new(one_in);
        let traces = Self {
            requests,
            finished: Arc::new(Mutex::new(Some(finished))),
            collector,
            kept: Arc::default(),
            replica: replica.clone(),
            network: network.clone(),
        };
        let service = TRACES.handler(Arc::new(traces.clone()));
        handlers.requests.push(service);
        Ok(traces)
    }

    /// Returns the job that builds traces from finished requests. Call it once.
    pub(crate) fn job(&self, members: watch::Receiver<Arc<MemberList>>) -> Box<dyn Job> {
        let exporter = self.collector.clone().map(Exporter::new);
        Box::new(BuildTraces {
            traces: self.clone(),
            members,
            finished: self.finished.lock().take().expect("this is called once"),
            batch: Vec::new(),
            exporter: exporter.map(|(exporter, sending)| (exporter, tokio::spawn(sending))),
        })
    }

    /// Returns the traces of all nodes.
    pub(crate) async fn recent(&self, members: &MemberList) -> RecentTraces {
        let query = TraceQuery::Recent;
        let requested = self.query_others::<RecentTraces>(members, &query).await;
        let mut all = self.own_recent();
        for (peer, response) in requested {
            match response {
                Ok((_, reported)) => {
                    all.failed.extend(reported.failed);
                    all.slowest.extend(reported.slowest);
                }
                Err(error) => {
                    tracing::debug!(%error, "could not fetch traces from a peer");
                    all.silent.push(peer.0);
                }
            }
        }
        RecentTraces {
            silent: all.silent,
            ..choose(all.failed.iter().chain(&all.slowest))
        }
    }

    /// Asks all living nodes what they did for the writes of these requests.
    async fn steps(&self, requests: &[FinishedRequest], members: &MemberList) -> Vec<NodeSteps> {
        let steps = requests.iter().flat_map(|request| &request.steps);
        let entries = steps.filter_map(|step| step.entry).map(|entry| entry.index);
        let mut entries: Vec<u64> = entries.collect();
        entries.sort_unstable();
        entries.dedup();
        if entries.is_empty() {
            return Vec::new();
        }
        let own = NodeSteps {
            node: self.network.me().0,
            reported: Instant::now(),
            steps: self.own_steps(&entries),
        };
        let requested = self
            .query_others(members, &TraceQuery::Steps(entries))
            .await;
        let mut all = vec![own];
        for (peer, response) in requested {
            match response {
                Ok((reported, steps)) => all.push(NodeSteps {
                    node: peer.0,
                    reported,
                    steps,
                }),
                Err(error) => tracing::debug!(%error, "could not fetch write timings from a peer"),
            }
        }
        all
    }

    /// Asks all other living nodes at once. Each response comes with the time at which it was given, which is
    /// halfway between query and response.
    async fn query_others<T: DeserializeOwned + 'static>(
        &self,
        members: &MemberList,
        query: &TraceQuery,
    ) -> Vec<(PeerId, anyhow::Result<(Instant, T)>)> {
        let me = self.network.me();
        let others = members.values().filter(|it| it.is_alive && it.peer != me);
        let others: Vec<PeerId> = others.map(|it| it.peer).collect();
        let requested = others.into_iter().map(|peer| self.query_peer(peer, query));
        let requested: Vec<_> = requested.collect();
        join_all(requested).await
    }

    async fn query_peer<T: DeserializeOwned + 'static>(
        &self,
        peer: PeerId,
        query: &TraceQuery,
    ) -> (PeerId, anyhow::Result<(Instant, T)>) {
        let began = Instant::now();
        let response = TRACES
            .returning()
            .call(&*self.network, peer, query, TIMEOUT)
            .await;
        let reported = began + began.elapsed() / 2;
        let response = response.map_err(anyhow::Error::from);
        (peer, response.map(|response| (reported, response)))
    }

    fn own_steps(&self, entries: &[u64]) -> Vec<StepInfo> {
        let mut all = Vec::new();
        for entry in entries {
            let steps = self.replica.entry_steps(*entry).into_iter();
            all.extend(steps.map(|step| StepInfo::of(*entry, step)));
        }
        all
    }

    fn own_recent(&self) -> RecentTraces {
        let mut kept = self.kept.lock();
        forget_old(&mut kept, now_us());
        choose(kept.iter())
    }

    fn keep(&self, trace: Trace) {
        let mut kept = self.kept.lock();
        kept.push_back(trace);
        forget_old(&mut kept, now_us());
    }
}

struct BuildTraces {
    traces: ClusterTraces,
    members: watch::Receiver<Arc<MemberList>>,
    finished: mpsc::Receiver<FinishedRequest>,
    batch: Vec<FinishedRequest>,
    exporter: Option<(Exporter, JoinHandle<()>)>,
}

impl Job for BuildTraces {
    fn spec(&self) -> Spec {
        Spec::every_node("build-traces")
    }

    fn work(&mut self) -> BoxFuture<'_, anyhow::Result<Progress>> {
        Box::pin(async move {
            let batch = std::mem::take(&mut self.batch);
            tokio::time::sleep(SETTLE).await;
            let members = self.members.borrow().clone();
            let steps = self.traces.steps(&batch, &members).await;
            for request in batch {
                let is_exported = request.is_exported;
                let is_shown = request.is_shown;
                let trace = Trace::new(self.traces.network.me().0, request, &steps, now_us());
                if let Some((exporter, _)) = self.exporter.as_ref().filter(|_| is_exported) {
                    exporter.send(trace.clone());
                }
                // Sampled requests would soon displace the slow and failed ones.
                if is_shown {
                    self.traces.keep(trace);
                }
            }
            Ok(Progress::Done)
        })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // The channel never closes, because `traces` holds a sender.
            self.finished.recv_many(&mut self.batch, BATCH_MAX).await;
        })
    }

    fn finish(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some((exporter, sending)) = self.exporter.take() {
                drop(exporter);
                // Traces that the collector does not accept in time are lost.
                let _ = tokio::time::timeout(LAST_TRACES, sending).await;
            }
        })
    }
}

impl Responder<TraceQuery, TraceResponse> for ClusterTraces {
    fn respond(
        &self,
        _from: PeerId,
        query: TraceQuery,
        _left: Duration,
    ) -> HandlerFuture<'_, TraceResponse> {
        Box::pin(async move {
            Ok(match query {
                TraceQuery::Steps(entries) => TraceResponse::Steps(self.own_steps(&entries)),
                TraceQuery::Recent => TraceResponse::Recent(self.own_recent()),
            })
        })
    }
}

fn forget_old(kept: &mut VecDeque<Trace>, now_us: u64) {
    let keep_us = u64::try_from(KEEP.as_micros()).expect("ten minutes");
    let is_old = |trace: &Trace| trace.began_us.saturating_add(keep_us) < now_us;
    while kept.len() > KEPT_MAX || kept.front().is_some_and(is_old) {
        kept.pop_front();
    }
}

/// Chooses what an operator should see. Registrations are always slower than likes, so each route has its own
/// slowest requests.
fn choose<'a>(traces: impl Iterator<Item = &'a Trace>) -> RecentTraces {
    let (mut failed, mut others): (Vec<&Trace>, Vec<&Trace>) =
        traces.partition(|trace| trace.is_failed());
    failed.sort_by_key(|trace| std::cmp::Reverse(trace.began_us));
    failed.truncate(FAILED_SHOWN);
    others.sort_by_key(|trace| std::cmp::Reverse(trace.busy_us()));
    let mut shown: BTreeMap<&str, usize> = BTreeMap::new();
    others.retain(|trace| {
        let count = shown.entry(&trace.route).or_default();
        *count += 1;
        *count <= SLOWEST_SHOWN
    });
    RecentTraces {
        failed: failed.into_iter().cloned().collect(),
        slowest: others.into_iter().cloned().collect(),
        silent: Vec::new(),
    }
}

/// Returns the microseconds since 1970.
fn now_us() -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    u64::try_from(now.unwrap_or_default().as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::telemetry::traces::tree::example;

    fn trace(route: &str, began_us: u64, took_us: u64, is_failed: bool) -> Trace {
        let mut trace = example();
        route.clone_into(&mut trace.route);
        trace.began_us = began_us;
        trace.root.took_us = took_us;
        trace.root.is_failed = is_failed;
        trace
    }

    #[test]
    fn operators_see_failures_and_the_slowest_of_each_route() {
        let mut traces = Vec::new();
        for number in 0..30 {
            traces.push(trace("/register", number, 500_000 + number, false));
            traces.push(trace("/like", number, 1_000 + number, false));
            traces.push(trace("/like", number, 1, true));
        }
        let seen = choose(traces.iter());
        let slowest: Vec<u64> = seen.slowest.iter().map(Trace::busy_us).collect();
        assert_eq!(slowest, [500_029, 500_028, 1_029, 1_028]);
        let failed: Vec<u64> = seen.failed.iter().map(|trace| trace.began_us).collect();
        assert_eq!(failed, (10..30).rev().collect::<Vec<u64>>());
    }

    #[test]
    fn old_traces_are_forgotten_and_so_are_too_many() {
        let minute = 60_000_000;
        let mut kept: VecDeque<Trace> = (0..20)
            .map(|number| trace("/like", number * minute, 1, false))
            .collect();
        forget_old(&mut kept, 20 * minute);
        assert_eq!(kept.len(), 10);
        kept.extend((0..KEPT_MAX).map(|_| trace("/like", 20 * minute, 1, false)));
        forget_old(&mut kept, 20 * minute);
        assert_eq!(kept.len(), KEPT_MAX);
    }
}
