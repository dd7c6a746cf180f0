//! Opens and monitors the bucket. Permissions are checked at startup, and again after a request fails.
//!
//! A problem is reported as one line that names the setting to change ([`advice`]). On a first start, the
//! node prints it and exits before it creates or joins a cluster. Later starts continue, because everything
//! except media works without a bucket; the problem is logged, and shown in `yin status` until it is fixed.
//! A temporary outage never prevents a start.
mod advice;
pub mod integrity;
mod keys;
pub mod local;
mod reclaim;
pub mod standing;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use api_common::runtime::SystemRandom;
use api_video::upload::sweeper::Sweeper;
use api_video::upload::sweeper::job::{BlobSweep, BucketStatus};
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use raft::replica::Replica;
use storage::blob::Blobs;
use storage::blob::bucket::S3Bucket;
use storage::blob::config::BucketConfig;
use storage::blob::credentials::KeySource;
use storage::blob::problem::CheckError;
use storage::blob::rules::BucketRule;
use storage::blob::unusable::UnusableBucket;
use storage::breaker::{BreakerStatus, CircuitBreaker};
use tokio::sync::watch;

use self::integrity::Integrity;
use self::local::{Destination, LocalVideos, VideoPlace};
use self::standing::GuardedBlobs;
use crate::config::{S3Config, SavedKeys};
use crate::directory::DataDirectory;
use crate::random;

/// Shortest time between a successful check and the next one.
const RECHECK_AFTER: Duration = Duration::from_secs(5);
/// Longest time for a request with all its attempts.
const ALL_ATTEMPTS_MAX: Duration = Duration::from_secs(600);
/// How long a stopping node waits for a running check to delete its test object.
const FINAL_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// How often the leader marks the bucket, and deletes the blobs of deleted videos.
pub const SWEEP_BLOBS_EVERY: Duration = Duration::from_secs(600);

/// The settings and the client of a node's bucket. Empty while its videos are only on the local disk, or if the
/// settings are unusable.
pub type BucketSlot = Arc<OnceLock<(S3Config, S3Bucket)>>;

/// Where this node stores videos: the bucket from the settings, or what [`local`] records.
#[derive(Clone)]
pub struct MonitoredBucket {
    /// Acts on the bucket's [`standing`].
    pub blobs: Arc<dyn Blobs>,
    /// The same store regardless of its standing, only for the check that determines it.
    pub unguarded: Arc<dyn Blobs>,
    pub bucket: BucketSlot,
    /// `None` unless the site began with its videos on this node's disk.
    pub local: Option<Arc<LocalVideos>>,
    pub integrity: Arc<Integrity>,
    /// The node's settings. While the videos are local, they do not apply to them.
    configured: Arc<S3Config>,
    status: Arc<watch::Sender<BucketStatus>>,
    /// Whether the last sweep found another cluster's mark.
    is_shared: Arc<AtomicBool>,
}

impl MonitoredBucket {
    fn new(
        configured: &S3Config,
        blobs: Arc<dyn Blobs>,
        bucket: Option<(S3Config, S3Bucket)>,
        is: BucketStatus,
    ) -> Self {
        let integrity = Arc::<Integrity>::default();
        let guarded = Arc::new(GuardedBlobs {
            inner: blobs.clone(),
            standing: integrity.standing.subscribe(),
        });
        Self {
            // Without a client, every request fails at once, with a better reason.
            blobs: match (&bucket, &is) {
                (None, BucketStatus::Unusable(_)) => blobs.clone(),
                _ => guarded,
            },
            unguarded: blobs,
            bucket: Arc::new(bucket.map(OnceLock::from).unwrap_or_default()),
            local: None,
            configured: Arc::new(configured.clone()),
            integrity,
            status: Arc::new(watch::Sender::new(is)),
            is_shared: Arc::default(),
        }
    }

    /// Builds the client. On a first start, also checks the bucket.
    pub async fn open(s3: &S3Config, is_first_start: bool) -> Result<Self> {
        let bucket = match build(s3) {
            Ok(bucket) => bucket,
            Err(error) if is_first_start => return Err(error),
            Err(error) => {
                let reason = format!("{error:#}");
                tracing::error!("{reason}");
                let blobs = Arc::new(UnusableBucket::new(&reason));
                return Ok(Self::new(s3, blobs, None, BucketStatus::Unusable(reason)));
            }
        };
        let monitored = Self::new(
            s3,
            Arc::new(bucket.clone()),
            Some((s3.clone(), bucket.clone())),
            BucketStatus::NotChecked,
        );
        if is_first_start {
            let checked = check(&bucket).await;
            if let Err(error) = &checked
                && !error.problem.is_transient()
            {
                bail!(advice::of_check(error, s3));
            }
            monitored.store_result(s3, checked);
        }
        Ok(monitored)
    }

