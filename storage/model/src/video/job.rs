//! The queue of media jobs, which any node with ffmpeg works on.
//!
//! A node claims a job for a *lease*, renews the lease while it works, and then finishes the job.
//! Finishing deletes the job and requires the id of its latest lease, so one result is committed at most.
//! Once a lease has expired, another node may claim the job. Leases use request time
//! ([`crate::time`]), which keeps advancing after the clocks were set back.
mod task;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use self::task::Task;
use crate::engine::command::Reply;
use crate::engine::compat;
use crate::engine::event::Event;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{NodeId, UserId, VideoId};
use crate::moderation;
use crate::moderation::copies::{self, Fingerprint};
use crate::social::notification::{self, Kind};
use crate::time::{self, Timestamp};
use crate::video::details::{self, Captions};
use crate::video::ladder::{self, Transcoded};
use crate::video::media::{self, Rendition, Status};
use crate::video::{self, BlobRef, consent, popular, remake};

/// A job is given up after this many claims.
pub const ATTEMPTS_MAX: u32 = 5;
/// A node counts as a transcoder for this long after its latest [`AnnounceTranscoder`].
pub const TRANSCODER_MS: u64 = 3 * 60 * 1000;
/// The maximum number of jobs that one [`SettleJobs`] changes.
const SETTLED_MAX: usize = 100;

/// The reason of a job that has used up its attempts.
pub const GIVEN_UP: &str =
    "the server could not finish processing: upload the video again later, or ask the operator";

/// Identifies a job. A video has at most one job of each task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct JobId {
    pub task: Task,
    pub author: UserId,
    pub video: VideoId,
}

/// An unfinished job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    /// The request time at which it was queued.
    pub queued: Timestamp,
    /// For [`Task::Cover`]: the time of the chosen frame. Without it, [`remake::cover_frame`] or else the worker chooses.
    pub cover_ms: Option<u64>,
    /// The number of claims so far.
    pub attempts: u32,
    /// The latest lease, which may have expired.
    pub lease: Option<Lease>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// A random number from the worker.
    pub id: u64,
    pub node: NodeId,
    /// The extension at each renewal. It doubles with each attempt, which delays the next one.
    pub length_ms: u64,
    pub expires: Timestamp,
    /// The progress, from 0 to 100.
    pub percent: u8,
}

/// The nodes that work on jobs, with the request time of their latest announcement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transcoders(pub BTreeMap<NodeId, Timestamp>);

/// Records whether a node works on jobs. A transcoder repeats this within [`TRANSCODER_MS`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnnounceTranscoder {
    pub node: NodeId,
    pub is_available: bool,
}

/// Takes the lease of a job that has no valid one, and replies `Done`. If the job has used up its
/// attempts, gives it up instead and replies `Swept`. The file may not be at fault, so a processing
/// video becomes ready as uploaded, unless its upload is withheld.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimJob {
    pub job: JobId,
    pub node: NodeId,
    /// See [`Lease::id`].
    pub lease: u64,
    /// The length of the lease at the first attempt.
    pub lease_ms: u64,
}

/// Extends a lease and records the progress. An expired lease is accepted until the next claim.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewJob {
    pub job: JobId,
    pub lease: u64,
    pub percent: u8,
}

/// Commits the result of a job, and deletes the job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishJob {
    pub job: JobId,
    pub lease: u64,
    pub result: JobResult,
}

/// The files are already in the bucket. The order of variants is the log's format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobResult {
    /// Of a transcode before feature level 11. The largest first.
    Renditions(Vec<compat::Rendition>),
    /// Also of [`Task::Thumbnail`].
    Cover(BlobRef),
    /// A retry would fail too. A processing video becomes [`Status::Failed`].
    Failed(String),
    Fingerprint(Fingerprint),
    /// The removed video that matches, if any.
    Compared(Option<VideoId>),
    Transcoded(Box<Transcoded>),
    /// Of [`Task::Downscale`], [`Task::Av1`] or [`Task::Refine`].
    Added(Vec<Rendition>),
    /// It has no cues if nobody speaks.
    Transcript(Captions),
}

