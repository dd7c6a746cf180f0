//! Deletes orphaned blobs, which interrupted uploads can leave behind, and replaced ones that no backup
//! references. It runs periodically on the leader.
//!
//! A log entry retires each key before the blob is deleted, so that a late `Publish` of that key is rejected.
//!
//! Only blobs that certainly belong to this cluster are deleted: those under its id, provided that no other cluster
//! with the same id has left a mark there ([`marks`]). Blobs without a cluster id are deleted only if the
//! state has released them. A local disk holds the only copy, so it has a stricter rule ([`local`]).
mod audit;
pub mod job;
mod local;
mod marks;

use std::sync::Arc;
use std::time::Duration;

use api_common::runtime;
use api_common::runtime::Random;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use model::cluster::{bucket, timeline};
use model::engine::command::{Operation, Reply, RequestId};
use model::engine::key;
use model::engine::read::Read as _;
use model::engine::sweep::RetireBlob;
use model::privacy::erasure::{self, Place, ReportErasure, Schedule};
use model::time::{self, Timestamp};
use model::video::{replaced, upload};
use raft::interface::{self, Consistency, Proposal, Reading};
use raft::replica::Replica;
use storage::blob::{self, Blobs};
use storage::state::SharedView;

pub use self::audit::BlobAudit;
use crate::upload::blob_key::{self, BlobKind, SHARED_FOLDERS};
use crate::upload::pieces;

/// The time limit of one read or write of the replica.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The number of replaced blobs per read from the state.
const REPLACED_AT_ONCE: usize = 1_000;

/// Sweeps orphaned blobs.
#[derive(Clone)]
pub struct Sweeper {
    /// The cluster's id.
    pub cluster: String,
    pub replica: Replica,
    pub blobs: Arc<dyn Blobs>,
    pub random: Arc<dyn Random>,
    /// Younger blobs may belong to an unfinished upload.
    pub age_min: Duration,
}

/// Which blobs of a bucket a sweep considers. A local disk is always swept in full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SweepScope {
    /// Those that the state records as deleted or replaced, and the pieces of uploads.
    Replaced,
    /// Also orphans. That takes one request per 1,000 blobs.
    All,
}

/// The result of a sweep.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Swept {
    /// Keys that were checked.
    pub seen: u64,
    pub deleted: u64,
    /// Whether the bucket did not take a new mark, so that orphans were kept.
    pub is_unmarked: bool,
}

/// Why a sweep ended early. What it deleted stays deleted, and the next one continues.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Blob(#[from] blob::Error),
    #[error(transparent)]
    Replica(#[from] interface::Error),
    #[error(transparent)]
    Fault(#[from] model::error::Fault),
    #[error("the command was rejected: {0}")]
    Rejected(#[from] model::error::Rejection),
    #[error(
        "a cluster that was started from a copy of this one's data uses the same bucket, or the bucket is a copy \
         with an outdated mark, so nothing in it is deleted. Once that cluster is gone for good, run `yin bucket \
         claim`. If you have only copied the bucket, add --force"
    )]
    Shared,
}

impl Sweeper {
    /// Deletes the unused blobs in `scope`. If the bucket takes no mark, only those that the state has released.
    ///
    /// # Errors
    /// [`Error`] when the bucket or the log does not respond, or another cluster's mark is found.
    pub async fn sweep(&self, scope: SweepScope) -> Result<Swept, Error> {
        if let Some(disk) = self.blobs.on_disk() {
            let swept = self.sweep_disk(disk).await?;
            self.report_erasure().await?;
            return Ok(swept);
        }
        let is_marked = self.mark().await?.is_some();
        self.check_marks().await?;
        let swept = self.delete_unused(scope, is_marked).await?;
        // Only a listing finds a retired blob whose deletion has failed.
        if scope == SweepScope::All {
            self.report_erasure().await?;
        }
        Ok(swept)
    }

    /// Frees space in a bucket that rejects writes: deletes what the state has released, without the grace period.
    /// It writes no mark and does not list the videos, so any node can run it every few seconds.
    ///
    /// # Errors
    /// As for [`Sweeper::sweep`].
    pub async fn reclaim_bucket(&self) -> Result<Swept, Error> {
        self.check_marks().await?;
        let without_grace = Self {
            age_min: Duration::ZERO,
            ..self.clone()
        };
        without_grace
            .delete_unused(SweepScope::Replaced, false)
            .await
    }

