//! Notices when lost files are back, so that their warning ends.
//!
//! A run stops at the first file that is still lost, because the warning then remains true. The next run continues
//! after it. A permanent loss therefore costs one request per run, however many files it affects.
use std::time::Duration;

use anyhow::Result;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use tokio::time::Instant;

use super::Scrub;
use crate::throttle::Throttle;
use crate::videos;

/// The average rate at which files with the right size but a wrong checksum are read again.
const REREAD_BYTES_PER_S: u64 = 16 << 10;

pub(super) struct CheckLost {
    scrub: Scrub,
    /// The latest key that was checked.
    cursor: String,
    /// While that key is lost, no file is checked before this time.
    resume_at: Instant,
}

impl CheckLost {
    pub(super) fn job(scrub: Scrub) -> Box<dyn Job> {
        Box::new(Self {
            scrub,
            cursor: String::new(),
            resume_at: Instant::now(),
        })
    }

    fn next_key(&self) -> Option<String> {
        let record = self.scrub.source.integrity.record.lock();
        if record.lost.contains(&self.cursor) && Instant::now() < self.resume_at {
            return None;
        }
        let next = record.lost.iter().find(|key| **key > self.cursor);
        next.or(record.lost.first()).cloned()
    }
}

impl Job for CheckLost {
    fn spec(&self) -> Spec {
        Spec::every_node("check-lost-videos").every(Duration::from_secs(5))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let Some(key) = self.next_key() else {
                return Ok(Progress::Done);
            };
            self.cursor.clone_from(&key);
            self.resume_at = Instant::now();
            let source = &self.scrub.source;
            let Some(file) = videos::named(&source.read_local().await?.view, &key)? else {
                return Ok(Progress::Done);
            };
            if !videos::is_intact(&file, &*source.blobs, None).await? {
                return Ok(Progress::Done);
            }
            if videos::is_intact(&file, &*source.blobs, Some(&Throttle::unlimited())).await? {
                source.integrity.record.lock().lost.remove(&key);
                return Ok(Progress::More);
            }
            self.resume_at += Duration::from_secs(file.bytes / REREAD_BYTES_PER_S);
            Ok(Progress::Done)
        })
    }
}
