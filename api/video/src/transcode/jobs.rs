//! The jobs that process videos: workers for the replicated queue ([`model::video::job`]), its upkeep, and the cleaning
//! of imported videos.
mod clean;
mod hopeless;
mod release;
mod running;
mod schedule;
mod upgrade;
mod worker;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use api_common::runtime::Random;
use jobs::{Job, Spec};
use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::{NodeId, UserId};
use model::time;
use model::video::details::{self, AnnounceTranscriber};
use model::video::job::{self, AnnounceTranscoder, ClaimJob, JobId, SettleJobs, Task};
use raft::interface::{Consistency, Reading};
use raft::replica::Replica;
use tokio::sync::watch;
use tokio::time::sleep;

use self::running::Running;
use self::schedule::{Lane, Scheduler};
use self::worker::Worker;
use crate::transcode::{Capacity, Processor};

const TIMEOUT: Duration = Duration::from_secs(10);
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
    /// Changes when this node has published a video, so that its job need not wait for the interval.
    pub published: watch::Receiver<()>,
}

impl MediaJobs {
    /// Returns the jobs of a node that works on up to `workers` urgent media jobs concurrently, on as many in the
    /// background, and on one transcript. Three times as many jobs may be paused. With 0, the node does not transcode.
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
                scheduler: Scheduler::new(self.node, lane, &running),
            })
        };
        for number in 1..=workers {
            for (name, lane) in [
                ("transcode", Lane::Regular),
                ("transcode-express", Lane::Express),
                ("transcode-short", Lane::Short),
                ("backfill", Lane::Background),
                ("refine", Lane::Optional),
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
