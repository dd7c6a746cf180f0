//! Traces across three nodes, as a collector receives them and as `yin trace` shows them, including with a
//! hanging collector.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use harness::client::{Client, Login, clip, upload};
use harness::tier;
use harness::wait::{self, TIMEOUT};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Attribute;
use parking_lot::Mutex;
use prost::Message as _;
use reqwest::Method;
use reqwest::multipart::Part;
use serde_json::Value;
use tests::cluster::Cluster;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The client's own span.
const PARENT: u64 = 0xb7ad_6b71_6920_3331;
/// The trace of the requests after the collector hung.
const LATER: u128 = 1_000;
/// The trace of the last samples, and how many come before. A node keeps fewer traces.
const LAST_SAMPLE: u128 = 2_000;
const SAMPLES: usize = 1_200;
/// Requests that are sent while the collector hangs.
const REQUESTS: usize = 50;
/// Far less than a node waits for its collector, and far more than half of the requests take.
const QUICK: Duration = Duration::from_secs(1);

/// A span that a collector got.
#[derive(Clone, Debug)]
pub(crate) struct SentSpan {
    /// The number of the node that did the work.
    pub(crate) node: String,
    pub(crate) name: String,
    /// The parent's id in hexadecimal digits.
    pub(crate) parent: String,
}

/// A collector for OTLP over HTTP.
pub(crate) struct Collector {
    pub(crate) url: String,
    /// With the number of their trace.
    spans: Arc<Mutex<Vec<(u128, SentSpan)>>>,
    /// While this is true, requests get no response.
    pub(crate) hangs: watch::Sender<bool>,
}

impl Collector {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let collector = Self {
            url: format!("http://{address}"),
            spans: Arc::default(),
            hangs: watch::Sender::new(false),
        };
        let spans = Arc::clone(&collector.spans);
        let hangs = collector.hangs.subscribe();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(respond(stream, Arc::clone(&spans), hangs.clone()));
            }
        });
        collector
    }

    fn spans_of(&self, trace: u128) -> Vec<SentSpan> {
        let spans = self.spans.lock();
        let of_trace = spans.iter().filter(|(number, _)| *number == trace);
        of_trace.map(|(_, span)| span.clone()).collect()
    }
}

async fn respond(
    stream: TcpStream,
    spans: Arc<Mutex<Vec<(u128, SentSpan)>>>,
    mut hangs: watch::Receiver<bool>,
) {
    let mut stream = BufReader::new(stream);
    while let Some((path, body)) = read_request(&mut stream).await {
        assert_eq!(path, "/v1/traces");
        if hangs.wait_for(|hangs| !hangs).await.is_err() {
            return;
        }
        let request = ExportTraceServiceRequest::decode(&*body).expect("a message of OTLP");
        for resource in request.resource_spans {
            let attributes = resource.resource.expect("a resource").attributes;
            assert_eq!(text(&attributes, "service.name"), "yin");
            let node = text(&attributes, "service.instance.id");
            let sent = resource.scope_spans.into_iter().flat_map(|it| it.spans);
            let mut spans = spans.lock();
            spans.extend(sent.map(|span| {
                let trace: [u8; 16] = span.trace_id.try_into().expect("sixteen bytes");
                let parent = span.parent_span_id.iter();
                let span = SentSpan {
                    node: node.clone(),
                    name: span.name,
                    parent: parent.map(|byte| format!("{byte:02x}")).collect(),
                };
                (u128::from_be_bytes(trace), span)
            }));
        }
        let written = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
        if written.await.is_err() {
            return;
        }
    }
}

/// Reads the path and the body of a request; `None` when the connection has ended.
async fn read_request(stream: &mut BufReader<TcpStream>) -> Option<(String, Vec<u8>)> {
    let mut lines = Vec::new();
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line).await.ok()? == 0 {
            return None;
        }
        if line == "\r\n" {
            break;
        }
        lines.push(line.trim_end().to_lowercase());
    }
    let path = lines.first()?.split(' ').nth(1)?.to_owned();
    let length = lines
        .iter()
        .find_map(|it| it.strip_prefix("content-length:"));
    let mut body = vec![0; length?.trim().parse().ok()?];
    stream.read_exact(&mut body).await.ok()?;
    Some((path, body))
}

fn text(attributes: &[KeyValue], key: &str) -> String {
    let attribute = attributes.iter().find(|attribute| attribute.key == key);
    match attribute.and_then(|it| it.value.as_ref()?.value.as_ref()) {
        Some(Attribute::StringValue(text)) => text.clone(),
        other => panic!("{key} is {other:?}"),
    }
}

fn parent_header(trace: u128) -> String {
    format!("00-{trace:032x}-{PARENT:016x}-01")
}

