//! This node's bucket. The node checks at its start that it has all necessary rights there, and checks again
//! after a failure.
//!
//! A problem becomes one line that names the setting to change ([`advice`]). On a first start the node prints
//! this line and ends, before it founds or joins a cluster. Later starts continue, because a node without a
//! bucket serves everything except media. Then the line appears in the log and in `yin status` until the
//! bucket works. A bucket that is only down never ends a start.
mod advice;
mod keys;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, bail};
use api::seam::SystemRandom;
use api::sweeper::Sweeper;
use raft::replica::Replica;
use storage::blob::Blobs;
use storage::blob::bucket::S3Bucket;
use storage::blob::config::BucketConfig;
use storage::blob::credentials::KeySource;
use storage::blob::problem::Problem;
use storage::blob::unusable::UnusableBucket;
use storage::breaker::CircuitBreaker;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::config::settings::S3Config;
use crate::random;

/// Pause after a failed check. It doubles up to the maximum.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Shortest time between a successful check and the next one.
const REST: Duration = Duration::from_secs(5);
/// Longest time for a request with all its attempts.
const ALL_ATTEMPTS_MAX: Duration = Duration::from_secs(600);
/// How long a stopping node waits for a running check to delete its test object.
const LAST_CHECK: Duration = Duration::from_secs(2);

/// How often the leader looks for orphaned blobs.
pub(crate) const SWEEP_BLOBS_EVERY: Duration = Duration::from_secs(600);

/// What is known about the bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
enum BucketStatus {
    NotChecked,
    Usable,
    /// The problem and the setting to change, in one line.
    Unusable(String),
}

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

    /// Waits until the bucket works.
    pub(crate) async fn usable(&self) {
        let mut status = self.status.subscribe();
        let usable = status.wait_for(|status| *status == BucketStatus::Usable);
        usable.await.expect("the sender is in self");
    }

    /// Checks the bucket until it works. Later, checks it again whenever requests to it fail.
    pub(crate) async fn keep_checking(self, stop: CancellationToken) {
        let Some(bucket) = &self.bucket else {
            return;
        };
        let mut pause = match &*self.status.borrow() {
            BucketStatus::NotChecked => Duration::ZERO,
            BucketStatus::Usable | BucketStatus::Unusable(_) => PAUSE_MIN,
        };
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                () = self.wait(bucket, pause) => {}
            }
            let checking = check(bucket);
            tokio::pin!(checking);
            let checked = tokio::select! {
                () = stop.cancelled() => {
                    // The result is useless now, but the check has to delete its test object.
                    drop(tokio::time::timeout(LAST_CHECK, checking).await);
                    return;
                }
                checked = &mut checking => checked,
            };
            pause = match checked {
                Ok(()) => PAUSE_MIN,
                Err(_) => (pause * 2).clamp(PAUSE_MIN, PAUSE_MAX),
            };
            self.store_result(checked);
        }
    }

    /// Waits until the next check is due.
    async fn wait(&self, bucket: &S3Bucket, pause: Duration) {
        let is_usable = *self.status.borrow() == BucketStatus::Usable;
        if is_usable {
            tokio::time::sleep(REST).await;
            bucket.failed().await;
        } else {
            tokio::time::sleep(pause).await;
        }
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
                tracing::warn!("{why}; asking again");
            }
            (_, BucketStatus::Unusable(why)) => tracing::error!("{why}"),
            (_, BucketStatus::Usable | BucketStatus::NotChecked) => {
                tracing::info!(bucket = self.s3.bucket, "the bucket can be used");
            }
        }
        self.status.send_replace(status);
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
            "videos travel unencrypted to this blob store: use https"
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
