//! The oracle's rules for renditions, jobs and replaced blobs.
mod original;
mod remake;

use std::collections::BTreeMap;

use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::{NodeId, UserId, VideoId};
use model::privacy::visibility::VideoState;
use model::time::Timestamp;
use model::video::job::{ClaimJob, GIVEN_UP, JobId, JobResult, Task};
use model::video::ladder::QueueJobs;
use model::video::media::{Media, Need, Properties, RecordCleaning, Status};

use super::{Expected, MINUTE_MS, Oracle, Video};

#[derive(Debug, Default)]
pub(super) struct Processing {
    /// The leases of each job so far: id, length and expiry time.
    pub(super) jobs: BTreeMap<JobId, Vec<(u64, u64, u64)>>,
    pub(super) failed: Vec<JobId>,
    /// The jobs that an author has queued last.
    chosen_covers: Vec<JobId>,
    /// The videos of which a file or a cover was replaced.
    changed: Vec<VideoId>,
    /// Until when a node transcribes.
    pub(super) transcribing: u64,
    transcoders: BTreeMap<NodeId, u64>,
    /// When each blob was replaced. These blobs also stay in `Oracle::used`.
    pub(super) replaced: BTreeMap<String, u64>,
    pub(super) holds: BTreeMap<String, u64>,
    /// When the renditions of each video were first verified.
    verified: BTreeMap<VideoId, u64>,
}

impl Video {
    /// Returns whether its upload has this need, and no rendition yet.
    pub(in super::super) fn has_file_with(&self, need: Need) -> bool {
        let media = self.media.as_ref();
        media.is_some_and(|it| it.original.need == need && it.renditions.is_empty())
    }

    /// Returns the key of its upload, unless that was released.
    pub(in super::super) fn original(&self) -> Option<&String> {
        let is_released = |it: &Media| matches!(it.original.need, Need::Released { .. });
        (!self.media.as_ref().is_some_and(is_released)).then_some(&self.file)
    }

    pub(in super::super) fn has_redundant_original(&self) -> bool {
        let is_converted = |it: &Media| it.is_current && !it.renditions.is_empty();
        self.sources().is_empty()
            && self.original().is_some()
            && self.media.as_ref().is_some_and(is_converted)
    }
}

impl Oracle {
    /// `now` is log time, and `time` is request time. Returns `None` for other operations.
    pub(super) fn act_on_media(
        &mut self,
        operation: &Operation,
        actor: &Result<UserId, Rejection>,
        (now, time): (u64, u64),
    ) -> Option<Expected> {
        let actor = actor.clone();
        let done = match operation {
            Operation::ClaimJob(it) => return Some(self.claim(it, time)),
            Operation::SettleJobs(_) => return Some(self.settle(time)),
            Operation::QueueJobs(it) => return Some(self.queue_jobs(it)),
            Operation::RecordCleaning(it) => self.record_cleaning(it, now),
            Operation::ChooseCover(it) => actor.and_then(|me| self.choose_cover(me, it.video)),
            Operation::GiveConsent(it) => {
                actor.and_then(|actor| self.consent(actor, it.video, time))
            }
            Operation::ConfirmRenditions(it) => self.confirm_renditions(it.video, now, time),
            Operation::RemakeFile(it) => self.remake(&it.key, now),
            Operation::ConfirmFile(it) => {
                self.legal.lost.remove(&it.key);
                Ok(())
            }
            Operation::AnnounceTranscoder(it) => {
                let until = if it.is_available {
                    time + 3 * MINUTE_MS
                } else {
                    0
                };
                self.processing.transcoders.insert(it.node, until);
                Ok(())
            }
            Operation::RenewJob(it) => self.lease(it.job, it.lease).map(|it| it.2 = time + it.1),
            Operation::FinishJob(it) => {
                let held = self.lease(it.job, it.lease).map(drop);
                held.and_then(|()| self.finish(it.job, &it.result, now))
            }
            Operation::HoldBlobs(it) => {
                let holds = &mut self.processing.holds;
                holds.remove(&it.location);
                holds.extend(it.oldest.map(|oldest| (it.location.clone(), oldest.0)));
                Ok(())
            }
            _ => return None,
        };
        Some(done.map(|()| Reply::Done))
    }

