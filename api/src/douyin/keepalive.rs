//! Answers that take long. Many HTTP clients give up after a few seconds without a byte, so such an answer
//! begins with spaces, which JSON allows.
use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::stream;
use http::{HeaderName, HeaderValue};
use tokio::time;

use crate::answer::error::{ApiError, HandlerResult};
use crate::answer::wire;
use crate::request::call::json;
use crate::request::trace::RequestTrace;
use crate::server::routes::HttpRoute;

/// httpx gives up after 5 s, `OkHttp` after 10 s.
const SPACE_EVERY: Duration = Duration::from_secs(3);

/// Marks an answer that must not be compressed, since that would hold the spaces back.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SentPieceByPiece;

/// Returns `answer`, a JSON text, if it is there within some seconds. Otherwise the response begins, and
/// goes on with a space now and then until the answer is there.
///
/// The response has begun when a late error comes, so the error has HTTP 200. `route` is the endpoint's path.
pub(crate) async fn patiently(
    answer: impl Future<Output = Result<Bytes, ApiError>> + Send + 'static,
    trace: &RequestTrace,
    route: &'static str,
) -> HandlerResult {
    let mut answer = Box::pin(answer);
    if let Ok(answer) = time::timeout(SPACE_EVERY, &mut answer).await {
        return answer.map(json);
    }
    trace.waited(SPACE_EVERY);
    let pieces = stream::unfold(Some(answer), move |answer| async move {
        let mut answer = answer?;
        let (piece, rest) = match time::timeout(SPACE_EVERY, &mut answer).await {
            Ok(Ok(body)) => (body, None),
            Ok(Err(error)) => (late_error(&error, route), None),
            Err(_) => (SPACE, Some(answer)),
        };
        Some((Ok::<_, Infallible>(piece), rest))
    });
    let start = stream::once(std::future::ready(Ok(SPACE)));
    let pieces = futures_util::StreamExt::chain(start, pieces);
    let mut response = json(Body::from_stream(pieces));
    response.extensions_mut().insert(SentPieceByPiece);
    // nginx would collect them.
    let (name, value) = (
        HeaderName::from_static("x-accel-buffering"),
        HeaderValue::from_static("no"),
    );
    response.headers_mut().insert(name, value);
    Ok(response)
}

const SPACE: Bytes = Bytes::from_static(b" ");

/// Returns the body for an error, and counts it. The middleware saw only how the response began.
fn late_error(error: &ApiError, route: &'static str) -> Bytes {
    let code = error.code.number().to_string();
    metrics::counter!("yin_http_failures_total", "route" => route, "code" => code).increment(1);
    let blank = HttpRoute::find(route).map_or("", |route| route.blank);
    wire::error_body(error.code, &error.message, blank).into()
}

#[cfg(test)]
mod tests {
    use http::StatusCode;
    use http_body_util::BodyExt;

    use super::*;
    use crate::answer::error::Code;

    async fn text(answer: Result<Bytes, ApiError>, after_s: u64) -> String {
        let answer = async move {
            time::sleep(Duration::from_secs(after_s)).await;
            answer
        };
        let response = patiently(answer, &RequestTrace::default(), "/douyin/message/chat").await;
        let response = response.unwrap();
        assert_eq!(response.status(), StatusCode::OK);
        let body = response.into_body().collect().await.unwrap().to_bytes();
        String::from_utf8(body.to_vec()).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_answer_begins_with_spaces() {
        let answer = || Ok(Bytes::from("{}"));
        assert_eq!(text(answer(), 1).await, "{}");
        assert_eq!(text(answer(), 10).await, "   {}");
        let late = text(Err(Code::Stopped.into()), 4).await;
        assert!(late.starts_with(r#" {"status_code":5003"#), "{late}");
        assert!(late.ends_with(r#","message_list":[]}"#), "{late}");
    }

    #[tokio::test(start_paused = true)]
    async fn no_client_waits_five_seconds_for_a_byte() {
        let (never, trace) = (std::future::pending(), RequestTrace::default());
        let response = patiently(never, &trace, "/douyin/message/chat");
        let response = time::timeout(Duration::from_secs(4), response).await;
        let mut body = response.unwrap().unwrap().into_body();
        for _ in 0..10 {
            let piece = time::timeout(Duration::from_secs(4), body.frame()).await;
            let piece = piece.unwrap().unwrap().unwrap().into_data().unwrap();
            assert_eq!(piece, " ");
        }
    }
}
