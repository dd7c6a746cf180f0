//! The cluster under test, as clients see it through its public API.
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use checkers::visibility::requests;
use harness::client::{Exchange, Outcome, send, upload};
use serde_json::Value;

/// A missing node must not block a client for long.
const CONNECT_MAX: Duration = Duration::from_secs(1);
const WRITE_MAX: Duration = Duration::from_secs(5);
/// After 10 s a node responds that it does not know the outcome of a write. One write in
/// `LONG_TIMEOUT_ONE_IN` waits for that.
const LONG_TIMEOUT_MAX: Duration = Duration::from_secs(12);
const LONG_TIMEOUT_ONE_IN: usize = 8;
/// Shorter, because a read changes nothing.
const READ_MAX: Duration = Duration::from_secs(3);
const UPLOAD_MAX: Duration = Duration::from_secs(10);

/// A request that takes longer counts as stuck.
const STUCK_AFTER: Duration = Duration::from_millis(500);

/// With this many stuck requests at a node, further clients choose another one.
const STUCK_MAX: usize = 6;

#[derive(Debug)]
pub(crate) enum ApiResponse {
    Done(Body),
    /// The node rejected it, with this `status_code` and reason.
    Rejected(i64, String),
    /// It was certainly not done.
    NotDone(String),
    /// It may have been done, or may still be done later.
    Unknown(String),
}

#[derive(Debug)]
pub(crate) struct Body {
    pub(crate) json: Value,
    /// The position that the node gave the client (`X-Yin-Session`).
    pub(crate) position: Option<String>,
}

/// An HTTP response that is not interpreted.
pub(crate) struct Response {
    pub(crate) status: u16,
    /// Whether the node states that the write had no effect.
    pub(crate) is_not_applied: bool,
    pub(crate) headers: reqwest::header::HeaderMap,
    pub(crate) body: Vec<u8>,
}

impl Response {
    /// Returns the value of a header, or an empty string.
    pub(crate) fn header(&self, name: &str) -> &str {
        let value = self.headers.get(name);
        value.and_then(|it| it.to_str().ok()).unwrap_or_default()
    }
}

impl From<Response> for ApiResponse {
    fn from(response: Response) -> Self {
        let position = None;
        match serde_json::from_slice(&response.body) {
            Ok(json) => Self::Done(Body { json, position }),
            Err(error) => Self::Rejected(response.status.into(), format!("not JSON: {error}")),
        }
    }
}

pub(crate) const POSITION: &str = "x-yin-session";
pub(crate) const CONSISTENCY: &str = "x-yin-consistency";

/// A request, without its node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Request {
    pub(crate) path: &'static str,
    pub(crate) query: Vec<(&'static str, String)>,
    /// For example a position or a level.
    pub(crate) headers: Vec<(&'static str, String)>,
    /// It sends only its token, as existing apps do. Other reads with a token request everything that is
    /// committed, because most checkers judge them so.
    is_of_app: bool,
}

impl Request {
    pub(crate) fn new(path: &'static str) -> Self {
        Self {
            path,
            ..Self::default()
        }
    }

    #[must_use]
    pub(crate) fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.query.push((name, value.into()));
        self
    }

    #[must_use]
    pub(crate) fn of_app(self) -> Self {
        Self {
            is_of_app: true,
            ..self
        }
    }

    #[must_use]
    pub(crate) fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }
}

/// A node under test.
#[derive(Debug)]
struct Node {
    /// As events name it.
    name: String,
    url: String,
    /// How many requests take long now.
    stuck: AtomicUsize,
}

/// The cluster as its clients see it. Clones share it.
#[derive(Clone)]
pub(crate) struct Target {
    http: reqwest::Client,
    nodes: Arc<Vec<Node>>,
    writes: Arc<AtomicUsize>,
}

impl Target {
    /// Takes the names (`n1`) and base URLs of the nodes.
    pub(crate) fn new(nodes: Vec<(String, String)>) -> Result<Self> {
        if nodes.is_empty() {
            bail!("need at least one node");
        }
        let http = reqwest::Client::builder()
            .connect_timeout(CONNECT_MAX)
            .build()
            .context("creating the HTTP client")?;
        let nodes = nodes.into_iter().map(|(name, url)| Node {
            name,
            url: url.trim_end_matches('/').to_owned(),
            stuck: AtomicUsize::new(0),
        });
        Ok(Self {
            http,
            nodes: Arc::new(nodes.collect()),
            writes: Arc::default(),
        })
    }

