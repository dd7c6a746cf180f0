//! A client of the public API. Requests rotate across the nodes and carry no log position from earlier responses.
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use harness::client::admin_request;
use harness::retry;
use reqwest::multipart::{Form, Part};
use reqwest::{Client, Method, RequestBuilder};
use serde_json::Value;

use crate::layout::{Layout, NODES};

/// Longer than the nodes' own timeouts.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the demo waits for one step. Only an overloaded machine needs more than a few seconds.
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) fn client() -> anyhow::Result<Client> {
    Client::builder()
        .timeout(RESPONSE_TIMEOUT)
        // Only loopback addresses, so ignore a proxy in the environment.
        .no_proxy()
        .build()
        .context("creating an HTTP client")
}

/// Returns why the node with this data directory is not ready. Only its admin socket gives the
/// reason.
pub(crate) async fn unready_reason(data: &Path) -> String {
    let requested = admin_request(data, "readyz", RESPONSE_TIMEOUT).await;
    requested.map_or_else(|error| format!("{error:#}"), |(_, reason)| reason)
}

/// The nodes as one service. Only nodes that were added with [`Api::use_node`] get requests.
pub(crate) struct Api {
    client: Client,
    urls: [String; NODES],
    is_used: [AtomicBool; NODES],
    next: AtomicUsize,
}

/// The response of the service: its code was 0 or not.
#[derive(Debug)]
pub(crate) enum ApiResponse {
    Done(Value),
    /// The service rejected. The text is its message.
    Rejected(String),
}

impl ApiResponse {
    /// Returns the body, or an error after a rejection.
    pub(crate) fn done(self) -> anyhow::Result<Value> {
        match self {
            Self::Done(body) => Ok(body),
            Self::Rejected(message) => bail!("refused: {message}"),
        }
    }
}

impl Api {
    pub(crate) fn new(layout: &Layout) -> anyhow::Result<Self> {
        let urls = std::array::from_fn(|node| layout.http_url(node));
        Ok(Self {
            client: client()?,
            urls,
            is_used: Default::default(),
            next: AtomicUsize::new(0),
        })
    }

    /// Adds a node, which must be ready. From now on it gets its share of the requests.
    pub(crate) fn use_node(&self, node: usize) {
        self.is_used[node].store(true, Ordering::Relaxed);
    }

    pub(crate) fn uses_node(&self, node: usize) -> bool {
        self.is_used[node].load(Ordering::Relaxed)
    }

    /// Sends a request to the next node.
    pub(crate) async fn get(
        &self,
        path: &str,
        parameters: &[(&str, &str)],
    ) -> anyhow::Result<Value> {
        self.get_from(self.next_node(), path, parameters).await
    }

    pub(crate) async fn get_from(
        &self,
        node: usize,
        path: &str,
        parameters: &[(&str, &str)],
    ) -> anyhow::Result<Value> {
        let url = self.url(node, path, parameters)?;
        let request = || self.client.request(Method::GET, url.clone());
        douyin(path, request).await?.done()
    }

    /// Posts to the next node. The parameters are in the query, as existing apps send them.
    pub(crate) async fn post(
        &self,
        path: &str,
        parameters: &[(&str, &str)],
    ) -> anyhow::Result<ApiResponse> {
        let url = self.url(self.next_node(), path, parameters)?;
        douyin(path, || self.client.request(Method::POST, url.clone())).await
    }

    pub(crate) async fn publish(
        &self,
        token: &str,
        fields: &[(&'static str, String)],
        clip: &[u8],
    ) -> anyhow::Result<()> {
        let path = "/v1/videos";
        let url = self.url(self.next_node(), path, &[])?;
        let request = || {
            let form = fields
                .iter()
                .fold(Form::new(), |form, it| form.text(it.0, it.1.clone()));
            let file = Part::bytes(clip.to_vec()).file_name("clip.mp4");
            let request = self.client.post(url.clone()).bearer_auth(token);
            request.multipart(form.part("file", file))
        };
        json(path, request).await.map(drop)
    }

    /// Like [`Api::send`], to get JSON.
    pub(crate) async fn read(&self, path: &str, token: &str) -> anyhow::Result<Value> {
        self.send(Method::GET, path, Some(token), &[]).await
    }

    /// Like [`Api::send`], to post JSON.
    pub(crate) async fn submit(
        &self,
        path: &str,
        token: Option<&str>,
        body: &Value,
    ) -> anyhow::Result<Value> {
        self.send(Method::POST, path, token, body.to_string().as_bytes())
            .await
    }

    /// Sends `body` to a `/v1` route of the next node, as a guest if there is no token. Returns the response's body.
    pub(crate) async fn send(
        &self,
        method: Method,
        path: &str,
        token: Option<&str>,
        body: &[u8],
    ) -> anyhow::Result<Value> {
        let url = self.url(self.next_node(), path, &[])?;
        let request = || {
            let request = self.client.request(method.clone(), url.clone());
            // A node would ignore the views of a video that it has not applied yet.
            let request = request
                .header("x-yin-consistency", "linearizable")
                .body(body.to_vec());
            match token {
                Some(token) => request.bearer_auth(token),
                None => request,
            }
        };
        json(path, request).await
    }

    /// Returns whether the absolute `url` (of a clip or cover) can be fetched.
    pub(crate) async fn is_there(&self, url: &str) -> anyhow::Result<bool> {
        let response = retry::send(STEP_TIMEOUT, || self.client.head(url))
            .await
            .with_context(|| format!("requesting {url}"))?;
        Ok(response.status().is_success())
    }

    /// Returns the next node in use, or the first node if none is in use yet.
    fn next_node(&self) -> usize {
        let turn = self.next.fetch_add(1, Ordering::Relaxed);
        (turn..turn + NODES)
            .map(|turn| turn % NODES)
            .find(|&node| self.uses_node(node))
            .unwrap_or_default()
    }

    fn url(
        &self,
        node: usize,
        path: &str,
        parameters: &[(&str, &str)],
    ) -> anyhow::Result<reqwest::Url> {
        let base = format!("{}{path}", self.urls[node]);
        reqwest::Url::parse_with_params(&base, parameters)
            .with_context(|| format!("building {base}"))
    }
}

/// Like [`json`], and checks the status code in the body.
async fn douyin(path: &str, request: impl Fn() -> RequestBuilder) -> anyhow::Result<ApiResponse> {
    let body = json(path, request).await?;
    Ok(match body["status_code"].as_i64() {
        Some(0) => ApiResponse::Done(body),
        _ => ApiResponse::Rejected(body["status_msg"].as_str().unwrap_or_default().to_owned()),
    })
}

/// Sends a request with retries. Returns the body of a successful response, or null if it has none.
async fn json(path: &str, request: impl Fn() -> RequestBuilder) -> anyhow::Result<Value> {
    let response = retry::send(STEP_TIMEOUT, request).await;
    let response = response.with_context(|| format!("requesting {path}"))?;
    let status = response.status();
    let body = response
        .text()
        .await
        .with_context(|| format!("reading the response to {path}"))?;
    ensure!(status.is_success(), "{path} returned {status}: {body}");
    if body.is_empty() {
        return Ok(Value::Null);
    }
    serde_json::from_str(&body).with_context(|| format!("{path} returned: {body}"))
}
