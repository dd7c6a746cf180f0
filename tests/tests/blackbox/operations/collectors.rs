//! Traces in the real OpenTelemetry Collector, and the latency and memory of a node whose collector is down
//! or hangs.
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use harness::client::expect_response;
use harness::cluster::Node;
use harness::ports::free_address;
use harness::process::{Process, path};
use harness::wait::{self, TIMEOUT};
use serde_json::Value;
use tempfile::TempDir;
use tests::cluster::Cluster;

use crate::operations::monitoring;
use crate::operations::traces::{Collector, SentSpan, metric_value, trace_three_nodes};

/// How often each node is requested one median.
const TIMED: usize = 300;
/// A node with a bad collector may take so much of the time of a node without one. Medians of the same node differ
/// by some hundredths.
const TIME_MAX: f64 = 1.1;
/// A busy machine may disturb a measurement, but not each one.
const TRIES: usize = 5;
/// More requests than traces can wait anywhere in a node. If each of them left 1 KiB behind, that would be more than
/// [`GROWTH_MAX`].
const FLOOD: usize = 12_000;
const FLOOD_CONNECTIONS: usize = 16;
const GROWTH_MAX: u64 = 8 << 20;

/// The OpenTelemetry Collector. It writes what it gets to a file, a JSON object a line.
struct OtelCollector {
    url: String,
    traces: PathBuf,
    _process: Process,
    _folder: TempDir,
}

impl OtelCollector {
    async fn start(program: &Path) -> Self {
        let folder = tempfile::tempdir().expect("a directory");
        let address = free_address().expect("a free port");
        let traces = folder.path().join("traces.jsonl");
        let config = folder.path().join("collector.yaml");
        let text = format!(
            "receivers: {{ otlp: {{ protocols: {{ http: {{ endpoint: \"{address}\" }} }} }} }}\n\
             exporters: {{ file: {{ path: {traces:?}, flush_interval: 100ms }} }}\n\
             service:\n  \
               telemetry: {{ metrics: {{ level: none }} }}\n  \
               pipelines: {{ traces: {{ receivers: [otlp], exporters: [file] }} }}\n"
        );
        std::fs::write(&config, text).expect("written");
        let mut command = Command::new(program);
        command.args(["--config", path(&config)]);
        let process = Process::start(command, &folder.path().join("collector.log"));
        let mut process = process.expect("it can be started");
        process.listening(address).await.expect("it listens");
        Self {
            url: format!("http://{address}"),
            traces,
            _process: process,
            _folder: folder,
        }
    }

