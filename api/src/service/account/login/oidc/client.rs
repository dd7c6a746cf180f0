//! Requests to the provider, and the cache of its documents. Errors are reasons for the operator, without secrets.
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api_common::http::outgoing::describe;
use http::Method;
use http::header::ACCEPT;
use reqwest::RequestBuilder;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;
use url::{Host, Url};

const TIMEOUT: Duration = Duration::from_secs(5);
const CONCURRENCY_MAX: usize = 64;
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// A key that the provider has withdrawn is accepted for this long.
pub(super) const CACHE_LIFETIME: Duration = Duration::from_secs(300);
/// How long a failure is cached, so that guests cannot flood a provider that is down.
const FAILURE_LIFETIME: Duration = Duration::from_secs(2);

/// A JSON object whose members are parsed on demand, so that an unused one cannot cause a failure.
pub(super) struct Document(BTreeMap<String, Box<RawValue>>);

pub(super) struct Client {
    /// Built on first use, because that loads the trusted certificates.
    http: OnceLock<Result<reqwest::Client, String>>,
    slots: Semaphore,
}

type Fetched = Result<Arc<Document>, String>;

/// One document, and when it arrived. The lock is held during a request, so that concurrent callers share it.
#[derive(Default)]
pub(super) struct Cache(Mutex<Option<(Instant, Fetched)>>);

impl Document {
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let text = api_common::text::decode(bytes).ok()?;
        serde_json::from_str(&text).ok().map(Self)
    }

    /// Returns `None` if the member is missing or has another type.
    pub(super) fn get<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_str(self.0.get(name)?.get()).ok()
    }

    /// Returns whether the member is a list of other values than `value`.
    pub(super) fn excludes(&self, name: &str, value: &str) -> bool {
        let list = self.get::<Vec<serde_json::Value>>(name).unwrap_or_default();
        !list.is_empty() && list.iter().all(|it| it != value)
    }

    /// Returns a URL from the discovery document.
    pub(super) fn endpoint(&self, name: &str) -> Result<Url, String> {
        let url = self.get(name).filter(is_protected);
        url.ok_or_else(|| format!("the discovery document has no HTTPS URL as its {name}"))
    }
}

impl Client {
    pub(super) fn new() -> Self {
        Self {
            http: OnceLock::new(),
            slots: Semaphore::new(CONCURRENCY_MAX),
        }
    }

    pub(super) fn request(&self, method: Method, url: &str) -> Result<RequestBuilder, String> {
        let client = self.http.get_or_init(|| {
            let builder = reqwest::Client::builder().redirect(reqwest::redirect::Policy::none());
            let client = builder.user_agent("yin").timeout(TIMEOUT).build();
            client.map_err(|error| describe(&error))
        });
        let accepted = "application/json, application/jwk-set+json";
        Ok(client
            .clone()?
            .request(method, url)
            .header(ACCEPT, accepted))
    }

    /// The reason for an error response begins with its OAuth error code, if it has one.
    pub(super) async fn send(&self, request: RequestBuilder) -> Result<Document, String> {
        let _slot = self
            .slots
            .try_acquire()
            .or(Err("too many requests await the provider"))?;
        let mut response = request.send().await.map_err(|error| describe(&error))?;
        let url = response.url().clone();
        let status = response.status();
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|error| describe(&error))? {
            body.extend(chunk);
            if body.len() > RESPONSE_BYTES_MAX {
                return Err(format!("the response of {url} is too large"));
            }
        }
        let document = Document::parse(&body);
        if status.is_success() {
            return document.ok_or_else(|| format!("the response of {url} is not a JSON object"));
        }
        let text = |name| document.as_ref()?.get::<String>(name);
        Err(match (text("error"), text("error_description")) {
            (Some(code), Some(description)) => format!("{code} from {url}: {description}"),
            (Some(code), None) => format!("{code} from {url}"),
            (None, _) => format!("{status} from {url}"),
        })
    }
}

impl Cache {
    /// Returns the document, which is fetched unless it arrived within `age_max` before this call.
    pub(super) async fn get(&self, client: &Client, url: &str, age_max: Duration) -> Fetched {
        let now = Instant::now();
        let mut cached = self.0.lock().await;
        if let Some((arrived, fetched)) = &*cached
            && now < *arrived + fetched.as_ref().map_or(FAILURE_LIFETIME, |_| age_max)
        {
            return fetched.clone();
        }
        let fetched = client
            .send(client.request(Method::GET, url)?)
            .await
            .map(Arc::new);
        *cached = Some((Instant::now(), fetched.clone()));
        fetched
    }
}

pub(super) fn is_protected(url: &Url) -> bool {
    let is_local = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    };
    url.scheme() == "https" || (url.scheme() == "http" && is_local)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_may_have_a_byte_order_mark_but_no_damaged_text() {
        assert!(Document::parse("\u{feff}{}".as_bytes()).is_some());
        assert!(Document::parse(b"{\"sub\": \"ren\xe9\"}").is_none());
    }
}
