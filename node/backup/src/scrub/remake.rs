//! Has lost renditions, covers and thumbnails [made again](model::video::remake).
//!
//! Only a node whose bucket is confirmed does so, and only after it has read the whole source. A wrong or empty bucket
//! therefore causes no job.
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::engine::level;
use model::video::remake::{self, RemakeFile};
use tokio::time::Instant;
use yin_data::bucket::MonitoredBucket;

use super::Scrub;
use crate::throttle::Throttle;

/// When a file that cannot be made is examined again. Its source may be back by then.
const EXAMINE_AFTER: Duration = Duration::from_secs(20);
/// When a file whose job was queued is examined again, if it is still lost.
const REPEAT_AFTER: Duration = Duration::from_hours(1);

pub(super) struct RemakeLost {
    scrub: Scrub,
    bucket: MonitoredBucket,
    /// When each lost file is examined next.
    due: BTreeMap<String, Instant>,
}

impl RemakeLost {
    pub(super) fn job(scrub: Scrub, bucket: MonitoredBucket) -> Box<dyn Job> {
        Box::new(Self {
            scrub,
            bucket,
            due: BTreeMap::new(),
        })
    }

    fn due_keys(&mut self) -> Vec<String> {
        let record = self.scrub.source.integrity.record.lock();
        self.due
            .retain(|key, at| record.lost.contains(key) && *at > Instant::now());
        let due = record.lost.iter().filter(|it| !self.due.contains_key(*it));
        due.take(super::PAGE).cloned().collect()
    }

    /// Returns whether it has queued a job.
    async fn remake(&self, key: &str) -> Result<bool> {
        let source = &self.scrub.source;
        let Some(derivation) = remake::derivation(&source.read_local().await?.view, key)? else {
            return Ok(false);
        };
        let origin = &derivation.source.key;
        let throttle = Throttle::unlimited();
        let is_known_lost = source.integrity.record.lock().lost.contains(origin);
        if is_known_lost
            || self.scrub.check(origin, Some(&throttle)).await?.is_none()
            || self.scrub.check(key, Some(&throttle)).await?.is_some()
        {
            return Ok(false);
        }
        // The result replaces these too, and a legal hold must not keep a lost one.
        for dependent in &derivation.dependents {
            if self
                .scrub
                .check(dependent, Some(&throttle))
                .await?
                .is_none()
            {
                self.propose(dependent).await?;
            }
        }
        self.propose(key).await
    }

    /// Returns whether it has queued a job. Another node may have been faster.
    async fn propose(&self, key: &str) -> Result<bool> {
        let source = &self.scrub.source;
        let Some(derivation) = remake::derivation(&source.read().await?.0.view, key)? else {
            return Ok(false);
        };
        let command = RemakeFile {
            key: key.to_owned(),
        };
        source.write(command.into()).await?;
        let video = derivation.video.0;
        tracing::warn!(key, video, "a missing or corrupt file will be made again");
        Ok(true)
    }
}

impl Job for RemakeLost {
    fn spec(&self) -> Spec {
        Spec::every_node("remake-lost-files")
            .every(Duration::from_secs(1))
            .from_level(level::V0_14)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let keys = self.due_keys();
            if keys.is_empty() || !self.bucket.is_confirmed() {
                return Ok(Progress::Done);
            }
            for key in keys {
                // First, so that a file that causes an error does not hold up the others.
                self.due.insert(key.clone(), Instant::now() + EXAMINE_AFTER);
                if self.remake(&key).await? {
                    self.due.insert(key, Instant::now() + REPEAT_AFTER);
                }
            }
            Ok(Progress::More)
        })
    }
}
