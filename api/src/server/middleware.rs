//! The middleware around every handler. It guards a members-only site, counts and logs requests, adds the `X-Yin-*`
//! and CORS headers, turns panics and timeouts into errors, and has errors rendered.
//!
//! It is a single layer, because the router clones and boxes each layer for every request.
use std::any::Any;
use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use api_common::http::address::{ConnectionInfo, Origin, subnet};
use api_common::http::body::GuardedBody;
use api_common::http::error::{ApiError, Code};
use api_common::http::route::{Route, RouteClass, Tag, method_label};
use api_common::http::trace::{RequestTrace, TracedSteps, WriteStatus};
use api_common::limits::connections::RequestKind;
use api_common::limits::rate_limit::{Allowance, LimitKey};
use api_common::limits::rejections::NODE_FULL;
use api_common::traces::FinishedRequest;
use api_common::{runtime, traces};
use axum::body::{Body, HttpBody as _};
use axum::extract::{MatchedPath, Request};
use axum::response::{IntoResponse, Response};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http::header::{CACHE_CONTROL, CONNECTION, CONTENT_LENGTH};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Version};
use model::id::UserId;
use tower::{Service, ServiceExt as _};
use tracing::Level;

use crate::edge::hint;
use crate::server::streamed::{StreamedBody, StreamedRequest};
use crate::server::{cors, nearest, probe, redirect, routes};
use crate::service::app::App;
use crate::service::call::session::POSITION_HEADER;
use crate::service::entrance;
use crate::service::load::InFlight;
use crate::{federation, v1};

pub(crate) const NODE_HEADER: HeaderName = HeaderName::from_static("x-yin-node");
pub(crate) const OUTCOME_HEADER: HeaderName = HeaderName::from_static("x-yin-outcome");
pub(crate) const REQUEST_ID_HEADER: HeaderName = HeaderName::from_static("x-request-id");
/// The maximum staleness of the response, in milliseconds.
pub(crate) const STALENESS_HEADER: HeaderName = HeaderName::from_static("x-yin-staleness-ms");

const REQUEST_ID_CHARACTERS_MAX: usize = 64;
/// A request that took longer than this is logged even if it succeeded.
const SLOW: Duration = Duration::from_secs(1);
const DISK_STALLED: &str =
    "the disk of this node does not respond: retry later, or use another node";
const FULL: &str = "this node has no room for more viewers: use another node, or retry later";
const NO_STORE: HeaderValue = HeaderValue::from_static("no-store");

/// The outermost layer.
#[derive(Clone)]
pub(crate) struct Middleware<S> {
    app: App,
    handler: S,
}

impl<S> Middleware<S> {
    pub(crate) fn new(app: App, handler: S) -> Self {
        Self { app, handler }
    }
}

