//! Removes private metadata from imported videos, one at a time. It withholds those with hidden parts, and the videos
//! that an earlier release has published with such parts.
//!
//! It needs no lease: the log accepts only the first result for a video.
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::engine::level;
use model::id::VideoId;
use model::video;
use model::video::media::RecordCleaning;
use tokio::time::Instant;

use super::{MediaJobs, SCANNED_MAX};
use crate::transcode::Capacity;

/// A video that could not be cleaned is tried again after this time, which then doubles up to [`RECLEAN_AFTER_MAX`].
const RECLEAN_AFTER_MIN: Duration = Duration::from_mins(1);
const RECLEAN_AFTER_MAX: Duration = Duration::from_hours(6);

struct CleanVideos {
    shared: MediaJobs,
    /// Videos up to this one have been examined.
    after: VideoId,
    retry: Retry,
    /// How many videos this pass has skipped. `None` once its end is logged.
    skipped: Option<u64>,
}

/// When to start again from the first video, because some were skipped.
#[derive(Default)]
struct Retry {
    at: Option<Instant>,
    /// The wait before `at`.
    delay: Duration,
    /// The newest video that has failed. It is zero before the first failure.
    newest: u64,
}

pub(super) fn job(shared: MediaJobs) -> Box<dyn Job> {
    Box::new(CleanVideos {
        shared,
        after: VideoId(0),
        retry: Retry::default(),
        skipped: Some(0),
    })
}

impl Retry {
    /// Records a failure. The first one of a video is retried soon, however long others have failed.
    fn add(&mut self, video: VideoId) {
        if video.0 > self.newest {
            self.newest = video.0;
            self.delay = RECLEAN_AFTER_MIN;
        } else if self.at.is_none() {
            self.delay = RECLEAN_AFTER_MAX.min(2 * self.delay);
        }
        let at = Instant::now() + self.delay;
        self.at = Some(self.at.map_or(at, |it| it.min(at)));
    }
}

impl CleanVideos {
    fn end_pass(&mut self) {
        if let Some(skipped) = self.skipped.take()
            && self.after != VideoId(0)
        {
            tracing::info!(skipped, "the examination of stored videos has ended");
        }
        if self
            .retry
            .at
            .take_if(|time| *time <= Instant::now())
            .is_some()
        {
            self.after = VideoId(0);
            self.skipped = Some(0);
        }
    }
}

impl Job for CleanVideos {
    fn spec(&self) -> Spec {
        Spec::leader("clean-videos").every(self.shared.interval)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            if self.shared.processor.capacity() == Capacity::None {
                return Ok(Progress::Done);
            }
            let view = self.shared.read().await?.view;
            let level = level::of(&view)?;
            let mut is_due = false;
            let mut last = None;
            for entry in video::records(&view, self.after).take(SCANNED_MAX) {
                let (video, record) = last.insert(entry?);
                is_due = video::consent::awaits_examination(&view, level, *video, record)?;
                if is_due {
                    break;
                }
            }
            drop(view);
            let Some((video, record)) = last else {
                self.end_pass();
                return Ok(Progress::Done);
            };
            let mut progress = Progress::More;
            if is_due {
                match self.shared.processor.clean(&record).await {
                    Ok((cleaned, properties)) => {
                        let cleaning = RecordCleaning {
                            video,
                            cleaned,
                            properties,
                        };
                        self.shared
                            .propose(cleaning)
                            .await
                            .context("recording a cleaned video")?;
                    }
                    // One such video must not hold up the others.
                    Err(error) => {
                        tracing::warn!(video = video.0, %error, "a video could not be cleaned: it is served unchanged");
                        self.retry.add(video);
                        self.skipped = self.skipped.map(|it| it + 1);
                        progress = Progress::Done;
                    }
                }
            }
            self.after = video;
            Ok(progress)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn retries_slow_down_until_another_video_fails() {
        let mut retry = Retry::default();
        let mut minutes_after = |videos: &[u64]| {
            videos.iter().for_each(|it| retry.add(VideoId(*it)));
            (retry.at.take().unwrap() - Instant::now()).as_secs() / 60
        };
        let waits = [(); 11].map(|()| minutes_after(&[1, 2]));
        assert_eq!(waits, [1, 2, 4, 8, 16, 32, 64, 128, 256, 360, 360]);
        assert_eq!(minutes_after(&[1, 2, 3]), 1);
        assert_eq!(minutes_after(&[1, 2, 3]), 2);
    }
}
