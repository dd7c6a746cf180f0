//! HTTP requests to other servers. Tests and the simulator replace [`HttpClient`].
use std::sync::OnceLock;
use std::time::Duration;

use activitypub::MAX_DOCUMENT_BYTES;
use api_common::http::json::check_values;
use api_common::http::outgoing::{PublicResolver, describe};
use futures_util::future::BoxFuture;
use http::HeaderName;
use http::header::{CONTENT_TYPE, LOCATION};
use model::cluster::setting::{SettingKind, SettingSpec};
use model::engine::key;
use model::engine::read::Read as _;
use model::engine::view::View;
use model::error::Fault;
use reqwest::{Client, redirect};
use url::Url;

pub static ALLOW_PRIVATE: SettingSpec = SettingSpec {
    name: "federation.allow_private_addresses",
    kind: SettingKind::Switch,
    unit: "",
    default: Some("false"),
    purpose: "For tests only: federate with private addresses, and allow HTTP, ports and IP addresses in URLs.",
};

/// The time limit of one request, from the DNS lookup to the end of the response.
pub const TIMEOUT: Duration = Duration::from_secs(10);
/// Concurrent DNS lookups per client.
const LOOKUPS_MAX: usize = 128;
/// Idle connections are closed early, because strangers decide how many hosts there are.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends requests to other servers.
pub trait HttpClient: Send + Sync + 'static {
    /// Sends one request. Signatures, the domain policy, concurrency limits, redirects and retries are left to the
    /// caller.
    ///
    /// # Errors
    /// [`SendError`] if there is no complete response. An error status is a response.
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, SendError>>;
}

/// A `POST` if it has a body, and otherwise a `GET`.
#[derive(Clone, Debug)]
pub struct Request {
    pub url: String,
    /// The names are in lower case.
    pub headers: Vec<(&'static str, String)>,
    pub body: Option<Vec<u8>>,
    /// The setting `federation.allow_private_addresses`.
    pub allow_private: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Response {
    pub status: u16,
    /// Empty if the header is missing.
    pub content_type: String,
    pub location: Option<String>,
    /// `Retry-After`, if it is a number of seconds. The other server may send any number.
    pub retry_after: Option<Duration>,
    /// At most 256 KiB. It is read only if a `GET` has the status 200.
    pub body: Vec<u8>,
}

/// Why a request got no usable response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The URL is not allowed, or the response is too large. A retry would fail too.
    #[error("{0}")]
    Rejected(String),
    /// The lookup, the connection or the transfer failed or timed out.
    #[error("{0}")]
    Failed(String),
}

/// Connects only to URLs that pass [`parse_url`], and only to public addresses. It ignores the proxies of the
/// environment, which would resolve names themselves.
#[derive(Default)]
pub struct PublicClient {
    // Built on first use, because that loads the trusted certificates.
    guarded: OnceLock<Result<Client, SendError>>,
    unguarded: OnceLock<Result<Client, SendError>>,
}

/// Reads the setting [`ALLOW_PRIVATE`].
///
/// # Errors
/// If the state cannot be read.
pub fn allows_private(view: &impl View) -> Result<bool, Fault> {
    let name = ALLOW_PRIVATE.name.to_owned();
    let stored = view.read(&key::Configured { name })?;
    Ok(stored.is_some_and(|it| it.value == "true"))
}

/// Parses a URL that another server supplied.
///
/// # Errors
/// [`SendError::Rejected`] unless it has HTTPS, a domain name, the default port and no credentials. `allow_private`
/// also permits HTTP, ports and IP addresses.
pub fn parse_url(text: &str, allow_private: bool) -> Result<Url, SendError> {
    let url = Url::parse(text).ok().filter(|url| {
        // A final dot would give a blocked domain a second name.
        let is_name = |name: &str| name.contains('.') && !name.ends_with('.');
        let is_allowed = match url.scheme() {
            "http" | "https" if allow_private => true,
            "https" => url.port().is_none() && url.domain().is_some_and(is_name),
            _ => false,
        };
        is_allowed && url.username().is_empty() && url.password().is_none()
    });
    let reason = "the URL must have HTTPS and a domain name, and no port or credentials";
    url.ok_or_else(|| SendError::Rejected(reason.to_owned()))
}

impl HttpClient for PublicClient {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, SendError>> {
        Box::pin(async move {
            let url = parse_url(&request.url, request.allow_private)?;
            let client = self.client(request.allow_private)?;
            let is_get = request.body.is_none();
            let mut builder = match request.body {
                Some(body) => client.post(url).body(body),
                None => client.get(url),
            };
            for (name, value) in request.headers {
                builder = builder.header(name, value);
            }
            let mut received = builder.send().await.map_err(failed)?;
            let mut body = Vec::new();
            while is_get
                && received.status() == 200
                && let Some(chunk) = received.chunk().await.map_err(failed)?
            {
                if body.len() + chunk.len() > MAX_DOCUMENT_BYTES {
                    return Err(SendError::Rejected("the response is too large".to_owned()));
                }
                body.extend_from_slice(&chunk);
            }
            check_values(&body).map_err(|error| SendError::Rejected(error.to_string()))?;
            let header = |name: HeaderName| received.headers().get(name)?.to_str().ok();
            Ok(Response {
                status: received.status().as_u16(),
                content_type: header(CONTENT_TYPE).unwrap_or_default().to_owned(),
                location: header(LOCATION).map(str::to_owned),
                retry_after: api_common::http::outgoing::retry_after(received.headers()),
                body,
            })
        })
    }
}

impl PublicClient {
    fn client(&self, allow_private: bool) -> Result<Client, SendError> {
        // Signatures cover the `Host` header, which HTTP/2 does not have.
        let builder = || {
            Client::builder()
                .http1_only()
                .no_proxy()
                .redirect(redirect::Policy::none())
                .pool_idle_timeout(IDLE_TIMEOUT)
                .user_agent(concat!("yin/", env!("CARGO_PKG_VERSION")))
                .timeout(TIMEOUT)
        };
        let client = if allow_private {
            self.unguarded
                .get_or_init(|| builder().build().map_err(failed))
        } else {
            self.guarded.get_or_init(|| {
                let resolver = PublicResolver::new(LOOKUPS_MAX);
                builder().dns_resolver(resolver).build().map_err(failed)
            })
        };
        client.clone()
    }
}

fn failed(error: reqwest::Error) -> SendError {
    SendError::Failed(describe(&error.without_url()))
}

#[cfg(test)]
mod tests {
    use axum::response::Redirect;
    use axum::routing::get;

