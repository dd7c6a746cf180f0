//! The handlers for `/readyz` and `/metrics`. Both are available during startup.
use api::ReadyFor;
use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use serde_json::json;

use crate::admin::context::AdminState;
use crate::telemetry::process_metrics;

/// `GET /readyz`: 200 if this node is ready for clients, otherwise 503 with the reasons.
pub(crate) async fn readyz(
    State(state): State<AdminState>,
    Query(requested): Query<ReadyFor>,
) -> Response {
    match state.serving() {
        Some(health) => {
            let readiness = health.check_for(requested).await;
            respond(readiness.ready, readiness)
        }
        None => respond(
            false,
            json!({ "ready": false, "reasons": [state.startup_progress()] }),
        ),
    }
}

fn respond(is_ready: bool, body: impl Serialize) -> Response {
    let status = if is_ready {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    (status, Json(body)).into_response()
}

/// `GET /metrics`: Prometheus text.
pub(crate) async fn metrics(State(state): State<AdminState>) -> Response {
    process_metrics::update();
    if let Some(node) = state.running() {
        node.update_gauges();
        let staleness = api::staleness(&node.replica).await;
        metrics::gauge!("yin_staleness_seconds")
            .set(staleness.map_or(f64::NAN, |it| it.as_secs_f64()));
    }
    let content_type = [(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")];
    (content_type, state.metrics.render()).into_response()
}
