//! Frees the space of deleted videos early when the local disk or the bucket is full.
//!
//! Every node runs the job, because only the node whose upload was rejected may know that the bucket is full.
use std::time::Duration;

use anyhow::Result;
use api_video::upload::sweeper::{self, Sweeper};
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use storage::blob;
use storage::blob::bucket::S3Bucket;
use storage::blob::rejected_write::RejectedWrite;
use tokio::time::Instant;

use super::{MonitoredBucket, test_name};
use crate::disk_space::UploadDisks;

/// The average rate of test writes soon after a rejection.
const TEST_BYTES_PER_S: u64 = 1 << 20;
/// Without further rejections, test writes become up to this many times rarer.
const TEST_BACKOFF_MAX: u32 = 16;

impl MonitoredBucket {
    /// Returns the job that frees space on the local disk, or in a bucket that rejects writes.
    pub fn reclaim_job(&self, sweeper: Sweeper, disks: UploadDisks) -> Box<dyn Job> {
        Box::new(ReclaimSpace {
            monitored: self.clone(),
            sweeper,
            disks: self.blobs.on_disk().map(|_| disks),
            tested: Instant::now(),
        })
    }
}

struct ReclaimSpace {
    monitored: MonitoredBucket,
    sweeper: Sweeper,
    /// `None` unless the videos were local at startup.
    disks: Option<UploadDisks>,
    /// When the latest test write began.
    tested: Instant,
}

impl Job for ReclaimSpace {
    fn spec(&self) -> Spec {
        Spec::every_node("reclaim-space").every(Duration::from_secs(2))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            if let Some(disks) = &self.disks {
                disks.maintain_ballast()?;
                if let Some(disk) = self.sweeper.blobs.on_disk() {
                    self.sweeper.reclaim(disk, disks.space().is_short).await?;
                }
            }
            if let Some(bucket) = self.monitored.accessible().cloned()
                && (self.monitored.problem().is_some() || bucket.rejected_write().is_some())
            {
                self.reclaim_bucket(&bucket).await?;
            }
            Ok(Progress::Done)
        })
    }
}

impl ReclaimSpace {
    async fn reclaim_bucket(&mut self, bucket: &S3Bucket) -> Result<()> {
        match self.sweeper.reclaim_bucket().await {
            Ok(_) => {}
            Err(sweeper::Error::Shared) => self.monitored.set_shared(true),
            Err(error) => return Err(error.into()),
        }
        // Otherwise the warning would last until this node happens to receive another upload of that size.
        if self.monitored.problem().is_none()
            && let Some(write) = bucket.rejected_write()
            && self.tested.max(write.at).elapsed() >= test_interval(&write)
        {
            self.tested = Instant::now();
            match bucket.test_write(&test_name(), write.bytes).await {
                Ok(()) | Err(blob::Error::Rejected { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}

fn test_interval(write: &RejectedWrite) -> Duration {
    let shortest = Duration::from_secs(write.bytes.div_ceil(TEST_BYTES_PER_S));
    (write.at.elapsed() / 2).clamp(shortest, shortest * TEST_BACKOFF_MAX)
}