    async fn delete_unused(&self, scope: SweepScope, is_marked: bool) -> Result<Swept, Error> {
        let mut swept = Swept {
            is_unmarked: !is_marked,
            ..Swept::default()
        };
        let shared = self.shared_folders(&self.read(Consistency::Local).await?.view)?;
        for folder in self.folders().iter().chain(&shared) {
            let mut keys = match scope {
                SweepScope::Replaced => self.replaced_in(folder),
                SweepScope::All => self.blobs.list(folder).map_err(Error::from).boxed(),
            };
            while let Some(entry) = keys.next().await {
                let (key, age_s) = entry?;

                swept.seen += 1;
                // An unknown blob may belong to another cluster, or to a copy that cannot write its mark either.
                if (!is_marked || shared.contains(folder))
                    && !bucket::is_known(&self.read(Consistency::Local).await?.view, &key)?
                {
                    continue;
                }
                if self.retire(&key, Duration::from_secs(age_s)).await? {
                    self.blobs.delete(&key).await?;
                    swept.deleted += 1;
                    tracing::info!(key, age_s, "an orphaned blob was deleted");
                }
            }
        }
        let mut pieces = self.ended_pieces();
        while let Some(key) = pieces.try_next().await? {
            self.blobs.delete(&key).await?;
            swept.deleted += 1;
        }
        Ok(swept)
    }

    /// Lists the replaced blobs in `folder` from the state, like [`Blobs::list`] but with an age of zero.
    fn replaced_in<'a>(&'a self, folder: &'a str) -> BoxStream<'a, Result<(String, u64), Error>> {
        let pages = stream::try_unfold(None, move |after: Option<key::ReplacedBlob>| async move {
            let view = self.read(Consistency::Local).await?.view;
            let page = view
                .list((), after.as_ref())
                .take(REPLACED_AT_ONCE)
                .collect::<Result<Vec<_>, _>>()?;
            let last = page.last().map(|(key, _)| key.clone());
            let keys = page
                .into_iter()
                .filter(move |(it, _)| it.key.starts_with(folder));
            let keys = stream::iter(Vec::from_iter(keys.map(|(it, _)| Ok((it.key, 0)))));
            Ok::<_, Error>(last.is_some().then_some((keys, last)))
        });
        pages.try_flatten().boxed()
    }

