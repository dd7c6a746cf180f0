//! Reads request bodies up to a size limit, and drains the rest of rejected ones.
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt;
use http::HeaderMap;
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, EXPECT};
use http_body::{Frame, SizeHint};
use tokio::sync::Semaphore;
use tokio::time;

use crate::http::error::{ApiError, Code};
use crate::limits::fair_share::Share;
use crate::limits::rejections::BODIES;

/// How much of a rejected body is still read. Many clients read the response only after they have sent
/// everything, and a closed connection would hide it.
const DRAIN_BYTES_MAX: usize = 64 << 20;
const DRAIN_TIME_MAX: Duration = Duration::from_secs(5);
const DRAINS_MAX: usize = 64;

/// The most of a header that an error repeats.
pub const REPEATED_CHARACTERS_MAX: usize = 60;

pub fn content_type(headers: &HeaderMap) -> &str {
    let value = headers.get(CONTENT_TYPE);
    value
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}

/// Describes a body from which no parameters are read.
pub fn describe_body(headers: &HeaderMap) -> String {
    let cut = |text: &str| -> String { text.chars().take(REPEATED_CHARACTERS_MAX).collect() };
    match (compression(headers), content_type(headers)) {
        (Some(encoding), _) => format!("a body with Content-Encoding: {}", cut(encoding)),
        (None, "") => "a body without a Content-Type".to_owned(),
        (None, kind) => format!("a body of type {}", cut(kind)),
    }
}

/// Returns how the body is compressed, if it is.
pub fn compression(headers: &HeaderMap) -> Option<&str> {
    let encoding = headers.get(CONTENT_ENCODING)?.to_str().ok()?.trim();
    let known = ["gzip", "x-gzip", "deflate", "compress", "br", "zstd"];
    let is_known = |one: &str| known.iter().any(|it| it.eq_ignore_ascii_case(one.trim()));
    encoding.split(',').any(is_known).then_some(encoding)
}

/// Returns the size that the sender declares.
pub fn declared(headers: &HeaderMap) -> Option<u64> {
    headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// Returns whether the sender waits for `100 Continue`.
pub fn is_waiting(headers: &HeaderMap) -> bool {
    headers.contains_key(EXPECT)
}

/// Drains rejected bodies, within limits.
#[derive(Clone, Debug)]
pub struct Drain(Arc<Semaphore>);

impl Default for Drain {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(DRAINS_MAX)))
    }
}

impl Drain {
    /// Leaves a body of which nothing was read yet. A sender that waits for `100 Continue` does not
    /// get it.
    pub fn leave(&self, headers: &HeaderMap, body: Body) {
        if !is_waiting(headers) {
            self.start(body);
        }
    }

    /// Reads the rest in the background, unless too many others are read.
    pub fn start(&self, mut body: Body) {
        discard_ready_frame(&mut body);
        if body.is_end_stream() {
            return;
        }
        let Ok(permit) = Arc::clone(&self.0).try_acquire_owned() else {
            return;
        };
        tokio::spawn(async move {
            let mut left = DRAIN_BYTES_MAX;
            let mut stream = body.into_data_stream();
            let all = async {
                while let Some(Ok(bytes)) = stream.next().await {
                    left = left.saturating_sub(bytes.len());
                    if left == 0 {
                        break;
                    }
                }
            };
            if time::timeout(DRAIN_TIME_MAX, all).await.is_err() {
                tracing::debug!("stopped draining the body of a rejected request: timeout");
            }
            drop(permit);
        });
    }

    /// Reads the whole body; its bytes are taken from `share`.
    pub async fn read(
        &self,
        headers: &HeaderMap,
        body: Body,
        bytes_max: usize,
        share: &mut Share<IpAddr>,
    ) -> Result<Bytes, ApiError> {
        if declared(headers).is_some_and(|size| size > bytes_max as u64) {
            self.leave(headers, body);
            return Err(too_large(bytes_max as u64));
        }
        let mut stream = body.into_data_stream();
        let mut whole = BytesMut::new();
        while let Some(chunk) = stream.next().await {
            let chunk = chunk.map_err(|error| broke_off(&error))?;
            if whole.len() + chunk.len() > bytes_max {
                self.start(Body::new(stream));
                return Err(too_large(bytes_max as u64));
            }
            if !share.grow(chunk.len() as u64) {
                self.start(Body::new(stream));
                return Err(ApiError::from(Code::Overloaded).by(BODIES));
            }
            whole.extend_from_slice(&chunk);
        }
        Ok(whole.freeze())
    }
}

/// Discards the next frame if it has arrived. For a small request, that is the whole body.
fn discard_ready_frame(body: &mut (impl HttpBody + Unpin)) {
    if !body.is_end_stream() {
        let _ = Pin::new(body).poll_frame(&mut Context::from_waker(Waker::noop()));
    }
}

pub fn too_large(bytes_max: u64) -> ApiError {
    ApiError::new(
        Code::TooLarge,
        format!("the request body is too large: the limit is {bytes_max} bytes"),
    )
}

pub(crate) fn broke_off(error: &axum::Error) -> ApiError {
    tracing::debug!(%error, "a request body was interrupted");
    ApiError::new(
        Code::BodyMalformed,
        "the request body was interrupted: send it again",
    )
}

/// A request body that reports whether it was received completely.
pub struct TrackedBody {
    body: Body,
    is_complete: Arc<AtomicBool>,
}

impl TrackedBody {
    /// Wraps `body`, and returns the flag that is set at its end.
    pub fn wrap(body: &mut Body) -> Arc<AtomicBool> {
        let is_complete = Arc::<AtomicBool>::default();
        *body = Body::new(Self {
            body: std::mem::take(body),
            is_complete: Arc::clone(&is_complete),
        });
        is_complete
    }
}

impl HttpBody for TrackedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if frame.is_none() || self.body.is_end_stream() {
            self.is_complete.store(true, Ordering::Relaxed);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for TrackedBody {
    fn drop(&mut self) {
        discard_ready_frame(self);
    }
}

/// A body that keeps something alive until its last byte is sent, or its client is gone.
pub struct GuardedBody<T> {
    body: Body,
    _held: T,
}

impl<T> GuardedBody<T> {
    pub fn new(body: Body, held: T) -> Self {
        Self { body, _held: held }
    }
}

impl<T: Unpin> HttpBody for GuardedBody<T> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
