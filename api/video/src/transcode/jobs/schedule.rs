//! Decides which media job a worker claims. Each node decides alone.
//!
//! An author's *load* is the estimated CPU time of that author's urgent jobs, without imports. While the regular
//! workers are busy, further workers claim jobs of authors with a much lower load, and only the jobs with the lowest
//! loads run. See `docs/decisions/0099-media-jobs-yield-by-pausing.md`.
use std::collections::BTreeSet;
use std::sync::Arc;

use model::engine::level;
use model::engine::view::View;
use model::error::Fault;
use model::id::{NodeId, UserId};
use model::privacy::visibility::VideoState;
use model::time::Timestamp;
use model::video::import::is_import;
use model::video::job::{self, Job, JobId, Task};
use model::video::media::Status;
use model::{time, video};

use super::hopeless::Oversized;
use super::running::{Entry, Rank, Running, Shortage};
use crate::transcode::{Capacity, Footprint, Processor, cover_rendition};

/// Users or moderators wait for these. By priority.
const URGENT: [Task; 5] = [
    Task::Transcode,
    Task::Cover,
    Task::Fingerprint,
    Task::Compare,
    Task::Thumbnail,
];
const OPTIONAL: [Task; 2] = [Task::Refine, Task::Av1];
/// A job that is too large for this node is reported at this age, because no other node has taken it.
const REPORT_AFTER_MS: u64 = 60_000;
/// A job that has waited this long for the largest rendition of its source takes a smaller one.
const LARGEST_WAIT_MS: u64 = 3_600_000;
/// The highest load for [`Lane::Short`], and for [`Lane::Express`] while disk space is short.
const SHORT_LOAD_MS: u64 = 90_000;
/// After this many other jobs in a row, a worker prefers a deferred one.
const OVERTAKEN_MAX: u32 = 10;
/// How many jobs of one task and author are examined: two days of the preset quota for imports.
const EXAMINED_MAX: usize = 2_000;

/// The kind of a worker.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    /// Any urgent job.
    Regular,
    /// An urgent job to which a running one yields.
    Express,
    /// Like `Express`, but only for low loads, so that long videos cannot occupy all workers.
    Short,
    Background,
    /// The slow encodes of popular videos.
    Optional,
    Captions,
}

/// Chooses the jobs of one worker.
pub(super) struct Scheduler {
    lane: Lane,
    running: Arc<Running>,
    /// For each task, the author of the latest ordinary job and of the latest deferred one.
    served: [[UserId; 2]; Task::ALL.len()],
    previous: Task,
    /// The number of jobs since the last deferred one.
    overtaken: u32,
    /// A job that the last search has skipped, because it is too large for this node.
    pub(super) too_large: Option<(JobId, Shortage)>,
    oversized: Oversized,
}

#[derive(Clone, Copy)]
pub(super) struct Choice {
    pub(super) job: JobId,
    rank: Rank,
    is_deferred: bool,
    footprint: Footprint,
}

impl Scheduler {
    pub(super) fn new(node: NodeId, lane: Lane, running: &Arc<Running>) -> Self {
        Self {
            lane,
            running: Arc::clone(running),
            served: [[UserId(0); 2]; Task::ALL.len()],
            previous: Task::Cover,
            overtaken: 0,
            too_large: None,
            oversized: Oversized::new(node),
        }
    }