impl<S> Service<Request> for Middleware<S>
where
    S: Service<Request, Response: IntoResponse, Error = Infallible, Future: Send + 'static>,
    S: Clone + Send + 'static,
{
    type Response = Response;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response, Infallible>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.handler.poll_ready(context)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let app = self.app.clone();
        let info = RequestInfo::of(&app, &request);
        let peer = request.extensions().get::<ConnectionInfo>();
        let is = |tag| info.route.is_some_and(|route| route.is(tag));
        let in_flight = (!is(Tag::Events)).then(|| app.parts.load.enter(info.origin.address));
        let kind = if is(Tag::Media) {
            RequestKind::Download
        } else if is(Tag::Events) {
            RequestKind::EventStream
        } else {
            RequestKind::Other
        };
        let in_use = peer.map(|peer| peer.usage.enter(kind));
        let early = cors::preflight(&info.method).or_else(|| info.redirect(&app, &request));
        let early = early.or_else(|| info.reject_viewer(request.uri().path()));
        let early = early.or_else(|| info.reject_upload(&app));
        // The router's services begin their work only when the future is polled.
        let guarded = info.route.filter(|it| entrance::is_guarded(&app, it));
        let handled = match (early, guarded) {
            (Some(early), _) => Err(early),
            (None, None) => Ok(self
                .handler
                .call(request)
                .map(IntoResponse::into_response)
                .left_future()),
            (None, Some(route)) => {
                let handled = guard(app.clone(), route, request, self.handler.clone());
                Ok(handled.boxed().right_future())
            }
        };
        Box::pin(async move {
            let mut response = match handled {
                Ok(handled) => {
                    let handled = pin!(handled);
                    let handled = response_or_error(handled, info.abort(&app));
                    redirect::bounded(info.trace.within(handled).await)
                }
                Err(early) => early,
            };
            let steps = info.trace.steps();
            routes::render_error(info.is_v1, info.route, &mut response);
            info.add_headers(&app, &mut response, steps);
            let sending = info.count_viewer(&app, &response);
            // A body of unknown size is still being made, and can fail.
            let is_streamed =
                response.status().is_success() && response.body().size_hint().exact().is_none();
            // The abort of an event stream is its normal end.
            let streamed = info.route.filter(|it| is_streamed && !it.is(Tag::Events));
            info.count_and_log(&app, &response, steps, streamed.is_some());
            if let Some(route) = streamed {
                let request = StreamedRequest {
                    app,
                    route,
                    method: method_label(&info.method),
                    status: response.status().as_u16(),
                    id: info.id,
                };
                response = response.map(|body| Body::new(StreamedBody::new(body, request)));
            }
            // The request is in flight until the last byte of its response is sent.
            let guards = (in_flight, sending, in_use);
            Ok(response.map(|body| Body::new(GuardedBody::new(body, guards))))
        })
    }
}

/// Passes a request to `handler` only if the [`entrance`] admits it.
async fn guard<S>(app: App, route: &Route, request: Request, handler: S) -> Response
where
    S: Service<Request, Response: IntoResponse, Error = Infallible>,
{
    let (head, body) = request.into_parts();
    if let Err(error) = entrance::admit(&app, route, &head).await {
        app.drain.leave(&head.headers, body);
        return error.into_response();
    }
    let request = Request::from_parts(head, body);
    handler.oneshot(request).await.into_response()
}

/// Returns a handler's response, or an error if the handler panics or `abort` completes first.
async fn response_or_error(
    handled: impl Future<Output = Response> + Unpin,
    abort: impl Future<Output = &'static str>,
) -> Response {
    tokio::select! {
        biased;
        ended = AssertUnwindSafe(handled).catch_unwind() => ended.unwrap_or_else(|panic| panic_response(&*panic)),
        reason = abort => ApiError::new(Code::Unavailable, reason).into_response(),
    }
}

/// What is known of a request before it is handled.
struct RequestInfo {
    id: HeaderValue,
    /// The address of a node that is clearly nearer to the client.
    nearest: Option<HeaderValue>,
    origin: Origin,
    /// Whether errors have the format of `/v1`.
    is_v1: bool,
    /// Whether the node was full when the connection arrived.
    is_overflow: bool,
    is_for_video: bool,
    method: Method,
    version: Version,
    trace: RequestTrace,
    /// `None` if this node does not serve the path.
    route: Option<&'static Route>,
}

impl RequestInfo {
    fn of(app: &App, request: &Request) -> Self {
        let started = Instant::now();
        let matched = request.extensions().get::<MatchedPath>();
        let route =
            matched.and_then(|path| Route::find(app.routes, request.method(), path.as_str()));
        let origin = Origin::of(request.extensions(), request.headers(), &app.parsed.proxies);
        let peer = request.extensions().get::<ConnectionInfo>();
        let traces = &app.parts.traces;
        let traced = traces.origin(request.headers(), origin.is_proxied);
        if route.is_some_and(Route::is_endpoint) {
            app.look_for_proxies(request, &origin);
        }
        Self {
            id: request_id(app, request.headers()),
            nearest: nearest::nearer_node(app, request, &origin, route),
            origin,
            is_v1: v1::owns(request.uri().path()) || federation::owns(request.uri().path()),
            is_overflow: peer.is_some_and(|it| it.usage.is_overflow()),
            is_for_video: request.method() == Method::GET
                && request.uri().path().starts_with("/media/video/"),
            method: request.method().clone(),
            version: request.version(),
            trace: RequestTrace::new(started, traced, route),
            route,
        }
    }

