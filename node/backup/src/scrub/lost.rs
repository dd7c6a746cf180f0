//! Notices when lost files are back, so that their warning ends and they are served again.
//!
//! A run stops at the first file that is still lost, because the warning then remains true. The next run continues
//! after it. A permanent loss therefore costs one or two requests per run, however many files it affects.
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use futures_util::TryStreamExt as _;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use tokio::time::Instant;

use super::Scrub;
use crate::stored_file::StoredFile;
use crate::throttle::Throttle;
use crate::videos;

/// The average rate at which corrupt files are read again although their modification time is unchanged.
const REREAD_BYTES_PER_S: u64 = 16 << 10;
/// The precision of a file's age.
const AGE_ERROR_S: u64 = 2;

pub(super) struct CheckLost {
    scrub: Scrub,
    /// The latest key that was checked.
    cursor: String,
    /// The lost files that had a wrong checksum at their latest reading.
    mismatches: BTreeMap<String, Mismatch>,
    /// No unchanged file is read before this time.
    reread_at: Instant,
}

#[derive(Clone, Copy)]
struct Mismatch {
    at: Instant,
    /// The file's age at that time.
    age_s: u64,
}

impl Mismatch {
    /// Returns whether a file that is `age_s` old now can have been replaced since.
    fn may_be_outdated(self, age_s: u64) -> bool {
        let expected_s = self.age_s + self.at.elapsed().as_secs();
        self.age_s <= 2 * AGE_ERROR_S || age_s.abs_diff(expected_s) > AGE_ERROR_S
    }
}

impl CheckLost {
    pub(super) fn job(scrub: Scrub) -> Box<dyn Job> {
        Box::new(Self {
            scrub,
            cursor: String::new(),
            mismatches: BTreeMap::new(),
            reread_at: Instant::now(),
        })
    }

    fn next_key(&mut self) -> Option<String> {
        let record = self.scrub.source.integrity.record.lock();
        self.mismatches.retain(|key, _| record.lost.contains(key));
        let next = record.lost.iter().find(|key| **key > self.cursor);
        next.or(record.lost.first()).cloned()
    }

    /// Compares a file of the right size with its checksum, unless it is known to differ.
    async fn is_repaired(&mut self, file: &StoredFile) -> Result<bool> {
        let source = &self.scrub.source;
        let key = &file.path;
        let Some((_, age_s)) = source.blobs.list(key).try_next().await? else {
            return Ok(false);
        };
        let at = Instant::now();
        let known = self.mismatches.get(key);
        if at < self.reread_at && known.is_some_and(|it| !it.may_be_outdated(age_s)) {
            return Ok(false);
        }
        if videos::is_intact(file, &*source.blobs, Some(&Throttle::unlimited())).await? {
            return Ok(true);
        }
        source.integrity.record.lock().add_loss(key, true);
        self.mismatches.insert(key.clone(), Mismatch { at, age_s });
        self.reread_at = at + Duration::from_secs(file.bytes / REREAD_BYTES_PER_S);
        Ok(false)
    }
}

impl Job for CheckLost {
    fn spec(&self) -> Spec {
        Spec::every_node("check-lost-videos").every(Duration::from_secs(5))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let Some(key) = self.next_key().filter(|_| self.scrub.is_authoritative()) else {
                return Ok(Progress::Done);
            };
            self.cursor.clone_from(&key);
            let source = &self.scrub.source;
            let Some(file) = videos::named(&source.read_local().await?.view, &key)? else {
                return Ok(Progress::Done);
            };
            let has_size = videos::is_intact(&file, &*source.blobs, None).await?;
            if !has_size {
                self.scrub.check_size_of_lost(&key).await?;
                return Ok(Progress::Done);
            }
            if !self.is_repaired(&file).await? {
                return Ok(Progress::Done);
            }
            self.scrub.end_loss(&key).await?;
            Ok(Progress::More)
        })
    }
}