    /// Returns the job to claim. Transcodes and covers alternate.
    pub(super) async fn next(
        &mut self,
        view: &(impl View + Sync),
        processor: &dyn Processor,
    ) -> Result<Option<Choice>, Fault> {
        self.too_large = None;
        self.oversized.forget_finished(view)?;
        let is_ample = processor.capacity() == Capacity::Ample;
        let running = &self.running;
        let mut tasks = URGENT.to_vec();
        let mut load_max_ms = None;
        match self.lane {
            Lane::Regular => {}
            Lane::Express if is_ample => load_max_ms = Some(running.yields_to_ms(1)),
            Lane::Express => load_max_ms = Some(running.yields_to_ms(1).min(SHORT_LOAD_MS)),
            Lane::Short => load_max_ms = Some(running.yields_to_ms(2).min(SHORT_LOAD_MS)),
            Lane::Background => tasks = vec![Task::Downscale, Task::Backfill],
            Lane::Optional => tasks = OPTIONAL.to_vec(),
            Lane::Captions => tasks = vec![Task::Transcribe],
        }
        // The previous level cannot record a job that has kept no file.
        let may_refine = is_ample && level::of(view)? >= level::V0_14;
        tasks.retain(|it| match it {
            Task::Refine => may_refine,
            Task::Av1 => may_refine && processor.encodes_av1(),
            _ => true,
        });
        if self.previous == Task::Transcode {
            tasks.swap(0, 1);
        }
        let passes: &[bool] = match load_max_ms {
            Some(0) => &[],
            Some(_) => &[false],
            None if self.overtaken >= OVERTAKEN_MAX => &[true, false],
            None => &[false, true],
        };
        for &deferred in passes {
            for &task in &tasks {
                if !self.is_blocked(view, processor, task, deferred).await?
                    && let Some(choice) = self
                        .find(view, processor, task, deferred, load_max_ms)
                        .await?
                {
                    return Ok(Some(choice));
                }
            }
        }
        Ok(None)
    }

    /// Records that the worker has claimed `choice`.
    pub(super) fn begin(&mut self, choice: Choice, lease: u64) -> Entry {
        let Choice { job, rank, .. } = choice;
        self.served[job.task as usize][usize::from(choice.is_deferred)] = job.author;
        self.previous = job.task;
        self.oversized.forget(job);
        self.overtaken = match choice.is_deferred || self.overtaken >= OVERTAKEN_MAX {
            true => 0,
            false => self.overtaken + 1,
        };
        self.running.add(lease, job, rank, choice.footprint)
    }

    async fn is_blocked(
        &mut self,
        view: &(impl View + Sync),
        processor: &dyn Processor,
        task: Task,
        deferred: bool,
    ) -> Result<bool, Fault> {
        // The smaller renditions come first, because phones need them to play the video.
        if task == Task::Transcribe {
            let downscale = self
                .find(view, processor, Task::Downscale, deferred, None)
                .await?;
            return Ok(downscale.is_some());
        }
        // A comparison would miss a fingerprint that another worker is computing.
        let fingerprint = || job::list(view, Task::Fingerprint, UserId(0)).next();
        Ok(task == Task::Compare && fingerprint().transpose()?.is_some())
    }

    /// Returns a waiting job of the next author in turn, for which the node has room. With `load_max_ms`, it is one that
    /// may overtake running jobs.
    async fn find(
        &mut self,
        view: &(impl View + Sync),
        processor: &dyn Processor,
        task: Task,
        is_deferred: bool,
        load_max_ms: Option<u64>,
    ) -> Result<Option<Choice>, Fault> {
        let mut author = self.served[task as usize][usize::from(is_deferred)];
        let now = time::request_time(view)?;
        let mut seen = BTreeSet::new();
        let mut room = None;
        while let Some(next) = job::next(view, task, author)?.filter(|it| seen.insert(it.author)) {
            author = next.author;
            tokio::task::yield_now().await;
            let is_served = |it: JobId, rank: Rank| it.author == author && rank < Rank::Import;
            if load_max_ms.is_some() && self.running.has(is_served) {
                continue;
            }
            let jobs = self.claimable(view, jobs_of(view, task, author, is_deferred)?, now)?;
            if jobs.is_empty() {
                continue;
            }
            let rank = match (URGENT.contains(&task), is_deferred) {
                _ if OPTIONAL.contains(&task) => Rank::Optional,
                (false, _) => Rank::Background,
                (true, true) => Rank::Import,
                (true, false) => Rank::Urgent {
                    load_ms: load_ms(view, author)?,
                },
            };
            if load_max_ms.is_some_and(|load_ms| rank > Rank::Urgent { load_ms }) {
                continue;
            }
            let room = *room.get_or_insert_with(|| processor.room());
            for (job, age_ms) in jobs {
                let footprint = footprint(view, processor, job)?;
                let shortage = room
                    .shortage(footprint.least)
                    .filter(|_| rank != Rank::Optional);
                let is_hopeless = match shortage {
                    // It keeps no video from being published, and starts once the operator has made room.
                    Some(Shortage::Disk(_)) if task != Task::Transcode => false,
                    Some(_) => self.oversized.is_hopeless(view, job, age_ms)?,
                    None => {
                        self.oversized.forget(job);
                        false
                    }
                };
                if is_hopeless || self.running.has_room(rank, footprint.least, room) {
                    return Ok(Some(Choice {
                        job,
                        rank,
                        is_deferred,
                        footprint,
                    }));
                }
                if let Some(shortage) = shortage.filter(|_| age_ms >= REPORT_AFTER_MS) {
                    self.too_large = Some((job, shortage));
                }
            }
        }
        Ok(None)
    }

