//! The jobs that process videos: workers for the replicated queue ([`model::video::job`]), its upkeep, and the cleaning
//! of imported videos.
mod clean;
mod release;
mod schedule;
mod upgrade;

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use api_common::runtime::Random;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::engine::command::{Operation, Reply};
use model::engine::record::Video;
use model::error::Rejection;
use model::id::{NodeId, UserId, VideoId};
use model::moderation::copies::{self, Fingerprint, FrameHash};
use model::video::details::{self, AnnounceTranscriber};
use model::video::job::{
    self, AnnounceTranscoder, ClaimJob, FinishJob, JobId, JobResult, RenewJob, SettleJobs, Task,
};
use model::{time, video};
use raft::interface::{Consistency, Reading};
use raft::replica::Replica;
use tokio::sync::watch;
use tokio::time::sleep;

use self::schedule::{Lane, Running, Scheduler};
use crate::transcode::{Capacity, Hashing, ProcessError, Processor, pausable};

const TIMEOUT: Duration = Duration::from_secs(10);
/// A lease is renewed this often within its length, which also updates the progress.
const RENEWALS: u32 = 8;
/// How often a claim or a result is proposed while there is no leader.
const COMMIT_TRIES: usize = 6;
/// How many records one run of a scan examines.
const SCANNED_MAX: usize = 1_000;

/// What the media jobs of one node share.
#[derive(Clone)]
pub struct MediaJobs {
    pub node: NodeId,
    pub replica: Replica,
    pub processor: Arc<dyn Processor>,
    pub random: Arc<dyn Random>,
    /// The length of a job's first lease.
    pub lease: Duration,
    /// How often an idle job looks for work.
    pub interval: Duration,
    /// The number of CPUs that the node may use.
    pub cpus: usize,
}

impl MediaJobs {
    /// Returns the jobs of a node that works on up to `workers` urgent media jobs concurrently, on as many in the
    /// background, and on one transcript. Twice as many urgent jobs may be paused. With 0, the node does not transcode.
    #[must_use]
    pub fn all(self, workers: usize) -> Vec<Box<dyn Job>> {
        let spec = |spec: Spec| spec.every(self.interval);
        let announcer = self.clone();
        let settler = self.clone();
        let mut jobs = vec![
            spec(Spec::every_node("announce-transcoder"))
                .run(move || announcer.clone().announce(workers > 0)),
            spec(Spec::leader("settle-media-jobs")).run(move || settler.clone().settle()),
            upgrade::job(self.clone()),
            release::job(self.clone()),
            clean::job(self.clone()),
        ];
        let running = Running::new(workers, self.cpus);
        let worker = |named: Spec, lane| {
            Box::new(Worker {
                spec: spec(named),
                shared: self.clone(),
                scheduler: Scheduler::new(lane, &running),
            })
        };
        for number in 1..=workers {
            for (name, lane) in [
                ("transcode", Lane::Regular),
                ("transcode-express", Lane::Express),
                ("transcode-short", Lane::Short),
                ("backfill", Lane::Background),
            ] {
                let name = format!("{name}-{number}").leak();
                jobs.push(worker(Spec::every_node(name), lane));
            }
        }
        if workers > 0 && self.processor.transcribes() {
            jobs.push(worker(Spec::every_node("transcribe"), Lane::Captions));
            let announcer = self.clone();
            jobs.push(
                spec(Spec::every_node("announce-transcriber"))
                    .run(move || announcer.clone().announce_transcriber()),
            );
        }
        jobs
    }

    async fn announce_transcriber(self) -> Result<()> {
        let view = self.read().await?.view;
        let node = self.node;
        let seen = details::transcribers(&view)?.0.remove(&node);
        let now = time::request_time(&view)?;
        drop(view);
        let is_due = seen.is_none_or(|it| now.0 - it.0 >= job::TRANSCODER_MS / 3);
        if is_due && self.processor.capacity() != Capacity::None {
            self.propose(AnnounceTranscriber { node }).await?;
        }
        Ok(())
    }

    /// Keeps this node's entry in the list of transcoders current.
    async fn announce(self, is_available: bool) -> Result<()> {
        // The entry of a node that cannot work expires, so that uploads do not wait for it forever.
        if is_available && self.processor.capacity() == Capacity::None {
            return Ok(());
        }
        let (seen, now) = {
            let view = self.read().await?.view;
            let now = time::request_time(&view)?;
            (job::transcoders(&view, now)?.0.remove(&self.node), now)
        };
        let is_due = match seen {
            Some(seen) => !is_available || now.0 - seen.0 >= job::TRANSCODER_MS / 3,
            None => is_available,
        };
        if is_due {
            let node = self.node;
            self.propose(AnnounceTranscoder { node, is_available })
                .await?;
        }
        Ok(())
    }