    /// Completes with the reason when the handler may take no longer to begin its response.
    async fn abort(&self, app: &App) -> &'static str {
        match self.route.map(|route| route.class) {
            Some(RouteClass::Health) => std::future::pending().await,
            Some(RouteClass::Upload) => {
                app.parts.replica.disk().stalled().await;
                DISK_STALLED
            }
            _ => {
                let timeout = Duration::from_millis(app.options().request_timeout_ms);
                tokio::time::sleep(timeout).await;
                "the request timed out: retry, or use another node"
            }
        }
    }

    /// On an overflow connection, rejects what needs a lasting connection or makes the app choose this node. The app's
    /// files, covers, captions, logins, health checks, other servers and the rest of the API are served.
    fn reject_viewer(&self, path: &str) -> Option<Response> {
        let route = self.route.filter(|_| self.is_overflow)?;
        let is_small = path.starts_with("/media/cover/") || path.starts_with("/media/captions/");
        let is_video = route.is(Tag::Media) && !is_small;
        // Behind a proxy, the app may know no other node, and its established viewers share the new connections.
        let is_playback = !self.origin.is_proxied && (route.is(Tag::Feed) || is_video);
        let is_lasting = route.is(Tag::Events) || route.class == RouteClass::Upload;
        let is_of_viewer = is_playback || is_lasting || route.path == probe::PATH;
        let error = || ApiError::new(Code::Overloaded, FULL).by(NODE_FULL);
        is_of_viewer.then(|| error().into_response())
    }

    /// Adds a request to the load if it gets video, or would get it if this node had room.
    fn count_viewer(&self, app: &App, response: &Response) -> Option<InFlight> {
        if !self.is_for_video {
            return None;
        }
        let error = response.extensions().get::<ApiError>();
        let bytes = if response.status().is_success() {
            let length = response.headers().get(CONTENT_LENGTH);
            let length = length.and_then(|it| it.to_str().ok()?.parse().ok());
            length.unwrap_or_else(|| response.body().size_hint().lower())
        } else if error.is_some_and(|error| error.limit == Some(NODE_FULL)) {
            0
        } else {
            return None;
        };
        let load = &app.parts.load;
        load.count_video_request(self.origin.address, bytes)
    }

    /// Rejects an upload before its handler can block a thread on a stalled disk.
    fn reject_upload(&self, app: &App) -> Option<Response> {
        self.route
            .filter(|route| route.class == RouteClass::Upload)?;
        app.parts.replica.disk().stall()?;
        Some(ApiError::new(Code::Unavailable, DISK_STALLED).into_response())
    }

    /// The route, if it is an endpoint for clients.
    fn endpoint(&self) -> Option<&'static Route> {
        self.route.filter(|route| route.is_endpoint())
    }

    /// Sends the client to a nearer node, if there is one and the operator wants that.
    fn redirect(&self, app: &App, request: &Request) -> Option<Response> {
        nearest::redirect(app, request, self.route, self.nearest.as_ref()?)
    }

    fn add_headers(&self, app: &App, response: &mut Response, steps: TracedSteps) {
        let failed = response.extensions().get::<ApiError>().is_some();
        let headers = response.headers_mut();
        cors::allow_any_origin(headers);
        headers.insert(REQUEST_ID_HEADER, self.id.clone());
        headers.insert(NODE_HEADER, app.node_header.clone());
        if self.route.is_some_and(|route| route.is(Tag::Tus)) {
            v1::upload::describe_server(app, headers);
        }
        if let Some(nearest) = &self.nearest {
            headers.insert(hint::NEAREST_HEADER, nearest.clone());
        }
        if steps.position.is_some() {
            headers.insert(STALENESS_HEADER, staleness(app, steps.complete_until));
        }
        let position = steps
            .position
            .and_then(|seen| app.parts.replica.encode_position(seen));
        if let Some(Ok(position)) = position.map(HeaderValue::try_from) {
            headers.insert(POSITION_HEADER, position);
        }
        if failed && self.endpoint().is_some_and(Route::is_write) {
            let outcome = match steps.write {
                WriteStatus::None | WriteStatus::NotApplied => "not_applied",
                // If the write was applied and only the response failed, the write must not be reported as failed.
                WriteStatus::Unknown | WriteStatus::Applied => "unknown",
            };
            headers.insert(OUTCOME_HEADER, HeaderValue::from_static(outcome));
        }
        for (name, value) in steps.allowance.iter().flat_map(Allowance::headers) {
            headers.insert(name, value);
        }
        if failed || self.endpoint().is_some() {
            headers.insert(CACHE_CONTROL, NO_STORE);
        }
        // HTTP/2 has no such header. Its connections end when this node closes its port, or with their overflow slot.
        if self.version < Version::HTTP_2 && (self.is_overflow || *app.parts.draining.borrow()) {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
    }

    /// Returns what the node needs for a trace. `outcome` is the HTTP status and the error code.
    fn finished(
        &self,
        took: Duration,
        outcome: (u16, u16),
        is_exported: bool,
        is_shown: bool,
    ) -> FinishedRequest {
        let trace = &self.trace;
        FinishedRequest {
            trace: trace.id(),
            parent: trace.origin().parent.map(|parent| parent.span),
            request_id: self.id.to_str().unwrap_or_default().to_owned(),
            method: method_label(&self.method),
            route: self.route.map_or("unknown", |route| route.path),
            status: outcome.0,
            code: outcome.1,
            began: trace.began(),
            took,
            waited: trace.steps().waited,
            steps: trace.take_timed(),
            is_exported,
            is_shown,
        }
    }

    /// Counts the request, and logs it if it failed or was slow, once a minute for each route and code.
    /// Others are logged only with `access=debug`, since a line costs about a tenth of a like. A line has
    /// no parameters, and of the address only the subnet. A streamed response is counted at its end instead.
    fn count_and_log(&self, app: &App, response: &Response, steps: TracedSteps, is_streamed: bool) {
        let trace = &self.trace;
        let took = trace.began().elapsed();
        let elapsed = took.saturating_sub(steps.waited);
        let status = response.status().as_u16();
        let error = response.extensions().get::<ApiError>();
        let code = error.map_or(0, |error| error.code.number());
        let route = self.route.map_or("unknown", |route| route.path);
        let meter = app.meters.of(route, method_label(&self.method), status);
        meter.seconds.record(elapsed);
        if !is_streamed {
            meter.requests.increment(1);
            let is_own_fault = traces::is_own_fault(status, code);
            app.recent_requests
                .count(app.parts.clock.now(), is_own_fault);
        }
        if code != 0 {
            metrics::counter!(
                "yin_http_failures_total", "route" => route, "code" => code.to_string()
            )
            .increment(1);
        } else if self.method == Method::GET && self.route.is_some_and(|route| route.is(Tag::Feed))
        {
            (app.parts.on_feed)(self.origin.address);
        }
        if let Some(limit) = error.and_then(|error| error.limit) {
            self.count_rejection(app, limit, code, steps.user);
        }
        let is_notable = code != 0 || status >= 400 || elapsed >= SLOW;
        let is_logged = is_notable && app.failures.is_first(route, code);
        let is_exported = is_logged || trace.origin().is_sampled;
        let is_shown = meter.slowest.is_exceeded(trace.began() + took, elapsed) || is_logged;
        if is_exported || is_shown {
            let finished = self.finished(took, (status, code), is_exported, is_shown);
            app.parts.traces.keep(finished);
        }
        if !is_logged && !tracing::enabled!(target: "access", Level::DEBUG) {
            return;
        }
        let what = match code {
            0 if status < 400 && elapsed < SLOW => "a request succeeded",
            0 if status < 400 => "a request was slow",
            _ => "a request failed",
        };
        tracing::info!(
            target: "access",
            method = %self.method,
            route,
            status,
            code,
            elapsed_us = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX),
            user = steps.user.map(|user| user.0),
            address = %subnet(self.origin.address),
            request_id = self.id.to_str().unwrap_or_default(),
            trace_id = format!("{:032x}", trace.id()),
            "{what}"
        );
    }

    /// Counts a request that a limit rejected, and logs the first. Later ones are summarized once a minute.
    fn count_rejection(&self, app: &App, limit: &'static str, code: u16, user: Option<UserId>) {
        let address = LimitKey::Address(subnet(self.origin.address));
        let client = user.map_or(address, LimitKey::User);
        app.rejections.count(limit, client);
        metrics::counter!("yin_http_limited_total", "scope" => limit).increment(1);
        if app.failures.is_first(limit, code) {
            tracing::info!(
                target: "access",
                limit,
                %client,
                "a limit is rejecting requests: `yin limits` shows the clients that it rejects most"
            );
        }
    }
}