    pub(super) fn video(&mut self, id: VideoId) -> Result<&mut Video, Rejection> {
        let found = self.videos.iter_mut().find(|video| video.id == id);
        let found = found.filter(|video| video.access.state != VideoState::Deleted);
        found.ok_or(Rejection::VideoNotFound)
    }

    pub(super) fn has_transcoder(&self, time: u64) -> bool {
        self.processing
            .transcoders
            .values()
            .any(|until| *until > time)
    }

    fn enqueue(&mut self, task: Task, video: VideoId) -> Result<(), Rejection> {
        let chosen = &mut self.processing.chosen_covers;
        chosen.retain(|it| (it.task, it.video) != (task, video));
        let author = self.video(video)?.author;
        self.processing.jobs.insert(
            JobId {
                task,
                author,
                video,
            },
            Vec::new(),
        );
        Ok(())
    }

    pub(super) fn cancel_covers(&mut self, author: UserId) {
        let chosen = self.processing.chosen_covers.clone();
        for job in chosen.into_iter().filter(|it| it.author == author) {
            if self.processing.jobs.remove(&job).is_some()
                && !self.processing.changed.contains(&job.video)
                && self
                    .media(job.video)
                    .is_ok_and(|it| it.original.need == Need::Playable)
            {
                self.enqueue(Task::Cover, job.video)
                    .expect("the video exists");
            }
        }
    }

    fn describe(
        &mut self,
        video: VideoId,
        original: Properties,
        status: Status,
    ) -> Result<(), Rejection> {
        if status == Status::Processing {
            self.enqueue(Task::Transcode, video)?;
        } else if original.need != Need::Nothing {
            self.enqueue(Task::Backfill, video)?;
        }
        self.video(video)?.media = Some(Media::new(original, status));
        Ok(())
    }

    pub(super) fn publish_video(
        &mut self,
        author: UserId,
        it: &model::video::Publish,
        stamp: Timestamp,
        time: u64,
    ) -> Expected {
        let reply = self.publish(author, it, stamp)?;
        if let Reply::Published { video, .. } = reply {
            let need = it.remix.map_or(it.properties.need, |_| Need::Withheld);
            let waits = need == Need::Playable && self.has_transcoder(time)
                || [Need::Withheld, Need::Undecided].contains(&need);
            let status = if waits {
                Status::Processing
            } else {
                Status::Ready
            };
            self.describe(
                video,
                Properties {
                    need,
                    ..it.properties
                },
                status,
            )?;
            if it.needs_cover {
                self.enqueue(Task::Cover, video)?;
            }
        }
        Ok(reply)
    }

    pub(super) fn take_blob(&mut self, key: &str) -> Result<(), Rejection> {
        let is_new = !self.retired.contains(key) && self.used.insert(key.to_owned());
        is_new.then_some(()).ok_or(Rejection::BlobRetired)
    }

    pub(super) fn choose_cover(&mut self, actor: UserId, id: VideoId) -> Result<(), Rejection> {
        self.owns(actor, id)?;
        let video = self.video(id)?;
        if video.remix.is_some() && video.has_file_with(Need::Withheld) {
            return Ok(());
        }
        self.enqueue(Task::Cover, id)?;
        let job = Task::Cover.of(actor, id);
        self.processing.chosen_covers.push(job);
        self.processing.failed.retain(|it| *it != job);
        Ok(())
    }

    fn record_cleaning(&mut self, it: &RecordCleaning, now: u64) -> Result<(), Rejection> {
        let is_repeated = self.video(it.video)?.has_file_with(Need::Exposed);
        if self.video(it.video)?.media.is_some() && !is_repeated {
            return Err(Rejection::JobTaken);
        }
        if let Some(cleaned) = &it.cleaned {
            self.take_blob(&cleaned.key)?;
            self.video(it.video)?.hash = cleaned.sha256;
            let old = std::mem::replace(&mut self.video(it.video)?.file, cleaned.key.clone());
            self.processing.replaced.insert(old, now);
            self.processing.changed.push(it.video);
        }
        if let Some(media) = &mut self.video(it.video)?.media
            && matches!(media.status, Status::Failed(_))
        {
            media.original.need = it.properties.need;
            return Ok(());
        }
        let is_queued = |job: &JobId| (job.task, job.video) == (Task::Cover, it.video);
        let is_chosen =
            self.video(it.video)?.covers.len() > 1 || self.processing.jobs.keys().any(is_queued);
        if it.properties.need == Need::Playable && !is_chosen {
            self.enqueue(Task::Cover, it.video)?;
        }
        self.forget_conversion(it.video);
        self.describe(it.video, it.properties, Status::Ready)?;
        if it.properties.need == Need::Undecided {
            self.media(it.video)?.status = Status::Processing;
        }
        Ok(())
    }

