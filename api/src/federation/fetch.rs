//! Signed, bounded fetches of documents from other servers.
//!
//! A fetch of a key precedes authentication, so anybody can cause one and name any domain. Its rate and its queue
//! therefore belong to the client's address. One address, and one domain, gets at most half of the free slots.
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use activitypub::actor::{Actor, parse_key, parse_key_owner};
use activitypub::address::{host, registrable_domain, same_origin};
use activitypub::key::PrivateKey;
use activitypub::{is_media_type, signature};
use api_common::http::error::{ApiError, Code};
use api_common::limits::fair_share::{Pool, Share};
use api_common::limits::keyed_limit::KeyedLimit;
use api_common::limits::keyed_semaphore::KeyedSemaphore;
use api_common::limits::rejections::FEDERATION_FETCHES;
use api_common::runtime::GivenUp;
use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;
use url::Url;

use crate::federation::client::{Request, SendError};
use crate::federation::context::Context;
use crate::federation::urls::Local;

/// The time for one document with its redirects. Mastodon waits 10 s for the response of an inbox.
const TIMEOUT: Duration = Duration::from_secs(8);
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
const REDIRECTS_MAX: usize = 2;
/// Concurrent fetches of a node, and of one client from one domain.
const SLOTS: u64 = 128;
const SLOTS_PER_QUEUE: usize = 8;
/// Fetches that one client may cause: the burst, and the interval after it.
const RATE: (u32, Duration) = (1_000, Duration::from_millis(100));
/// How long a result is cached. Forged signatures cause one fetch of an actor in this time.
const LIFETIME: Duration = Duration::from_secs(30);
/// The same for a transient failure. It ends before a sender's first retry.
const UNAVAILABLE_LIFETIME: Duration = Duration::from_secs(10);
const CACHED_MAX: usize = 1_024;

/// Why there is no document.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum Failure {
    /// An HTTP status that a retry would get too, or 404.
    #[error("its server responded with status {0}")]
    Status(u16),
    #[error("{0}")]
    Invalid(String),
    /// The cause is only logged, because it may describe this node's network.
    #[error("its server is unavailable")]
    Unavailable,
}

/// How a URL leads to an actor.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lookup {
    /// It is the actor's id. Results are cached by the stored key, which is empty for an unknown actor, so that the
    /// fetch that found a key does not delay the fetch of its successor.
    Id { stored_key: Vec<u8> },
    /// It is the id of a key without any fragment: the actor's document, or one that names the actor.
    KeyOwner,
}

/// The limits of fetches, and the cache of actors.
pub(super) struct Fetches {
    rate: KeyedLimit<Option<IpAddr>>,
    queues: KeyedSemaphore<(Option<IpAddr>, Server)>,
    by_client: Pool<IpAddr>,
    by_server: Pool<Server>,
    /// Lets concurrent requests of an actor share one fetch.
    loading: KeyedSemaphore<Url>,
    /// Results, with the time since boot at which they expire.
    cache: Mutex<BTreeMap<CacheKey, (Duration, FetchedActor)>>,
}

/// A registrable domain and a port.
pub(super) type Server = (String, Option<u16>);
type CacheKey = (Url, Lookup);
type FetchedActor = Result<Arc<Actor>, Failure>;

/// Returns the actor to which `id` leads, for a request from `client`.
///
/// # Errors
/// [`Code::RateLimited`] if a limit prevents the fetch.
pub(super) async fn actor(
    context: &Context,
    client: Option<IpAddr>,
    id: &Url,
    lookup: Lookup,
) -> Result<FetchedActor, ApiError> {
    let fetches = &context.app.federation.fetches;
    let clock = &context.app.parts.clock;
    let key = (id.clone(), lookup);
    let turn = fetches.queue(client, id).await?;
    let loading = fetches.loading.acquire(id.clone()).await.ok_or_else(busy)?;
    if let Some(cached) = fetches.cached(&key, clock.since_boot()) {
        return Ok(cached);
    }
    let permits = (turn, loading, fetches.admit(client, id)?);
    let context = context.clone();
    // In a task, so that a client that disconnects neither frees its slots early nor bypasses the cache.
    let task = tokio::spawn(async move {
        let fetched = load_actor(&context, &key.0, &key.1).await;
        let app = &context.app;
        app.federation
            .fetches
            .store(key, fetched.clone(), app.parts.clock.since_boot());
        drop(permits);
        fetched
    });
    task.await.map_err(|_| GivenUp.into())
}

/// Like [`document`], within the limits of `client`.
pub(super) async fn object(
    context: &Context,
    client: Option<IpAddr>,
    url: &Url,
) -> Result<Result<Vec<u8>, Failure>, ApiError> {
    let fetches = &context.app.federation.fetches;
    let _permits = (
        fetches.queue(client, url).await?,
        fetches.admit(client, url)?,
    );
    Ok(document(context, url).await)
}

/// Fetches a document as the site's actor. The caller has checked the server, and limits the concurrency.
pub(super) async fn document(context: &Context, url: &Url) -> Result<Vec<u8>, Failure> {
    let fetched = timeout(TIMEOUT, follow_redirects(context, url.clone())).await;
    let fetched = fetched.unwrap_or_else(|_| Err(unavailable(context, url, "timed out")));
    let result = if fetched.is_ok() { "ok" } else { "failed" };
    metrics::counter!("yin_federation_fetches_total", "result" => result).increment(1);
    fetched
}

impl Failure {
    /// A proxy may respond with 404 while the server behind it restarts.
    fn is_transient(&self) -> bool {
        matches!(self, Self::Unavailable | Self::Status(404))
    }

