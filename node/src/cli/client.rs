//! Sends requests to a running node over its admin socket.
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use futures_util::{Stream, TryStreamExt as _};
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::body::{Body, Frame};
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::admin::shapes::{ErrorShape, ReadinessShape};
use crate::admin::socket;

/// Longest answer.
const ANSWER_BYTES_MAX: usize = 16 << 20;
/// How long an answer may take. A node allows less than this for a write.
const ANSWER_WITHIN: Duration = Duration::from_secs(20);
/// How long a file may take.
const UPLOAD_WITHIN: Duration = Duration::from_secs(3_600);
/// How long a recount of the whole state may take.
const RECOUNT_WITHIN: Duration = Duration::from_secs(3_600);

/// Requests `path`, with `body` as JSON if there is one.
///
/// # Errors
/// When no node is running in `data`, it does not answer in time, or it refuses.
pub(crate) async fn request<A: Serialize, T: DeserializeOwned>(
    data: &Path,
    path: &str,
    body: Option<&A>,
) -> Result<T> {
    within(ANSWER_WITHIN, request_without_limit(data, path, body)).await
}

/// Asks whether clients may be sent to this node, and if not, why.
///
/// # Errors
/// When no node is running in `data`, or it does not answer in time.
pub(crate) async fn readiness(data: &Path) -> Result<ReadinessShape> {
    // The status says the same as the answer.
    let (_, answer) = within(ANSWER_WITHIN, send(data, "/readyz", None::<&()>)).await?;
    serde_json::from_slice(&answer).context("understanding the node's answer")
}

/// Sends the bytes of a file to `path`.
///
/// # Errors
/// See [`request`]. Also when the file cannot be read to its end.
pub(crate) async fn upload<T: DeserializeOwned>(
    data: &Path,
    path: &str,
    file: impl Stream<Item = std::io::Result<Bytes>> + Send + 'static,
) -> Result<T> {
    let body = StreamBody::new(file.map_ok(Frame::data));
    let sent = exchange(data, Method::POST, path, body);
    let (status, answer) = within(UPLOAD_WITHIN, sent).await?;
    understand(status, &answer)
}

/// Requests `path`, for which the node reads its whole state. First checks with a short request that the node
/// answers at all.
///
/// # Errors
/// See [`request`].
pub(crate) async fn recount<T: DeserializeOwned>(data: &Path, path: &str) -> Result<T> {
    request::<(), IgnoredAny>(data, "/status", None).await?;
    within(
        RECOUNT_WITHIN,
        request_without_limit(data, path, None::<&()>),
    )
    .await
}

async fn within<T>(limit: Duration, asked: impl Future<Output = Result<T>>) -> Result<T> {
    match tokio::time::timeout(limit, asked).await {
        Ok(answer) => answer,
        Err(_) => bail!(
            "the node runs but did not answer within {} s: it is stopped, or its machine is \
             overloaded; look at its log",
            limit.as_secs()
        ),
    }
}

async fn request_without_limit<A: Serialize, T: DeserializeOwned>(
    data: &Path,
    path: &str,
    body: Option<&A>,
) -> Result<T> {
    let (status, answer) = send(data, path, body).await?;
    understand(status, &answer)
}

fn understand<T: DeserializeOwned>(status: StatusCode, answer: &[u8]) -> Result<T> {
    if status.is_success() {
        return serde_json::from_slice(answer).context("understanding the node's answer");
    }
    match serde_json::from_slice::<ErrorShape>(answer) {
        Ok(failure) => bail!("{}", failure.error),
        Err(_) => bail!("the node answered {status}"),
    }
}

/// Sends one request, and returns status and body of the answer.
async fn send<A: Serialize>(
    data: &Path,
    path: &str,
    body: Option<&A>,
) -> Result<(StatusCode, Bytes)> {
    let (method, body) = match body {
        Some(body) => (Method::POST, Bytes::from(serde_json::to_vec(body)?)),
        None => (Method::GET, Bytes::new()),
    };
    exchange(data, method, path, Full::new(body)).await
}

async fn exchange<B>(
    data: &Path,
    method: Method,
    path: &str,
    body: B,
) -> Result<(StatusCode, Bytes)>
where
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let stream = socket::connect(data).await?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
        .await
        .context("speaking to the node")?;
    let driver = tokio::spawn(connection);
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header("host", "admin")
        .header("content-type", "application/json")
        .body(body)?;
    let response = sender
        .send_request(request)
        .await
        .context("asking the node")?;
    let status = response.status();
    let bytes = http_body_util::Limited::new(response.into_body(), ANSWER_BYTES_MAX)
        .collect()
        .await
        .map_err(|error| anyhow::anyhow!("reading the node's answer: {error}"))?
        .to_bytes();
    drop(sender);
    driver.await.context("closing the admin connection")??;
    Ok((status, bytes))
}