    pub(crate) fn node_count(&self) -> usize {
        self.nodes.len()
    }

    pub(crate) fn name(&self, node: usize) -> &str {
        &self.nodes[node].name
    }

    pub(crate) fn url(&self, node: usize) -> &str {
        &self.nodes[node].url
    }

    /// Many requests are stuck at this node, so a client should try another one.
    pub(crate) fn is_stuck(&self, node: usize) -> bool {
        self.nodes[node].stuck.load(Ordering::Relaxed) >= STUCK_MAX
    }

    pub(crate) async fn get(&self, node: usize, request: &Request) -> ApiResponse {
        let url = format!("{}{}", self.url(node), request.path);
        let mut sent = with_headers(self.http.get(url).query(&request.query), request);
        let has_token = request.query.iter().any(|(name, _)| *name == "token");
        let mut headers = request.headers.iter();
        let reports_level = headers.any(|(name, _)| [POSITION, CONSISTENCY].contains(name));
        if has_token && !reports_level && !request.is_of_app {
            sent = sent.header(CONSISTENCY, "linearizable");
        }
        self.watched(node, read_response(sent.timeout(READ_MAX)))
            .await
    }

    pub(crate) async fn post(&self, node: usize, request: &Request) -> ApiResponse {
        let url = format!("{}{}", self.url(node), request.path);
        let sent = with_headers(self.http.post(url).query(&request.query), request);
        let number = self.writes.fetch_add(1, Ordering::Relaxed);
        let timeout = match number % LONG_TIMEOUT_ONE_IN {
            0 => LONG_TIMEOUT_MAX,
            _ => WRITE_MAX,
        };
        self.watched(node, read_response(sent.timeout(timeout)))
            .await
    }

    /// Publishes a video. With `torn_at`, the connection breaks after that many bytes.
    pub(crate) async fn publish(
        &self,
        node: usize,
        token: &str,
        title: &str,
        clip: Vec<u8>,
        torn_at: Option<usize>,
    ) -> ApiResponse {
        let part = match torn_at {
            None => reqwest::multipart::Part::bytes(clip),
            Some(until) => torn(&clip, until),
        };
        let form = upload(token, title, part.file_name("clip.mp4"));
        let url = format!("{}/douyin/publish/action/", self.url(node));
        let sent = self.http.post(url).multipart(form).timeout(UPLOAD_MAX);
        self.watched(node, read_response(sent)).await
    }

    /// Downloads an absolute URL. Returns its path after redirects, and its bytes unless they certainly do not exist.
    pub(crate) async fn fetch(&self, node: usize, url: &str) -> Result<(String, Option<Vec<u8>>)> {
        self.watched(node, async {
            let sent = self.http.get(url).timeout(UPLOAD_MAX).send().await;
            let response = sent.context("requesting the content")?;
            let status = response.status();
            let path = response.url().path().to_owned();
            if matches!(status.as_u16(), 404 | 410) {
                return Ok((path, None));
            }
            if !status.is_success() {
                bail!("{url}: {status}");
            }
            let bytes = response.bytes().await.context("reading the content")?;
            Ok((path, Some(bytes.to_vec())))
        })
        .await
    }

    /// Sends a request with any method, to any route.
    pub(crate) async fn exchange(
        &self,
        node: usize,
        request: &requests::Request,
    ) -> reqwest::Result<Response> {
        let mut sent = self.request(node, request.method, &request.path);
        if let Some(token) = &request.token {
            sent = sent.bearer_auth(token);
        }
        self.send(node, sent.body(request.body.clone())).await
    }

    /// Sends a request to `/v1`, and returns what [`classify`] does.
    pub(crate) async fn v1(
        &self,
        node: usize,
        request: reqwest::RequestBuilder,
    ) -> Result<Response, ApiResponse> {
        classify(self.send(node, request).await)
    }

    /// Returns a linearizable request with a timeout.
    pub(crate) fn request(&self, node: usize, method: &str, path: &str) -> reqwest::RequestBuilder {
        let timeout = if method == "GET" { READ_MAX } else { WRITE_MAX };
        let sent = self.plain_request(node, method, path);
        sent.timeout(timeout).header(CONSISTENCY, "linearizable")
    }