    fn spans_of(&self, trace: u128) -> Vec<SentSpan> {
        let text = std::fs::read_to_string(&self.traces).expect("a file");
        // The last line may still be written.
        let lines = text.lines().map(serde_json::from_str::<Value>);
        let id = format!("{trace:032x}");
        let mut spans = Vec::new();
        for line in lines.filter_map(Result::ok) {
            for resource in list(&line["resourceSpans"]) {
                let mut attributes = list(&resource["resource"]["attributes"]);
                let node = attributes.find(|it| it["key"] == "service.instance.id");
                let node = node.map_or_else(String::new, |it| text_of(&it["value"]["stringValue"]));
                let sent = list(&resource["scopeSpans"]).flat_map(|scope| list(&scope["spans"]));
                let of_trace = sent.filter(|span| span["traceId"] == id.as_str());
                spans.extend(of_trace.map(|span| SentSpan {
                    node: node.clone(),
                    name: text_of(&span["name"]),
                    parent: text_of(&span["parentSpanId"]),
                }));
            }
        }
        spans
    }
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text_of(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

#[tokio::test]
#[ignore = "long: compiles the collector with Go"]
async fn the_opentelemetry_collector_gets_one_trace_of_three_nodes() {
    let Some(tools) = monitoring::tools(&["otel-collector"]).await else {
        return;
    };
    let program = tools.join("otel-collector");
    let collector = OtelCollector::start(&program).await;
    // These requests are marked as sampled. Of others, the collector gets one in a hundred.
    let lines = format!("[trace]\nendpoint = {:?}\n", collector.url);
    let cluster = Cluster::start_configured(3, &lines).await;
    let leader = cluster.leader().await;
    let client = cluster.nodes[(leader + 1) % 3].client();
    trace_three_nodes(&client, |trace| collector.spans_of(trace)).await;
}

/// Queries all nodes in turn, for a feed and for a write. Returns the medians of each node, in this order.
async fn medians(nodes: &[&Node], round: usize) -> Vec<[Duration; 2]> {
    let mut sides = Vec::new();
    for node in nodes {
        let client = node.client();
        let fan = client.register(&format!("fan{round}")).await;
        let star = client.register(&format!("star{round}")).await.id;
        sides.push((client, fan, star, [Vec::new(), Vec::new()]));
    }
    for number in 0..TIMED {
        for (client, fan, star, times) in &mut sides {
            let began = Instant::now();
            client.get("/douyin/feed/", &[]).await;
            times[0].push(began.elapsed());
            let began = Instant::now();
            let followed = client.follow(fan, *star, number % 2 == 0).await;
            times[1].push(began.elapsed());
            expect_response("a follow", followed);
        }
    }
    let medians = sides.into_iter().map(|(.., times)| {
        times.map(|mut times| {
            times.sort_unstable();
            times[TIMED / 2]
        })
    });
    medians.collect()
}

/// Returns whether the first node, which has no collector, is no faster than the others.
fn are_as_fast(medians: &[[Duration; 2]]) -> bool {
    let of_first = medians[0].map(|it| it.as_secs_f64() * TIME_MAX);
    let mut others = medians[1..].iter();
    others.all(|it| (0..2).all(|kind| it[kind].as_secs_f64() <= of_first[kind]))
}

/// Sends [`FLOOD`] requests, and returns the memory of the node after them.
async fn flood(node: &Node) -> u64 {
    let client = node.client();
    let connections = (0..FLOOD_CONNECTIONS).map(|_| async {
        for _ in 0..FLOOD / FLOOD_CONNECTIONS {
            client.get("/douyin/feed/", &[]).await;
        }
    });
    join_all(connections).await;
    let process = node.process.as_ref().expect("it runs");
    process.memory().await.expect("it runs")
}

/// Returns how many traces this node has lost on their way to the collector.
async fn lost_traces(node: &Node) -> f64 {
    let metrics = node.admin_output("metrics").await;
    let names = [
        "yin_traces_lost_total{reason=\"collector\"}",
        "yin_traces_lost_total{reason=\"queue\"}",
        "yin_http_traces_dropped_total",
    ];
    names.iter().map(|name| metric_value(&metrics, name)).sum()
}

#[tokio::test]
#[ignore = "long: measures latency and memory"]
async fn a_dead_or_hanging_collector_costs_neither_time_nor_memory() {
    let collector = Collector::start().await;
    collector.hangs.send_replace(true);
    let nothing = format!("http://{}", free_address().expect("a free port"));
    // Each request leaves a trace if the node has a collector.
    let cluster = Cluster::start_configured(1, "[trace]\nsample_one_in = 1\n").await;
    let flags = ["--trace-endpoint", &nothing];
    let dead = cluster.found_beside("dead", &flags).await;
    let flags = ["--trace-endpoint", &collector.url];
    let hanging = cluster.found_beside("hanging", &flags).await;

    for round in 1.. {
        let nodes = [&cluster.nodes[0], &dead, &hanging];
        let medians = medians(&nodes, round).await;
        println!(
            "feed and follow without a collector, with a dead one, with a hanging one: {medians:?}"
        );
        if are_as_fast(&medians) {
            break;
        }
        assert!(round < TRIES, "requests wait for the collector");
    }

    for (name, node) in [("dead", &dead), ("hanging", &hanging)] {
        // The first ones fill the queues.
        let full = flood(node).await;
        let again = flood(node).await;
        println!("{name}: {full} bytes after {FLOOD} requests, {again} after twice as many");
        assert!(again < full + GROWTH_MAX, "{name}: {full}, then {again}");
        let all = 2.0 * FLOOD as f64;
        wait::until("each lost trace to be counted", TIMEOUT, || async {
            (lost_traces(node).await >= all).then_some(())
        })
        .await;
    }
}
