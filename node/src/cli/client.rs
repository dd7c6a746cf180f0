//! The client of a running node's admin socket: HTTP and JSON over a Unix socket.
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use clap::Args;
use futures_util::{Stream, TryStreamExt as _};
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::body::{Body, Frame};
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::admin::protocol::{ErrorResponse, ReadinessResponse};
use crate::admin::socket;
use crate::cli::output::Output;

/// The maximum size of a response.
const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// The timeout of a request. It is longer than the node's own timeout for a write.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The timeout of a file upload, or of a scan of the whole state.
const LONG_TIMEOUT: Duration = Duration::from_secs(3_600);

#[derive(Debug, Args)]
pub(crate) struct AdminArgs {
    /// Data directory of the running node, which contains its admin socket.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: PathBuf,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub(crate) output: Output,
}

/// Sends `GET path` to the node in `data`, and parses the JSON response.
///
/// # Errors
/// When no node is running there, the request times out, or the node rejects it.
pub(crate) async fn get<T: DeserializeOwned>(data: &Path, path: &str) -> Result<T> {
    parse(send(data, Method::GET, path, Full::default(), TIMEOUT).await?)
}

/// Sends `POST path` with `body` as JSON.
pub(crate) async fn post<T: DeserializeOwned>(
    data: &Path,
    path: &str,
    body: &impl Serialize,
) -> Result<T> {
    let body = Full::new(Bytes::from(serde_json::to_vec(body)?));
    parse(send(data, Method::POST, path, body, TIMEOUT).await?)
}

/// Like [`post`], for a request that waits for other nodes.
pub(crate) async fn post_and_wait<T: DeserializeOwned>(
    data: &Path,
    path: &str,
    body: &impl Serialize,
) -> Result<T> {
    let body = Full::new(Bytes::from(serde_json::to_vec(body)?));
    parse(send(data, Method::POST, path, body, 6 * TIMEOUT).await?)
}

/// Returns whether the node is ready for clients, and if not, why.
///
/// # Errors
/// When no node is running in `data`, or the request times out.
pub(crate) async fn readiness(data: &Path) -> Result<ReadinessResponse> {
    // The body is the same for 200 and 503.
    let (_, body) = send(data, Method::GET, "/readyz", Full::default(), TIMEOUT).await?;
    parse((StatusCode::OK, body))
}

/// Streams a file to `path`.
///
/// # Errors
/// See [`get`]. Also when the file cannot be read.
pub(crate) async fn upload<T: DeserializeOwned>(
    data: &Path,
    path: &str,
    file: impl Stream<Item = std::io::Result<Bytes>> + Send + 'static,
) -> Result<T> {
    let body = StreamBody::new(file.map_ok(Frame::data));
    parse(send(data, Method::POST, path, body, LONG_TIMEOUT).await?)
}

/// Sends a request that scans the whole state. A short request first checks that the node responds at all.
pub(crate) async fn recount<T: DeserializeOwned>(data: &Path, path: &str) -> Result<T> {
    get::<IgnoredAny>(data, "/status").await?;
    parse(send(data, Method::GET, path, Full::default(), LONG_TIMEOUT).await?)
}

fn parse<T: DeserializeOwned>((status, body): (StatusCode, Bytes)) -> Result<T> {
    if status.is_success() {
        return serde_json::from_slice(&body).context(
            "parsing the node's response: if it runs an earlier release, use that release's binary",
        );
    }
    match serde_json::from_slice::<ErrorResponse>(&body) {
        Ok(failure) => bail!("{}", failure.error),
        Err(_) => bail!("the node responded with {status}"),
    }
}

/// Sends one request, and returns the status and body of the response.
async fn send<B>(
    data: &Path,
    method: Method,
    path: &str,
    body: B,
    timeout: Duration,
) -> Result<(StatusCode, Bytes)>
where
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    match tokio::time::timeout(timeout, exchange(data, method, path, body)).await {
        Ok(response) => response,
        Err(_) => bail!(
            "the node did not respond within {} s: its process is suspended, or its machine is overloaded; \
             check its log",
            timeout.as_secs()
        ),
    }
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
        .context("connecting to the node")?;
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
        .context("sending the request to the node")?;
    let status = response.status();
    let bytes = http_body_util::Limited::new(response.into_body(), RESPONSE_BYTES_MAX)
        .collect()
        .await
        .map_err(anyhow::Error::from_boxed)
        .context("reading the node's response")?
        .to_bytes();
    drop(sender);
    driver.await.context("closing the admin connection")??;
    Ok((status, bytes))
}
