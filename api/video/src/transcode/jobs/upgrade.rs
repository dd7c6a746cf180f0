//! Queues the jobs that existing videos are missing, the most watched video first, and counts the files of old remixes
//! against their authors' quotas.
//!
//! The leader scans all videos, and remembers the best candidates. It queues one whenever no backfill or transcript is
//! waiting, so that a new upload never waits behind the whole library.
use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::account::quota;
use model::cluster::site;
use model::engine::level;
use model::engine::view::View;
use model::id::{UserId, VideoId};
use model::video::job::{self, Task};
use model::video::ladder::{self, QueueJobs};
use model::video::{details, popular};
use model::{time, video};
use tokio::time::Instant;

use super::{MediaJobs, SCANNED_MAX};
use crate::transcode::Capacity;

const CANDIDATES_MAX: usize = 10_000;
/// Imported and restored videos are found after this time.
const RESCAN_AFTER: Duration = Duration::from_hours(6);

struct UpgradeVideos {
    shared: MediaJobs,
    /// While a scan is in progress, the last video that it has examined.
    cursor: Option<VideoId>,
    /// With their view counts.
    candidates: BTreeSet<(u64, VideoId)>,
    /// When the last scan began, and at that time what videos needed. `None` if it had too many candidates.
    scanned: Option<(Instant, Needs)>,
}

/// What decides which jobs a video needs, besides its record.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Needs {
    av1_views: Option<u64>,
    has_transcriber: bool,
    level: u32,
}

pub(super) fn job(shared: MediaJobs) -> Box<dyn Job> {
    Box::new(UpgradeVideos {
        shared,
        cursor: None,
        candidates: BTreeSet::new(),
        scanned: None,
    })
}

impl UpgradeVideos {
    fn scan(&mut self, view: &impl View, after: VideoId) -> Result<()> {
        let mut last = None;
        for entry in video::records(view, after).take(SCANNED_MAX) {
            let (video, record) = entry?;
            if !ladder::missing(view, video, &record)?.is_empty()
                || quota::is_outdated(view, video, &record)?
            {
                self.candidates
                    .insert((popular::views(view, video)?, video));
            }
            if self.candidates.len() > CANDIDATES_MAX {
                self.candidates.pop_first();
                self.scanned = None;
            }
            last = Some(video);
        }
        self.cursor = last;
        Ok(())
    }
}

impl Job for UpgradeVideos {
    fn spec(&self) -> Spec {
        Spec::leader("upgrade-videos").every(self.shared.interval)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let view = self.shared.read().await?.view;
            if self.shared.processor.capacity() != Capacity::Ample
                || !job::has_transcoder(&view, time::request_time(&view)?)?
            {
                return Ok(Progress::Done);
            }
            let has_transcriber = !details::transcribers(&view)?.0.is_empty();
            let needs = Needs {
                av1_views: site::limit(&view, &site::AV1_VIEWS)?,
                has_transcriber,
                level: level::of(&view)?,
            };
            if let Some(after) = self.cursor {
                self.scan(&view, after)?;
            } else if let Some(&(_, video)) = self.candidates.last() {
                let is_waiting = |task| job::next(&view, task, UserId(0)).map(|it| it.is_some());
                if is_waiting(Task::Backfill)? || (has_transcriber && is_waiting(Task::Transcribe)?)
                {
                    return Ok(Progress::Done);
                }
                drop(view);
                self.shared
                    .propose(QueueJobs {
                        video,
                        repeats_failed: false,
                    })
                    .await?;
                self.candidates.pop_last();
            } else if self
                .scanned
                .is_none_or(|(at, then)| at.elapsed() > RESCAN_AFTER || then != needs)
            {
                self.cursor = Some(VideoId(0));
                self.scanned = Some((Instant::now(), needs));
            } else {
                return Ok(Progress::Done);
            }
            Ok(Progress::More)
        })
    }
}
