//! Warns while this cluster has no videos, but its bucket has those of another.
//!
//! That is how a site looks after a redeployment has lost its data directory. It is no error, because clusters may share
//! a bucket.
use std::time::Duration;

use anyhow::Result;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::id::VideoId;
use model::video;
use storage::blob::bucket::S3Bucket;
use yin_data::bucket::MonitoredBucket;

use super::Scrub;

/// The number of other clusters whose folders are examined.
const CLUSTERS_MAX: usize = 32;
/// How often a search that fails is attempted.
const ATTEMPTS_MAX: u32 = 3;
/// The length of a cluster's id, in hexadecimal digits.
const ID_DIGITS: usize = 32;

pub(super) struct FindOtherClusters {
    scrub: Scrub,
    bucket: MonitoredBucket,
    /// The bucket is searched at most once after each start.
    is_searched: bool,
    attempts: u32,
}

impl Job for FindOtherClusters {
    fn spec(&self) -> Spec {
        Spec::every_node("find-other-clusters").every(Duration::from_secs(3))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let warning = &self.bucket.integrity.other_cluster;
            let is_finished = self.is_searched && warning.lock().is_none();
            let Some(client) = self.bucket.accessible().filter(|_| !is_finished) else {
                return Ok(Progress::Done);
            };
            let (reading, is_current) = self.scrub.source.read().await?;
            let first = video::records(&reading.view, VideoId(0)).next();
            let has_videos = first.transpose()?.is_some();
            drop(reading);
            if has_videos {
                *warning.lock() = None;
                self.is_searched = true;
            } else if is_current && !self.is_searched {
                let found = self.find(client).await;
                self.attempts += 1;
                self.is_searched = found.is_ok() || self.attempts == ATTEMPTS_MAX;
                match found {
                    Ok(other) => *warning.lock() = other.map(|it| self.warn(&it)),
                    // A policy may allow listing only this cluster's folder.
                    Err(error) => {
                        tracing::info!(%error, "cannot check whether the bucket has videos of another site");
                    }
                }
            }
            Ok(Progress::Done)
        })
    }
}

impl FindOtherClusters {
    pub(super) fn job(scrub: Scrub, bucket: MonitoredBucket) -> Box<dyn Job> {
        Box::new(Self {
            scrub,
            bucket,
            is_searched: false,
            attempts: 0,
        })
    }

    /// Logs and returns the warning about the cluster with the id `other`.
    fn warn(&self, other: &str) -> String {
        let warning = format!(
            "this site has no videos, but {} has those of another site (cluster {other}). If that site's data \
             directory was lost, stop this node, and start it with that directory, or run `yin restore` into an empty \
             one. Its videos are kept. If the sites are meant to share the bucket, this warning ends with the first \
             upload",
            self.bucket.location()
        );
        tracing::warn!("{warning}");
        warning
    }

    /// Returns the id of another cluster with videos.
    async fn find(&self, client: &S3Bucket) -> Result<Option<String>> {
        let sweeper = &self.scrub.sweeper;
        let mut folders = client.children("").await?;
        folders.retain(|it| it.len() == ID_DIGITS && *it != sweeper.cluster);
        for other in folders.into_iter().take(CLUSTERS_MAX) {
            if sweeper.has_videos_of(&other).await? {
                return Ok(Some(other));
            }
        }
        Ok(None)
    }
}