    fn forget_conversion(&mut self, video: VideoId) {
        let is_other = |job: &JobId| {
            job.video != video || ![Task::Transcode, Task::Backfill].contains(&job.task)
        };
        self.processing.jobs.retain(|job, _| is_other(job));
        self.processing.failed.retain(is_other);
    }

    fn consent(&mut self, actor: UserId, id: VideoId, time: u64) -> Result<(), Rejection> {
        self.owns(actor, id)?;
        let video = self.video(id)?;
        if !video.has_file_with(Need::Undecided) || video.access.state == VideoState::TakenDown {
            return Ok(());
        }
        if self.media(id)?.status == Status::Processing && self.has_transcoder(time) {
            return Ok(());
        }
        let agreed = Properties {
            need: Need::Agreed,
            ..self.media(id)?.original
        };
        self.review_text(actor, id, true)?;
        self.forget_conversion(id);
        self.describe(id, agreed, Status::Ready)?;
        self.processing
            .jobs
            .entry(Task::Cover.of(actor, id))
            .or_default();
        Ok(())
    }

    /// Covers are small and views are few in histories, so only a backfill or a transcript can be missing.
    fn queue_jobs(&mut self, it: &QueueJobs) -> Expected {
        let video = self.video(it.video)?;
        if video.is_purged_remix() {
            return Ok(Reply::Swept { removed: 0 });
        }
        let backfill = Task::Backfill.of(video.author, video.id);
        let is_up = video.access.state != VideoState::TakenDown;
        let is_old = video
            .media
            .as_ref()
            .is_some_and(|it| it.status == Status::Ready && !it.is_current);
        let failed = video
            .media
            .as_mut()
            .filter(|media| it.repeats_failed && matches!(media.status, Status::Failed(_)));
        let restarts = failed.map(|it| it.status = Status::Processing).is_some();
        let Processing { jobs, failed, .. } = &mut self.processing;
        let mut tasks: Vec<_> = failed
            .extract_if(.., |job| it.repeats_failed && job.video == it.video)
            .map(|it| it.task)
            .collect();
        if restarts {
            tasks.retain(|it| *it == Task::Cover);
            tasks.push(Task::Transcode);
        } else if !it.repeats_failed
            && is_up
            && is_old
            && !jobs.contains_key(&backfill)
            && !failed.contains(&backfill)
        {
            tasks.push(Task::Backfill);
        }
        tasks
            .iter()
            .try_for_each(|task| self.enqueue(*task, it.video))?;
        let transcripts = !it.repeats_failed && self.queue_transcript(it.video);
        Ok(Reply::Swept {
            removed: tasks.len() as u64 + u64::from(transcripts),
        })
    }

    fn media(&mut self, video: VideoId) -> Result<&mut Media, Rejection> {
        self.video(video)?.media.as_mut().ok_or(Rejection::JobTaken)
    }

    fn postpone(&mut self, job: JobId) -> Result<(), Rejection> {
        self.processing.jobs.remove(&job);
        let media = self.media(job.video)?;
        if !media.is_withheld() {
            media.status = Status::Ready;
        }
        self.enqueue(Task::Backfill, job.video)
    }

    fn claim(&mut self, it: &ClaimJob, time: u64) -> Expected {
        let leases = self
            .processing
            .jobs
            .get_mut(&it.job)
            .ok_or(Rejection::JobTaken)?;
        if leases.last().is_some_and(|lease| lease.2 > time) {
            return Err(Rejection::JobTaken);
        }
        if leases.len() == 5 {
            match it.job.task == Task::Transcode && !self.media(it.job.video)?.is_withheld() {
                true => self.postpone(it.job)?,
                false => self.finish(it.job, &JobResult::Failed(GIVEN_UP.to_owned()), 0)?,
            }
            return Ok(Reply::Swept { removed: 1 });
        }
        let length = it.lease_ms << leases.len();
        leases.push((it.lease, length, time + length));
        Ok(Reply::Done)
    }