/// If the cluster has no transcoder, makes processing videos ready unless they are withheld. Their jobs become
/// [`Task::Backfill`]. Replies with their number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettleJobs {}

impl Task {
    #[must_use]
    pub fn of(self, author: UserId, video: VideoId) -> JobId {
        JobId {
            task: self,
            author,
            video,
        }
    }
}

impl JobId {
    pub(crate) fn key(self) -> key::QueuedJob {
        let Self {
            task,
            author,
            video,
        } = self;
        key::QueuedJob {
            task,
            author,
            video,
        }
    }
}

impl Transcoders {
    /// Returns the nodes whose announcement is still valid at the request time `now`.
    pub(super) fn current(mut self, now: Timestamp) -> Self {
        self.0
            .retain(|_, seen| seen.0.saturating_add(TRANSCODER_MS) > now.0);
        self
    }
}

impl Job {
    /// Returns the lease if it is valid at the request time `now`.
    #[must_use]
    pub fn valid_lease(&self, now: Timestamp) -> Option<&Lease> {
        self.lease.as_ref().filter(|lease| lease.expires > now)
    }
}

/// Returns a job, unless it is finished.
pub fn get(view: &impl View, id: JobId) -> Result<Option<Job>, Fault> {
    view.read(&id.key())
}

/// Returns the jobs of one task by author, from the author `from` on. An author's oldest video comes first.
pub fn list(
    view: &impl View,
    task: Task,
    from: UserId,
) -> impl Iterator<Item = Result<(JobId, Job), Fault>> {
    let listed = view.list_from(task, key::QueuedJob::prefix((task, from)));
    listed.map(|entry: Result<(key::QueuedJob, Job), Fault>| {
        entry.map(|(key, job)| (key.task.of(key.author, key.video), job))
    })
}

/// Returns a job that can be claimed. Authors take turns: the search begins after the author
/// `previous`, and wraps around.
pub fn next(view: &impl View, task: Task, previous: UserId) -> Result<Option<JobId>, Fault> {
    let now = time::request_time(view)?;
    for from in [previous.0.saturating_add(1), 0] {
        for entry in list(view, task, UserId(from)) {
            let (id, job) = entry?;
            if job.valid_lease(now).is_none() {
                return Ok(Some(id));
            }
        }
    }
    Ok(None)
}

/// Returns the nodes that count as transcoders at the request time `now`.
pub fn transcoders(view: &impl View, now: Timestamp) -> Result<Transcoders, Fault> {
    let nodes = view.read(&key::Transcoding {})?.unwrap_or_default();
    Ok(nodes.current(now))
}

/// Returns whether [`transcoders`] has any.
pub fn has_transcoder(view: &impl View, now: Timestamp) -> Result<bool, Fault> {
    Ok(!transcoders(view, now)?.0.is_empty())
}

/// Queues a job. An existing one is replaced, so its worker cannot finish it.
pub(crate) fn enqueue(tx: &mut Transaction<'_, impl View>, id: JobId, cover_ms: Option<u64>) {
    let job = Job {
        queued: tx.request_time,
        cover_ms,
        attempts: 0,
        lease: None,
    };
    tx.db.put(&id.key(), &job);
}

/// Removes a job, its failure, or the record that it has finished.
pub(crate) fn cancel(tx: &mut Transaction<'_, impl View>, id: JobId) -> Result<(), Fault> {
    if tx.db.has(&id.key())? {
        tx.db.delete(&id.key());
    }
    forget_failure(tx, id)?;
    let JobId { video, task, .. } = id;
    if matches!(task, Task::Refine | Task::Av1) && tx.db.has(&key::Optimized { video, task })? {
        tx.db.delete(&key::Optimized { video, task });
    }
    Ok(())
}

