//! The leader's jobs for [federation](model::federation). While it is off, they send and write nothing.
//!
//! Delivery has four parts: `cursors` decides which request comes next, `queue` finds recipients and renders activities,
//! `request` sends one, and `delivery` is the job that connects them.
mod cursors;
mod delivery;
mod queue;
mod request;

use std::sync::Arc;
use std::time::Duration;

use activitypub::key::PrivateKey;
use anyhow::{Context as _, Result, bail};
use api_common::runtime::{BlockingExecutor, Random};
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::engine::command::{Operation, Reply};
use model::federation::review::{self, ReviewPosts};
use model::federation::site::{self, SetFederationKey, SigningKey};
use raft::clock::Clock;
use raft::interface::Consistency;
use raft::replica::Replica;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use self::delivery::Deliver;
use crate::federation::client::HttpClient;
use crate::federation::{client, refetch};
use crate::service::app::App;

/// The timeout of one read or write of the state.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The number of keys that one step of a review visits. Other writes wait while it is applied.
const REVIEW_KEYS: u32 = 200;

/// The dependencies of the jobs.
#[derive(Clone)]
pub struct Federation {
    pub replica: Replica,
    /// This node's `api.public_url`. It is used only at the first activation.
    pub public_url: Option<String>,
    pub client: Arc<dyn HttpClient>,
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub blocking: Arc<dyn BlockingExecutor>,
    /// Derives a key from a secret seed, like [`PrivateKey::generate`]. It may block for seconds.
    pub generate_key: fn([u8; 32]) -> PrivateKey,
    pub timing: Timing,
}

/// The intervals of delivery. They must be the same on all nodes.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// How often an idle job looks for work.
    pub poll: Duration,
    /// A request is cancelled this long after the read that it was rendered from. It starts only in the first half.
    pub request: Duration,
    /// The delay after a failure. It doubles with each further one, up to `retry_max`.
    pub first_retry: Duration,
    /// Also limits `Retry-After`.
    pub retry_max: Duration,
    /// The shortest time between two log entries that store the progress.
    pub settle: Duration,
}

/// Creates the key at the first activation, replaces it after a key rotation, and continues reviews.
struct Prepare(Federation);

/// Returns the origin that the first activation would store.
///
/// # Errors
/// What the operator must change, if other servers could not use `public_url`.
pub fn origin(public_url: Option<&str>, allow_private: bool) -> Result<String> {
    let text = public_url
        .context("federation cannot start without api.public_url: set it on every node")?;
    match client::parse_url(text, allow_private) {
        Ok(url) if url.path() == "/" => Ok(url.origin().ascii_serialization()),
        _ => bail!(
            "federation cannot start, because api.public_url is {text}: it must have the form https://DOMAIN, \
             without a port or a path"
        ),
    }
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            poll: Duration::from_millis(500),
            request: client::TIMEOUT,
            first_retry: Duration::from_secs(10),
            retry_max: Duration::from_secs(6 * 3_600),
            settle: Duration::from_secs(5),
        }
    }
}

impl Federation {
    /// Returns all jobs of federation.
    #[must_use]
    pub fn jobs(self, app: &App) -> [Box<dyn Job>; 3] {
        [
            Box::new(Prepare(self.clone())),
            Box::new(Deliver::new(self)),
            refetch::job(app),
        ]
    }

    async fn propose(&self, operation: Operation) -> Result<()> {
        match self.replica.propose(operation, TIMEOUT).await? {
            Reply::Rejected(rejection) => bail!(rejection),
            _ => Ok(()),
        }
    }

    /// Runs `work` away from the async threads.
    async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        let (done, result) = oneshot::channel();
        // Without a receiver, the caller was cancelled.
        self.blocking
            .start(Box::new(move || drop(done.send(work()))));
        result.await.context("a blocking task was aborted")
    }
}

impl Job for Prepare {
    fn spec(&self) -> Spec {
        Spec::leader("federation-prepare").every(self.0.timing.poll)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let node = &self.0;
            let view = node.replica.read(Consistency::Local, TIMEOUT).await?.view;
            if let Some(rotation) = site::needs_key(&view)? {
                let origin = match site::stored(&view)? {
                    Some(site) => site.origin,
                    None => origin(node.public_url.as_deref(), client::allows_private(&view)?)?,
                };
                let generate = node.generate_key;
                let mut seed = [0; 32];
                node.random.fill(&mut seed);
                let key = node
                    .compute(move || SigningKey(generate(seed).der().to_vec()))
                    .await?;
                node.propose(
                    SetFederationKey {
                        origin,
                        key,
                        rotation,
                    }
                    .into(),
                )
                .await?;
                tracing::info!(target: "audit", rotation, "a key for federation was generated");
            } else if review::is_due(&view)? {
                let started = Instant::now();
                node.propose(ReviewPosts { limit: REVIEW_KEYS }.into())
                    .await?;
                sleep(started.elapsed() * jobs::purge::PAUSE_FACTOR).await;
            } else {
                return Ok(Progress::Done);
            }
            Ok(Progress::More)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_origin_that_peers_can_reach_becomes_permanent() {
        let of = |url, allow_private| origin(Some(url), allow_private).ok();
        assert_eq!(
            of("https://Yin.example:443/", false).unwrap(),
            "https://yin.example"
        );
        for url in [
            "http://yin.example",
            "https://yin.example:8443",
            "https://10.0.0.1",
        ] {
            assert_eq!(
                (of(url, false), of(url, true).as_deref()),
                (None, Some(url))
            );
        }
        assert_eq!(of("https://yin.example/videos", true), None);
        assert!(origin(None, true).is_err());
    }
}