    fn lease(&mut self, job: JobId, id: u64) -> Result<&mut (u64, u64, u64), Rejection> {
        let latest = self
            .processing
            .jobs
            .get_mut(&job)
            .and_then(|it| it.last_mut());
        latest
            .filter(|lease| lease.0 == id)
            .ok_or(Rejection::JobTaken)
    }

    /// Histories have at most one rendition in a result.
    fn finish(&mut self, job: JobId, result: &JobResult, now: u64) -> Result<(), Rejection> {
        let is_transcode = matches!(job.task, Task::Transcode | Task::Backfill);
        match result {
            JobResult::Cover(cover) if job.task == Task::Cover => {
                self.take_blob(&cover.key)?;
                let covers = &mut self.video(job.video)?.covers;
                let old = covers.last().cloned();
                covers.push(cover.key.clone());
                self.processing.replaced.extend(old.map(|old| (old, now)));
                self.processing.failed.retain(|it| *it != job);
                self.processing.changed.push(job.video);
            }
            JobResult::Renditions(renditions) if is_transcode => {
                self.take_blob(&renditions[0].file.key)?;
                let media = self.media(job.video)?;
                media.renditions.push(renditions[0].clone().into());
                media.status = Status::Ready;
            }
            JobResult::Added(renditions) if job.task == Task::Downscale => {
                self.take_blob(&renditions[0].file.key)?;
                self.media(job.video)?.renditions.extend(renditions.clone());
            }
            JobResult::Transcoded(it) if is_transcode => {
                it.largest
                    .iter()
                    .try_for_each(|it| self.take_blob(&it.file.key))?;
                let media = self.media(job.video)?;
                let old =
                    std::mem::replace(&mut media.renditions, Vec::from_iter(it.largest.clone()));
                let is_withheld = media.is_withheld();
                media.original = it.properties;
                if is_withheld {
                    media.original.need = Need::Withheld;
                }
                media.status = Status::Ready;
                media.is_current = true;
                if !old.is_empty() {
                    self.processing.changed.push(job.video);
                }
                self.processing
                    .replaced
                    .extend(old.into_iter().map(|it| (it.file.key, now)));
                if it.needs_smaller {
                    self.enqueue(Task::Downscale, job.video)?;
                }
            }
            JobResult::Transcript(it) if job.task == Task::Transcribe => {
                self.video(job.video)?.details.add_transcript(it);
            }
            JobResult::Failed(reason) => {
                if is_transcode && self.media(job.video)?.status == Status::Processing {
                    self.media(job.video)?.status = Status::Failed(reason.clone());
                }
                let is_chosen = self.processing.chosen_covers.contains(&job);
                if job.task != Task::Cover || (self.level >= 15 && !is_chosen) {
                    self.processing.failed.retain(|it| *it != job);
                    self.processing.failed.push(job);
                }
            }
            _ => return Err(Rejection::JobTaken),
        }
        self.processing.jobs.remove(&job);
        self.processing.chosen_covers.retain(|it| *it != job);
        if !matches!(result, JobResult::Failed(_)) {
            self.queue_transcript(job.video);
        }
        Ok(())
    }

    fn settle(&mut self, time: u64) -> Expected {
        let mut jobs = self.jobs();
        jobs.retain(|job| job.task == Task::Transcode && !self.has_transcoder(time));
        for job in &jobs {
            self.postpone(*job)?;
        }
        Ok(Reply::Swept {
            removed: jobs.len() as u64,
        })
    }

    pub(super) fn retire(&mut self, key: &str) -> Reply {
        let Processing {
            replaced, holds, ..
        } = &self.processing;
        let is_free = match replaced.get(key) {
            Some(time) => holds.values().all(|oldest| oldest > time) && !self.keeps_file(key),
            None => !self.used.contains(key),
        };
        if is_free {
            self.used.remove(key);
            self.processing.replaced.remove(key);
            self.retired.insert(key.to_owned());
        }
        Reply::Swept {
            removed: u64::from(is_free),
        }
    }

    pub(in super::super) fn jobs(&self) -> Vec<JobId> {
        self.processing.jobs.keys().copied().collect()
    }

    pub(in super::super) fn latest_lease(&self, job: JobId) -> Option<u64> {
        Some(self.processing.jobs.get(&job)?.last()?.0)
    }

    pub(in super::super) fn replaced(&self) -> Vec<String> {
        self.processing.replaced.keys().cloned().collect()
    }
}
