//! Records the metrics of a streamed response when it ends, because its outcome is unknown until
//! then.
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use api_common::http::error::Code;
use api_common::http::route::{Route, Tag};
use axum::body::{Body, HttpBody};
use bytes::Bytes;
use http::{HeaderValue, StatusCode};
use http_body::{Frame, SizeHint};
use tokio::time::Instant;

use crate::service::app::App;

/// A player that disconnects after it has waited this long for the bucket has given up.
const STARVED: Duration = Duration::from_secs(3);

/// The request to which a streamed response belongs.
pub(crate) struct StreamedRequest {
    pub(crate) app: App,
    pub(crate) route: &'static Route,
    pub(crate) method: &'static str,
    pub(crate) status: u16,
    pub(crate) id: HeaderValue,
}

/// A body that counts its request when it is dropped: with the status that was sent, or as a 503 if it broke
/// off. A client that merely disconnects is no failure.
pub(crate) struct StreamedBody {
    body: Body,
    request: StreamedRequest,
    /// Since when the body has had nothing to send.
    waiting_since: Option<Instant>,
    failure: Option<String>,
}

impl StreamedBody {
    pub(crate) fn new(body: Body, request: StreamedRequest) -> Self {
        Self {
            body,
            request,
            waiting_since: None,
            failure: None,
        }
    }
}

impl HttpBody for StreamedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        match &polled {
            Poll::Pending => self.waiting_since = self.waiting_since.or(Some(Instant::now())),
            Poll::Ready(Some(Err(error))) => self.failure = Some(error.to_string()),
            Poll::Ready(_) => self.waiting_since = None,
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for StreamedBody {
    fn drop(&mut self) {
        let StreamedRequest {
            app,
            method,
            status,
            id,
            ..
        } = &self.request;
        let route = self.request.route.path;
        let is_media = self.request.route.is(Tag::Media);
        // A chat poll waits deliberately.
        let has_starved = is_media && self.waiting_since.is_some_and(|it| it.elapsed() >= STARVED);
        let starved = has_starved.then_some("the client gave up waiting for the video store");
        let failure = self.failure.as_deref().or(starved);
        let counted = failure.map_or(*status, |_| StatusCode::SERVICE_UNAVAILABLE.as_u16());
        app.meters.of(route, method, counted).requests.increment(1);
        app.recent_requests
            .count(app.parts.clock.now(), failure.is_some());
        let Some(reason) = failure else {
            return;
        };
        let code = if is_media {
            Code::BlobsUnavailable
        } else {
            Code::Unavailable
        };
        let code = code.number();
        metrics::counter!("yin_http_failures_total", "route" => route, "code" => code.to_string())
            .increment(1);
        if app.failures.is_first(route, code)
            || tracing::enabled!(target: "access", tracing::Level::DEBUG)
        {
            let request_id = id.to_str().unwrap_or_default();
            tracing::info!(target: "access", method, route, status, code, request_id, reason, "a response was interrupted");
        }
    }
}
