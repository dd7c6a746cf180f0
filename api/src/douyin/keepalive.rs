//! Keeps slow responses alive. Many HTTP clients time out after a few seconds without data, so a slow response
//! begins with spaces, which JSON allows.
use std::convert::Infallible;
use std::time::Duration;

use api_common::http::error::{ApiError, HandlerResult};
use api_common::http::response::{Unbuffered, json};
use api_common::http::route::Route;
use api_common::http::trace::RequestTrace;
use axum::body::Body;
use bytes::Bytes;
use futures_util::stream;
use http::{HeaderName, HeaderValue};
use tokio::time;

use crate::douyin::wire;

/// httpx gives up after 5 s, `OkHttp` after 10 s.
const SPACE_EVERY: Duration = Duration::from_secs(3);

/// Returns the JSON text `body` if it is ready within a few seconds. Otherwise begins the response, and sends a
/// space periodically until the body is ready.
///
/// An error after the response has begun has HTTP status 200.
pub(crate) async fn with_keepalive(
    body: impl Future<Output = Result<Bytes, ApiError>> + Send + 'static,
    trace: &RequestTrace,
) -> HandlerResult {
    let mut body = Box::pin(body);
    if let Ok(body) = time::timeout(SPACE_EVERY, &mut body).await {
        return body.map(json);
    }
    trace.waited(SPACE_EVERY);
    let route = trace.steps().route;
    let pieces = stream::unfold(Some(body), move |body| async move {
        let mut body = body?;
        let (piece, rest) = match time::timeout(SPACE_EVERY, &mut body).await {
            Ok(Ok(body)) => (body, None),
            Ok(Err(error)) => (late_error(&error, route), None),
            Err(_) => (SPACE, Some(body)),
        };
        Some((Ok::<_, Infallible>(piece), rest))
    });
    let start = stream::once(std::future::ready(Ok(SPACE)));
    let pieces = futures_util::StreamExt::chain(start, pieces);
    let mut response = json(Body::from_stream(pieces));
    response.extensions_mut().insert(Unbuffered);
    // nginx would buffer the spaces.
    let name = HeaderName::from_static("x-accel-buffering");
    let value = HeaderValue::from_static("no");
    response.headers_mut().insert(name, value);
    Ok(response)
}

const SPACE: Bytes = Bytes::from_static(b" ");

/// Returns the body for an error, and counts it. The middleware saw only how the response began.
fn late_error(error: &ApiError, route: Option<&'static Route>) -> Bytes {
    let (path, members) = route.map_or(("unknown", ""), |it| (it.path, it.error_members));
    let code = error.code.number().to_string();
    metrics::counter!("yin_http_failures_total", "route" => path, "code" => code).increment(1);
    wire::error_body(error.code, &error.message, members).into()
}

#[cfg(test)]
mod tests {
    use api_common::http::error::Code;
    use api_common::traces::TraceOrigin;
    use http::StatusCode;
    use http_body_util::BodyExt;

    use super::*;

    async fn text(body: Result<Bytes, ApiError>, after_s: u64) -> String {
        let body = async move {
            time::sleep(Duration::from_secs(after_s)).await;
            body
        };
        let mut routes = crate::douyin::routes().into_iter().map(|row| row.route);
        let chat = routes.find(|route| route.path == "/douyin/message/chat");
        let chat = chat.map(|route| &*Box::leak(Box::new(route)));
        let trace = RequestTrace::new(std::time::Instant::now(), TraceOrigin::default(), chat);
        let response = with_keepalive(body, &trace).await;
        let response = response.unwrap();
        assert_eq!(response.status(), StatusCode::OK);
        let body = response.into_body().collect().await.unwrap().to_bytes();
        String::from_utf8(body.to_vec()).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_response_begins_with_spaces() {
        let body = || Ok(Bytes::from("{}"));
        assert_eq!(text(body(), 1).await, "{}");
        assert_eq!(text(body(), 10).await, "   {}");
        let late = text(Err(Code::Stopped.into()), 4).await;
        assert!(late.starts_with(r#" {"status_code":5003"#), "{late}");
        assert!(late.ends_with(r#","message_list":[]}"#), "{late}");
    }

    #[tokio::test(start_paused = true)]
    async fn no_client_waits_five_seconds_for_a_byte() {
        let never = std::future::pending();
        let trace = RequestTrace::default();
        let response = with_keepalive(never, &trace);
        let response = time::timeout(Duration::from_secs(4), response).await;
        let mut body = response.unwrap().unwrap().into_body();
        for _ in 0..10 {
            let piece = time::timeout(Duration::from_secs(4), body.frame()).await;
            let piece = piece.unwrap().unwrap().unwrap().into_data().unwrap();
            assert_eq!(piece, " ");
        }
    }
}