pub(super) fn forget_failure(tx: &mut Transaction<'_, impl View>, id: JobId) -> Result<(), Fault> {
    let JobId { video, task, .. } = id;
    let failure = key::FailedJob { video, task };
    if tx.db.has(&failure)? {
        tx.db.delete(&failure);
    }
    Ok(())
}

/// Returns the job if `lease` is its latest lease.
fn held(view: &impl View, id: JobId, lease: u64) -> Result<Job, Error> {
    let job = get(view, id)?.filter(|job| job.lease.is_some_and(|it| it.id == lease));
    Ok(job.ok_or(Rejection::JobTaken)?)
}

/// Keeps a job from being queued again until an operator repeats it. After a failed choice of a cover, the old one stays,
/// and there is nothing to repeat.
fn record_failure(tx: &mut Transaction<'_, impl View>, id: JobId, is_chosen: bool, reason: &str) {
    let JobId { video, task, .. } = id;
    let is_automatic_cover = task == Task::Cover && !is_chosen && tx.has_v0_14();
    if tx.has_v0_10() && (task.is_repeatable() || is_automatic_cover) {
        tx.db
            .put(&key::FailedJob { video, task }, &reason.to_owned());
    }
}

/// Deletes a job, and stores its result in the video.
fn finish(tx: &mut Transaction<'_, impl View>, id: JobId, result: JobResult) -> Result<(), Error> {
    let JobId { video, task, .. } = id;
    let key = key::VideoById { video };
    let record = tx.db.read(&key)?;
    let mut record =
        record.ok_or_else(|| Fault(format!("video {video} has a job but no record")))?;
    let chosen_ms = get(&tx.db, id)?.and_then(|it| it.cover_ms);
    tx.db.delete(&id.key());
    let is_transcode = matches!(task, Task::Transcode | Task::Backfill);
    let is_awaited = is_transcode
        && record
            .media
            .as_ref()
            .is_some_and(|it| it.status == Status::Processing);
    if let JobResult::Failed(reason) = &result {
        record_failure(tx, id, chosen_ms.is_some(), reason);
    }
    match (task, result, &mut record.media) {
        (Task::Cover, JobResult::Cover(cover), _) => {
            forget_failure(tx, id)?;
            let time_ms = chosen_ms.or(remake::cover_frame(&tx.db, video)?);
            ladder::set_cover(tx, video, &mut record, cover)?;
            remake::set_cover_frame(tx, video, time_ms)?;
        }
        (Task::Thumbnail, JobResult::Cover(file), Some(media)) => {
            media::attach(tx, video, media.thumbnail.insert(file))?;
        }
        (_, JobResult::Transcoded(it), _) if is_transcode => it.store(tx, video, &mut record)?,
        (_, JobResult::Renditions(renditions), Some(media)) if is_transcode => {
            ladder::add(tx, video, media, renditions.into_iter().map(Into::into))?;
            media.status = Status::Ready;
        }
        (Task::Refine | Task::Av1, JobResult::Added(made), _) if tx.has_v0_14() => {
            popular::store(tx, video, &mut record, task, made)?;
        }
        (Task::Downscale | Task::Av1, JobResult::Added(renditions), Some(media)) => {
            ladder::add(tx, video, media, renditions)?;
        }
        (_, JobResult::Failed(reason), Some(media)) if is_awaited => {
            media.status = Status::Failed(reason);
        }
        (Task::Transcribe, JobResult::Transcript(it), _) => {
            return Ok(details::add_transcript(tx, video, it)?);
        }
        (Task::Fingerprint, JobResult::Fingerprint(it), _) => {
            return Ok(copies::store(tx, video, &record, it)?);
        }
        (Task::Fingerprint, JobResult::Failed(_), _) => {
            return Ok(copies::store(tx, video, &record, Fingerprint::default())?);
        }
        (Task::Compare, JobResult::Compared(Some(original)), _) => {
            return copies::hold_match(tx, video, original);
        }
        (Task::Compare, JobResult::Compared(None), _) | (_, JobResult::Failed(_), _) => {
            return Ok(());
        }
        // The result belongs to another task.
        _ => return Err(Rejection::JobTaken.into()),
    }
    tx.db.put(&key, &record);
    if tx.has_v0_10() {
        moderation::track(tx, video, &record)?;
    }
    tx.emit(Event::VideoEdited { video });
    if record.media.as_ref().is_some_and(|it| it.is_current) {
        ladder::queue_missing(tx, video, &record)?;
    }
    if is_awaited && !record.is_import() {
        notification::add(tx, record.author, Kind::Upload.about(Some(video), 0), None)?;
        notification::shown(tx, video, &record)?;
    }
    Ok(())
}