    /// Returns those of `jobs` that nobody works on at the request time `now`, and that have their inputs, with
    /// their ages in milliseconds.
    fn claimable(
        &self,
        view: &impl View,
        jobs: Vec<(JobId, Job)>,
        now: Timestamp,
    ) -> Result<Vec<(JobId, u64)>, Fault> {
        let mut claimable = Vec::new();
        for (id, job) in jobs {
            // The lease of a running job expires while there is no leader.
            let is_free = job.valid_lease(now).is_none() && !self.running.has(|it, _| it == id);
            let age_ms = now.0.saturating_sub(job.queued.0);
            if is_free && !awaits_source(view, id, age_ms)? {
                claimable.push((id, age_ms));
            }
        }
        Ok(claimable)
    }
}

/// A remix also downloads the whole of its source.
fn footprint(view: &impl View, processor: &dyn Processor, job: JobId) -> Result<Footprint, Fault> {
    let Some(record) = video::record(view, job.video)? else {
        return Ok(Footprint::default());
    };
    let mut footprint = processor.footprint(job.task, &record);
    if matches!(job.task, Task::Transcode | Task::Backfill)
        && let Some(source) = record.remix_sources().first()
        && let Some(source) = video::record(view, source.video)?
    {
        let file = source.sources().nth(1).unwrap_or(&source.video);
        footprint.least.disk_bytes += file.bytes;
    }
    Ok(footprint)
}

/// Returns whether a job would read the largest rendition of a video while that is being made again. It would get no
/// file, or a smaller size.
fn awaits_source(view: &impl View, job: JobId, age_ms: u64) -> Result<bool, Fault> {
    if !matches!(job.task, Task::Transcode | Task::Backfill | Task::Cover) {
        return Ok(false);
    }
    let Some(record) = video::record(view, job.video)? else {
        return Ok(false);
    };
    let source = match job.task {
        Task::Cover => cover_rendition(&record).map(|_| job.video),
        _ => record.remix_sources().first().map(|it| it.video),
    };
    let Some(id) = source else {
        return Ok(false);
    };
    let source = video::record(view, id)?.filter(|it| it.access.state != VideoState::Deleted);
    let Some((author, media)) = source.and_then(|it| Some((it.author, it.media?))) else {
        return Ok(false);
    };
    Ok(match media.renditions.is_empty() {
        true => media.status == Status::Processing && media.is_withheld(),
        false => {
            age_ms < LARGEST_WAIT_MS && job::get(view, Task::Backfill.of(author, id))?.is_some()
        }
    })
}

/// Returns an author's first 100 deferred or ordinary jobs of one task. Those of popular videos and of imports are
/// deferred, except for a fingerprint and, once the import is playable, its comparison and a cover that the author chose.
fn jobs_of(
    view: &impl View,
    task: Task,
    author: UserId,
    deferred: bool,
) -> Result<Vec<(JobId, Job)>, Fault> {
    let mut jobs = Vec::new();
    for entry in job::list(view, task, author).take(EXAMINED_MAX) {
        let (id, job) = entry?;
        if id.author != author || jobs.len() == 100 {
            break;
        }
        let is_awaited = task == Task::Fingerprint
            || ((task == Task::Compare || job.cover_ms.is_some())
                && job::get(view, Task::Transcode.of(author, id.video))?.is_none());
        if deferred == (OPTIONAL.contains(&task) || (!is_awaited && is_import(view, id.video)?)) {
            jobs.push((id, job));
        }
    }
    Ok(jobs)
}