    use super::*;

    #[test]
    fn only_https_urls_with_a_name_are_allowed() {
        assert!(parse_url("https://social.example:443/a", false).is_ok());
        let private = "http://a.example https://a.example:8443 https://a.example. https://localhost \
            https://127.1 https://0x7f000001 https://8.8.8.8 https://[::ffff:10.0.0.1]";
        for url in private.split(' ') {
            assert!(parse_url(url, false).is_err(), "{url}");
            assert!(parse_url(url, true).is_ok(), "{url}");
        }
        for url in ["https://ann@a.example", "file:///etc/hosts", "/inbox"] {
            assert!(parse_url(url, true).is_err(), "{url}");
        }
    }

    #[tokio::test]
    async fn addresses_redirects_and_sizes_are_restricted() {
        harness::client::provide_tls();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let base = format!("http://{}", listener.local_addr().unwrap());
        let router = axum::Router::new()
            .route("/moved", get(async || Redirect::to("/large")))
            .route("/large", get(async || vec![0_u8; MAX_DOCUMENT_BYTES + 1]));
        tokio::spawn(axum::serve(listener, router).into_future());
        let client = PublicClient::default();
        let send = |path: &str, allow_private| {
            client.send(Request {
                url: format!("{base}{path}"),
                headers: Vec::new(),
                body: None,
                allow_private,
            })
        };
        let moved = send("/moved", true).await.unwrap();
        assert_eq!(moved.location.as_deref(), Some("/large"));
        for response in [send("/large", true).await, send("/moved", false).await] {
            assert!(matches!(response, Err(SendError::Rejected(_))));
        }
        let local = client.client(false).unwrap().get("https://localhost");
        assert!(format!("{:?}", local.send().await).contains("no public address"));
    }
}
