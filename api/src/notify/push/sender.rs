//! Sends push messages (RFC 8030) to URLs that users chose.
//!
//! Each user and each push service has its own concurrency limit, so that a slow one does not delay the others.
//! Anybody can set up any number of slow services, so all unknown ones share a small pool.
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use api_common::http::outgoing::{PublicResolver, retry_after};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model::id::UserId;
use model::social::push::Subscription;
use parking_lot::Mutex;
use reqwest::header::{AUTHORIZATION, CONTENT_ENCODING, CONTENT_TYPE};
use reqwest::{Client, ClientBuilder, RequestBuilder, Response, Url, redirect};
use ring::hmac;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use super::encryption::encrypt;
use crate::notify::push::job::Payload;
use crate::notify::push::{Endpoint, VapidKey};

/// The hosts of the browsers' push services, and their subdomains.
const KNOWN_HOSTS: &str =
    "fcm.googleapis.com push.services.mozilla.com push.apple.com notify.windows.com";
/// Concurrent requests per user.
const USER_REQUESTS_MAX: usize = 4;
/// Maximum number of unfinished messages per user, and for all unknown services. Further ones are dropped.
const USER_BACKLOG_MAX: usize = 100;
const UNKNOWN_BACKLOG_MAX: usize = 2_000;
/// Concurrent DNS lookups per pool.
const LOOKUPS_MAX: usize = 32;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for one attempt, with the wait for its turn. A known service that responds within 750 ms can be sent the
/// largest backlog in this time.
pub(super) const DEADLINE: Duration = Duration::from_secs(60);
/// The pause after a 429 without `Retry-After`, as FCM specifies it.
const THROTTLED: Duration = Duration::from_secs(60);
/// How long a push service keeps a message for a device that is offline, in seconds.
const TTL_S: u32 = 24 * 3_600;
/// Maximum number of cached `Authorization` headers.
const TOKENS_MAX: usize = 1_000;

pub(super) struct Sender {
    key: VapidKey,
    trusted_origins: Vec<String>,
    trusted: Client,
    /// For the browsers' services and the trusted origins.
    known: Pool,
    unknown: Pool,
    users: HashMap<UserId, Arc<Semaphore>>,
    services: HashMap<String, Arc<Semaphore>>,
    /// By origin, contact and expiry time. Apple requests at most one new token per hour.
    tokens: HashMap<(String, String, i64), String>,
    pauses: Pauses,
}

/// Until when an origin or an endpoint must get no request.
type Pauses = Arc<Mutex<HashMap<String, Instant>>>;

/// What became of a message.
pub(super) enum Outcome {
    Sent,
    /// The subscription is dead.
    Gone,
    Failed(anyhow::Error),
    Retry(Retry),
}

/// A failure that may pass.
pub(super) struct Retry {
    pub(super) error: anyhow::Error,
    /// The end of the pause for which the service has asked.
    pub(super) paused_until: Option<Instant>,
    /// Whether its service is a browser's, or is trusted.
    pub(super) is_known: bool,
}

struct Message {
    is_known: bool,
    request: RequestBuilder,
    limits: [Arc<Semaphore>; 3],
    origin: String,
    endpoint: String,
    pauses: Pauses,
}

struct Pool {
    /// Connects only to public addresses.
    guarded: Client,
    /// Concurrent requests per service. The pool allows twice as many.
    service_max: usize,
    total: Arc<Semaphore>,
}

impl Sender {
    pub(super) fn new(key: VapidKey, trusted_origins: Vec<String>) -> Result<Self> {
        Ok(Self {
            key,
            trusted_origins,
            trusted: client().build()?,
            known: Pool::new(128)?,
            unknown: Pool::new(16)?,
            users: HashMap::new(),
            services: HashMap::new(),
            tokens: HashMap::new(),
            pauses: Pauses::default(),
        })
    }

    pub(super) fn forget_idle(&mut self) {
        self.users.retain(|_, it| Arc::strong_count(it) > 1);
        self.services.retain(|_, it| Arc::strong_count(it) > 1);
        let now = Instant::now();
        self.pauses.lock().retain(|_, end| *end > now);
        if self.tokens.len() > TOKENS_MAX {
            self.tokens.clear();
        }
    }