/// Publishes a video in this trace.
async fn publish(client: &Client, login: &Login, trace: u128) {
    let part = Part::bytes(clip()).file_name("clip.mp4");
    let request = client.raw(Method::POST, "/douyin/publish/action/");
    let request = request.header("traceparent", parent_header(trace));
    let sent = request
        .multipart(upload(&login.token, "a film", part))
        .send();
    let response: Value = sent.await.expect("sent").json().await.expect("JSON");
    assert_eq!(response["status_code"], 0, "{response}");
}

/// Returns the value of a line of `/metrics`.
pub(crate) fn metric_value(metrics: &str, name: &str) -> f64 {
    let value = metrics.lines().find_map(|line| line.strip_prefix(name));
    let value = value.and_then(|value| value.trim().parse().ok());
    value.unwrap_or_else(|| panic!("no {name}: {metrics}"))
}

/// Publishes videos until the collector has a trace of all three nodes, and checks that trace. `spans_of` returns
/// what the collector has of a trace.
pub(crate) async fn trace_three_nodes(client: &Client, spans_of: impl Fn(u128) -> Vec<SentSpan>) {
    let login = client.register("anna").await;
    // On a busy machine, a node may apply a write too late for its trace.
    let mut trace = 0;
    let sent = loop {
        trace += 1;
        assert!(trace < 20, "no trace has all nodes");
        assert!(spans_of(trace).is_empty(), "it was not sent yet");
        publish(client, &login, trace).await;
        let sent = wait::until("the trace to arrive", TIMEOUT, || async {
            Some(spans_of(trace)).filter(|sent| !sent.is_empty())
        });
        let sent = sent.await;
        let applied = sent.iter().filter(|span| span.name == "apply");
        if applied.map(|it| &it.node).collect::<BTreeSet<_>>().len() == 3 {
            break sent;
        }
    };
    let names: BTreeSet<&str> = sent.iter().map(|span| span.name.as_str()).collect();
    for name in [
        "cover",
        "bucket write",
        "write",
        "forward",
        "propose",
        "sync",
    ] {
        assert!(names.contains(name), "{name}: {names:?}");
    }
    let parent = format!("{PARENT:016x}");
    let roots = sent.iter().filter(|span| span.parent == parent);
    let roots: Vec<&str> = roots.map(|span| span.name.as_str()).collect();
    assert_eq!(roots, ["POST /douyin/publish/action"]);
}

/// Requests feeds until the collector has `trace`.
async fn request_until_traced(client: &Client, collector: &Collector, trace: u128) {
    wait::until("a trace to arrive", TIMEOUT, || async {
        let request = client.raw(Method::GET, "/douyin/feed/");
        let sent = request.header("traceparent", parent_header(trace)).send();
        sent.await.expect("responded");
        (!collector.spans_of(trace).is_empty()).then_some(())
    })
    .await;
}

#[tokio::test]
async fn slow_a_trace_spans_three_nodes_and_a_collector_that_hangs_slows_no_request() {
    let collector = Collector::start().await;
    let lines = format!(
        "[trace]\nendpoint = \"{}\"\nsample_one_in = 1\n",
        collector.url
    );
    let cluster = Cluster::start_configured(3, &lines).await;
    let leader = cluster.leader().await;
    let node = &cluster.nodes[(leader + 1) % 3];
    let client = node.client();
    trace_three_nodes(&client, |trace| collector.spans_of(trace)).await;

    // Another node knows the request, too, also after many samples.
    for _ in 0..SAMPLES {
        client.get("/douyin/feed/", &[]).await;
    }
    request_until_traced(&client, &collector, LAST_SAMPLE).await;
    let shown = cluster.nodes[leader].admin("trace").expect("traces");
    let slowest = shown["slowest"].as_array().expect("a list");
    let own = cluster.nodes[leader].query("status").expect("a status");
    let is_it =
        |it: &Value| it["route"] == "/douyin/publish/action" && it["root"]["node"] != own["node"];
    assert!(slowest.iter().any(is_it), "{shown:#}");

    collector.hangs.send_replace(true);
    let mut times = Vec::new();
    for _ in 0..REQUESTS {
        let began = Instant::now();
        client.get("/douyin/feed/", &[]).await;
        times.push(began.elapsed());
    }
    times.sort_unstable();
    if tier::is_long() {
        assert!(times[REQUESTS / 2] < QUICK, "{times:?}");
    }
    wait::until("losses to be counted", TIMEOUT, || async {
        let metrics = node.admin_output("metrics").await;
        (metric_value(&metrics, "yin_traces_lost_total{reason=\"collector\"}") > 0.0).then_some(())
    })
    .await;

    collector.hangs.send_replace(false);
    request_until_traced(&client, &collector, LATER).await;
}
