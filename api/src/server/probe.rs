//! `/edge/probe`: clients measure their latency to a node, and report their measurements.
use std::collections::BTreeMap;
use std::time::Duration;

use api_common::http::address::Origin;
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::limits::rate_limit::LimitScope;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::{HeaderName, HeaderValue, StatusCode};
use model::id::NodeId;

use crate::douyin::call::{NoFields, respond};
use crate::edge::measurements::ROUND_TRIP_MAX;
use crate::edge::nodes::NodeMap;
use crate::service::app::App;
use crate::service::call::Call;

pub(crate) const PATH: &str = "/edge/probe";

/// Lets scripts of any origin read the exact times of their request.
const TIMING_ALLOW_ORIGIN: HeaderName = HeaderName::from_static("timing-allow-origin");

/// The maximum number of nodes in one report, and the bytes that they need.
const NODES_MAX: usize = 64;
const REPORT_BYTES_MAX: usize = 16 << 10;

/// `GET /edge/probe`: responds immediately, so that its latency is the round-trip time.
pub(crate) async fn probe() -> Response {
    let any = HeaderValue::from_static("*");
    (StatusCode::NO_CONTENT, [(TIMING_ALLOW_ORIGIN, any)]).into_response()
}

/// `POST /edge/probe`: takes the round trips that a client has measured, whatever its `Content-Type` says. A
/// script of another origin can send plain text without asking first.
pub(crate) async fn report(State(app): State<App>, request: Request) -> HandlerResult {
    let (head, body) = request.into_parts();
    let origin = Origin::of(&head.extensions, &head.headers, &app.parsed.proxies);
    let mut share = app.bodies.share(origin.client);
    let body = app
        .drain
        .read(&head.headers, body, REPORT_BYTES_MAX, &mut share);
    let body = body.await?;
    let call = Call::of_head(&app, &head)?;
    call.limit_address(LimitScope::WritePerAddress)?;
    let Some(client) = origin.client else {
        let reason = "the proxy in front of this node does not forward the client's address, so the report cannot be stored: tell the operator";
        return Err(ApiError::new(Code::Administration, reason));
    };
    let times = times(&body, &app.parts.edge.nodes())?;
    app.parts.edge.report(client, &times);
    respond(&NoFields {})
}

/// Reads `{"2": 12.5, "https://tokyo.yin.example": 80}`: round trips in milliseconds, by a node's id or
/// address.
fn times(body: &[u8], nodes: &NodeMap) -> Result<BTreeMap<NodeId, Duration>, ApiError> {
    let malformed = |reason: String| ApiError::new(Code::BodyMalformed, reason);
    let named: BTreeMap<String, f64> = serde_json::from_slice(body).map_err(|error| {
        malformed(format!(
            "the body must be JSON with a time in ms for each node, such as {{\"2\": 12.5}}: {error}"
        ))
    })?;
    if named.len() > NODES_MAX {
        let count = named.len();
        return Err(malformed(format!(
            "{count} nodes are too many: send the nearest {NODES_MAX}"
        )));
    }
    let most = ROUND_TRIP_MAX.as_secs_f64() * 1_000.0;
    let mut times = BTreeMap::new();
    for (name, millis) in named {
        if !(0.0..=most).contains(&millis) {
            return Err(malformed(format!(
                "{millis} is not a valid round-trip time in ms: it must be between 0 and {most}"
            )));
        }
        let found = nodes.named(&name);
        if found.is_empty() {
            let name: String = name.chars().take(100).collect();
            return Err(malformed(format!(
                "there is no node {name}: GET /edge/nearest lists ids and URLs"
            )));
        }
        let time = Duration::from_secs_f64(millis / 1_000.0);
        times.extend(found.into_iter().map(|node| (node, time)));
    }
    Ok(times)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::edge::nodes::tests::map;

    fn read(body: &str) -> Result<Vec<(u64, u128)>, String> {
        let times = times(body.as_bytes(), &map(&[(1, &[]), (2, &[])]));
        let times = times.map_err(|error| error.message)?;
        let times = times.into_iter();
        Ok(times
            .map(|(node, time)| (node.0, time.as_micros()))
            .collect())
    }

    #[test]
    fn nodes_are_named_by_id_or_address() {
        let both = r#"{"1": 12.5, "http://127.0.0.1:2/": 80}"#;
        assert_eq!(read(both), Ok(vec![(1, 12_500), (2, 80_000)]));
        assert_eq!(read("{}"), Ok(Vec::new()));
    }

    #[test]
    fn a_wrong_report_is_rejected_with_its_reason() {
        let many: Vec<String> = (0..65).map(|node| format!("\"{node}\":1")).collect();
        let many = format!("{{{}}}", many.join(","));
        for (body, message) in [
            ("", "must be JSON"),
            ("[1]", "must be JSON"),
            (r#"{"1": "near"}"#, "must be JSON"),
            (r#"{"1": -1}"#, "between 0 and 60000"),
            (r#"{"1": 60001}"#, "between 0 and 60000"),
            (r#"{"3": 1}"#, "there is no node 3"),
            (many.as_str(), "65 nodes are too many"),
        ] {
            let reason = read(body).unwrap_err();
            assert!(reason.contains(message), "{body}: {reason}");
        }
    }
}