    /// Returns the task that makes one attempt.
    pub(super) fn send(
        &mut self,
        user: UserId,
        device: &Subscription,
        payload: &Payload,
    ) -> impl Future<Output = Outcome> + use<> {
        let prepared = self.prepare(user, device, payload);
        async move {
            let sent = async { prepared?.post().await };
            sent.await.unwrap_or_else(Outcome::Failed)
        }
    }

    fn prepare(
        &mut self,
        user: UserId,
        device: &Subscription,
        payload: &Payload,
    ) -> Result<Message> {
        // Again, because this node may trust other origins than the one that accepted the subscription.
        let endpoint = Endpoint::parse(&device.endpoint, &self.trusted_origins);
        let Endpoint { url, is_trusted } =
            endpoint.map_err(|reason| anyhow!("the endpoint {reason}"))?;
        let origin = url.origin().ascii_serialization();
        let is_known = is_trusted || is_browser_service(&url);
        let pool = if is_known { &self.known } else { &self.unknown };
        let own = self.users.entry(user);
        let own = own.or_insert_with(|| Arc::new(Semaphore::new(USER_REQUESTS_MAX)));
        let is_full = !is_known && Arc::strong_count(&pool.total) > UNKNOWN_BACKLOG_MAX;
        if is_full || Arc::strong_count(own) > USER_BACKLOG_MAX {
            bail!("too many messages are waiting for this user, or for unknown push services");
        }
        let service = self.services.entry(origin.clone());
        let service = service.or_insert_with(|| Arc::new(Semaphore::new(pool.service_max)));
        let limits = [&*own, &*service, &pool.total].map(Arc::clone);

        let expires_s = (jiff::Timestamp::now().as_second() / 3_600 + 12) * 3_600;
        let claims = (origin.clone(), device.site.clone(), expires_s);
        let token = self.tokens.entry(claims).or_default();
        if token.is_empty() {
            let signed = self.key.authorization(&origin, &device.site, expires_s);
            *token = signed.map_err(|_| anyhow!("signing failed"))?;
        }
        let body = encrypt(device, &serde_json::to_vec(payload)?);
        let is_urgent = payload.kind == "message";
        let trusted = is_trusted.then_some(&self.trusted);
        let is_fcm = is_fcm(&url);
        let mut request = (trusted.unwrap_or(&pool.guarded))
            .post(url)
            .header(AUTHORIZATION, token.as_str())
            .header(CONTENT_ENCODING, "aes128gcm")
            .header(CONTENT_TYPE, "application/octet-stream")
            .header("ttl", TTL_S)
            .header("urgency", if is_urgent { "high" } else { "normal" })
            .body(body.map_err(|_| anyhow!("encryption failed"))?);
        // A service replaces an undelivered message with the same topic. FCM also limits messages that have one to one
        // in three minutes, and keeps only four topics.
        if !is_fcm {
            // The service must not learn the ids in the tag.
            let topic = hmac::Key::new(hmac::HMAC_SHA256, &device.auth_secret);
            let topic = hmac::sign(&topic, payload.tag.as_bytes());
            request = request.header("topic", URL_SAFE_NO_PAD.encode(&topic.as_ref()[..24]));
        }
        Ok(Message {
            is_known,
            request,
            limits,
            origin,
            endpoint: device.endpoint.clone(),
            pauses: self.pauses.clone(),
        })
    }
}

impl Pool {
    fn new(service_max: usize) -> Result<Self> {
        let resolver = PublicResolver::new(LOOKUPS_MAX);
        Ok(Self {
            // A proxy would resolve the name itself.
            guarded: client().no_proxy().dns_resolver(resolver).build()?,
            service_max,
            total: Arc::new(Semaphore::new(2 * service_max)),
        })
    }
}