/// A second of 1080p counts as a second, as do 2.5 MB if that is more. Only the ratios matter.
fn load_ms(view: &impl View, author: UserId) -> Result<u64, Fault> {
    const FULL_HD: u64 = 1920 * 1080;
    const STARTUP_MS: u64 = 500;
    let mut sum = 0;
    for task in URGENT {
        for (id, _) in jobs_of(view, task, author, false)? {
            sum += STARTUP_MS;
            if !matches!(task, Task::Cover | Task::Thumbnail)
                && let Some(record) = video::record(view, id.video)?
            {
                let file = record.media.map(|it| it.original).unwrap_or_default();
                let pixels = (u64::from(file.width) * u64::from(file.height)).max(FULL_HD / 4);
                let declared = file.duration_ms.saturating_mul(pixels) / FULL_HD;
                sum += declared.max(record.video.bytes / 2_500);
            }
        }
    }
    Ok(sum)
}

#[cfg(test)]
mod tests {
    use model::engine::key::{Key as _, QueuedJob, VideoById};
    use model::engine::memory::Memory;
    use model::engine::record::{Record as _, Video};
    use model::id::VideoId;
    use model::video::media::{Media, Need, Properties, Rendition};
    use model::video::remix::{Kind, Recipe, Remix, Source};

    use super::*;

    fn withheld(status: Status, remix: Option<Box<Remix>>) -> Video {
        let properties = Properties {
            need: Need::Withheld,
            ..Properties::default()
        };
        Video {
            author: UserId(1),
            title: String::new(),
            video: Default::default(),
            cover: Default::default(),
            published: Timestamp(0),
            media: Some(Media::new(properties, status)),
            access: Default::default(),
            origin: Default::default(),
            schedule: None,
            remix,
        }
    }

    #[test]
    fn a_remix_or_a_cover_is_not_claimed_while_its_source_is_being_made() {
        let source = Source {
            video: VideoId(1),
            author: UserId(1),
        };
        let remix = Remix {
            recipe: Recipe {
                kind: Kind::Duet,
                start_ms: 0,
                end_ms: None,
                own_volume: 100,
                source_volume: 100,
            },
            sources: vec![source],
            is_purged: false,
            awaits_removal: false,
            source_labels: Default::default(),
            inherited_labels: Default::default(),
        };
        let remix = withheld(Status::Processing, Some(Box::new(remix)));
        let id = Task::Transcode.of(UserId(1), VideoId(2));
        let job = Job {
            queued: Timestamp(0),
            cover_ms: None,
            attempts: 0,
            lease: None,
        };
        let scheduler = Scheduler::new(NodeId(1), Lane::Regular, &Running::new(1, 1));
        for (status, expected) in [
            (Status::Processing, vec![]),
            (Status::Failed(String::new()), vec![(id, 0)]),
        ] {
            let records = [
                (source.video, withheld(status, None)),
                (id.video, remix.clone()),
            ];
            let stored =
                records.map(|(video, it)| (VideoById { video }.encode(), Some(it.encode())));
            let mut memory = Memory::default();
            memory.commit(stored.into());
            let found = scheduler.claimable(&memory, vec![(id, job.clone())], Timestamp(0));
            assert_eq!(found, Ok(expected));
        }

        let mut ready = withheld(Status::Ready, None);
        ready.media.as_mut().unwrap().renditions.push(Rendition {
            file: Default::default(),
            width: 240,
            height: 240,
            fragments: None,
        });
        let records = [(source.video, ready), (id.video, remix)];
        let stored = records.map(|(video, it)| (VideoById { video }.encode(), Some(it.encode())));
        let mut memory = Memory::default();
        memory.commit(stored.into());
        let waits = |memory: &Memory, age_ms| {
            let cover = Task::Cover.of(source.author, source.video);
            [id, cover].map(|it| awaits_source(memory, it, age_ms).unwrap())
        };
        assert_eq!(waits(&memory, 0), [false; 2]);
        let backfill = QueuedJob {
            task: Task::Backfill,
            author: source.author,
            video: source.video,
        };
        memory.commit([(backfill.encode(), Some(job.encode()))].into());
        assert_eq!(waits(&memory, 0), [true; 2]);
        assert_eq!(waits(&memory, LARGEST_WAIT_MS), [false; 2]);
    }
}
