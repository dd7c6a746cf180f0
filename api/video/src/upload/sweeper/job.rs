//! The leader's job that runs the [`Sweeper`].
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::upload::sweeper::{self, SweepScope, Sweeper};

/// How often the blob sweep looks for a changed erasure deadline.
const DEADLINE_POLL: Duration = Duration::from_secs(2);

/// The result of the latest check of the bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BucketStatus {
    NotChecked,
    Usable,
    /// The problem and the setting to change, in one line.
    Unusable(String),
}

/// Deletes blobs that no video references. Each sweep also marks the bucket, to detect a cluster that was
/// started from a copy of this cluster's data.
pub struct BlobSweep {
    pub sweeper: Sweeper,
    pub interval: Duration,
    /// The interval of sweeps that list the whole bucket, unless the erasure deadline requires a shorter one.
    pub listing_interval: Duration,
    /// When this process began its latest complete listing. Initially `None`.
    pub listed: Option<Instant>,
    /// A sweep waits until the bucket is usable.
    pub bucket: watch::Receiver<BucketStatus>,
    /// Whether the latest sweep found another cluster's mark.
    pub is_shared: Arc<AtomicBool>,
    /// Whether the latest sweep was complete. Initially false.
    pub is_complete: bool,
}

impl Job for BlobSweep {
    fn spec(&self) -> Spec {
        // No early retries: each attempt adds a mark to the state, which keeps only the latest marks. After
        // many failed attempts, this cluster's own mark in the bucket would look foreign.
        Spec::leader("sweep-blobs")
            .every(self.interval)
            .first_retry(self.interval)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let usable = self.bucket.wait_for(|it| *it == BucketStatus::Usable);
            usable.await.map(drop).context("waiting for the bucket")?;
            let began = Instant::now();
            let interval = self
                .sweeper
                .interval_max()
                .await?
                .min(self.listing_interval);
            let recent = self.listed.filter(|listed| began - *listed < interval);
            let swept = self
                .sweeper
                .sweep(recent.map_or(SweepScope::All, |_| SweepScope::Replaced))
                .await;
            self.listed = recent.or(swept.is_ok().then_some(began));
            self.is_complete = swept.is_ok();
            let is_shared = matches!(swept, Err(sweeper::Error::Shared));
            self.is_shared.store(is_shared, Ordering::Relaxed);
            match swept {
                // Not a failure of the job: `yin status` has its own warning, which `yin bucket claim` clears.
                Err(error @ sweeper::Error::Shared) => tracing::warn!("{error}"),
                Err(error) => return Err(error.into()),
                Ok(swept) if swept.deleted > 0 => {
                    tracing::info!(deleted = swept.deleted, "deleted orphaned blobs");
                }
                Ok(_) => {}
            }
            Ok(Progress::Done)
        })
    }

    /// Starts the next sweep early if the erasure deadline is short, except after a failure.
    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if !self.is_complete {
                return std::future::pending().await;
            }
            let begun = Instant::now();
            loop {
                sleep(DEADLINE_POLL).await;
                // A node that cannot read its state reports that in the next sweep.
                let interval = self.sweeper.interval_max().await;
                if interval.is_ok_and(|interval| begun.elapsed() >= interval) {
                    return;
                }
            }
        })
    }
}