fn is_browser_service(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    let mut prefixes = KNOWN_HOSTS
        .split(' ')
        .filter_map(|it| host.strip_suffix(it));
    url.port().is_none() && prefixes.any(|it| it.is_empty() || it.ends_with('.'))
}

/// Builds of Chromium use other hosts of Google than Chrome does, with the same paths.
fn is_fcm(url: &Url) -> bool {
    url.host_str() == Some("fcm.googleapis.com") || url.path().starts_with("/fcm/send/")
}

fn client() -> ClientBuilder {
    let builder = Client::builder().redirect(redirect::Policy::none());
    let builder = builder.pool_idle_timeout(Duration::from_secs(15));
    builder.user_agent("yin").timeout(REQUEST_TIMEOUT)
}

impl Message {
    async fn post(self) -> Result<Outcome> {
        let attempt = timeout(DEADLINE, self.attempt()).await;
        let error = match attempt.context("the push service is too slow")?? {
            None => anyhow!("the push service has asked for a pause"),
            Some(Ok(response)) => match self.evaluate(&response) {
                200..300 => return Ok(Outcome::Sent),
                404 | 410 => return Ok(Outcome::Gone),
                status @ (406 | 429 | 500..) => {
                    anyhow!("the push service failed with status {status}")
                }
                status => bail!("the push service rejected it with status {status}"),
            },
            // The path of an endpoint is a secret.
            Some(Err(error)) => error.without_url().into(),
        };
        Ok(Outcome::Retry(Retry {
            error,
            paused_until: self.paused_until(),
            is_known: self.is_known,
        }))
    }

    /// Returns `None` during a pause.
    async fn attempt(&self) -> Result<Option<reqwest::Result<Response>>> {
        let mut permits = Vec::new();
        for limit in &self.limits {
            permits.push(limit.acquire().await?);
        }
        if self.paused_until().is_some() {
            return Ok(None);
        }
        let request = self
            .request
            .try_clone()
            .context("the request is not valid")?;
        Ok(Some(request.send().await))
    }

    /// Begins the pause that `response` asks for, and returns its status.
    fn evaluate(&self, response: &Response) -> u16 {
        let status = response.status().as_u16();
        let (paused, pause) = match (status, retry_after(response.headers())) {
            // Anybody can exceed the limit of their own device, which must not delay others. Microsoft sends 406.
            (406 | 429, pause) => (&self.endpoint, pause.unwrap_or(THROTTLED)),
            (503, Some(pause)) => (&self.origin, pause),
            (500.., Some(pause)) => (&self.endpoint, pause),
            _ => return status,
        };
        let end = Instant::now() + pause.min(Duration::from_secs(TTL_S.into()));
        let mut pauses = self.pauses.lock();
        let known = pauses.entry(paused.clone()).or_insert(end);
        *known = end.max(*known);
        status
    }

    fn paused_until(&self) -> Option<Instant> {
        let pauses = self.pauses.lock();
        let ends = [&self.origin, &self.endpoint].map(|it| pauses.get(it).copied());
        ends.into_iter()
            .flatten()
            .max()
            .filter(|end| *end > Instant::now())
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_browsers_services_are_known() {
        let hosts = "fcm.googleapis.com web.push.apple.com web.push.apple.com:81 xpush.apple.com push.apple.com.test";
        let urls = hosts.split(' ').map(|it| format!("https://{it}/"));
        let known = urls.map(|it| super::is_browser_service(&it.parse().unwrap()));
        assert_eq!(Vec::from_iter(known), [true, true, false, false, false]);
    }

    #[tokio::test]
    async fn a_name_with_a_private_address_is_not_contacted() {
        harness::client::provide_tls();
        let sender = super::Sender::new(super::VapidKey::of(&[2; 32]), Vec::new()).unwrap();
        let response = sender.known.guarded.post("https://localhost").send().await;
        assert!(format!("{response:?}").contains("no public address"));
        // All subscriptions would stop working if the derivation changed. The value is from OpenSSL.
        assert_eq!(&sender.key.public_key()[..24], "BFyv6qjvvuYfCxFxBJaAmdcj");
    }
}