/// Returns the maximum staleness of a response that is complete up to this time, rounded up.
fn staleness(app: &App, complete_until: Option<Duration>) -> HeaderValue {
    match app.parts.replica.age(complete_until) {
        Some(age) => {
            let ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
            HeaderValue::from(ms.saturating_add(1))
        }
        // This node has not reached a leader since it started.
        None => HeaderValue::from_static("unknown"),
    }
}

/// The client's own request id if it is well formed, otherwise a new one.
fn request_id(app: &App, headers: &HeaderMap) -> HeaderValue {
    let own = headers.get(REQUEST_ID_HEADER).filter(|value| {
        let bytes = value.as_bytes();
        (1..=REQUEST_ID_CHARACTERS_MAX).contains(&bytes.len())
            && bytes
                .iter()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(byte))
    });
    own.cloned().unwrap_or_else(|| {
        let own: [u8; 8] = runtime::id(&*app.parts.random);
        let mut digits = [0; 16];
        hex::encode_to_slice(own, &mut digits).expect("two digits per byte");
        HeaderValue::from_bytes(&digits).expect("hexadecimal digits are a header")
    })
}

/// Returns the response for a handler that panicked, without revealing the cause.
fn panic_response(panic: &(dyn Any + Send)) -> Response {
    let reason = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("no message");
    metrics::counter!("yin_http_panics_total").increment(1);
    tracing::error!(reason, "a handler panicked");
    ApiError::from(Code::Internal).into_response()
}

#[cfg(test)]
mod tests {
    use http::StatusCode;
    use http_body_util::BodyExt;

    use super::*;

    #[tokio::test]
    async fn a_panic_is_an_error_without_internals() {
        async fn panics() -> Response {
            panic!("the secret at {}", "src/user.rs")
        }
        let mut response = response_or_error(pin!(panics()), std::future::pending()).await;
        routes::render_error(false, None, &mut response);
        assert_eq!(response.status(), StatusCode::INTERNAL_SERVER_ERROR);
        let body = response.into_body().collect().await.unwrap().to_bytes();
        let body = String::from_utf8(body.to_vec()).unwrap();
        assert!(body.contains("\"status_code\":5007"), "{body}");
        assert!(!body.contains("secret") && !body.contains("src/"), "{body}");
    }

    #[tokio::test]
    async fn a_handler_that_takes_too_long_gets_an_error() {
        let timeout = std::future::ready("timed out");
        let response = response_or_error(std::future::pending(), timeout).await;
        let error = response.extensions().get::<ApiError>();
        assert_eq!(error.map(|error| error.code), Some(Code::Unavailable));
    }
}