fn is_withheld(view: &impl View, video: VideoId) -> Result<bool, Fault> {
    let media = view
        .read(&key::VideoById { video })?
        .and_then(|it| it.media);
    Ok(media.is_some_and(|it| it.is_withheld()))
}

/// Turns a transcode into a backfill. The video becomes ready, unless its upload is withheld.
fn postpone(tx: &mut Transaction<'_, impl View>, id: JobId) -> Result<(), Error> {
    match is_withheld(&tx.db, id.video)? {
        true => tx.db.delete(&id.key()),
        false => finish(tx, id, JobResult::Renditions(Vec::new()))?,
    }
    let task = Task::Backfill;
    enqueue(tx, JobId { task, ..id }, None);
    let record = video::named(&tx.db, id.video)?;
    Ok(consent::ask(tx, id.video, &record)?)
}

impl AnnounceTranscoder {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut nodes = transcoders(&tx.db, tx.request_time)?;

        if self.is_available {
            nodes.0.insert(self.node, tx.request_time);
        } else {
            nodes.0.remove(&self.node);
        }
        tx.db.put(&key::Transcoding {}, &nodes);
        Ok(Reply::Done)
    }
}

impl ClaimJob {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let now = tx.request_time;
        let job = get(&tx.db, self.job)?.filter(|job| job.valid_lease(now).is_none());
        let mut job = job.ok_or(Rejection::JobTaken)?;

        if job.attempts >= ATTEMPTS_MAX {
            match self.job.task {
                Task::Transcode if !is_withheld(&tx.db, self.job.video)? => postpone(tx, self.job)?,
                _ => finish(tx, self.job, JobResult::Failed(GIVEN_UP.to_owned()))?,
            }
            return Ok(Reply::Swept { removed: 1 });
        }
        let length_ms = self.lease_ms.saturating_mul(1 << job.attempts);
        job.attempts += 1;
        job.lease = Some(Lease {
            id: self.lease,
            node: self.node,
            length_ms,
            expires: Timestamp(now.0.saturating_add(length_ms)),
            percent: 0,
        });
        tx.db.put(&self.job.key(), &job);
        Ok(Reply::Done)
    }
}

impl RenewJob {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut job = held(&tx.db, self.job, self.lease)?;

        job.lease = job.lease.map(|lease| Lease {
            expires: Timestamp(tx.request_time.0.saturating_add(lease.length_ms)),
            percent: self.percent.min(100),
            ..lease
        });
        tx.db.put(&self.job.key(), &job);
        Ok(Reply::Done)
    }
}

impl FinishJob {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        held(&tx.db, self.job, self.lease)?;

        finish(tx, self.job, self.result)?;
        Ok(Reply::Done)
    }
}

impl SettleJobs {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        if has_transcoder(&tx.db, tx.request_time)? {
            return Ok(Reply::Swept { removed: 0 });
        }
        let jobs = list(&tx.db, Task::Transcode, UserId(0)).take(SETTLED_MAX);
        let jobs = jobs.collect::<Result<Vec<_>, _>>()?;

        for &(id, _) in &jobs {
            postpone(tx, id)?;
        }
        let removed = jobs.len() as u64;
        Ok(Reply::Swept { removed })
    }
}