    /// Returns a request with the default consistency, and without a timeout.
    pub(crate) fn plain_request(
        &self,
        node: usize,
        method: &str,
        path: &str,
    ) -> reqwest::RequestBuilder {
        let method = method.parse().expect("a standard method");
        self.http
            .request(method, format!("{}{path}", self.url(node)))
    }

    /// Sends a request to `/v1` that must succeed, and returns its body.
    pub(crate) async fn json(
        &self,
        node: usize,
        request: reqwest::RequestBuilder,
    ) -> Result<Value> {
        let Response { status, body, .. } = self.send(node, request).await?;
        if status >= 300 {
            bail!("{status}: {:.300}", String::from_utf8_lossy(&body));
        }
        serde_json::from_slice(&body).context("the response is not JSON")
    }

    async fn send(&self, node: usize, sent: reqwest::RequestBuilder) -> reqwest::Result<Response> {
        self.watched(node, async {
            let response = sent.send().await?;
            let outcome = response.headers().get("x-yin-outcome");
            Ok(Response {
                status: response.status().as_u16(),
                is_not_applied: outcome.is_some_and(|outcome| outcome == "not_applied"),
                headers: response.headers().clone(),
                body: response.bytes().await?.into(),
            })
        })
        .await
    }

    /// Returns a request for the event stream, without a timeout.
    pub(crate) fn events(&self, node: usize, token: &str) -> reqwest::RequestBuilder {
        let url = format!("{}/v1/events", self.url(node));
        self.http.get(url).bearer_auth(token)
    }

    /// Counts a request as stuck once it takes long.
    async fn watched<T>(&self, node: usize, request: impl Future<Output = T>) -> T {
        tokio::pin!(request);
        if let Ok(response) = tokio::time::timeout(STUCK_AFTER, &mut request).await {
            return response;
        }
        let _stuck = Stuck::new(&self.nodes[node].stuck);
        request.await
    }
}

/// Counts one stuck request until it is dropped.
struct Stuck<'a>(&'a AtomicUsize);

impl<'a> Stuck<'a> {
    fn new(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for Stuck<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Returns a form part that announces the whole video but ends earlier with an error.
fn torn(clip: &[u8], until: usize) -> reqwest::multipart::Part {
    let until = until.min(clip.len().saturating_sub(1));
    let chunks: Vec<std::io::Result<Vec<u8>>> = vec![
        Ok(clip[..until].to_vec()),
        Err(std::io::Error::other("aborted deliberately")),
    ];
    let body = reqwest::Body::wrap_stream(futures_util::stream::iter(chunks));
    reqwest::multipart::Part::stream_with_length(body, clip.len() as u64)
}

fn with_headers(mut sent: reqwest::RequestBuilder, request: &Request) -> reqwest::RequestBuilder {
    for (name, value) in &request.headers {
        sent = sent.header(*name, value);
    }
    sent
}

/// Returns a successful response of `/v1`, or else what is known about the request's effect.
pub(crate) fn classify(sent: reqwest::Result<Response>) -> Result<Response, ApiResponse> {
    let response = match sent {
        Ok(response) if response.status < 300 => return Ok(response),
        Ok(response) => response,
        Err(error) if error.is_connect() => return Err(ApiResponse::NotDone(format!("{error:?}"))),
        Err(error) => return Err(ApiResponse::Unknown(format!("{error:?}"))),
    };
    let status = response.status;
    let reason = format!("{status}: {}", String::from_utf8_lossy(&response.body));
    Err(match status {
        // 408 and 423 request a retry.
        400..429 if ![408, 423].contains(&status) => ApiResponse::Rejected(status.into(), reason),
        _ if response.is_not_applied => ApiResponse::NotDone(reason),
        _ => ApiResponse::Unknown(reason),
    })
}

/// Sorts the result by what is known about its effect.
async fn read_response(request: reqwest::RequestBuilder) -> ApiResponse {
    let Exchange { outcome, position } = send(request).await;
    match outcome {
        Outcome::Responded(json) => match json["status_code"].as_i64() {
            Some(0) => ApiResponse::Done(Body { json, position }),
            Some(code) => ApiResponse::Rejected(code, json["status_msg"].to_string()),
            None => ApiResponse::Unknown(format!("without status_code: {json}")),
        },
        Outcome::NotApplied(reason) => ApiResponse::NotDone(reason),
        Outcome::Unknown(reason) => ApiResponse::Unknown(reason),
    }
}
