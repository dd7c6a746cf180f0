//! The oracle's rule for lost files. Histories have neither thumbnails nor AV1.
use model::error::Rejection;
use model::privacy::visibility::VideoState;
use model::video::job::Task;
use model::video::media::{Need, Status};

use super::super::{Oracle, Video};

impl Video {
    /// Returns the keys of its cover and its renditions.
    pub(in super::super::super) fn derived_files(&self) -> impl Iterator<Item = &String> {
        let renditions = self.media.iter().flat_map(|it| &it.renditions);
        let renditions = renditions.map(|it| &it.file.key);
        renditions.chain(self.covers.last())
    }
}

impl Oracle {
    pub(super) fn remake(&mut self, key: &str, now: u64) -> Result<(), Rejection> {
        let mut videos = self.videos.iter_mut();
        let video = videos.find(|it| it.derived_files().any(|it| it == key));
        let video = video.filter(|it| it.access.state != VideoState::Deleted);
        let video = video.ok_or(Rejection::JobTaken)?;
        let media = video.media.as_mut().filter(|it| it.status == Status::Ready);
        let media = media.ok_or(Rejection::JobTaken)?;
        let at = media.renditions.iter().position(|it| it.file.key == key);
        let (task, has_source) = match at {
            None => (Task::Cover, !media.is_unavailable()),
            Some(0) => (
                Task::Backfill,
                !matches!(media.original.need, Need::Released { .. }),
            ),
            Some(_) => (Task::Downscale, true),
        };
        let job = |task: Task| task.of(video.author, video.id);
        let processing = &mut self.processing;
        if !has_source || processing.failed.contains(&job(task)) {
            return Err(Rejection::JobTaken);
        }
        if let Some(at) = at.filter(|_| media.renditions.len() > 1) {
            media.renditions.remove(at);
            processing.replaced.insert(key.to_owned(), now);
            processing.changed.push(video.id);
        }
        self.legal.owners.remove(key);
        self.legal.lost.insert(key.to_owned());
        if task == Task::Backfill {
            media.is_current = false;
            processing.verified.remove(&video.id);
            for later in [Task::Downscale, Task::Transcribe].map(job) {
                processing.jobs.remove(&later);
                processing.failed.retain(|it| *it != later);
            }
        }
        if !processing.jobs.contains_key(&job(task)) {
            processing.chosen_covers.retain(|it| *it != job(task));
        }
        if task != Task::Downscale {
            processing.jobs.entry(job(task)).or_default();
        } else if media.is_current {
            processing.jobs.insert(job(task), Vec::new());
        }
        Ok(())
    }
}
