//! Checks that this node's bucket is the site's, and not an empty one or a copy.
//!
//! - At each start, a sample of the files finds an empty or outdated bucket within seconds.
//! - If the sample lacks a file, or the settings name another bucket than before, an audit looks for all files.
//! - Each new mark of the leader must appear in the bucket. That reveals a complete copy which only some nodes use.
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Result;
use futures_util::future::{BoxFuture, try_join_all};
use jobs::{Job, Progress, Spec};
use model::cluster::bucket::{self, Mark};
use raft::interface::Role;
use tokio::time::Instant;
use yin_data::bucket::MonitoredBucket;

use super::Scrub;
use crate::videos;

/// The number of files that are checked concurrently.
const PARALLEL: usize = 8;
/// The time that the leader has to write a mark after logging it.
const MARK_DELAY_MAX: Duration = Duration::from_secs(10);

pub(super) struct CheckContents {
    scrub: Scrub,
    bucket: MonitoredBucket,
    is_sampled: bool,
    /// The latest mark in the log when the bucket last had all marks that it should.
    found_mark: Option<Mark>,
    /// Since when the latest mark has been missing.
    missing_since: Option<Instant>,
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
                self.check_marks().await?;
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
            found_mark: None,
            missing_since: None,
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
        let location = self.bucket.location();
        let mut record = self.bucket.integrity.record.lock();
        let has_changed = record.bucket.as_ref().is_some_and(|it| *it != location);
        record.needs_audit |= has_changed || !record.lost.is_empty();
        record.bucket = Some(location);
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

    async fn check_marks(&mut self) -> Result<()> {
        let Scrub { source, sweeper } = &self.scrub;
        // The operator may have claimed the bucket at another node.
        if self.bucket.is_shared() && sweeper.foreign_mark_age().await?.is_none() {
            self.bucket.set_shared(false);
        }
        let known = bucket::known(&source.read_local().await?.view)?;
        let latest = known.marks.last().copied();
        if latest == self.found_mark || source.replica.status().role == Role::Leader {
            self.missing_since = None;
        } else if sweeper.missing_mark().await?.is_some() {
            self.missing_since.get_or_insert_with(Instant::now);
        } else {
            self.found_mark = latest;
            self.missing_since = None;
        }
        let lacks_mark = self
            .missing_since
            .is_some_and(|it| it.elapsed() >= MARK_DELAY_MAX);
        source
            .integrity
            .lacks_mark
            .store(lacks_mark, Ordering::Relaxed);
        Ok(())
    }
}
