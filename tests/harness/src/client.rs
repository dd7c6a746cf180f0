//! Sends requests the way existing apps do: POST parameters are in the query.
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use reqwest::multipart::{Form, Part};
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde_json::Value;

use crate::retry;
use crate::wait::TIMEOUT;

/// One client at one node. Unless a method says otherwise, it [retries](retry::send) for at most [`TIMEOUT`].
#[derive(Clone)]
pub struct Client {
    http: reqwest::Client,
    pub base: String,
    retries: bool,
}

/// A user with a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    pub id: u64,
    pub token: String,
}

/// The result of a request, by the rules of the client contract.
#[derive(Debug)]
pub enum Outcome {
    /// HTTP 200 with this body. Its `status_code` may be a rejection.
    Responded(Value),
    /// Certainly not done: no connection, HTTP 429, or `X-Yin-Outcome: not_applied`.
    NotApplied(String),
    /// Perhaps done.
    Unknown(String),
}

/// A request that was sent, with what came of it.
#[derive(Debug)]
pub struct Exchange {
    pub outcome: Outcome,
    /// The client's new position in the log (`X-Yin-Session`).
    pub position: Option<String>,
}

/// Sends a request and sorts its result by what it says about the effect.
pub async fn send(request: RequestBuilder) -> Exchange {
    classify(request.send().await).await
}

async fn classify(result: reqwest::Result<Response>) -> Exchange {
    let without_response = |outcome| Exchange {
        outcome,
        position: None,
    };
    let response = match result {
        Ok(response) => response,
        Err(error) if error.is_connect() => {
            return without_response(Outcome::NotApplied(format!("{error:?}")));
        }
        Err(error) => return without_response(Outcome::Unknown(format!("{error:?}"))),
    };
    let status = response.status();
    let header = |name: &str| {
        let value = response.headers().get(name)?.to_str().ok()?;
        Some(value.to_owned())
    };
    let position = header("x-yin-session");
    let is_not_applied = status == StatusCode::TOO_MANY_REQUESTS
        || header("x-yin-outcome").is_some_and(|outcome| outcome == "not_applied");
    let outcome = match response.json::<Value>().await {
        Ok(body) if status.is_success() => Outcome::Responded(body),
        Ok(body) if is_not_applied => Outcome::NotApplied(format!("{status}: {body}")),
        Ok(body) => Outcome::Unknown(format!("{status}: {body}")),
        Err(error) if is_not_applied => Outcome::NotApplied(format!("{status}: {error}")),
        Err(error) => Outcome::Unknown(format!("{status}: {error}")),
    };
    Exchange { outcome, position }
}

/// Returns the body of a request that publishes a video.
pub fn upload(token: &str, title: &str, video: Part) -> Form {
    Form::new()
        .text("token", token.to_owned())
        .text("title", title.to_owned())
        .part("data", video)
}

/// Asks the admin socket of the node with this data directory. Returns status and body.
///
/// # Errors
/// When it does not respond within the `limit`.
pub async fn admin_request(
    data: &Path,
    what: &str,
    limit: Duration,
) -> Result<(StatusCode, String)> {
    let client = plain_http().unix_socket(admin_socket(data));
    let client = client.timeout(limit).build();
    let client = client.context("making a client of the admin socket")?;
    let response = client.get(format!("http://admin/{what}")).send().await;
    let response = response.with_context(|| format!("asking for {what}"))?;
    let status = response.status();
    Ok((status, response.text().await.context("reading the answer")?))
}

pub(crate) fn admin_socket(data: &Path) -> PathBuf {
    // Where the directory cannot hold a socket, a file reports where the socket is.
    let elsewhere = std::fs::read_to_string(data.join("admin.path"));
    elsewhere.map_or_else(|_| data.join("admin.sock"), PathBuf::from)
}

/// Returns a builder for a client without trusted roots, whose loading costs more than most requests.
fn plain_http() -> reqwest::ClientBuilder {
    reqwest::Client::builder().tls_certs_only([])
}

