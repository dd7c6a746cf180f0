//! Opens and monitors the bucket. Permissions are checked at startup, and again after a request fails.
//!
//! A problem is reported as one line that names the setting to change ([`advice`]). On a first start, the
//! node prints it and exits before it creates or joins a cluster. Later starts continue, because everything
//! except media works without a bucket; the problem is logged, and shown in `yin status` until it is fixed.
//! A temporary outage never prevents a start.
mod advice;
mod keys;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use api::seam::SystemRandom;
use api::sweeper::Sweeper;
use async_trait::async_trait;
use futures_util::future::BoxFuture;
use jobs::sweeps::{BlobSweep, BucketStatus};
use jobs::{Job, Progress, Spec};
use raft::replica::Replica;
use storage::blob::Blobs;
use storage::blob::bucket::S3Bucket;
use storage::blob::config::BucketConfig;
use storage::blob::credentials::KeySource;
use storage::blob::problem::Problem;
use storage::blob::unusable::UnusableBucket;
use storage::breaker::CircuitBreaker;
use tokio::sync::watch;

use crate::config::settings::S3Config;
use crate::random;

/// Shortest time between a successful check and the next one.
const RECHECK_AFTER: Duration = Duration::from_secs(5);
/// Longest time for a request with all its attempts.
const ALL_ATTEMPTS_MAX: Duration = Duration::from_secs(600);
/// How long a stopping node waits for a running check to delete its test object.
const FINAL_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// How often the leader looks for orphaned blobs.
pub(crate) const SWEEP_BLOBS_EVERY: Duration = Duration::from_secs(600);

/// The bucket from the settings.
#[derive(Clone)]
pub(crate) struct MonitoredBucket {
    pub(crate) blobs: Arc<dyn Blobs>,
    /// `None` if the settings are unusable.
    bucket: Option<S3Bucket>,
    s3: S3Config,
    status: Arc<watch::Sender<BucketStatus>>,
    /// Whether the last sweep found another cluster's mark.
    is_shared: Arc<AtomicBool>,
}

impl MonitoredBucket {
    /// Builds the client. On a first start, also checks the bucket.
    ///
    /// # Errors
    /// On a first start, when a setting cannot work.
    pub(crate) async fn open(s3: &S3Config, is_first_start: bool) -> Result<Self> {
        let new = |blobs, bucket, status| Self {
            blobs,
            bucket,
            s3: s3.clone(),
            status: Arc::new(watch::Sender::new(status)),
            is_shared: Arc::default(),
        };
        let bucket = match build(s3) {
            Ok(bucket) => bucket,
            Err(error) if is_first_start => return Err(error),
            Err(error) => {
                let why = format!("{error:#}");
                tracing::error!("{why}");
                let blobs = Arc::new(UnusableBucket::new(&why));
                return Ok(new(blobs, None, BucketStatus::Unusable(why)));
            }
        };
        let monitored = new(
            Arc::new(bucket.clone()),
            Some(bucket.clone()),
            BucketStatus::NotChecked,
        );
        if is_first_start {
            let checked = check(&bucket).await;
            if let Err(problem) = &checked
                && !problem.is_passing()
            {
                bail!(advice::of(problem, s3));
            }
            monitored.store_result(checked);
        }
        Ok(monitored)
    }

    /// Returns what deletes the blobs of this cluster without a video, when they are older than `age_min`.
    pub(crate) fn sweeper(&self, cluster: &str, replica: &Replica, age_min: Duration) -> Sweeper {
        Sweeper {
            cluster: cluster.to_owned(),
            replica: replica.clone(),
            blobs: self.blobs.clone(),
            random: Arc::new(SystemRandom),
            age_min,
        }
    }

    /// Returns the known problem with the bucket, if any.
    pub(crate) fn problem(&self) -> Option<String> {
        match &*self.status.borrow() {
            BucketStatus::Unusable(why) => Some(why.clone()),
            BucketStatus::NotChecked | BucketStatus::Usable => None,
        }
    }

    /// Returns the circuit breaker in front of the bucket; `None` if the settings are unusable.
    pub(crate) fn breaker(&self) -> Option<&CircuitBreaker> {
        self.bucket.as_ref().map(S3Bucket::breaker)
    }

    /// Returns whether another cluster uses this bucket, one that was started from a copy of this cluster's
    /// data. Only the leader knows this.
    pub(crate) fn is_shared(&self) -> bool {
        self.is_shared.load(Ordering::Relaxed)
    }

    pub(crate) fn set_shared(&self, is_shared: bool) {
        self.is_shared.store(is_shared, Ordering::Relaxed);
    }

    /// Returns the job that deletes orphaned blobs.
    pub(crate) fn sweep_job(&self, sweeper: Sweeper) -> Box<dyn Job> {
        Box::new(BlobSweep {
            sweeper,
            interval: SWEEP_BLOBS_EVERY,
            bucket: self.status.subscribe(),
            is_shared: self.is_shared.clone(),
            is_complete: false,
        })
    }

