//! Checks that the site's bucket has all files.
//!
//! - At each start, a sample of the files finds an outdated bucket within seconds.
//! - If the sample lacks a file, or the settings name another bucket than before, an audit looks for all files.
use std::time::Duration;

use anyhow::Result;
use futures_util::future::{BoxFuture, try_join_all};
use jobs::{Job, Progress, Spec};
use yin_data::bucket::MonitoredBucket;

use super::Scrub;
use crate::videos;

/// The number of files that are checked concurrently.
const PARALLEL: usize = 8;

pub(super) struct CheckContents {
    scrub: Scrub,
    bucket: MonitoredBucket,
    is_sampled: bool,
}

impl Job for CheckContents {
    fn spec(&self) -> Spec {
        Spec::every_node("check-bucket-contents").every(Duration::from_secs(3))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            if self.bucket.accessible().is_none() || self.bucket.is_local() {
                return Ok(Progress::Done);
            }
            if !self.is_sampled {
                self.is_sampled = self.check_sample().await?;
            }
            if self.is_sampled {
                self.check_shared().await?;
                self.audit().await?;
            }
            Ok(Progress::Done)
        })
    }
}

impl CheckContents {
    pub(super) fn job(scrub: Scrub, bucket: MonitoredBucket) -> Box<dyn Job> {
        Box::new(Self {
            scrub,
            bucket,
            is_sampled: false,
        })
    }

    /// Returns false if this node has not caught up, and so may not know the newest files.
    async fn check_sample(&self) -> Result<bool> {
        let (reading, is_current) = self.scrub.source.read().await?;
        if !is_current {
            return Ok(false);
        }
        let keys = Vec::from_iter(videos::sample_keys(&reading.view)?);
        drop(reading);
        self.check_sizes(&keys).await?;
        let mut record = self.bucket.integrity.record.lock();
        record.needs_audit |= !record.lost.is_empty();
        Ok(true)
    }

    /// An audit waits until the known losses are resolved, because it would only repeat their warning.
    async fn audit(&self) -> Result<()> {
        let is_due = {
            let record = self.bucket.integrity.record.lock();
            record.needs_audit && record.lost.is_empty()
        };
        if is_due {
            let audit = self.scrub.sweeper.audit().await?;
            let keys = Vec::from_iter(audit.missing_keys.into_iter().map(|(key, _)| key));
            self.check_sizes(&keys).await?;
            self.bucket.integrity.record.lock().needs_audit = !keys.is_empty();
        }
        Ok(())
    }

    async fn check_sizes(&self, keys: &[String]) -> Result<()> {
        for keys in keys.chunks(PARALLEL) {
            try_join_all(keys.iter().map(|key| self.scrub.check(key, None))).await?;
        }
        Ok(())
    }

    /// The operator may have claimed the bucket at another node.
    async fn check_shared(&self) -> Result<()> {
        if self.bucket.is_shared() && self.scrub.sweeper.foreign_mark_age().await?.is_none() {
            self.bucket.set_shared(false);
        }
        Ok(())
    }
}
