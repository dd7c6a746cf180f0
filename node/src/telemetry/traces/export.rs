//! Exports traces to a collector with OTLP over HTTP.
//!
//! Requests never wait for the export. While the collector is busy or down, one batch waits for it. Traces that do
//! not fit into the queue meanwhile are dropped and counted.
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::anyhow;
use api_common::http::outgoing::retry_after;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Limited};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span as WireSpan, Status};
use prost::Message as _;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, Url};
use tokio::sync::mpsc;
use yin_data::random;

use crate::telemetry::traces::tree::{Span, Trace};

/// Traces that may wait for the collector. Further ones are lost.
const WAITING_MAX: usize = 2_048;
/// Traces in one request.
const BATCH_MAX: usize = 256;
/// How long the collector may take for one request.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The first and the longest pause before a retry, unless the collector names one.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// After this many such pauses, about three minutes, a batch is lost. It may itself be what fails.
const RETRIES_MAX: u32 = 10;
/// The longest `Retry-After` that is obeyed.
const RETRY_AFTER_MAX: Duration = Duration::from_hours(1);
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// What became of one request. See "OTLP/HTTP Response" in the protocol's specification.
enum Export {
    /// The number of rejected spans, with the collector's reason or warning, which may be empty.
    Accepted(u64, String),
    /// The same request may succeed later, after the delay if the collector has named one.
    Deferred(anyhow::Error, Option<Duration>),
    Rejected(anyhow::Error),
}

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
    let mut has_warned = false;
    while waiting.recv_many(&mut batch, BATCH_MAX).await > 0 {
        let count = batch.len() as u64;
        let message = request(&batch);
        let scopes = message.resource_spans.iter().flat_map(|it| &it.scope_spans);
        let spans = scopes.map(|it| it.spans.len() as u64).sum::<u64>();
        let body = Bytes::from(message.encode_to_vec());
        batch.clear();
        let mut pause = PAUSE_MIN;
        let mut retries = 0..RETRIES_MAX;
        let lost = loop {
            let export = post(&client, &collector, body.clone()).await;
            report(&export, &mut has_warned);
            match export {
                // The collector does not say which traces lack spans.
                Export::Accepted(rejected, _) => {
                    break (count * rejected.min(spans)).div_ceil(spans.max(1));
                }
                Export::Rejected(_) => break count,
                Export::Deferred(..) if waiting.is_closed() => return,
                Export::Deferred(_, None) if retries.next().is_none() => break count,
                Export::Deferred(_, delay) => {
                    tokio::time::sleep(
                        delay.map_or(pause, |it| it.clamp(PAUSE_MIN, RETRY_AFTER_MAX)),
                    )
                    .await;
                    pause = PAUSE_MAX.min(2 * pause);
                }
            }
        };
        metrics::counter!("yin_traces_sent_total").increment(count - lost);
        metrics::counter!("yin_traces_lost_total", "reason" => "collector").increment(lost);
    }
}

async fn post(client: &Client, collector: &Url, body: Bytes) -> Export {
    let request = client.post(collector.clone()).body(body);
    let response = match request
        .header(CONTENT_TYPE, "application/x-protobuf")
        .send()
        .await
    {
        Ok(response) => response,
        // The URL may have a key in its query.
        Err(error) => {
            // A collector that is merely slow would store each retry again.
            let may_have_arrived = error.is_timeout();
            let error = anyhow::Error::from(error.without_url()).context("check trace.endpoint");
            return match may_have_arrived {
                true => Export::Rejected(error),
                false => Export::Deferred(error, None),
            };
        }
    };
    let status = response.status();
    match status.as_u16() {
        200..300 => {}
        429 | 502..=504 => {
            let error = anyhow!("the collector is busy or unavailable ({status})");
            return Export::Deferred(error, retry_after(response.headers()));
        }
        _ => {
            return Export::Rejected(anyhow!(
                "the collector responded with {status}: check trace.endpoint"
            ));
        }
    }
    let body = Limited::new(reqwest::Body::from(response), RESPONSE_BYTES_MAX)
        .collect()
        .await;
    // Some collectors respond with other contents, which report no rejection.
    let decoded = body
        .ok()
        .and_then(|it| ExportTraceServiceResponse::decode(it.to_bytes()).ok());
    let partial = decoded
        .and_then(|it| it.partial_success)
        .unwrap_or_default();
    Export::Accepted(
        partial.rejected_spans.try_into().unwrap_or(0),
        partial.error_message,
    )
}

/// Logs the first problem of a series, and its end.
fn report(export: &Export, has_warned: &mut bool) {
    let problem = match export {
        Export::Accepted(0, reason) if reason.is_empty() => None,
        Export::Accepted(rejected, reason) => Some(format!(
            "the collector rejected {rejected} spans: {reason:.1000}"
        )),
        Export::Deferred(error, _) | Export::Rejected(error) => Some(format!("{error:#}")),
    };
    match (std::mem::replace(has_warned, problem.is_some()), problem) {
        (false, Some(error)) => {
            tracing::warn!(error, "could not export traces; requests are not affected");
        }
        (true, None) => tracing::info!("the collector accepts traces again"),
        _ => {}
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