    /// Returns the job that checks the bucket; `None` if the settings are invalid.
    pub(crate) fn check_job(&self) -> Option<Box<dyn Job>> {
        Some(Box::new(CheckBucket {
            monitored: self.clone(),
            bucket: self.bucket.clone()?,
            is_due: *self.status.borrow() != BucketStatus::Usable,
            running: None,
        }))
    }

    /// Sets the bucket's status from the result of a check, and logs the status if it changed.
    fn store_result(&self, checked: Result<(), Problem>) {
        let status = match &checked {
            Ok(()) => BucketStatus::Usable,
            Err(problem) => BucketStatus::Unusable(advice::of(problem, &self.s3)),
        };
        if *self.status.borrow() == status {
            return;
        }
        match (&checked, &status) {
            (Err(problem), BucketStatus::Unusable(why)) if problem.is_passing() => {
                tracing::warn!("{why}; retrying");
            }
            (_, BucketStatus::Unusable(why)) => tracing::error!("{why}"),
            (_, BucketStatus::Usable | BucketStatus::NotChecked) => {
                tracing::info!(bucket = self.s3.bucket, "the bucket is usable");
            }
        }
        self.status.send_replace(status);
    }
}

/// Checks the bucket until it works, and again whenever a request to it fails.
struct CheckBucket {
    monitored: MonitoredBucket,
    bucket: S3Bucket,
    is_due: bool,
    /// Outlives a cancelled run, because a check must delete its test object.
    running: Option<BoxFuture<'static, Result<(), Problem>>>,
}

#[async_trait]
impl Job for CheckBucket {
    fn spec(&self) -> Spec {
        Spec::every_node("check-bucket")
    }

    async fn work(&mut self) -> Result<Progress> {
        if self.is_due {
            let bucket = self.bucket.clone();
            let running = Box::pin(async move { check(&bucket).await });
            let checked = self.running.insert(running).await;
            self.running = None;
            self.is_due = checked.is_err();
            self.monitored.store_result(checked);
        }
        // `store_result` logs the details, and `yin status` shows them.
        ensure!(!self.is_due, "the bucket is unusable");
        Ok(Progress::Done)
    }

    async fn wait(&mut self) {
        if self.is_due {
            // The runner's retry delay applies.
            return std::future::pending().await;
        }
        tokio::time::sleep(RECHECK_AFTER).await;
        self.bucket.failed().await;
        self.is_due = true;
    }

    async fn finish(&mut self) {
        if let Some(running) = self.running.take() {
            // The result no longer matters.
            drop(tokio::time::timeout(FINAL_CHECK_TIMEOUT, running).await);
        }
    }
}

async fn check(bucket: &S3Bucket) -> Result<(), Problem> {
    let name = u64::from_le_bytes(random::bytes());
    bucket.check(&format!("{name:016x}")).await
}

/// Makes the client of a bucket, without a request.
///
/// # Errors
/// When a setting or a key cannot work.
pub(crate) fn build(s3: &S3Config) -> Result<S3Bucket> {
    let endpoint = s3.endpoint.clone().unwrap_or_default();
    let is_plain = endpoint.starts_with("http://");
    // Backups open their client for each round, and have their own encryption.
    if is_plain && !is_loopback(&endpoint) && !s3.is_for_backups {
        tracing::warn!(
            endpoint,
            "videos are sent to this S3 endpoint unencrypted: use https"
        );
    }
    let (prefix, section) = s3.names();
    let (keys, key_source) = match keys::read(s3)? {
        Some(keys) => (keys, keys::again(s3)),
        None if keys::is_aws(&endpoint) => (keys::NONE, KeySource::Aws),
        None => bail!(
            "no S3 key: set {prefix}_ACCESS_KEY and {prefix}_SECRET_KEY (or …_FILE), or name their files \
             in {section}"
        ),
    };
    let answer = Duration::from_millis(s3.answer_timeout_ms);
    let bucket = S3Bucket::new(BucketConfig {
        is_path_style: s3.path_style,
        allow_http: is_plain,
        key_source,
        attempt_timeout: answer,
        answer_timeout: (answer * 5 / 2).min(ALL_ATTEMPTS_MAX),
        ..BucketConfig::new(
            endpoint,
            &s3.region,
            &s3.bucket,
            keys.access_key,
            keys.secret_key,
        )
    });
    bucket.map_err(|invalid| anyhow::anyhow!(advice::of_invalid(&invalid)))
}

fn is_loopback(endpoint: &str) -> bool {
    ["127.", "localhost", "[::1]"]
        .iter()
        .any(|host| endpoint["http://".len()..].starts_with(host))
}