    /// Returns the response to the activity that needed the document `what`. A permanent failure gets `code`.
    pub(super) fn into_error(self, what: &str, code: Code) -> ApiError {
        let message = format!("the {what} could not be fetched: {self}");
        match self.is_transient() {
            false => ApiError::new(code, message),
            true => ApiError {
                message,
                ..ApiError::after(Code::PeerUnavailable, UNAVAILABLE_LIFETIME)
            },
        }
    }
}

impl From<activitypub::Error> for Failure {
    fn from(error: activitypub::Error) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl Default for Fetches {
    fn default() -> Self {
        Self {
            rate: KeyedLimit::new(FEDERATION_FETCHES, RATE),
            queues: KeyedSemaphore::new(SLOTS_PER_QUEUE),
            by_client: Pool::new(SLOTS),
            by_server: Pool::new(SLOTS),
            loading: KeyedSemaphore::new(1),
            cache: Mutex::default(),
        }
    }
}

impl Fetches {
    async fn queue(
        &self,
        client: Option<IpAddr>,
        url: &Url,
    ) -> Result<OwnedSemaphorePermit, ApiError> {
        let turn = timeout(QUEUE_TIMEOUT, self.queues.acquire((client, server(url))));
        turn.await.ok().flatten().ok_or_else(busy)
    }

    fn admit(
        &self,
        client: Option<IpAddr>,
        url: &Url,
    ) -> Result<(Share<IpAddr>, Share<Server>), ApiError> {
        self.rate.count(&client)?;
        let slots = self
            .by_client
            .slot(client)
            .zip(self.by_server.slot(Some(server(url))));
        slots.ok_or_else(busy)
    }

    fn cached(&self, key: &CacheKey, now: Duration) -> Option<FetchedActor> {
        let (expires, fetched) = self.cache.lock().get(key)?.clone();
        (now < expires).then_some(fetched)
    }

    fn store(&self, key: CacheKey, fetched: FetchedActor, now: Duration) {
        let is_transient = fetched.as_ref().is_err_and(Failure::is_transient);
        let lifetime = if is_transient {
            UNAVAILABLE_LIFETIME
        } else {
            LIFETIME
        };
        let mut cache = self.cache.lock();
        if cache.len() >= CACHED_MAX {
            let earliest = cache.values().map(|it| it.0).min();
            cache.retain(|_, it| Some(it.0) > earliest);
        }
        cache.insert(key, (now + lifetime, fetched));
    }
}

/// Fetches an actor, and those of its first two keys that are separate documents.
async fn load_actor(context: &Context, url: &Url, lookup: &Lookup) -> FetchedActor {
    let body = document(context, url).await?;
    let mut actor = match Actor::parse(&body, url) {
        Err(_) if *lookup == Lookup::KeyOwner => {
            let owner = parse_key_owner(&body, url)?;
            Actor::parse(&document(context, &owner).await?, &owner)?
        }
        parsed => parsed?,
    };
    for listed in actor.keys.iter_mut().take(2) {
        if listed.key.is_none() {
            let body = document(context, &listed.id).await?;
            // It may be of another type than RSA.
            listed.key = parse_key(&body, &listed.id, &actor.id).ok();
        }
    }
    Ok(Arc::new(actor))
}

async fn follow_redirects(context: &Context, mut url: Url) -> Result<Vec<u8>, Failure> {
    let parts = &context.app.parts;
    let key_id = context.urls.key_id(Local::Site);
    let key = PrivateKey::from_der(&context.key.0)?;
    let invalid = |reason: &str| Failure::Invalid(reason.to_owned());
    for _ in 0..=REDIRECTS_MAX {
        url.set_fragment(None);
        let request = Request {
            url: url.to_string(),
            headers: signature::sign(&key, &key_id, &url, None, parts.clock.now().0),
            body: None,
            allow_private: context.allow_private,
        };
        let response = match parts.federation.send(request).await {
            Ok(response) => response,
            Err(SendError::Rejected(reason)) => return Err(Failure::Invalid(reason)),
            Err(SendError::Failed(cause)) => return Err(unavailable(context, &url, &cause)),
        };
        match response.status {
            200 if is_media_type(&response.content_type) => return Ok(response.body),
            // Otherwise a file that somebody uploaded to the server could pose as an actor.
            200 => return Err(invalid("its Content-Type is not that of ActivityPub")),
            301..=303 | 307 | 308 => {
                let next = response.location.and_then(|it| url.join(&it).ok());
                let next = next.filter(|next| same_origin(next, &url));
                url = next.ok_or_else(|| invalid("it redirects to another server"))?;
            }
            status @ (408 | 429 | 500..) => {
                return Err(unavailable(context, &url, &format!("status {status}")));
            }
            status => return Err(Failure::Status(status)),
        }
    }
    Err(invalid("it redirects too often"))
}

pub(super) fn server(url: &Url) -> Server {
    (registrable_domain(host(url)).to_owned(), url.port())
}

fn unavailable(context: &Context, url: &Url, cause: &str) -> Failure {
    if context
        .app
        .failures
        .is_first(FEDERATION_FETCHES, Code::PeerUnavailable.number())
    {
        tracing::info!(
            host = host(url),
            cause,
            "a fetch from another server failed"
        );
    }
    Failure::Unavailable
}

fn busy() -> ApiError {
    ApiError::after(Code::RateLimited, TIMEOUT).by(FEDERATION_FETCHES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_cache_admits_new_results() {
        let fetches = Fetches::default();
        for number in 0..=CACHED_MAX as u64 {
            let id = Url::parse(&format!("https://a.example/{number}")).unwrap();
            let key = (id, Lookup::KeyOwner);
            let now = Duration::from_millis(number);
            fetches.store(key.clone(), Err(Failure::Status(404)), now);
            assert!(fetches.cached(&key, now).is_some());
        }
        assert_eq!(fetches.cache.lock().len(), CACHED_MAX);
    }
}
