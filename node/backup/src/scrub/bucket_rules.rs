//! Keeps this node's knowledge of the [bucket's own rules](storage::blob::rules) current.
use std::time::Duration;

use anyhow::Result;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use storage::blob::rules::BucketRule;
use tokio::time::Instant;
use yin_data::bucket::{MonitoredBucket, test_name};

use super::{HOUR, Scrub};
use crate::videos;

/// The interval while a rule causes a warning. Otherwise it is an hour.
const WHILE_EXPIRING: Duration = Duration::from_secs(15);

pub(super) struct ReadRules {
    scrub: Scrub,
    bucket: MonitoredBucket,
    refreshed: Option<Instant>,
}

impl ReadRules {
    pub(super) fn job(scrub: Scrub, bucket: MonitoredBucket) -> Box<dyn Job> {
        Box::new(Self {
            scrub,
            bucket,
            refreshed: None,
        })
    }
}

impl Job for ReadRules {
    fn spec(&self) -> Spec {
        Spec::every_node("read-bucket-rules").every(Duration::from_secs(3))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let Some(bucket) = self.bucket.accessible() else {
                return Ok(Progress::Done);
            };
            let expiration = bucket.evidence_of(BucketRule::Expiration);
            let interval = expiration.map_or(HOUR, |_| WHILE_EXPIRING);
            if self.refreshed.is_some_and(|it| it.elapsed() < interval) {
                return Ok(Progress::Done);
            }
            // A restored site also has files in the folders of its former clusters.
            let newest = videos::newest_keys(&self.scrub.source.read_local().await?.view)?;
            let mut folders = self.scrub.sweeper.folders().to_vec();
            folders.extend(newest.keys().cloned());
            let keys = Vec::from_iter(newest.into_values());
            bucket.refresh_rules(&test_name(), &folders, &keys).await?;
            self.refreshed = Some(Instant::now());
            Ok(Progress::Done)
        })
    }
}
