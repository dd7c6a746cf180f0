//! The oracle's rules for renditions, jobs and replaced blobs.
use std::collections::BTreeMap;

use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::{NodeId, UserId, VideoId};
use model::privacy::visibility::VideoState;
use model::time::Timestamp;
use model::video::job::{ClaimJob, JobId, JobResult, Task};
use model::video::media::{Media, Need, Properties, RecordCleaning, Status};

use super::{Expected, MINUTE_MS, Oracle, Video};

#[derive(Debug, Default)]
pub(super) struct Processing {
    /// The leases of each job so far: id, length and expiry time.
    pub(super) jobs: BTreeMap<JobId, Vec<(u64, u64, u64)>>,
    transcoders: BTreeMap<NodeId, u64>,
    /// When each blob was replaced. These blobs also stay in `Oracle::used`.
    pub(super) replaced: BTreeMap<String, u64>,
    pub(super) holds: BTreeMap<String, u64>,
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
            Operation::RecordCleaning(it) => self.record_cleaning(it, now),
            Operation::ChooseCover(it) => actor.and_then(|actor| {
                self.owns(actor, it.video)?;
                self.enqueue(Task::Cover, it.video)
            }),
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

    fn has_transcoder(&self, time: u64) -> bool {
        self.processing
            .transcoders
            .values()
            .any(|until| *until > time)
    }

    fn enqueue(&mut self, task: Task, video: VideoId) -> Result<(), Rejection> {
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
        let renditions = Vec::new();
        self.video(video)?.media = Some(Media {
            original,
            status,
            renditions,
        });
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
            let waits = it.properties.need == Need::Playable && self.has_transcoder(time);
            let status = if waits {
                Status::Processing
            } else {
                Status::Ready
            };
            self.describe(video, it.properties, status)?;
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

    fn record_cleaning(&mut self, it: &RecordCleaning, now: u64) -> Result<(), Rejection> {
        if self.video(it.video)?.media.is_some() {
            return Err(Rejection::JobTaken);
        }
        if let Some(cleaned) = &it.cleaned {
            self.take_blob(&cleaned.key)?;
            self.video(it.video)?.hash = cleaned.sha256;
            let old = std::mem::replace(&mut self.video(it.video)?.file, cleaned.key.clone());
            self.processing.replaced.insert(old, now);
        }
        let is_queued = |job: &JobId| (job.task, job.video) == (Task::Cover, it.video);
        let is_chosen =
            self.video(it.video)?.covers.len() > 1 || self.processing.jobs.keys().any(is_queued);
        if it.properties.need == Need::Playable && !is_chosen {
            self.enqueue(Task::Cover, it.video)?;
        }
        self.describe(it.video, it.properties, Status::Ready)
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
            self.processing.jobs.remove(&it.job);
            if it.job.task == Task::Transcode {
                self.finish(it.job, &JobResult::Renditions(Vec::new()), 0)?;
                self.enqueue(Task::Backfill, it.job.video)?;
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
        match result {
            JobResult::Cover(cover) if job.task == Task::Cover => {
                self.take_blob(&cover.key)?;
                let covers = &mut self.video(job.video)?.covers;
                let old = covers.last().cloned();
                covers.push(cover.key.clone());
                self.processing.replaced.extend(old.map(|old| (old, now)));
            }
            JobResult::Renditions(renditions) if job.task != Task::Cover => {
                for rendition in renditions {
                    self.take_blob(&rendition.file.key)?;
                }
                if let Some(media) = &mut self.video(job.video)?.media {
                    (media.status, media.renditions) = (Status::Ready, renditions.clone());
                }
            }
            JobResult::Failed(reason) => {
                let media = self.video(job.video)?.media.as_mut();
                if let Some(media) = media.filter(|_| job.task == Task::Transcode) {
                    media.status = Status::Failed(reason.clone());
                }
            }
            _ => return Err(Rejection::JobTaken),
        }
        self.processing.jobs.remove(&job);
        Ok(())
    }

    fn settle(&mut self, time: u64) -> Expected {
        let mut jobs = self.jobs();
        jobs.retain(|job| job.task == Task::Transcode && !self.has_transcoder(time));
        for job in &jobs {
            self.finish(*job, &JobResult::Renditions(Vec::new()), 0)?;
            self.enqueue(Task::Backfill, job.video)?;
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
            Some(time) => holds.values().all(|oldest| oldest > time),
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

    pub(in super::super) fn replaced(&self) -> Vec<String> {
        self.processing.replaced.keys().cloned().collect()
    }
}
