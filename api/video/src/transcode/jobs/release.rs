//! Verifies renditions in storage, so that their originals can be [released](model::video::original).
//!
//! The leader scans all videos, and verifies one at a time. It needs neither ffmpeg nor free disk space.
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::engine::record::Video;
use model::engine::view::View;
use model::id::VideoId;
use model::video::original::{self, ConfirmRenditions};
use model::{time, video};
use tokio::time::Instant;

use super::{MediaJobs, SCANNED_MAX};
use crate::transcode::ProcessError;

/// After a scan, the next one waits this many intervals for each page of videos: a minute for a thousand videos.
const PAUSE_PER_PAGE: u32 = 60;
/// The longest pause. It also follows a scan with a failure, so that a corrupt file is not read again and again.
const PAUSE_MAX: Duration = Duration::from_hours(1);

struct ReleaseOriginals {
    shared: MediaJobs,
    /// The last video that the current scan has examined.
    after: VideoId,
    /// How many videos it has examined.
    examined: usize,
    has_failed: bool,
    /// When the next scan begins. `None` during a scan.
    next_scan: Option<Instant>,
}

pub(super) fn job(shared: MediaJobs) -> Box<dyn Job> {
    Box::new(ReleaseOriginals {
        shared,
        after: VideoId(0),
        examined: 0,
        has_failed: false,
        next_scan: None,
    })
}

impl ReleaseOriginals {
    /// Advances the scan by up to one page. Returns the record at which it has stopped, if that is due.
    fn find_due(&mut self, view: &impl View, retention_ms: u64) -> Result<Option<Video>> {
        let now = time::request_time(view)?;
        for entry in video::records(view, self.after).take(SCANNED_MAX) {
            let (video, record) = entry?;
            self.after = video;
            self.examined += 1;
            if original::is_due(view, video, &record, retention_ms, now)?
                && self.shared.processor.can_delete(&record.video)
            {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    fn end_scan(&mut self) {
        let pages = u32::try_from(self.examined / SCANNED_MAX + 1).unwrap_or(u32::MAX);
        let intervals = pages.saturating_mul(PAUSE_PER_PAGE);
        let pause = match std::mem::take(&mut self.has_failed) {
            true => PAUSE_MAX,
            false => self.shared.interval.saturating_mul(intervals),
        };
        self.after = VideoId(0);
        self.examined = 0;
        self.next_scan = Some(Instant::now() + pause.min(PAUSE_MAX));
    }

    async fn verify(shared: &MediaJobs, record: &Video) -> Result<(), ProcessError> {
        for rendition in record.media.iter().flat_map(|it| &it.renditions) {
            shared.processor.verify(&rendition.file).await?;
        }
        Ok(())
    }
}

impl Job for ReleaseOriginals {
    fn spec(&self) -> Spec {
        Spec::leader("release-originals").every(self.shared.interval)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            self.next_scan.take_if(|it| *it <= Instant::now());
            if self.next_scan.is_some() || !self.shared.processor.has_bucket() {
                return Ok(Progress::Done);
            }
            let view = self.shared.read().await?.view;
            let Some(retention_ms) = original::retention_ms(&view)? else {
                return Ok(Progress::Done);
            };
            let before = self.after;
            let due = self.find_due(&view, retention_ms)?;
            drop(view);
            let video = self.after;
            if video == before {
                self.end_scan();
                return Ok(Progress::Done);
            }
            let Some(record) = due else {
                return Ok(Progress::More);
            };
            // The cursor has advanced, so a video that fails verification does not block the others.
            let verified = Self::verify(&self.shared, &record).await;
            self.has_failed |= verified.is_err();
            verified.with_context(|| format!("verifying the renditions of video {video}"))?;
            let confirmed = self.shared.propose(ConfirmRenditions { video }).await;
            if confirmed.is_err() {
                self.after = before;
            }
            confirmed.context("recording verified renditions")?;
            Ok(Progress::More)
        })
    }
}
