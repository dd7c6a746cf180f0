//! Keeps the cache consistent with the replicated state and with the free disk space.
//!
//! An [`Owner`] is compared with the state after each insertion of one of its slices, and after each event that can
//! delete it or replace a file. Whichever of an insertion and a deletion comes second therefore triggers a
//! comparison that sees both. All owners are compared at startup, after a key rotation, and whenever events were missed.
use std::io;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::engine::event::Event;
use raft::interface::Consistency;
use raft::replica::Replica;
use raft::subscriber::{Subscriber, Update};
use storage::state::SharedView;

use crate::delivery::cache::MediaCache;
use crate::delivery::generation::Generation;
use crate::delivery::slice::{Owner, content};

/// The maximum number of owners that one step compares.
const STEP_OWNERS: usize = 256;
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The job that removes deleted videos and replaced files from a [`MediaCache`], and shrinks it if disk space is short.
pub struct CacheKeeper {
    cache: MediaCache,
    replica: Replica,
    subscriber: Subscriber,
}

impl CacheKeeper {
    /// Follows the state of `replica`.
    #[must_use]
    pub fn new(cache: MediaCache, replica: Replica) -> Self {
        Self {
            cache,
            subscriber: replica.subscribe(),
            replica,
        }
    }

    async fn view(&self) -> io::Result<SharedView> {
        let reading = self.replica.read(Consistency::Local, READ_TIMEOUT).await;
        Ok(reading.map_err(io::Error::other)?.view)
    }

    async fn compare_owners(&self) -> io::Result<Progress> {
        let generation = Generation::of(&self.view().await?).map_err(io::Error::other)?;
        self.cache.set_generation(generation);
        for _ in 0..STEP_OWNERS {
            let Some(owner) = self.cache.next_unchecked() else {
                return Ok(Progress::Done);
            };
            if let Err(error) = self.compare(owner).await {
                self.cache.mark_unchecked(owner);
                return Err(error);
            }
        }
        Ok(Progress::More)
    }

    async fn compare(&self, owner: u64) -> io::Result<()> {
        let view = self.view().await?;
        let generation = Generation::of(&view).map_err(io::Error::other)?;
        let files = Owner::from_number(owner)
            .served_files(&view)
            .map_err(io::Error::other)?;
        self.cache.retain(owner, |cached| {
            files.iter().any(|file| content(file, generation) == cached)
        });
        Ok(())
    }
}

impl Job for CacheKeeper {
    fn spec(&self) -> Spec {
        Spec::every_node("media-cache").every(Duration::from_secs(1))
    }

    fn work(&mut self) -> BoxFuture<'_, anyhow::Result<Progress>> {
        Box::pin(async move {
            let compared = self.compare_owners().await;
            self.cache
                .trim()
                .await
                .context("shrinking the media cache")?;
            let stats = self.cache.stats();
            metrics::gauge!("yin_media_cache_bytes").set(stats.bytes as f64);
            metrics::gauge!("yin_media_cache_limit_bytes").set(stats.limit_bytes as f64);
            compared.context("cleaning the media cache")
        })
    }

    /// Returns when a cached file may have changed.
    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            while let Ok(update) = self.subscriber.next().await {
                let Update::Events(events) = update else {
                    return self.cache.mark_all_unchecked();
                };
                let changed = events.iter().filter(|event| match event {
                    Event::VideoEdited { video } | Event::VideoAccessChanged { video, .. } => {
                        self.cache.mark_unchecked(Owner::Video(*video).number())
                    }
                    Event::ProfileEdited { user } | Event::StandingChanged { user, .. } => {
                        self.cache.mark_unchecked(Owner::User(*user).number())
                    }
                    Event::NodeKeysChanged => true,
                    _ => false,
                });
                if changed.count() > 0 {
                    return;
                }
            }
            // The replica has stopped.
            std::future::pending::<()>().await;
        })
    }
}
