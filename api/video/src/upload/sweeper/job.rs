//! The leader's job that runs the [`Sweeper`].
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::upload::sweeper::{self, SweepScope, Sweeper, Swept};

/// How often the blob sweep looks for a changed erasure deadline.
const DEADLINE_POLL: Duration = Duration::from_secs(2);
/// How often a sweep that waits for the site's bucket looks again.
const WRITABLE_POLL: Duration = Duration::from_secs(1);
/// How soon a sweep is repeated if the bucket has rejected its mark.
const MARK_AGAIN_AFTER: Duration = Duration::from_secs(15);

/// The result of the latest check of the bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BucketStatus {
    NotChecked,
    Usable,
    /// The problem and the setting to change, in one line.
    Unusable(String),
    /// The same, but listing and deleting work, as in a full bucket.
    RejectsWrites(String),
}

impl BucketStatus {
    /// Returns whether blobs can be listed and deleted.
    pub fn is_accessible(&self) -> bool {
        matches!(self, Self::Usable | Self::RejectsWrites(_))
    }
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
    /// A sweep waits until the bucket is accessible.
    pub bucket: watch::Receiver<BucketStatus>,
    /// Whether the latest sweep found another cluster's mark.
    pub is_shared: Arc<AtomicBool>,
    /// The result of the latest sweep, if it was complete. Initially `None`.
    pub completed: Option<Swept>,
}

impl Job for BlobSweep {
    fn spec(&self) -> Spec {
        // No early retries: an attempt may add a mark that it cannot delete, and the state keeps only the latest
        // marks. After many failed attempts, this cluster's own marks in the bucket would look foreign.
        Spec::leader("sweep-blobs")
            .every(self.interval)
            .first_retry(self.interval)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let usable = self.bucket.wait_for(BucketStatus::is_accessible);
            usable.await.map(drop).context("waiting for the bucket")?;
            // `yin status` gives the reason.
            while self.sweeper.blobs.check_writable().await.is_err() {
                sleep(WRITABLE_POLL).await;
            }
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
            self.completed = swept.as_ref().ok().copied();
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

    /// Starts the next sweep early if the erasure deadline is short or the mark was rejected, except after a failure.
    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Some(swept) = self.completed else {
                return std::future::pending().await;
            };
            if swept.is_unmarked {
                return sleep(MARK_AGAIN_AFTER).await;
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
