//! `/healthz` and `/readyz`, for supervisors and load balancers.
use api_common::http::response::json;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use http::header::CACHE_CONTROL;
use http::{HeaderValue, StatusCode};

use crate::service::app::App;
use crate::service::health::ReadyFor;

/// `GET /healthz`: this process is alive.
pub(crate) async fn healthz() -> Response {
    (StatusCode::OK, [(CACHE_CONTROL, "no-store")], "ok\n").into_response()
}

/// `GET /readyz`: may clients be sent here?
pub(crate) async fn readyz(State(app): State<App>, requested: Query<ReadyFor>) -> Response {
    ready_or_not(app.health.check_for(*requested).await.ready)
}

/// Reports only readiness: load, failures and the leader's id would help attackers.
pub(crate) fn ready_or_not(is_ready: bool) -> Response {
    let (status, body) = if is_ready {
        (StatusCode::OK, r#"{"ready":true}"#)
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, r#"{"ready":false}"#)
    };
    let mut response = json(body);
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
