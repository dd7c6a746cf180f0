//! A worker claims a media job, runs it when the node has room, renews its lease, and commits its result.
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use anyhow::{Context as _, Result};
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::engine::command::Reply;
use model::engine::record::Video;
use model::id::VideoId;
use model::moderation::copies::{self, Fingerprint, FrameHash};
use model::video;
use model::video::job::{self, FinishJob, JobId, JobResult, RenewJob, Task};
use model::video::{details, remake};
use tokio::time::sleep;

use super::MediaJobs;
use super::running::Entry;
use super::schedule::Scheduler;
use crate::transcode::{Capacity, Codec, Hashing, ProcessError};

/// A lease is renewed this often within its length, which also updates the progress.
const RENEWALS: u32 = 8;

/// Works on one media job at a time.
pub(super) struct Worker {
    pub(super) spec: Spec,
    pub(super) shared: MediaJobs,
    pub(super) scheduler: Scheduler,
}

impl Job for Worker {
    fn spec(&self) -> Spec {
        self.spec
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            // Without a bucket or disk space, this node would only use up the attempts of every job.
            if self.shared.processor.capacity() == Capacity::None {
                return Ok(Progress::Done);
            }
            let view = self.shared.read().await?.view;
            let Some(choice) = self.scheduler.next(&view, &*self.shared.processor).await? else {
                return match self.scheduler.too_large {
                    Some((job, shortage)) => Err(shortage).context(format!(
                        "{} of video {} waits",
                        job.task.name(),
                        job.video
                    )),
                    None => Ok(Progress::Done),
                };
            };
            drop(view);
            let mut lease = [0; 8];
            self.shared.random.fill_id(&mut lease);
            let job = choice.job;
            let lease = u64::from_be_bytes(lease);
            let claimed = self.shared.claim(job, lease).await;
            let video = job.video.0;
            let task = job.task.name();
            match claimed.context("claiming a job")? {
                Some(Reply::Done) => {}
                Some(_) => {
                    tracing::warn!(
                        video,
                        task,
                        "a media job has failed: giving up after too many attempts"
                    );
                    return Ok(Progress::More);
                }
                None => return Ok(Progress::More),
            }
            let entry = self.scheduler.begin(choice, lease);

            let percent = AtomicU8::new(0);
            let run = self.run(job, lease, &entry, &percent);
            let is_committed = tokio::select! {
                biased;
                ran = run => ran.with_context(|| format!("{task} of video {video}"))?,
                () = self.renew(job, lease, &percent) => false,
            };
            if is_committed {
                tracing::info!(video, task, "a media job is finished");
            } else {
                tracing::info!(video, task, "a media job no longer belongs to this node");
            }
            Ok(Progress::More)
        })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.shared.published.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        })
    }
}

impl Worker {
    /// Returns whether this node committed the result. After an error, the lease expires and the job is tried
    /// again. Files that no result references are left to the sweep.
    async fn run(&self, job: JobId, lease: u64, entry: &Entry, percent: &AtomicU8) -> Result<bool> {
        let room = || self.shared.processor.room();
        let result = loop {
            let Some((queued, _)) = self.read(job).await? else {
                return Ok(false);
            };
            // An earlier attempt may have lacked memory.
            let threads = entry.start(room, queued.attempts <= 1).await?;
            let Some((queued, video)) = self.read(job).await? else {
                return Ok(false);
            };
            let work = self.process(job, &video, queued.cover_ms, threads, percent);
            tokio::select! {
                biased;
                stopped = entry.control(room) => stopped?,
                result = Arc::clone(&entry.children).adopt(work) => break result?,
            }
            let video = job.video.0;
            let task = job.task.name();
            tracing::info!(
                video,
                task,
                "a media job makes room for a more urgent one, and will begin again"
            );
        };
        let result = match result {
            Ok(result) => result,
            Err(ProcessError::Permanent(reason)) => {
                let video = job.video.0;
                let task = job.task.name();
                tracing::warn!(video, task, reason, "a media job has failed");
                JobResult::Failed(reason)
            }
            Err(error @ ProcessError::Transient(_)) => return Err(error.into()),
        };
        let finished = self.shared.commit(FinishJob { job, lease, result }.into());
        Ok(finished.await?.is_some())
    }