    /// Opens the videos of a site that began on the local disk; `None` for other nodes.
    pub fn open_local(
        configured: &S3Config,
        directory: &Arc<DataDirectory>,
    ) -> Result<Option<Self>> {
        let Some(mut place) = VideoPlace::read(directory)? else {
            return Ok(None);
        };
        let s3 = place.select_bucket(configured, directory)?;
        let keys = s3.as_ref().map(|it| it.saved_keys.clone());
        let local = Arc::new(LocalVideos::open(
            directory,
            place,
            keys.unwrap_or_default(),
        )?);
        let bucket = s3.as_ref().map(build).transpose()?;
        let blobs: Arc<dyn Blobs> = match (&local.blobs, &bucket) {
            (Some(blobs), _) => blobs.clone(),
            (None, Some(bucket)) => Arc::new(bucket.clone()),
            (None, None) => bail!("{} names no bucket: restore that file", local::FILE),
        };
        let mut status = BucketStatus::Usable;
        if let Some(bucket) = &bucket {
            local.move_to(bucket);
            status = BucketStatus::NotChecked;
        }
        Ok(Some(Self {
            local: Some(local),
            ..Self::new(configured, blobs, s3.zip(bucket), status)
        }))
    }

    /// Checks `to`, and begins to move the local videos there. If that has begun, only replaces the keys. `None`
    /// retries a move without delay.
    ///
    /// # Errors
    /// When there are no local videos, the bucket is unusable, or it differs from an earlier or a configured one.
    pub async fn begin_move(&self, to: Option<Destination>) -> Result<()> {
        let local = self.local.as_ref();
        let local = local.context("this node has no local videos: it already uses a bucket")?;
        if let Some(to) = to {
            let s3 = to.settings(SavedKeys::default());
            ensure!(
                !self.configured.is_named() || self.configured.location() == s3.location(),
                "this node's settings name {}, which it would use after a restart: name that one, or remove \
                 s3.endpoint and s3.bucket and restart the node. A server for backups belongs in [backup.s3]",
                self.configured.location()
            );
            let checked = check(&build(&s3)?).await;
            checked.map_err(|error| anyhow::anyhow!(advice::of_check(&error, &s3)))?;
            // Also stores keys that come from this node's environment.
            let to = Destination::of(&s3)?;
            local.set_destination(&to)?;
            let s3 = to.settings(local.keys.clone());
            let bucket = build(&s3)?;
            self.integrity.record.lock().bucket = Some(s3.location());
            self.integrity.save(&local.directory)?;
            self.bucket.get_or_init(|| (s3, bucket));
        }
        let (_, bucket) = (self.bucket.get())
            .context("name the bucket with --s3-bucket and, except on AWS, --s3-endpoint")?;
        local.move_to(bucket);
        Ok(())
    }

    /// Returns whether any videos are on this node's disk, where no other node can read them.
    pub fn is_local(&self) -> bool {
        let local = self.local.as_ref();
        local.is_some_and(|it| !it.progress().is_some_and(|it| it.is_done))
    }

    /// Checks that other nodes can reach all videos.
    pub fn check_may_grow(&self) -> Result<()> {
        ensure!(
            !self.is_local(),
            "this site stores videos on the disk of its only node, where no other node can read them: run `yin \
             bucket move` on that node, and add nodes when the move is complete"
        );
        Ok(())
    }

    /// Returns what deletes the blobs of this cluster without a video, when they are older than `age_min`.
    pub fn sweeper(&self, cluster: &str, replica: &Replica, age_min: Duration) -> Sweeper {
        Sweeper {
            cluster: cluster.to_owned(),
            replica: replica.clone(),
            blobs: self.blobs.clone(),
            random: Arc::new(SystemRandom),
            age_min,
        }
    }

    /// Returns the known problem with the bucket, if any.
    pub fn problem(&self) -> Option<String> {
        match &*self.status.borrow() {
            BucketStatus::Unusable(reason) | BucketStatus::RejectsWrites(reason) => {
                Some(reason.clone())
            }
            BucketStatus::NotChecked | BucketStatus::Usable => None,
        }
    }

    /// Says where this node stores videos.
    pub fn location(&self) -> String {
        match (self.bucket.get(), self.is_local()) {
            (Some((s3, _)), false) => s3.location(),
            (Some((s3, _)), true) => format!("the local disk, moving to {}", s3.location()),
            (None, true) => "the local disk".to_owned(),
            (None, false) => self.configured.location(),
        }
    }

    /// Returns the client, if the bucket is the site's, and the latest check could list and delete blobs.
    pub fn accessible(&self) -> Option<&S3Bucket> {
        let (_, bucket) = self.bucket.get().filter(|_| self.is_confirmed())?;
        self.status.borrow().is_accessible().then_some(bucket)
    }

    /// Returns a warning if the bucket passes its checks, but rejects uploads.
    pub fn upload_problem(&self) -> Option<String> {
        let (s3, bucket) = self.bucket.get().filter(|_| self.problem().is_none())?;
        Some(advice::of_rejected_write(&bucket.rejected_write()?, s3))
    }