    /// Lists the pieces of resumable uploads that have ended or expired. No command can refer to them again.
    fn ended_pieces(&self) -> BoxStream<'_, Result<String, Error>> {
        let keys = self
            .blobs
            .list(&blob_key::folder(&self.cluster, BlobKind::Piece));
        let if_ended = move |(key, _): (String, u64)| async move {
            let Some((user, id)) = pieces::owner(&key) else {
                return Ok(None);
            };
            // This node may not have applied the upload's creation yet.
            for consistency in [Consistency::Local, Consistency::Linearizable] {
                let view = self.read(consistency).await?.view;
                let found = upload::get(&view, user, id, time::log_time(&view)?)?;
                if found.is_some_and(|it| it.is_unfinished()) {
                    return Ok(None);
                }
            }
            Ok(Some(key))
        };
        keys.map_err(Error::from).try_filter_map(if_ended).boxed()
    }

    /// Records up to when replaced blobs are deleted, after a complete sweep.
    async fn report_erasure(&self) -> Result<(), Error> {
        let view = self.read(Consistency::Local).await?.view;
        let Some(schedule) = Schedule::of(&view)? else {
            return Ok(());
        };
        // Progress is recorded in steps of this size, so that most sweeps need no log entry.
        let gain_min = schedule.step_ms() / 4;
        let backlog_ms = schedule.backlog_ms(&view, Place::Bucket)?;
        if backlog_ms < gain_min {
            return Ok(());
        }
        let now = time::log_time(&view)?;
        let mut oldest_ms = 0;
        let mut after = None;
        loop {
            let page = view.list::<key::ReplacedBlob>((), after.as_ref());
            let page: Vec<_> = page.take(REPLACED_AT_ONCE).collect::<Result<_, _>>()?;
            for (key::ReplacedBlob { key }, since) in &page {
                let age_ms = now.0.saturating_sub(since.0);
                // An operator may have deleted a blob outside of this cluster's folders.
                // The deadline of a blob under legal hold begins with the release.
                if age_ms > oldest_ms
                    && replaced::kept(&view, key)?.is_none()
                    && !self.retire_if_missing(key).await?
                {
                    oldest_ms = age_ms;
                }
            }
            after = page.last().map(|(key, _)| key.clone());
            if after.is_none() {
                break;
            }
        }
        if backlog_ms.saturating_sub(oldest_ms) >= gain_min {
            let report = ReportErasure {
                place: Place::Bucket,
                clean_before: Timestamp(schedule.now.0.saturating_sub(oldest_ms)),
            };
            self.write(report.into()).await?;
        }
        Ok(())
    }

    async fn retire_if_missing(&self, key: &str) -> Result<bool, Error> {
        match self.blobs.size(key).await {
            Ok(_) => Ok(false),
            Err(blob::Error::NotFound { .. }) => self.retire(key, Duration::MAX).await,
            Err(error) => Err(error.into()),
        }
    }

    /// Returns whether the bucket has a video of the cluster with the id `other`.
    ///
    /// # Errors
    /// [`Error`] when the bucket does not respond.
    pub async fn has_videos_of(&self, other: &str) -> Result<bool, Error> {
        let mut keys = self.blobs.list(&blob_key::folder(other, BlobKind::Video));
        Ok(keys.try_next().await?.is_some())
    }

    /// Returns the folders that only this cluster uses.
    pub fn folders(&self) -> [String; 2] {
        [BlobKind::Video, BlobKind::Cover].map(|kind| blob_key::folder(&self.cluster, kind))
    }

    /// Returns the [`SHARED_FOLDERS`] in which the state has released a blob. A restored cluster has none, because its
    /// original may still use the blob.
    fn shared_folders(&self, view: &SharedView) -> Result<Vec<String>, Error> {
        let ancestors = timeline::current(view)?.ancestors;
        // Before there were timelines, a restore changed only the epoch.
        let is_first_epoch = model::cluster::identity(view)?.is_none_or(|it| it.epoch == 1);
        if ancestors.iter().any(|it| it.cluster_id != self.cluster)
            || (ancestors.is_empty() && !is_first_epoch)
        {
            return Ok(Vec::new());
        }
        let mut folders = Vec::new();
        for folder in SHARED_FOLDERS {
            let start = key::ReplacedBlob { key: folder.into() };
            let replaced = view.list((), Some(&start)).next().transpose()?;
            let start = key::RetiredBlob { key: folder.into() };
            let retired = view.list((), Some(&start)).next().transpose()?;
            if replaced.is_some_and(|(it, _)| it.key.starts_with(folder))
                || retired.is_some_and(|(it, _)| it.key.starts_with(folder))
            {
                folders.push(folder.to_owned());
            }
        }
        Ok(folders)
    }

    /// Returns whether the state, a legal hold or a backup needs a blob of this `age`. A new one may belong to an
    /// upload, and a recently replaced one may still be playing.
    fn is_needed(&self, view: &SharedView, key: &str, age: Duration) -> Result<bool, Error> {
        if bucket::is_used(view, key)? {
            return Ok(true);
        }
        let Some(since) = replaced::since(view, key)? else {
            // The deletion of a retired blob has failed before.
            let retired = key::RetiredBlob { key: key.into() };
            return Ok(age < self.age_min && !view.has(&retired)?);
        };
        let age = Duration::from_millis(time::log_time(view)?.0.saturating_sub(since.0));
        let grace = Duration::from_millis(erasure::deadline_ms(view)? / 8).min(self.age_min);
        Ok(age < grace || replaced::is_held(view, key)?)
    }

    /// Retires the key, unless its blob is needed. True if the blob may be deleted.
    async fn retire(&self, key: &str, age: Duration) -> Result<bool, Error> {
        // Most blobs belong to a video. For those no log entry is needed.
        if self.is_needed(&self.read(Consistency::Local).await?.view, key, age)? {
            return Ok(false);
        }
        let key = key.to_owned();
        let reply = self
            .write(Operation::RetireBlob(RetireBlob { key }))
            .await?;
        Ok(matches!(reply, Reply::Swept { removed } if removed > 0))
    }

    /// Returns the longest interval between sweeps that the erasure deadline allows.
    pub async fn interval_max(&self) -> Result<Duration, Error> {
        let view = self.read(Consistency::Local).await?.view;
        Ok(Duration::from_millis(erasure::deadline_ms(&view)? / 16))
    }

    async fn read(&self, consistency: Consistency) -> Result<Reading, Error> {
        Ok(self.replica.read(consistency, TIMEOUT).await?)
    }

    async fn write(&self, operation: Operation) -> Result<Reply, Error> {
        let proposal = Proposal {
            request: RequestId(runtime::random(&*self.random)),
            issued: None,
            actor: None,
            operation,
        };
        match self.replica.write(proposal, TIMEOUT).await?.reply {
            Reply::Rejected(no) => Err(no.into()),
            reply => Ok(reply),
        }
    }
}
