//! Exports traces to a collector with OTLP over HTTP.
//!
//! Requests never wait for the export. If the collector is slow or down, traces are dropped and counted.
use std::collections::BTreeMap;
use std::time::Duration;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span as WireSpan, Status};
use prost::Message as _;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, Response, Url};
use tokio::sync::mpsc;
use yin_data::random;

use crate::telemetry::traces::tree::{Span, Trace};

/// Traces that may wait for the collector. Further ones are lost.
const WAITING_MAX: usize = 2_048;
/// Traces in one request.
const BATCH_MAX: usize = 256;
/// How long the collector may take for one request.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The way to the collector.
#[derive(Debug)]
pub(crate) struct Exporter(mpsc::Sender<Trace>);

impl Exporter {
    /// Returns the exporter, and the work that sends what it gets, until it is dropped.
    pub(crate) fn new(collector: Url) -> (Self, impl Future<Output = ()> + Send) {
        let (sender, waiting) = mpsc::channel(WAITING_MAX);
        (Self(sender), send_all(collector, waiting))
    }

    /// Sends a trace later, unless too many wait.
    pub(crate) fn send(&self, trace: Trace) {
        if self.0.try_send(trace).is_err() {
            metrics::counter!("yin_traces_lost_total", "reason" => "queue").increment(1);
        }
    }
}

async fn send_all(collector: Url, mut waiting: mpsc::Receiver<Trace>) {
    let client = match Client::builder().timeout(TIMEOUT).build() {
        Ok(client) => client,
        Err(error) => {
            tracing::error!(%error, "could not create the client for the trace collector");
            return;
        }
    };
    let mut batch = Vec::new();
    let mut is_away = false;
    while waiting.recv_many(&mut batch, BATCH_MAX).await > 0 {
        let count = u64::try_from(batch.len()).unwrap_or(u64::MAX);
        let body = request(&batch).encode_to_vec();
        batch.clear();
        let requested = client.post(collector.clone()).body(body);
        let requested = requested
            .header(CONTENT_TYPE, "application/x-protobuf")
            .send();
        match requested.await.and_then(Response::error_for_status) {
            Ok(_) => {
                metrics::counter!("yin_traces_sent_total").increment(count);
                if std::mem::take(&mut is_away) {
                    tracing::info!("the collector accepts traces again");
                }
            }
            Err(error) => {
                metrics::counter!("yin_traces_lost_total", "reason" => "collector")
                    .increment(count);
                if !std::mem::replace(&mut is_away, true) {
                    // The URL may have a key in its query.
                    let error = anyhow::Error::from(error.without_url());
                    tracing::warn!(
                        error = format!("{error:#}"),
                        "could not export traces: check trace.endpoint; requests are not affected"
                    );
                }
            }
        }
    }
}

/// Returns the message for these traces. Spans are listed by the node that did the work.
fn request(traces: &[Trace]) -> ExportTraceServiceRequest {
    let mut nodes = BTreeMap::new();
    for trace in traces {
        let id = u128::from_str_radix(&trace.trace_id, 16).unwrap_or_default();
        let parent = trace.parent_id.as_deref();
        let parent = parent.and_then(|parent| u64::from_str_radix(parent, 16).ok());
        let parent = parent.map_or_else(Vec::new, |parent| parent.to_be_bytes().to_vec());
        let mut root = wire(trace, id, &trace.root, parent, &mut nodes);
        root.kind = SpanKind::Server.into();
        root.attributes = vec![
            text("http.request.method", &trace.method),
            text("http.route", &trace.route),
            number("http.response.status_code", trace.status.into()),
            number("yin.status_code", trace.code.into()),
            text("yin.request_id", &trace.request_id),
        ];
        nodes.entry(trace.root.node).or_default().push(root);
    }
    let resource_spans = nodes.into_iter().map(|(node, spans)| ResourceSpans {
        resource: Some(Resource {
            attributes: vec![
                text("service.name", "yin"),
                text("service.instance.id", &node.to_string()),
            ],
            ..Resource::default()
        }),
        scope_spans: vec![ScopeSpans {
            scope: Some(InstrumentationScope {
                name: "yin".to_owned(),
                version: env!("CARGO_PKG_VERSION").to_owned(),
                ..InstrumentationScope::default()
            }),
            spans,
            ..ScopeSpans::default()
        }],
        ..ResourceSpans::default()
    });
    ExportTraceServiceRequest {
        resource_spans: resource_spans.collect(),
    }
}

/// Converts a span, and puts its children into `nodes`.
fn wire(
    trace: &Trace,
    trace_id: u128,
    span: &Span,
    parent_span_id: Vec<u8>,
    nodes: &mut BTreeMap<u64, Vec<WireSpan>>,
) -> WireSpan {
    let id = match span.id {
        0 => random::bytes::<8>(),
        known => known.to_be_bytes(),
    };
    for child in &span.children {
        let child_span = wire(trace, trace_id, child, id.to_vec(), nodes);
        nodes.entry(child.node).or_default().push(child_span);
    }
    let began_us = trace.began_us.saturating_add_signed(span.after_us);
    let is_requesting = span.id != 0 || span.name == "forward";
    let kind = if is_requesting {
        SpanKind::Client
    } else {
        SpanKind::Internal
    };
    WireSpan {
        trace_id: trace_id.to_be_bytes().to_vec(),
        span_id: id.to_vec(),
        parent_span_id,
        name: span.name.clone(),
        kind: kind.into(),
        start_time_unix_nano: began_us.saturating_mul(1_000),
        end_time_unix_nano: began_us.saturating_add(span.took_us).saturating_mul(1_000),
        status: span.is_failed.then(|| Status {
            code: StatusCode::Error.into(),
            ..Status::default()
        }),
        ..WireSpan::default()
    }
}

fn text(key: &str, value: &str) -> KeyValue {
    attribute(key, Value::StringValue(value.to_owned()))
}

fn number(key: &str, value: i64) -> KeyValue {
    attribute(key, Value::IntValue(value))
}

fn attribute(key: &str, value: Value) -> KeyValue {
    KeyValue {
        key: key.to_owned(),
        value: Some(AnyValue { value: Some(value) }),
        ..KeyValue::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::telemetry::traces::tree::example;

    #[test]
    fn a_collector_gets_one_trace_with_the_spans_of_each_node() {
        let sent = request(&[example()]);
        let spans = |at: usize| &sent.resource_spans[at].scope_spans[0].spans;
        let names = |at| -> Vec<&str> { spans(at).iter().map(|it| it.name.as_str()).collect() };
        assert_eq!(names(0), ["wait", "sync", "propose", "apply"]);
        let root = "POST /douyin/favorite/action/";
        assert_eq!(names(1), ["sync", "forward", "apply", "write", root]);
        assert_eq!(names(2), ["sync", "apply"]);
        let all: Vec<&WireSpan> = (0..3).flat_map(spans).collect();
        assert!(
            all.iter()
                .all(|span| span.trace_id == 0xabc_u128.to_be_bytes())
        );
        let root = all.iter().find(|span| span.name == root).unwrap();
        assert_eq!(root.parent_span_id, 0xdef_u64.to_be_bytes());
        let took = root.end_time_unix_nano - root.start_time_unix_nano;
        assert_eq!(took, 25_000_000);
        // Each other span has a parent in the trace.
        for span in all.iter().filter(|span| span.name != root.name) {
            let parent = |it: &&&WireSpan| it.span_id == span.parent_span_id;
            assert_eq!(all.iter().filter(parent).count(), 1, "{}", span.name);
        }
    }
}