    /// Explains `rule`, if the bucket is known to have it.
    pub fn describe_rule(&self, rule: BucketRule) -> Option<String> {
        let (s3, bucket) = self.bucket.get()?;
        Some(advice::of_rule(rule, &bucket.evidence_of(rule)?, s3))
    }

    /// Returns the circuit breaker in front of the bucket; `None` if there is no client.
    pub fn breaker(&self) -> Option<&CircuitBreaker> {
        self.bucket.get().map(|(_, bucket)| bucket.breaker())
    }

    /// Returns whether another cluster uses this bucket, one that was started from a copy of this cluster's
    /// data. Only a node that has swept knows this.
    pub fn is_shared(&self) -> bool {
        self.is_shared.load(Ordering::Relaxed)
    }

    pub fn set_shared(&self, is_shared: bool) {
        self.is_shared.store(is_shared, Ordering::Relaxed);
    }

    /// Returns the job that deletes orphaned blobs.
    pub fn sweep_job(&self, sweeper: Sweeper) -> Box<dyn Job> {
        Box::new(BlobSweep {
            sweeper,
            interval: SWEEP_BLOBS_EVERY,
            listing_interval: Duration::from_secs(24 * 3_600),
            listed: None,
            bucket: self.status.subscribe(),
            is_shared: self.is_shared.clone(),
            completed: None,
        })
    }

    /// Returns the job that checks the bucket; `None` if the settings are invalid.
    pub fn check_job(&self) -> Option<Box<dyn Job>> {
        if self.bucket.get().is_none() && self.local.is_none() {
            return None;
        }
        Some(Box::new(CheckBucket {
            monitored: self.clone(),
            is_due: *self.status.borrow() != BucketStatus::Usable,
            running: None,
        }))
    }

    /// Sets the bucket's status from the result of a check, and logs the status if it changed.
    fn store_result(&self, s3: &S3Config, checked: Result<(), CheckError>) {
        let status = match &checked {
            Ok(()) => BucketStatus::Usable,
            Err(error) if error.rejects_only_writes => {
                BucketStatus::RejectsWrites(advice::of_check(error, s3))
            }
            Err(error) => BucketStatus::Unusable(advice::of_check(error, s3)),
        };
        if *self.status.borrow() == status {
            return;
        }
        match &checked {
            Err(error) if error.problem.is_transient() => {
                tracing::warn!("{}; retrying", advice::of_check(error, s3));
            }
            Err(error) => tracing::error!("{}", advice::of_check(error, s3)),
            Ok(()) => tracing::info!(bucket = s3.bucket, "the bucket is usable"),
        }
        self.status.send_replace(status);
    }
}

/// Checks the bucket until it works, and again whenever a request to it fails.
struct CheckBucket {
    monitored: MonitoredBucket,
    is_due: bool,
    /// Outlives a cancelled run, because a check must delete its test object.
    running: Option<BoxFuture<'static, Result<(), CheckError>>>,
}

impl Job for CheckBucket {
    fn spec(&self) -> Spec {
        Spec::every_node("check-bucket")
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            if self.is_due
                && let Some((s3, bucket)) = self.monitored.bucket.get().cloned()
            {
                let running = Box::pin(async move { check(&bucket).await });
                let checked = self.running.insert(running).await;
                self.running = None;
                self.is_due = checked.is_err();
                self.monitored.store_result(&s3, checked);
            }
            // `store_result` logs the details, and `yin status` shows them.
            ensure!(!self.is_due, "the bucket is unusable");
            Ok(Progress::Done)
        })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.is_due {
                // The runner's retry delay applies.
                return std::future::pending().await;
            }
            tokio::time::sleep(RECHECK_AFTER).await;
            // Local videos may get a bucket later.
            if let Some((_, bucket)) = self.monitored.bucket.get() {
                bucket.failed().await;
                self.is_due = true;
            }
        })
    }

    fn finish(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some(running) = self.running.take() {
                // The result no longer matters.
                drop(tokio::time::timeout(FINAL_CHECK_TIMEOUT, running).await);
            }
        })
    }
}

/// Returns a new name for a test object.
pub fn test_name() -> String {
    format!("{:016x}", u64::from_le_bytes(random::bytes()))
}

async fn check(bucket: &S3Bucket) -> Result<(), CheckError> {
    bucket.check(&test_name()).await?;
    if bucket.breaker().status() == BreakerStatus::HalfOpen {
        // A quiet node would have no trial request for a long time. The breaker records the result.
        drop(bucket.size("probe").await);
    }
    Ok(())
}

/// Makes the client of a bucket, without a request.
pub fn build(s3: &S3Config) -> Result<S3Bucket> {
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
    let response = Duration::from_millis(s3.response_timeout_ms);
    let bucket = S3Bucket::new(BucketConfig {
        is_path_style: s3.path_style,
        allow_http: is_plain,
        key_source,
        attempt_timeout: response,
        response_timeout: (response * 5 / 2).min(ALL_ATTEMPTS_MAX),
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