    /// While videos are processing, this command also keeps the cluster's time current, by which leases and
    /// transcoders expire.
    async fn settle(self) -> Result<()> {
        let view = self.read().await?.view;
        let waiting = job::list(&view, Task::Transcode, UserId(0))
            .next()
            .transpose()?;
        drop(view);
        if waiting.is_some()
            && let Some(Reply::Swept {
                removed: videos @ 1..,
            }) = self.propose(SettleJobs {}).await?
        {
            tracing::warn!(
                videos,
                "no node transcodes: videos are published as uploaded, unless they are withheld"
            );
        }
        Ok(())
    }

    async fn read(&self) -> Result<Reading> {
        Ok(self.replica.read(Consistency::Local, TIMEOUT).await?)
    }

    /// Returns `None` if the job belongs to another worker or is finished, or if its video was deleted.
    async fn propose(&self, operation: impl Into<Operation>) -> Result<Option<Reply>> {
        match self.replica.propose(operation.into(), TIMEOUT).await? {
            Reply::Rejected(Rejection::JobTaken | Rejection::VideoNotFound) => Ok(None),
            Reply::Rejected(rejection) => bail!(rejection),
            reply => Ok(Some(reply)),
        }
    }

    /// Like [`Self::propose`], but outlasts a change of leader. The repeat of a committed operation returns `None`.
    async fn commit(&self, operation: Operation) -> Result<Option<Reply>> {
        let mut tries = 1;
        loop {
            match self.propose(operation.clone()).await {
                Err(error) if tries < COMMIT_TRIES && !error.is::<Rejection>() => tries += 1,
                committed => return committed,
            }
            sleep(self.interval).await;
        }
    }

    /// Also replies `Done` if a try with an unknown outcome took the lease, which would otherwise have to expire.
    async fn claim(&self, job: JobId, lease: u64) -> Result<Option<Reply>> {
        let node = self.node;
        let lease_ms = self.lease.as_millis().try_into()?;
        let claim = ClaimJob {
            job,
            node,
            lease,
            lease_ms,
        };
        let reply = self.commit(claim.into()).await?;
        let latest = job::get(&self.read().await?.view, job)?.and_then(|it| it.lease);
        Ok(reply.or(latest.filter(|it| it.id == lease).map(|_| Reply::Done)))
    }
}

/// Works on one media job at a time.
struct Worker {
    spec: Spec,
    shared: MediaJobs,
    scheduler: Scheduler,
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
                return Ok(Progress::Done);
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
            let (pause, is_paused) = watch::channel(false);
            let run = pausable(is_paused, self.run(job, lease, &percent));
            let is_committed = tokio::select! {
                biased;
                () = entry.control(pause) => false,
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
}

impl Worker {
    /// Returns whether this node committed the result. After an error, the lease expires and the job is tried
    /// again. Files that no result references are left to the sweep.
    async fn run(&self, job: JobId, lease: u64, percent: &AtomicU8) -> Result<bool> {
        let view = self.shared.read().await?.view;
        let found = job::get(&view, job)?.zip(video::record(&view, job.video)?);
        drop(view);
        let Some((queued, video)) = found else {
            return Ok(false);
        };
        let result = self.process(job, &video, queued.cover_ms, percent).await?;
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

    async fn process(
        &self,
        job: JobId,
        video: &Video,
        cover_ms: Option<u64>,
        percent: &AtomicU8,
    ) -> Result<Result<JobResult, ProcessError>> {
        let processor = &self.shared.processor;
        Ok(match job.task {
            Task::Cover => processor.cover(video, cover_ms).await.map(JobResult::Cover),
            Task::Transcode | Task::Backfill => {
                let source = self.source_of(video).await?;
                let made = processor.transcode(video, source.as_ref(), percent).await;
                made.map(|it| JobResult::Transcoded(Box::new(it)))
            }
            Task::Downscale => processor.downscale(video).await.map(JobResult::Added),
            Task::Av1 => processor
                .encode_av1(video)
                .await
                .map(|it| JobResult::Added(vec![it])),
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
