//! The router of a node that is still starting: alive, but not ready.
use api_common::http::error::{ApiError, Code};
use api_common::http::route::Route;
use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use http::header::CACHE_CONTROL;
use http::{HeaderValue, Method, Uri};

use crate::server::{cors, health, middleware, routes};
use crate::v1;

/// Returns the router of a node that is still starting. Only operators learn what the node waits
/// for.
///
/// `/healthz` succeeds, so that a supervisor lets the process live. Clients get 503, and no write
/// is applied.
pub fn starting() -> Router {
    Router::new()
        .route("/healthz", get(health::healthz))
        .route("/readyz", get(|| async { health::ready_or_not(false) }))
        .fallback(unavailable)
        .layer(from_fn(add_headers))
}

async fn unavailable(method: Method, uri: Uri) -> Response {
    let error = ApiError::new(Code::Unavailable, "this node is starting: use another node");
    let mut response = error.into_response();
    let route = Route::find(routes::all(), &method, uri.path());
    routes::render_error(v1::owns(uri.path()), route, &mut response);
    response
}

async fn add_headers(request: Request, next: Next) -> Response {
    let mut response = match cors::preflight(request.method()) {
        Some(preflight) => preflight,
        None => next.run(request).await,
    };
    let is_failure = response.extensions().get::<ApiError>().is_some();
    let headers = response.headers_mut();
    cors::allow_any_origin(headers);
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if is_failure {
        let outcome = HeaderValue::from_static("not_applied");
        headers.insert(middleware::OUTCOME_HEADER, outcome);
    }
    response
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use http_body_util::BodyExt as _;
    use tower::ServiceExt as _;

    use super::*;

    #[tokio::test]
    async fn a_starting_node_lives_and_serves_nothing() {
        let router = starting();
        let send = async |path: &str| {
            let request = Request::get(path).body(Body::empty()).unwrap();
            let response = router.clone().oneshot(request).await.unwrap();
            let (head, body) = response.into_parts();
            let body = body.collect().await.unwrap().to_bytes();
            (head, String::from_utf8(body.to_vec()).unwrap())
        };
        assert_eq!(send("/healthz").await.0.status, 200);
        let (head, body) = send("/readyz").await;
        assert_eq!((head.status.as_u16(), &*body), (503, r#"{"ready":false}"#));
        let (head, body) = send("/v1/videos/1").await;
        assert!(
            head.status == 503 && body.contains(r#""name":"unavailable""#),
            "{body}"
        );
        let (head, body) = send("/douyin/feed/").await;
        assert_eq!(head.status, 503);
        assert!(body.contains("\"status_code\":5001"), "{body}");
        assert!(
            body.ends_with(r#","video_list":[],"next_time":0}"#),
            "{body}"
        );
        assert_eq!(head.headers["x-yin-outcome"], "not_applied");
        assert!(head.headers.contains_key("retry-after"));
        assert_eq!(head.headers["access-control-allow-origin"], "*");
    }
}