impl Client {
    /// # Panics
    /// When no TLS provider is installed.
    pub fn new(base: String) -> Self {
        Self::at_address(base, None)
    }

    /// Returns a client with an address of its own.
    ///
    /// # Panics
    /// When no TLS provider is installed.
    pub fn at_address(base: String, address: Option<IpAddr>) -> Self {
        let builder = match base.starts_with("https:") {
            true => reqwest::Client::builder(),
            false => plain_http(),
        };
        let http = builder
            .local_address(address)
            .timeout(TIMEOUT)
            .pool_max_idle_per_host(64)
            .build()
            .expect("a client can be made");
        Self {
            http,
            base,
            retries: true,
        }
    }

    /// Returns the same client without retries, for a test that examines a failure.
    #[must_use]
    pub fn once(&self) -> Self {
        Self {
            retries: false,
            ..self.clone()
        }
    }

    /// Returns the same client with connections of another kind, for example HTTPS.
    #[must_use]
    pub fn over(self, http: reqwest::Client) -> Self {
        Self { http, ..self }
    }

    /// Returns the same client for another node.
    #[must_use]
    pub fn at(&self, base: &str) -> Self {
        Self {
            base: base.to_owned(),
            ..self.clone()
        }
    }

    /// Sends the request that `request` returns.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn fetch(&self, request: impl Fn() -> RequestBuilder) -> reqwest::Result<Response> {
        match self.retries {
            true => retry::send(TIMEOUT, request).await,
            false => request().send().await,
        }
    }

    async fn outcome(&self, request: impl Fn() -> RequestBuilder) -> Outcome {
        classify(self.fetch(request).await).await.outcome
    }

    /// Sends a request once.
    pub async fn send(&self, request: RequestBuilder) -> Outcome {
        send(request).await.outcome
    }

    /// Sends a GET and returns the body.
    ///
    /// # Panics
    /// When there is no JSON response with HTTP 200.
    pub async fn get(&self, path: &str, parameters: &[(&str, &str)]) -> Value {
        let request = || self.http.get(self.url(path)).query(parameters);
        expect_response(path, self.outcome(request).await)
    }

    /// As [`Client::get`], with everything that is committed. With its token alone, a client only sees at once
    /// what it wrote itself.
    ///
    /// # Panics
    /// As [`Client::get`].
    pub async fn get_newest(&self, path: &str, parameters: &[(&str, &str)]) -> Value {
        let request = || {
            let request = self.http.get(self.url(path)).query(parameters);
            request.header("X-Yin-Consistency", "linearizable")
        };
        expect_response(path, self.outcome(request).await)
    }

    /// Sends a POST with the parameters in the query and returns the body.
    ///
    /// # Panics
    /// When there is no JSON response with HTTP 200.
    pub async fn post(&self, path: &str, parameters: &[(&str, &str)]) -> Value {
        expect_response(path, self.act(path, parameters).await)
    }

    async fn act(&self, path: &str, parameters: &[(&str, &str)]) -> Outcome {
        self.outcome(|| self.http.post(self.url(path)).query(parameters))
            .await
    }

    /// Sends a POST once.
    pub async fn try_post(&self, path: &str, parameters: &[(&str, &str)]) -> Outcome {
        self.send(self.http.post(self.url(path)).query(parameters))
            .await
    }

    fn url(&self, path: &str) -> String {
        format!("{}{path}", self.base)
    }

    /// Registers a user.
    ///
    /// # Panics
    /// When that fails.
    pub async fn register(&self, name: &str) -> Login {
        let parameters = [("username", name), ("password", "secret-1")];
        let body = self.post("/douyin/user/register/", &parameters).await;
        assert_eq!(body["status_code"], 0, "register {name}: {body}");
        login_of(&body)
    }

    /// Publishes a clip.
    ///
    /// # Panics
    /// When the clip makes no multipart part.
    pub async fn publish(&self, login: &Login, title: &str, clip: Vec<u8>) -> Outcome {
        self.outcome(|| {
            let part = Part::bytes(clip.clone()).file_name("clip.mp4");
            let part = part.mime_str("video/mp4").expect("a media type");
            let request = self.http.post(self.url("/douyin/publish/action/"));
            request.multipart(upload(&login.token, title, part))
        })
        .await
    }

    /// Likes a video, or removes the like.
    pub async fn favorite(&self, login: &Login, video: u64, likes: bool) -> Outcome {
        let video = video.to_string();
        let action = if likes { "1" } else { "2" };
        let parameters = [
            ("token", login.token.as_str()),
            ("video_id", &video),
            ("action_type", action),
        ];
        self.act("/douyin/favorite/action/", &parameters).await
    }

    /// Comments on a video.
    pub async fn comment(&self, login: &Login, video: u64, text: &str) -> Outcome {
        let video = video.to_string();
        let parameters = [
            ("token", login.token.as_str()),
            ("video_id", &video),
            ("action_type", "1"),
            ("comment_text", text),
        ];
        self.act("/douyin/comment/action/", &parameters).await
    }

    /// Sends a chat message.
    pub async fn message(&self, login: &Login, to: u64, content: &str) -> Outcome {
        let to = to.to_string();
        let parameters = [
            ("token", login.token.as_str()),
            ("to_user_id", &to),
            ("action_type", "1"),
            ("content", content),
        ];
        self.act("/douyin/message/action/", &parameters).await
    }

    /// Follows a user, or stops following.
    pub async fn follow(&self, login: &Login, to: u64, follows: bool) -> Outcome {
        let to = to.to_string();
        let action = if follows { "1" } else { "2" };
        let parameters = [
            ("token", login.token.as_str()),
            ("to_user_id", &to),
            ("action_type", action),
        ];
        self.act("/douyin/relation/action/", &parameters).await
    }

    /// Sends `route`, such as `GET /me`, to `/v1`. An empty `token` and a null `body` are omitted. Returns the status
    /// and the body, which is null if it is not JSON.
    ///
    /// # Panics
    /// When the node does not respond.
    pub async fn v1(&self, token: &str, route: &str, body: Value) -> (u16, Value) {
        let (method, path) = route.split_once(' ').expect("a method and a path");
        let method: Method = method.parse().expect("a method");
        let request = || {
            let mut request = self.raw(method.clone(), &format!("/v1{path}"));
            if !token.is_empty() {
                request = request.bearer_auth(token);
            }
            if !body.is_null() {
                request = request.body(body.to_string());
            }
            request
        };
        let response = self.fetch(request).await.expect("a response");
        let status = response.status();
        let text = response.text().await.expect("a body");
        (
            status.into(),
            serde_json::from_str(&text).unwrap_or_default(),
        )
    }

    /// Starts a request of any kind to this node.
    pub fn raw(&self, method: Method, path: &str) -> RequestBuilder {
        self.http.request(method, self.url(path))
    }
}

/// Returns the body of a response.
///
/// # Panics
/// When there is none.
pub fn expect_response(what: &str, outcome: Outcome) -> Value {
    match outcome {
        Outcome::Responded(body) => body,
        Outcome::NotApplied(reason) | Outcome::Unknown(reason) => panic!("{what}: {reason}"),
    }
}

/// Returns id and token from the response to a registration or login.
///
/// # Panics
/// When they are not there.
pub fn login_of(body: &Value) -> Login {
    Login {
        id: body["user_id"].as_u64().expect("a user id"),
        token: body["token"].as_str().expect("a token").to_owned(),
    }
}

/// Returns a small real clip.
///
/// # Panics
/// When the fixture is missing.
pub fn clip() -> Vec<u8> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../fixtures/clip1.mp4");
    std::fs::read(path).expect("the clip can be read")
}

/// Installs the TLS provider that reqwest needs. Further calls do nothing.
#[expect(deprecated, reason = "see `rustls` in the workspace's Cargo.toml")]
pub fn provide_tls() {
    // An error means that a provider is already installed.
    drop(rustls::crypto::ring::default_provider().install_default());
}