    async fn read(&self, job: JobId) -> Result<Option<(job::Job, Video)>> {
        let view = self.shared.read().await?.view;
        Ok(job::get(&view, job)?.zip(video::record(&view, job.video)?))
    }

    async fn process(
        &self,
        job: JobId,
        video: &Video,
        cover_ms: Option<u64>,
        threads: usize,
        percent: &AtomicU8,
    ) -> Result<Result<JobResult, ProcessError>> {
        let processor = &self.shared.processor;
        Ok(match job.task {
            Task::Cover => {
                let earlier_ms = remake::cover_frame(&self.shared.read().await?.view, job.video)?;
                let made = processor.cover(video, cover_ms.or(earlier_ms)).await;
                made.map(JobResult::Cover)
            }
            Task::Transcode | Task::Backfill => {
                let source = self.source_of(video).await?;
                let made = processor
                    .transcode(video, source.as_ref(), threads, percent)
                    .await;
                made.map(|it| JobResult::Transcoded(Box::new(it)))
            }
            Task::Downscale => processor.downscale(video).await.map(JobResult::Added),
            Task::Refine | Task::Av1 => {
                let codec = if job.task == Task::Av1 {
                    Codec::Av1
                } else {
                    Codec::H264
                };
                let made = processor.refine(video, codec).await;
                made.map(|it| JobResult::Added(Vec::from_iter(it)))
            }
            Task::Transcribe => {
                // A change of the language cancels the job.
                let language = details::get(&self.shared.read().await?.view, job.video)?.language;
                processor
                    .transcribe(video, &language)
                    .await
                    .map(JobResult::Transcript)
            }
            Task::Thumbnail => processor.thumbnail(video).await.map(JobResult::Cover),
            Task::Fingerprint => processor
                .frame_hashes(video, Hashing::Fingerprint)
                .await
                .map(|it| JobResult::Fingerprint(Fingerprint::new(it))),
            Task::Compare => match processor.frame_hashes(video, Hashing::Samples).await {
                Ok(samples) => Ok(JobResult::Compared(
                    self.original_of(job.video, &samples).await?,
                )),
                Err(error) => Err(error),
            },
        })
    }

    /// Returns the record of the direct source of a remix.
    async fn source_of(&self, remix: &Video) -> Result<Option<Video>> {
        let Some(source) = remix.remix_sources().first() else {
            return Ok(None);
        };
        let view = self.shared.read().await?.view;
        let record = video::record(&view, source.video)?;
        Ok(Some(record.context("the source is not stored")?))
    }

    /// Returns the first removed video that the `samples` of `copy` match, and whose bar applies to it.
    async fn original_of(&self, copy: VideoId, samples: &[FrameHash]) -> Result<Option<VideoId>> {
        let view = self.shared.read().await?.view;
        let mut after = VideoId(0);
        while let Some((video, fingerprint)) = copies::next(&view, after)? {
            if copies::is_copy(&view, copy, samples, video, &fingerprint)? {
                return Ok(Some(video));
            }
            after = video;
            tokio::task::yield_now().await;
        }
        Ok(None)
    }

    /// Renews the lease, and returns once it is lost.
    async fn renew(&self, job: JobId, lease: u64, percent: &AtomicU8) {
        loop {
            sleep(self.shared.lease / RENEWALS).await;
            let percent = percent.load(Ordering::Relaxed);
            match self
                .shared
                .propose(RenewJob {
                    job,
                    lease,
                    percent,
                })
                .await
            {
                Ok(Some(_)) => {}
                Ok(None) => return,
                // The lease stays this node's until another claims the job.
                Err(error) => tracing::debug!(%error, "a lease was not renewed"),
            }
        }
    }
}
